//! Removal of remote segments.
//!
//! A request that failed may still reach the store, and a deposed leader may still be uploading. So a segment stays listed
//! as being deleted until no write of it can arrive any more, and its objects are deleted once more then.
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_wire::Uuid;

use crate::error::{Error, Result};
use crate::metadata::{Change, Entry, LAST_EPOCH, PartitionId, SegmentState, Writer};
use crate::objects::Keys;
use crate::seams::Activity;
use crate::storage::RemoteStorage;

/// Longest time of one copy, from its first event to its last request.
pub(crate) const COPY_TIME_MAX: Duration = Duration::from_secs(60 * 60);
/// Longest time between a request and its effect, with the difference between two brokers' clocks. S3 refuses a signature
/// after 15 minutes.
const LATE_MAX: Duration = Duration::from_secs(30 * 60);

/// Deletes the segments of one partition. Keep it between rounds: it remembers the objects that it has deleted.
#[derive(Debug)]
pub struct Deleter {
    storage: Arc<RemoteStorage>,
    partition: PartitionId,
    leader_epoch: i32,
    /// Segments whose objects were deleted, and that wait for late writes.
    emptied: HashSet<Uuid>,
}

impl Deleter {
    /// A deleter for a partition of a topic id that is gone. The caller has to know that for certain: an image of the
    /// metadata that lacks a topic may be older than the topic. Any node may do it, also several at once.
    #[must_use]
    pub fn of_deleted_topic(storage: Arc<RemoteStorage>, partition: PartitionId) -> Self {
        Self::new(storage, partition, LAST_EPOCH)
    }

    pub(crate) fn new(
        storage: Arc<RemoteStorage>,
        partition: PartitionId,
        leader_epoch: i32,
    ) -> Self {
        Self { storage, partition, leader_epoch, emptied: HashSet::new() }
    }

    /// One round: deletes the objects of all segments in the catalogue. The partition stays among
    /// [`crate::Catalogue::partitions`] for up to 90 minutes after its last copy began, and needs rounds until then.
    ///
    /// # Errors
    /// The store or `__remote_log_metadata` failed.
    pub async fn delete_all(&mut self) -> Result<()> {
        for entry in self.select(|_| true) {
            self.delete(&entry, false).await?;
        }
        Ok(())
    }

    /// The segments for which `is_due` holds, oldest first: an interrupted deletion leaves no hole.
    pub(crate) fn select(&self, is_due: impl Fn(&Entry) -> bool) -> Vec<Entry> {
        (self.storage.catalogue()).with_index(&self.partition, |index| {
            index.entries().filter(|entry| is_due(entry)).cloned().collect()
        })
    }

    /// True unless the segment only waits for late writes.
    pub(crate) fn has_objects(&self, entry: &Entry) -> bool {
        !self.emptied.contains(&entry.segment.id)
    }

    /// Deletes a segment, as far as it is time. With `spares_finished` one stays whose copy finishes first.
    pub(crate) async fn delete(&mut self, entry: &Entry, spares_finished: bool) -> Result<()> {
        let is_settled = self.storage.now_ms() >= last_write_ms(entry);
        if !is_settled && !self.has_objects(entry) {
            return Ok(());
        }
        self.storage.parts.observer.count(&self.partition, Activity::DeleteBegun);
        let deleted = self.delete_now(entry, spares_finished, is_settled).await;
        if deleted.as_ref().is_err_and(|error| !matches!(error, Error::Over)) {
            self.storage.parts.observer.count(&self.partition, Activity::DeleteFailed);
        }
        deleted
    }

    async fn delete_now(
        &mut self,
        entry: &Entry,
        spares_finished: bool,
        is_settled: bool,
    ) -> Result<()> {
        let (storage, partition, segment_id) = (&self.storage, &self.partition, entry.segment.id);
        let writer = Writer { leader_epoch: self.leader_epoch, spares_finished };
        if entry.state != SegmentState::DeleteStarted {
            let state = SegmentState::DeleteStarted;
            storage.append(partition, Change::Updated { segment_id, state }, writer).await?;
            let (outcome, newest) = (storage.catalogue()).with_index(partition, |index| {
                (index.get(segment_id).map(|entry| entry.state), index.leader_epoch())
            });
            if outcome != Some(state) {
                return if newest > self.leader_epoch { Err(Error::Over) } else { Ok(()) };
            }
        }
        let (keys, store) = (Keys::of(partition, &entry.segment), &storage.parts.store);
        // An upload that is completed in between leaves an object, so the uploads go first.
        storage.request(&keys.records, store.abort_uploads(&keys.records)).await?;
        for key in [&keys.manifest, &keys.indexes, &keys.records] {
            storage.request(key, store.delete(key)).await?;
        }
        storage.cache.lock().remove(segment_id);
        if self.emptied.insert(segment_id) {
            let (start_offset, end_offset) = (entry.segment.start_offset, entry.segment.end_offset);
            tracing::info!(%partition, start_offset, end_offset, segment = %segment_id, "remote segment deleted");
        }
        if is_settled {
            let state = SegmentState::DeleteFinished;
            storage.append(partition, Change::Updated { segment_id, state }, writer).await?;
            self.emptied.remove(&segment_id);
        }
        Ok(())
    }
}

/// Time after which no write of a segment's objects can arrive.
fn last_write_ms(entry: &Entry) -> i64 {
    let given_up_ms = entry.started_ms.saturating_add(COPY_TIME_MAX.as_millis() as i64);
    entry.finished_ms.unwrap_or(given_up_ms).saturating_add(LATE_MAX.as_millis() as i64)
}
