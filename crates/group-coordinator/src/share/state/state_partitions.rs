//! The lifecycle of a share group's partition state, which the share coordinators store.
//!
//! A partition is assigned to members only after its state is initialized. A topic stays in
//! `deleting` until the share coordinators have deleted the state of all its partitions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::Uuid;
use ottla_wire::messages::ShareGroupStatePartitionMetadataValue;
use ottla_wire::messages::share_group_state_partition_metadata_value::{
    TopicInfo, TopicPartitionsInfo,
};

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
}

impl StatePartitions {
    pub(super) fn read(value: &ShareGroupStatePartitionMetadataValue) -> Self {
        let deleting = value.deleting_topics.iter();
        Self {
            initializing: read_topics(&value.initializing_topics),
            initialized: read_topics(&value.initialized_topics),
            deleting: deleting.map(|topic| (topic.topic_id, topic.topic_name.clone())).collect(),
        }
    }

    pub(in crate::share) fn record(&self) -> ShareGroupStatePartitionMetadataValue {
        let deleting = self.deleting.iter().map(|(topic_id, name)| TopicInfo {
            topic_id: *topic_id,
            topic_name: name.clone(),
            ..TopicInfo::default()
        });
        ShareGroupStatePartitionMetadataValue {
            initializing_topics: write_topics(&self.initializing),
            initialized_topics: write_topics(&self.initialized),
            deleting_topics: deleting.collect(),
            ..ShareGroupStatePartitionMetadataValue::default()
        }
    }

    /// Marks partitions as initializing and removes their topic from `deleting`.
    pub(in crate::share) fn begin(&mut self, topic_id: Uuid, added: TopicState) {
        self.deleting.remove(&topic_id);
        add(&mut self.initializing, topic_id, added);
    }

    /// Moves partitions from `initializing` to `initialized`. Any others are ignored, because their
    /// state may have been deleted since.
    pub(in crate::share) fn complete(&mut self, topic_id: Uuid, completed: &BTreeSet<i32>) {
        let Some(topic) = self.initializing.get_mut(&topic_id) else { return };
        let is_completed = |partition: &i32| completed.contains(partition);
        let partitions: BTreeSet<i32> = topic.partitions.extract_if(.., is_completed).collect();
        if !partitions.is_empty() {
            let name = topic.name.clone();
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
        let is_known = [
            self.initializing.remove(&topic_id).is_some(),
            self.initialized.remove(&topic_id).is_some(),
            self.deleting.remove(&topic_id).is_some(),
        ];
        is_known.contains(&true)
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
