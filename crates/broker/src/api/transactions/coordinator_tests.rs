//! Request-level tests for transactional producers on a single broker.

use std::time::{Duration, Instant};

use ottla_ids::BrokerEpoch;
use ottla_log::Isolation;
use ottla_wire::ErrorCode;
use ottla_wire::Records;
use ottla_wire::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use ottla_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use ottla_wire::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use ottla_wire::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, DescribeTransactionsRequest, EndTxnRequest,
    InitProducerIdRequest, ListTransactionsRequest, OffsetFetchRequest, ProduceRequest,
    TxnOffsetCommitRequest, WriteTxnMarkersRequest,
};
use ottla_wire::records::BatchOptions;

use crate::api;
use crate::api::records::produce_appended::ProduceOutcome;
use crate::fixture::{BROKER, Fixture, batch_with, context};

const ID: &str = "payments";

/// A transactional producer and its state.
struct Client {
    producer_id: i64,
    epoch: i16,
    /// The next sequence number for each partition of the test topic.
    sequences: [i32; 2],
}

fn fixture() -> Fixture {
    let mut fixture = Fixture::new();
    for name in ["data", "__consumer_offsets", "__transaction_state"] {
        fixture.create(name, 2, &[]);
    }
    fixture
}

async fn init(fixture: &Fixture) -> Client {
    let request = InitProducerIdRequest {
        transactional_id: Some(ID.to_owned()),
        transaction_timeout_ms: 60_000,
        producer_id: -1,
        producer_epoch: -1,
        ..InitProducerIdRequest::default()
    };
    loop {
        let broker = &fixture.broker;
        let response =
            api::transactions::init_producer_id(broker, &context(5), request.clone()).await;
        match ErrorCode::try_from_code(response.error_code) {
            Some(ErrorCode::None) => {
                let producer_id = response.producer_id;
                let epoch = response.producer_epoch;
                return Client { producer_id, epoch, sequences: [0; 2] };
            }
            Some(ErrorCode::CoordinatorLoadInProgress | ErrorCode::ConcurrentTransactions) => {
                tokio::task::yield_now().await;
            }
            other => panic!("expected a producer ID, got {other:?}"),
        }
    }
}

impl Client {
    async fn produce(&mut self, fixture: &Fixture, version: i16, index: i32) -> ErrorCode {
        let options = BatchOptions {
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            base_sequence: self.sequences[usize::try_from(index).expect("an index")],
            is_transactional: true,
            ..BatchOptions::default()
        };
        let request = ProduceRequest {
            transactional_id: Some(ID.to_owned()),
            acks: -1,
            timeout_ms: 1_000,
            topic_data: vec![TopicProduceData {
                name: "data".to_owned(),
                partition_data: vec![PartitionProduceData {
                    index,
                    records: Some(Records::Bytes(batch_with(options, &["record"]))),
                    ..PartitionProduceData::default()
                }],
                ..TopicProduceData::default()
            }],
            ..ProduceRequest::default()
        };
        let broker = &fixture.broker;
        let context = context(version);
        let mut appended = api::records::produce(broker, &context, request).await;
        appended.completed().await;
        let listener = &context.connection.listener;
        let ProduceOutcome::Response(response) = appended.take_outcome(broker, listener) else {
            panic!("expected a response")
        };
        let code = code(response.responses[0].partition_responses[0].error_code);
        let position = usize::try_from(index).expect("an index");
        self.sequences[position] += i32::from(code == ErrorCode::None);
        code
    }

    async fn add(&self, fixture: &Fixture, version: i16, topic: &str, index: i32) -> ErrorCode {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: ID.to_owned(),
            v3_and_below_producer_id: self.producer_id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic {
                name: topic.to_owned(),
                partitions: vec![index],
                ..AddPartitionsToTxnTopic::default()
            }],
            ..AddPartitionsToTxnRequest::default()
        };
        let broker = &fixture.broker;
        let context = context(version);
        let response = api::transactions::add_partitions_to_txn(broker, &context, request).await;
        let topic = &response.results_by_topic_v3_and_below[0];
        code(topic.results_by_partition[0].partition_error_code)
    }

    async fn commit_offset(&self, fixture: &Fixture, version: i16, offset: i64) -> ErrorCode {
        let request = TxnOffsetCommitRequest {
            transactional_id: ID.to_owned(),
            group_id: "group".to_owned(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            generation_id_or_member_epoch: -1,
            topics: vec![TxnOffsetCommitRequestTopic {
                name: "data".to_owned(),
                partitions: vec![TxnOffsetCommitRequestPartition {
                    committed_offset: offset,
                    ..TxnOffsetCommitRequestPartition::default()
                }],
                ..TxnOffsetCommitRequestTopic::default()
            }],
            ..TxnOffsetCommitRequest::default()
        };
        loop {
            let broker = &fixture.broker;
            let context = context(version);
            let response =
                api::transactions::txn_offset_commit(broker, &context, request.clone()).await;
            match code(response.topics[0].partitions[0].error_code) {
                // The group coordinator may still be loading.
                ErrorCode::CoordinatorLoadInProgress => tokio::task::yield_now().await,
                code => return code,
            }
        }
    }

    async fn end(&mut self, fixture: &Fixture, version: i16, committed: bool) -> ErrorCode {
        let request = EndTxnRequest {
            transactional_id: ID.to_owned(),
            producer_id: self.producer_id,
            producer_epoch: self.epoch,
            committed,
            ..EndTxnRequest::default()
        };
        let response =
            api::transactions::end_txn(&fixture.broker, &context(version), request).await;
        if response.producer_epoch >= 0 {
            self.producer_id = response.producer_id;
            self.epoch = response.producer_epoch;
            self.sequences = [0; 2];
        }
        code(response.error_code)
    }
}

fn code(code: i16) -> ErrorCode {
    ErrorCode::try_from_code(code).expect("a known Kafka error code")
}

async fn offset(fixture: &Fixture, require_stable: bool) -> Result<i64, ErrorCode> {
    let topic = OffsetFetchRequestTopics {
        name: "data".to_owned(),
        partition_indexes: vec![0],
        ..OffsetFetchRequestTopics::default()
    };
    let group = OffsetFetchRequestGroup {
        group_id: "group".to_owned(),
        topics: Some(vec![topic]),
        ..OffsetFetchRequestGroup::default()
    };
    let request =
        OffsetFetchRequest { groups: vec![group], require_stable, ..OffsetFetchRequest::default() };
    let response = api::groups::offset_fetch(&fixture.broker, &context(8), request).await;
    if response.groups[0].error_code != 0 {
        return Err(code(response.groups[0].error_code));
    }
    let partition = &response.groups[0].topics[0].partitions[0];
    match code(partition.error_code) {
        ErrorCode::None => Ok(partition.committed_offset),
        error => Err(error),
    }
}

/// Waits until the transaction markers are written.
async fn completed(fixture: &Fixture) -> String {
    loop {
        let request = DescribeTransactionsRequest {
            transactional_ids: vec![ID.to_owned()],
            ..DescribeTransactionsRequest::default()
        };
        let broker = &fixture.broker;
        let response = api::transactions::describe_transactions(broker, &context(0), request).await;
        let state = response.transaction_states[0].transaction_state.clone();
        if !state.starts_with("Prepare") {
            return state;
        }
        tokio::task::yield_now().await;
    }
}

fn readable(fixture: &Fixture, index: i32) -> i64 {
    let partition = fixture.partition("data", index);
    partition.readable_end(Isolation::TransactionCommitted).expect("a leader")
}

#[tokio::test]
async fn partitions_join_a_transaction_of_version_2_when_produced_to() {
    for committed in [true, false] {
        let fixture = fixture();
        let mut client = init(&fixture).await;
        for round in 0..3 {
            for index in [0, 1, 0] {
                let written = client.produce(&fixture, 12, index).await;
                assert_eq!(written, ErrorCode::None, "round {round}");
            }
            assert_eq!(client.commit_offset(&fixture, 5, 7 + round).await, ErrorCode::None);
            assert_eq!(offset(&fixture, true).await, Err(ErrorCode::UnstableOffsetCommit));
            let before = client.epoch;
            let open = readable(&fixture, 0);
            assert_eq!(client.end(&fixture, 5, committed).await, ErrorCode::None);
            assert_eq!(client.epoch, before + 1);
            let expected = if committed { "CompleteCommit" } else { "CompleteAbort" };
            assert_eq!(completed(&fixture).await, expected);
            assert_eq!(readable(&fixture, 0), open + 3, "two records and a marker");
            let expected = if committed { 7 + round } else { -1 };
            assert_eq!(offset(&fixture, true).await, Ok(expected));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn transactions_begin_while_the_previous_one_completes() {
    let fixture = fixture();
    let mut client = init(&fixture).await;
    for round in 0..60 {
        // The previous transaction's markers arrive between partition verification and the append.
        let started_at = Instant::now();
        let mut code = client.commit_offset(&fixture, 5, round).await;
        while code == ErrorCode::ConcurrentTransactions {
            // On a busy machine, the markers can take longer than the broker retries.
            let waited = started_at.elapsed();
            assert!(waited >= Duration::from_millis(50), "the broker did not retry");
            assert!(waited < Duration::from_secs(30), "the transaction does not complete");
            code = client.commit_offset(&fixture, 5, round).await;
        }
        assert_eq!(code, ErrorCode::None, "{round}");
        assert_eq!(client.produce(&fixture, 12, 0).await, ErrorCode::None, "{round}");
        assert_eq!(client.end(&fixture, 5, true).await, ErrorCode::None, "{round}");
    }
    assert_eq!(completed(&fixture).await, "CompleteCommit");
    assert_eq!(offset(&fixture, true).await, Ok(59));
}

#[tokio::test]
async fn offsets_committed_by_topic_name_do_not_apply_to_a_recreated_topic() {
    let fixture = fixture();
    let mut client = init(&fixture).await;
    assert_eq!(client.commit_offset(&fixture, 5, 7).await, ErrorCode::None);
    assert_eq!(client.end(&fixture, 5, true).await, ErrorCode::None);
    assert_eq!(completed(&fixture).await, "CompleteCommit");
    fixture.broker.stop_coordinators();
    fixture.partitions().shutdown(BrokerEpoch(1), 0);

    // The coordinator never sees the deletion.
    let mut later = self::fixture();
    later.delete(later.image.topics.id_of("data").expect("a topic"));
    later.create("data", 2, &[]);
    let Fixture { disk, clock, broker, .. } = fixture;
    drop(broker);
    disk.crash();
    let fixture = Fixture::on(disk, clock, &["/data"], later.image.as_ref().clone());
    let started_at = std::time::Instant::now();
    while offset(&fixture, true).await != Ok(-1) {
        assert!(started_at.elapsed().as_secs() < 20, "{:?}", offset(&fixture, true).await);
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn older_clients_must_add_partitions_first() {
    let fixture = fixture();
    let mut client = init(&fixture).await;
    assert_eq!(client.produce(&fixture, 9, 0).await, ErrorCode::InvalidTxnState);
    assert_eq!(client.produce(&fixture, 11, 0).await, ErrorCode::TransactionAbortable);
    assert_eq!(client.add(&fixture, 3, "nothing", 0).await, ErrorCode::UnknownTopicOrPartition);
    assert_eq!(client.add(&fixture, 3, "data", 0).await, ErrorCode::None);
    assert_eq!(client.produce(&fixture, 9, 0).await, ErrorCode::None);
    assert_eq!(client.commit_offset(&fixture, 3, 5).await, ErrorCode::InvalidTxnState);
    let request = AddOffsetsToTxnRequest {
        transactional_id: ID.to_owned(),
        producer_id: client.producer_id,
        producer_epoch: client.epoch,
        group_id: "group".to_owned(),
        ..AddOffsetsToTxnRequest::default()
    };
    let response =
        api::transactions::add_offsets_to_txn(&fixture.broker, &context(3), request).await;
    assert_eq!(response.error_code, 0);
    assert_eq!(client.commit_offset(&fixture, 3, 5).await, ErrorCode::None);
    assert_eq!(client.end(&fixture, 3, true).await, ErrorCode::None);
    assert_eq!(completed(&fixture).await, "CompleteCommit");
    assert_eq!((offset(&fixture, true).await, readable(&fixture, 0)), (Ok(5), 2));
}

/// A follower of `__transaction_state` hangs. Kafka 3.x producers would treat
/// `CONCURRENT_TRANSACTIONS` as fatal.
#[tokio::test(start_paused = true)]
async fn verification_timeout_reports_coordinator_loading() {
    let mut fixture = Fixture::new();
    fixture.create("data", 1, &[]);
    let replicas = [BROKER, BROKER + 1];
    fixture.create_replicated("__transaction_state", 1, &[], &replicas, &replicas);
    let send = async |verify_only| {
        let topic = AddPartitionsToTxnTopic {
            name: "data".to_owned(),
            partitions: vec![0],
            ..AddPartitionsToTxnTopic::default()
        };
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: "other".to_owned(),
            verify_only,
            topics: vec![topic],
            ..AddPartitionsToTxnTransaction::default()
        };
        let request =
            AddPartitionsToTxnRequest { transactions: vec![transaction], ..Default::default() };
        let broker = &fixture.broker;
        let context = context(4);
        let response = api::transactions::add_partitions_to_txn(broker, &context, request).await;
        let topic = &response.results_by_transaction[0].topic_results[0];
        code(topic.results_by_partition[0].partition_error_code)
    };
    let pending = async {
        while send(false).await != ErrorCode::ConcurrentTransactions {}
        send(true).await
    };
    tokio::select! {
        _ = init(&fixture) => panic!("must not complete before the follower has fetched"),
        code = pending => assert_eq!(code, ErrorCode::CoordinatorLoadInProgress),
    }
}

#[tokio::test]
async fn fenced_producers_are_rejected() {
    let fixture = fixture();
    let mut old = init(&fixture).await;
    assert_eq!(old.produce(&fixture, 12, 0).await, ErrorCode::None);
    let new = init(&fixture).await;
    assert_eq!((new.producer_id, new.epoch), (old.producer_id, old.epoch + 2));
    assert_eq!(readable(&fixture, 0), 2, "the old producer's open transaction is aborted");
    for index in [0, 1] {
        let rejected = old.produce(&fixture, 12, index).await;
        assert_eq!(rejected, ErrorCode::InvalidProducerEpoch);
    }
    assert_eq!(old.commit_offset(&fixture, 5, 5).await, ErrorCode::InvalidProducerEpoch);
    let old_epoch = old.epoch;
    for (version, expected) in
        [(1, ErrorCode::InvalidProducerEpoch), (2, ErrorCode::ProducerFenced)]
    {
        assert_eq!(old.add(&fixture, version, "data", 0).await, expected);
        assert_eq!(old.end(&fixture, version, true).await, expected);
    }
    assert_eq!(old.epoch, old_epoch);
}

#[tokio::test]
async fn operators_can_write_abort_markers() {
    let fixture = fixture();
    let mut client = init(&fixture).await;
    assert_eq!(client.produce(&fixture, 12, 0).await, ErrorCode::None);
    assert_eq!(client.commit_offset(&fixture, 5, 5).await, ErrorCode::None);
    let topic = |name: &str, index| WritableTxnMarkerTopic {
        name: name.to_owned(),
        partition_indexes: vec![index],
        ..WritableTxnMarkerTopic::default()
    };
    let offsets = fixture.broker.groups.partition_of("group").expect("the topic exists");
    let marker = WritableTxnMarker {
        producer_id: client.producer_id,
        producer_epoch: client.epoch,
        transaction_result: false,
        topics: vec![topic("data", 0), topic("__consumer_offsets", offsets), topic("none", 3)],
        coordinator_epoch: 3,
        ..WritableTxnMarker::default()
    };
    for (epoch, expected) in [(3, ErrorCode::None), (2, ErrorCode::TransactionCoordinatorFenced)] {
        let marker = WritableTxnMarker { coordinator_epoch: epoch, ..marker.clone() };
        let request = WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() };
        let response =
            api::transactions::write_txn_markers(&fixture.broker, &context(1), request).await;
        let codes: Vec<ErrorCode> = response.markers[0]
            .topics
            .iter()
            .map(|topic| code(topic.partitions[0].error_code))
            .collect();
        assert_eq!(codes, [expected, expected, ErrorCode::UnknownTopicOrPartition]);
        assert_eq!((readable(&fixture, 0), offset(&fixture, true).await), (2, Ok(-1)));
    }
}

#[tokio::test]
async fn existing_transactions_are_listed() {
    let fixture = fixture();
    init(&fixture).await;
    let list = async |states: &[&str]| {
        let request = ListTransactionsRequest {
            state_filters: states.iter().map(|state| (*state).to_owned()).collect(),
            duration_filter: -1,
            ..ListTransactionsRequest::default()
        };
        api::transactions::list_transactions(&fixture.broker, &context(2), request).await
    };
    let all = list(&[]).await;
    assert_eq!(all.transaction_states[0].transactional_id, ID);
    let none = list(&["Ongoing", "Sleeping"]).await;
    assert!(none.transaction_states.is_empty());
    assert_eq!(none.unknown_state_filters, ["Sleeping"]);
}

/// Returns one metric from the metrics page.
async fn metric(fixture: &Fixture, name: &str) -> String {
    let page = crate::fixture::metrics(fixture).await;
    let line = page.lines().find_map(|line| line.strip_prefix(&format!("{name} ")));
    line.unwrap_or_else(|| panic!("no {name} in\n{page}")).to_owned()
}

#[tokio::test]
async fn ended_transactions_are_counted() {
    let fixture = fixture();
    let mut client = init(&fixture).await;
    for committed in [true, false, false] {
        assert_eq!(client.produce(&fixture, 12, 0).await, ErrorCode::None);
        assert_eq!(client.end(&fixture, 5, committed).await, ErrorCode::None);
        completed(&fixture).await;
    }
    let count = async |name: &str| metric(&fixture, name).await;
    assert_eq!(count("ottla_transactions_total{outcome=\"committed\"}").await, "1");
    assert_eq!(count("ottla_transactions_total{outcome=\"aborted\"}").await, "2");
    const VERIFICATION: &str = "kafka_server_addpartitionstotxnmanager_verification";
    assert_eq!(count(&format!("{VERIFICATION}time_seconds_count")).await, "3");
    assert_eq!(count(&format!("{VERIFICATION}failure_total")).await, "0");
    client.epoch -= 1;
    let rejected = client.produce(&fixture, 12, 1).await;
    assert_eq!(rejected, ErrorCode::InvalidProducerEpoch);
    assert_eq!(count(&format!("{VERIFICATION}failure_total")).await, "1");
}
