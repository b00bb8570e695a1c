//! Work that becomes due when the clock advances.

use ottla_wire::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::{
    AddPartitionsToTxnRequest, InitProducerIdRequest, InitProducerIdResponse, ListGroupsRequest,
    OffsetCommitRequest,
};
use ottla_wire::records::{BatchBuilder, BatchOptions, Batches};
use ottla_wire::{ErrorCode, Records};
use serde_json::json;

use super::TestCluster;
use crate::harness::client::{Client, fetch_request, now_ms, produce_request};
use crate::harness::wait::{until, until_true};

const HOUR_MS: i64 = 60 * 60 * 1_000;
const DAY_MS: i64 = 24 * HOUR_MS;

fn advance(cluster: &TestCluster, ms: i64) {
    cluster.control("POST", "/clock/advance", json!({ "ms": ms }));
}

fn append(client: &mut Client, options: BatchOptions, key: &str, value: Option<&str>) {
    let transactional_id = options.is_transactional.then(|| "t".to_owned());
    let mut batch = BatchBuilder::new(options);
    batch.append(now_ms(), Some(key.as_bytes()), value.map(str::as_bytes), &[]).expect("a record");
    let mut request = produce_request("a", batch.build().expect("a batch").freeze());
    request.transactional_id = transactional_id;
    let response = client.call(&request, 9).expect("a response");
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
}

/// Returns the offsets of the records in topic `a`, which has a single segment with records.
fn offsets(client: &mut Client) -> Vec<i64> {
    let response = client.call(&fetch_request("a", 0, 0), 12).expect("a response");
    let records = response.responses[0].partitions[0].records.as_ref().and_then(Records::bytes);
    let mut offsets = Vec::new();
    for batch in Batches::new(records.cloned().unwrap_or_default()) {
        let records = batch.expect("a batch").records(1 << 20).expect("records");
        offsets.extend(records.iter().map(|record| record.expect("a record").offset));
    }
    offsets
}

#[test]
fn retention_deletes_the_active_segment_and_no_node_is_fenced() {
    let cluster = TestCluster::start("--nodes 3 --topic a");
    let before = cluster.partition(1, "a");
    let mut client = cluster.client(before.leader_id);
    client.produce("a", &[b"old"]).expect("a response").expect("appended");

    advance(&cluster, 6 * DAY_MS);
    assert_eq!(client.read_all("a"), ["old"]);
    advance(&cluster, 2 * DAY_MS);

    assert_eq!(client.fetch("a", 0).expect("a response"), Err(ErrorCode::OffsetOutOfRange.code()));
    assert_eq!(cluster.partition(1, "a"), before);
}

#[test]
fn compaction_covers_the_active_segment_and_later_removes_tombstones() {
    let cluster = TestCluster::start("");
    let mut client = cluster.client(1);
    let segment_ms = HOUR_MS.to_string();
    client.create_topic("a", 1, &[("cleanup.policy", "compact"), ("segment.ms", &segment_ms)]);
    until("the topic has a leader", || client.fetch("a", 0).expect("a response").ok());
    for (key, value) in [("x", Some("1")), ("y", Some("1")), ("x", Some("2")), ("y", None)] {
        append(&mut client, BatchOptions::default(), key, value);
    }

    advance(&cluster, HOUR_MS / 2);
    assert_eq!(offsets(&mut client), [0, 1, 2, 3]);
    advance(&cluster, HOUR_MS);
    assert_eq!(offsets(&mut client), [2, 3]);
    advance(&cluster, 23 * HOUR_MS);
    assert_eq!(offsets(&mut client), [2, 3]);
    advance(&cluster, 2 * HOUR_MS);
    assert_eq!(offsets(&mut client), [2]);
}

#[test]
fn committed_offsets_expire() {
    let cluster = TestCluster::start("--topic a");
    let mut client = cluster.client(1);
    let topic = OffsetCommitRequestTopic {
        name: "a".to_owned(),
        partitions: vec![OffsetCommitRequestPartition::default()],
        ..Default::default()
    };
    let commit =
        OffsetCommitRequest { group_id: "g".to_owned(), topics: vec![topic], ..Default::default() };
    assert_eq!(client.call(&commit, 8).expect("a response").topics[0].partitions[0].error_code, 0);
    let mut groups = || client.call(&ListGroupsRequest::default(), 4).expect("a response").groups;

    advance(&cluster, 6 * DAY_MS);
    assert_eq!(groups().len(), 1);
    advance(&cluster, 2 * DAY_MS);
    assert_eq!(groups().len(), 0);
}

/// Begins a transaction with a timeout of ten minutes in topic `a`, and returns its producer.
fn begin_transaction(client: &mut Client) -> InitProducerIdResponse {
    let init = InitProducerIdRequest {
        transactional_id: Some("t".to_owned()),
        transaction_timeout_ms: 600_000,
        ..Default::default()
    };
    let producer = until("a producer ID", || {
        Some(client.call(&init, 4).expect("a response")).filter(|response| response.error_code == 0)
    });
    let topic =
        AddPartitionsToTxnTopic { name: "a".to_owned(), partitions: vec![0], ..Default::default() };
    let add = AddPartitionsToTxnRequest {
        v3_and_below_transactional_id: "t".to_owned(),
        v3_and_below_producer_id: producer.producer_id,
        v3_and_below_producer_epoch: producer.producer_epoch,
        v3_and_below_topics: vec![topic],
        ..Default::default()
    };
    let response = client.call(&add, 3).expect("a response");
    let added = &response.results_by_topic_v3_and_below[0].results_by_partition[0];
    assert_eq!(added.partition_error_code, 0);
    producer
}

#[test]
fn clock_advances_while_a_transaction_cannot_be_aborted() {
    let cluster = TestCluster::start("--nodes 2 --topic a --override default.replication.factor=1");
    cluster.control("POST", "/topics/a/partitions/0/leader", json!({"node": 2}));
    cluster.control("POST", "/topics/__transaction_state/partitions/0/leader", json!({"node": 1}));
    begin_transaction(&mut cluster.client(1));
    cluster.post("/nodes/2/kill");

    advance(&cluster, HOUR_MS);

    cluster.post("/nodes/2/start");
    until_true("the abort marker is written", || cluster.client(2).end_offset("a") == 1);
}

#[test]
fn open_transaction_is_aborted() {
    let cluster = TestCluster::start("--topic a");
    let mut client = cluster.client(1);
    let producer = begin_transaction(&mut client);
    let options = BatchOptions {
        producer_id: producer.producer_id,
        producer_epoch: producer.producer_epoch,
        base_sequence: 0,
        is_transactional: true,
        ..BatchOptions::default()
    };
    append(&mut client, options, "key", Some("uncommitted"));
    let mut last_stable_offset = || {
        let response = client.call(&fetch_request("a", 0, 0), 12).expect("a response");
        response.responses[0].partitions[0].last_stable_offset
    };

    advance(&cluster, 300_000);
    assert_eq!(last_stable_offset(), 0);
    advance(&cluster, 301_000);
    assert_eq!(last_stable_offset(), 2);
}
