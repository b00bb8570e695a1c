//! The chain of a partition's numbered manifests. The manifest with the highest number is current.
//!
//! A writer reads manifest N and commits N + 1 with a conditional write, so only one of several
//! competing writers succeeds. Replaced manifests are deleted, however, which lets a slow writer
//! succeed at an obsolete number. A commit therefore lists the manifests afterward and succeeds
//! only if its number is the highest.
use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_wire::TopicIdPartition;

use super::{Manifest, Piece};
use crate::error::{Error, Result};
use crate::format::FormatError;
use crate::hedging::hedged;
use crate::keys::{
    SnapshotName, manifest_key, manifest_prefix, partition_path, piece_key, piece_prefix,
};
use crate::storage::{ATTEMPTS_MAX, LogStore};

/// The latest manifest in a chain.
#[derive(Clone, Debug)]
pub(crate) enum LatestManifest {
    None,
    Valid(Arc<Manifest>),
    Invalid { number: u64, cause: FormatError },
}

impl LatestManifest {
    /// Returns the manifest number, or 0 if there is no manifest.
    pub(crate) fn number(&self) -> u64 {
        match self {
            Self::None => 0,
            Self::Valid(manifest) => manifest.number,
            Self::Invalid { number, .. } => *number,
        }
    }

    /// Returns the manifest unless it is corrupt or a placeholder.
    pub(crate) fn snapshot(&self) -> Option<&Arc<Manifest>> {
        match self {
            Self::Valid(manifest) if manifest.has_log => Some(manifest),
            _ => None,
        }
    }
}

impl LogStore {
    pub(crate) async fn latest_manifest(
        &self,
        partition: TopicIdPartition,
    ) -> Result<LatestManifest> {
        for _ in 0..ATTEMPTS_MAX {
            let mut number = self.latest_manifest_number(partition).await?;
            if number == 0 {
                // List again, because a directory listing can miss both a manifest and its
                // concurrent replacement.
                number = self.latest_manifest_number(partition).await?;
            }
            if number == 0 {
                return Ok(LatestManifest::None);
            }
            if let Some(latest) = self.manifest(partition, number).await? {
                return Ok(latest);
            }
        }
        Err(Error::Conflict)
    }

    /// Reads the latest manifest. Returns `None` if it is missing or a placeholder.
    pub(crate) async fn latest_snapshot(
        &self,
        partition: TopicIdPartition,
    ) -> Result<Option<Arc<Manifest>>> {
        match self.latest_manifest(partition).await? {
            LatestManifest::Invalid { number, cause } => {
                Err(self.format_error(&manifest_key(partition, number), cause))
            }
            latest => Ok(latest.snapshot().cloned()),
        }
    }

    /// Reads manifest `number`. Returns `None` if it has been deleted.
    pub(crate) async fn manifest(
        &self,
        partition: TopicIdPartition,
        number: u64,
    ) -> Result<Option<LatestManifest>> {
        let key = manifest_key(partition, number);
        let bytes = hedged(0, || self.get(&key)).await?;
        Ok(bytes.map(|bytes| match Manifest::decode(&bytes) {
            Ok(manifest) if manifest.number == number => LatestManifest::Valid(Arc::new(manifest)),
            Ok(_) => LatestManifest::Invalid {
                number,
                cause: FormatError::Corrupt("it was renamed".to_owned()),
            },
            Err(cause) => LatestManifest::Invalid { number, cause },
        }))
    }

    /// Returns the highest manifest number, or 0 if there is no manifest.
    pub(crate) async fn latest_manifest_number(&self, partition: TopicIdPartition) -> Result<u64> {
        let prefix = manifest_prefix(partition);
        let listed = hedged(0, || self.list(&prefix)).await?;
        let numbers = listed.iter().filter_map(|object| match SnapshotName::parse(&object.key)? {
            (_, SnapshotName::Manifest(number)) => Some(number),
            (_, SnapshotName::Piece(_)) => None,
        });
        Ok(numbers.max().unwrap_or(0))
    }

    /// Confirms that a partition without a manifest never had one.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if a piece exists that was written after a manifest.
    pub(crate) async fn check_never_written(&self, partition: TopicIdPartition) -> Result<()> {
        let pieces = self.list(&piece_prefix(partition)).await?;
        let follows_manifest = |key: &str| matches!(SnapshotName::parse(key), Some((_, SnapshotName::Piece(id))) if id.number > 1);
        if pieces.iter().any(|piece| follows_manifest(&piece.key)) {
            let detail = "the partition has snapshot data, but its manifest is missing";
            return Err(self.unreadable(&manifest_prefix(partition), detail));
        }
        Ok(())
    }

    /// Drops a snapshot's pieces from the first that no longer exists, so that the next snapshot
    /// uploads their records again.
    pub(crate) async fn without_lost_pieces(
        &self,
        partition: TopicIdPartition,
        latest: LatestManifest,
    ) -> Result<LatestManifest> {
        let Some(manifest) = latest.snapshot().filter(|manifest| !manifest.pieces.is_empty())
        else {
            return Ok(latest);
        };
        let listed = self.list(&piece_prefix(partition)).await?;
        let present: BTreeSet<String> = listed.into_iter().map(|object| object.key).collect();
        let is_lost =
            |piece: &Piece| piece.bytes > 0 && !present.contains(&piece_key(partition, piece.id));
        let Some(first_lost) = manifest.pieces.iter().position(is_lost) else { return Ok(latest) };
        tracing::warn!(
            url = self.parts.store.url(&piece_key(partition, manifest.pieces[first_lost].id)),
            "an object of a snapshot is missing: uploading its records again from the local log"
        );
        let pieces = manifest.pieces[..first_lost].to_vec();
        Ok(LatestManifest::Valid(Arc::new(Manifest { pieces, ..Manifest::clone(manifest) })))
    }

    /// Commits a manifest as the latest, so that the writer of the next manifest must have read it.
    ///
    /// # Errors
    /// Returns [`Error::Conflict`] if another writer won. After any error, the manifest may still
    /// have been added to the chain.
    pub(crate) async fn commit(
        &self,
        partition: TopicIdPartition,
        manifest: &Manifest,
    ) -> Result<()> {
        let key = manifest_key(partition, manifest.number);
        let bytes = manifest.encode();
        let is_written = hedged(bytes.len(), || self.put_if_absent(&key, bytes.clone())).await?
            || self.get(&key).await?.is_some_and(|found| found == bytes);
        // The write also succeeds if a manifest with this number has already been replaced and
        // deleted.
        if is_written && self.latest_manifest_number(partition).await? == manifest.number {
            return Ok(());
        }
        Err(Error::Conflict)
    }

    /// Deletes the previous manifest and the pieces that only it needed. If this fails, a later
    /// sweep deletes them.
    pub(crate) async fn delete_replaced(
        &self,
        partition: TopicIdPartition,
        replaced: Option<&Manifest>,
        manifest: &Manifest,
    ) {
        let needed: BTreeSet<_> = manifest.objects().collect();
        let pieces = replaced
            .into_iter()
            .flat_map(Manifest::objects)
            .filter(|id| !needed.contains(id))
            .map(|id| piece_key(partition, id));
        let before = (manifest.number > 1).then(|| manifest_key(partition, manifest.number - 1));
        let keys = pieces.chain(before).collect();
        if let Err(error) = self.delete(keys).await {
            tracing::debug!(partition = %partition_path(partition), %error, "cannot delete a replaced snapshot; the next sweep will delete it");
        }
    }
}
