//! Lists the partitions that have objects under `snapshots/`. A single listing avoids requests for
//! all other partitions.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::MetadataImage;
use ottla_object_store::{ObjectStore, StoreError, list_all};
use ottla_tiered::PartitionId;
use ottla_wire::{TopicIdPartition, Uuid};

use crate::remote_storage::images::{SNAPSHOTS, SnapshotObject};

/// A snapshot directory that has pieces but no manifest.
#[derive(Debug)]
pub(super) struct LostManifest {
    pub key: String,
}

/// Whether each snapshot directory has a manifest, by topic ID and partition.
pub(super) struct SnapshotDirectories(BTreeMap<TopicIdPartition, bool>);

impl SnapshotDirectories {
    pub(super) async fn list(store: &dyn ObjectStore) -> Result<Self, StoreError> {
        let mut snapshot_dirs = BTreeMap::new();
        for object in list_all(store, SNAPSHOTS).await? {
            if let Some(object) = SnapshotObject::parse(&object.key) {
                let directory =
                    snapshot_dirs.entry(TopicIdPartition::new(object.topic_id, object.index));
                *directory.or_default() |= object.manifest.is_some();
            }
        }
        Ok(Self(snapshot_dirs))
    }

    /// Returns true if a partition has a manifest. A leader writes a manifest before its first
    /// piece, so pieces without a manifest are an error, reported as the directory's key.
    pub(super) fn has_manifest(&self, partition: &PartitionId) -> Result<bool, LostManifest> {
        let PartitionId { topic_id, partition, .. } = *partition;
        match self.0.get(&TopicIdPartition::new(topic_id, partition)) {
            Some(false) => Err(LostManifest { key: format!("{SNAPSHOTS}{topic_id}/{partition}/") }),
            listed => Ok(listed.is_some()),
        }
    }

    /// Returns the IDs of topics with partitions that are not in the image, because they were
    /// created after it or deleted shortly before it.
    pub(super) fn unknown_topics(&self, lost: &MetadataImage) -> Vec<String> {
        let unknown =
            self.0.keys().filter(|key| lost.partition(key.topic_id, key.partition).is_none());
        let ids: BTreeSet<Uuid> = unknown.map(|key| key.topic_id).collect();
        ids.iter().map(Uuid::to_string).collect()
    }
}
