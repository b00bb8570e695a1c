//! Remembers which source topics and partitions existed when the application started.
//!
//! A partition created later contains only records written after startup, so it is read from the
//! beginning regardless of `auto.offset.reset`. This decides only where the progress topic does not:
//! with `auto.offset.reset=none`, and if the application cannot use that topic.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client::cluster::MetadataImage;
use ottla_client::{TopicPartition, Uuid};

/// The ID and partition count of each topic when it was first seen.
#[derive(Clone, Debug, Default)]
pub(crate) struct KnownSources {
    topics: BTreeMap<Arc<str>, (Uuid, usize)>,
    /// True if all topics in the cluster were recorded, so any unknown topic was created later.
    is_complete: bool,
}

impl KnownSources {
    /// Records topics that are not known yet. `is_complete` means that `image` covers the whole
    /// cluster.
    pub fn record(&mut self, image: &MetadataImage, is_complete: bool) {
        if self.is_complete {
            return;
        }
        for topic in image.topics.values() {
            let seen = (topic.topic_id, topic.partitions.len());
            self.topics.entry(Arc::clone(&topic.name)).or_insert(seen);
        }
        self.is_complete = is_complete;
    }

    /// Returns true if the partition or its topic was created after the topics were recorded.
    pub fn is_new(&self, partition: &TopicPartition, image: &MetadataImage) -> bool {
        let Some(topic) = image.topic(&partition.topic) else { return false };
        let Some((id, partitions)) = self.topics.get(&partition.topic) else {
            return self.is_complete;
        };
        let index = usize::try_from(partition.partition).unwrap_or_default();
        topic.topic_id != *id || index >= *partitions
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::cluster::{PartitionMetadata, TopicMetadata};

    use super::*;

    fn image(topics: &[(&str, u8, usize)]) -> MetadataImage {
        let topic = |(name, id, partitions): &(&str, u8, usize)| {
            let name: Arc<str> = (*name).into();
            let metadata = TopicMetadata {
                name: Arc::clone(&name),
                topic_id: Uuid::from_bytes([*id; 16]),
                is_internal: false,
                partitions: vec![PartitionMetadata::default(); *partitions],
            };
            (name, metadata)
        };
        MetadataImage { topics: topics.iter().map(topic).collect(), ..MetadataImage::default() }
    }

    #[test]
    fn partitions_created_after_the_first_snapshot_are_new() {
        let mut known = KnownSources::default();
        let first = image(&[("a", 1, 2), ("b", 2, 1)]);
        let is_new = |known: &KnownSources, image: &MetadataImage, topic: &str, partition| {
            known.is_new(&TopicPartition::new(topic, partition), image)
        };
        assert!(!is_new(&known, &first, "a", 0), "no topics have been recorded yet");
        known.record(&first, false);
        let later = image(&[("a", 1, 3), ("b", 9, 1), ("c", 3, 1)]);
        let found = [("a", 1), ("a", 2), ("b", 0), ("c", 0), ("gone", 0)]
            .map(|(topic, partition)| is_new(&known, &later, topic, partition));
        assert_eq!(found, [false, true, true, false, false]);
        // Once all topics in the cluster are known, any other topic is new too.
        known.record(&first, true);
        known.record(&later, true);
        assert!(is_new(&known, &later, "c", 0));
    }
}
