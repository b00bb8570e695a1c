//! The numbered manifests of a partition. The one with the highest number counts, and only a later one replaces it.
use std::collections::BTreeSet;
use std::sync::Arc;

use super::Manifest;
use crate::error::{Error, Result};
use crate::format::Flaw;
use crate::hedging::hedged;
use crate::keys::{PartitionKey, SnapshotName};
use crate::storage::{LogStore, TRIES_MAX};

/// The end of a chain.
#[derive(Clone, Debug)]
pub(crate) enum Newest {
    None,
    Whole(Arc<Manifest>),
    Flawed { number: u64, flaw: Flaw },
}

impl Newest {
    /// 0 without a manifest.
    pub(crate) fn number(&self) -> u64 {
        match self {
            Self::None => 0,
            Self::Whole(manifest) => manifest.number,
            Self::Flawed { number, .. } => *number,
        }
    }

    /// The manifest, if it is whole and has a log.
    pub(crate) fn snapshot(&self) -> Option<&Arc<Manifest>> {
        match self {
            Self::Whole(manifest) if manifest.has_log => Some(manifest),
            _ => None,
        }
    }
}

impl LogStore {
    pub(crate) async fn newest(&self, partition: PartitionKey) -> Result<Newest> {
        for _ in 0..TRIES_MAX {
            let mut number = self.newest_number(partition).await?;
            if number == 0 {
                // The listing of a folder may miss both a manifest and the one that replaces it.
                number = self.newest_number(partition).await?;
            }
            if number == 0 {
                return Ok(Newest::None);
            }
            if let Some(newest) = self.manifest(partition, number).await? {
                return Ok(newest);
            }
        }
        Err(Error::Contended)
    }

    /// The newest manifest, if it has a log.
    pub(crate) async fn newest_snapshot(
        &self,
        partition: PartitionKey,
    ) -> Result<Option<Arc<Manifest>>> {
        match self.newest(partition).await? {
            Newest::Flawed { number, flaw } => Err(self.flawed(&partition.manifest(number), flaw)),
            newest => Ok(newest.snapshot().cloned()),
        }
    }

    /// `None` when it was deleted.
    pub(crate) async fn manifest(
        &self,
        partition: PartitionKey,
        number: u64,
    ) -> Result<Option<Newest>> {
        let key = partition.manifest(number);
        let bytes = hedged(0, || self.get(&key)).await?;
        Ok(bytes.map(|bytes| match Manifest::decode(&bytes) {
            Ok(manifest) if manifest.number == number => Newest::Whole(Arc::new(manifest)),
            Ok(_) => Newest::Flawed { number, flaw: Flaw::Damaged("it was renamed".to_owned()) },
            Err(flaw) => Newest::Flawed { number, flaw },
        }))
    }

    /// 0 without a manifest.
    pub(crate) async fn newest_number(&self, partition: PartitionKey) -> Result<u64> {
        let prefix = partition.manifests();
        let listed = hedged(0, || self.list(&prefix)).await?;
        let numbers = listed.iter().filter_map(|object| match PartitionKey::parse(&object.key)? {
            (_, SnapshotName::Manifest(number)) => Some(number),
            (_, SnapshotName::Piece(_)) => None,
        });
        Ok(numbers.max().unwrap_or(0))
    }

    /// Confirms that a partition without a manifest never had one.
    ///
    /// # Errors
    /// [`Error::Unreadable`] if a piece exists that was written after a manifest.
    pub(crate) async fn check_never_written(&self, partition: PartitionKey) -> Result<()> {
        let pieces = self.list(&partition.pieces()).await?;
        let follows_manifest = |key: &str| matches!(PartitionKey::parse(key), Some((_, SnapshotName::Piece(id))) if id.number > 1);
        if pieces.iter().any(|piece| follows_manifest(&piece.key)) {
            let detail = "the partition has snapshot data, but its manifest is missing";
            return Err(self.unreadable(&partition.manifests(), detail));
        }
        Ok(())
    }

    /// Makes a manifest the newest: every later one is written by a broker that has read it.
    ///
    /// # Errors
    /// [`Error::Contended`] when another was first. After any error it may be in the chain all the same.
    pub(crate) async fn commit(&self, partition: PartitionKey, manifest: &Manifest) -> Result<()> {
        let (key, bytes) = (partition.manifest(manifest.number), manifest.encode());
        let is_written = hedged(bytes.len(), || self.put_if_absent(&key, bytes.clone())).await?
            || self.get(&key).await?.is_some_and(|found| found == bytes);
        // The number is also free when later manifests have replaced the one that had it.
        if is_written && self.newest_number(partition).await? == manifest.number {
            return Ok(());
        }
        Err(Error::Contended)
    }

    /// Deletes the manifest before a committed one, and the pieces that only that one needs. A sweep makes up for a
    /// failure.
    pub(crate) async fn delete_replaced(
        &self,
        partition: PartitionKey,
        replaced: Option<&Manifest>,
        manifest: &Manifest,
    ) {
        let needed: BTreeSet<_> = manifest.objects().collect();
        let pieces = replaced.into_iter().flat_map(Manifest::objects);
        let pieces = pieces.filter(|id| !needed.contains(id)).map(|id| partition.piece(id));
        let before = (manifest.number > 1).then(|| partition.manifest(manifest.number - 1));
        let keys = pieces.chain(before).collect();
        if let Err(error) = self.delete(keys).await {
            tracing::debug!(%partition, %error, "a replaced snapshot is left to the next sweep");
        }
    }
}
