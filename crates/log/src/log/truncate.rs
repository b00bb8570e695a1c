//! Log truncation, which a follower uses to remove records that its leader does not have.
//!
//! A long truncation is a series of shorter ones. Each is durable and leaves a prefix of the log,
//! as a crash during a single truncation would. The producer state is rebuilt before each of them,
//! while the log is still unchanged.
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_wal::WalEvent;
use ottla_world::File;

use super::status::Requirement;
use super::steps::SEGMENTS_PER_STEP;
use super::truncation_plan::{PlanOutcome, RemainingState, TruncationPlan};
use super::{Log, LogLock, LogSteps};
use crate::error::{Error, Result};

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// See [`Log::truncate_to`].
    pub fn truncate_to(&mut self, offset: i64, now_ms: i64) -> Result<bool> {
        self.truncate(offset, false, now_ms)
    }

    /// See [`Log::truncate_as_follower`].
    pub fn truncate_as_follower(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        let may_be_compacted =
            self.locked(|log| Ok(offset < log.high_watermark.max(log.cleaned_to)))?;
        self.truncate(offset, may_be_compacted, now_ms).map(drop)
    }

    /// Restarts the log at `offset`, below which the partition's records have been deleted. An
    /// interruption can leave the log without its oldest segments.
    pub fn skip_to(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        self.revoke_compaction()?;
        self.step(Requirement::IntactRecords, |log| {
            if log.segments.len() > 1 {
                log.move_log_start(log.floor_base(offset))?;
            }
            Ok(())
        })?;
        self.delete_before_start(usize::MAX, now_ms)?;
        // The records that replace them may need the space.
        self.remove_deleted_files(i64::MAX)?;
        self.truncate_fully_and_start_at(offset, now_ms)
    }

    fn truncate(&mut self, offset: i64, removes_gap: bool, now_ms: i64) -> Result<bool> {
        let offset = offset.max(0);
        let has_records = self.step(Requirement::IntactRecords, |log| {
            let high_watermark = log.high_watermark;
            if offset < high_watermark {
                tracing::warn!(partition = %log.name, offset, high_watermark, "truncating below the high watermark");
            }
            if offset >= log.log_end {
                log.epochs.truncate_from_end(offset)?;
            }
            Ok(offset < log.log_end)
        })?;
        if has_records {
            self.revoke_compaction()?;
            self.flush_before_truncation(offset, now_ms)?;
            while self.truncate_toward(offset, removes_gap, now_ms)? > offset {}
        }
        Ok(has_records)
    }

    /// Writes back the log's records, so that little remains to sync under the lock.
    fn flush_before_truncation(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        let prepared = self.locked(|log| {
            if !Lock::IS_SHARED || log.is_disk_full() {
                return Ok(None);
            }
            // The first step would have to lower a higher recovery point, which takes more syncs.
            let last_kept = log.segments.keys().nth_back(SEGMENTS_PER_STEP).copied().unwrap_or(0);
            let kept = log.floor_base(offset).max(last_kept);
            Ok(log.prepare_flush()?.map(|pending| pending.up_to(kept)))
        });
        match prepared.and_then(|pending| self.run_flush(pending, now_ms)) {
            // The truncation itself needs no space.
            Err(error) if error.is_disk_full() && !error.is_failed_sync() => Ok(()),
            flushed => flushed,
        }
    }

    /// Attempts one truncation on the way to `offset`, and returns the log end offset.
    fn truncate_toward(&mut self, offset: i64, removes_gap: bool, now_ms: i64) -> Result<i64> {
        let (end, plan, _open_files) = self.step(Requirement::IntactRecords, |log| {
            let lowest =
                log.segments.keys().nth_back(SEGMENTS_PER_STEP).filter(|_| Lock::IS_SHARED);
            let mut end = lowest.map_or(offset, |lowest| offset.max(*lowest));
            if end >= log.log_end {
                return Ok((log.log_end, None, Vec::new()));
            }
            if log.floor_base(end) > end {
                log.truncate_fully_at(end.min(log.log_start_offset()), now_ms)?;
                log.sync_truncation()?;
                return Ok((log.log_end, None, Vec::new()));
            }
            if removes_gap {
                end = log.records_end_below(end)?.max(log.log_start.min(end));
            }
            Ok((end, Some(TruncationPlan::new(log, end)), log.open_records_after(end)))
        })?;
        let Some(mut plan) = plan else { return Ok(end) };
        let outcome = plan.read(now_ms);
        self.step(Requirement::IntactRecords, |log| {
            if !plan.applies_to(log) {
                return Ok(log.log_end);
            }
            match outcome? {
                PlanOutcome::DamagedSnapshot(snapshot) => {
                    log.producers.remove_snapshot(snapshot)?
                }
                PlanOutcome::Ready(remaining) => {
                    log.truncate_segments(end, *remaining, now_ms)?;
                    assert!(log.cleaned_to <= end, "{} is cleaned beyond its end", log.name);
                    log.sync_truncation()?;
                }
            }
            Ok(log.log_end)
        })
    }
}

impl Log {
    /// Removes all records at or after `offset`. Returns false if there were none.
    ///
    /// A tiered log that is truncated into its remote records becomes empty at its log start
    /// offset. It has no producer state for `offset`, so it must be rebuilt from a remote segment.
    ///
    /// On a full disk the truncation may remain unsynced. [`Log::try_resume`] syncs it before the
    /// next write.
    pub fn truncate_to(&mut self, offset: i64, now_ms: i64) -> Result<bool> {
        LogSteps::new(self).truncate_to(offset, now_ms)
    }

    /// Like [`Log::truncate_to`], for a follower that fetches the rest from its leader.
    ///
    /// After an unclean election, `offset` can lie in a gap that compaction has left. The log then
    /// ends at its last batch instead. Otherwise it would not fetch the leader's records in that
    /// gap, and its consumers could not reach its end.
    pub fn truncate_as_follower(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        LogSteps::new(self).truncate_as_follower(offset, now_ms)
    }

    /// Returns the offset after the last batch that a truncation to `offset` keeps, or 0.
    fn records_end_below(&self, offset: i64) -> Result<i64> {
        let segments = self.segments.range(..offset).rev();
        for (_, segment) in segments.filter(|(_, segment)| segment.bytes() > 0) {
            let mut reader = segment.reader();
            reader.truncate_in_memory(offset)?;
            if reader.bytes() > 0 {
                return reader.next_offset();
            }
        }
        Ok(0)
    }

    /// Opens the segments that a step is about to remove. Freeing a large file's blocks takes
    /// time, and happens when its last descriptor is closed. A full disk needs the space at once.
    fn open_records_after(&self, offset: i64) -> Vec<Arc<dyn File>> {
        let count = if self.is_disk_full() { 0 } else { SEGMENTS_PER_STEP };
        let segments = self.segments.range(offset + 1..).take(count);
        segments.filter_map(|(_, segment)| segment.records().handle().ok()).collect()
    }

    fn truncate_segments(
        &mut self,
        offset: i64,
        remaining: RemainingState,
        now_ms: i64,
    ) -> Result<()> {
        self.location.truncations.fetch_add(1, Ordering::SeqCst);
        let keeps = self.floor_base(offset);
        self.revoke_compaction()?;
        self.lower_cleaned_to(keeps)?;
        let later: Vec<i64> =
            self.segments.range(keeps + 1..).map(|(base_offset, _)| *base_offset).collect();
        let is_whole = later.is_empty();
        let raised = self.recovery_marker.set_for_truncation(self.recovery_point().min(offset));
        self.tolerate_full_disk(raised)?;
        for base_offset in later.into_iter().rev() {
            self.remove_segment_now(base_offset)?;
        }
        if !is_whole {
            // If the truncation survives a crash, the removed segments must not reappear.
            let path = &self.directory;
            self.disk.sync_dir(path).map_err(Error::io("sync", path))?;
        }
        let config = Arc::clone(&self.config);
        let active = self.active_mut();
        active.truncate_to(offset, Some(remaining.largest), now_ms)?;
        active.unseal(&config)?;
        self.records_end = self.active().next_offset()?;
        if self.records_end < offset {
            // The records that fill this gap are not synced yet.
            let lowered = self.recovery_marker.set_for_truncation(self.recovery_point());
            self.tolerate_full_disk(lowered)?;
        }
        self.epochs.truncate_from_end(offset)?;
        self.set_log_end(offset);
        self.log_start = self.log_start.min(offset);
        self.assert_offsets_ordered();
        self.write_wal_event(WalEvent::Truncated(offset));
        match remaining.producers {
            Some(producers) => self.producers.rewind_to(producers, self.retained_start_offset())?,
            None => self.reload_producers(now_ms)?,
        }
        // The replayed markers are committed, even if the high watermark never moves again.
        self.producers.release_before(self.high_watermark);
        Ok(())
    }

    /// Syncs the truncation. Otherwise, a crash could bring back the removed records in place of
    /// newer records, or mixed with them.
    pub(super) fn sync_truncation(&mut self) -> Result<()> {
        let kept = self.sync_everything().and_then(|flushed| self.on_flushed(flushed.offset));
        self.tolerate_full_disk(kept).map(drop)
    }

    /// Lowers the offsets to the new log end.
    pub(super) fn set_log_end(&mut self, offset: i64) {
        self.log_end = offset;
        self.recovery_point = self.recovery_point.min(offset);
        self.producers.set_synced_to(self.recovery_point);
        self.high_watermark = self.high_watermark.min(offset);
        self.remote.highest_offset = None;
        self.truncations += 1;
        self.recent.clear();
    }
}
