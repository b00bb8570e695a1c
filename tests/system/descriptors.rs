//! File descriptor exhaustion, and many more files than descriptors.
//!
//! `OTTLA_TEST_SEGMENTS` sets the number of segments, for example to 100000. The default is 20,000.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use ottla_wire::Records;
use ottla_wire::messages::fetch_request::FetchPartition;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::harness::client::{Client, batch, fetch_request, produce_request};
use crate::harness::node::{Node, Setup};
use crate::harness::wait::until_true;

const TOPICS: usize = 10;
const SEGMENTS: usize = 20_000;
/// The number of segments that one topic is reduced to.
const SEGMENTS_KEPT: usize = 100;
/// Memory bound for a closed segment.
const BYTES_PER_SEGMENT_MAX: u64 = 1024;

/// Raises the file descriptor limit to the hard limit, and returns it.
pub fn raise_descriptor_limit() -> u64 {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

#[test]
fn connections_leave_descriptors_for_the_logs() {
    let setup = Setup::new().shell("ulimit -n 96");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("before", 1, &[]);
    let crowd: Vec<Client> = (0..300).filter_map(|_| Client::open(node.address).ok()).collect();
    node.wait_for_output("the last file descriptors are reserved for the logs");
    // Existing connections keep working, even for requests that create files.
    client.create_topic("during", 2, &[]);
    for topic in ["before", "during"] {
        assert_eq!(
            client.produce(topic, &[b"value"]).expect("the server responds"),
            Ok(0),
            "{topic}"
        );
        assert_eq!(client.read_all(topic), ["value"]);
    }
    let complaints = node.output().matches("cannot accept a connection").count();
    assert!(complaints < 5, "the error was logged {complaints} times");
    drop(crowd);
    until_true("there is room again", || {
        Client::open(node.address).is_ok_and(|mut client| client.is_responsive())
    });
    node.stop();
}

/// With more files than descriptors, the least recently used files are closed.
#[test]
fn more_partitions_than_descriptors() {
    let setup = Setup::new().shell("ulimit -n 96");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    let topics: Vec<String> = (0..60).map(|number| format!("topic-{number}")).collect();
    for topic in &topics {
        client.create_topic(topic, 1, &[]);
        client
            .produce(topic, &[topic.as_bytes()])
            .expect("the server responds")
            .expect("the write succeeds");
    }
    let ended = node.stop();
    assert!(!ended.output.contains("panicked"), "{}", ended.output);

    let node = setup.start();
    let mut client = Client::connect(node.address);
    for topic in &topics {
        assert_eq!(client.read_all(topic), [topic.as_str()]);
    }
    node.stop();
}

/// A response holds its files open until it is sent, but must leave enough descriptors for other
/// logs.
#[test]
fn fetch_of_more_partitions_than_descriptors() {
    const PARTITIONS: i32 = 200;
    let setup = Setup::new().shell("ulimit -n 128");
    let node = setup.start();
    let mut client = Client::connect(node.address);
    client.create_topic("wide", PARTITIONS, &[]);
    for index in 0..PARTITIONS {
        let mut request = produce_request("wide", batch(&[b"value"]));
        request.topic_data[0].partition_data[0].index = index;
        until_true("the record is written", || {
            let response = client.call(&request, 12).expect("the server responds");
            response.responses[0].partition_responses[0].error_code == 0
        });
    }

    let mut request = fetch_request("wide", 0, 0);
    let template = request.topics[0].partitions[0].clone();
    let mut unread: BTreeSet<i32> = (0..PARTITIONS).collect();
    while !unread.is_empty() {
        let partitions =
            unread.iter().map(|&partition| FetchPartition { partition, ..template.clone() });
        request.topics[0].partitions = partitions.collect();
        let response = client.call(&request, 12).expect("the server responds");
        let unread_before = unread.len();
        for partition in &response.responses[0].partitions {
            assert_eq!(partition.error_code, 0, "partition {}", partition.partition_index);
            let records = partition.records.as_ref().and_then(Records::bytes);
            if records.is_some_and(|records| !records.is_empty()) {
                unread.remove(&partition.partition_index);
            }
        }
        assert!(unread.len() < unread_before, "a fetch returned no records");
    }
    let ended = node.stop();
    assert!(!ended.output.contains("Too many open files"), "{}", ended.output);
}

fn segments_per_topic() -> usize {
    let requested = std::env::var("OTTLA_TEST_SEGMENTS").ok();
    requested.map_or(SEGMENTS, |number| number.parse().expect("a segment count")) / TOPICS
}

fn topic(number: usize) -> String {
    format!("topic-{number}")
}

fn file(directory: &Path, offset: usize, suffix: &str) -> PathBuf {
    directory.join(format!("{offset:020}.{suffix}"))
}

/// Expands a single-batch log to `segments` segments, each holding that batch at a different
/// offset. Their indexes are identical, so they are links to the same two files.
fn multiply_segments(directory: &Path, segments: usize) {
    let [first, index, times] =
        ["log", "index", "timeindex"].map(|suffix| file(directory, 0, suffix));
    let mut batch = fs::read(first).expect("a segment");
    for offset in 1..segments {
        batch[..8].copy_from_slice(&(offset as i64).to_be_bytes());
        fs::write(file(directory, offset, "log"), &batch).expect("the write is accepted");
        fs::hard_link(&index, file(directory, offset, "index")).expect("the path should be unused");
        fs::hard_link(&times, file(directory, offset, "timeindex"))
            .expect("the path should be unused");
    }
    // Add producer snapshots at the start of the active segment, as after a roll, and at the end,
    // as after a clean shutdown. Otherwise the node would read the whole log to rebuild producer
    // state.
    let snapshot = file(directory, 1, "snapshot");
    for offset in [segments - 1, segments] {
        fs::copy(&snapshot, file(directory, offset, "snapshot")).expect("the write is accepted");
    }
}

fn serves_every_segment(node: &Node, segments: usize, produced: usize) {
    let mut client = Client::connect(node.address);
    for number in 1..TOPICS {
        let topic = topic(number);
        let end = client
            .produce(&topic, &[b"one more"])
            .expect("the server responds")
            .expect("the write succeeds");
        assert_eq!(end, (segments + produced) as i64, "{topic}");
        // Fetch from scattered offsets.
        for step in 0..60 {
            let offset = (step * 7_919 + number * 101) % segments;
            let values =
                client.fetch(&topic, offset as i64).expect("the server responds").expect("records");
            assert_eq!(values.first().map(AsRef::as_ref), Some(&b"value"[..]), "{topic} {offset}");
        }
    }
    let descriptors = node.descriptors();
    assert!((300..1024).contains(&descriptors), "{descriptors} descriptors");
}

#[test]
fn many_segments_with_a_thousand_descriptors() {
    let segments = segments_per_topic();
    let setup = Setup::new()
        .shell("ulimit -n 1024")
        .set("log.initial.task.delay.ms", 1)
        .set("log.retention.check.interval.ms", 100);
    let node = setup.start();
    let mut client = Client::connect(node.address);
    for number in 0..TOPICS {
        client.create_topic(&topic(number), 1, &[("file.delete.delay.ms", "0")]);
        client
            .produce(&topic(number), &[b"value"])
            .expect("the server responds")
            .expect("the write succeeds");
    }
    let idle = node.written_memory();
    node.stop();
    let mut recovery_points = format!("0\n{TOPICS}\n");
    for number in 0..TOPICS {
        multiply_segments(&setup.data.join(format!("{}-0", topic(number))), segments);
        recovery_points.push_str(&format!("{} 0 {segments}\n", topic(number)));
    }
    fs::write(setup.data.join("recovery-point-offset-checkpoint"), recovery_points)
        .expect("the write is accepted");

    let started = Instant::now();
    let node = setup.start();
    println!("{} segments: listens after {:?}", TOPICS * segments, started.elapsed());
    node.wait_for_output("10/10 logs are open");
    println!("all are open after {:?}", started.elapsed());
    serves_every_segment(&node, segments, 0);
    let per_segment = node.written_memory().saturating_sub(idle) / (TOPICS * segments) as u64;
    println!("{per_segment} bytes of memory a segment");
    assert!(per_segment < BYTES_PER_SEGMENT_MAX, "{per_segment} bytes per segment");

    // Deletion covers all of these segments.
    let directory = setup.data.join(format!("{}-0", topic(0)));
    let mut client = Client::connect(node.address);
    let kept = (segments - SEGMENTS_KEPT) as i64;
    client.delete_records(&topic(0), kept);
    until_true("old segments are gone", || {
        let names = fs::read_dir(&directory).expect("a directory").count();
        names < 4 * SEGMENTS_KEPT
    });
    assert!(client.fetch(&topic(0), kept - 1).expect("the server responds").is_err());
    assert_eq!(
        client.fetch(&topic(0), kept).expect("the server responds").expect("records").len(),
        1
    );

    // After a crash, only the newest segments are read.
    node.kill();
    let started = Instant::now();
    let node = setup.start();
    node.wait_for_output("10/10 logs are open");
    println!("after kill -9: all are open after {:?}", started.elapsed());
    serves_every_segment(&node, segments, 1);
    let ended = node.stop();
    assert!(!ended.output.contains("panicked"), "{}", ended.output);
    assert!(!ended.output.contains("ERROR"), "{}", ended.output);
}
