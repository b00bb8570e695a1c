//! Selects segments for compaction and installs the result.
//!
//! A plan holds a lease on its segments. Retention waits for the lease to end, because each deleted
//! segment would make the cleaner start again. A truncation cannot wait, and revokes the lease.
use std::sync::{Arc, Weak};

use super::Log;
use super::status::Requirement;
use crate::cleaner::{CleanedSegments, Compaction, DirtyStats, SourceSegment, discard, rename_all};
use crate::directory::CleanerCheckpoint;
use crate::error::Result;
use crate::names::{CLEANED_SUFFIX, SWAP_SUFFIX};
use crate::segment::{AbortedRange, Segment};

impl Log {
    /// Returns the offset below which the cleaner has seen every record.
    pub fn cleaned_to(&self) -> i64 {
        self.cleaned_to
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
        checkpoint.map_or(Ok(()), |checkpoint| checkpoint.set(&self.partition, offset))
    }

    /// Measures the dirty section, or returns `None` if there is nothing to compact.
    pub fn dirty_stats(&self, now_ms: i64) -> Result<Option<DirtyStats>> {
        self.dirty_stats_from(self.cleaned_to, now_ms)
    }

    fn dirty_stats_from(&self, cleaned_to: i64, now_ms: i64) -> Result<Option<DirtyStats>> {
        if !self.config.cleanup_policy.compact || self.is_offline() || self.segments.len() < 2 {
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

    fn plan(&mut self, cleaned_to: i64, now_ms: i64) -> Result<Compaction> {
        let (first_dirty, bound) = self.cleanable_range(cleaned_to, now_ms)?;
        if let Some((_, end_offset)) = self.closed_segments_below(bound).last() {
            self.warn_if_table_is_overtaken("compaction", end_offset);
        }
        // Read all segments, because a transaction is indexed in the segment of its marker, which
        // may be past `bound`.
        let mut aborted = Vec::new();
        for segment in self.segments.values() {
            aborted.extend(segment.aborted()?);
        }
        aborted.retain(|range: &AbortedRange| range.first_offset < bound);
        if let Some(end) = self.producers.unread_end() {
            // The cleaner must know every batch that a producer may retry.
            self.read_back_producers(end)?;
        }
        let lease = Arc::new(());
        self.compaction_lease = Arc::downgrade(&lease);
        Ok(Compaction {
            disk: Arc::clone(&self.disk),
            directory: self.directory.clone(),
            descriptors: Arc::clone(&self.location.descriptors),
            config: Arc::clone(&self.config),
            sources: self.sources(bound)?,
            first_dirty,
            high_watermark: self.high_watermark,
            aborted,
            epochs: self.epochs.entries().to_vec(),
            last_batches: self.producers.last_batches(self.recovery_point.min(self.high_watermark)),
            lease,
        })
    }

    /// Returns the first dirty offset and the first uncleanable offset. The latter can be lower if
    /// a new Iceberg table has yet to read records that are already compacted.
    fn cleanable_range(&self, cleaned_to: i64, now_ms: i64) -> Result<(i64, i64)> {
        // Records below the log start offset are included, because a crash can make them readable
        // again.
        let first_dirty = cleaned_to.max(self.floor_base(i64::MIN));
        Ok((first_dirty, self.first_uncleanable(now_ms)?.min(self.first_held(0, now_ms)?)))
    }

    /// Returns the first offset that must not be compacted. Compaction excludes the active segment
    /// and records that are unstable, unflushed, or newer than `min.compaction.lag.ms`.
    ///
    /// A transaction is treated as open until its marker is on disk, because a crash could lose the
    /// marker and keep the records. The same applies to a marker above the high watermark, which
    /// could be truncated. If those markers are unknown, the cleaner waits for the high watermark
    /// to pass them, which happens soon after startup.
    fn first_uncleanable(&self, now_ms: i64) -> Result<i64> {
        if !self.producers.knows_ends_from(self.high_watermark) {
            return Ok(0);
        }
        let ended = self.first_unsynced_end().unwrap_or(i64::MAX);
        let stable = self.last_stable_offset().min(self.recovery_point).min(ended);
        let mut bound = self.active().base_offset().min(stable);
        let lag_ms = self.config.min_compaction_lag_ms;
        if lag_ms > 0 {
            for (base_offset, segment) in self.segments.range(..bound) {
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

    fn sources(&self, bound: i64) -> Result<Vec<SourceSegment>> {
        let source = |(segment, next_base): (&Segment, i64)| {
            segment.check_complete(next_base)?;
            Ok(SourceSegment {
                base_offset: segment.base_offset(),
                next_base,
                records: segment.records().duplicate(),
                bytes: segment.bytes(),
                index_bytes: segment.index_bytes()?,
            })
        };
        self.closed_segments_below(bound).map(source).collect()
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

    /// Stops the compaction in progress, if any, and makes its result unusable.
    pub(super) fn revoke_compaction(&mut self) {
        self.compaction_lease = Weak::new();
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

    /// Swaps in compacted segments. If the log was truncated in the meantime, discards them and
    /// returns false.
    pub fn install_compaction(&mut self, cleaned: CleanedSegments, now_ms: i64) -> Result<bool> {
        self.mutate(Requirement::IntactRecords, |log| {
            if !log.compaction_lease.ptr_eq(&Arc::downgrade(&cleaned.lease)) {
                return log.discard_cleaned(&cleaned.groups).map(|()| false);
            }
            log.revoke_compaction();
            log.compactions += 1;
            for (index, group) in cleaned.groups.iter().enumerate() {
                if let Err(error) = log.replace(group, now_ms) {
                    // The next startup removes any files that remain.
                    let _ = log.discard_cleaned(&cleaned.groups[index + 1..]);
                    return Err(error);
                }
            }
            log.recent.clear();
            log.cleaned_to = log.cleaned_to.max(cleaned.cleaned_to);
            if let Err(error) = log.checkpoint_cleaned_to(log.cleaned_to) {
                if error.is_disk_failure() {
                    return Err(error);
                }
                tracing::warn!(partition = %log.name, %error, "cannot write the cleaner's checkpoint: a restart will repeat this compaction");
            }
            Ok(true)
        })
    }

    fn discard_cleaned(&self, groups: &[Vec<i64>]) -> Result<()> {
        let disk = self.disk.as_ref();
        groups.iter().try_for_each(|group| discard(disk, &self.directory, group[0], CLEANED_SUFFIX))
    }

    fn replace(&mut self, group: &[i64], now_ms: i64) -> Result<()> {
        let first = group[0];
        // This commits the swap, so it must not happen before the lease has been checked.
        let suffixes = [CLEANED_SUFFIX, SWAP_SUFFIX];
        if let Err(error) = rename_all(self.disk.as_ref(), &self.directory, first, suffixes) {
            for suffix in [SWAP_SUFFIX, CLEANED_SUFFIX] {
                discard(self.disk.as_ref(), &self.directory, first, suffix)?;
            }
            return Err(error);
        }
        for base_offset in group {
            self.retire_compacted(*base_offset, *base_offset != first, now_ms)?;
        }
        rename_all(self.disk.as_ref(), &self.directory, first, [SWAP_SUFFIX, ""])?;
        let segment = Segment::open(&self.location, first, &self.config, now_ms)?;
        self.segments.insert(first, Box::new(segment));
        Ok(())
    }
}
