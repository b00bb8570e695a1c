//! Selects segments for compaction.
//!
//! A plan holds a lease on its segments. Retention waits for the lease to end, because each deleted
//! segment would make the cleaner start again. A truncation cannot wait, and revokes the lease.
use std::sync::{Arc, Weak};

use super::status::Requirement;
use super::{Log, LogLock, LogSteps};
use crate::cleaner::{Clearance, Compaction, DirtyStats, SourceSegment};
use crate::directory::CleanerCheckpoint;
use crate::error::{Error, Result};
use crate::segment::{AbortedRange, Segment};

impl Log {
    /// Returns the offset below which the cleaner has seen every record.
    pub fn cleaned_to(&self) -> i64 {
        self.cleaned_to
    }

    /// Returns the offset below which this log has no record that a tombstone or an abort marker
    /// below that offset has deleted. The cleaner never sees the records in remote storage.
    pub fn deletions_applied_to(&self) -> i64 {
        if self.tiering().is_some() || self.hides_remote_start() {
            return 0;
        }
        self.first_dirty(self.cleaned_to)
    }

    pub(crate) fn attach_cleaner_checkpoint(&mut self, checkpoint: Arc<CleanerCheckpoint>) {
        self.cleaner_checkpoint = Some(checkpoint);
    }

    /// Marks the records from `offset` on as dirty. This must precede their truncation, because
    /// the records that replace them may reach the disk at any time afterward.
    pub(super) fn lower_cleaned_to(&mut self, offset: i64) -> Result<()> {
        if offset < self.cleaned_to {
            self.checkpoint_cleaned_to(offset)?;
            self.cleaned_to = offset;
        }
        Ok(())
    }

    fn checkpoint_cleaned_to(&self, offset: i64) -> Result<()> {
        let checkpoint = self.cleaner_checkpoint.as_ref();
        checkpoint.map_or(Ok(()), |checkpoint| checkpoint.lower(&self.partition, offset))
    }

    /// Returns true if the log is compacted and has a closed segment that the cleaner has not seen.
    /// This takes constant time.
    pub fn has_dirty_segments(&self) -> bool {
        self.is_dirty_from(self.cleaned_to)
    }

    fn is_dirty_from(&self, cleaned_to: i64) -> bool {
        self.config.cleanup_policy.compact
            && !self.is_offline()
            && self.first_dirty(cleaned_to) < self.active().base_offset()
    }

    /// Reads the timestamps that the compaction lag settings and the table hold need, taking the
    /// lock once per dirty segment. [`Log::dirty_stats`] then finds them in memory.
    pub fn load_dirty_timestamps(log: &mut impl LogLock) -> Result<()> {
        match LogSteps::new(log).load_hold_times() {
            Err(Error::Stopped { .. }) => return Ok(()),
            loaded => loaded?,
        }
        let mut from = 0;
        while let Some(reader) = log.with_log(|log| log.next_lagging(from)).transpose()?.flatten() {
            from = reader.base_offset() + 1;
            if reader.cached_largest().is_none() {
                let largest = reader.largest();
                if log.with_log(|log| log.adopt_times(&[reader])) == Some(true) {
                    largest?;
                }
            }
        }
        Ok(())
    }

    /// Returns a reader for the next dirty segment, if a compaction lag is set.
    fn next_lagging(&mut self, from: i64) -> Result<Option<Segment>> {
        let has_min_lag = self.config.min_compaction_lag_ms > 0;
        let has_max_lag = self.config.max_compaction_lag_ms < i64::MAX;
        if !self.has_dirty_segments() || !(has_min_lag || has_max_lag) {
            return Ok(None);
        }
        let active = self.active().base_offset();
        let from = from.max(self.floor_base(self.cleaned_to)).min(active);
        let Some((_, segment)) = self.segments.range_mut(from..active).next() else {
            return Ok(None);
        };
        if has_max_lag {
            // The segment keeps the first timestamp, from which its age is measured.
            segment.age_ms(0, 0)?;
        }
        Ok(Some(segment.reader()))
    }

    /// Measures the dirty section, or returns `None` if there is nothing to compact.
    pub fn dirty_stats(&self, now_ms: i64) -> Result<Option<DirtyStats>> {
        self.dirty_stats_from(self.cleaned_to, now_ms)
    }

    fn dirty_stats_from(&self, cleaned_to: i64, now_ms: i64) -> Result<Option<DirtyStats>> {
        if !self.is_dirty_from(cleaned_to) {
            return Ok(None);
        }
        let (first_dirty, bound) = self.cleanable_range(cleaned_to, now_ms)?;
        let mut need = DirtyStats {
            dirty_bytes: 0,
            total_bytes: 0,
            delay_ms: self.compaction_delay_ms(first_dirty, now_ms)?,
            ratio_min: self.config.min_cleanable_dirty_ratio,
        };
        for (segment, next_base) in self.closed_segments_below(bound) {
            need.total_bytes += segment.bytes();
            if next_base > first_dirty {
                need.dirty_bytes += segment.bytes();
            }
        }
        Ok((need.dirty_bytes > 0).then_some(need))
    }

    /// Plans a compaction if the dirty section exceeds `min.cleanable.dirty.ratio` or is older than
    /// `max.compaction.lag.ms`.
    pub fn plan_compaction(&mut self, now_ms: i64) -> Result<Option<Compaction>> {
        if !self.dirty_stats(now_ms)?.is_some_and(|need| need.is_eligible()) {
            return Ok(None);
        }
        self.plan(self.cleaned_to, now_ms).map(Some)
    }

    /// Plans a compaction of all cleanable segments, even if they are clean. This removes
    /// tombstones that have expired since the last compaction.
    pub fn plan_full_compaction(&mut self, now_ms: i64) -> Result<Option<Compaction>> {
        self.dirty_stats_from(0, now_ms)?.map(|_| self.plan(0, now_ms)).transpose()
    }

    /// Plans a compaction regardless of the dirty ratio, for tombstones that an earlier compaction
    /// had to keep.
    pub fn plan_repeated_compaction(&mut self, now_ms: i64) -> Result<Option<Compaction>> {
        self.is_dirty_from(0).then(|| self.plan(self.cleaned_to, now_ms)).transpose()
    }

    fn plan(&mut self, cleaned_to: i64, now_ms: i64) -> Result<Compaction> {
        let (first_dirty, bound) = self.cleanable_range(cleaned_to, now_ms)?;
        if let Some((_, end_offset)) = self.closed_segments_below(bound).last() {
            self.warn_if_table_is_overtaken("compaction", end_offset);
        }
        if let Some(end) = self.producers.unread_end() {
            // The cleaner must know every batch that a producer may retry.
            self.read_back_producers(end)?;
        }
        self.revoke_compaction()?;
        let lease = Arc::new(());
        self.compaction_lease = Arc::downgrade(&lease);
        Ok(Compaction {
            disk: Arc::clone(&self.disk),
            directory: self.directory.clone(),
            descriptors: Arc::clone(&self.location.descriptors),
            config: Arc::clone(&self.config),
            sources: self.sources(bound),
            first_dirty,
            high_watermark: self.high_watermark,
            // A tombstone can arrive from the leader already expired. It still outlasts the older
            // values by one compaction, so that a crash during a swap cannot leave only a value.
            clearance: Clearance { offset: self.deletions_applied_to(), ..Clearance::UNLIMITED },
            aborted: Vec::new(),
            epochs: self.epochs.entries().to_vec(),
            last_batches: self.producers.last_batches(self.recovery_point.min(self.high_watermark)),
            lease,
        })
    }

    /// Returns the first dirty offset and the first uncleanable offset. The latter can be lower if
    /// a new Iceberg table has yet to read records that are already compacted.
    fn cleanable_range(&self, cleaned_to: i64, now_ms: i64) -> Result<(i64, i64)> {
        let first_dirty = self.first_dirty(cleaned_to);
        let bound = self.first_uncleanable(first_dirty, now_ms)?;
        Ok((first_dirty, bound.min(self.first_held(0, now_ms)?)))
    }

    /// Records below the log start offset count as dirty, because a crash can make them readable
    /// again.
    fn first_dirty(&self, cleaned_to: i64) -> i64 {
        cleaned_to.max(self.floor_base(i64::MIN))
    }

    /// Returns the first offset that must not be compacted. Compaction excludes the active segment
    /// and records that are unstable, unflushed, or newer than `min.compaction.lag.ms`.
    ///
    /// A transaction is treated as open until its marker is on disk, because a crash could lose the
    /// marker and keep the records. The same applies to a marker above the high watermark, which
    /// could be truncated. If those markers are unknown, the cleaner waits for the high watermark
    /// to pass them, which happens soon after startup.
    fn first_uncleanable(&self, first_dirty: i64, now_ms: i64) -> Result<i64> {
        if !self.producers.knows_ends_from(self.high_watermark) {
            return Ok(0);
        }
        let ended = self.first_unsynced_end().unwrap_or(i64::MAX);
        // The last stable offset is never below the log start offset, which a crash can lower again.
        let unstable = self.producers.first_unstable_offset().unwrap_or(i64::MAX);
        let stable = self.high_watermark.min(unstable).min(self.recovery_point).min(ended);
        let mut bound = self.active().base_offset().min(stable);
        let lag_ms = self.config.min_compaction_lag_ms;
        if lag_ms > 0 {
            let from = self.floor_base(first_dirty).min(bound);
            for (base_offset, segment) in self.segments.range(from..bound) {
                if segment.retention_timestamp()? > now_ms.saturating_sub(lag_ms) {
                    bound = *base_offset;
                    break;
                }
            }
        }
        Ok(bound)
    }

    /// Returns the closed segments below `bound`, each with the base offset of the next segment.
    pub(super) fn closed_segments_below(
        &self,
        bound: i64,
    ) -> impl Iterator<Item = (&Segment, i64)> {
        let bases = self.segments.keys().skip(1).copied();
        let segments = self.segments.values().map(|segment| &**segment);
        segments.zip(bases).take_while(move |(_, next_base)| *next_base <= bound)
    }

    fn sources(&self, bound: i64) -> Vec<SourceSegment> {
        let source = |(segment, next_base): (&Segment, i64)| SourceSegment {
            base_offset: segment.base_offset(),
            next_base,
            records: segment.records().duplicate(),
            bytes: segment.bytes(),
            index_bytes: 0,
        };
        self.closed_segments_below(bound).map(source).collect()
    }

    /// Checks that a leased segment has lost no records, and returns the size of its larger index.
    pub(crate) fn checked_index_bytes(&self, source: &SourceSegment) -> Result<u64> {
        let segment = &self.segments[&source.base_offset];
        segment.check_complete(source.next_base)?;
        segment.index_bytes()
    }

    /// Returns the first base offset at or after `from`, and that segment's aborted transactions.
    pub(crate) fn next_aborted(&self, from: i64) -> Result<Option<(i64, Vec<AbortedRange>)>> {
        let next = self.segments.range(from..).next();
        next.map(|(base_offset, segment)| Ok((*base_offset, segment.aborted()?))).transpose()
    }

    /// Returns the milliseconds by which the oldest dirty record in a closed segment has exceeded
    /// `max.compaction.lag.ms`.
    fn compaction_delay_ms(&self, first_dirty: i64, now_ms: i64) -> Result<i64> {
        let lag_ms = self.config.max_compaction_lag_ms;
        if lag_ms == i64::MAX {
            return Ok(0);
        }
        let from = self.floor_base(first_dirty);
        let active = self.active().base_offset();
        let mut oldest = i64::MAX;
        for (_, segment) in self.segments.range(from..active.max(from)) {
            oldest = oldest.min(segment.first_timestamp()?);
        }
        Ok(now_ms.saturating_sub(lag_ms).saturating_sub(oldest).max(0))
    }

    /// Returns true if `lease` belongs to this log and has not been revoked.
    pub(crate) fn has_leased(&self, lease: &Arc<()>) -> bool {
        self.compaction_lease.as_ptr() == Arc::as_ptr(lease)
    }

    /// Stops the compaction in progress, if any. This must precede any change to a closed segment.
    pub(crate) fn revoke_compaction(&mut self) -> Result<()> {
        self.compaction_lease = Weak::new();
        self.cancel_swap()
    }

    /// Returns true if retention must leave the segments to a compaction in progress. A full disk
    /// cannot wait, and neither can a log that is no longer compacted.
    pub(super) fn defer_retention(&mut self) -> bool {
        let is_deferred = self.compaction_lease.strong_count() > 0
            && self.config.cleanup_policy.compact
            && !self.is_disk_full();
        self.is_retention_deferred |= is_deferred;
        is_deferred
    }

    /// Returns true if retention has waited for a compaction, and should run once that has ended.
    pub fn is_retention_deferred(&self) -> bool {
        self.is_retention_deferred
    }

    /// Records that a compaction has swapped in all of its segments. Returns the checkpoint, which
    /// the caller writes without the lock.
    pub(crate) fn finish_compaction(
        &mut self,
        cleaned_to: i64,
    ) -> Result<Option<Arc<CleanerCheckpoint>>> {
        self.require(Requirement::IntactRecords)?;
        self.cleaned_to = self.cleaned_to.max(cleaned_to);
        if let Some(checkpoint) = &self.cleaner_checkpoint {
            checkpoint.raise(&self.partition, self.cleaned_to);
        }
        Ok(self.cleaner_checkpoint.clone())
    }

    /// Takes the log offline if its disk has failed. Other errors only cause repeated work.
    pub(crate) fn on_cleaner_checkpoint_failed(&mut self, error: Error) -> Result<()> {
        if error.is_disk_failure() {
            return self.mutate(Requirement::IntactRecords, |_| Err(error));
        }
        tracing::warn!(partition = %self.name, %error, "cannot write the cleaner's checkpoint: a restart will repeat this compaction");
        Ok(())
    }
}
