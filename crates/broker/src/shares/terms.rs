//! Tracks the leader epoch and the time at which this broker became the leader of each partition.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::{Changes, MetadataImage};
use ottla_wire::TopicIdPartition;
use tokio::time::Instant;

/// Maximum number of groups tracked per term.
const LOADED_GROUPS_MAX: usize = 1_000;

/// The current term of each partition that this broker leads. Leader epoch 0 has no predecessor, and is left out.
#[derive(Debug, Default)]
pub(super) struct Terms(HashMap<TopicIdPartition, Term>);

/// A single leader epoch for a partition.
#[derive(Debug)]
pub(super) struct Term {
    leader_epoch: LeaderEpoch,
    pub since: Instant,
    /// The groups that have loaded the partition in this term.
    loaded: HashSet<Arc<str>>,
}

impl Term {
    pub fn add_load(&mut self, group_id: &Arc<str>) {
        if self.loaded.len() < LOADED_GROUPS_MAX {
            self.loaded.insert(Arc::clone(group_id));
        }
    }

    /// Returns false if the group has definitely not loaded the partition in this term.
    pub fn may_have_loaded(&self, group_id: &str) -> bool {
        self.loaded.len() >= LOADED_GROUPS_MAX || self.loaded.contains(group_id)
    }
}

impl Terms {
    /// Applies a metadata change.
    pub fn update(&mut self, node_id: NodeId, changes: &Changes, image: &MetadataImage) {
        for (topic_id, change) in &changes.topics {
            let topic = image.topics.by_id(*topic_id);
            for index in &change.partitions {
                let id = TopicIdPartition::new(*topic_id, *index);
                match topic.and_then(|topic| topic.partition(*index)) {
                    Some(partition)
                        if partition.leader == node_id
                            && partition.leader_epoch > LeaderEpoch(0) =>
                    {
                        self.term(id, partition.leader_epoch);
                    }
                    _ => {
                        self.0.remove(&id);
                    }
                }
            }
        }
    }

    /// Returns a partition's latest term, starting a new term now if `leader_epoch` is newer.
    pub fn term(&mut self, id: TopicIdPartition, leader_epoch: LeaderEpoch) -> &mut Term {
        let begin = || Term { leader_epoch, since: Instant::now(), loaded: HashSet::new() };
        let term = self.0.entry(id).or_insert_with(begin);
        if term.leader_epoch < leader_epoch {
            *term = begin();
        }
        term
    }
}
