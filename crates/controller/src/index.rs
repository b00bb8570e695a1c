//! Secondary indexes for partition and topic lookups that would be slow on the image.
//!
//! They are updated with every record and rebuilt from the image after loading.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_metadata::{MetadataImage, NO_LEADER, PartitionImage, TopicImage};
use ottla_wire::{TopicIdPartition, Uuid};

/// Partitions by broker, directory and state, and topics by normalized name.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PartitionIndex {
    /// Partitions by ISR member. Leaderless partitions are listed under `NO_LEADER` in `led`.
    in_sync: BTreeMap<NodeId, BTreeSet<TopicIdPartition>>,
    /// Leaderless partitions with a single ISR member, keyed by that broker. They are not in
    /// `in_sync`.
    waiting_for: BTreeMap<NodeId, BTreeSet<TopicIdPartition>>,
    eligible: BTreeMap<NodeId, BTreeSet<TopicIdPartition>>,
    led: BTreeMap<NodeId, BTreeSet<TopicIdPartition>>,
    in_directory: BTreeMap<Uuid, BTreeSet<TopicIdPartition>>,
    /// Partitions whose leader is not the preferred one.
    imbalanced: BTreeSet<TopicIdPartition>,
    pub reassigning: BTreeSet<TopicIdPartition>,
    /// Topics with `.` or `_` in their names, keyed by the name with every `.` replaced by `_`.
    collisions: BTreeMap<String, BTreeSet<Arc<str>>>,
}

impl PartitionIndex {
    pub fn from_image(image: &MetadataImage) -> Self {
        let mut index = Self::default();
        for topic in image.topics.iter() {
            index.add_topic(&topic.name);
            for (partition, state) in &topic.partitions {
                index.update_partition(
                    TopicIdPartition::new(topic.id, *partition),
                    None,
                    Some(state),
                );
            }
        }
        index
    }

    pub fn add_topic(&mut self, name: &Arc<str>) {
        if let Some(unified) = collision_name(name) {
            self.collisions.entry(unified).or_default().insert(name.clone());
        }
    }

    pub fn remove_topic(&mut self, topic: &TopicImage) {
        if let Some(unified) = collision_name(&topic.name)
            && let Some(names) = self.collisions.get_mut(&unified)
        {
            names.remove(&topic.name);
            if names.is_empty() {
                self.collisions.remove(&unified);
            }
        }
        for (partition, state) in &topic.partitions {
            self.update_partition(TopicIdPartition::new(topic.id, *partition), Some(state), None);
        }
    }

    /// Updates the indexes for a partition that changed from `old` to `new`.
    pub fn update_partition(
        &mut self,
        key: TopicIdPartition,
        old: Option<&PartitionImage>,
        new: Option<&PartitionImage>,
    ) {
        if let Some(old) = old {
            let in_sync = self.in_sync_sets(old);
            for broker in &old.isr {
                remove(in_sync, broker, key);
            }
            for broker in &old.elr {
                remove(&mut self.eligible, broker, key);
            }
            for directory in &old.directories {
                remove(&mut self.in_directory, directory, key);
            }
            remove(&mut self.led, &old.leader, key);
            self.imbalanced.remove(&key);
            self.reassigning.remove(&key);
        }
        let Some(new) = new else { return };
        let in_sync = self.in_sync_sets(new);
        for broker in &new.isr {
            in_sync.entry(*broker).or_default().insert(key);
        }
        for broker in &new.elr {
            self.eligible.entry(*broker).or_default().insert(key);
        }
        for directory in &new.directories {
            self.in_directory.entry(*directory).or_default().insert(key);
        }
        self.led.entry(new.leader).or_default().insert(key);
        if new.leader != new.preferred_leader() {
            self.imbalanced.insert(key);
        }
        if new.is_reassigning() {
            self.reassigning.insert(key);
        }
    }

    fn in_sync_sets(
        &mut self,
        partition: &PartitionImage,
    ) -> &mut BTreeMap<NodeId, BTreeSet<TopicIdPartition>> {
        let is_waiting = !partition.has_leader() && partition.isr.len() == 1;
        if is_waiting { &mut self.waiting_for } else { &mut self.in_sync }
    }

    /// Returns the partitions whose ISR includes the broker.
    pub fn in_sync(&self, broker: NodeId) -> impl Iterator<Item = TopicIdPartition> {
        self.served_in_sync(broker).chain(self.waiting_for(broker))
    }

    /// Like `in_sync`, but excludes leaderless partitions that are waiting for this broker.
    pub fn served_in_sync(&self, broker: NodeId) -> impl Iterator<Item = TopicIdPartition> {
        members(&self.in_sync, broker)
    }

    /// Returns the leaderless partitions whose only ISR member is this broker.
    pub fn waiting_for(&self, broker: NodeId) -> impl Iterator<Item = TopicIdPartition> {
        members(&self.waiting_for, broker)
    }

    /// Returns the partitions not led by their preferred replica, resuming past `after`.
    pub fn imbalanced(
        &self,
        after: Option<TopicIdPartition>,
    ) -> impl Iterator<Item = TopicIdPartition> {
        following(&self.imbalanced, after)
    }

    /// Returns the leaderless partitions, resuming past `after`.
    pub fn leaderless(
        &self,
        after: Option<TopicIdPartition>,
    ) -> impl Iterator<Item = TopicIdPartition> {
        self.led.get(&NO_LEADER).into_iter().flat_map(move |set| following(set, after))
    }

    /// Returns the partitions whose eligible leader replicas include the broker.
    pub fn eligible(&self, broker: NodeId) -> impl Iterator<Item = TopicIdPartition> {
        members(&self.eligible, broker)
    }

    /// Returns the partitions that the broker leads, or the leaderless partitions for `NO_LEADER`.
    pub fn led_by(&self, broker: NodeId) -> impl Iterator<Item = TopicIdPartition> {
        members(&self.led, broker)
    }

    /// Returns the partitions with a replica in the directory.
    pub fn in_directory(&self, directory: Uuid) -> impl Iterator<Item = TopicIdPartition> {
        members(&self.in_directory, directory)
    }

    /// Returns a topic that would collide with `name` in metric names.
    pub fn collides_with(&self, name: &str) -> Option<&Arc<str>> {
        self.collisions.get(&collision_name(name)?)?.first()
    }
}

/// Replaces every `.` with `_`. Returns `None` if the name contains neither character.
fn collision_name(name: &str) -> Option<String> {
    name.contains(['.', '_']).then(|| name.replace('.', "_"))
}

fn following(
    set: &BTreeSet<TopicIdPartition>,
    after: Option<TopicIdPartition>,
) -> impl Iterator<Item = TopicIdPartition> {
    set.range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)).copied()
}

fn members<K: Ord>(
    sets: &BTreeMap<K, BTreeSet<TopicIdPartition>>,
    resource: K,
) -> impl Iterator<Item = TopicIdPartition> {
    sets.get(&resource).into_iter().flatten().copied()
}

fn remove<K: Ord>(
    sets: &mut BTreeMap<K, BTreeSet<TopicIdPartition>>,
    from: &K,
    key: TopicIdPartition,
) {
    if let Some(set) = sets.get_mut(from) {
        set.remove(&key);
        if set.is_empty() {
            sets.remove(from);
        }
    }
}
