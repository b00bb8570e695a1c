//! The leaders that wrote the newest snapshots, for comparison with the cluster's metadata.
use std::collections::BTreeSet;

use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_ids::{BrokerEpoch, LeaderEpoch};
use ottla_wire::{TopicIdPartition, Uuid};

use super::LatestManifest;
use crate::error::Result;
use crate::keys::{SNAPSHOTS_PREFIX, SnapshotName};
use crate::storage::{LogStore, REQUESTS_MAX};

/// The writer of a partition's latest manifest. A leader cannot write if it has a lower leader
/// epoch, or the same leader epoch and a lower broker epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredLeader {
    pub topic_id: Uuid,
    pub partition: i32,
    pub leader_epoch: LeaderEpoch,
    pub broker_epoch: BrokerEpoch,
}

impl LogStore {
    /// Reads the latest manifest of every partition in the topics that `is_match` accepts. Skips
    /// corrupt manifests and manifests from other clusters.
    ///
    /// # Errors
    /// Fails if an object storage request fails.
    pub async fn stored_leaders(
        &self,
        is_match: impl Fn(Uuid) -> bool,
    ) -> Result<Vec<StoredLeader>> {
        let objects = self.list(SNAPSHOTS_PREFIX).await?;
        let mut keys: BTreeSet<TopicIdPartition> =
            objects.iter().filter_map(|object| Some(SnapshotName::parse(&object.key)?.0)).collect();
        keys.retain(|key| is_match(key.topic_id));
        let reads: Vec<_> = keys.into_iter().map(|key| self.stored_leader(key)).collect();
        let leaders: Vec<_> = stream::iter(reads).buffered(REQUESTS_MAX).try_collect().await?;
        Ok(leaders.into_iter().flatten().collect())
    }

    async fn stored_leader(&self, key: TopicIdPartition) -> Result<Option<StoredLeader>> {
        let LatestManifest::Valid(manifest) = self.latest_manifest(key).await? else {
            return Ok(None);
        };
        Ok((manifest.cluster_id == self.parts.cluster_id).then_some(StoredLeader {
            topic_id: key.topic_id,
            partition: key.partition,
            leader_epoch: manifest.fencing_token.leader_epoch,
            broker_epoch: manifest.fencing_token.broker_epoch,
        }))
    }
}
