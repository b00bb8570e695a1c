//! Reconciles differences between `__remote_log_metadata` and the bucket.
//!
//! The topic is stored on the brokers' disks, so it can be lost with them or restored from an older
//! backup. A gap in its offsets therefore does not prove that the records were deleted. The bucket
//! is searched before a leader advances the log start offset over such a gap, and before a read
//! skips the gap.
//!
//! A segment whose objects all exist is complete. A copy writes the manifest last, after confirming
//! that the bytes came from a leader, and a deletion is recorded before it removes anything.
//!
//! A backup of the topic can also list segments that were deleted after it was taken. A new leader
//! checks for such segments before it lets local retention and snapshots rely on the list.
use std::cmp::Reverse;
use std::collections::HashSet;
use std::ops::Range;

use ottla_ids::LeaderEpoch;
use ottla_object_store::{StoreError, list_all};
use ottla_wire::Uuid;

use crate::discovery::FoundSegments;
use crate::error::{Error, Result};
use crate::lineage::Lineage;
use crate::metadata::{
    PartitionId, RemoteSegment, SegmentChange, SegmentEntry, SegmentState, Writer,
};
use crate::objects::SegmentKeys;
use crate::storage::RemoteStorage;

impl RemoteStorage {
    /// Searches the bucket for unlisted segments that contain the log's records within `gaps`. The
    /// catalog must be up to date.
    pub(crate) async fn find_unlisted(
        &self,
        partition: &PartitionId,
        lineage: &Lineage,
        gaps: &[Range<i64>],
    ) -> Result<FoundSegments> {
        // An unfinished copy is included, because the event that finished it may be the one that was lost.
        let listed: HashSet<Uuid> = self.catalog().with_index(partition, |index| {
            let entries = index.entries().filter(|entry| entry.state != SegmentState::CopyStarted);
            entries.map(|entry| entry.segment.id).collect()
        });
        let store = self.parts.store.as_ref();
        let mut found =
            FoundSegments::list_where(store, partition, &[], gaps, |id| !listed.contains(&id))
                .await?;
        // Restoring from a backup leaves behind segments from the discarded history, with the same
        // offsets and leader epochs. They predate the current history's segments, so each offset is
        // taken from the newest segment that holds it.
        found.complete.sort_by_key(|found| Reverse(found.written_ms));
        let mut gaps = gaps.to_vec();
        found.complete.retain(|found| {
            let is_needed = gaps.iter().any(|gap| lineage.holds_any(&found.segment, gap));
            if is_needed {
                let held = found.segment.start_offset..lineage.shared_end(&found.segment);
                gaps = subtract(&gaps, &held);
            }
            is_needed
        });
        Ok(found)
    }

    /// Returns the segments that are listed as copied but have no objects, considering only
    /// segments whose records are all still on local disk. Segments are deleted oldest first, so
    /// one request is enough if the oldest segment exists.
    pub(crate) async fn find_vanished(
        &self,
        partition: &PartitionId,
        lineage: &Lineage,
    ) -> Result<Vec<SegmentEntry>> {
        let is_local = |segment: &RemoteSegment| {
            segment.start_offset.max(lineage.log_start) >= lineage.local_start
                && lineage.holds_any(segment, &(lineage.local_start..lineage.log_end))
        };
        let mut entries: Vec<SegmentEntry> = self.catalog().with_index(partition, |index| {
            let copied = index.entries().filter(|entry| entry.state == SegmentState::CopyFinished);
            copied.filter(|entry| is_local(&entry.segment)).cloned().collect()
        });
        let Some(oldest) = entries.first() else { return Ok(entries) };
        let store = self.parts.store.as_ref();
        let key = SegmentKeys::new(partition, &oldest.segment).records;
        match self.request(&key, store.size(&key)).await {
            Err(Error::Store(StoreError::NotFound { .. })) => {}
            outcome => return outcome.map(|_| Vec::new()),
        }
        let objects = list_all(store, &partition.key_prefix()).await?;
        let present: HashSet<String> = objects.into_iter().map(|object| object.key).collect();
        entries.retain(|entry| {
            !present.contains(&SegmentKeys::new(partition, &entry.segment).records)
        });
        Ok(entries)
    }

    /// Lists a complete segment as copied. This has no effect on a segment that is already being deleted.
    pub(crate) async fn relist(
        &self,
        partition: &PartitionId,
        segment: RemoteSegment,
        leader_epoch: LeaderEpoch,
    ) -> Result<()> {
        let writer = Writer { leader_epoch, skip_if_finished: false };
        let finished =
            SegmentChange::Updated { segment_id: segment.id, state: SegmentState::CopyFinished };
        self.append(partition, SegmentChange::Added(segment), writer).await?;
        self.append(partition, finished, writer).await
    }
}

/// Returns the parts of `ranges` outside `removed`.
pub(crate) fn subtract(ranges: &[Range<i64>], removed: &Range<i64>) -> Vec<Range<i64>> {
    let parts = ranges.iter().flat_map(|range| {
        [range.start..range.end.min(removed.start), range.start.max(removed.end)..range.end]
    });
    parts.filter(|part| !part.is_empty()).collect()
}
