//! The diskless partitions that the controller has moved to this broker in a failover.
//!
//! The controller does this only after reading the partition's claim in object storage. If this
//! broker then finds no claim, it must not serve the partition as empty. In the metadata, such a
//! failover appears as a single change that makes a broker both a replica and the recovering
//! leader. A partition that has never been served is exempt, because it fails over without a claim.

use std::collections::BTreeSet;

use ottla_ids::NodeId;
use ottla_metadata::{LeaderRecovery, MetadataImage, PartitionImage};
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;

/// Failovers to this broker that are still in progress.
#[derive(Debug, Default)]
pub(crate) struct Failovers(Mutex<BTreeSet<TopicIdPartition>>);

impl Failovers {
    /// Adds the failovers that happened between two images, and removes those that have ended.
    pub fn update(&self, broker_id: NodeId, before: &MetadataImage, after: &MetadataImage) {
        let is_recovering_here = |partition: &PartitionImage| {
            partition.leader_recovery == LeaderRecovery::Recovering
                && partition.replicas.contains(&broker_id)
        };
        let mut pending = self.0.lock();
        pending.retain(|key| {
            after.partition(key.topic_id, key.partition).is_some_and(is_recovering_here)
        });
        for topic in after.diskless_topics() {
            for (index, partition) in &topic.partitions {
                if partition.leader == broker_id
                    && is_recovering_here(partition)
                    && !partition.awaits_first_claim()
                    && let Some(earlier) = before.partition(topic.id, *index)
                    && !earlier.replicas.contains(&broker_id)
                {
                    pending.insert(TopicIdPartition::new(topic.id, *index));
                }
            }
        }
    }

    pub fn contains(&self, partition: TopicIdPartition) -> bool {
        self.0.lock().contains(&partition)
    }
}
