//! A stop makes every replica forget the source's producers, without appending a record.

use std::fs;
use std::path::PathBuf;

use ottla_wire::records::{BatchBuilder, BatchOptions};

use super::command::{committed, produce};
use super::fixture::{Pair, start_cluster};
use crate::harness::client::{now_ms, produce_request};
use crate::harness::cluster::Cluster;
use crate::harness::node::program;
use crate::harness::wait::{WAIT_TIMEOUT, retry};
use crate::tiered::fixture::{QUICK, TIERED, TOPIC, wait_until_offloaded, write};

/// The source has written one record for each producer ID below this number.
const PRODUCER_COUNT: i64 = 10;

/// Sends a producer's first batch, and returns the offset that the leader acknowledges.
#[track_caller]
fn send_first(cluster: &Cluster, topic: &str, producer_id: i64) -> i64 {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.set_producer(producer_id, 0, 0);
    builder.append(now_ms(), None, Some(b"first"), &[]).expect("the record is valid");
    let request = produce_request(topic, builder.build().expect("a batch").freeze());
    retry(WAIT_TIMEOUT, || {
        let mut client = cluster.client(cluster.leader(topic, 0));
        let response = client.call(&request, 9).map_err(|error| error.to_string())?;
        let partition = &response.responses[0].partition_responses[0];
        match partition.error_code {
            0 => Ok(partition.base_offset),
            code => Err(format!("error code {code}")),
        }
    })
}

fn create_with_producers(cluster: &Cluster, topic: &str) {
    cluster.client(1).create_topic(topic, 1, &[]);
    for producer_id in 0..PRODUCER_COUNT {
        assert_eq!(send_first(cluster, topic, producer_id), producer_id);
    }
}

#[track_caller]
fn end_offset(cluster: &Cluster, topic: &str) -> i64 {
    cluster.client(cluster.leader(topic, 0)).end_offset(topic)
}

/// Asserts that a batch with one of the source's producer IDs is appended, and is appended only once.
#[track_caller]
fn assert_reusable(cluster: &Cluster, topic: &str, producer_id: i64) {
    let offset = send_first(cluster, topic, producer_id);
    assert!(offset >= PRODUCER_COUNT, "the batch counts as a duplicate of offset {offset}");
    assert_eq!(send_first(cluster, topic, producer_id), offset);
}

/// Moves the partition to a single broker.
fn reassign(cluster: &Cluster, topic: &str, broker_id: i32) {
    let partition = format!(r#"{{"topic":"{topic}","partition":0,"replicas":[{broker_id}]}}"#);
    let path = cluster.setup(1).directory().join("moves.json");
    fs::write(&path, format!(r#"{{"version":1,"partitions":[{partition}]}}"#))
        .expect("the directory is writable");
    let path = path.display().to_string();
    cluster.tool("reassign-partitions", &["--reassignment-json-file", &path, "--execute"]);
    retry(WAIT_TIMEOUT, || match cluster.partition(topic, 0) {
        Some(partition) if partition.replica_nodes == [broker_id] => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
fn source_producers_stay_forgotten_after_recovery_a_move_and_tiering() {
    let store = tempfile::tempdir().expect("the directory is created");
    let settings = format!(
        "{QUICK}default.replication.factor=2\nottla.remote.storage.url=file://{}\n",
        store.path().display()
    );
    let source = start_cluster(1, "", |setup| setup);
    let mut pair = Pair { source, destination: start_cluster(4, &settings, |setup| setup) };
    create_with_producers(&pair.source, TOPIC);
    pair.create("");
    pair.run("--promote --mirror m --topics .*").success();
    let cluster = &mut pair.destination;
    assert_eq!(end_offset(cluster, TOPIC), PRODUCER_COUNT);

    // No record follows the stop yet, so only the metadata knows of it.
    let replicas = cluster.partition(TOPIC, 0).expect("the topic exists").replica_nodes;
    replicas.iter().for_each(|id| cluster.kill(*id));
    cluster.start_together(&replicas);
    assert_reusable(cluster, TOPIC, 0);
    cluster.wait_for_isr_size(TOPIC, 0, 2);
    cluster.move_leadership(TOPIC, replicas[1]);
    assert_reusable(cluster, TOPIC, 1);
    assert_eq!(send_first(cluster, TOPIC, 0), PRODUCER_COUNT);

    let others: Vec<_> = (1..=4).filter(|id| !replicas.contains(id)).collect();
    reassign(cluster, TOPIC, others[0]);
    assert_reusable(cluster, TOPIC, 2);

    let tiered = TIERED.map(|(name, value)| format!("{name}={value}")).join(",");
    cluster.tool("configs", &["--alter", "--topic", TOPIC, "--add-config", &tiered]);
    let mut client = cluster.client(others[0]);
    write(&mut client, PRODUCER_COUNT + 3..200);
    wait_until_offloaded(&mut client, 200);
    reassign(cluster, TOPIC, others[1]);
    assert_reusable(cluster, TOPIC, 3);
    assert_eq!(send_first(cluster, TOPIC, 0), PRODUCER_COUNT);
}

#[test]
fn each_cluster_of_a_chain_reuses_the_producer_ids() {
    let mut pair = Pair::start("");
    create_with_producers(&pair.source, "orders");
    for hop in 0..2 {
        pair.create("");
        pair.run("--promote --mirror m --topics orders").success();
        assert_eq!(send_first(&pair.destination, "orders", 0), PRODUCER_COUNT + hop);
        let destination = start_cluster(1, "", |setup| setup);
        pair = Pair { source: pair.destination, destination };
    }
    assert_eq!(committed(&pair.source, "orders").len(), 12);
}

#[test]
#[ignore = "needs the last release (cargo xtask life --upgrade)"]
fn mirrors_survive_a_rolling_upgrade() {
    let before = PathBuf::from(std::env::var_os("OTTLA_TEST_BEFORE").expect("a release is named"));
    // Node 1 is the controller.
    for [first, second, last] in [[1, 2, 3], [3, 2, 1]] {
        let start = |nodes, settings| {
            start_cluster(nodes, settings, |mut setup| {
                setup.program.clone_from(&before);
                setup
            })
        };
        let mut pair =
            Pair { source: start(1, ""), destination: start(3, "default.replication.factor=3") };
        let topics = ["running", "stopped", "midway"];
        topics.iter().for_each(|topic| create_with_producers(&pair.source, topic));
        pair.create("");
        pair.run("--promote --mirror m --topics stopped").success();
        let upgrade = |cluster: &mut Cluster, id| {
            cluster.restart_as(id, &program());
            topics.iter().for_each(|topic| cluster.wait_for_isr_size(topic, 0, 3));
        };

        upgrade(&mut pair.destination, first);
        pair.destination.move_leadership("midway", first);
        pair.wait_until_copied("midway");
        pair.run("--stop --mirror m --topics midway").success();
        assert_eq!(end_offset(&pair.destination, "midway"), PRODUCER_COUNT);
        pair.destination.move_leadership("midway", last);
        assert_reusable(&pair.destination, "midway", 0);

        // An old replica recovers from the metadata that the new release has written.
        pair.destination.kill(second);
        pair.destination.restart(second);
        pair.destination.wait_for_isr_size("midway", 0, 3);
        pair.destination.move_leadership("midway", second);
        assert_reusable(&pair.destination, "midway", 1);

        upgrade(&mut pair.destination, second);
        upgrade(&mut pair.destination, last);
        assert_reusable(&pair.destination, "midway", 2);
        assert_reusable(&pair.destination, "stopped", 0);
        assert_eq!(pair.describe("stopped")[0]["state"], "STOPPED");
        assert_eq!(produce(&pair.source, "running", "later"), Ok(PRODUCER_COUNT));
        pair.run("--promote --mirror m --topics running").success();
        assert_eq!(send_first(&pair.destination, "running", 0), PRODUCER_COUNT + 1);
    }
}
