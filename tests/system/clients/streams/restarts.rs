//! Tests that applications resume where they left off after a restart or a task migration.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use bytes::Bytes;
use ottla_client::GroupMetadata;
use ottla_client::admin::OffsetAndMetadata;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_streams::{
    AutoOffsetReset, BufferConfig, CloseOptions, Consumed, EmitStrategy, KTable, KeyValueStore,
    Processor, ProcessorContext, Record, StoreType, Stores, Suppressed, TimeWindows, Windowed,
};

use super::*;

const RARE_COMMITS: (&str, &str) = ("commit.interval.ms", "600000");

#[tokio::test]
async fn offsets_of_tasks_that_stay_survive_a_rebalance() {
    let node = node().await;
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let mut counts = Counts::new(&node).await;
    // Commits happen only during the rebalance and at shutdown.
    let first = running(&node, &directories[0], &[RARE_COMMITS]).await;
    node.write("lines", 0, 0..1).await;
    node.write("lines", 1, 1..2).await;
    counts.read_to(&[("0", 1), ("1", 1)]).await;

    let second = running(&node, &directories[1], &[RARE_COMMITS]).await;
    await_tasks(&mut counts, [&first, &second], 2).await;
    assert!(first.close(WAIT_TIMEOUT).await);
    node.write("lines", 0, 0..2).await;
    node.write("lines", 1, 0..2).await;
    counts.read_to(&[("0", 3), ("1", 3)]).await;
    assert_eq!(counts.words["0"], [1, 2, 3]);
    assert_eq!(counts.words["1"], [1, 2, 3]);
    assert!(second.close(WAIT_TIMEOUT).await);
}

/// Counts the numbers in `lines` in ten-second windows. Each result's key includes its window
/// start.
fn windowed(
    config: &StreamsConfig,
    emit: EmitStrategy,
    after: impl Fn(KTable<Windowed<String>, i64>) -> KTable<Windowed<String>, i64>,
) -> Topology {
    let builder = StreamsBuilder::new(config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    let windows = TimeWindows::of_size_with_no_grace(10_000_i64).expect("the input is valid");
    let counts = lines.group_by(|_, _| "all".to_owned()).windowed_by(windows).emit_strategy(emit);
    after(counts.count()).to_stream_with_key(|key, _| key.window.start.to_string()).to("words");
    builder.build().expect("the topology is valid")
}

#[tokio::test]
async fn suppressed_results_come_after_a_restart() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let config = config(&node, &state, &[]);
    let topology = windowed(&config, EmitStrategy::OnWindowUpdate, |counts| {
        counts.suppress(
            Suppressed::until_window_closes(BufferConfig::unbounded())
                .expect("the config is valid"),
        )
    });
    let mut counts = Counts::new(&node).await;
    let streams = started(&topology, config.clone()).await;
    node.write("lines", 0, 0..5).await;
    retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let offset = committed(&node).await;
        ensure!(offset >= 5, "the committed offset is {offset}");
        Ok(())
    })
    .await;
    assert!(streams.close(WAIT_TIMEOUT).await);

    let streams = started(&topology, config).await;
    node.write("lines", 0, 10..25).await;
    counts.read_to(&[("0", 5), ("10000", 9)]).await;
    assert_eq!(counts.order, ["0", "10000"]);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

/// Returns the number of records in the repartition topic whose offsets are committed.
async fn committed(node: &Node) -> i64 {
    let offsets = node
        .admin()
        .list_group_offsets("word-count", None)
        .await
        .expect("the server responds")
        .into_iter()
        .filter(|(key, _)| key.topic.ends_with("-repartition"))
        .filter_map(|(_, committed)| committed.expect("the lookup succeeds"));
    offsets.map(|committed| committed.offset).sum()
}

#[tokio::test]
async fn final_results_arrive_exactly_once_across_restarts() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let interval = ("__emit.interval.ms.kstreams.windowed.aggregation__", "0");
    let config = config(&node, &state, &[interval]);
    let topology = windowed(&config, EmitStrategy::OnWindowClose, |counts| counts);
    let mut counts = Counts::new(&node).await;
    let steps = [(0..12, ("0", 9)), (12..22, ("10000", 10)), (22..32, ("20000", 10))];
    for (numbers, last) in steps {
        let streams = started(&topology, config.clone()).await;
        node.write("lines", 0, numbers).await;
        counts.read_to(&[last]).await;
        assert!(streams.close(WAIT_TIMEOUT).await);
    }
    assert_eq!(counts.order, ["0", "10000", "20000"]);
}

#[tokio::test]
async fn in_memory_global_stores_are_reloaded() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let config = config(&node, &state, &[]);
    let builder = StreamsBuilder::new(&config);
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    for (topic, store_type) in [("disk", StoreType::Persistent), ("memory", StoreType::InMemory)] {
        node.create(topic, 1).await;
        let record = ProducerRecord::new(topic, topic).with_key("a");
        producer
            .send(record)
            .await
            .expect("the record is queued")
            .await
            .expect("the write succeeds");
        let store = Materialized { store_type: Some(store_type), ..Materialized::named(topic) };
        let table: GlobalKTable<String, String> =
            builder.global_table_with(topic, Consumed::default(), store);
        lines
            .join_global_table(&table, |_, line| line.to_owned(), |_, name| name.to_owned())
            .map(|_, name| (name.to_owned(), 1_i64))
            .to("words");
    }
    let topology = builder.build().expect("the topology is valid");
    let mut counts = Counts::new(&node).await;
    for run in 1..=2 {
        let streams = started(&topology, config.clone()).await;
        write(&node, ["a"]).await;
        counts
            .read_until(|words| {
                let times = |topic: &str| words.get(topic).map_or(0, Vec::len);
                times("disk") == run && times("memory") == run
            })
            .await;
        assert!(streams.close(WAIT_TIMEOUT).await);
    }
}

#[tokio::test]
async fn global_stores_are_reset_when_their_topic_is_recreated() {
    const TOPICS: [(&str, StoreType); 2] =
        [("disk", StoreType::Persistent), ("memory", StoreType::InMemory)];
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let config = config(&node, &state, &[("metadata.max.age.ms", "200")]);
    let builder = StreamsBuilder::new(&config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    for (topic, store_type) in TOPICS {
        let store = Materialized { store_type: Some(store_type), ..Materialized::named(topic) };
        let table: GlobalKTable<String, String> =
            builder.global_table_with(topic, Consumed::default(), store);
        lines
            .join_global_table(&table, |_, line| line.to_owned(), |_, name| name.to_owned())
            .to("words");
    }
    let topology = builder.build().expect("the topology is valid");
    // Each topic has more records than the one before it.
    let write = async |key: &str, records: usize| {
        let producer =
            Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
        for (topic, _) in TOPICS {
            node.create(topic, 1).await;
            for _ in 0..records {
                let record = ProducerRecord::new(topic, topic).with_key(key.to_owned());
                producer
                    .send(record)
                    .await
                    .expect("the record is queued")
                    .await
                    .expect("the write succeeds");
            }
        }
    };
    let delete = async || {
        for (topic, _) in TOPICS {
            node.delete(topic).await;
        }
    };
    let wait_for = async |streams: &KafkaStreams, key: &str| {
        for (topic, _) in TOPICS {
            retry_async(WAIT_TIMEOUT, async || {
                let rows =
                    streams.store(topic).and_then(|store| store.all()).expect("the read succeeds");
                let keys: Vec<String> =
                    rows.iter().filter_map(|(key, _)| key.get::<String>().cloned()).collect();
                ensure!(keys == [key], "{topic}: {keys:?} instead of {key}");
                Ok(())
            })
            .await;
        }
    };
    write("a", 1).await;
    let streams = started(&topology, config.clone()).await;
    wait_for(&streams, "a").await;
    delete().await;
    write("b", 2).await;
    wait_for(&streams, "b").await;
    assert!(streams.close(WAIT_TIMEOUT).await);
    delete().await;
    write("c", 3).await;
    let streams = started(&topology, config).await;
    wait_for(&streams, "c").await;
    assert!(streams.close(WAIT_TIMEOUT).await);
}

/// Writes a count for the word `a` to the changelog in a transaction, and leaves the transaction
/// open.
async fn open_transaction(node: &Node, count: i64) -> Producer {
    let config = ProducerConfig {
        transactional_id: Some("earlier-owner".to_owned()),
        ..ProducerConfig::new(&node.address)
    };
    let producer = Producer::new(config).expect("the config is valid");
    producer.init_transactions().await.expect("a producer id");
    producer.begin_transaction().expect("the transaction begins");
    let record = ProducerRecord {
        partition: Some(partition_for_key(b"a", 2)),
        ..ProducerRecord::new(
            "word-count-counts-changelog",
            Bytes::copy_from_slice(&count.to_be_bytes()),
        )
    };
    let record = record.with_key("a");
    producer.send(record).await.expect("the record is queued").await.expect("the write succeeds");
    producer
}

#[tokio::test]
async fn stores_have_the_last_transaction_of_an_earlier_owner() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let settings = [("processing.guarantee", "exactly_once_v2")];
    let mut counts = Counts::new(&node).await;
    let streams = running(&node, &state, &settings).await;
    write(&node, ["a"]).await;
    counts.read_to(&[("a", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);

    // The previous owner's offsets are committed, but the changelog does not have the transaction
    // marker yet.
    let owner = open_transaction(&node, 41).await;
    let config = config(&node, &state, &settings);
    let streams = KafkaStreams::new(&word_count(&config), config).expect("the config is valid");
    streams.start().expect("startup succeeds");
    write(&node, ["a"]).await;
    for _ in 0..10 {
        counts.read_more().await;
    }
    owner.commit_transaction().await.expect("the commit succeeds");
    counts.read_to(&[("a", 42)]).await;
    assert_eq!(counts.words["a"], [1, 42]);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn promoted_standbys_have_the_last_transaction_of_the_active_task() {
    let node = node().await;
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let settings = |server| {
        [
            ("processing.guarantee", "exactly_once_v2"),
            ("num.standby.replicas", "1"),
            ("application.server", server),
        ]
    };
    let first = running(&node, &directories[0], &settings("first:1")).await;
    let second = running(&node, &directories[1], &settings("second:2")).await;
    let mut counts = Counts::new(&node).await;
    write(&node, ["a"]).await;
    counts.read_to(&[("a", 1)]).await;
    let key = Value::new("a".to_owned());
    let active = retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let found =
            first.query_metadata_for_key("counts", &key).await.expect("the server responds");
        let found = found.filter(|found| found.standby_hosts.len() == 1);
        found.map(|found| found.active_host.port).ok_or("expected one standby host")
    })
    .await;
    let (active, standby) = if active == 1 { (first, second) } else { (second, first) };
    let owner = open_transaction(&node, 41).await;
    assert!(active.close(WAIT_TIMEOUT).await);
    write(&node, ["a"]).await;
    for _ in 0..10 {
        counts.read_more().await;
    }
    owner.commit_transaction().await.expect("the commit succeeds");
    counts.read_to(&[("a", 42)]).await;
    assert_eq!(counts.words["a"], [1, 42]);
    assert!(standby.close(WAIT_TIMEOUT).await);
}

/// Sends the stream time with each line, and has a store, so that there are standby tasks.
struct Clock;

impl Processor<Option<String>, String, String, i64> for Clock {
    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, String, i64>,
        record: Record<Option<String>, String>,
    ) -> ottla_streams::Result<()> {
        let time = context.current_stream_time_ms();
        let mut times: KeyValueStore<String, i64> = context.get_state_store("times")?;
        times.put(record.value(), time)?;
        let line = record.value().to_owned();
        context.forward(Record::new(line, time, record.timestamp()))
    }
}

#[tokio::test]
async fn promoted_standbys_keep_the_stream_time() {
    let node = node().await;
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let mut instances = Vec::new();
    for state in &directories {
        let config = config(&node, state, &[("num.standby.replicas", "1")]);
        let builder = StreamsBuilder::new(&config);
        let times = Stores::persistent_key_value_store("times");
        builder.add_state_store(&Stores::builder_of::<String, i64>(times));
        let lines: KStream<Option<String>, String> = builder.stream("lines");
        lines.process(|| Clock, &["times"]).to("words");
        instances.push(started(&builder.build().expect("the topology is valid"), config).await);
    }
    let mut counts = Counts::new(&node).await;
    node.write("lines", 0, 49..50).await;
    counts.read_to(&[("49", 50_000)]).await;
    let task = TaskId::new(0, 0);
    let active = retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let threads = instances.iter().flat_map(KafkaStreams::metadata_for_local_threads);
        if !threads.flat_map(|thread| thread.standby_tasks).any(|standby| standby == task) {
            return Err("the task has no standby");
        }
        let active = instances.iter().position(|streams| tasks(streams).contains(&task));
        active.ok_or("the task is not active")
    })
    .await;
    let active = instances.remove(active);
    assert!(active.close(WAIT_TIMEOUT).await);
    node.write("lines", 0, 0..1).await;
    counts.read_to(&[("0", 50_000)]).await;
    assert_eq!(counts.order, ["49", "0"]);
    assert!(instances.remove(0).close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn threads_that_miss_a_rebalance_count_exactly_once() {
    let node = node().await;
    let directories = [(); 2].map(|()| TempDir::new().expect("temp dir is created"));
    let exactly_once = ("processing.guarantee", "exactly_once_v2");
    let settings = [
        exactly_once,
        ("commit.interval.ms", "60000"),
        ("producer.transaction.timeout.ms", "60000"),
        ("max.poll.interval.ms", "1000"),
    ];
    let slow_config = config(&node, &directories[0], &settings);
    let lines = Arc::new(AtomicUsize::new(0));
    let may_continue = Arc::new(AtomicBool::new(false));
    let read = Arc::clone(&lines);
    let is_released = Arc::clone(&may_continue);
    let topology = checked_word_count(&slow_config, move |line| {
        read.fetch_add(1, Ordering::Relaxed);
        while line == "slow" && !is_released.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(line.to_owned())
    });
    let slow = started(&topology, slow_config).await;
    // The words from these lines are in the thread's open transaction when it loses its tasks.
    write(&node, ["a"; 10]).await;
    retry_async(WAIT_TIMEOUT, async || {
        ensure!(lines.load(Ordering::Relaxed) >= 10, "only {lines:?} lines were read");
        Ok(())
    })
    .await;
    write(&node, ["slow"]).await;

    let config = config(&node, &directories[1], &[exactly_once]);
    let other = KafkaStreams::new(&word_count(&config), config).expect("the config is valid");
    other.start().expect("startup succeeds");
    retry_async(WAIT_TIMEOUT, async || {
        ensure!(tasks(&other).len() == 4, "the active tasks are {:?}", tasks(&other));
        Ok(())
    })
    .await;
    may_continue.store(true, Ordering::Relaxed);
    let mut counts = Counts::new(&node).await;
    // The slow thread rejoins, and later hands over all of its tasks cleanly.
    await_tasks(&mut counts, [&slow, &other], 2).await;
    assert!(slow.close(WAIT_TIMEOUT).await);
    write(&node, ["a"; 10]).await;
    counts.read_to(&[("a", 20), ("slow", 1)]).await;
    assert_eq!(counts.words["a"], (1..=20).collect::<Vec<i64>>());
    assert_eq!(counts.words["slow"], [1]);
    assert!(other.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn latest_is_decided_once() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let settings = [("auto.offset.reset", "latest"), RARE_COMMITS];
    let mut counts = Counts::new(&node).await;
    assert!(running(&node, &state, &settings).await.close(WAIT_TIMEOUT).await);
    node.write("lines", 0, 0..1).await;
    node.write("lines", 1, 1..2).await;
    let streams = running(&node, &state, &settings).await;
    node.write("lines", 0, 2..3).await;
    counts.read_to(&[("0", 1), ("1", 1), ("2", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);
}

/// Forwards each line as a word with a count of 1, starting from the earliest offset.
pub(super) fn passthrough_topology(config: &StreamsConfig) -> Topology {
    let builder = StreamsBuilder::new(config);
    let earliest =
        Consumed { offset_reset_policy: Some(AutoOffsetReset::Earliest), ..Consumed::default() };
    let lines: KStream<Option<String>, String> = builder.stream_with("lines", earliest);
    lines.map(|_, line| (line.to_owned(), 1_i64)).to("words");
    builder.build().expect("the topology is valid")
}

#[tokio::test]
async fn first_offsets_are_waited_for_while_their_transaction_is_open() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    node.write("lines", 0, 0..3).await;
    let owner = ProducerConfig {
        transactional_id: Some("earlier-owner".to_owned()),
        ..ProducerConfig::new(&node.address)
    };
    let owner = Producer::new(owner).expect("the config is valid");
    owner.init_transactions().await.expect("a producer id");
    owner.begin_transaction().expect("the transaction begins");
    let offset = OffsetAndMetadata { offset: 3, ..OffsetAndMetadata::default() };
    let offsets = [(TopicPartition::new("lines", 0), offset)];
    let group = GroupMetadata::new("word-count");
    owner.send_offsets_to_transaction(&offsets, &group).await.expect("the write is accepted");

    let config = config(&node, &state, &[("processing.guarantee", "exactly_once_v2")]);
    let streams =
        KafkaStreams::new(&passthrough_topology(&config), config).expect("the config is valid");
    streams.start().expect("startup succeeds");
    let mut counts = Counts::new(&node).await;
    for _ in 0..10 {
        counts.read_more().await;
    }
    owner.commit_transaction().await.expect("the commit succeeds");
    node.write("lines", 0, 3..4).await;
    counts.read_to(&[("3", 1)]).await;
    assert_eq!(counts.order, ["3"]);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn instances_work_on_while_the_group_waits_for_a_dead_one() {
    let node = node().await;
    let directories = [(); 3].map(|()| TempDir::new().expect("temp dir is created"));
    let settings = [
        ("processing.guarantee", "exactly_once_v2"),
        ("producer.transaction.timeout.ms", "1500"),
        ("session.timeout.ms", "8000"),
    ];
    let configs = directories.each_ref().map(|state| config(&node, state, &settings));
    let [first, second] = [0, 1].map(|number: usize| {
        KafkaStreams::new(&passthrough_topology(&configs[number]), configs[number].clone())
            .expect("the config is valid")
    });
    first.start().expect("startup succeeds");
    second.start().expect("startup succeeds");
    let mut counts = Counts::new(&node).await;
    await_tasks(&mut counts, [&first, &second], 1).await;
    // The instance closes without leaving the group.
    assert!(second.close_with(CloseOptions::timeout(WAIT_TIMEOUT).remain_in_group()).await);
    let third = KafkaStreams::new(&passthrough_topology(&configs[2]), configs[2].clone())
        .expect("the config is valid");
    third.start().expect("startup succeeds");
    let admin = node.admin();
    retry_async(WAIT_TIMEOUT, async || {
        let (groups, _) =
            admin.list_groups(&Default::default()).await.expect("the server responds");
        ensure!(groups.iter().any(|group| group.state == "PreparingRebalance"), "{groups:?}");
        Ok(())
    })
    .await;
    // Each line needs a commit, and together the commits take longer than the transaction timeout.
    let partition = tasks(&first).first().expect("a task").partition;
    for line in 0..5 {
        node.write("lines", partition, line..line + 1).await;
        counts.read_to(&[(&line.to_string(), 1)]).await;
    }
    assert!(tasks(&third).is_empty(), "the rebalance has ended: {:?}", tasks(&third));
    assert_eq!(counts.order.len(), 5);
    assert!(first.close(WAIT_TIMEOUT).await && third.close(WAIT_TIMEOUT).await);
}
