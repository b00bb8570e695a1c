//! Tests application settings, and the conditions that prevent startup.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::consumer::group::{
    AssignedPartitions, AssignorMember, BoxFuture, PartitionAssignor,
};
use ottla_client::{Cluster, Error as ClientError, GroupMetadata};
use ottla_streams::ErrorKind;
use ottla_streams::handlers::{ErrorHandler, Failure, HandlerResponse};

use super::*;

/// Starts an instance that is expected to fail, and returns its error.
async fn startup_error(node: &Node, state: &TempDir) -> ottla_streams::Error {
    let config = config(node, state, &[]);
    let streams = KafkaStreams::new(&word_count(&config), config).expect("the config is valid");
    streams.start().expect("startup succeeds");
    let ended = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::Running));
    ended.await.expect("no timeout").expect_err("the instance fails to start")
}

#[tokio::test]
async fn a_state_directory_serves_one_instance() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let streams = running(&node, &state, &[]).await;
    let config = config(&node, &state, &[]);
    let error = KafkaStreams::new(&word_count(&config), config)
        .err()
        .expect("the state directory is in use");
    assert!(error.message().contains("multiple instances"), "{error}");
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn internal_topics_with_wrong_partitions_are_named() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    node.create("word-count-counts-changelog", 5).await;
    let error = startup_error(&node, &state).await;
    let expected = "word-count-counts-changelog has invalid partitions: expected: 2; actual: 5";
    assert!(error.message().contains(expected), "{error:?}");
}

#[tokio::test]
async fn missing_source_topics_are_named() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    node.delete("lines").await;
    let error = startup_error(&node, &state).await;
    assert_eq!(error.kind(), ErrorKind::MissingSourceTopic);
    assert!(error.message().contains("[lines]"), "{error:?}");
}

/// An assignor with the same name as the one in Kafka Streams for the JVM.
struct Jvm;

impl PartitionAssignor for Jvm {
    fn name(&self) -> &str {
        "stream"
    }

    fn is_cooperative(&self) -> bool {
        false
    }

    fn subscription_user_data(&self, _topics: &BTreeSet<String>) -> Option<Bytes> {
        None
    }

    fn on_assignment(&self, _assignment: &AssignedPartitions, _group: &GroupMetadata) {}

    fn assign<'a>(
        &'a self,
        _cluster: &'a Cluster,
        members: Vec<AssignorMember>,
    ) -> BoxFuture<'a, Result<BTreeMap<String, AssignedPartitions>, ClientError>> {
        let partitions = [0, 1].map(|partition| TopicPartition::new("lines", partition)).into();
        let all = AssignedPartitions { partitions, user_data: None };
        let assigned = members.into_iter().map(move |member| (member.member_id, all.clone()));
        Box::pin(async move { Ok(assigned.collect()) })
    }
}

/// Returns a group member that has consumed the line `a`.
async fn jvm(node: &Node) -> Consumer {
    let config = ConsumerConfig {
        offset_reset: OffsetReset::Earliest,
        session_timeout: Duration::from_secs(1),
        heartbeat_interval: Duration::from_millis(100),
        ..ConsumerConfig::new(&node.address, Some("word-count"))
    };
    let mut jvm = Consumer::with_assignor(config, Arc::new(Jvm)).expect("the config is valid");
    jvm.subscribe(["lines"]).await.expect("subscribe succeeds");
    write(node, ["a"]).await;
    let record = tokio::time::timeout(WAIT_TIMEOUT, jvm.recv()).await.expect("no timeout");
    assert_eq!(record.expect("the read succeeds").value_str(), Some("a"));
    jvm
}

#[tokio::test]
async fn instances_wait_for_the_sessions_of_stopped_ones_of_the_jvm() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    jvm(&node).await.close_and_remain_in_group(WAIT_TIMEOUT).await.expect("close succeeds");
    write(&node, ["b"]).await;
    let streams = running(&node, &state, &[]).await;
    let mut counts = Counts::new(&node).await;
    counts.read_to(&[("b", 1)]).await;
    assert!(!counts.words.contains_key("a"), "the JVM member's offsets were lost");
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn instances_of_the_jvm_keep_their_group() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let mut jvm = jvm(&node).await;

    let error = startup_error(&node, &state).await;
    assert!(error.message().contains("Kafka Streams for the JVM"), "{error:?}");
    write(&node, ["b"]).await;
    let record = tokio::time::timeout(WAIT_TIMEOUT, jvm.recv()).await.expect("no timeout");
    assert_eq!(record.expect("the read succeeds").value_str(), Some("b"));
}

#[tokio::test]
async fn idle_tasks_wait_for_the_records_of_all_topics() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    node.create("other", 1).await;
    node.create("merged", 1).await;
    let config = config(&node, &state, &[("max.task.idle.ms", "60000")]);
    let builder = StreamsBuilder::new(&config);
    let topics = ["merged", "other"];
    let all: KStream<Option<String>, String> = builder.stream(topics);
    all.map(|_, time| (time.to_owned(), 1_i64)).to("words");
    let streams = KafkaStreams::new(&builder.build().expect("the topology is valid"), config)
        .expect("the config is valid");
    streams.start().expect("startup succeeds");
    streams.wait_for(State::Running).await.expect("it is running");
    // Each value is the record's number, which also determines its timestamp.
    node.write("merged", 0, 1..2).await;
    let mut counts = Counts::new(&node).await;
    counts.read_more().await;
    assert!(counts.words.is_empty(), "the task should have waited");
    node.write("other", 0, 0..3).await;
    node.write("merged", 0, 3..4).await;
    counts.read_until(|words| words.values().map(Vec::len).sum::<usize>() >= 4).await;
    assert_eq!(counts.order, ["0", "1", "1", "2"]);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn offsets_are_committed_in_their_interval_and_when_the_instance_closes() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let settings = [("commit.interval.ms", "600000"), ("statestore.cache.max.bytes", "1000000")];
    let streams = running(&node, &state, &settings).await;
    write(&node, ["a a a"]).await;
    let store = streams.store("counts").expect("a store");
    let key = Value::new("a".to_owned());
    // The cache holds the counts back until the commit.
    retry_async(WAIT_TIMEOUT, async || {
        let row = store.get(&key).expect("the read succeeds");
        let count = row.and_then(|row| row.value.get::<i64>().copied());
        ensure!(count == Some(3), "the count is {count:?}");
        Ok(())
    })
    .await;
    let mut counts = Counts::new(&node).await;
    counts.read_more().await;
    assert!(counts.words.is_empty(), "{:?}", counts.words);
    assert!(streams.close(WAIT_TIMEOUT).await);
    counts.read_to(&[("a", 3)]).await;
    assert_eq!(counts.words["a"], [3]);
}

#[tokio::test]
async fn paused_instances_stay_in_the_group_and_process_nothing() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let streams = running(&node, &state, &[]).await;
    streams.pause();
    write(&node, ["a"]).await;
    let mut counts = Counts::new(&node).await;
    // Wait longer than the session timeout.
    let started_at = Instant::now();
    while started_at.elapsed() < Duration::from_millis(1500) {
        counts.read_more().await;
    }
    assert!(counts.words.is_empty() && streams.is_paused());
    assert_eq!(streams.state(), State::Running);
    streams.resume();
    counts.read_to(&[("a", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn partitioners_choose_among_the_partitions_of_the_topic() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    node.create("spread", 3).await;
    let config = config(&node, &state, &[]);
    let builder = StreamsBuilder::new(&config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    // Send to the last partition, or to all partitions.
    let chosen = |_: &str, _: Option<&str>, line: &str, partitions: i32| match line {
        "all" => Some((0..partitions).collect()),
        _ => Some([partitions - 1].into()),
    };
    lines.partitioned_by(chosen).to("spread");
    let streams = KafkaStreams::new(&builder.build().expect("the topology is valid"), config)
        .expect("the config is valid");
    streams.start().expect("startup succeeds");
    write(&node, ["one", "all"]).await;
    let mut reader =
        Consumer::new(ConsumerConfig::new(&node.address, None)).expect("the config is valid");
    let partitions = reader.partitions_of("spread").await.expect("the server responds");
    reader.assign(&partitions).await.expect("assign succeeds");
    reader.seek_to_beginning(&partitions).expect("assigned");
    let mut found = BTreeSet::new();
    while found.len() < 4 {
        let record = tokio::time::timeout(WAIT_TIMEOUT, reader.recv())
            .await
            .expect("no timeout")
            .expect("the read succeeds");
        found.insert((record.value_str().expect("valid text").to_owned(), record.partition));
    }
    let expected = [("all", 0), ("all", 1), ("all", 2), ("one", 2)];
    assert_eq!(found, expected.map(|(line, partition)| (line.to_owned(), partition)).into());
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn topics_can_be_read_from_an_age_on() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let hour = Duration::from_secs(3600);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    let old = i64::try_from((now - 2 * hour).as_millis()).expect("a time");
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    let old = ProducerRecord::new("lines", "old").with_timestamp(old);
    producer.send(old).await.expect("the record is queued").await.expect("the write succeeds");
    let config = config(&node, &state, &[]);
    let builder = StreamsBuilder::new(&config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    lines.map(|_, line| (line.to_owned(), 1_i64)).to("words");
    builder.reset_offset_by_duration("lines", hour);
    write(&node, ["new"]).await;
    let streams = KafkaStreams::new(&builder.build().expect("the topology is valid"), config)
        .expect("the config is valid");
    streams.start().expect("startup succeeds");
    let mut counts = Counts::new(&node).await;
    counts.read_to(&[("new", 1)]).await;
    write(&node, ["newer"]).await;
    counts.read_to(&[("newer", 1)]).await;
    assert!(!counts.words.contains_key("old"), "{:?}", counts.order);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

/// Skips records that cannot be written.
struct SkipRecord;

impl ErrorHandler for SkipRecord {
    fn handle(&self, _failure: &Failure<'_>) -> HandlerResponse {
        HandlerResponse::resume()
    }
}

#[tokio::test]
async fn handlers_decide_about_records_that_are_too_large() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let settings = [("production.exception.handler", "LeaveOut"), ("max.request.size", "1000")];
    let mut config = config(&node, &state, &settings);
    config.register_handler("LeaveOut", Arc::new(SkipRecord));
    let builder = StreamsBuilder::new(&config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    lines.map(|_, line| (line.to_owned(), 1_i64)).to("words");
    let streams = started(&builder.build().expect("the topology is valid"), config).await;
    write(&node, ["a", &"long".repeat(1000), "b"]).await;
    let mut counts = Counts::new(&node).await;
    counts.read_to(&[("a", 1), ("b", 1)]).await;
    assert_eq!(counts.words.len(), 2);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

/// Continues processing, and sends records that cannot be written to the dead-letter topic.
struct SendToDeadLetterQueue;

impl ErrorHandler for SendToDeadLetterQueue {
    fn handle(&self, failure: &Failure<'_>) -> HandlerResponse {
        let dead_letters = failure.dead_letter().into_iter().collect();
        HandlerResponse { dead_letters, ..HandlerResponse::resume() }
    }
}

#[tokio::test]
async fn dead_letters_of_the_last_records_are_written() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let short = NewTopic {
        name: "short".to_owned(),
        partitions: Some(1),
        configs: [("max.message.bytes".to_owned(), "200".to_owned())].into(),
        ..NewTopic::default()
    };
    let created = node.admin().create_topics(&[short], CreateTopicsOptions::default()).await;
    assert!(created.expect("the server responds").iter().all(|(_, outcome)| outcome.is_ok()));
    node.create("dead", 1).await;
    // All records are sent when the instance closes.
    let settings = [
        ("production.exception.handler", "KeepAsLetter"),
        ("errors.dead.letter.queue.topic.name", "dead"),
        ("max.request.size", "5000"),
        ("linger.ms", "60000"),
        ("commit.interval.ms", "600000"),
    ];
    let mut config = config(&node, &state, &settings);
    config.register_handler("KeepAsLetter", Arc::new(SendToDeadLetterQueue));
    let builder = StreamsBuilder::new(&config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    let read = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&read);
    let counted = lines.map_values(move |line| {
        count.fetch_add(1, Ordering::Relaxed);
        line.to_owned()
    });
    counted.to("short");
    let streams = started(&builder.build().expect("the topology is valid"), config).await;
    // The dead-letter record for the second line is also too large, so it is dropped.
    let long = "long".repeat(100);
    let longer = "long".repeat(2000);
    write(&node, [&long[..], &longer]).await;
    // The instance must close right after the last record, and `retry_async` pauses for too long.
    let started_at = Instant::now();
    while read.load(Ordering::Relaxed) < 2 {
        assert!(started_at.elapsed() < WAIT_TIMEOUT, "only {read:?} lines were read");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(streams.close(WAIT_TIMEOUT).await);
    let mut dead_letters =
        Consumer::new(ConsumerConfig::new(&node.address, None)).expect("the config is valid");
    let partition = [TopicPartition::new("dead", 0)];
    assert_eq!(dead_letters.end_offsets(&partition).await.expect("the server responds")[0].1, 1);
    dead_letters.assign(&partition).await.expect("assign succeeds");
    dead_letters.seek_to_beginning(&partition).expect("assigned");
    let dead_letter =
        tokio::time::timeout(WAIT_TIMEOUT, dead_letters.recv()).await.expect("no timeout");
    assert_eq!(dead_letter.expect("the read succeeds").value_str(), Some(&long[..]));
}
