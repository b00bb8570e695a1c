//! Garbage collection of objects that no leader deletes: orphans from failed or late requests,
//! snapshots that are no longer needed, and the journals of departed brokers.
//!
//! A sweep is safe with stale metadata, because it removes a partition's snapshot only if its image
//! is at least as new as the image recorded in the manifest. It is also safe during writes. Pieces
//! for a future manifest number are kept, and journals are listed before manifests are read, so
//! every claim on the listed entries is seen. Ages are measured with the object store's clock.
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, stream};
use ottla_ids::BrokerEpoch;
use ottla_wire::TopicIdPartition;
use tokio::sync::OnceCell;

use crate::error::{Error, Result};
use crate::journal::JournalListing;
use crate::keys::{
    CLOCK_KEY, JOURNALS_PREFIX, JournalId, SNAPSHOTS_PREFIX, SnapshotName, manifest_key,
    partition_path,
};
use crate::snapshot::{LatestManifest, Manifest};
use crate::storage::{LogStore, REQUESTS_MAX};
use crate::traits::ClusterView;

/// How long after its last write a snapshot is kept if its topic has disabled snapshots. A deleted
/// topic's snapshots are removed immediately.
pub const SWEEP_GRACE: Duration = Duration::from_secs(3600);
/// How long the fences in a departed broker's journal are kept, since its process may only be
/// paused.
pub(crate) const FENCE_RETENTION: Duration = Duration::from_secs(24 * 3600);

/// Outcome of [`LogStore::sweep`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SweepStats {
    /// Number of objects deleted.
    pub objects: u64,
}

/// A partition's objects.
#[derive(Default)]
struct PartitionObjects {
    objects: Vec<(SnapshotName, String)>,
    modified_ms: i64,
}

struct Sweep<'a, View> {
    store: &'a LogStore,
    cluster: &'a View,
    grace: Duration,
    /// The object store's current time, read lazily.
    now_ms: OnceCell<i64>,
}

/// The journal that a partition needs.
enum RequiredJournals {
    Claimed(Option<JournalId>),
    /// The manifest belongs to another cluster, whose brokers are not in the metadata image.
    All,
}

impl LogStore {
    /// Deletes all objects that are no longer needed. Any node may call this, even with a stale
    /// image or concurrently with another sweep.
    ///
    /// # Errors
    /// Returns the first failure. The other partitions are still swept, but journal records are
    /// kept unless every manifest could be read.
    pub async fn sweep(&self, cluster: &impl ClusterView, grace: Duration) -> Result<SweepStats> {
        let sweep = Sweep { store: self, cluster, grace, now_ms: OnceCell::new() };
        // List journals first. Entries are written after their claim, so the manifests read later
        // include all claims on these entries.
        let mut journals: BTreeMap<JournalId, JournalListing> = BTreeMap::new();
        for object in self.list(JOURNALS_PREFIX).await? {
            if let Some((id, name)) = JournalId::parse(&object.key) {
                journals.entry(id).or_default().add(name, &object);
            }
        }
        let mut by_partition: BTreeMap<TopicIdPartition, PartitionObjects> = BTreeMap::new();
        for object in self.list(SNAPSHOTS_PREFIX).await? {
            if let Some((key, name)) = SnapshotName::parse(&object.key) {
                let partition_objects = by_partition.entry(key).or_default();
                partition_objects.modified_ms =
                    partition_objects.modified_ms.max(object.modified_ms);
                partition_objects.objects.push((name, object.key));
            } else if object.key == CLOCK_KEY {
                self.delete(vec![object.key]).await?;
            }
        }
        let partitions: Vec<_> =
            by_partition.into_iter().map(|(key, it)| sweep.partition(key, it)).collect();
        let outcomes: Vec<_> = stream::iter(partitions).buffered(REQUESTS_MAX).collect().await;
        let mut objects = 0;
        let mut claimed = BTreeSet::new();
        let mut knows_all = true;
        let mut failure = None;
        for outcome in outcomes {
            let (deleted, needs) = outcome.unwrap_or_else(|error| {
                failure.get_or_insert(error);
                (0, RequiredJournals::All)
            });
            objects += deleted;
            match needs {
                RequiredJournals::Claimed(id) => claimed.extend(id),
                RequiredJournals::All => knows_all = false,
            }
        }
        for (id, listing) in journals {
            objects += sweep.journal(id, &listing, knows_all && !claimed.contains(&id)).await?;
        }
        failure.map_or(Ok(SweepStats { objects }), Err)
    }
}

impl<View: ClusterView> Sweep<'_, View> {
    async fn partition(
        &self,
        key: TopicIdPartition,
        partition_objects: PartitionObjects,
    ) -> Result<(u64, RequiredJournals)> {
        let store = self.store;
        let snapshots_enabled = self.cluster.snapshots_enabled(key.topic_id);
        let manifest = match self.latest_manifest(key, &partition_objects).await? {
            LatestManifest::Valid(manifest) => manifest,
            LatestManifest::Invalid { number, cause } => {
                return Err(store.format_error(&manifest_key(key, number), cause));
            }
            // An existing topic's last manifest is never deleted, so it must have been lost. The
            // pieces may be the only copy of their records.
            LatestManifest::None if snapshots_enabled == Some(true) => {
                let detail = "the partition has pieces, but no manifest; put the manifest back, or delete the folder";
                return Err(store
                    .unreadable(&format!("{SNAPSHOTS_PREFIX}{}/", partition_path(key)), detail));
            }
            // A leader writes a manifest before its first piece, so these pieces are from delayed
            // requests.
            LatestManifest::None => {
                let is_due = self.has_elapsed(partition_objects.modified_ms, self.grace).await?;
                let keys = partition_objects.keys(|_| is_due);
                return Ok((store.delete(keys).await?, RequiredJournals::Claimed(None)));
            }
        };
        if manifest.cluster_id != store.parts.cluster_id {
            return Ok((0, RequiredJournals::All));
        }
        let is_due = (snapshots_enabled.is_none()
            || (snapshots_enabled == Some(false) && manifest.has_log))
            && manifest.metadata_offset <= self.cluster.metadata_offset()
            && (snapshots_enabled.is_none()
                || self.has_elapsed(partition_objects.modified_ms, self.grace).await?);
        if !is_due {
            let needs =
                RequiredJournals::Claimed(manifest.claim.as_ref().map(|claim| claim.journal));
            return Ok((store.delete(partition_objects.obsolete_after(&manifest)).await?, needs));
        }
        let placeholder = manifest.placeholder(manifest.number + 1);
        let deleted = if snapshots_enabled.is_some() {
            // Snapshots may have been re-enabled. Commit a placeholder so that the leader cannot
            // reuse pieces that are being deleted.
            store.commit(key, &placeholder).await?;
            store.delete(partition_objects.obsolete_after(&placeholder)).await?
        } else {
            let pieces = partition_objects.keys(|name| matches!(name, SnapshotName::Piece(_)));
            let manifests =
                partition_objects.keys(|name| matches!(name, SnapshotName::Manifest(_)));
            store.delete(pieces).await? + store.delete(manifests).await?
        };
        Ok((deleted, RequiredJournals::Claimed(None)))
    }

    async fn latest_manifest(
        &self,
        key: TopicIdPartition,
        partition_objects: &PartitionObjects,
    ) -> Result<LatestManifest> {
        let numbers = partition_objects.objects.iter().filter_map(|(name, _)| match name {
            SnapshotName::Manifest(number) => Some(*number),
            SnapshotName::Piece(_) => None,
        });
        if let Some(number) = numbers.max()
            && let Some(listed) = self.store.manifest(key, number).await?
        {
            return Ok(listed);
        }
        self.store.latest_manifest(key).await
    }

    async fn journal(
        &self,
        id: JournalId,
        listing: &JournalListing,
        is_unclaimed: bool,
    ) -> Result<u64> {
        // A broker epoch is an offset in the metadata log.
        let is_epoch_ended = match self.cluster.broker_epoch(id.node_id) {
            Some(epoch) => epoch > id.broker_epoch,
            None => BrokerEpoch(self.cluster.metadata_offset()) > id.broker_epoch,
        };
        if !is_unclaimed {
            return self.store.trim_journal(id, listing, listing.start()).await;
        }
        if !is_epoch_ended {
            // A broker trims its own journal, unless it never returns. Its fences stay for as long as it is registered.
            let end = self.store.written_end(id, listing).await?;
            let is_abandoned =
                end > listing.start() && self.has_elapsed(listing.modified_ms, self.grace).await?;
            let start = if is_abandoned { end } else { listing.start() };
            return self.store.trim_journal(id, listing, start).await;
        }
        if self.has_elapsed(listing.modified_ms, FENCE_RETENTION).await? {
            return self.store.delete(listing.keys_before(id, u64::MAX)).await;
        }
        self.store.trim_journal(id, listing, self.store.written_end(id, listing).await?).await
    }

    /// Returns true if `time` has elapsed since `since_ms` on the object store's clock.
    async fn has_elapsed(&self, since_ms: i64, time: Duration) -> Result<bool> {
        let now_ms = self.now_ms.get_or_try_init(|| self.read_clock()).await?;
        Ok(u128::try_from(now_ms - since_ms).is_ok_and(|elapsed_ms| elapsed_ms >= time.as_millis()))
    }

    async fn read_clock(&self) -> Result<i64> {
        self.store.put(CLOCK_KEY, Bytes::new()).await?;
        let listed = self.store.list(CLOCK_KEY).await?;
        self.store.delete(vec![CLOCK_KEY.to_owned()]).await?;
        listed.first().map(|clock| clock.modified_ms).ok_or(Error::Conflict)
    }
}

impl PartitionObjects {
    fn keys(&self, is_chosen: impl Fn(SnapshotName) -> bool) -> Vec<String> {
        let chosen = self.objects.iter().filter(|(name, _)| is_chosen(*name));
        chosen.map(|(_, key)| key.clone()).collect()
    }

    /// Returns the objects that neither this manifest nor any later manifest needs.
    fn obsolete_after(&self, manifest: &Manifest) -> Vec<String> {
        let needed: BTreeSet<_> = manifest.objects().collect();
        self.keys(|name| match name {
            SnapshotName::Manifest(number) => number < manifest.number,
            SnapshotName::Piece(id) => id.number <= manifest.number && !needed.contains(&id),
        })
    }
}
