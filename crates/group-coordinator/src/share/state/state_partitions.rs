//! The lifecycle of a share group's partition state, which the share coordinators store.
//!
//! A partition is assigned to members only after its state is initialized. A topic stays in
//! `deleting` until the share coordinators have deleted the state of all its partitions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};
use ottla_wire::messages::ShareGroupStatePartitionMetadataValue;
use ottla_wire::messages::share_group_state_partition_metadata_value::{
    TopicInfo, TopicPartitionsInfo,
};
use ottla_wire::{TopicPartition, Uuid};

use super::mirrored_topics::MirroredTopics;

/// A topic's partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::share) struct TopicState {
    pub(in crate::share) name: String,
    pub(in crate::share) partitions: BTreeSet<i32>,
}

type Topics = BTreeMap<Uuid, TopicState>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::share) struct StatePartitions {
    pub(in crate::share) initializing: Topics,
    pub(in crate::share) initialized: Topics,
    /// Names of topics whose state is being deleted.
    pub(in crate::share) deleting: BTreeMap<Uuid, String>,
    /// Names under which the group expects a new topic, until that topic has state.
    pub(in crate::share) awaited: BTreeSet<String>,
    pub(in crate::share) mirrored: MirroredTopics,
}

/// The tagged field for [`StatePartitions::awaited`], which Apache Kafka ignores.
struct AwaitedTopics(BTreeSet<String>);

impl Addition for AwaitedTopics {
    const TAG: u32 = 0x4f74;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.unsigned_varint(self.0.len() as u32);
        self.0.iter().try_for_each(|name| writer.string(true, name))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = reader.unsigned_varint()?;
        (0..count).map(|_| reader.string(true)).collect::<Result<_, _>>().map(Self)
    }
}

impl StatePartitions {
    pub(super) fn read(value: &ShareGroupStatePartitionMetadataValue) -> Self {
        let deleting = value.deleting_topics.iter();
        let awaited = AwaitedTopics::find(&value.unknown_tagged_fields).ok().flatten();
        let mirrored = MirroredTopics::find(&value.unknown_tagged_fields).ok().flatten();
        Self {
            initializing: read_topics(&value.initializing_topics),
            initialized: read_topics(&value.initialized_topics),
            deleting: deleting.map(|topic| (topic.topic_id, topic.topic_name.clone())).collect(),
            awaited: awaited.map(|AwaitedTopics(names)| names).unwrap_or_default(),
            mirrored: mirrored.unwrap_or_default(),
        }
    }

    pub(in crate::share) fn record(&self) -> ShareGroupStatePartitionMetadataValue {
        let deleting = self.deleting.iter().map(|(topic_id, name)| TopicInfo {
            topic_id: *topic_id,
            topic_name: name.clone(),
            ..TopicInfo::default()
        });
        let awaited = (!self.awaited.is_empty())
            .then(|| AwaitedTopics(self.awaited.clone()).field().expect("topic names are short"));
        let mirrored = (!self.mirrored.0.is_empty())
            .then(|| self.mirrored.field().expect("the field has no strings"));
        ShareGroupStatePartitionMetadataValue {
            initializing_topics: write_topics(&self.initializing),
            initialized_topics: write_topics(&self.initialized),
            deleting_topics: deleting.collect(),
            unknown_tagged_fields: awaited.into_iter().chain(mirrored).collect(),
        }
    }

    /// Marks partitions as initializing and removes their topic from `deleting`.
    pub(in crate::share) fn begin(&mut self, topic_id: Uuid, added: TopicState) {
        self.deleting.remove(&topic_id);
        add(&mut self.initializing, topic_id, added);
    }

    /// Marks a partition as initializing, and withholds it from members even if it has state.
    pub(in crate::share) fn reinitialize(&mut self, topic_id: Uuid, partition: &TopicPartition) {
        if let Some(topic) = self.initialized.get_mut(&topic_id) {
            topic.partitions.remove(&partition.partition);
            if topic.partitions.is_empty() {
                self.initialized.remove(&topic_id);
            }
        }
        let partitions = BTreeSet::from([partition.partition]);
        self.begin(topic_id, TopicState { name: partition.topic.to_string(), partitions });
    }

    /// Moves partitions from `initializing` to `initialized`. Any others are ignored, because their
    /// state may have been deleted since.
    pub(in crate::share) fn complete(&mut self, topic_id: Uuid, completed: &BTreeSet<i32>) {
        let Some(topic) = self.initializing.get_mut(&topic_id) else { return };
        let is_completed = |partition: &i32| completed.contains(partition);
        let partitions: BTreeSet<i32> = topic.partitions.extract_if(.., is_completed).collect();
        if !partitions.is_empty() {
            let name = topic.name.clone();
            self.awaited.remove(&name);
            add(&mut self.initialized, topic_id, TopicState { name, partitions });
        }
        if topic.partitions.is_empty() {
            self.initializing.remove(&topic_id);
        }
    }

    pub(in crate::share) fn is_initialized(&self, topic_id: Uuid, partition: i32) -> bool {
        self.initialized.get(&topic_id).is_some_and(|topic| topic.partitions.contains(&partition))
    }

    /// Removes a topic. Returns true if it was present.
    pub(in crate::share) fn forget(&mut self, topic_id: Uuid) -> bool {
        self.mirrored.0.remove(&topic_id);
        let is_known = [
            self.initializing.remove(&topic_id).is_some(),
            self.initialized.remove(&topic_id).is_some(),
            self.deleting.remove(&topic_id).is_some(),
        ];
        is_known.contains(&true)
    }

    /// Removes a topic that was deleted from the cluster. If the group was consuming it, the group
    /// awaits the next topic with that name.
    pub(in crate::share) fn forget_deleted(&mut self, topic_id: Uuid) {
        let topic = self.initialized.get(&topic_id).or_else(|| self.initializing.get(&topic_id));
        self.awaited.extend(topic.map(|topic| topic.name.clone()));
        self.forget(topic_id);
    }

    /// Returns true if the group has state for an earlier topic with this name.
    pub(in crate::share) fn has_predecessor(&self, topic_id: Uuid, name: &str) -> bool {
        let mut topics = self.initialized.iter().chain(&self.initializing);
        topics.any(|(id, topic)| *id != topic_id && topic.name == name)
    }

    /// Returns all topics that have or may have state.
    pub(in crate::share) fn topics(&self) -> BTreeSet<Uuid> {
        let topics = self.initializing.keys().chain(self.initialized.keys());
        topics.chain(self.deleting.keys()).copied().collect()
    }
}

fn add(topics: &mut Topics, topic_id: Uuid, added: TopicState) {
    let topic = topics.entry(topic_id).or_default();
    topic.name = added.name;
    topic.partitions.extend(added.partitions);
}

fn read_topics(topics: &[TopicPartitionsInfo]) -> Topics {
    let topics = topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().copied().collect();
        (topic.topic_id, TopicState { name: topic.topic_name.clone(), partitions })
    });
    topics.collect()
}

fn write_topics(topics: &Topics) -> Vec<TopicPartitionsInfo> {
    let topics = topics.iter().map(|(topic_id, topic)| TopicPartitionsInfo {
        topic_id: *topic_id,
        topic_name: topic.name.clone(),
        partitions: topic.partitions.iter().copied().collect(),
        ..TopicPartitionsInfo::default()
    });
    topics.collect()
}
