//! Tests Kafka Streams against a real node, with a word count application whose instances stop and
//! start.

mod commits;
mod outages;
mod patterns;
mod progress;
mod queries;
mod restarts;
mod settings;
mod streams_group;

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::ensure;
use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, TopicPartition,
};
use ottla_streams::task::TaskId;
use ottla_streams::value::Value;
use ottla_streams::{
    ExceptionResponse, GlobalKTable, KStream, KafkaStreams, Materialized, State, StreamsBuilder,
    StreamsConfig, Topology,
};
use tempfile::TempDir;

use crate::clients::node::Node;
use crate::harness::child::ChildProcess;
use crate::harness::wait::{WAIT_TIMEOUT, retry_async};

/// The environment variable that passes settings to an instance in a separate process.
const INSTANCE: &str = "STREAMS_INSTANCE";

fn word_count(config: &StreamsConfig) -> Topology {
    checked_word_count(config, |line| Ok(line.to_owned()))
}

/// Counts the words in lines that pass `check`. Other lines go to the exception handlers.
fn checked_word_count(
    config: &StreamsConfig,
    check: impl Fn(&str) -> Result<String, String> + Send + Sync + 'static,
) -> Topology {
    let builder = StreamsBuilder::new(config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    lines
        .map_values(check)
        .flat_map_values(|line| line.split_whitespace().map(str::to_owned).collect())
        .group_by(|_, word| word.to_owned())
        .count_with(Materialized::named("counts"))
        .to_stream()
        .to("words");
    builder.build().expect("the topology is valid")
}

fn config(node: &Node, state: &TempDir, settings: &[(&str, &str)]) -> StreamsConfig {
    let mut config = StreamsConfig::new([
        ("application.id", "word-count"),
        ("bootstrap.servers", &node.address),
        ("state.dir", state.path().to_str().expect("valid text")),
        ("commit.interval.ms", "100"),
        ("linger.ms", "5"),
        ("statestore.cache.max.bytes", "0"),
        ("session.timeout.ms", "1000"),
        ("heartbeat.interval.ms", "100"),
    ]);
    settings.iter().for_each(|(key, value)| config.set(*key, *value));
    config
}

async fn node() -> Node {
    node_with(&[]).await
}

async fn node_with(extra: &[&str]) -> Node {
    let settings = [
        "group.min.session.timeout.ms=100",
        "transaction.state.log.num.partitions=2",
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        // Some tests write records with timestamps from 1970.
        "log.retention.ms=-1",
    ];
    let node = Node::start_with(&[&settings[..], extra].concat());
    node.create("lines", 2).await;
    node.create("words", 1).await;
    node
}

async fn write(node: &Node, lines: impl IntoIterator<Item = &str>) {
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    for line in lines {
        drop(
            producer
                .send(ProducerRecord::new("lines", line.to_owned()))
                .await
                .expect("the record is queued"),
        );
    }
    producer.flush().await;
}

/// The counts for each word, in arrival order.
struct Counts {
    consumer: Consumer,
    words: BTreeMap<String, Vec<i64>>,
    /// The words in the order in which their counts arrived.
    order: Vec<String>,
}

impl Counts {
    async fn new(node: &Node) -> Self {
        let config = ConsumerConfig {
            offset_reset: OffsetReset::Earliest,
            isolation: IsolationLevel::ReadCommitted,
            ..ConsumerConfig::new(&node.address, None)
        };
        let mut consumer = Consumer::new(config).expect("the config is valid");
        let partitions = consumer.partitions_of("words").await.expect("the server responds");
        consumer.assign(&partitions).await.expect("assign succeeds");
        Self { consumer, words: BTreeMap::new(), order: Vec::new() }
    }

    /// Reads any records that arrive within a short time.
    async fn read_more(&mut self) {
        for record in
            self.consumer.poll(Duration::from_millis(100)).await.expect("the poll succeeds")
        {
            let count = record.value.as_deref().and_then(|count| count.try_into().ok());
            let word = record.key_str().expect("a word").to_owned();
            self.order.push(word.clone());
            self.words.entry(word).or_default().push(i64::from_be_bytes(count.expect("a count")));
        }
    }

    async fn read_until(&mut self, is_enough: impl Fn(&BTreeMap<String, Vec<i64>>) -> bool) {
        let started_at = Instant::now();
        while !is_enough(&self.words) {
            assert!(started_at.elapsed() < WAIT_TIMEOUT, "{:?}", self.words);
            self.read_more().await;
        }
    }

    /// Reads until the latest counts equal `last`.
    async fn read_to(&mut self, last: &[(&str, i64)]) {
        let is_last = |words: &BTreeMap<String, Vec<i64>>| {
            last.iter().all(|(word, count)| {
                words.get(*word).and_then(|counts| counts.last()) == Some(count)
            })
        };
        self.read_until(is_last).await;
    }
}

/// Reads counts until both instances have `count` active tasks.
async fn await_tasks(counts: &mut Counts, instances: [&KafkaStreams; 2], count: usize) {
    retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let found = instances.map(tasks);
        ensure!(found.iter().all(|own| own.len() == count), "the active tasks are {found:?}");
        Ok(())
    })
    .await;
}

async fn running(node: &Node, state: &TempDir, settings: &[(&str, &str)]) -> KafkaStreams {
    let config = config(node, state, settings);
    started(&word_count(&config), config).await
}

async fn started(topology: &Topology, config: StreamsConfig) -> KafkaStreams {
    let streams = KafkaStreams::new(topology, config).expect("the config is valid");
    streams.start().expect("startup succeeds");
    let is_running = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::Running));
    is_running.await.expect("no timeout").expect("it is running");
    streams
}

#[tokio::test]
async fn word_counts_continue_across_restarts() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let mut counts = Counts::new(&node).await;
    write(&node, ["a b a", "c a"]).await;
    let streams = running(&node, &state, &[]).await;
    counts.read_to(&[("a", 3), ("b", 1), ("c", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);
    assert_eq!(streams.state(), State::NotRunning);

    write(&node, ["a b"]).await;
    let streams = running(&node, &state, &[]).await;
    counts.read_to(&[("a", 4), ("b", 2)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);

    // Without local state, the counts are restored from the changelog.
    write(&node, ["b"]).await;
    let other = TempDir::new().expect("temp dir is created");
    let settings = [("num.stream.threads", "2"), ("group.instance.id", "counter")];
    let streams = running(&node, &other, &settings).await;
    counts.read_to(&[("a", 4), ("b", 3)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);
    assert_eq!(counts.words["a"], [1, 2, 3, 4]);
}

/// Starts an instance in a separate process, so that it can be killed.
fn spawn_instance(config: &StreamsConfig) -> ChildProcess {
    let settings = config.settings().map(|(key, value)| format!("{key}={value}"));
    let mut command = Command::new(std::env::current_exe().expect("the test binary"));
    command.args(["--exact", "clients::streams::instance", "--ignored", "--nocapture"]);
    command.env(INSTANCE, settings.collect::<Vec<_>>().join("\n"));
    ChildProcess::spawn(&mut command).expect("the binary starts")
}

#[tokio::test]
#[ignore = "process of `spawn_instance`, which other tests start and kill"]
async fn instance() {
    let settings = std::env::var(INSTANCE).expect("settings from the parent test");
    let config = StreamsConfig::new(settings.lines().filter_map(|line| line.split_once('=')));
    let streams = KafkaStreams::new(&word_count(&config), config).expect("the config is valid");
    streams.start().expect("startup succeeds");
    streams.wait_for(State::NotRunning).await.expect("the instance runs until it is killed");
}

#[tokio::test]
async fn killed_instances_count_exactly_once() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let config = config(&node, &state, &[("processing.guarantee", "exactly_once_v2")]);
    let mut counts = Counts::new(&node).await;
    let mut total = 0;
    for _ in 0..3 {
        let instance = spawn_instance(&config);
        for _ in 0..10 {
            write(&node, ["a b"; 20]).await;
            total += 20;
        }
        // Kill the instance while it is still processing.
        let half = total - 100;
        counts
            .read_until(|words| words.get("a").is_some_and(|counts| counts.last() >= Some(&half)))
            .await;
        drop(instance);
    }
    let _instance = spawn_instance(&config);
    counts.read_to(&[("a", total), ("b", total)]).await;
    let expected: Vec<i64> = (1..=total).collect();
    assert_eq!(counts.words["a"], expected);
    assert_eq!(counts.words["b"], expected);
}

/// Returns an instance's active tasks.
fn tasks(streams: &KafkaStreams) -> BTreeSet<TaskId> {
    let threads = streams.metadata_for_local_threads();
    threads.into_iter().flat_map(|thread| thread.active_tasks).collect()
}

#[tokio::test]
async fn instances_share_tasks_and_take_over() {
    let node = node().await;
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let mut counts = Counts::new(&node).await;
    let first = running(&node, &directories[0], &[]).await;
    write(&node, ["a b c d"]).await;
    counts.read_to(&[("a", 1), ("b", 1), ("c", 1), ("d", 1)]).await;
    assert_eq!(tasks(&first).len(), 4);

    let second = running(&node, &directories[1], &[]).await;
    await_tasks(&mut counts, [&first, &second], 2).await;
    let all: BTreeSet<_> = tasks(&first).into_iter().chain(tasks(&second)).collect();
    assert_eq!(all.len(), 4);
    write(&node, ["a b c d"]).await;
    counts.read_to(&[("a", 2), ("b", 2), ("c", 2), ("d", 2)]).await;

    assert!(first.close(WAIT_TIMEOUT).await);
    write(&node, ["a b c d"]).await;
    counts.read_to(&[("a", 3), ("b", 3), ("c", 3), ("d", 3)]).await;
    assert!(second.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn standbys_have_the_rows_of_active_tasks() {
    let node = node().await;
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let settings = |server| [("num.standby.replicas", "1"), ("application.server", server)];
    let first = running(&node, &directories[0], &settings("first:1")).await;
    let second = running(&node, &directories[1], &settings("second:2")).await;
    let mut counts = Counts::new(&node).await;
    write(&node, ["a b c d e f"; 10]).await;
    counts.read_to(&[("a", 10), ("f", 10)]).await;
    retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let threads = [&first, &second].map(KafkaStreams::metadata_for_local_threads).concat();
        let standbys: BTreeSet<_> =
            threads.iter().flat_map(|thread| &thread.standby_tasks).collect();
        ensure!(standbys.len() == 2, "expected two standby tasks: {threads:?}");
        let lags = second.all_local_store_partition_lags().await.expect("the server responds");
        let is_caught_up = lags
            .get("counts")
            .is_some_and(|lags| lags.len() == 2 && lags.values().all(|lag| lag.offset_lag == 0));
        ensure!(is_caught_up, "the second instance has not caught up: {threads:?}");
        Ok(())
    })
    .await;
    let key = Value::new("a".to_owned());
    let found = first
        .query_metadata_for_key("counts", &key)
        .await
        .expect("the server responds")
        .expect("assigned");
    let hosts = [&found.active_host].into_iter().chain(&found.standby_hosts);
    assert_eq!(hosts.map(|host| host.port).sum::<i32>(), 3);
    let active = if found.active_host.port == 1 { &first } else { &second };
    let row = active
        .store("counts")
        .expect("a store")
        .get(&key)
        .expect("the read succeeds")
        .expect("a row");
    assert_eq!(row.value.get(), Some(&10_i64));
    assert!(first.close(WAIT_TIMEOUT).await && second.close(WAIT_TIMEOUT).await);
}

fn reject_bad(line: &str) -> Result<String, String> {
    if line == "bad" { Err("a bad line".to_owned()) } else { Ok(line.to_owned()) }
}

#[tokio::test]
async fn rejected_records_become_dead_letters() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    node.create("dead", 1).await;
    let handler = "org.apache.kafka.streams.errors.LogAndContinueProcessingExceptionHandler";
    let config = config(
        &node,
        &state,
        &[
            ("processing.exception.handler", handler),
            ("errors.dead.letter.queue.topic.name", "dead"),
        ],
    );
    write(&node, ["good", "bad", "good"]).await;
    let streams = KafkaStreams::new(&checked_word_count(&config, reject_bad), config)
        .expect("the config is valid");
    streams.start().expect("startup succeeds");
    let mut counts = Counts::new(&node).await;
    counts.read_to(&[("good", 2)]).await;
    let mut dead =
        Consumer::new(ConsumerConfig::new(&node.address, None)).expect("the config is valid");
    let partition = [TopicPartition::new("dead", 0)];
    dead.assign(&partition).await.expect("assign succeeds");
    dead.seek_to_beginning(&partition).expect("assigned");
    let dead_letter = tokio::time::timeout(WAIT_TIMEOUT, dead.recv())
        .await
        .expect("no timeout")
        .expect("the read succeeds");
    assert_eq!(dead_letter.value_str(), Some("bad"));
    assert!(
        dead_letter.headers.iter().any(|header| header.key_text() == "__streams.errors.message")
    );
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn threads_that_panic_are_replaced_and_others_come_and_go() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let config = config(&node, &state, &[]);
    let has_panicked = AtomicBool::new(false);
    let topology = checked_word_count(&config, move |line| {
        assert!(line != "bad" || has_panicked.swap(true, Ordering::Relaxed), "the first bad line");
        Ok(line.to_owned())
    });
    let streams = KafkaStreams::new(&topology, config).expect("the config is valid");
    let replace = |_: &ottla_streams::Error| ExceptionResponse::ReplaceThread;
    streams.set_uncaught_exception_handler(replace).expect("the instance has not started yet");
    streams.start().expect("startup succeeds");
    write(&node, ["good", "bad", "good"]).await;
    let mut counts = Counts::new(&node).await;
    counts.read_to(&[("good", 2), ("bad", 1)]).await;
    assert!(streams.add_stream_thread().expect("startup succeeds").is_some());
    assert_eq!(streams.metadata_for_local_threads().len(), 2);
    assert!(streams.remove_stream_thread().await.is_some());
    write(&node, ["good"]).await;
    counts.read_to(&[("good", 3)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn instances_end_together_if_a_handler_asks_for_it() {
    let node = node().await;
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let mut instances = Vec::new();
    for state in &directories {
        let config = config(&node, state, &[]);
        let streams = KafkaStreams::new(&checked_word_count(&config, reject_bad), config)
            .expect("the config is valid");
        let end_all = |_: &ottla_streams::Error| ExceptionResponse::ShutdownApplication;
        streams.set_uncaught_exception_handler(end_all).expect("the instance has not started yet");
        streams.start().expect("startup succeeds");
        streams.wait_for(State::Running).await.expect("it is running");
        instances.push(streams);
    }
    write(&node, ["bad"]).await;
    for streams in &instances {
        let ended = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::Error));
        ended.await.expect("no timeout").expect("ended with an error");
    }
}

#[tokio::test]
async fn global_tables_are_read_by_all_tasks() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    node.create("names", 2).await;
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    for (key, name) in [("a", "Ada"), ("b", "Bob")] {
        let record = ProducerRecord::new("names", name).with_key(key);
        producer
            .send(record)
            .await
            .expect("the record is queued")
            .await
            .expect("the write succeeds");
    }
    let config = config(&node, &state, &[]);
    let builder = StreamsBuilder::new(&config);
    let names: GlobalKTable<String, String> = builder.global_table("names");
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    lines
        .join_global_table(&names, |_, line| line.to_owned(), |_, name| name.to_owned())
        .select_key(|_, name| name.to_owned())
        .map_values(|_| 1_i64)
        .to("words");
    write(&node, ["a", "b", "c", "a"]).await;
    let streams = KafkaStreams::new(&builder.build().expect("the topology is valid"), config)
        .expect("the config is valid");
    streams.start().expect("startup succeeds");
    let mut counts = Counts::new(&node).await;
    counts
        .read_until(|words| {
            words.get("Ada").is_some_and(|found| found.len() == 2) && words.contains_key("Bob")
        })
        .await;
    assert_eq!(counts.words.len(), 2);
    assert!(streams.close(WAIT_TIMEOUT).await);
}
