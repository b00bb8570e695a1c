//! The periodic rounds in which a partition leader copies and expires segments.
use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_log::{AppendError, ClosedSegment, Log};
use ottla_wire::Uuid;

use super::decisions::{is_due, retained_from};
use super::upload::SegmentCopy;
use crate::deletion::Deleter;
use crate::error::{Error, Result};
use crate::lineage::{Lineage, SegmentRange};
use crate::metadata::{METADATA_TOPIC, PartitionId, SegmentEntry, SegmentIndex, SegmentState};
use crate::storage::{RemoteStorage, with_tiered};
use crate::traits::LockedLog;

/// Maximum number of segments copied per round, so that expiration and other partitions are not
/// starved.
const ROUND_SEGMENTS_MAX: usize = 16;

/// A partition's tiering state for a single leader epoch. A round calls [`Leader::copy`] and then,
/// even if that failed, [`Leader::expire`]. Run a round immediately after an election, because
/// local retention and ListOffsets wait for it.
#[derive(Debug)]
pub struct Leader {
    storage: Arc<RemoteStorage>,
    partition: PartitionId,
    leader_epoch: LeaderEpoch,
    deleter: Deleter,
    /// Whether the catalog has all events from earlier leaders and no append by this leader has an
    /// unknown outcome.
    is_caught_up: bool,
    /// Whether the last copy failed with an object storage error.
    should_probe_store: bool,
    /// Whether the bucket has been searched for unlisted segments. Once is enough, because the
    /// in-memory catalog never loses events.
    has_searched: bool,
    /// Whether the listed copies of local segments were confirmed to exist.
    has_confirmed_copies: bool,
    /// The segments that an unfinished repair has listed again, each with the catalog's loss count
    /// at that time. The next round resumes the repair.
    relisted: BTreeMap<Uuid, u64>,
}

/// Outcome of [`Leader::copy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CopyOutcome {
    pub segments: usize,
    /// Whether more segments may be due, in which case the next round should start immediately.
    pub has_more: bool,
}

/// Per-partition gauges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TieringStatus {
    /// `RemoteCopyLagSegments`: closed segments that have not been copied.
    pub copy_lag_segments: u64,
    /// `RemoteCopyLagBytes`.
    pub copy_lag_bytes: u64,
    /// `RemoteDeleteLagSegments`: segments whose objects are awaiting deletion.
    pub delete_lag_segments: u64,
    /// `RemoteDeleteLagBytes`.
    pub delete_lag_bytes: u64,
    /// `RemoteLogMetadataCount`: segments in any state whose objects have not been deleted.
    pub segments: u64,
    /// `RemoteLogSizeBytes`: total size of the fully copied segments.
    pub remote_bytes: u64,
}

impl Leader {
    /// Creates the state for a replica that is the leader in `leader_epoch`. The log must already
    /// be in that epoch.
    #[must_use]
    pub fn new(
        storage: Arc<RemoteStorage>,
        partition: PartitionId,
        leader_epoch: LeaderEpoch,
    ) -> Self {
        let deleter = Deleter::new(Arc::clone(&storage), partition.clone(), leader_epoch);
        Self {
            storage,
            partition,
            leader_epoch,
            deleter,
            is_caught_up: false,
            should_probe_store: false,
            has_searched: false,
            has_confirmed_copies: false,
            relisted: BTreeMap::new(),
        }
    }

    /// Sets the log's highest remote offset. Also advances the log start offset if neither the
    /// catalog nor the bucket has a segment for it. The first call catches up with
    /// `__remote_log_metadata`. Both `copy` and `expire` start by calling this.
    ///
    /// # Errors
    /// Returns [`Error::Cancelled`] if this replica no longer leads a tiered log. Also fails if the
    /// metadata topic, object storage or the local log fails.
    pub async fn init_remote_offset(&mut self, log: &impl LockedLog) -> Result<()> {
        self.catch_up().await?;
        self.storage.restore_epochs(&self.partition, log).await?;
        let lineage = with_tiered(log, |log| Ok(Lineage::from_log(log)))?;
        self.drop_vanished(&lineage).await?;
        self.recover_unlisted(&lineage).await?;
        let first = self.with_index(|index| lineage.first_readable(index));
        if first > lineage.log_start {
            tracing::info!(partition = %self.partition, log_start_offset = lineage.log_start, first, "remote storage has no records at the log start");
            raise_log_start(log, first)?;
        }
        self.relist_lost(log, &lineage).await?;
        self.storage.init_remote_offset(&self.partition, log)
    }

    /// Copies closed segments that are due and below the last stable offset, oldest first.
    ///
    /// # Errors
    /// See [`Leader::init_remote_offset`]. [`Leader::expire`] cleans up after a failed copy.
    pub async fn copy(&mut self, log: &impl LockedLog) -> Result<CopyOutcome> {
        self.init_remote_offset(log).await?;
        for segments in 0..ROUND_SEGMENTS_MAX {
            let now_ms = self.storage.now_ms();
            let Some(closed) = with_tiered(log, |log| next_to_copy(log, now_ms))? else {
                return Ok(CopyOutcome { segments, has_more: false });
            };
            assert!(self.is_caught_up, "a leader copies only with an up-to-date catalog");
            let copy = SegmentCopy::new(&self.storage, &self.partition, self.leader_epoch, closed);
            let copied = copy.run(log, self.should_probe_store).await;
            self.should_probe_store = matches!(copied, Err(Error::Store(_)));
            self.track_append_result(copied)?;
            self.storage.init_remote_offset(&self.partition, log)?;
        }
        Ok(CopyOutcome { segments: ROUND_SEGMENTS_MAX, has_more: true })
    }

    /// Advances the log start offset according to `retention.ms` and `retention.bytes`. Then
    /// deletes the segments before it, and any unfinished copies left by this or an earlier leader.
    ///
    /// # Errors
    /// See [`Leader::init_remote_offset`].
    pub async fn expire(&mut self, log: &impl LockedLog) -> Result<()> {
        self.init_remote_offset(log).await?;
        let (lineage, config) =
            with_tiered(log, |log| Ok((Lineage::from_log(log), Arc::clone(log.config()))))?;
        let segment_ranges: Vec<SegmentRange> =
            self.with_index(|index| lineage.segment_ranges(index, lineage.log_start).collect());
        if let Some(last) = segment_ranges.last() {
            let (local_bytes, hold) =
                with_tiered(log, |log| Ok((log.bytes_from(last.offsets.end)?, log.table_hold())))?;
            let now_ms = self.storage.now_ms();
            let start = self.with_index(|index| {
                retained_from(index, &segment_ranges, local_bytes, &config, hold, now_ms)
            });
            if let Some(start) = start {
                assert!(
                    lineage.log_start < start && start <= last.offsets.end,
                    "retention passes only copied records, but {start} is outside {segment_ranges:?}"
                );
                log.with_log(|log| log.warn_if_table_is_overtaken("retention", start));
                raise_log_start(log, start)?;
            }
        }
        let lineage = with_tiered(log, |log| Ok(Lineage::from_log(log)))?;
        for entry in self.deleter.select(|entry| should_delete(entry, &lineage)) {
            with_tiered(log, |_| Ok(()))?;
            let deleted = self.deleter.delete(&entry, !lineage.has_passed(&entry.segment)).await;
            self.track_append_result(deleted)?;
        }
        Ok(())
    }

    /// Runs a round for a topic whose tiering was disabled with `remote.log.delete.on.disable=true`
    /// (KIP-950). It drops the log's remote records and deletes all remote segments. Call it until
    /// [`crate::Catalog::segment_count`] is 0.
    ///
    /// # Errors
    /// Returns [`Error::Cancelled`] if this replica is no longer the leader or tiering was re-enabled.
    /// Also fails if the metadata topic, object storage or the local log fails.
    pub async fn delete_disabled(&mut self, log: &impl LockedLog) -> Result<()> {
        let forget = || -> Result<()> {
            let forgotten =
                log.with_log(|log| log.tiering().is_none().then(|| log.forget_remote_records()));
            Ok(forgotten.flatten().ok_or(Error::Cancelled)??)
        };
        self.catch_up().await?;
        forget()?;
        for entry in self.deleter.select(|_| true) {
            forget()?;
            let deleted = self.deleter.delete(&entry, false).await;
            self.track_append_result(deleted)?;
        }
        Ok(())
    }

    /// Computes the gauges, or returns `None` if this replica no longer leads a tiered log. This
    /// scans all segments, so call it only once per round.
    pub fn status(&self, log: &impl LockedLog) -> Option<TieringStatus> {
        let mut status = TieringStatus::default();
        let lineage = with_tiered(log, |log| {
            for segment in log.closed_segments(first_uncopied(log)) {
                status.copy_lag_segments += 1;
                status.copy_lag_bytes += segment.bytes;
            }
            Ok(Lineage::from_log(log))
        });
        let lineage = lineage.ok()?;
        self.with_index(|index| {
            for entry in index.entries().filter(|entry| self.deleter.has_objects(entry)) {
                status.segments += 1;
                if entry.state == SegmentState::CopyFinished {
                    status.remote_bytes += entry.segment.bytes;
                }
                if should_delete(entry, &lineage) {
                    status.delete_lag_segments += 1;
                    status.delete_lag_bytes += entry.segment.bytes;
                }
            }
        });
        Some(status)
    }

    /// Removes catalog entries for local segments whose remote copies no longer exist, so that they
    /// are copied again.
    async fn drop_vanished(&mut self, lineage: &Lineage) -> Result<()> {
        if self.has_confirmed_copies {
            return Ok(());
        }
        let vanished = self.storage.find_vanished(&self.partition, lineage).await?;
        if !vanished.is_empty() {
            tracing::warn!(
                partition = %self.partition, segments = vanished.len(),
                "{METADATA_TOPIC} lists segments that are not in remote storage: copying them again from the disk"
            );
        }
        // Delete newest first. If this is interrupted, the remaining oldest entry makes the next
        // leader repeat the search.
        for entry in vanished.iter().rev() {
            let deleted = self.deleter.delete(entry, false).await;
            self.track_append_result(deleted)?;
        }
        self.has_confirmed_copies = true;
        Ok(())
    }

    /// Re-registers segments that the catalog has lost, if the catalog does not cover all of the
    /// log's remote-only offsets.
    async fn recover_unlisted(&mut self, lineage: &Lineage) -> Result<()> {
        if self.has_searched {
            return Ok(());
        }
        let gaps = self.with_index(|index| lineage.gaps(index));
        if gaps.is_empty() {
            return Ok(());
        }
        let found = self.storage.find_unlisted(&self.partition, lineage, &gaps).await?;
        if !found.complete.is_empty() {
            tracing::warn!(
                partition = %self.partition, segments = found.complete.len(),
                "{METADATA_TOPIC} lacks segments that are in remote storage: adding them again"
            );
        }
        for found in found.complete {
            let listed =
                self.storage.relist(&self.partition, found.segment, self.leader_epoch).await;
            self.track_append_result(listed)?;
        }
        // The log start offset must not pass a damaged segment, which an operator may still repair.
        let lacks_start =
            self.with_index(|index| lineage.first_readable(index)) > lineage.log_start;
        if lacks_start && let Some(error) = found.damaged.into_iter().next() {
            return Err(error);
        }
        self.has_searched = true;
        Ok(())
    }

    /// Lists the log's segments again if the topic has lost events that this node's catalog still
    /// has. Followers need them to bootstrap, to serve reads and to run local retention.
    async fn relist_lost(&mut self, log: &impl LockedLog, lineage: &Lineage) -> Result<()> {
        let Some(loss_count) = self.storage.catalog().loss_count(&self.partition) else {
            return Ok(());
        };
        let offsets = lineage.log_start..lineage.log_end;
        let entries: Vec<SegmentEntry> = self.with_index(|index| {
            let copied = index.entries().filter(|entry| entry.state == SegmentState::CopyFinished);
            copied.filter(|entry| lineage.holds_any(&entry.segment, &offsets)).cloned().collect()
        });
        for entry in entries {
            let segment_id = entry.segment.id;
            if self.relisted.get(&segment_id) == Some(&loss_count) {
                continue;
            }
            with_tiered(log, |_| Ok(()))?;
            let segment = Arc::unwrap_or_clone(entry.segment);
            let listed = self.storage.relist(&self.partition, segment, self.leader_epoch).await;
            self.track_append_result(listed)?;
            self.relisted.insert(segment_id, loss_count);
        }
        self.relisted.clear();
        self.storage.catalog().mark_repaired(&self.partition, loss_count);
        Ok(())
    }

    async fn catch_up(&mut self) -> Result<()> {
        if !self.is_caught_up {
            self.storage.catch_up(&self.partition).await?;
            self.is_caught_up = true;
        }
        if self.with_index(SegmentIndex::leader_epoch) > self.leader_epoch {
            Err(Error::Cancelled)
        } else {
            Ok(())
        }
    }

    /// Forces another catch-up if an append failed with an unknown outcome.
    fn track_append_result(&mut self, outcome: Result<()>) -> Result<()> {
        self.is_caught_up &= !matches!(outcome, Err(Error::Metadata(_)));
        outcome
    }

    fn with_index<T>(&self, work: impl FnOnce(&SegmentIndex) -> T) -> T {
        self.storage.catalog().with_index(&self.partition, work)
    }
}

/// Returns true if a segment should be deleted. A leader never copies and deletes concurrently, so
/// an unfinished copy must have been abandoned.
fn should_delete(entry: &SegmentEntry, lineage: &Lineage) -> bool {
    entry.state != SegmentState::CopyFinished || lineage.has_passed(&entry.segment)
}

fn first_uncopied(log: &Log) -> i64 {
    (log.highest_remote_offset().unwrap_or(-1) + 1).max(log.local_log_start_offset())
}

/// Returns the oldest uncopied segment if it is due. It contains no open transactions or
/// uncommitted records.
fn next_to_copy(log: &Log, now_ms: i64) -> Result<Option<ClosedSegment>> {
    let Some(tiering) = log.tiering().filter(|tiering| !tiering.is_copy_disabled) else {
        return Ok(None);
    };
    let offset = first_uncopied(log);
    let Some(next) = log.closed_segments(offset).next() else { return Ok(None) };
    // Skip compacted logs, because the cleaner could replace a segment during the copy.
    if next.next_offset > log.last_stable_offset() || log.config().cleanup_policy.compact {
        return Ok(None);
    }
    let newer_bytes = log.bytes_from(next.next_offset)?;
    Ok(log.closed_segment(offset)?.filter(|closed| {
        is_due(tiering, log.config(), now_ms.saturating_sub(closed.max_timestamp()), newer_bytes)
    }))
}

fn raise_log_start(log: &impl LockedLog, offset: i64) -> Result<()> {
    // A new leader's high watermark can lag behind the remote segments. A later round advances the
    // rest of the way.
    let is_raised = with_tiered(log, |log| {
        match log.increment_log_start_offset(offset.min(log.high_watermark())) {
            Ok(is_raised) => Ok(is_raised),
            Err(AppendError::Rejected(_)) => Ok(false),
            Err(AppendError::Storage(error)) => Err(error.into()),
        }
    })?;
    if is_raised {
        log.log_start_raised();
    }
    Ok(())
}
