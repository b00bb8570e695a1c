//! Disabling tiering deletes only the records that some replica does not have on its disk.
//!
//! Clients cannot know which records those are, so the history trusts the replicas. Here, the
//! limit is fixed once every replica has applied the change.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::{MetadataImage, PartitionImage};
use ottla_wire::TopicIdPartition;

use super::recovery::{self, Statuses};
use super::{RunningNode, require};
use crate::exemptions::Exemption;
use crate::scenario::{Action, AdminOperation, MembershipChange, NodeFault, Scenario};
use crate::{Violation, trace};

/// The time after a fault within which it may still cause a failover.
const FAILOVER_DELAY_MAX: Duration = Duration::from_secs(4);

#[derive(Default)]
pub struct ExpiryBound {
    /// The topics in which only disabling tiering deletes records.
    topics: Vec<String>,
    /// The highest log start offset that each partition may have.
    limits: BTreeMap<TopicIdPartition, i64>,
    suspended_until: Duration,
}

impl ExpiryBound {
    pub fn new(scenario: &Scenario) -> Self {
        let topics = scenario.topics.iter().enumerate().filter(|&(index, spec)| {
            let changes_tiering = scenario.has_operation(|operation| {
                matches!(*operation, AdminOperation::SetTiering { topic, .. } if topic == index)
            });
            let deletes_records = scenario.has_operation(|operation| {
                matches!(*operation, AdminOperation::DeleteRecords { topic, .. } if topic == index)
            });
            changes_tiering && !deletes_records && !spec.has_retention
        });
        Self { topics: topics.map(|(_, spec)| spec.name.clone()).collect(), ..Self::default() }
    }

    /// Suspends the check for any fault except a clean shutdown.
    pub fn observe(&mut self, action: &Action) {
        let duration = match *action {
            Action::Membership(MembershipChange::Die { .. }) => Duration::ZERO,
            Action::Admin(_)
            | Action::Membership(_)
            | Action::PauseWrites { .. }
            | Action::Node { fault: NodeFault::Stop, .. } => return,
            Action::Node { duration, .. } | Action::Bucket { duration, .. } => duration,
        };
        let until = trace::now() + duration + FAILOVER_DELAY_MAX;
        self.suspended_until = self.suspended_until.max(until);
        Exemption::FaultWhileTieringEnds.applies_if(!self.limits.is_empty());
        self.limits.clear();
    }

    /// `image` is the newest metadata on any of the nodes.
    pub fn check(&mut self, image: &MetadataImage, nodes: &[RunningNode]) -> Result<(), Violation> {
        if trace::now() < self.suspended_until {
            return Ok(());
        }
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
