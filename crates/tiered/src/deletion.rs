//! Deletes remote segments.
//!
//! A request that appeared to fail can still reach object storage later, and a deposed leader may
//! still be uploading. Either could recreate an object after it was deleted and leave it orphaned.
//! A segment therefore stays in the `DeleteStarted` state until no write for it can still arrive.
//! Its objects are then deleted a second time, and only after that is the deletion recorded as
//! finished.
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_wire::Uuid;

use crate::error::{Error, Result};
use crate::metadata::{LAST_EPOCH, PartitionId, SegmentChange, SegmentEntry, SegmentState, Writer};
use crate::objects::SegmentKeys;
use crate::storage::RemoteStorage;
use crate::traits::Activity;

/// Maximum duration of a copy, from its first event to its last request.
pub(crate) const COPY_TIMEOUT: Duration = Duration::from_secs(60 * 60);
/// Maximum delay before a request takes effect, including clock skew between brokers. S3 rejects a
/// signature after 15 minutes.
const REQUEST_DELAY_MAX: Duration = Duration::from_secs(30 * 60);

/// Deletes a partition's segments. Reuse it across rounds, because it remembers which objects it
/// has deleted.
#[derive(Debug)]
pub struct Deleter {
    storage: Arc<RemoteStorage>,
    partition: PartitionId,
    leader_epoch: LeaderEpoch,
    /// Segments whose objects have been deleted once, but for which late writes are still possible.
    emptied: HashSet<Uuid>,
}

impl Deleter {
    /// Creates a deleter for a partition of a deleted topic. The caller must be certain of the
    /// deletion, because a metadata image that lacks a topic may simply predate it. Any node may
    /// run this, even concurrently with others.
    #[must_use]
    pub fn for_deleted_topic(storage: Arc<RemoteStorage>, partition: PartitionId) -> Self {
        Self::new(storage, partition, LAST_EPOCH)
    }

    pub(crate) fn new(
        storage: Arc<RemoteStorage>,
        partition: PartitionId,
        leader_epoch: LeaderEpoch,
    ) -> Self {
        Self { storage, partition, leader_epoch, emptied: HashSet::new() }
    }

    /// Runs one round that deletes the objects of all of the partition's segments. Keep running
    /// rounds while the partition is in [`crate::Catalog::partitions`], which lasts up to 90
    /// minutes after its last copy started.
    ///
    /// # Errors
    /// Fails if object storage or `__remote_log_metadata` fails.
    pub async fn delete_all(&mut self) -> Result<()> {
        for entry in self.select(|_| true) {
            self.delete(&entry, false).await?;
        }
        Ok(())
    }

    /// Returns the segments that match `is_due`, oldest first so that an interrupted deletion
    /// leaves no gap.
    pub(crate) fn select(&self, is_due: impl Fn(&SegmentEntry) -> bool) -> Vec<SegmentEntry> {
        (self.storage.catalog()).with_index(&self.partition, |index| {
            index.entries().filter(|entry| is_due(entry)).cloned().collect()
        })
    }

    /// Returns false if the segment's objects are deleted and it is only waiting out late writes.
    pub(crate) fn has_objects(&self, entry: &SegmentEntry) -> bool {
        !self.emptied.contains(&entry.segment.id)
    }

    /// Performs the deletion steps that are currently due. With `skip_if_finished`, the segment is
    /// kept if its copy finishes first.
    pub(crate) async fn delete(
        &mut self,
        entry: &SegmentEntry,
        skip_if_finished: bool,
    ) -> Result<()> {
        assert!(
            !(skip_if_finished && entry.state == SegmentState::CopyFinished),
            "a finished copy is deleted only if the log no longer needs it: {entry:?}"
        );
        let is_settled = self.storage.now_ms() >= last_write_ms(entry);
        if !is_settled && !self.has_objects(entry) {
            return Ok(());
        }
        self.storage.parts.observer.count(&self.partition, Activity::DeleteStarted);
        let deleted = self.delete_now(entry, skip_if_finished, is_settled).await;
        if deleted.as_ref().is_err_and(|error| !matches!(error, Error::Cancelled)) {
            self.storage.parts.observer.count(&self.partition, Activity::DeleteFailed);
        }
        deleted
    }

    async fn delete_now(
        &mut self,
        entry: &SegmentEntry,
        skip_if_finished: bool,
        is_settled: bool,
    ) -> Result<()> {
        let storage = &self.storage;
        let partition = &self.partition;
        let segment_id = entry.segment.id;
        let writer = Writer { leader_epoch: self.leader_epoch, skip_if_finished };
        if entry.state != SegmentState::DeleteStarted {
            let state = SegmentState::DeleteStarted;
            storage.append(partition, SegmentChange::Updated { segment_id, state }, writer).await?;
            let (outcome, newest) = (storage.catalog()).with_index(partition, |index| {
                (index.get(segment_id).map(|entry| entry.state), index.leader_epoch())
            });
            if outcome != Some(state) {
                return if newest > self.leader_epoch { Err(Error::Cancelled) } else { Ok(()) };
            }
        }
        let keys = SegmentKeys::new(partition, &entry.segment);
        let store = &storage.parts.store;
        // Abort the uploads first. Otherwise an upload could complete after the deletion and leave
        // an object behind.
        storage.request(&keys.records, store.abort_uploads(&keys.records)).await?;
        for key in [&keys.manifest, &keys.indexes, &keys.records] {
            storage.request(key, store.delete(key)).await?;
        }
        storage.cache.lock().remove(segment_id);
        if self.emptied.insert(segment_id) {
            let start_offset = entry.segment.start_offset;
            let end_offset = entry.segment.end_offset;
            tracing::info!(%partition, start_offset, end_offset, segment = %segment_id, "remote segment deleted");
        }
        if is_settled {
            let state = SegmentState::DeleteFinished;
            storage.append(partition, SegmentChange::Updated { segment_id, state }, writer).await?;
            self.emptied.remove(&segment_id);
        }
        Ok(())
    }
}

/// Returns the time after which no write to a segment's objects can arrive.
fn last_write_ms(entry: &SegmentEntry) -> i64 {
    let deadline_ms = entry.started_ms.saturating_add(COPY_TIMEOUT.as_millis() as i64);
    entry.finished_ms.unwrap_or(deadline_ms).saturating_add(REQUEST_DELAY_MAX.as_millis() as i64)
}
