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
use crate::journal::Listing;
use crate::keys::{
    CLOCK, JOURNALS, JournalId, SNAPSHOTS, SnapshotName, manifest_key, partition_path,
};
use crate::seams::ClusterView;
use crate::snapshot::{Manifest, Newest};
use crate::storage::{LogStore, REQUESTS_MAX};

/// How long after its last write a snapshot is kept if its topic has disabled snapshots. A deleted
/// topic's snapshots are removed immediately.
pub const SWEEP_GRACE: Duration = Duration::from_secs(3600);
/// How long the fences in a departed broker's journal are kept, since its process may only be
/// paused.
pub(crate) const FENCE_LIFE: Duration = Duration::from_secs(24 * 3600);

/// Outcome of [`LogStore::sweep`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Swept {
    /// Number of objects deleted.
    pub objects: u64,
}

/// The objects of one partition.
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
enum Needs {
    Journal(Option<JournalId>),
    /// The manifest belongs to another cluster, whose brokers are not in the metadata image.
    AllJournals,
}

impl LogStore {
    /// Deletes all objects that are no longer needed. Any node may call this, even with a stale
    /// image or concurrently with another sweep.
    ///
    /// # Errors
    /// Returns the first failure. The other partitions are still swept, but journal records are
    /// kept unless every manifest could be read.
    pub async fn sweep(&self, cluster: &impl ClusterView, grace: Duration) -> Result<Swept> {
        let sweep = Sweep { store: self, cluster, grace, now_ms: OnceCell::new() };
        // List journals first. Entries are written after their claim, so the manifests read later
        // include all claims on these entries.
        let mut journals: BTreeMap<JournalId, Listing> = BTreeMap::new();
        for object in self.list(JOURNALS).await? {
            if let Some((id, name)) = JournalId::parse(&object.key) {
                journals.entry(id).or_default().add(name, &object);
            }
        }
        let mut folders: BTreeMap<TopicIdPartition, PartitionObjects> = BTreeMap::new();
        for object in self.list(SNAPSHOTS).await? {
            if let Some((key, name)) = SnapshotName::parse(&object.key) {
                let folder = folders.entry(key).or_default();
                folder.modified_ms = folder.modified_ms.max(object.modified_ms);
                folder.objects.push((name, object.key));
            } else if object.key == CLOCK {
                self.delete(vec![object.key]).await?;
            }
        }
        let partitions: Vec<_> =
            folders.into_iter().map(|(key, it)| sweep.partition(key, it)).collect();
        let outcomes: Vec<_> = stream::iter(partitions).buffered(REQUESTS_MAX).collect().await;
        let mut objects = 0;
        let mut claimed = BTreeSet::new();
        let mut knows_all = true;
        let mut failure = None;
        for outcome in outcomes {
            let (deleted, needs) = outcome.unwrap_or_else(|error| {
                failure.get_or_insert(error);
                (0, Needs::AllJournals)
            });
            objects += deleted;
            match needs {
                Needs::Journal(id) => claimed.extend(id),
                Needs::AllJournals => knows_all = false,
            }
        }
        for (id, listing) in journals {
            objects += sweep.journal(id, &listing, knows_all && !claimed.contains(&id)).await?;
        }
        failure.map_or(Ok(Swept { objects }), Err)
    }
}

impl<View: ClusterView> Sweep<'_, View> {
    async fn partition(
        &self,
        key: TopicIdPartition,
        folder: PartitionObjects,
    ) -> Result<(u64, Needs)> {
        let store = self.store;
        let is_wanted = self.cluster.wants_snapshots(key.topic_id);
        let manifest = match self.newest(key, &folder).await? {
            Newest::Whole(manifest) => manifest,
            Newest::Invalid { number, flaw } => {
                return Err(store.format_error(&manifest_key(key, number), flaw));
            }
            // The last manifest of a topic that exists is never deleted, so it was lost, and the pieces may be the only
            // copy of their records.
            Newest::None if is_wanted == Some(true) => {
                let detail = "the partition has pieces, but no manifest; put the manifest back, or delete the folder";
                return Err(
                    store.unreadable(&format!("{SNAPSHOTS}{}/", partition_path(key)), detail)
                );
            }
            // A leader writes a manifest before its first piece, so these pieces are from delayed
            // requests.
            Newest::None => {
                let is_due = self.has_passed(folder.modified_ms, self.grace).await?;
                let keys = folder.keys(|_| is_due);
                return Ok((store.delete(keys).await?, Needs::Journal(None)));
            }
        };
        if manifest.cluster_id != store.parts.cluster_id {
            return Ok((0, Needs::AllJournals));
        }
        let is_due = (is_wanted.is_none() || (is_wanted == Some(false) && manifest.has_log))
            && manifest.metadata_offset <= self.cluster.metadata_offset()
            && (is_wanted.is_none() || self.has_passed(folder.modified_ms, self.grace).await?);
        if !is_due {
            let needs = Needs::Journal(manifest.claim.as_ref().map(|claim| claim.journal));
            return Ok((store.delete(folder.obsolete_after(&manifest)).await?, needs));
        }
        let blank = manifest.blank(manifest.number + 1);
        let deleted = if is_wanted.is_some() {
            // Snapshots may have been re-enabled. Commit a placeholder so that the leader cannot
            // reuse pieces that are being deleted.
            store.commit(key, &blank).await?;
            store.delete(folder.obsolete_after(&blank)).await?
        } else {
            let pieces = folder.keys(|name| matches!(name, SnapshotName::Piece(_)));
            let manifests = folder.keys(|name| matches!(name, SnapshotName::Manifest(_)));
            store.delete(pieces).await? + store.delete(manifests).await?
        };
        Ok((deleted, Needs::Journal(None)))
    }

    async fn newest(&self, key: TopicIdPartition, folder: &PartitionObjects) -> Result<Newest> {
        let numbers = folder.objects.iter().filter_map(|(name, _)| match name {
            SnapshotName::Manifest(number) => Some(*number),
            SnapshotName::Piece(_) => None,
        });
        if let Some(number) = numbers.max()
            && let Some(listed) = self.store.manifest(key, number).await?
        {
            return Ok(listed);
        }
        self.store.newest(key).await
    }

    async fn journal(&self, id: JournalId, listing: &Listing, is_unclaimed: bool) -> Result<u64> {
        // A broker epoch is an offset of the metadata log.
        let is_over = match self.cluster.broker_epoch(id.node_id) {
            Some(epoch) => epoch > id.broker_epoch,
            None => BrokerEpoch(self.cluster.metadata_offset()) > id.broker_epoch,
        };
        if !is_unclaimed {
            return self.store.trim_journal(id, listing, listing.start()).await;
        }
        if !is_over {
            // A broker trims its own journal, unless it never returns. Its fences stay for as long as it is registered.
            let end = self.store.written_end(id, listing).await?;
            let is_abandoned =
                end > listing.start() && self.has_passed(listing.modified_ms, self.grace).await?;
            let start = if is_abandoned { end } else { listing.start() };
            return self.store.trim_journal(id, listing, start).await;
        }
        if self.has_passed(listing.modified_ms, FENCE_LIFE).await? {
            return self.store.delete(listing.keys_before(id, u64::MAX)).await;
        }
        self.store.trim_journal(id, listing, self.store.written_end(id, listing).await?).await
    }

    /// Returns true if `time` has elapsed since `since_ms` on the object store's clock.
    async fn has_passed(&self, since_ms: i64, time: Duration) -> Result<bool> {
        let now_ms = self.now_ms.get_or_try_init(|| self.read_clock()).await?;
        Ok(u128::try_from(now_ms - since_ms).is_ok_and(|passed_ms| passed_ms >= time.as_millis()))
    }

    async fn read_clock(&self) -> Result<i64> {
        self.store.put(CLOCK, Bytes::new()).await?;
        let listed = self.store.list(CLOCK).await?;
        self.store.delete(vec![CLOCK.to_owned()]).await?;
        listed.first().map(|clock| clock.modified_ms).ok_or(Error::Contended)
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
