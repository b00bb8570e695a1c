//! Recognizes the partitions that were created while the consumer runs. Performs no I/O.
//!
//! All records of such a partition are newer than the consumer, so starting at its end would skip
//! those that were produced before the consumer noticed it.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_client_core::TopicPartition;
use ottla_client_core::cluster::MetadataImage;
use ottla_wire::ErrorCode;

/// The number of partitions that each topic had when the consumer first looked it up.
#[derive(Debug, Default)]
pub(super) struct InitialPartitions {
    counts: HashMap<Arc<str>, usize>,
    /// Whether `counts` lists every topic of the cluster, so that any other topic is new.
    has_all_topics: bool,
}

impl InitialPartitions {
    pub(super) fn has_all_topics(&self) -> bool {
        self.has_all_topics
    }

    /// Records these topics, if the metadata has an answer for them and they are not known yet.
    pub(super) fn observe<'a>(
        &mut self,
        image: &MetadataImage,
        topics: impl Iterator<Item = &'a str>,
    ) {
        if self.has_all_topics {
            return;
        }
        for name in topics {
            // A topic that is being created has no leader yet.
            let is_missing = matches!(
                image.refused.get(name),
                Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::LeaderNotAvailable)
            );
            let count = image.topic(name).map(|topic| topic.partitions.len());
            if let Some(count) = count.or(is_missing.then_some(0))
                && !self.counts.contains_key(name)
            {
                self.counts.insert(name.into(), count);
            }
        }
    }

    /// Records metadata that lists every topic.
    pub(super) fn observe_all(&mut self, image: &MetadataImage) {
        self.observe(image, image.topics.keys().map(|name| &**name));
        self.has_all_topics = true;
    }

    /// Returns whether the partition did not exist when its topic was first looked up.
    pub(super) fn is_added(&self, partition: &TopicPartition) -> bool {
        match self.counts.get(&partition.topic) {
            Some(count) => usize::try_from(partition.partition).is_ok_and(|index| index >= *count),
            None => self.has_all_topics,
        }
    }
}
