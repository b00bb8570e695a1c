//! Tests for commits to the offsets topic: rejected batches, batch sizes and timeouts.

use std::time::Duration;

use ottla_ids::BrokerEpoch;
use ottla_replicas::fixture::{records_per_batch, stall};
use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::register_broker_record::BrokerEndpoint;
use ottla_wire::messages::{
    DeleteGroupsRequest, FindCoordinatorRequest, MetadataRecord, OffsetCommitRequest,
    RegisterBrokerRecord, RemoveTopicRecord,
};

use super::delete_groups::delete_groups;
use super::offset_commit::offset_commit;
use crate::api::cluster::find_coordinator;
use crate::fixture::{BROKER, Fixture, START_MS, context};
use crate::internal_topics::OFFSETS_TOPIC;

async fn commit(fixture: &Fixture, partitions: std::ops::Range<i32>) -> i16 {
    let partition = |partition_index| OffsetCommitRequestPartition {
        partition_index,
        committed_offset: 7,
        ..OffsetCommitRequestPartition::default()
    };
    let topic = OffsetCommitRequestTopic {
        name: "t".to_owned(),
        partitions: partitions.map(partition).collect(),
        ..OffsetCommitRequestTopic::default()
    };
    let request = OffsetCommitRequest {
        group_id: "g".to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    loop {
        let response = offset_commit(&fixture.broker, &context(8), request.clone()).await;
        let code = response.topics[0].partitions[0].error_code;
        // The coordinator may still be loading.
        if code != ErrorCode::CoordinatorLoadInProgress.code() {
            return code;
        }
        tokio::task::yield_now().await;
    }
}

/// Returns the number of records in each batch of the offsets topic.
fn batches(fixture: &Fixture) -> Vec<i32> {
    records_per_batch(&fixture.partition(OFFSETS_TOPIC, 0))
}

#[tokio::test]
async fn commits_that_the_offsets_topic_rejects_lose_no_offsets() {
    let mut fixture = Fixture::new();
    fixture.create("t", 100, &[]);
    fixture.create(OFFSETS_TOPIC, 1, &[("max.message.bytes", "400")]);
    assert_eq!(commit(&fixture, 0..2).await, 0);
    assert_eq!(commit(&fixture, 0..50).await, ErrorCode::UnknownServerError.code());
    assert_eq!(batches(&fixture), [2], "nothing was written");
    assert_eq!(commit(&fixture, 2..4).await, 0, "the coordinator did not have to reload");
    for first in (4..40).step_by(2) {
        assert_eq!(commit(&fixture, first..first + 2).await, 0);
    }
    // The tombstones are split into batches small enough for the topic to accept.
    let request = DeleteGroupsRequest { groups_names: vec!["g".to_owned()], ..Default::default() };
    let response = delete_groups(&fixture.broker, &context(2), request).await;
    assert_eq!(response.results[0].error_code, 0);
    let written = batches(&fixture);
    let tombstones: i32 = written[20..].iter().sum();
    assert_eq!(tombstones, 41, "tombstones for 40 offsets and the group");
    assert!(written.len() > 23, "{written:?}");
}

#[tokio::test]
async fn topics_deleted_without_a_coordinator_lose_their_offsets() {
    let mut fixture = Fixture::new();
    fixture.create("kept", 1, &[]);
    let deleted = fixture.create("t", 2, &[]);
    fixture.create(OFFSETS_TOPIC, 1, &[]);
    assert_eq!(commit(&fixture, 0..2).await, 0);
    fixture.broker.stop_coordinators();
    fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
    let Fixture { disk, clock, image, broker } = fixture;
    drop(broker);
    let mut image = image.as_ref().clone();
    let removal = RemoveTopicRecord { topic_id: deleted, ..RemoveTopicRecord::default() };
    image.apply(&MetadataRecord::RemoveTopic(removal)).expect("a topic");
    let fixture = Fixture::on(disk, clock, &["/data"], image);
    let started_at = std::time::Instant::now();
    while batches(&fixture) != [2, 2] {
        assert!(started_at.elapsed() < Duration::from_secs(20), "{:?}", batches(&fixture));
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn commits_time_out() {
    let mut fixture = Fixture::new();
    fixture.create("t", 1, &[]);
    fixture.create_replicated(OFFSETS_TOPIC, 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let clock = fixture.clock.clone();
    let committing = commit(&fixture, 0..1);
    let advance_clock = async {
        loop {
            tokio::task::yield_now().await;
            clock.advance(Duration::from_millis(1));
        }
    };
    let code = tokio::select! {
        code = committing => code,
        () = advance_clock => unreachable!("the clock advances forever"),
    };
    assert_eq!(code, ErrorCode::CoordinatorNotAvailable.code());
    assert_eq!(batches(&fixture), [1], "the batch may still be committed");
}

/// The metadata lists a leader immediately, but recovering the coordinator's log can take a long
/// time.
#[tokio::test]
async fn coordinators_are_unavailable_until_their_log_is_open() {
    let mut fixture = Fixture::new();
    let listener = BrokerEndpoint { name: "PLAINTEXT".to_owned(), ..BrokerEndpoint::default() };
    let registration = RegisterBrokerRecord {
        broker_id: BROKER,
        end_points: vec![listener],
        fenced: false,
        ..RegisterBrokerRecord::default()
    };
    fixture.apply([MetadataRecord::RegisterBroker(registration)]);
    fixture.create(OFFSETS_TOPIC, 1, &[]);
    let find = || async {
        let request =
            FindCoordinatorRequest { key: "g".to_owned(), ..FindCoordinatorRequest::default() };
        find_coordinator(&fixture.broker, &context(3), request).await.error_code
    };
    assert_eq!(find().await, 0);
    fixture.broker.stop_coordinators();
    assert_eq!(find().await, ErrorCode::CoordinatorNotAvailable.code());
}

#[tokio::test(start_paused = true)]
async fn coordinator_on_a_stalled_disk_sends_its_clients_away() {
    let mut fixture = Fixture::new();
    fixture.create("t", 1, &[]);
    // The follower never fetches, so the commit waits.
    fixture.create_replicated(OFFSETS_TOPIC, 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let stall_after_append = async {
        while batches_appended(&fixture) == 0 {
            tokio::task::yield_now().await;
        }
        stall(&fixture.partition(OFFSETS_TOPIC, 0));
    };
    let both = async { tokio::join!(commit(&fixture, 0..1), stall_after_append) };
    let (waiting, ()) =
        tokio::time::timeout(Duration::from_secs(1), both).await.expect("a response");
    assert_eq!(waiting, ErrorCode::NotCoordinator.code());
    assert!(!fixture.broker.groups.is_coordinator_for("g"));
}

fn batches_appended(fixture: &Fixture) -> i64 {
    fixture.partition(OFFSETS_TOPIC, 0).log_offsets().expect("the log is open").log_end
}
