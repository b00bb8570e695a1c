//! Writers whose own append is the one that hangs.

use std::fs;

use super::{METADATA_LOG, ROLLING, begin_write, create, hang, next, resume, start, start_with};
use crate::harness::client::{batch, produce_request};
use crate::harness::cluster::Cluster;
use crate::harness::wait::until_true;
use crate::mirrors::fixture::{Pair, start_cluster};
use crate::transactions::{Producer, wait_for_stable_offset};

/// Makes only the calls for the first partition of `t` hang.
fn hang_partition(cluster: &Cluster, id: i32) {
    let rule = format!("all {} nothing", cluster.data(id).join("t-0").display());
    fs::write(cluster.setup(id).directory().join("rule"), rule).expect("writable");
}

#[test]
fn producer_whose_append_hangs_is_disconnected_at_the_failover() {
    let cluster = start(2);
    create(&cluster, "t", 1, ROLLING);
    let mut idle = cluster.client(1);
    hang(&cluster, 1, "all", METADATA_LOG);
    let mut writing = begin_write(&cluster, 1, "t");
    assert!(writing.read_to_end().expect("the broker closes the connection").is_empty());
    assert!(idle.is_responsive());
    resume(&cluster, 1);
}

#[test]
fn marker_of_a_local_coordinator_follows_the_failover() {
    let cluster = start_with(
        2,
        "transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=1\n\
         transaction.state.log.min.isr=1\n",
    );
    let producer = Producer::new(&cluster, "one");
    let stalled = producer.coordinator;
    let successor = next(stalled);
    create(&cluster, "t", stalled, ROLLING);
    create(&cluster, "healthy", successor, ROLLING);
    producer.write("t", stalled);
    producer.write("healthy", successor);
    hang_partition(&cluster, stalled);
    producer.commit();
    for topic in ["healthy", "t"] {
        wait_for_stable_offset(&cluster, topic, successor, 3);
    }
    resume(&cluster, stalled);
}

#[test]
fn mirror_keeps_copying_and_responding_beside_a_partition_that_hangs() {
    let pair = Pair { source: start_cluster(1, "", |setup| setup), destination: start(2) };
    let mut source = pair.source.client(1);
    // Each broker leads one partition of `healthy`, so one of them shares the fetcher of `t`.
    let topics = ["t", "healthy"];
    source.create_topic("t", 1, &[("segment.ms", "1")]);
    source.create_topic("healthy", 3, &[]);
    source.produce("t", &[b"first"]).expect("a response").expect("accepted");
    pair.create("");
    for topic in topics {
        pair.wait_until_copied(topic);
    }

    let stalled = pair.destination.leader("t", 0);
    hang_partition(&pair.destination, stalled);
    source.produce("t", &[b"second"]).expect("a response").expect("accepted");
    pair.wait_for("t", |row| {
        row["errorMessage"].as_str().is_some_and(|text| text.contains("respond"))
    });
    for partition in 0..3 {
        let mut request = produce_request("healthy", batch(&[b"x"]));
        request.topic_data[0].partition_data[0].index = partition;
        let response = source.call(&request, 9).expect("a response");
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
    }
    pair.wait_until_copied("healthy");

    resume(&pair.destination, stalled);
    until_true("the record is copied", || pair.destination.client(stalled).end_offset("t") == 2);
}
