//! Disabling tiering deletes only the records that some replica does not have on its disk.
//!
//! Clients cannot know which records those are, so the history trusts the replicas. Here, the
//! limit is fixed once every replica has applied the change.

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_metadata::{MetadataImage, PartitionImage};
use ottla_wire::TopicIdPartition;

use super::recovery::{self, Statuses};
use super::{RunningNode, require};
use crate::Violation;
use crate::scenario::{AdminOperation, Scenario};

#[derive(Default)]
pub struct ExpiryBound {
    /// The topics in which only disabling tiering deletes records.
    topics: Vec<String>,
    /// The highest log start offset that each partition may have.
    limits: BTreeMap<TopicIdPartition, i64>,
}

impl ExpiryBound {
    pub fn new(scenario: &Scenario) -> Self {
        let topics = scenario.topics.iter().enumerate().filter(|&(index, spec)| {
            let changes_tiering = scenario.has_operation(|operation| {
                matches!(*operation, AdminOperation::SetTiering { topic, .. } if topic == index)
            });
            let deletes_records = scenario.trimmed_topics().contains(&spec.name);
            let may_lose_records = scenario.permits_loss
                && scenario.always_diskless_topics().all(|topic| topic.name != spec.name);
            changes_tiering && !may_lose_records && !deletes_records && !spec.has_retention
        });
        Self { topics: topics.map(|(_, spec)| spec.name.clone()).collect(), ..Self::default() }
    }

    /// `image` is the newest metadata on any of the nodes.
    pub fn check(&mut self, image: &MetadataImage, nodes: &[RunningNode]) -> Result<(), Violation> {
        for topic in self.topics.iter().filter_map(|name| image.topics.by_name(name)) {
            for (index, metadata) in &topic.partitions {
                let key = TopicIdPartition::new(topic.id, *index);
                let Some(replicas) = untiered_replicas(key, nodes) else {
                    self.limits.remove(&key);
                    continue;
                };
                let Some(start) = highest_log_start(metadata, &replicas) else { continue };
                let limit = *self.limits.entry(key).or_insert(start);
                require!(
                    start <= limit,
                    "bounded expiry",
                    "{}-{index} starts at offset {start}, but started at {limit} after tiering was \
                     disabled",
                    topic.name
                );
            }
        }
        Ok(())
    }
}

/// Returns the online replicas, or `None` if any of them is tiered.
fn untiered_replicas(key: TopicIdPartition, nodes: &[RunningNode]) -> Option<Statuses> {
    let mut replicas = Statuses::new();
    for node in nodes {
        if let Some((_, replica, status)) = node.online_replicas().find(|(id, ..)| *id == key) {
            if replica.with_log(|log| log.tiering().is_some())? {
                return None;
            }
            replicas.insert(NodeId(node.id), status);
        }
    }
    Some(replicas)
}

/// Returns `None` unless all replicas are in sync.
fn highest_log_start(metadata: &PartitionImage, replicas: &Statuses) -> Option<i64> {
    recovery::check_in_sync(metadata, replicas).ok()?;
    replicas.values().map(|status| status.offsets.log_start).max()
}
