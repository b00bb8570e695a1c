//! Tests for batching, commit waits and reloads, using a state machine that counts words.

use std::error::Error;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{Isolation, ReadOptions, Verification};
use ottla_metadata::config::BrokerValues;
use ottla_replicas::fixture::{BROKER, Fixture, START_MS, follow, records_per_batch};
use ottla_state_machine::{Decision, Machine, Offset, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::codec::EncodeError;
use ottla_wire::records::{BatchHeader, Batches, Compression, CompressionType, Record};
use tokio::sync::OwnedSemaphorePermit;

use super::writes::{Trigger, WriteBuffer};
use super::{
    CoordinatorLogConfig, CoordinatorRuntime, CoordinatorShard, Linger, RuntimeParts, ShardContext,
    partition_for,
};
use crate::OFFSETS_TOPIC;

/// Counts words.
#[derive(Debug, Default)]
struct WordCounter {
    /// Set by the first `expire`.
    has_started: bool,
    count: i64,
    offsets: Vec<Offset>,
}

enum WordRequest {
    /// Records words in one decision and responds with the previous count.
    Add(Vec<&'static str>),
    Count,
    /// Never gets a response from the state machine.
    Wait,
}

impl Machine for WordCounter {
    type Request = WordRequest;
    type Response = i64;
    /// A word, or its tombstone.
    type Record = (Bytes, bool);
    type Touch = ();

    fn decide(&self, token: Token, request: WordRequest, _now: MonotonicMillis) -> Decision<Self> {
        match request {
            WordRequest::Add(words) => {
                let mut decision = Decision::answer(token, self.count);
                let words =
                    words.into_iter().map(|word| (Bytes::from_static(word.as_bytes()), true));
                decision.records.extend(words);
                decision
            }
            WordRequest::Count => {
                assert!(self.has_started, "a request arrived before the timers were started");
                Decision::answer(token, self.count)
            }
            WordRequest::Wait => Decision::nothing(),
        }
    }

    fn expire(&self, _now: MonotonicMillis) -> Decision<Self> {
        Decision { touches: vec![()], ..Decision::nothing() }
    }

    fn next_deadline(&self) -> Option<MonotonicMillis> {
        None
    }

    fn apply(&mut self, offset: Offset, _record: &(Bytes, bool)) {
        self.count += 1;
        self.offsets.push(offset);
    }

    fn touch(&mut self, (): ()) {
        self.has_started = true;
    }
}

/// Remembers the committed offsets that were reported.
#[derive(Default)]
struct WordShard {
    committed: AtomicI64,
}

impl CoordinatorShard for WordShard {
    type Machine = WordCounter;

    const NAME: &'static str = "test";

    fn new_machine(&self) -> WordCounter {
        WordCounter::default()
    }

    fn decode(
        _header: &BatchHeader,
        record: Record,
    ) -> Result<Option<(Bytes, bool)>, Box<dyn Error + Send + Sync>> {
        match record.key {
            Some(key) if key == "unreadable" => Err("unreadable".into()),
            key => Ok(key.map(|key| (key, record.value.is_some()))),
        }
    }

    fn encode((word, additions): &(Bytes, bool)) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        Ok((word.clone(), additions.then(Bytes::new)))
    }

    fn must_share_batch(first: &(Bytes, bool), second: &(Bytes, bool)) -> bool {
        first.0 == second.0
    }

    fn on_commit(context: &ShardContext<Self>, _machine: &WordCounter, offsets: Range<i64>) {
        let before = context.shard.committed.swap(offsets.end, Ordering::SeqCst);
        // After a reload the whole log is reported.
        assert!(offsets.start == before || offsets.start == 0, "{offsets:?} after {before}");
    }
}

fn log_config(linger: Linger) -> CoordinatorLogConfig {
    CoordinatorLogConfig {
        compression: Compression::NONE,
        load_bytes: 100,
        commit_timeout: None,
        linger,
    }
}

fn shards(fixture: &Fixture, linger: Linger) -> CoordinatorRuntime<WordShard> {
    let runtime = tokio::runtime::Handle::current();
    let parts =
        RuntimeParts { runtime, clock: fixture.clock.clone(), log_config: log_config(linger) };
    let shards = CoordinatorRuntime::with_shard(WordShard::default(), parts);
    shards.reconcile(1, &[fixture.partition(OFFSETS_TOPIC, 0)], fixture.partitions().jobs());
    shards
}

fn fixture() -> Fixture {
    let mut fixture = Fixture::new();
    fixture.create(OFFSETS_TOPIC, 1, &[("max.message.bytes", "400")]);
    fixture
}

async fn call(
    shards: &CoordinatorRuntime<WordShard>,
    mut request: impl FnMut() -> WordRequest,
) -> Result<i64, ErrorCode> {
    loop {
        match shards.queue_at(0)?.call(request(), Verification::NotRequired).await {
            Err(ErrorCode::CoordinatorLoadInProgress) => tokio::task::yield_now().await,
            response => return response,
        }
    }
}

/// Returns shards that do not load until the permit is dropped.
fn blocked_shards(fixture: &Fixture) -> (CoordinatorRuntime<WordShard>, OwnedSemaphorePermit) {
    let shards = shards(fixture, Linger::Adaptive);
    let permits = Arc::clone(&shards.load_permits);
    let every = u32::try_from(permits.available_permits()).expect("the count fits in a u32");
    let held = permits.try_acquire_many_owned(every).expect("no shard is loading yet");
    (shards, held)
}

#[tokio::test]
async fn requests_wait_while_the_shard_loads() {
    let fixture = fixture();
    let (shards, held) = blocked_shards(&fixture);
    let [first, second] = [(); 2].map(|()| {
        let queue = shards.queue_at(0).expect("a task");
        tokio::spawn(queue.call(WordRequest::Add(vec!["a"]), Verification::NotRequired))
    });
    for _ in 0..9 {
        tokio::task::yield_now().await;
    }
    drop(held);
    assert_eq!(first.await.expect("no panic"), Ok(0));
    assert_eq!(second.await.expect("no panic"), Ok(1));
}

#[tokio::test(start_paused = true)]
async fn requests_are_rejected_when_loading_takes_long() {
    let fixture = fixture();
    let (shards, held) = blocked_shards(&fixture);
    for _ in 0..2 {
        let queue = shards.queue_at(0).expect("a task");
        let response = queue.call(WordRequest::Count, Verification::NotRequired).await;
        assert_eq!(response, Err(ErrorCode::CoordinatorLoadInProgress));
    }
    drop(held);
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(0));
}

#[tokio::test]
async fn queued_requests_share_a_batch() {
    let fixture = fixture();
    let shards = shards(&fixture, Linger::Adaptive);
    assert_eq!(call(&shards, || WordRequest::Add(vec!["alone"])).await, Ok(0));
    let together = [vec!["a"], vec!["b", "c"], vec!["d"]].map(|words| {
        let queue = shards.queue_at(0).expect("a task");
        tokio::spawn(queue.call(WordRequest::Add(words), Verification::NotRequired))
    });
    for (pending, expected) in together.into_iter().zip([1, 2, 4]) {
        assert_eq!(pending.await.expect("no panic"), Ok(expected));
    }
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(5));
    let partition = fixture.partition(OFFSETS_TOPIC, 0);
    assert_eq!(records_per_batch(&partition), [1, 4]);
}

#[tokio::test]
async fn reads_wait_for_lingering_records() {
    let fixture = fixture();
    let linger = Duration::from_millis(5);
    let shards = shards(&fixture, Linger::Fixed(linger));
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(0));
    let partition = fixture.partition(OFFSETS_TOPIC, 0);
    let pending = [WordRequest::Add(vec!["a"]), WordRequest::Count, WordRequest::Add(vec!["b"])]
        .map(|request| {
            let queue = shards.queue_at(0).expect("a task");
            tokio::spawn(queue.call(request, Verification::NotRequired))
        });
    // The clock is stopped, so all requests are processed but no records are written.
    while inspected_count(&shards).await < 2 {
        tokio::task::yield_now().await;
    }
    assert_eq!(records_per_batch(&partition), [] as [i32; 0]);
    assert!(pending.iter().all(|pending| !pending.is_finished()));
    fixture.clock.advance(linger);
    for (pending, expected) in pending.into_iter().zip([0, 1, 1]) {
        assert_eq!(pending.await.expect("no panic"), Ok(expected));
    }
    assert_eq!(records_per_batch(&partition), [2]);
}

async fn inspected_count(shards: &CoordinatorRuntime<WordShard>) -> i64 {
    let queue = shards.queue_at(0).expect("a task");
    queue.inspect(|machine| machine.count).await.unwrap_or_default()
}

#[tokio::test]
async fn batches_respect_the_size_limit_and_never_split_decisions() {
    let fixture = fixture();
    let partition = fixture.partition(OFFSETS_TOPIC, 0);
    let mut writes = WriteBuffer::<WordShard>::new(
        Arc::clone(&partition),
        LeaderEpoch(0),
        log_config(Linger::Adaptive),
    );
    let additions = |words: usize| vec![(Bytes::from_static(b"word"), true); words];
    for words in [3, 3, 3, 3, 1] {
        writes
            .add(&additions(words), Trigger::Request, START_MS)
            .expect("the records fit in a batch");
    }
    assert_eq!(
        writes.add(&additions(100), Trigger::Request, START_MS),
        Err(ErrorCode::UnknownServerError)
    );
    assert_eq!(writes.flush(), Ok(13));
    assert_eq!(records_per_batch(&partition), [9, 4]);
    let tombstones = vec![(Bytes::from_static(b"word"), false); 100];
    writes
        .add(&tombstones, Trigger::Request, START_MS)
        .expect("tombstones can be split across batches");
    assert_eq!(writes.flush(), Ok(113));
    assert!(records_per_batch(&partition).len() > 4);
}

#[tokio::test]
async fn decision_that_exceeds_a_batch_is_split_between_its_independent_parts() {
    let fixture = fixture();
    let shards = shards(&fixture, Linger::Adaptive);
    let words = [vec!["first"; 20], vec!["second"; 15]].concat();
    assert_eq!(call(&shards, || WordRequest::Add(words.clone())).await, Ok(0));
    assert_eq!(records_per_batch(&fixture.partition(OFFSETS_TOPIC, 0)), [20, 15]);
}

#[tokio::test]
async fn internal_work_is_written_even_if_one_part_exceeds_a_batch() {
    let fixture = fixture();
    let shards = shards(&fixture, Linger::Adaptive);
    let large = || WordRequest::Add(vec!["word"; 100]);
    assert_eq!(call(&shards, large).await, Err(ErrorCode::UnknownServerError));
    assert!(shards.queue_at(0).expect("a task").send_internal(large()));
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(100));
}

#[tokio::test]
async fn records_are_compressed_as_configured() {
    let fixture = fixture();
    let partition = fixture.partition(OFFSETS_TOPIC, 0);
    for codec in [CompressionType::None, CompressionType::Gzip, CompressionType::Zstd] {
        let log_config = CoordinatorLogConfig {
            compression: Compression::new(codec),
            ..log_config(Linger::Adaptive)
        };
        let mut writes =
            WriteBuffer::<WordShard>::new(Arc::clone(&partition), LeaderEpoch(0), log_config);
        writes
            .add(&vec![(Bytes::from_static(b"word"), true); 9], Trigger::Request, START_MS)
            .expect("the records fit in a batch");
        let end = writes.flush().expect("written");
        let options = ReadOptions {
            start_offset: end - 9,
            max_bytes: 1 << 20,
            min_one_batch: true,
            isolation: Isolation::LogEnd,
        };
        let read = partition.with_log(|log| log.read(options)).expect("open").expect("readable");
        let batch = Batches::new(read.slice.read().expect("readable")).next().expect("a batch");
        let attributes = batch.expect("a complete batch").view().attributes;
        assert_eq!(attributes.compression().expect("a known codec"), codec);
    }
}

#[tokio::test]
async fn reloaded_shard_has_its_records_and_deferred_commands() {
    let fixture = fixture();
    let first = shards(&fixture, Linger::Adaptive);
    for words in [vec!["a", "b"], vec!["unreadable"], vec!["c"]] {
        call(&first, || WordRequest::Add(words.clone())).await.expect("written");
    }
    let queue = first.queue_at(0).expect("a task");
    let waiting = tokio::spawn(queue.call(WordRequest::Wait, Verification::NotRequired));
    tokio::task::yield_now().await;
    assert_eq!(call(&first, || WordRequest::Count).await, Ok(4));
    first.shutdown();
    assert_eq!(waiting.await.expect("no panic"), Err(ErrorCode::NotCoordinator));
    assert_eq!(first.shard().committed.load(Ordering::SeqCst), 4);

    let second = shards(&fixture, Linger::Adaptive);
    // The task has not started loading yet.
    assert!(second.queue_at(0).expect("a task").send_internal(WordRequest::Add(vec!["d"])));
    assert_eq!(
        call(&second, || WordRequest::Count).await,
        Ok(4),
        "one record can't be read, one was deferred"
    );
    let queue = second.queue_at(0).expect("a task");
    let offsets = queue.inspect(|machine| machine.offsets.clone()).await;
    assert_eq!(offsets, Some(vec![0, 1, 3, 4]));
    assert_eq!(second.shard().committed.load(Ordering::SeqCst), 5);
}

/// A leader's last records can be lost if they were not replicated to the next leader.
#[tokio::test]
async fn reloaded_shard_does_not_reveal_uncommitted_records() {
    let mut fixture = Fixture::new();
    fixture.create_replicated(OFFSETS_TOPIC, 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let partition = fixture.partition(OFFSETS_TOPIC, 0);
    let mut writes = WriteBuffer::<WordShard>::new(
        Arc::clone(&partition),
        LeaderEpoch(0),
        log_config(Linger::Adaptive),
    );
    writes
        .add(&[(Bytes::from_static(b"a"), true)], Trigger::Request, START_MS)
        .expect("the records fit in a batch");
    assert_eq!(writes.flush(), Ok(1));
    let shards = shards(&fixture, Linger::Adaptive);
    let queue = shards.queue_at(0).expect("a task");
    let pending = tokio::spawn(queue.call(WordRequest::Count, Verification::NotRequired));
    while inspected_count(&shards).await == 0 {
        tokio::task::yield_now().await;
    }
    assert!(!pending.is_finished());
    follow(&partition, 2, 0, 1);
    assert_eq!(pending.await.expect("no panic"), Ok(1));
}

#[tokio::test]
async fn deleted_log_ends_waiting_requests() {
    let mut fixture = fixture();
    let topic_id = fixture.partition(OFFSETS_TOPIC, 0).topic_id();
    let shards = shards(&fixture, Linger::Fixed(Duration::from_secs(60)));
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(0));
    let queue = shards.queue_at(0).expect("a task");
    let pending = tokio::spawn(queue.call(WordRequest::Add(vec!["a"]), Verification::NotRequired));
    while inspected_count(&shards).await == 0 {
        tokio::task::yield_now().await;
    }
    fixture.delete(topic_id);
    shards.reconcile(0, &[], fixture.partitions().jobs());
    assert_eq!(pending.await.expect("no panic"), Err(ErrorCode::NotCoordinator));
    assert!(!shards.is_coordinator_for("group"));
}

#[tokio::test]
async fn shard_writes_nothing_in_a_later_leader_epoch() {
    let mut fixture = fixture();
    let partition = fixture.partition(OFFSETS_TOPIC, 0);
    let shards = shards(&fixture, Linger::Adaptive);
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(0));
    fixture.move_leadership(partition.topic_id(), BROKER);
    let rejected = call(&shards, || WordRequest::Add(vec!["a"])).await;
    assert_eq!(rejected, Err(ErrorCode::NotCoordinator));
    assert_eq!(partition.log_offsets().expect("open").log_end, 0);
    shards.reconcile(1, &[partition], fixture.partitions().jobs());
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(0));
}

#[tokio::test]
async fn writes_that_keep_failing_are_listed_until_they_stop() {
    let mut fixture = Fixture::new();
    fixture.create_replicated(
        OFFSETS_TOPIC,
        1,
        &[("min.insync.replicas", "2")],
        &[BROKER, 2],
        &[BROKER],
    );
    let shards = shards(&fixture, Linger::Adaptive);
    let jobs = fixture.partitions().jobs();
    for _ in 0..4 {
        assert_eq!(jobs.failing(), []);
        let rejected = call(&shards, || WordRequest::Add(vec!["a"])).await;
        assert_eq!(rejected, Err(ErrorCode::CoordinatorNotAvailable));
        fixture.clock.advance(Duration::from_secs(4));
    }
    let failing = jobs.failing();
    assert_eq!(failing[0].kind.name, "coordinator-write");
    assert_eq!(failing[0].subjects, ["__consumer_offsets-0"]);
    fixture.clock.advance(Duration::from_secs(12));
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(0));
    assert_eq!(jobs.failing(), []);
}

#[test]
fn linger_is_read_from_the_configuration() {
    for (configured, expected) in [
        (None, Linger::Adaptive),
        (Some("-1"), Linger::Adaptive),
        (Some("0"), Linger::Fixed(Duration::ZERO)),
        (Some("5"), Linger::Fixed(Duration::from_millis(5))),
    ] {
        let key = "group.coordinator.append.linger.ms".to_owned();
        let file = configured.map(|value| (key, value.to_owned())).into_iter().collect();
        let image = ottla_metadata::MetadataImage::empty();
        let values = BrokerValues::new(Arc::new(file), NodeId(1), &image);
        assert_eq!(CoordinatorLogConfig::for_groups(&values).linger, expected, "{configured:?}");
    }
}

#[tokio::test]
async fn large_partition_does_not_block_loading_a_small_one() {
    let mut fixture = Fixture::new();
    fixture.create(OFFSETS_TOPIC, 2, &[]);
    let large = fixture.partition(OFFSETS_TOPIC, 0);
    let mut writes = WriteBuffer::<WordShard>::new(
        Arc::clone(&large),
        LeaderEpoch(0),
        log_config(Linger::Adaptive),
    );
    for _ in 0..2_000 {
        writes
            .add(&[(Bytes::from_static(b"word"), true)], Trigger::Request, START_MS)
            .expect("the records fit in a batch");
        writes.flush().expect("written");
    }
    let runtime = tokio::runtime::Handle::current();
    let parts = RuntimeParts {
        runtime,
        clock: fixture.clock.clone(),
        log_config: log_config(Linger::Adaptive),
    };
    let shards = CoordinatorRuntime::with_shard(WordShard::default(), parts);
    shards.reconcile(2, &[large, fixture.partition(OFFSETS_TOPIC, 1)], fixture.partitions().jobs());
    let small = shards.queue_at(1).expect("a task");
    while small.inspect(|machine| machine.count).await.is_none() {
        tokio::task::yield_now().await;
    }
    assert_eq!(shards.queue_at(0).expect("a task").inspect(|machine| machine.count).await, None);
    assert_eq!(call(&shards, || WordRequest::Count).await, Ok(2_000));
}

/// The expected values come from `Utils.abs("…".hashCode()) % n` in Apache Kafka 4.3.1.
#[test]
fn partition_matches_java() {
    for (name, partitions, expected) in [
        ("", 50, 0),
        ("a", 50, 47),
        ("my-group", 50, 12),
        ("console-consumer-12345", 50, 6),
        ("größe", 50, 7),
        ("🦀", 50, 2),
        ("polygenelubricants", 50, 0),
        ("my-group", 1, 0),
    ] {
        assert_eq!(partition_for(name, partitions), expected, "{name}");
    }
}
