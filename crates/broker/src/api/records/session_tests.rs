//! Tests that fetch sessions skip quiet partitions, and miss none of their changes.

use std::sync::Arc;
use std::time::Duration;

use ottla_replicas::fixture::HeldLock;
use ottla_wire::messages::fetch_request::ForgottenTopic;
use ottla_wire::messages::{
    AccessControlEntryRecord, FetchRequest, MetadataRecord, RemoveAccessControlEntryRecord,
};
use ottla_wire::{ErrorCode, Uuid};
use ottla_world::memory::MemoryDisk;
use tokio::time::{Instant, sleep};

use super::data_tests::{fetch_request, fetched_partitions, offsets, produce, produce_request};
use super::fetch::fetch;
use crate::broker::Broker;
use crate::fixture::{BROKER, Fixture, batch, context};

const CONSUMER: i32 = -1;
const FOLLOWER: i32 = 2;
const LONG_WAIT_MS: i32 = 60_000;
const MS: Duration = Duration::from_millis(1);
/// Longer than `replica.lag.time.max.ms`.
const LONG_SILENCE: Duration = Duration::from_secs(100);

/// A client with a session for the topics `busy` and `quiet`.
struct Fetcher {
    broker: Arc<Broker>,
    /// The next request, without its partitions.
    next: FetchRequest,
}

impl Fetcher {
    async fn open(fixture: &Fixture, replica_id: i32) -> Self {
        let next = FetchRequest { replica_id, session_epoch: 0, ..fetch_request(&[]) };
        let mut fetcher = Self { broker: Arc::clone(&fixture.broker), next };
        assert_eq!(fetcher.fetch(&[("busy", 0), ("quiet", 0)]).await, ["busy: 0", "quiet: 0"]);
        assert!(fetcher.fetch(&[]).await.is_empty());
        fetcher
    }

    /// Returns each topic in the response with its number of batches or its error.
    async fn fetch(&mut self, positions: &[(&str, i64)]) -> Vec<String> {
        let request = FetchRequest { topics: fetch_request(positions).topics, ..self.next.clone() };
        let output = fetch(&self.broker, &context(12), request).await;
        assert_eq!(output.response.error_code, 0);
        self.next.session_id = output.response.session_id;
        self.next.session_epoch += 1;
        let partitions = fetched_partitions(&output).into_iter();
        partitions
            .map(|(topic, data, records)| match ErrorCode::from_code(data.error_code) {
                ErrorCode::None => format!("{topic}: {}", offsets(&records).len()),
                error => format!("{topic}: {}", error.name()),
            })
            .collect()
    }

    /// Makes a change during a long poll, and asserts that the response follows it at once.
    async fn poll_during(&mut self, change: impl Future<Output = ()>) -> Vec<String> {
        self.next.max_wait_ms = LONG_WAIT_MS;
        let later = async {
            sleep(MS).await;
            change.await;
            Instant::now()
        };
        let (response, changed_at) = tokio::join!(self.fetch(&[]), later);
        assert_eq!(changed_at.elapsed(), Duration::ZERO, "the change should end the wait");
        response
    }
}

fn fixture_for(replica_id: i32) -> Fixture {
    let mut fixture = Fixture::new();
    let replicas: &[i32] = if replica_id == CONSUMER { &[BROKER] } else { &[BROKER, FOLLOWER] };
    for topic in ["busy", "quiet"] {
        fixture.create_replicated(topic, 1, &[], replicas, replicas);
    }
    fixture
}

async fn append(fixture: &Fixture, topic: &str) {
    produce(fixture, 12, produce_request(topic, 0, 1, Some(batch(&["x"])))).await;
}

fn shrinks_isr(fixture: &Fixture) -> bool {
    fixture.partitions().maybe_shrink_isrs();
    !fixture.partitions().take_isr_proposals().is_empty()
}

#[tokio::test(start_paused = true)]
async fn quiet_partition_is_not_read_until_it_changes() {
    for replica_id in [CONSUMER, FOLLOWER] {
        let fixture = fixture_for(replica_id);
        let mut fetcher = Fetcher::open(&fixture, replica_id).await;
        let reads = || fixture.partition("quiet", 0).counters().counts().fetch_requests;
        let before = reads();
        for offset in 0..5 {
            append(&fixture, "busy").await;
            assert_eq!(fetcher.fetch(&[("busy", offset)]).await, ["busy: 1"]);
        }
        fetcher.fetch(&[("busy", 5)]).await;
        fetcher.fetch(&[]).await;
        assert_eq!(reads(), before);
        assert_eq!(fetcher.poll_during(append(&fixture, "quiet")).await, ["quiet: 1"]);
        assert_eq!(fetcher.fetch(&[]).await, ["quiet: 1"], "the position has not moved");
    }
}

#[tokio::test(start_paused = true)]
async fn quiet_partitions_add_up_to_the_minimum_size() {
    let fixture = fixture_for(CONSUMER);
    let mut fetcher = Fetcher::open(&fixture, CONSUMER).await;
    fetcher.next.min_bytes = 3 * i32::try_from(batch(&["x"]).len()).expect("a small batch");
    let appends = async {
        for topic in ["busy", "quiet", "busy"] {
            sleep(MS).await;
            append(&fixture, topic).await;
        }
    };
    assert_eq!(fetcher.poll_during(appends).await, ["busy: 2", "quiet: 1"]);
}

#[tokio::test(start_paused = true)]
async fn deleting_a_quiet_topic_ends_the_wait() {
    let mut fixture = fixture_for(CONSUMER);
    let mut fetcher = Fetcher::open(&fixture, CONSUMER).await;
    let id = fixture.partition("quiet", 0).topic_id();
    let response = fetcher.poll_during(async { fixture.delete(id) }).await;
    assert_eq!(response, ["quiet: UNKNOWN_TOPIC_OR_PARTITION"]);
}

#[tokio::test]
async fn revoked_acl_applies_to_quiet_partitions() {
    let mut first = fixture_for(CONSUMER);
    first.apply([MetadataRecord::AccessControlEntry(AccessControlEntryRecord {
        id: Uuid::ONE,
        resource_type: 2,
        resource_name: "*".to_owned(),
        pattern_type: 3,
        principal: "User:*".to_owned(),
        host: "*".to_owned(),
        operation: 2,
        permission_type: 3,
        ..AccessControlEntryRecord::default()
    })]);
    let image = ottla_metadata::MetadataImage::clone(&first.image);
    let mut fixture = Fixture::on(MemoryDisk::new(1), Arc::clone(&first.clock), &["/data"], image);
    let mut fetcher = Fetcher::open(&fixture, CONSUMER).await;
    let removal = RemoveAccessControlEntryRecord { id: Uuid::ONE, ..Default::default() };
    fixture.apply([MetadataRecord::RemoveAccessControlEntry(removal)]);
    let denied = ["busy: TOPIC_AUTHORIZATION_FAILED", "quiet: TOPIC_AUTHORIZATION_FAILED"];
    assert_eq!(fetcher.fetch(&[]).await, denied);
}

#[tokio::test]
async fn follower_of_a_quiet_partition_stays_in_sync_while_its_session_has_it() {
    for (forgets, fetches, is_removed) in
        [(false, true, false), (false, false, true), (true, true, true)]
    {
        let fixture = fixture_for(FOLLOWER);
        let mut fetcher = Fetcher::open(&fixture, FOLLOWER).await;
        if forgets {
            let topic = ForgottenTopic {
                topic: "quiet".to_owned(),
                partitions: vec![0],
                ..Default::default()
            };
            fetcher.next.forgotten_topics_data.push(topic);
        }
        fixture.clock.advance(LONG_SILENCE);
        if fetches {
            fetcher.fetch(&[]).await;
        }
        append(&fixture, "quiet").await;
        assert_eq!(shrinks_isr(&fixture), is_removed, "forgets: {forgets}, fetches: {fetches}");
    }
}

#[tokio::test]
async fn follower_that_stops_appending_leaves_the_isr_although_its_session_lives() {
    let fixture = fixture_for(FOLLOWER);
    let mut fetcher = Fetcher::open(&fixture, FOLLOWER).await;
    append(&fixture, "quiet").await;
    fixture.clock.advance(LONG_SILENCE);
    fetcher.fetch(&[]).await;
    assert!(shrinks_isr(&fixture));
}

#[tokio::test]
async fn late_request_of_an_abandoned_session_is_corrected() {
    let fixture = fixture_for(FOLLOWER);
    let mut abandoned = Fetcher::open(&fixture, FOLLOWER).await;
    let mut current = Fetcher::open(&fixture, FOLLOWER).await;
    append(&fixture, "quiet").await;
    current.fetch(&[("quiet", 1)]).await;
    current.fetch(&[]).await;
    abandoned.fetch(&[]).await;
    fixture.clock.advance(LONG_SILENCE);
    current.fetch(&[]).await;
    assert!(!shrinks_isr(&fixture));
}

#[tokio::test]
async fn partition_with_a_stuck_lock_does_not_delay_the_others() {
    for replica_id in [CONSUMER, FOLLOWER] {
        let fixture = fixture_for(replica_id);
        let mut fetcher = Fetcher::open(&fixture, replica_id).await;
        fixture.clock.advance(LONG_SILENCE);
        append(&fixture, "busy").await;
        append(&fixture, "quiet").await;
        let held = HeldLock::new(fixture.partition("quiet", 0));
        assert_eq!(fetcher.fetch(&[]).await, ["busy: 1"]);
        fetcher.next.max_wait_ms = LONG_WAIT_MS;
        let (response, ()) =
            tokio::join!(biased; fetcher.fetch(&[("busy", 1)]), async { drop(held) });
        assert!(response.contains(&"quiet: 1".to_owned()), "{response:?}");
    }
}
