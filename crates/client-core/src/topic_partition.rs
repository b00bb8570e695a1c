//! The identifier of a topic partition.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ottla_java::order::HashCode;

/// A topic name and a partition index. Cheap to clone. Displayed as `topic-0`, as in Kafka.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// Topic name.
    pub topic: Arc<str>,
    /// Partition index.
    pub partition: i32,
}

impl TopicPartition {
    /// Creates the identifier for `partition` of `topic`.
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.topic, self.partition)
    }
}

impl fmt::Debug for TopicPartition {
    /// Lists of partitions in log lines read `[orders-0, orders-1]`.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

impl HashCode for TopicPartition {
    fn hash_code(&self) -> i32 {
        let partition = 31_i32.wrapping_add(self.partition);
        partition.wrapping_mul(31).wrapping_add(self.topic.hash_code())
    }
}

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

#[cfg(test)]
mod tests {
    use ottla_java::order::sort_as_hash_map;

    use super::TopicPartition;

    #[test]
    fn partitions_have_the_order_of_a_java_hash_map() {
        // The order that Apache Kafka's tools printed.
        let expected = [("alpha", 2), ("alpha", 0), ("hollow", 0), ("alpha", 1), ("hollow", 1)]
            .map(|(topic, partition)| TopicPartition::new(topic, partition));
        let mut partitions = expected.clone();
        partitions.sort();
        sort_as_hash_map(&mut partitions, |partition| partition);
        assert_eq!(partitions, expected);
    }
}
