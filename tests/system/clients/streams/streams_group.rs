//! Applications with `group.protocol=streams`: the node assigns their tasks and creates their topics.

use std::sync::Arc;

use ottla_client::wire::messages::streams_group_describe_response::DescribedGroup;
use ottla_streams::ErrorKind;

use super::*;
use crate::harness::child::Signal;

const STREAMS: (&str, &str) = ("group.protocol", "streams");
const EXACTLY_ONCE: (&str, &str) = ("processing.guarantee", "exactly_once_v2");
/// Commits happen only when a task migrates or an instance closes.
const RARE_COMMITS: (&str, &str) = ("commit.interval.ms", "600000");
/// Longer than the test timeout, so that no test passes merely because a session expired.
const LONG_SESSIONS: [&str; 2] =
    ["group.streams.max.session.timeout.ms=120000", "group.streams.session.timeout.ms=120000"];
const SHORT_SESSIONS: [&str; 2] =
    ["group.streams.min.session.timeout.ms=1000", "group.streams.session.timeout.ms=1500"];

async fn node(settings: &[&str]) -> Node {
    let prompt = [
        "group.streams.min.heartbeat.interval.ms=100",
        "group.streams.heartbeat.interval.ms=100",
        "group.streams.initial.rebalance.delay.ms=0",
        "group.streams.assignment.interval.ms=0",
    ];
    node_with(&[&prompt[..], settings].concat()).await
}

fn directories<const COUNT: usize>() -> [TempDir; COUNT] {
    [(); COUNT].map(|()| TempDir::new().expect("temp dir is created"))
}

async fn described(node: &Node) -> DescribedGroup {
    let groups = node.admin().describe_streams_groups(&["word-count".to_owned()], false).await;
    groups.expect("the server responds").remove(0).1.expect("a streams group").group
}

/// Reads counts until the instances are running with the given numbers of active tasks.
async fn settle(counts: &mut Counts, expected: &[(&KafkaStreams, usize)]) {
    retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let found: Vec<_> =
            expected.iter().map(|(streams, _)| (streams.state(), tasks(streams).len())).collect();
        let settled: Vec<_> = expected.iter().map(|(_, count)| (State::Running, *count)).collect();
        ensure!(found == settled, "expected {settled:?}, found {found:?}");
        Ok(())
    })
    .await;
}

/// Starts an instance that is expected to fail, and returns its error.
async fn startup_error(topology: &Topology, config: StreamsConfig) -> ottla_streams::Error {
    let streams = KafkaStreams::new(topology, config).expect("the config is valid");
    streams.start().expect("startup succeeds");
    let ended = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::Running));
    ended.await.expect("no timeout").expect_err("the instance fails to start")
}

fn assert_counted_once(counts: &Counts, total: i64) {
    for (word, found) in &counts.words {
        assert_eq!(*found, (1..=total).collect::<Vec<i64>>(), "{word}");
    }
}

#[tokio::test]
async fn tasks_are_committed_before_they_move() {
    let node = node(&LONG_SESSIONS).await;
    let [one, two] = directories();
    let mut counts = Counts::new(&node).await;
    let first = running(&node, &one, &[STREAMS, RARE_COMMITS]).await;
    let mut total = 0;
    let mut count_on = async |counts: &mut Counts| {
        // Each producer chooses a partition.
        for _ in 0..6 {
            write(&node, ["a b c d"]).await;
        }
        total += 6;
        counts.read_to(&["a", "b", "c", "d"].map(|word| (word, total))).await;
    };
    count_on(&mut counts).await;

    let settings = [STREAMS, RARE_COMMITS, ("num.stream.threads", "3")];
    let second = running(&node, &two, &settings).await;
    settle(&mut counts, &[(&first, 1), (&second, 3)]).await;
    assert_eq!(tasks(&first).union(&tasks(&second)).count(), 4);
    count_on(&mut counts).await;

    assert!(second.close(WAIT_TIMEOUT).await);
    count_on(&mut counts).await;
    assert!(first.close(WAIT_TIMEOUT).await);
    assert_counted_once(&counts, 18);
    assert_eq!(described(&node).await.members, []);
}

#[tokio::test]
async fn standbys_are_found_by_queries_and_take_over() {
    let settings = [&LONG_SESSIONS[..], &["group.streams.num.standby.replicas=1"]].concat();
    let node = node(&settings).await;
    let [one, two] = directories();
    let settings = |server| [STREAMS, ("application.server", server), ("client.tag.zone", server)];
    let mut counts = Counts::new(&node).await;
    let first = running(&node, &one, &settings("first:1")).await;
    write(&node, ["a b c d e f"; 10]).await;
    counts.read_to(&[("a", 10), ("f", 10)]).await;
    let second = running(&node, &two, &settings("second:2")).await;
    settle(&mut counts, &[(&first, 2), (&second, 2)]).await;

    let key = Value::new("a".to_owned());
    let rows = |streams: &KafkaStreams| {
        let stale = ottla_streams::StoreQueryParameters::from_name("counts").enable_stale_stores();
        let row = streams.store_with(stale).ok()?.get(&key).ok()??;
        row.value.get::<i64>().copied()
    };
    retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let found =
            second.query_metadata_for_key("counts", &key).await.expect("the server responds");
        let hosts = found.iter().flat_map(|one| one.standby_hosts.iter().chain([&one.active_host]));
        let ports: BTreeSet<i32> = hosts.map(|host| host.port).collect();
        ensure!(ports == BTreeSet::from([1, 2]), "expected both hosts: {found:?}");
        let stored = [&first, &second].map(rows);
        ensure!(stored == [Some(10); 2], "the stores have {stored:?}: {found:?}");
        Ok(())
    })
    .await;
    // Task offsets reach the coordinator with a later heartbeat.
    let members = retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let members = described(&node).await.members;
        let is_reported = members.iter().any(|member| !member.task_offsets.is_empty());
        ensure!(is_reported, "no task offsets were reported: {members:?}");
        Ok(members)
    })
    .await;
    assert!(members.iter().all(|member| member.client_tags.len() == 1), "{members:?}");

    assert!(first.close(WAIT_TIMEOUT).await);
    write(&node, ["a b c d e f"]).await;
    counts.read_to(&["a", "b", "c", "d", "e", "f"].map(|word| (word, 11))).await;
    assert_counted_once(&counts, 11);
    retry_async(WAIT_TIMEOUT, async || {
        let clients = second.metadata_for_all_streams_clients().expect("the lookup succeeds").len();
        ensure!(clients == 1, "the metadata lists {clients} instances");
        Ok(())
    })
    .await;
    assert!(second.close(WAIT_TIMEOUT).await);
}

/// Writes 200 more lines, and reads until half of them have been counted.
async fn count_half(node: &Node, counts: &mut Counts, total: &mut i64) {
    for _ in 0..10 {
        write(node, ["a b"; 20]).await;
    }
    *total += 200;
    let half = *total - 100;
    counts.read_until(|words| words.get("a").and_then(|found| found.last()) >= Some(&half)).await;
}

#[tokio::test]
async fn kills_of_instances_and_of_the_node_count_exactly_once() {
    let mut node = node(&SHORT_SESSIONS).await;
    let [one, two] = directories();
    let settings = [STREAMS, EXACTLY_ONCE, ("transaction.timeout.ms", "3000")];
    // The successor of a killed static member has to wait until the instance ID is released.
    let own = [("group.instance.id", "counter"), ("session.timeout.ms", "60000")];
    let static_config = config(&node, &one, &[&settings[..], &own].concat());
    let mut counts = Counts::new(&node).await;
    let mut total = 0;
    let dynamic = spawn_instance(&config(&node, &two, &settings));
    let mut instance = spawn_instance(&static_config);
    count_half(&node, &mut counts, &mut total).await;
    await_members(&node, &mut counts, |count| count >= 2).await;
    count_half(&node, &mut counts, &mut total).await;
    node.stop();
    node.restart();
    count_half(&node, &mut counts, &mut total).await;
    drop(dynamic);
    count_half(&node, &mut counts, &mut total).await;
    drop(instance);
    instance = spawn_instance(&static_config);
    count_half(&node, &mut counts, &mut total).await;
    counts.read_to(&[("a", total), ("b", total)]).await;
    assert_counted_once(&counts, total);
    drop(instance);
}

#[tokio::test]
async fn instances_that_were_fenced_join_again() {
    let node = node(&SHORT_SESSIONS).await;
    let [state] = directories();
    let instance = spawn_instance(&config(&node, &state, &[STREAMS]));
    let signal = |signal| instance.signal(signal).expect("the instance is running");
    let mut counts = Counts::new(&node).await;
    write(&node, ["a"]).await;
    counts.read_to(&[("a", 1)]).await;
    signal(Signal::STOP);
    await_members(&node, &mut counts, |count| count == 0).await;
    signal(Signal::CONT);
    await_members(&node, &mut counts, |count| count > 0).await;
    write(&node, ["b"]).await;
    counts.read_until(|words| words.contains_key("b")).await;
}

/// Reads counts until the group has the expected number of members.
async fn await_members(node: &Node, counts: &mut Counts, is_expected: fn(usize) -> bool) {
    retry_async(WAIT_TIMEOUT, async || {
        counts.read_more().await;
        let members = described(node).await.members;
        ensure!(is_expected(members.len()), "the members are {members:?}");
        Ok(())
    })
    .await;
}

#[tokio::test]
async fn threads_that_lose_their_tasks_join_again() {
    let node = node(&LONG_SESSIONS).await;
    let [one, two] = directories();
    let settings = [STREAMS, EXACTLY_ONCE, ("max.poll.interval.ms", "1000")];
    let slow_config = config(&node, &one, &settings);
    let may_continue = Arc::new(AtomicBool::new(false));
    let is_released = Arc::clone(&may_continue);
    let topology = checked_word_count(&slow_config, move |line| {
        while !is_released.load(Ordering::Relaxed) {
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(line.to_owned())
    });
    let slow = started(&topology, slow_config).await;
    let mut counts = Counts::new(&node).await;
    write(&node, ["a b"; 10]).await;
    await_members(&node, &mut counts, |count| count == 0).await;
    let other = running(&node, &two, &[STREAMS, EXACTLY_ONCE]).await;
    counts.read_to(&[("a", 10), ("b", 10)]).await;

    // The slow thread wakes up holding records that the other instance has already counted.
    may_continue.store(true, Ordering::Relaxed);
    settle(&mut counts, &[(&slow, 2), (&other, 2)]).await;
    write(&node, ["a b"; 10]).await;
    counts.read_to(&[("a", 20), ("b", 20)]).await;
    assert_counted_once(&counts, 20);
    assert!(slow.close(WAIT_TIMEOUT).await && other.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn static_members_get_their_tasks_back_without_a_rebalance() {
    let node = node(&LONG_SESSIONS).await;
    let [one, two] = directories();
    let mut counts = Counts::new(&node).await;
    let settings = [STREAMS, ("group.instance.id", "counter")];
    let first = running(&node, &one, &settings).await;
    let other = running(&node, &two, &[STREAMS]).await;
    settle(&mut counts, &[(&first, 2), (&other, 2)]).await;
    let own = tasks(&first);
    let epoch = described(&node).await.group_epoch;
    assert!(first.close(WAIT_TIMEOUT).await);
    let again = running(&node, &one, &settings).await;
    assert_eq!((tasks(&again), described(&node).await.group_epoch), (own, epoch));
    assert!(again.close(WAIT_TIMEOUT).await && other.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn applications_change_their_protocol_with_offsets_and_state() {
    let node = node(&LONG_SESSIONS).await;
    let [state, other] = directories();
    let mut counts = Counts::new(&node).await;
    for (total, protocol) in (1..).zip(["classic", "streams", "classic"]) {
        write(&node, ["a b"]).await;
        let streams = running(&node, &state, &[("group.protocol", protocol)]).await;
        counts.read_to(&[("a", total), ("b", total)]).await;
        if total == 1 {
            let config = config(&node, &other, &[STREAMS]);
            let error = startup_error(&word_count(&config), config).await;
            assert!(error.message().contains("not a streams group"), "{error:?}");
        }
        assert!(streams.close(WAIT_TIMEOUT).await);
    }
    assert_counted_once(&counts, 3);
}

#[tokio::test]
async fn tasks_follow_topics_with_fewer_partitions_as_they_grow() {
    let node = node(&LONG_SESSIONS).await;
    let [state] = directories();
    node.create("more", 1).await;
    let config = config(&node, &state, &[STREAMS]);
    let builder = StreamsBuilder::new(&config);
    let lines: KStream<Option<String>, String> = builder.stream("lines");
    let all = lines.merge(&builder.stream("more"));
    all.select_key(|_, line| line.to_owned()).map_values(|_| 1_i64).to("words");
    let streams = started(&builder.build().expect("the topology is valid"), config).await;
    let mut counts = Counts::new(&node).await;
    node.grow("more", 3).await;
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    for (partition, word) in (0..).zip(["a", "b", "c"]) {
        let record = ProducerRecord::new("more", word).with_partition(partition);
        producer
            .send(record)
            .await
            .expect("the record is queued")
            .await
            .expect("the write succeeds");
    }
    counts.read_to(&[("a", 1), ("b", 1), ("c", 1)]).await;
    assert!(streams.close(WAIT_TIMEOUT).await);
}

#[tokio::test]
async fn problems_of_topics_and_topologies_end_the_instance() {
    let node = node(&LONG_SESSIONS).await;
    let [state] = directories();
    let rejected = async |settings: &[(&str, &str)]| {
        let config = config(&node, &state, &[&[STREAMS], settings].concat());
        startup_error(&word_count(&config), config).await
    };
    node.create("word-count-counts-changelog", 5).await;
    let error = rejected(&[]).await;
    assert_eq!(error.kind(), ErrorKind::Topology, "{error:?}");
    assert!(error.message().contains("word-count-counts-changelog"), "{error:?}");

    let error = rejected(&[("topic.segment.bytes", "2000000")]).await;
    assert!(error.message().contains("keeps its first topology"), "{error:?}");

    node.delete("lines").await;
    let error = rejected(&[]).await;
    assert_eq!(error.kind(), ErrorKind::MissingSourceTopic, "{error:?}");
    assert!(error.message().contains("lines"), "{error:?}");
}

#[tokio::test]
async fn brokers_without_the_protocol_are_named() {
    let without = ["group.coordinator.rebalance.protocols=classic,consumer"];
    let node = node(&without).await;
    let [state] = directories();
    let config = config(&node, &state, &[STREAMS]);
    let streams = KafkaStreams::new(&word_count(&config), config).expect("the config is valid");
    // The thread that should notify the group is also rejected.
    let end_all = |_: &ottla_streams::Error| ExceptionResponse::ShutdownApplication;
    streams.set_uncaught_exception_handler(end_all).expect("the instance has not started yet");
    streams.start().expect("startup succeeds");
    let ended = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::Running));
    let error = ended.await.expect("no timeout").expect_err("the instance fails to start");
    assert!(error.message().contains("does not support the STREAMS group protocol"), "{error:?}");
}

#[tokio::test]
async fn a_handler_ends_all_instances_of_the_group() {
    let node = node(&LONG_SESSIONS).await;
    let [one, two] = directories();
    let config = config(&node, &one, &[STREAMS]);
    let failing = KafkaStreams::new(&checked_word_count(&config, reject_bad), config)
        .expect("the config is valid");
    let end_all = |_: &ottla_streams::Error| ExceptionResponse::ShutdownApplication;
    failing.set_uncaught_exception_handler(end_all).expect("the instance has not started yet");
    failing.start().expect("startup succeeds");
    let other = running(&node, &two, &[STREAMS]).await;
    settle(&mut Counts::new(&node).await, &[(&failing, 2), (&other, 2)]).await;
    let read = tasks(&failing).into_iter().find(|task| task.subtopology == 0);
    let record =
        ProducerRecord::new("lines", "bad").with_partition(read.expect("a task").partition);
    let producer = Producer::new(ProducerConfig::new(&node.address)).expect("the config is valid");
    producer.send(record).await.expect("the record is queued").await.expect("the write succeeds");
    for streams in [failing, other] {
        let ended = tokio::time::timeout(WAIT_TIMEOUT, streams.wait_for(State::Error));
        ended.await.expect("no timeout").expect("ended with an error");
    }
}
