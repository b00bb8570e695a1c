//! Adding and removing controllers in a running cluster, and recovering the quorum from its last
//! controller.

use std::fs;

use ottla_wire::Uuid;
use ottla_wire::messages::describe_quorum_response::ReplicaState;

use crate::harness::cluster::{Cluster, Voters};
use crate::harness::wait::until;

const TOPIC: &str = "kept";

/// Returns a node's directory ID, if the node is among these replicas.
fn directory(replicas: &[ReplicaState], id: i32) -> Option<Uuid> {
    let found = replicas.iter().find(|replica| replica.replica_id == id);
    found.map(|replica| replica.replica_directory_id)
}

/// Promotes an observer to a voter.
#[track_caller]
pub fn add(cluster: &Cluster, id: i32) {
    let file = cluster.file(id);
    // This is rejected until the node has caught up.
    cluster.retry_tool(id, "metadata-quorum", &["--command-config", &file, "add-controller"]);
    assert!(directory(&cluster.quorum().current_voters, id).is_some(), "{:?}", cluster.quorum());
}

#[track_caller]
pub fn remove(cluster: &Cluster, id: i32) {
    let quorum = cluster.quorum();
    let directory = directory(&quorum.current_voters, id).expect("a voter").to_string();
    let id = id.to_string();
    let named = "--controller-directory-id";
    let arguments = ["remove-controller", "--controller-id", &id, named, &directory];
    let output = cluster.tool("metadata-quorum", &arguments);
    assert!(output.contains(&format!("Removed KRaft controller {id}")), "{output}");
}

#[test]
fn quorum_moves_to_another_node() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    cluster.client(1).create_replicated(TOPIC, 1, 3, &[("min.insync.replicas", "2")]);
    let fourth = cluster.join();
    assert_eq!(directory(&cluster.quorum().current_voters, fourth), None);
    add(&cluster, fourth);
    // A removed leader hands over leadership, and its broker keeps running.
    let former = cluster.active_controller();
    remove(&cluster, former);
    until("another controller is active", || (cluster.active_controller() != former).then_some(()));
    let quorum = cluster.quorum();
    assert_eq!(quorum.current_voters.len(), 3);
    assert_eq!(directory(&quorum.current_voters, former), None);
    cluster.client(former).create_replicated("after", 1, 3, &[]);
    cluster.stop(former);
    let other = cluster.active_controller();
    cluster.kill(other);
    // Two of three voters are left.
    let next =
        (1..=4).find(|id| ![former, other].contains(id)).expect("two nodes should be running");
    cluster.client(next).create_replicated("at-last", 1, 2, &[]);
}

/// The old voter, whose state was on the lost disk, counts toward the quorum until it is removed.
#[test]
fn node_with_a_wiped_disk_rejoins_the_quorum() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    cluster.client(1).create_replicated(TOPIC, 1, 3, &[("min.insync.replicas", "2")]);
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    for value in ["one", "two"] {
        until("a record is written", || {
            client.produce(TOPIC, &[value.as_bytes()]).expect("the server responds").ok()
        });
    }
    let lost = cluster.leader(TOPIC, 0);
    cluster.kill(lost);
    cluster.wipe(lost);
    cluster.restart(lost);
    let quorum = cluster.quorum();
    let before = directory(&quorum.current_voters, lost);
    let now = directory(&quorum.observers, lost);
    assert!(before.is_some() && before != now, "{quorum:?}");
    remove(&cluster, lost);
    add(&cluster, lost);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    // The node has replicated the records and can become the leader.
    let others: Vec<i32> = (1..=3).filter(|id| *id != lost).collect();
    cluster.move_leadership(TOPIC, lost);
    assert_eq!(cluster.client(lost).read_all(TOPIC), ["one", "two"]);
    cluster.stop(others[0]);
    cluster.client(lost).create_replicated("after", 1, 2, &[]);
}

/// A lost voter is replaced using a copy of the surviving controller's metadata log, as described
/// in `docs/cluster.md`.
#[test]
fn quorum_is_restored_from_its_last_controller() {
    const LOG: &str = "__cluster_metadata-0";
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    cluster.client(1).create_replicated(TOPIC, 1, 3, &[]);
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    until("a record is written", || {
        client.produce(TOPIC, &[b"one"]).expect("the server responds").ok()
    });
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    let lost = directory(&cluster.quorum().current_voters, 2).expect("a voter");
    for id in 1..=3 {
        cluster.kill(id);
    }
    for id in 1..=2 {
        cluster.wipe(id);
    }
    let from = cluster.data(3).join(LOG);
    let to = cluster.data(2).join(LOG);
    fs::create_dir_all(&to).expect("a directory");
    for entry in fs::read_dir(from).expect("a log") {
        let entry = entry.expect("an entry");
        if entry.file_name() != "quorum-state" {
            fs::copy(entry.path(), to.join(entry.file_name())).expect("copied");
        }
    }
    let properties = cluster.data(2).join("meta.properties");
    let text = fs::read_to_string(&properties).expect("formatted");
    let renamed = text.lines().map(|line| {
        if line.starts_with("directory.id=") {
            format!("directory.id={lost}\n")
        } else {
            format!("{line}\n")
        }
    });
    fs::write(&properties, renamed.collect::<String>()).expect("the write succeeds");
    cluster.start_together(&[2, 3]);
    until("the topic is there", || cluster.partition(TOPIC, 0));
    // The partition has no leader if its last known leader was on a lost disk.
    cluster.tool("leader-election", &["--election-type", "unclean", "--all-topic-partitions"]);
    cluster.restart(1);
    remove(&cluster, 1);
    add(&cluster, 1);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    assert_eq!(cluster.client(cluster.leader(TOPIC, 0)).read_all(TOPIC), ["one"]);
}
