//! Records that DeleteRecords has removed from a replicated partition stay removed.

use ottla_wire::ErrorCode;

use crate::harness::cluster::{Cluster, Voters};
use crate::harness::wait::until;

const TOPIC: &str = "cut";

/// Creates a topic replicated to all nodes, and writes these records.
fn topic(cluster: &Cluster, values: &[&str]) {
    // With a higher minimum, the partition would wait for an eligible replica that stays down.
    cluster.client(1).create_replicated(TOPIC, 1, 3, &[("min.insync.replicas", "1")]);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    for value in values {
        until("a record is written", || {
            client.produce(TOPIC, &[value.as_bytes()]).expect("the server responds").ok()
        });
    }
}

/// Followers persist the log start offset too, not just the leader.
#[test]
fn deleted_records_stay_deleted_after_all_nodes_were_killed() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    topic(&cluster, &["one", "two", "three"]);
    let former = cluster.leader(TOPIC, 0);
    cluster.client(former).delete_records(TOPIC, 2);
    for id in [1, 2, 3] {
        cluster.kill(id);
    }
    let others: Vec<i32> = [1, 2, 3].into_iter().filter(|id| *id != former).collect();
    cluster.start_together(&others);
    let leader = cluster.leader(TOPIC, 0);
    assert_ne!(leader, former);
    let mut client = cluster.client(leader);
    let left = until("committed records are read", || {
        client
            .fetch(TOPIC, 2)
            .expect("the server responds")
            .ok()
            .filter(|values| !values.is_empty())
    });
    assert_eq!(left, ["three"]);
    let before = client.fetch(TOPIC, 1).expect("the server responds");
    assert_eq!(before, Err(ErrorCode::OffsetOutOfRange.code()));
}

#[test]
fn records_are_deleted_while_a_replica_is_down() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    topic(&cluster, &["one", "two", "three"]);
    let leader = cluster.leader(TOPIC, 0);
    let down = leader % 3 + 1;
    cluster.kill(down);
    // If the controller has not noticed the broker's failure yet, the response waits until it has.
    cluster.client(leader).delete_records(TOPIC, 2);
    cluster.restart(down);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    cluster.client(leader).delete_records(TOPIC, 3);
    let before = cluster.client(leader).fetch(TOPIC, 2).expect("the server responds");
    assert_eq!(before, Err(ErrorCode::OffsetOutOfRange.code()));
}
