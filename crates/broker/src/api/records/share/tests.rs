//! Tests for share groups against a broker that has an in-memory disk and hosts the share
//! coordinator.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_metadata::version::SHARE_VERSION;
use ottla_wire::messages::initialize_share_group_state_request::{
    InitializeStateData, PartitionData as Initialized,
};
use ottla_wire::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch as AcknowledgedBatch,
};
use ottla_wire::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use ottla_wire::messages::share_fetch_response::PartitionData;
use ottla_wire::messages::{
    FeatureLevelRecord, InitializeShareGroupStateRequest, MetadataRecord, ShareAcknowledgeRequest,
    ShareFetchRequest,
};
use ottla_wire::records::BatchViews;
use ottla_wire::{ErrorCode, Records, Uuid};

use super::{ShareFetchOutput, share_acknowledge, share_fetch};
use crate::api::records::cold_tests::{produce, read_cold};
use crate::fixture::{Fixture, append, batch, context};
use crate::internal_topics::SHARE_STATE_TOPIC;
use crate::request::{Connection, RequestContext};

pub(super) const ACCEPT: i8 = 1;
pub(super) const RELEASE: i8 = 2;

/// Returns a broker with topic `a`, which group `g` reads from the beginning.
pub(super) async fn fixture() -> (Fixture, Uuid) {
    let mut fixture = Fixture::new();
    fixture.apply([MetadataRecord::FeatureLevel(FeatureLevelRecord {
        name: SHARE_VERSION.to_owned(),
        feature_level: 2,
        ..FeatureLevelRecord::default()
    })]);
    fixture.create(SHARE_STATE_TOPIC, 1, &[]);
    let topic_id = fixture.create("a", 1, &[]);
    initialize(&fixture, topic_id).await;
    (fixture, topic_id)
}

/// Sets the start offset of group `g` to 0, always with the same state epoch.
pub(super) async fn initialize(fixture: &Fixture, topic_id: Uuid) {
    let part = Initialized { start_offset: 0, state_epoch: 1, ..Initialized::default() };
    let topic =
        InitializeStateData { topic_id, partitions: vec![part], ..InitializeStateData::default() };
    let request = InitializeShareGroupStateRequest {
        group_id: "g".to_owned(),
        topics: vec![topic],
        ..InitializeShareGroupStateRequest::default()
    };
    let response = fixture.broker.persister.initialize(request).await;
    assert_eq!(response.results[0].partitions[0].error_code, 0, "{response:?}");
}

/// Appends a batch of values.
pub(super) fn append_records(fixture: &Fixture, values: &[&str]) {
    fixture.partition("a", 0).append(batch(values), append(1)).expect("a valid batch");
}

/// Returns once a fetch is waiting on the partition.
async fn until_waiting(fixture: &Fixture) {
    while fixture.partition("a", 0).waiters().is_empty() {
        tokio::task::yield_now().await;
    }
}

/// Returns a request context for the given connection ID.
pub(super) fn on_connection(id: u64) -> RequestContext {
    let context = context(2);
    let connection = Connection { id, ..Connection::clone(&context.connection) };
    RequestContext { connection: Arc::new(connection), ..context }
}

/// Builds a fetch for partition 0 that also acknowledges the given ranges.
pub(super) fn request(
    member: &str,
    epoch: i32,
    topic_id: Uuid,
    acknowledged: &[(i64, i64, i8)],
) -> ShareFetchRequest {
    let batches =
        acknowledged.iter().map(|(first_offset, last_offset, kind)| AcknowledgementBatch {
            first_offset: *first_offset,
            last_offset: *last_offset,
            acknowledge_types: vec![*kind],
            ..AcknowledgementBatch::default()
        });
    let partition =
        FetchPartition { acknowledgement_batches: batches.collect(), ..FetchPartition::default() };
    let topic = FetchTopic { topic_id, partitions: vec![partition], ..FetchTopic::default() };
    ShareFetchRequest {
        group_id: Some("g".to_owned()),
        member_id: Some(member.to_owned()),
        share_session_epoch: epoch,
        max_wait_ms: 10_000,
        min_bytes: 1,
        max_bytes: 1 << 20,
        max_records: 100,
        batch_size: 100,
        topics: vec![topic],
        ..ShareFetchRequest::default()
    }
}

fn only_partition(output: &ShareFetchOutput) -> &PartitionData {
    let [topic] = &output.response.responses[..] else { panic!("one topic, not {output:?}") };
    let [partition] = &topic.partitions[..] else { panic!("one partition, not {output:?}") };
    partition
}

/// Returns the first offset, last offset and delivery count of each acquired range.
pub(super) fn acquired(output: &ShareFetchOutput) -> Vec<(i64, i64, i16)> {
    let ranges = only_partition(output).acquired_records.iter();
    ranges.map(|range| (range.first_offset, range.last_offset, range.delivery_count)).collect()
}

#[tokio::test]
async fn records_go_to_one_member_until_it_releases_them() {
    let (fixture, topic) = fixture().await;
    append_records(&fixture, &["x", "y"]);
    append_records(&fixture, &["z"]);
    let broker = &fixture.broker;
    let first = on_connection(1);
    let second = on_connection(2);
    let output = share_fetch(broker, &first, request("m", 0, topic, &[])).await;
    assert_eq!(acquired(&output), [(0, 2, 1)]);
    assert_eq!(output.response.acquisition_lock_timeout_ms, 30_000);
    let Some(Records::Slot { index: 0, .. }) = only_partition(&output).records else {
        panic!("{output:?}")
    };
    let bytes = output.slices[0].read().expect("a readable slice");
    assert_eq!(BatchViews::new(&bytes).count(), 2);

    let no_wait = ShareFetchRequest { max_wait_ms: 0, ..request("n", 0, topic, &[]) };
    let nothing = share_fetch(broker, &second, no_wait).await;
    assert_eq!(acquired(&nothing), []);
    // One record is accepted, one released, one kept.
    let acknowledgements = [(0, 0, ACCEPT), (1, 1, RELEASE)];
    let renewed = share_fetch(broker, &first, request("m", 1, topic, &acknowledgements)).await;
    assert_eq!(acquired(&renewed), [(1, 1, 2)]);
    assert_eq!(only_partition(&renewed).acknowledge_error_code, 0);
    // A departed member's unacknowledged records go to the next member.
    let started_at = Instant::now();
    let waiting = share_fetch(broker, &second, request("n", 1, topic, &[]));
    let (rest, ()) = tokio::join!(waiting, async {
        until_waiting(&fixture).await;
        broker.disconnected(1);
    });
    assert_eq!(acquired(&rest), [(1, 1, 3), (2, 2, 2)]);
    assert!(
        started_at.elapsed() < Duration::from_secs(5),
        "releasing records wakes waiting fetches"
    );
    let gone = share_fetch(broker, &first, request("m", 2, topic, &[])).await;
    assert_eq!(gone.response.error_code, ErrorCode::ShareSessionNotFound.code());
}

#[tokio::test]
async fn fetches_wait_for_records_and_for_a_change_of_leadership() {
    let (mut fixture, topic) = fixture().await;
    let member = on_connection(1);
    let broker = Arc::clone(&fixture.broker);
    let started_at = Instant::now();
    let (output, ()) =
        tokio::join!(share_fetch(&broker, &member, request("m", 0, topic, &[])), async {
            until_waiting(&fixture).await;
            append_records(&fixture, &["x"]);
        });
    assert_eq!(acquired(&output), [(0, 0, 1)]);
    let (output, ()) =
        tokio::join!(share_fetch(&broker, &member, request("m", 1, topic, &[])), async {
            until_waiting(&fixture).await;
            fixture.move_leadership(topic, 7);
        });
    assert_eq!(
        only_partition(&output).error_code,
        ErrorCode::NotLeaderOrFollower.code(),
        "{output:?}"
    );
    assert_eq!(only_partition(&output).current_leader.leader_id, 7);
    assert!(started_at.elapsed() < Duration::from_secs(5));
}

#[tokio::test]
async fn acknowledgements_are_persisted_before_the_response() {
    let (fixture, topic_id) = fixture().await;
    append_records(&fixture, &["x", "y", "z"]);
    let broker = &fixture.broker;
    let member = &on_connection(1);
    share_fetch(broker, member, request("m", 0, topic_id, &[])).await;
    let acknowledge = |epoch, first_offset, last_offset, kind| {
        let batch = AcknowledgedBatch {
            first_offset,
            last_offset,
            acknowledge_types: vec![kind],
            ..AcknowledgedBatch::default()
        };
        let partition = AcknowledgePartition {
            acknowledgement_batches: vec![batch],
            ..AcknowledgePartition::default()
        };
        let topic = AcknowledgeTopic {
            topic_id,
            partitions: vec![partition],
            ..AcknowledgeTopic::default()
        };
        let request = ShareAcknowledgeRequest {
            group_id: Some("g".to_owned()),
            member_id: Some("m".to_owned()),
            share_session_epoch: epoch,
            topics: vec![topic],
            ..ShareAcknowledgeRequest::default()
        };
        async move {
            let response = share_acknowledge(broker, member, request).await;
            let partition = response.responses.first().map(|topic| topic.partitions[0].error_code);
            ErrorCode::from_code(partition.unwrap_or(response.error_code))
        }
    };
    assert_eq!(acknowledge(0, 0, 0, ACCEPT).await, ErrorCode::InvalidShareSessionEpoch);
    assert_eq!(acknowledge(1, 1, 1, ACCEPT).await, ErrorCode::None);
    assert_eq!(acknowledge(2, 1, 2, ACCEPT).await, ErrorCode::InvalidRecordState);
    assert_eq!(acknowledge(3, 2, 3, ACCEPT).await, ErrorCode::InvalidRequest);
    // The final request closes the session and releases the remaining record.
    assert_eq!(acknowledge(-1, 0, 0, ACCEPT).await, ErrorCode::None);
    let again = share_fetch(broker, member, request("m", 0, topic_id, &[])).await;
    assert_eq!(acquired(&again), [(2, 2, 2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn cold_share_fetch_acquires_once_and_does_not_block_a_producer() {
    let (fixture, topic) = fixture().await;
    for _ in 0..1000 {
        append_records(&fixture, &["x"]);
    }
    let fetch = |fixture: Arc<Fixture>| async move {
        share_fetch(&fixture.broker, &on_connection(1), request("m", 0, topic, &[])).await
    };
    assert_eq!(acquired(&read_cold(fixture, produce, fetch).await), [(0, 99, 1)]);
}
