//! Tests adding and removing input topics on a running task.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;

use super::{InputRecord, Task};
use crate::topology::TaskOptions;
use crate::typed::{KStream, StreamsBuilder};
use crate::{StreamsConfig, TopicSelection};

/// Creates a task that copies records from `also` and from all topics that start with `in-`.
fn task() -> Task {
    let config = StreamsConfig::new([("application.id", "app")]);
    let builder = StreamsBuilder::new(&config);
    let matching: KStream<Option<String>, String> =
        builder.stream(TopicSelection::Pattern("in-.*".to_owned()));
    let named: KStream<Option<String>, String> = builder.stream("also");
    matching.merge(&named).to("out");
    let topology = builder.build().expect("a topology");
    topology.start(&config, &TaskOptions::default()).expect("a task")
}

fn topics(names: &[&str]) -> BTreeSet<Arc<str>> {
    names.iter().map(|name| Arc::from(*name)).collect()
}

fn feed(task: &mut Task, topic: &str, offset: i64, timestamp: i64) {
    let value = Some(Bytes::from(format!("{topic}@{timestamp}")));
    let topic = topic.into();
    let key = None;
    let headers = Vec::new();
    task.add_record(InputRecord { topic, partition: 0, offset, timestamp, key, value, headers })
        .expect("accepted");
}

/// Processes all records and returns the output values.
fn output(task: &mut Task) -> Vec<String> {
    while task.process().expect("processed") {}
    let produced = task.take_produced().into_iter();
    let values = produced.map(|record| record.value.expect("a value"));
    values.map(|value| String::from_utf8(value.to_vec()).expect("text")).collect()
}

#[test]
fn records_of_all_topics_of_a_pattern_are_processed_by_their_time() {
    let mut task = task();
    task.read_topics(&topics(&["also", "in-a"]));
    feed(&mut task, "in-a", 0, 30);
    feed(&mut task, "also", 0, 20);
    task.read_topics(&topics(&["also", "in-a", "in-b"]));
    feed(&mut task, "in-b", 0, 10);
    assert_eq!(output(&mut task), ["in-b@10", "also@20", "in-a@30"]);
    assert_eq!(task.partition_time("in-a"), 30);
    assert_eq!(task.partition_time("in-b"), 10);
}

#[test]
fn waiting_records_of_topics_that_are_gone_are_dropped() {
    let mut task = task();
    task.read_topics(&topics(&["also", "in-a", "in-b"]));
    feed(&mut task, "in-a", 0, 10);
    feed(&mut task, "also", 0, 20);
    feed(&mut task, "in-b", 0, 30);
    feed(&mut task, "in-b", 1, 40);
    task.read_topics(&topics(&["also", "in-b"]));
    assert_eq!(output(&mut task), ["also@20", "in-b@30", "in-b@40"]);
    let offsets = task.commit().expect("committed");
    assert_eq!(offsets, [(("also".into(), 0), 1), (("in-b".into(), 0), 2)].into());
}

#[test]
fn task_waits_for_an_empty_topic_only_with_records_after_its_watermark() {
    let mut task = task();
    task.read_topics(&topics(&["also", "in-a"]));
    task.set_watermark("in-a", Some(20));
    assert_eq!(task.earliest_timestamp(), Some(20));
    for (offset, timestamp) in (0..).zip([10, 20, 30]) {
        feed(&mut task, "also", offset, timestamp);
    }
    assert_eq!(output(&mut task), ["also@10", "also@20"]);
    assert_eq!(task.earliest_timestamp(), Some(20));
    task.set_lag("in-a", None);
    assert_eq!(task.earliest_timestamp(), Some(i64::MIN));
    task.set_lag("in-a", Some(0));
    task.set_watermark("in-a", None);
    assert_eq!(output(&mut task), ["also@30"]);
    assert_eq!(task.earliest_timestamp(), None);
}
