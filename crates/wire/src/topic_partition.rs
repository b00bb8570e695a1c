//! Partition identifiers, by topic name and by topic ID.

use std::fmt;
use std::sync::Arc;

use ottla_java::order::HashCode;

use crate::Uuid;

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
    /// Partition lists appear in log lines as `[orders-0, orders-1]`.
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

/// A topic ID and a partition index. Unlike [`TopicPartition`], it distinguishes a topic from a
/// deleted topic that had the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicIdPartition {
    /// Topic ID.
    pub topic_id: Uuid,
    /// Partition index.
    pub partition: i32,
}

impl TopicIdPartition {
    /// Creates the identifier for `partition` of the topic with ID `topic_id`.
    #[inline]
    pub const fn new(topic_id: Uuid, partition: i32) -> Self {
        Self { topic_id, partition }
    }
}

#[cfg(test)]
mod tests {
    use ottla_java::order::sort_as_hash_map;

    use super::TopicPartition;

    #[test]
    fn partitions_have_the_order_of_a_java_hash_map() {
        // The order printed by Apache Kafka's tools.
        let expected = [("alpha", 2), ("alpha", 0), ("hollow", 0), ("alpha", 1), ("hollow", 1)]
            .map(|(topic, partition)| TopicPartition::new(topic, partition));
        let mut partitions = expected.clone();
        partitions.sort();
        sort_as_hash_map(&mut partitions, |partition| partition);
        assert_eq!(partitions, expected);
    }
}
