//! Assignor tests. `recorded` compares encodings and assignments with Kafka Streams, and
//! `properties` runs random groups through many rebalances.

mod properties;
mod recorded;
mod single_thread;

use std::sync::Arc;

use super::*;
use crate::task::TaskId;

/// Parses a partition list such as `in-0 in-1`.
fn keys(text: &str) -> Vec<Partition> {
    let key = |entry: &str| {
        let (topic, index) = entry.rsplit_once('-').expect("topic-partition");
        (Arc::from(topic), index.parse().expect("a number"))
    };
    text.split_whitespace().map(key).collect()
}

fn task(text: &str) -> TaskId {
    text.parse().expect("a task")
}
