//! Restores records from the write-ahead log (WAL) that are missing from the segments after a
//! crash.
use ottla_ids::LeaderEpoch;
use ottla_wal::{LogPlan, PlannedAppend, Replay};
use ottla_wire::records::{BatchView, BatchViews};

use crate::append::AppendOrigin;
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::status::Requirement;

impl Log {
    /// Appends the WAL records that are missing from the segments, flushes, and returns the number
    /// of restored batches. This is idempotent.
    ///
    /// `synced_to` is the recovery point that the previous process recorded. Gaps below it come
    /// from compaction, and only gaps at or above it can come from a crash.
    pub(crate) fn replay(&mut self, replay: &Replay, synced_to: i64, now_ms: i64) -> Result<usize> {
        let Some(plan) = self.wal_key().and_then(|key| replay.log(key)) else { return Ok(0) };
        if replay.needs_markers() && !self.has_replay_marker()? {
            tracing::info!(
                partition = %self.name,
                "ignoring the write-ahead log: the log has been opened since the crash, or none of \
                 its entries had been acknowledged"
            );
            return Ok(0);
        }
        let mut restored = 0;
        self.restore_start(plan, now_ms)?;
        let log_start = self.log_start;
        for append in &plan.appends {
            // Skip appends whose segment was deleted. Other appends below the log start offset are
            // still needed, because they may contain a transaction marker.
            if append.last_offset < self.first_base() {
                continue;
            }
            if append.last_offset >= self.log_end.min(synced_to)
                && !self.has_batches(append.base_offset, append.last_offset, append.leader_epoch)?
            {
                restored += self.restore(append, replay, synced_to, now_ms)?;
            }
        }
        // The first restored batch may begin below the log start offset.
        if self.log_start < log_start.min(self.log_end) {
            self.mutate(Requirement::DirectoryEntries, |log| {
                log.move_log_start(log_start.min(log.log_end))
            })?;
        }
        if restored > 0 {
            let batches = restored;
            let log_end = self.log_end;
            tracing::info!(partition = %self.name, batches, log_end, "records restored from the write-ahead log");
        }
        // The WAL is about to be emptied.
        match self.mutate(Requirement::IntactRecords, Log::sync_everything) {
            // A flush omits the active segment's indexes, which recovery rebuilds.
            Err(error) if error.is_disk_full() && !error.is_failed_sync() => self.flush(now_ms)?,
            flushed => self.on_flushed(flushed?.offset)?,
        }
        Ok(restored)
    }

    fn restore_start(&mut self, plan: &LogPlan, now_ms: i64) -> Result<()> {
        let Some(offset) = plan.log_start.filter(|offset| *offset > self.log_start) else {
            return Ok(());
        };
        self.mutate(Requirement::IntactRecords, |log| {
            if offset > log.log_end {
                log.truncate_fully_at(offset, now_ms)
            } else {
                log.move_log_start(offset)
            }
        })
    }

    /// Appends the missing batches from a WAL entry.
    fn restore(
        &mut self,
        append: &PlannedAppend,
        replay: &Replay,
        synced_to: i64,
        now_ms: i64,
    ) -> Result<usize> {
        if append.previous_end_offset > self.log_end {
            // The records in between never reached the disk, so nothing after them was
            // acknowledged.
            let PlannedAppend { previous_end_offset, base_offset, .. } = *append;
            tracing::warn!(partition = %self.name, previous_end_offset, base_offset, log_end = self.log_end, "cannot restore records from the write-ahead log: earlier records are missing");
            return Ok(0);
        }
        let records = replay.records(append.records)?;
        let mut restored = 0;
        let mut position = 0;
        for batch in BatchViews::new(&records) {
            let batch =
                batch.map_err(|error| Error::corrupt(&self.directory, error.to_string()))?;
            let range = position..position + batch.size();
            position = range.end;
            if batch.base_offset >= append.truncated_at
                || !self.is_batch_missing(&batch, synced_to, now_ms)?
            {
                continue;
            }
            let policy = self.append_policy();
            let records = records.slice(range);
            let batches = policy
                .validate(records, AppendOrigin::Replication, now_ms)
                .map_err(|rejection| Error::corrupt(&self.directory, rejection.message))?;
            self.append_restored(&batches)?;
            restored += 1;
        }
        Ok(restored)
    }

    /// Returns true if a batch from the WAL is missing from the log. A batch is identified by its
    /// offset and leader epoch. If the log has a different batch or a gap there, a segment lost its
    /// tail while the next segment survived. The log is then truncated, since the WAL has all later
    /// records.
    fn is_batch_missing(
        &mut self,
        batch: &BatchView<'_>,
        synced_to: i64,
        now_ms: i64,
    ) -> Result<bool> {
        let offset = batch.base_offset;
        let epoch = LeaderEpoch(batch.partition_leader_epoch);
        if batch.last_offset() < self.first_base() {
            return Ok(false);
        }
        if offset >= self.log_end {
            return Ok(self.epochs.latest().is_none_or(|latest| latest.leader_epoch <= epoch));
        }
        if offset < synced_to || self.has_batches(offset, batch.last_offset(), epoch)? {
            return Ok(false);
        }
        tracing::warn!(partition = %self.name, offset, "records are missing after a crash: restoring them and all later records from the \
             write-ahead log");
        self.truncate_to(offset, now_ms)?;
        Ok(true)
    }

    pub(in crate::log) fn first_base(&self) -> i64 {
        self.segments.first_key_value().map_or(self.log_start, |(base_offset, _)| *base_offset)
    }

    /// Returns true if contiguous batches cover `first..=last` and the last batch has
    /// `leader_epoch`.
    fn has_batches(&self, first: i64, last: i64, leader_epoch: LeaderEpoch) -> Result<bool> {
        let base_offset = self.floor_base(first);
        let is_one_segment = base_offset == self.floor_base(last);
        Ok(is_one_segment
            && self.segments[&base_offset].holds_batches(first, last, leader_epoch)?)
    }
}
