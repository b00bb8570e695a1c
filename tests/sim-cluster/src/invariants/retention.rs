//! Tracks the log start offsets of topics that delete records without a request, and checks that
//! retention keeps at least `retention.bytes`.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;
use ottla_ids::LeaderEpoch;
use ottla_replicas::{Partition, ReplicaRole};
use ottla_wire::TopicIdPartition;

use super::{RunningNode, require};
use crate::scenario::{AdminOperation, Scenario};
use crate::{Violation, coverage};

#[derive(Default)]
pub struct Retention {
    expiring_topics: BTreeSet<String>,
    /// The `retention.bytes` of each untiered topic in which nothing else deletes records.
    retained_bytes: BTreeMap<String, u64>,
    /// The log start offset in the last sample of each leader, by epoch and process incarnation.
    leader_starts: BTreeMap<(TopicIdPartition, LeaderEpoch, u32), i64>,
    /// The highest log start offset that any replica has had.
    pub highest_starts: BTreeMap<TopicPartition, i64>,
}

impl Retention {
    pub fn new(scenario: &Scenario) -> Self {
        let compacted_topics = scenario.compacted_topics();
        let retained_bytes = scenario.topics.iter().enumerate().filter_map(|(index, spec)| {
            let bytes = spec.setting("retention.bytes")?.parse().expect("a valid size");
            let has_other_deletions = spec.enables("remote.storage.enable")
                || compacted_topics.contains(&spec.name)
                || scenario.has_operation(|operation| match *operation {
                    AdminOperation::DeleteRecords { topic, .. }
                    | AdminOperation::SetTiering { topic, .. } => topic == index,
                    _ => false,
                });
            (!has_other_deletions).then(|| (spec.name.clone(), bytes))
        });
        Self {
            expiring_topics: scenario.expiring_topics(),
            retained_bytes: retained_bytes.collect(),
            ..Self::default()
        }
    }

    /// Must run in every tick, so that clients never see a higher log start offset first.
    pub fn sample(&mut self, nodes: &[RunningNode]) -> Result<(), Violation> {
        if self.expiring_topics.is_empty() {
            return Ok(());
        }
        for node in nodes {
            for replica in node.inspector.replicas() {
                if self.expiring_topics.contains::<str>(replica.topic()) {
                    self.sample_replica(node, &replica)?;
                }
            }
        }
        Ok(())
    }

    fn sample_replica(&mut self, node: &RunningNode, replica: &Partition) -> Result<(), Violation> {
        let Some(status) = replica.status() else { return Ok(()) };
        let topic: &str = replica.topic();
        let start = status.offsets.log_start;
        let partition = TopicPartition::new(topic, replica.index());
        let highest = self.highest_starts.entry(partition.clone()).or_default();
        *highest = start.max(*highest);

        if status.role != ReplicaRole::Leader {
            return Ok(());
        }
        let id = TopicIdPartition::new(replica.topic_id(), replica.index());
        let last = self.leader_starts.insert((id, status.leader_epoch, node.incarnation), start);
        if last.is_some_and(|last| last < start)
            && let Some(&retained) = self.retained_bytes.get(topic)
            && let Some(size) = replica.with_log(|log| log.size())
        {
            coverage::hit("retention");
            require!(
                size >= retained,
                "bounded retention",
                "{partition} has {size} of {retained} bytes left on node {}",
                node.id
            );
        }
        Ok(())
    }
}
