//! Tests that an application continues correctly after its source topic was changed or its process
//! crashed, with both group protocols and both guarantees.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use ottla_client::admin::{OffsetAndMetadata, OffsetSpec};
use ottla_streams::{CloseOptions, TimeWindows};

use super::*;

/// Runs a test for each group protocol and guarantee, each on its own node. Sessions outlast the
/// test's timeouts.
async fn for_each_mode(test: impl AsyncFn(&Node, StreamsConfig)) {
    for protocol in ["classic", "streams"] {
        for guarantee in ["at_least_once", "exactly_once_v2"] {
            println!("{protocol}, {guarantee}");
            let node = node_with(&[
                "group.streams.min.heartbeat.interval.ms=100",
                "group.streams.heartbeat.interval.ms=100",
                "group.streams.initial.rebalance.delay.ms=0",
                "group.streams.max.session.timeout.ms=120000",
                "group.streams.session.timeout.ms=120000",
            ])
            .await;
            let state = TempDir::new().expect("temp dir is created");
            let settings = [
                ("group.protocol", protocol),
                ("processing.guarantee", guarantee),
                ("auto.offset.reset", "latest"),
                ("metadata.max.age.ms", "200"),
                ("session.timeout.ms", "120000"),
            ];
            test(&node, config(&node, &state, &settings)).await;
        }
    }
}

/// Forwards each line as a word with a count of 1.
fn copy(config: &StreamsConfig) -> Topology {
    let builder = StreamsBuilder::new(config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    lines.map(|_, line| (line.to_owned(), 1_i64)).to("words");
    builder.build().expect("the topology is valid")
}

/// Counts the records of each key in ten-second windows, without a repartition topic.
fn count_by_key(config: &StreamsConfig) -> Topology {
    let builder = StreamsBuilder::new(config);
    let lines: KStream<String, String> = builder.stream("lines");
    let windows = TimeWindows::of_size_with_no_grace(10_000_i64).expect("the size is valid");
    let counts = lines.group_by_key().windowed_by(windows).count();
    counts.to_stream_with_key(|key, _| key.window.start.to_string()).to("words");
    builder.build().expect("the topology is valid")
}

async fn write_times(node: &Node, times: &[i64]) {
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    for time in times {
        let record = ProducerRecord::new("lines", "line").with_key("key").with_partition(0);
        let sent = producer.send(ProducerRecord { timestamp: Some(*time), ..record }).await;
        sent.expect("the record is queued").await.expect("the write succeeds");
    }
}

async fn delete_before(node: &Node, partition: i32, offset: i64) {
    let cut = [(TopicPartition::new("lines", partition), offset)];
    for (_, outcome) in node.admin().delete_records(&cut).await.expect("the server responds") {
        outcome.expect("the records are deleted");
    }
}

async fn recreate(node: &Node) {
    node.delete("lines").await;
    node.create("lines", 2).await;
}

const PROGRESS_TOPIC: &str = "word-count-ottla-progress-changelog";

async fn delete_group(node: &Node) {
    let deleted = node.admin().delete_groups(&["word-count".to_owned()]).await;
    deleted.expect("the server responds").remove(0).1.expect("the group is deleted");
}

/// Commits an offset without metadata, as the tools do.
async fn move_offset(node: &Node, offset: i64) {
    let offset = OffsetAndMetadata { offset, ..OffsetAndMetadata::default() };
    let offsets = [(TopicPartition::new("lines", 0), offset)];
    let moved = node.admin().alter_group_offsets("word-count", &offsets).await;
    moved.expect("the server responds").remove(0).1.expect("the offset is committed");
}

fn gaps(streams: &KafkaStreams) -> Vec<String> {
    let mut gaps: Vec<_> = streams.input_gaps().iter().map(ToString::to_string).collect();
    gaps.sort();
    gaps
}

/// Runs the application until it fails.
async fn failure(topology: &Topology, config: StreamsConfig) -> ottla_streams::Error {
    let streams = KafkaStreams::new(topology, config).expect("the config is valid");
    streams.start().expect("startup succeeds");
    let ended = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::NotRunning)).await;
    ended.expect("no timeout").expect_err("the application fails")
}

#[tokio::test]
async fn latest_skips_only_the_records_before_the_first_start() {
    for_each_mode(async |node, config| {
        let topology = copy(&config);
        let mut counts = Counts::new(node).await;
        node.write("lines", 0, 100..102).await;
        assert!(started(&topology, config.clone()).await.close(WAIT_TIMEOUT).await);

        node.grow("lines", 3).await;
        node.write("lines", 0, 0..3).await;
        node.write("lines", 2, 3..5).await;
        delete_before(node, 0, 4).await;
        delete_before(node, 2, 1).await;
        let streams = KafkaStreams::new(&topology, config.clone()).expect("the config is valid");
        let calls = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&calls);
        let count_call = move |_: &_| {
            counter.fetch_add(1, Ordering::Relaxed);
        };
        streams.set_input_gap_listener(count_call).expect("the instance has not started yet");
        streams.start().expect("startup succeeds");
        counts.read_to(&[("2", 1), ("4", 1)]).await;
        assert!(streams.close(WAIT_TIMEOUT).await);
        assert_eq!(calls.load(Ordering::Relaxed), 2);

        recreate(node).await;
        node.write("lines", 1, 5..7).await;
        let streams = started(&topology, config).await;
        counts.read_to(&[("5", 1), ("6", 1)]).await;
        assert_eq!(counts.order.len(), 4, "{:?}", counts.order);
        let gaps = gaps(&streams);
        assert!(gaps[0].contains("Offsets 0 to 0 of lines-2 were deleted before"), "{gaps:?}");
        assert!(gaps[1].contains("Offsets 2 to 3 of lines-0 were deleted before"), "{gaps:?}");
        assert!(gaps[2].contains("Topic lines was deleted and created again"), "{gaps:?}");
        assert!(streams.close(WAIT_TIMEOUT).await);
    })
    .await;
}

#[tokio::test]
async fn windows_stay_closed_after_a_restart_and_in_a_recreated_topic() {
    for_each_mode(async |node, config| {
        let topology = count_by_key(&config);
        let mut counts = Counts::new(node).await;
        for run in 1..=3 {
            if run == 3 {
                recreate(node).await;
            }
            let streams = started(&topology, config.clone()).await;
            write_times(node, &[1, 50_000]).await;
            counts.read_to(&[("50000", run)]).await;
            assert!(streams.close(WAIT_TIMEOUT).await);
        }
        assert_eq!(counts.words["0"], [1]);
    })
    .await;
}

#[tokio::test]
async fn lost_offsets_repeat_nothing_and_hide_no_gap() {
    for_each_mode(async |node, config| {
        let topology = word_count(&config);
        let mut counts = Counts::new(node).await;
        let streams = started(&topology, config.clone()).await;
        node.write("lines", 0, 7..9).await;
        counts.read_to(&[("7", 1), ("8", 1)]).await;
        assert!(streams.close(WAIT_TIMEOUT).await);

        delete_group(node).await;
        node.write("lines", 1, 0..2).await;
        delete_before(node, 1, 1).await;
        node.write("lines", 0, 8..10).await;
        let streams = started(&topology, config).await;
        counts.read_to(&[("1", 1), ("8", 2), ("9", 1)]).await;
        let gaps = gaps(&streams);
        assert!(gaps[0].contains("Offsets 0 to 0 of lines-1 were deleted before"), "{gaps:?}");
        assert!(streams.close(WAIT_TIMEOUT).await);
        assert_eq!(counts.words["7"], [1]);
    })
    .await;
}

#[tokio::test]
async fn windows_stay_closed_if_offsets_are_lost_or_moved_forward() {
    for_each_mode(async |node, config| {
        let topology = count_by_key(&config);
        let mut counts = Counts::new(node).await;
        for run in 1..=3 {
            if run == 2 {
                delete_group(node).await;
            } else if run == 3 {
                write_times(node, &[50_000]).await;
                move_offset(node, 5).await;
            }
            let streams = started(&topology, config.clone()).await;
            write_times(node, &[1, 50_000]).await;
            counts.read_to(&[("50000", run)]).await;
            assert!(streams.close(WAIT_TIMEOUT).await);
        }
        assert_eq!(counts.words["0"], [1]);
    })
    .await;
}

#[tokio::test]
async fn offsets_that_are_older_than_the_progress_topic_are_kept_and_idle_tasks_write_nothing() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let settings = [("auto.offset.reset", "latest"), ("commit.interval.ms", "10")];
    let config = config(&node, &state, &settings);
    let topology = copy(&config);
    let mut counts = Counts::new(&node).await;
    node.write("lines", 0, 0..3).await;
    move_offset(&node, 3).await;
    let streams = started(&topology, config.clone()).await;
    // An idle poll outlasts the commit interval, so each one is followed by a chance to commit.
    let polls = || queries::value(&streams.metrics(), "stream-thread-metrics", "poll-total");
    let first_poll = polls();
    retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        ensure!(polls() >= first_poll + 5.0, "the thread does not poll");
        Ok(())
    })
    .await;
    assert!(streams.close(WAIT_TIMEOUT).await);
    let query = [(TopicPartition::new(PROGRESS_TOPIC, 0), OffsetSpec::Latest)];
    let end = node.admin().list_offsets(&query, IsolationLevel::ReadUncommitted).await;
    let end = end.expect("the server responds").remove(0).1.expect("the topic exists").offset;
    assert_eq!(end, 3, "one record for the topic and one for each partition");

    delete_group(&node).await;
    node.write("lines", 0, 3..4).await;
    let streams = started(&topology, config).await;
    counts.read_to(&[("3", 1)]).await;
    assert_eq!(counts.order.len(), 1, "{:?}", counts.order);
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn only_an_application_that_regroups_continues_when_its_source_grows() {
    for_each_mode(async |node, config| {
        let mut by_key = config.clone();
        by_key.set("application.id", "by-key");
        assert!(started(&count_by_key(&by_key), by_key.clone()).await.close(WAIT_TIMEOUT).await);
        let mut counts = Counts::new(node).await;
        let streams = started(&word_count(&config), config).await;
        node.write("lines", 0, 7..8).await;
        counts.read_to(&[("7", 1)]).await;
        node.grow("lines", 4).await;
        node.write("lines", 3, 7..8).await;
        counts.read_to(&[("7", 2)]).await;
        assert_eq!(gaps(&streams), [""; 0]);
        assert!(streams.close(WAIT_TIMEOUT).await);

        let error = failure(&count_by_key(&by_key), by_key.clone()).await;
        let (_, command) = error.message().split_once("run: ottla ").expect("a command");
        let reset =
            crate::clients::node::ottla().args(command.split(' ')).output().expect("it starts");
        assert!(reset.status.success(), "{reset:?}");
        assert!(started(&count_by_key(&by_key), by_key).await.close(WAIT_TIMEOUT).await);
    })
    .await;
}

#[tokio::test]
async fn restarted_instances_do_not_wait_for_their_former_members() {
    for_each_mode(async |node, config| {
        let topology = copy(&config);
        let mut counts = Counts::new(node).await;
        let streams = started(&topology, config.clone()).await;
        assert!(streams.close_with(CloseOptions::timeout(WAIT_TIMEOUT).remain_in_group()).await);
        node.write("lines", 0, 0..1).await;
        node.write("lines", 1, 1..2).await;
        let streams = started(&topology, config).await;
        counts.read_to(&[("0", 1), ("1", 1)]).await;
        assert!(streams.close(WAIT_TIMEOUT).await);
    })
    .await;
}

#[tokio::test]
async fn applications_run_without_access_to_their_progress_topic() {
    let node = node_with(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ])
    .await;
    let deny = "acls --add --deny-principal User:ANONYMOUS --operation All \
                --topic word-count-ottla-progress-changelog --bootstrap-server";
    let denied = crate::clients::node::ottla().args(deny.split(' ')).arg(&node.address).output();
    assert!(denied.expect("the tool starts").status.success());
    let state = TempDir::new().expect("temp dir is created");
    let mut counts = Counts::new(&node).await;
    for run in 1..=2 {
        let streams = running(&node, &state, &[]).await;
        write(&node, ["a"]).await;
        counts.read_to(&[("a", run)]).await;
        assert!(streams.close(WAIT_TIMEOUT).await);
    }
}

#[tokio::test]
async fn deleted_transaction_markers_are_no_gap_and_none_fails_on_a_gap() {
    let node = node().await;
    let state = TempDir::new().expect("temp dir is created");
    let mut config = config(&node, &state, &[("isolation.level", "read_committed")]);
    let topology = copy(&config);
    let mut counts = Counts::new(&node).await;
    let producer = ProducerConfig {
        transactional_id: Some("writer".to_owned()),
        ..ProducerConfig::new(&node.address)
    };
    let producer = Producer::new(producer).expect("the config is valid");
    producer.init_transactions().await.expect("a producer id");
    producer.begin_transaction().expect("the transaction begins");
    drop(producer.send(ProducerRecord::new("lines", "a").with_partition(0)).await.expect("queued"));
    producer.commit_transaction().await.expect("the commit succeeds");
    let streams = started(&topology, config.clone()).await;
    counts.read_to(&[("a", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);

    config.set("auto.offset.reset", "none");
    delete_before(&node, 0, 2).await;
    node.write("lines", 0, 0..1).await;
    let streams = started(&topology, config.clone()).await;
    counts.read_to(&[("0", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);

    node.write("lines", 0, 1..3).await;
    delete_before(&node, 0, 4).await;
    let error = failure(&topology, config).await;
    assert!(error.message().contains("Offsets 3 to 3 of lines-0 were deleted"), "{error:?}");
}

#[tokio::test]
async fn deleted_changelog_is_reported_as_a_gap() {
    for_each_mode(async |node, config| {
        let topology = word_count(&config);
        let streams = started(&topology, config.clone()).await;
        node.write("lines", 0, 7..8).await;
        Counts::new(node).await.read_to(&[("7", 1)]).await;
        assert!(gaps(&streams).is_empty());
        assert!(streams.close(WAIT_TIMEOUT).await);

        node.delete("word-count-counts-changelog").await;
        let streams = started(&topology, config).await;
        node.write("lines", 0, 8..9).await;
        Counts::new(node).await.read_to(&[("8", 1)]).await;
        assert_eq!(
            gaps(&streams),
            ["Topic word-count-counts-changelog was deleted and created again"]
        );
        assert!(streams.close(WAIT_TIMEOUT).await);
    })
    .await;
}

#[tokio::test]
async fn thread_waits_for_a_missing_output_topic() {
    for_each_mode(async |node, mut config| {
        config.set("producer.allow.auto.create.topics", "false");
        config.set("producer.max.block.ms", "1000");
        node.delete("words").await;
        let streams = started(&word_count(&config), config).await;
        node.write("lines", 0, 7..8).await;
        let is_waiting = |error: ottla_streams::Error| {
            error.message().contains("output topic words does not exist")
        };
        retry_async(WAIT_TIMEOUT, async || {
            let is_reported = streams.retriable_error().is_some_and(is_waiting);
            is_reported.then_some(()).ok_or("the missing topic is not reported")
        })
        .await;

        node.create("words", 1).await;
        let mut counts = Counts::new(node).await;
        counts.read_until(|words| words.contains_key("7")).await;
        assert!(counts.words["7"][0] <= 2, "only the failed attempt is repeated");
        assert!(streams.close(WAIT_TIMEOUT).await);
    })
    .await;
}
