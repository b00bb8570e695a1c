//! Determines the topic ID of an offset that an application passes without one. Performs no I/O.
//!
//! Applications take offsets from records, and later commit them or seek to them. If the topic was
//! deleted and created again in between, such an offset would skip records of the new topic. So a
//! consumer records which offsets it has reached under which topic ID. An offset that could belong
//! to both topics is attributed to the old one, which at worst repeats records.
//!
//! A transactional producer receives only a group's metadata with the offsets. It finds the
//! group's consumers in a `Registry`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use ottla_wire::Uuid;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::admin::TopicOffset;
use crate::cluster::Cluster;
use crate::topic_partition::TopicPartition;

/// Returns whether both topic IDs are known and differ.
pub fn is_other_topic(one: Uuid, other: Uuid) -> bool {
    one != other && !one.is_zero() && !other.is_zero()
}

/// The positions that a consumer had in one topic.
#[derive(Clone, Copy, Debug)]
struct Span {
    topic_id: Uuid,
    /// The last offset that the application committed, or else the lowest position.
    first: i64,
    /// The highest position.
    last: i64,
}

/// The topics in which a consumer had a position for one partition.
#[derive(Debug)]
struct Origin {
    current: Span,
    /// The previous topic, until the application commits an offset of the current one.
    replaced: Option<Span>,
    /// True if the current topic has replaced another one. Unlike `replaced`, this outlasts a
    /// commit, which may fail.
    is_successor: bool,
    assigned_at: Instant,
}

/// The origins of a consumer's offsets. They outlast the revocation of a partition.
#[derive(Debug, Default)]
pub struct OffsetOrigins(Mutex<BTreeMap<TopicPartition, Origin>>);

impl OffsetOrigins {
    /// Records a position. Returns the partition's previous topic ID if it has changed.
    pub fn record(&self, partition: &TopicPartition, topic_id: Uuid, offset: i64) -> Option<Uuid> {
        if topic_id.is_zero() {
            return None;
        }
        let span = Span { topic_id, first: offset, last: offset };
        let mut origins = self.0.lock();
        let Some(origin) = origins.get_mut(partition) else {
            let assigned_at = Instant::now();
            let origin = Origin { current: span, replaced: None, is_successor: false, assigned_at };
            origins.insert(partition.clone(), origin);
            return None;
        };
        if origin.current.topic_id == topic_id {
            origin.current.first = origin.current.first.min(offset);
            origin.current.last = origin.current.last.max(offset);
            return None;
        }
        let replaced = std::mem::replace(&mut origin.current, span);
        origin.replaced = Some(replaced);
        origin.is_successor = true;
        Some(replaced.topic_id)
    }

    /// Records that a partition was assigned to the consumer again.
    pub fn record_assignment(&self, partition: &TopicPartition) {
        if let Some(origin) = self.0.lock().get_mut(partition) {
            origin.assigned_at = Instant::now();
        }
    }

    /// Forgets all other partitions.
    pub fn retain(&self, partitions: &BTreeSet<TopicPartition>) {
        self.0.lock().retain(|partition, _| partitions.contains(partition));
    }

    /// Returns the number of partitions that are remembered.
    pub fn partition_count(&self) -> usize {
        self.0.lock().len()
    }

    /// Sets the topic ID of an offset to commit, unless it has one.
    pub fn identify(&self, offset: &mut TopicOffset) {
        let mut origins = self.0.lock();
        let Some(origin) = origins.get_mut(&offset.partition) else { return };
        let committed = offset.offset.offset;
        let current = origin.current;
        if offset.topic_id.is_zero() {
            let was_uncommitted = |old: &Span| (old.first..=old.last).contains(&committed);
            let is_unread = |old: &Span| current.last < committed && committed <= old.last;
            let old = origin.replaced.filter(|old| was_uncommitted(old) || is_unread(old));
            // An application that has caught up commits the consumer's position.
            offset.topic_id = old.filter(|_| committed != current.last).unwrap_or(current).topic_id;
        }
        if offset.topic_id == current.topic_id && committed > current.first {
            origin.current.first = committed.min(current.last);
            origin.replaced = None;
        }
    }

    /// Returns the ID of the latest topic in which the consumer has reached `offset`.
    pub fn topic_with(&self, partition: &TopicPartition, offset: i64) -> Option<Uuid> {
        let origins = self.0.lock();
        let origin = origins.get(partition)?;
        let mut spans = std::iter::once(origin.current).chain(origin.replaced);
        spans.find(|span| offset <= span.last).map(|span| span.topic_id)
    }

    /// Returns where a partition without a committed offset continues, if the topic with this ID
    /// has replaced one that the consumer was reading. That is the beginning, unless the application
    /// has tried to commit an offset: records that were only polled may not have been processed.
    pub fn start_in_successor(&self, partition: &TopicPartition, topic_id: Uuid) -> Option<i64> {
        let origins = self.0.lock();
        let is_other = |origin: &Origin| is_other_topic(origin.current.topic_id, topic_id);
        let first = TopicPartition::new(Arc::clone(&partition.topic), 0);
        let mut siblings =
            origins.range(first..).take_while(|(key, _)| key.topic == partition.topic);
        let is_successor = siblings.any(|(_, origin)| is_other(origin) || origin.is_successor);
        let own = origins.get(partition).filter(|own| !is_other(own) && own.replaced.is_none());
        is_successor.then(|| own.map_or(0, |own| own.current.first))
    }

    fn assigned_at(&self, partition: &TopicPartition) -> Option<Instant> {
        self.0.lock().get(partition).map(|origin| origin.assigned_at)
    }
}

/// A consumer's entry in the `Registry`, which lasts until it is dropped.
pub struct Registration {
    cluster: Cluster,
    group_id: String,
    origins: Arc<OffsetOrigins>,
}

/// The consumers of a process that have a `group.id`.
#[derive(Default)]
pub(crate) struct Registry(Mutex<Vec<Weak<Registration>>>);

impl Cluster {
    /// Makes a consumer's origins available to transactional producers.
    #[doc(hidden)]
    pub fn register_consumer(
        &self,
        group_id: String,
        origins: Arc<OffsetOrigins>,
    ) -> Arc<Registration> {
        let registration = Arc::new(Registration { cluster: self.clone(), group_id, origins });
        let mut consumers = self.consumers().0.lock();
        consumers.retain(|consumer| consumer.strong_count() > 0);
        consumers.push(Arc::downgrade(&registration));
        registration
    }

    /// Sets the missing topic IDs of a group's offsets. Each comes from the consumer in this
    /// process to which the partition was last assigned, if there is one.
    #[doc(hidden)]
    pub fn identify_offsets(&self, group_id: &str, offsets: &mut [TopicOffset]) {
        let image = self.metadata();
        let mut consumers: Vec<_> =
            self.consumers().0.lock().iter().filter_map(Weak::upgrade).collect();
        consumers.retain(|consumer| {
            consumer.group_id == group_id
                && consumer.cluster.metadata().cluster_id == image.cluster_id
        });
        for offset in offsets {
            let origins = consumers.iter().map(|consumer| &consumer.origins);
            if let Some(origins) = origins.max_by_key(|one| one.assigned_at(&offset.partition)) {
                origins.identify(offset);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::OffsetAndMetadata;

    const OLD: Uuid = Uuid::from_bytes([1; 16]);
    const NEW: Uuid = Uuid::from_bytes([2; 16]);

    fn key() -> TopicPartition {
        TopicPartition::new("t", 0)
    }

    fn commit(origins: &OffsetOrigins, offset: i64) -> Uuid {
        let offset = OffsetAndMetadata { offset, ..OffsetAndMetadata::default() };
        let mut offset = TopicOffset::from((key(), offset));
        origins.identify(&mut offset);
        offset.topic_id
    }

    /// The old topic was read up to 10 and committed up to 6. The new one was read up to `position`.
    fn recreated(position: i64) -> OffsetOrigins {
        let origins = OffsetOrigins::default();
        origins.record(&key(), OLD, 0);
        origins.record(&key(), OLD, 10);
        assert_eq!(commit(&origins, 6), OLD);
        assert_eq!(origins.record(&key(), NEW, 0), Some(OLD));
        origins.record(&key(), NEW, position);
        origins
    }

    #[test]
    fn offset_that_may_come_from_the_old_topic_is_attributed_to_it() {
        // position in the new topic, offset to commit, topic
        let cases =
            [(0, 10, OLD), (0, 3, OLD), (25, 10, OLD), (25, 6, OLD), (25, 3, NEW), (8, 8, NEW)];
        for (position, offset, topic_id) in cases {
            assert_eq!(commit(&recreated(position), offset), topic_id, "{offset} at {position}");
        }
    }

    #[test]
    fn first_commit_in_the_new_topic_ends_the_ambiguity() {
        let origins = recreated(25);
        assert_eq!([1, 7, 10].map(|offset| commit(&origins, offset)), [NEW; 3]);
    }

    #[test]
    fn seek_stays_in_the_topic_that_had_the_offset() {
        let origins = recreated(4);
        let topics = [3, 7, 11].map(|offset| origins.topic_with(&key(), offset));
        assert_eq!(topics, [Some(NEW), Some(OLD), None]);
    }

    #[test]
    fn all_partitions_of_a_successor_are_read_from_the_start() {
        let origins = OffsetOrigins::default();
        origins.record(&key(), OLD, 10);
        let sibling = TopicPartition::new("t", 1);
        assert_eq!(origins.start_in_successor(&key(), OLD), None);
        assert_eq!(origins.start_in_successor(&sibling, OLD), None);
        assert_eq!(origins.start_in_successor(&key(), NEW), Some(0));
        assert_eq!(origins.start_in_successor(&sibling, NEW), Some(0));
        assert_eq!(origins.start_in_successor(&TopicPartition::new("s", 0), NEW), None);
    }

    #[test]
    fn rebalance_before_the_first_commit_in_a_successor_skips_nothing() {
        let origins = recreated(4);
        let sibling = TopicPartition::new("t", 1);
        origins.record(&sibling, NEW, 0);
        origins.record(&sibling, NEW, 3);
        assert_eq!(origins.start_in_successor(&key(), NEW), Some(0));
        assert_eq!(origins.start_in_successor(&sibling, NEW), Some(0));
        // The brokers reject this commit.
        origins.record(&key(), NEW, 25);
        assert_eq!(commit(&origins, 2), NEW);
        assert_eq!(origins.start_in_successor(&key(), NEW), Some(2));
    }
}
