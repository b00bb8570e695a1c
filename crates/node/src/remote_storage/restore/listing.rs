//! The partitions that have objects below `snapshots/`. One listing saves the requests for all others.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::MetadataImage;
use ottla_object_store::{ObjectStore, StoreError, list_all};
use ottla_remote_log::PartitionId;
use ottla_wire::Uuid;

use crate::remote_storage::images::{SNAPSHOTS, SnapshotObject};

/// True for a folder with a manifest, by topic id and partition.
pub(super) struct SnapshotFolders(BTreeMap<(Uuid, i32), bool>);

impl SnapshotFolders {
    pub(super) async fn list(store: &dyn ObjectStore) -> Result<Self, StoreError> {
        let mut folders = BTreeMap::new();
        for object in list_all(store, SNAPSHOTS).await? {
            if let Some(object) = SnapshotObject::parse(&object.key) {
                let folder = folders.entry((object.topic_id, object.index));
                *folder.or_default() |= object.manifest.is_some();
            }
        }
        Ok(Self(folders))
    }

    /// True if a partition has a manifest. The error is the key of a folder that has lost it: a leader writes one before
    /// its first piece.
    pub(super) fn has_manifest(&self, partition: &PartitionId) -> Result<bool, String> {
        let PartitionId { topic_id, partition, .. } = *partition;
        match self.0.get(&(topic_id, partition)) {
            Some(false) => Err(format!("{SNAPSHOTS}{topic_id}/{partition}/")),
            listed => Ok(listed.is_some()),
        }
    }

    /// Topic ids with partitions that are not in the image: created after it, or deleted shortly before.
    pub(super) fn unknown_topics(&self, lost: &MetadataImage) -> Vec<String> {
        let unknown = self.0.keys().filter(|(id, index)| lost.partition(*id, *index).is_none());
        let ids: BTreeSet<Uuid> = unknown.map(|(id, _)| *id).collect();
        ids.iter().map(Uuid::to_string).collect()
    }
}
