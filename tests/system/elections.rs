//! Leader elections: preferred, among the remaining replicas, and triggered by an operator.

use ottla_wire::ErrorCode;

use crate::harness::cluster::{Cluster, Voters};
use crate::harness::wait::until;

const TOPIC: &str = "led";

const ELECT: [&str; 5] = ["--topic", TOPIC, "--partition", "0", "--election-type"];

/// Writes values with `acks=all`.
#[track_caller]
fn write(cluster: &Cluster, values: &[&str]) {
    let mut client = cluster.client(cluster.leader(TOPIC, 0));
    for value in values {
        until("a record is written", || {
            client.produce(TOPIC, &[value.as_bytes()]).expect("the server responds").ok()
        });
    }
}

/// Waits until a partition has this leader (−1 for no leader).
#[track_caller]
fn wait_for_leader(cluster: &Cluster, leader: i32) {
    until("the partition has another leader", || {
        (cluster.partition(TOPIC, 0)?.leader_id == leader).then_some(())
    });
}

#[test]
fn preferred_leader_leads_again_when_asked() {
    let mut cluster = Cluster::start(3, Voters::Configured, "");
    cluster.client(1).create_replicated(TOPIC, 1, 3, &[]);
    let preferred = cluster.leader(TOPIC, 0);
    write(&cluster, &["before"]);
    cluster.kill(preferred);
    write(&cluster, &["meanwhile"]);
    cluster.restart(preferred);
    cluster.wait_for_isr_size(TOPIC, 0, 3);
    assert_ne!(cluster.leader(TOPIC, 0), preferred);
    let output = cluster.tool("leader-election", &[&ELECT[..], &["preferred"]].concat());
    assert!(output.contains("Successfully completed leader election (PREFERRED)"), "{output}");
    wait_for_leader(&cluster, preferred);
    assert_eq!(cluster.client(preferred).read_all(TOPIC), ["before", "meanwhile"]);
}

/// Nothing is committed while the ISR is below `min.insync.replicas`, so replicas that leave it
/// during that time stay eligible. A replica that was killed may have lost records, so it becomes
/// leader only if an operator elects it.
#[test]
fn partition_waits_for_a_replica_that_has_all_records() {
    // The first two nodes are a majority of the controllers.
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    let first = 3;
    let second = cluster.join();
    let replicas = format!("{first}:{second}");
    let config = ["--config", "min.insync.replicas=2"];
    let created = ["--create", "--topic", TOPIC, "--replica-assignment", &replicas];
    cluster.tool("topics", &[&created[..], &config].concat());
    wait_for_leader(&cluster, first);
    write(&cluster, &["one", "two"]);
    cluster.kill(second);
    until("the leader is in sync alone, and knows it", || {
        let known = cluster.partition_known_to(first, TOPIC, 0)?;
        (known.isr_nodes == [first]).then_some(())
    });
    let error = cluster.client(first).produce(TOPIC, &[b"three"]).expect("the server responds");
    assert_eq!(error, Err(ErrorCode::NotEnoughReplicas.code()));
    // The request may go to a broker that learns about the change later than the leader.
    until("the other replica is eligible", || {
        let described = cluster.tool("topics", &["--describe", "--topic", TOPIC]);
        described.contains(&format!("Elr: {second}")).then_some(())
    });
    cluster.kill(first);
    wait_for_leader(&cluster, -1);
    // This broker was killed, so it may not have all records.
    cluster.restart(second);
    assert_eq!(cluster.partition(TOPIC, 0).map(|known| known.leader_id), Some(-1));
    cluster.restart(first);
    wait_for_leader(&cluster, first);
    cluster.wait_for_isr_size(TOPIC, 0, 2);
    write(&cluster, &["three"]);
    assert_eq!(cluster.client(first).read_all(TOPIC), ["one", "two", "three"]);

    cluster.kill(second);
    cluster.wait_for_isr_size(TOPIC, 0, 1);
    cluster.kill(first);
    cluster.restart(second);
    wait_for_leader(&cluster, -1);
    let output = cluster.tool("leader-election", &[&ELECT[..], &["unclean"]].concat());
    assert!(output.contains("Successfully completed leader election (UNCLEAN)"), "{output}");
    wait_for_leader(&cluster, second);
    cluster.restart(first);
    cluster.wait_for_isr_size(TOPIC, 0, 2);
    write(&cluster, &["four"]);
    assert_eq!(cluster.client(second).read_all(TOPIC), ["one", "two", "three", "four"]);
}

/// The last in-sync replica returns with an empty disk, while another replica still has most
/// records.
#[test]
fn emptied_replica_leaves_the_lead_to_one_with_records() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    let first = 3;
    let second = cluster.join();
    let replicas = format!("{first}:{second}");
    cluster.tool("topics", &["--create", "--topic", TOPIC, "--replica-assignment", &replicas]);
    wait_for_leader(&cluster, first);
    write(&cluster, &["one", "two"]);
    cluster.kill(second);
    cluster.wait_for_isr_size(TOPIC, 0, 1);
    cluster.kill(first);
    cluster.wipe(first);
    cluster.restart(second);
    cluster.restart(first);
    assert_eq!(cluster.partition(TOPIC, 0).map(|known| known.leader_id), Some(-1));
    // The broker's log exists by now, but is still empty.
    cluster.kill(first);
    cluster.restart(first);
    assert_eq!(cluster.partition(TOPIC, 0).map(|known| known.leader_id), Some(-1));
    let output = cluster.tool("leader-election", &[&ELECT[..], &["unclean"]].concat());
    assert!(output.contains("Successfully completed leader election (UNCLEAN)"), "{output}");
    wait_for_leader(&cluster, second);
    cluster.wait_for_isr_size(TOPIC, 0, 2);
    assert_eq!(cluster.client(second).read_all(TOPIC), ["one", "two"]);
}

/// If all disks are wiped, there is no data to protect, and the topic becomes available again.
#[test]
fn emptied_replicas_lead_if_there_are_no_others() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    let first = 3;
    let second = cluster.join();
    let replicas = format!("{first}:{second}");
    cluster.tool("topics", &["--create", "--topic", TOPIC, "--replica-assignment", &replicas]);
    wait_for_leader(&cluster, first);
    write(&cluster, &["one"]);
    for id in [second, first] {
        cluster.kill(id);
        cluster.wipe(id);
    }
    cluster.restart(second);
    cluster.restart(first);
    write(&cluster, &["two"]);
    assert_eq!(cluster.client(cluster.leader(TOPIC, 0)).read_all(TOPIC), ["two"]);
}

/// Settings under which a replica that is throttled by [`throttle_follower`] copies only its first
/// kilobyte.
const SMALL_FETCHES: &str = "replica.fetch.max.bytes=1000\n";

/// The setting that lists the throttled replicas.
const THROTTLED: &str = "follower.replication.throttled.replicas";

fn configure(cluster: &Cluster, kind: &str, name: &str, change: [&str; 2]) {
    let entity = ["--alter", "--entity-type", kind, "--entity-name", name];
    cluster.tool("configs", &[&entity[..], &change].concat());
}

/// Throttles a broker so that it replicates only part of the topic.
fn throttle_follower(cluster: &Cluster, id: i32) {
    let value = "x".repeat(700);
    write(cluster, &[value.as_str(); 8]);
    configure(cluster, "topics", TOPIC, ["--add-config", &format!("{THROTTLED}=*")]);
    let rate = ["--add-config", "follower.replication.throttled.rate=1"];
    configure(cluster, "brokers", &id.to_string(), rate);
}

/// Takes the last complete replica down while another replica has only some records, and brings it
/// back.
#[track_caller]
fn check_only_complete_replica_leads(cluster: &mut Cluster, complete: i32, count: usize) {
    let known = cluster.partition(TOPIC, 0).expect("the topic is known");
    assert_eq!(known.isr_nodes, [complete]);
    cluster.kill(complete);
    wait_for_leader(cluster, -1);
    cluster.restart(complete);
    wait_for_leader(cluster, complete);
    // No records are committed or readable until the other replica is in sync.
    configure(cluster, "topics", TOPIC, ["--delete-config", THROTTLED]);
    cluster.wait_for_isr_size(TOPIC, 0, 2);
    assert_eq!(cluster.client(complete).read_all(TOPIC).len(), count);
}

/// A broker that was unregistered for repair returns as a new broker, with no guarantee that it
/// still has its records.
#[test]
fn unregistered_broker_leads_only_after_it_has_copied_all_records() {
    let mut cluster = Cluster::start(3, Voters::InLog, SMALL_FETCHES);
    let first = 3;
    let second = cluster.join();
    let replicas = format!("{first}:{second}");
    let created = ["--create", "--topic", TOPIC, "--replica-assignment", &replicas];
    cluster.tool("topics", &[&created[..], &["--config", "min.insync.replicas=2"]].concat());
    wait_for_leader(&cluster, first);
    throttle_follower(&cluster, second);
    cluster.stop(second);
    cluster.wait_for_isr_size(TOPIC, 0, 1);
    cluster.tool("cluster", &["unregister", "--id", &second.to_string()]);
    cluster.wipe(second);
    cluster.restart(second);
    check_only_complete_replica_leads(&mut cluster, first, 8);
}

/// Adds a second log directory, which receives all new partitions. Returns the `log.dirs` values
/// for only the first directory and for both.
fn add_directory(cluster: &mut Cluster, id: i32) -> (String, String) {
    let first = cluster.data(id).display().to_string();
    let second = cluster.setup(id).directory().join("second").display().to_string();
    let both = format!("{first},{second}");
    cluster.restart_with(id, "log.dirs", &both);
    let cordon = format!("cordoned.log.dirs={first}");
    configure(cluster, "brokers", &id.to_string(), ["--add-config", &cordon]);
    (first, both)
}

/// A clean shutdown of the broker's other directories proves nothing about the removed directory.
#[test]
fn replica_of_a_removed_directory_leads_only_after_it_has_copied_all_records() {
    let mut cluster = Cluster::start(3, Voters::InLog, SMALL_FETCHES);
    let first = 3;
    let second = cluster.join();
    let (kept, _) = add_directory(&mut cluster, second);
    let replicas = format!("{first}:{second}");
    let created = ["--create", "--topic", TOPIC, "--replica-assignment", &replicas];
    cluster.tool("topics", &[&created[..], &["--config", "min.insync.replicas=2"]].concat());
    wait_for_leader(&cluster, first);
    throttle_follower(&cluster, second);
    assert!(!cluster.data(second).join(format!("{TOPIC}-0")).exists());
    cluster.restart_with(second, "log.dirs", kept);
    check_only_complete_replica_leads(&mut cluster, first, 8);
}

/// The only complete replica is in a directory that the broker ran without for a while.
#[test]
fn replica_of_a_directory_that_comes_back_leads_with_all_records() {
    let mut cluster = Cluster::start(3, Voters::InLog, "");
    let first = 3;
    let second = cluster.join();
    let (kept, both) = add_directory(&mut cluster, second);
    let replicas = format!("{second}:{first}");
    cluster.tool("topics", &["--create", "--topic", TOPIC, "--replica-assignment", &replicas]);
    wait_for_leader(&cluster, second);
    write(&cluster, &["one"]);
    cluster.kill(first);
    cluster.wait_for_isr_size(TOPIC, 0, 1);
    write(&cluster, &["two", "three"]);
    cluster.restart_with(second, "log.dirs", kept);
    wait_for_leader(&cluster, -1);
    cluster.restart(first);
    wait_for_leader(&cluster, -1);
    cluster.restart_with(second, "log.dirs", both);
    wait_for_leader(&cluster, second);
    cluster.wait_for_isr_size(TOPIC, 0, 2);
    assert_eq!(cluster.client(second).read_all(TOPIC), ["one", "two", "three"]);
}
