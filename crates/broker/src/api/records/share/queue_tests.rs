//! Tests for dead-letter queues, key ordering and retry backoff against a broker with an in-memory
//! disk.

use std::time::Duration;

use ottla_ids::BrokerEpoch;
use ottla_log::Isolation;
use ottla_metadata::ResourceType;
use ottla_replicas::fixture::remote::{Bucket, TIERED, offload};
use ottla_replicas::{Fetch, PartitionRequest};
use ottla_supervision::JobKind;
use ottla_wire::Uuid;
use ottla_wire::messages::{ConfigRecord, MetadataRecord, ShareFetchRequest};
use ottla_wire::records::{BatchBuilder, BatchOptions, Batches, Compression, CompressionType};
use tokio::time::Instant;

use super::share_fetch;
use super::tests::{
    ACCEPT, RELEASE, acquired, append_records, fixture, initialize, on_connection, request,
};
use crate::fixture::{Fixture, START_MS, append, config, metrics};
use crate::internal_topics::SHARE_STATE_TOPIC;

const REJECT: i8 = 3;
const ENABLED: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");
const COPIED: (&str, &str) = ("errors.deadletterqueue.copy.record.enable", "true");
const TO_TOPIC: (&str, &str) = ("errors.deadletterqueue.topic.name", "dlq.a");

/// A member of group `g`, which reads topic `a`.
struct Queue {
    fixture: Fixture,
    topic_id: Uuid,
    epoch: i32,
}

impl Queue {
    async fn with_settings(settings: &[(&str, &str)]) -> Self {
        let (fixture, topic_id) = fixture().await;
        let mut queue = Self { fixture, topic_id, epoch: 0 };
        queue.configure(settings);
        queue
    }

    fn configure(&mut self, settings: &[(&str, &str)]) {
        self.fixture.apply(settings.iter().map(|(name, value)| {
            MetadataRecord::Config(ConfigRecord {
                resource_type: ResourceType::Group.code(),
                resource_name: "g".to_owned(),
                name: (*name).to_owned(),
                value: Some((*value).to_owned()),
                ..ConfigRecord::default()
            })
        }));
    }

    /// Returns the names and subjects of the jobs that would be listed as failing after their grace
    /// period.
    fn failing_jobs(&self) -> Vec<String> {
        self.fixture.clock.advance(JobKind::GRACE);
        let failing = self.fixture.partitions().jobs().failing();
        failing.iter().map(|job| format!("{} {}", job.kind.name, job.subjects.join(","))).collect()
    }

    /// Acknowledges records and waits for more.
    async fn next(&mut self, acknowledgements: &[(i64, i64, i8)]) -> Vec<(i64, i64, i16)> {
        self.fetch(acknowledgements, 10_000).await
    }

    async fn fetch(
        &mut self,
        acknowledgements: &[(i64, i64, i8)],
        max_wait_ms: i32,
    ) -> Vec<(i64, i64, i16)> {
        let request = ShareFetchRequest {
            max_wait_ms,
            ..request("m", self.epoch, self.topic_id, acknowledgements)
        };
        self.epoch += 1;
        let output = share_fetch(&self.fixture.broker, &on_connection(1), request).await;
        if output.response.responses.is_empty() { Vec::new() } else { acquired(&output) }
    }

    /// Waits until no records are in flight.
    async fn until_done(&self) {
        let groups = &self.fixture.broker.share_groups;
        wait_until(|| groups.in_flight().iter().all(|(_, count)| *count == 0)).await;
    }

    /// Returns the value and header values of each dead-letter record, and checks its topic ID.
    fn dead_letters(&self) -> Vec<String> {
        let request = PartitionRequest {
            fetch_offset: 0,
            log_start_offset: -1,
            bytes_max: i32::MAX,
            current_leader_epoch: None,
            last_fetched_epoch: None,
        };
        let fetch = Fetch {
            replica: None,
            replica_epoch: BrokerEpoch::NONE,
            only_from_leader: true,
            isolation: Isolation::HighWatermark,
            bytes_left: usize::MAX,
            min_one_batch: true,
        };
        let found = self.fixture.partition("dlq.a", 0).fetch(&request, &fetch).expect("a leader");
        let bytes = found.slice.map(|slice| slice.read().expect("readable")).unwrap_or_default();
        let mut dead_letters = Vec::new();
        for batch in Batches::new(bytes) {
            for record in batch.expect("a batch").records(usize::MAX).expect("records").iter() {
                let mut record = record.expect("a record");
                let topic_id = record.headers.pop().expect("a header");
                assert_eq!(topic_id.key, "__dlq.errors.topic.id");
                assert_eq!(topic_id.value, Some(self.topic_id.to_string().into()));
                let values = record.headers.into_iter().map(|header| header.value);
                let texts = [record.value].into_iter().chain(values).map(|value| {
                    value
                        .map_or("null".into(), |value| String::from_utf8_lossy(&value).into_owned())
                });
                dead_letters.push(texts.collect::<Vec<_>>().join(" "));
            }
        }
        dead_letters
    }
}

async fn wait_until(mut condition: impl FnMut() -> bool) {
    let started_at = std::time::Instant::now();
    while !condition() {
        assert!(
            started_at.elapsed() < Duration::from_secs(30),
            "timed out waiting for the condition"
        );
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn rejected_and_exhausted_records_become_dead_letters() {
    let mut queue =
        Queue::with_settings(&[TO_TOPIC, COPIED, ("share.delivery.count.limit", "2")]).await;
    queue.fixture.create("dlq.a", 1, &[ENABLED]);
    append_records(&queue.fixture, &["good", "rejected", "released"]);
    assert_eq!(queue.next(&[]).await, [(0, 2, 1)]);
    assert_eq!(queue.next(&[(0, 0, ACCEPT), (1, 1, REJECT), (2, 2, RELEASE)]).await, [(2, 2, 2)]);
    assert_eq!(queue.fetch(&[(2, 2, RELEASE)], 0).await, []);
    queue.until_done().await;
    let expected = [
        "rejected a 0 1 g 1 Offset rejected by client.",
        "released a 0 2 g 2 Offset delivery count exceeded the threshold.",
    ];
    assert_eq!(queue.dead_letters(), expected);
}

#[tokio::test]
async fn dead_letters_respect_the_topic_batch_limit() {
    let mut queue = Queue::with_settings(&[TO_TOPIC, COPIED]).await;
    queue.fixture.create("dlq.a", 1, &[ENABLED, ("max.message.bytes", "500")]);
    append_records(&queue.fixture, &["one", "two", &"large".repeat(100), "three"]);
    assert_eq!(queue.next(&[]).await, [(0, 3, 1)]);
    queue.fetch(&[(0, 3, REJECT)], 0).await;
    queue.until_done().await;
    let expected = ["one a 0 0", "two a 0 1", "null a 0 2", "three a 0 3"];
    assert_eq!(
        queue.dead_letters(),
        expected.map(|it| format!("{it} g 1 Offset rejected by client."))
    );
}

#[tokio::test(start_paused = true)]
async fn dead_letters_wait_until_their_topic_opts_in() {
    let mut queue = Queue::with_settings(&[TO_TOPIC]).await;
    queue.fixture.create("dlq.a", 1, &[]);
    append_records(&queue.fixture, &["x"]);
    assert_eq!(queue.next(&[]).await, [(0, 0, 1)]);
    assert_eq!(queue.fetch(&[(0, 0, REJECT)], 20_000).await, []);
    assert!(queue.dead_letters().is_empty());
    assert_eq!(queue.failing_jobs(), ["dead-letter-write g (a-0)"]);
    queue.fixture.apply([config("dlq.a", ENABLED.0, Some(ENABLED.1))]);
    assert_eq!(queue.fetch(&[], 20_000).await, []);
    assert_eq!(queue.dead_letters(), ["null a 0 0 g 1 Offset rejected by client."]);
    assert!(queue.failing_jobs().is_empty());
}

#[tokio::test]
async fn new_leader_writes_pending_dead_letters() {
    let mut queue = Queue::with_settings(&[TO_TOPIC]).await;
    let dead_letters = queue.fixture.create("dlq.a", 1, &[ENABLED]);
    queue.fixture.move_leadership(dead_letters, 7);
    append_records(&queue.fixture, &["x"]);
    assert_eq!(queue.next(&[]).await, [(0, 0, 1)]);
    queue.fetch(&[(0, 0, REJECT)], 0).await;
    let node_id = queue.fixture.broker.node_id.0;
    for (topic_id, leader) in
        [(queue.topic_id, 7), (dead_letters, node_id), (queue.topic_id, node_id)]
    {
        queue.fixture.move_leadership(topic_id, leader);
    }
    append_records(&queue.fixture, &["y"]);
    assert_eq!(queue.next(&[]).await, [(1, 1, 1)]);
    queue.fetch(&[(1, 1, ACCEPT)], 0).await;
    queue.until_done().await;
    assert_eq!(queue.dead_letters(), ["null a 0 0 g 1 Offset rejected by client."]);
}

#[tokio::test]
async fn records_with_the_same_key_are_delivered_one_at_a_time() {
    let mut queue = Queue::with_settings(&[("share.ordering", "key")]).await;
    for (keys, kind) in [("aab", CompressionType::Lz4), ("bc", CompressionType::None)] {
        let options = BatchOptions { compression: Compression::new(kind), ..Default::default() };
        let mut builder = BatchBuilder::new(options);
        for key in keys.as_bytes().chunks(1) {
            builder.append(START_MS, Some(key), Some(b"x"), &[]).expect("a small record");
        }
        let batch = builder.build().expect("a small batch").freeze();
        queue.fixture.partition("a", 0).append(batch, append(1)).expect("a valid batch");
    }
    assert_eq!(queue.next(&[]).await, [(0, 0, 1), (2, 2, 1), (4, 4, 1)]);
    assert_eq!(queue.next(&[(0, 0, RELEASE)]).await, [(0, 0, 2)]);
    assert_eq!(queue.next(&[(2, 2, ACCEPT)]).await, [(3, 3, 1)]);
    assert_eq!(queue.next(&[(0, 0, ACCEPT)]).await, [(1, 1, 1)]);
}

#[tokio::test]
async fn backoff_survives_the_last_member_leaving() {
    let mut queue = Queue::with_settings(&[("share.release.backoff.ms", "300")]).await;
    append_records(&queue.fixture, &["x"]);
    assert_eq!(queue.next(&[]).await, [(0, 0, 1)]);
    let released = Instant::now();
    queue.fixture.broker.disconnected(1);
    wait_until(|| queue.fixture.broker.share_groups.in_flight().is_empty()).await;
    queue.epoch = 0;
    assert_eq!(queue.next(&[]).await, [(0, 0, 2)]);
    assert!(released.elapsed() >= Duration::from_millis(300));
}

#[tokio::test(start_paused = true)]
async fn remote_records_are_delivered_and_become_dead_letters_after_an_outage() {
    let mut queue = Queue::with_settings(&[TO_TOPIC, COPIED]).await;
    let bucket = Bucket::default();
    let replicas = std::sync::Arc::clone(queue.fixture.partitions());
    bucket.attach(&replicas, &[]);
    queue.fixture.create("dlq.a", 1, &[ENABLED]);
    queue.fixture.apply(TIERED.map(|(name, value)| config("a", name, Some(value))));
    (0..12).for_each(|number| append_records(&queue.fixture, &[&number.to_string()]));
    assert!(offload(&replicas, &queue.fixture.partition("a", 0)).await > 4);
    bucket.store.start_outage(Duration::from_secs(5));
    let mut delivered = Vec::new();
    for _ in 0..12 {
        let ranges = queue.fetch(&[], if delivered.len() < 12 { 10_000 } else { 0 }).await;
        delivered.extend(ranges.into_iter().flat_map(|(first, last, _)| first..=last));
    }
    assert_eq!(delivered, (0..12).collect::<Vec<i64>>());
    // Drop the cached records, then start an object storage outage that outlasts the dead-letter
    // retry window.
    replicas.stop_remote_storage().await;
    bucket.attach(&replicas, &[]);
    bucket.store.start_outage(Duration::from_secs(100));
    assert_eq!(queue.fetch(&[(0, 11, REJECT)], 0).await, []);
    ottla_replicas::fixture::remote::wait_until(|| queue.dead_letters().len() == 12).await;
    let dead_letter = |number| format!("{number} a 0 {number} g 1 Offset rejected by client.");
    assert_eq!(queue.dead_letters(), (0..12).map(dead_letter).collect::<Vec<_>>());
}

#[tokio::test(start_paused = true)]
async fn dead_letters_are_retried_and_listed_while_their_topic_is_unavailable() {
    let mut queue = Queue::with_settings(&[TO_TOPIC]).await;
    let dead_letters = queue.fixture.create("dlq.a", 1, &[ENABLED]);
    queue.fixture.move_leadership(dead_letters, 7);
    append_records(&queue.fixture, &["x"]);
    assert_eq!(queue.next(&[]).await, [(0, 0, 1)]);
    assert_eq!(queue.fetch(&[(0, 0, REJECT)], 120_000).await, []);
    assert_eq!(queue.failing_jobs(), ["dead-letter-write g (a-0)"]);
    queue.fixture.move_leadership(dead_letters, queue.fixture.broker.node_id.0);
    assert_eq!(queue.fetch(&[], 20_000).await, []);
    assert_eq!(queue.dead_letters(), ["null a 0 0 g 1 Offset rejected by client."]);
    assert!(queue.failing_jobs().is_empty());
}

#[tokio::test(start_paused = true)]
async fn dropped_records_are_counted_and_listed_unless_they_were_rejected() {
    let mut queue = Queue::with_settings(&[("share.delivery.count.limit", "2")]).await;
    append_records(&queue.fixture, &["rejected", "released"]);
    assert_eq!(queue.next(&[]).await, [(0, 1, 1)]);
    assert_eq!(queue.next(&[(0, 0, REJECT), (1, 1, RELEASE)]).await, [(1, 1, 2)]);
    assert!(queue.failing_jobs().is_empty());
    assert_eq!(queue.fetch(&[(1, 1, RELEASE)], 1000).await, []);
    assert_eq!(queue.failing_jobs(), ["dead-letter-drop g"]);
    let failing = queue.fixture.partitions().jobs().failing();
    assert_eq!(failing[0].last_error, "dropped from a-0: offsets 1");
    assert!(metrics(&queue.fixture).await.contains("deadletterqueuefailedrecordcount_total 2"));
    queue.configure(&[TO_TOPIC]);
    assert!(queue.failing_jobs().is_empty());
}

#[tokio::test(start_paused = true)]
async fn unavailable_share_coordinator_is_listed_until_it_is_back() {
    let mut queue = Queue::with_settings(&[]).await;
    let states = queue.fixture.partition(SHARE_STATE_TOPIC, 0).topic_id();
    let node_id = queue.fixture.broker.node_id.0;
    append_records(&queue.fixture, &["x"]);
    // First the load fails, then a write.
    for (acknowledgements, expected) in [(&[][..], (0, 0, 1)), (&[(0, 0, ACCEPT)][..], (0, 0, 2))] {
        queue.fixture.move_leadership(states, 7);
        assert_eq!(queue.fetch(acknowledgements, 20_000).await, []);
        assert_eq!(queue.failing_jobs(), ["share-state g (a-0)"]);
        queue.fixture.move_leadership(states, node_id);
        assert_eq!(queue.fetch(&[], 60_000).await, [expected]);
    }
    assert_eq!(queue.fetch(&[(0, 0, ACCEPT)], 20_000).await, []);
    assert!(queue.failing_jobs().is_empty());
}

#[tokio::test(start_paused = true)]
async fn reset_with_the_same_state_epoch_reaches_a_session_that_stays_open() {
    let mut queue = Queue::with_settings(&[]).await;
    append_records(&queue.fixture, &["x"]);
    assert_eq!(queue.next(&[]).await, [(0, 0, 1)]);
    assert_eq!(queue.fetch(&[(0, 0, ACCEPT)], 0).await, []);
    initialize(&queue.fixture, queue.topic_id).await;
    let mut delivered = queue.next(&[]).await;
    for _ in 0..2 {
        delivered.extend(queue.next(&[]).await);
    }
    assert_eq!(delivered, [(0, 0, 1)]);
}

#[tokio::test]
async fn recreated_topic_has_none_of_the_state_of_the_deleted_one() {
    let mut queue = Queue::with_settings(&[]).await;
    append_records(&queue.fixture, &["x", "y"]);
    assert_eq!(queue.next(&[]).await, [(0, 1, 1)]);
    queue.fetch(&[(0, 0, ACCEPT)], 0).await;
    queue.fixture.delete(queue.topic_id);
    queue.topic_id = queue.fixture.create("a", 1, &[]);
    initialize(&queue.fixture, queue.topic_id).await;
    append_records(&queue.fixture, &["z"]);
    queue.epoch = 0;
    assert_eq!(queue.next(&[]).await, [(0, 0, 1)]);
}

#[tokio::test]
async fn offsets_set_in_a_later_leader_epoch_are_not_taken_for_a_truncated_log() {
    let mut queue = Queue::with_settings(&[]).await;
    queue.fixture.move_leadership(queue.topic_id, queue.fixture.broker.node_id.0);
    for round in 0..3 {
        append_records(&queue.fixture, &["x"]);
        // After the reset, the state has leader epoch 0 even though it contains batches from the
        // current epoch.
        let expected = if round == 1 { (0, 1, 1) } else { (round, round, 1) };
        queue.epoch = 0;
        assert_eq!(queue.next(&[]).await, [expected]);
        queue.fetch(&[(expected.0, expected.1, ACCEPT)], 0).await;
        queue.fixture.broker.disconnected(1);
        wait_until(|| queue.fixture.broker.share_groups.in_flight().is_empty()).await;
        if round == 0 {
            initialize(&queue.fixture, queue.topic_id).await;
        }
    }
}
