//! Grouping partitions by topic.

use std::collections::BTreeMap;
use std::sync::Arc;

pub use ottla_wire::TopicPartition;

/// Groups per-partition items by topic, which is how protocol requests nest them.
pub fn by_topic<Q, T>(
    items: impl IntoIterator<Item = (TopicPartition, Q)>,
    mut entry: impl FnMut(i32, Q) -> T,
) -> Vec<(String, Vec<T>)> {
    let mut topics: BTreeMap<Arc<str>, Vec<T>> = BTreeMap::new();
    for (key, item) in items {
        topics.entry(key.topic).or_default().push(entry(key.partition, item));
    }
    topics.into_iter().map(|(topic, entries)| (topic.to_string(), entries)).collect()
}
