//! Retention, which selects old segments and moves the log start offset past them. `deletion` then
//! removes the segments below that offset.
use super::status::Requirement;
use super::steps::READERS_MAX;
use super::{Log, LogLock, LogSteps};
use crate::directory::Checkpoint;
use crate::error::Result;
use crate::segment::Segment;

/// Maximum number of segments that are deleted without a checkpoint, which lists every log of the
/// directory and would take longer than the deletion.
const QUICK_DELETION_SEGMENTS_MAX: usize = 4;

/// A limit that retention enforces.
#[derive(Clone, Copy, Debug)]
enum Limit {
    Size,
    Time,
}

/// Reason for a deletion.
#[derive(Clone, Copy, Debug)]
pub(super) enum DeletionReason {
    LogStart,
    Size { excess_bytes: u64 },
    Time { now_ms: i64, retention_ms: i64 },
}

/// The next action for one limit.
enum Selection {
    Nothing,
    /// The timestamps of these segments are needed first.
    Unread(UnreadTimes),
    /// The log start offset has moved past the expired segments.
    Expired,
    /// The segments below this offset exceed the local retention limit.
    Copied(i64),
}

struct UnreadTimes {
    readers: Vec<Segment>,
    active_base: i64,
    /// Reading ends with the first segment that this keeps.
    cutoff: Cutoff,
}

/// The oldest times that a time limit keeps.
#[derive(Clone, Copy)]
struct Cutoff {
    timestamp_ms: i64,
    /// `None` if only timestamps count.
    append_ms: Option<i64>,
    backfill_age_ms: i64,
}

impl Cutoff {
    fn expires(self, segment: &Segment) -> Result<bool> {
        if segment.retention_timestamp()? >= self.timestamp_ms {
            return Ok(false);
        }
        let Some(append_ms) = self.append_ms else { return Ok(true) };
        Ok(segment.latest_time(self.backfill_age_ms)? < append_ms)
    }

    /// Returns false if the segment's cached times show that it is kept.
    fn may_expire(self, segment: &Segment) -> bool {
        let may_be_before = |time: Option<i64>, limit| time.is_none_or(|time| time < limit);
        may_be_before(segment.cached_retention_timestamp(), self.timestamp_ms)
            && self.append_ms.is_none_or(|limit| may_be_before(segment.cached_modified_ms(), limit))
    }
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// See [`Log::delete_old_segments`].
    pub fn delete_old_segments(&mut self, now_ms: i64) -> Result<usize> {
        self.step(Requirement::DirectoryEntries, |log| {
            log.is_retention_deferred = false;
            log.expire(DeletionReason::LogStart, now_ms)
        })?;
        let mut deleted = self.delete_before_start(usize::MAX, now_ms)?;
        self.load_hold_times()?;
        for limit in [Limit::Size, Limit::Time] {
            deleted += self.enforce(limit, now_ms)?;
        }
        if self.locked(|log| Ok(log.must_reclaim_space()))? {
            self.remove_deleted_files(i64::MAX)?;
        }
        Ok(deleted)
    }

    fn enforce(&mut self, limit: Limit, now_ms: i64) -> Result<usize> {
        loop {
            match self.step(Requirement::DirectoryEntries, |log| log.select(limit, now_ms))? {
                Selection::Nothing => return Ok(0),
                Selection::Expired => {
                    self.checkpoint_before_long_deletion()?;
                    return self.delete_before_start(usize::MAX, now_ms);
                }
                Selection::Copied(end) => return self.delete_copied(end, now_ms),
                Selection::Unread(unread) => {
                    let outcome = unread.read();
                    self.step(Requirement::DirectoryEntries, |log| {
                        if log.adopt_times(&unread.readers) { outcome } else { Ok(()) }
                    })?;
                }
            }
        }
    }

    /// Keeps a crash during the deletion from bringing back records that clients have seen expire.
    fn checkpoint_before_long_deletion(&mut self) -> Result<()> {
        let row = self.locked(|log| {
            let is_long =
                log.segments.range(..log.log_start).nth(QUICK_DELETION_SEGMENTS_MAX).is_some();
            Ok(log.published.as_ref().filter(|_| is_long).map(|published| published.row.clone()))
        })?;
        match row.map(|row| row.sync(Checkpoint::LogStarts)) {
            Some(Err(error)) if error.is_disk_failure() => {
                self.step(Requirement::DirectoryEntries, |_| Err(error))
            }
            // A full disk needs the deletion. The periodic checkpoint reports other errors.
            _ => Ok(()),
        }
    }
}

impl UnreadTimes {
    fn read(&self) -> Result<()> {
        for reader in &self.readers {
            let has_timestamps = reader.largest()?.timestamp >= 0;
            reader.release();
            if reader.base_offset() < self.active_base
                && (self.cutoff.append_ms.is_some() || !has_timestamps)
            {
                reader.cache_modified_ms()?;
            }
            if !self.cutoff.expires(reader)? {
                break;
            }
        }
        Ok(())
    }
}

impl Log {
    /// Deletes segments that exceed the time or size limit or are below the log start offset, and
    /// returns how many were deleted. The files are renamed now and removed later by
    /// [`Log::remove_deleted_files`].
    ///
    /// A log that is copied to remote storage uses `local.retention.*`, deletes only segments that
    /// have been copied, and keeps its log start offset. An expired active segment is rolled so
    /// that it can be copied.
    ///
    /// Nothing is deleted during a compaction; see [`Log::is_retention_deferred`].
    pub fn delete_old_segments(&mut self, now_ms: i64) -> Result<usize> {
        LogSteps::new(self).delete_old_segments(now_ms)
    }

    fn select(&mut self, limit: Limit, now_ms: i64) -> Result<Selection> {
        let Some(reason) = self.deletion_reason(limit, now_ms) else {
            return Ok(Selection::Nothing);
        };
        if let DeletionReason::Time { retention_ms, .. } = reason
            && let Some(unread) = self.unread_times(now_ms, retention_ms)
        {
            return Ok(Selection::Unread(unread));
        }
        if self.copying_config().is_some() {
            return self.select_copied(reason, now_ms).map(Selection::Copied);
        }
        Ok(if self.expire(reason, now_ms)? { Selection::Expired } else { Selection::Nothing })
    }

    /// Returns `None` if the limit does not apply to this log.
    fn deletion_reason(&self, limit: Limit, now_ms: i64) -> Option<DeletionReason> {
        let (retention_bytes, retention_ms) = match self.copying_config() {
            Some(_) if self.remote.highest_offset.is_none() => return None,
            Some(tiering) => (
                tiering.effective_local_retention_bytes(&self.config),
                tiering.effective_local_retention_ms(&self.config),
            ),
            None if !self.config.cleanup_policy.delete => return None,
            None => (self.config.retention_bytes, self.config.retention_ms),
        };
        match limit {
            Limit::Size => {
                let kept = u64::try_from(retention_bytes).ok()?;
                Some(DeletionReason::Size { excess_bytes: self.size().checked_sub(kept)? })
            }
            Limit::Time => {
                (retention_ms >= 0).then_some(DeletionReason::Time { now_ms, retention_ms })
            }
        }
    }

    fn cutoff(&self, now_ms: i64, retention_ms: i64) -> Cutoff {
        let hold_ms = self.config.append_hold_ms.filter(|hold_ms| *hold_ms <= retention_ms);
        Cutoff {
            timestamp_ms: now_ms.saturating_sub(retention_ms),
            append_ms: hold_ms.map(|hold_ms| now_ms.saturating_sub(hold_ms)),
            backfill_age_ms: self.config.backfill_age_ms(),
        }
    }

    /// Returns the oldest segments that may have expired, but whose times are not cached.
    fn unread_times(&self, now_ms: i64, retention_ms: i64) -> Option<UnreadTimes> {
        let cutoff = self.cutoff(now_ms, retention_ms);
        let active_base = self.active().base_offset();
        let is_unread = |segment: &&Segment| {
            if segment.base_offset() == active_base {
                return segment.cached_largest().is_none();
            }
            segment.cached_retention_timestamp().is_none()
                || (cutoff.append_ms.is_some() && segment.cached_modified_ms().is_none())
        };
        let committed = self.segments.range(..self.high_watermark).map(|(_, segment)| &**segment);
        let unread = committed.take_while(|segment| cutoff.may_expire(segment)).filter(is_unread);
        let readers: Vec<Segment> = unread.take(READERS_MAX).map(Segment::reader).collect();
        let unread = UnreadTimes { readers, active_base, cutoff };
        (!unread.readers.is_empty()).then_some(unread)
    }

    /// Moves the log start offset past the segments to which `reason` applies. Returns false if
    /// there are none.
    pub(super) fn expire(&mut self, reason: DeletionReason, now_ms: i64) -> Result<bool> {
        let mut deletable = self.deletable(reason)?;
        if !deletable.is_empty() {
            let first_held = self.first_held_from_retention(reason, now_ms)?;
            deletable.retain(|base_offset| *base_offset < first_held);
        }
        if deletable.is_empty() || self.defer_retention() {
            return Ok(false);
        }
        if deletable.len() == self.segments.len() {
            // A log always has a segment. An empty active segment can be kept instead of rolling.
            if self.active().bytes() == 0 || !self.prepare_roll()? {
                deletable.pop();
            } else if let Err(error) = self.roll_to_delete(now_ms) {
                // A full disk may have no space for a new file until the old files are deleted.
                if !self.is_disk_full() || !error.is_disk_full() || deletable.len() == 1 {
                    return Err(error);
                }
                deletable.pop();
            }
        }
        let Some(last) = deletable.last().copied() else { return Ok(false) };
        let next = self.segments.range(last + 1..).next().map(|(base_offset, _)| *base_offset);
        let new_start = next.expect("a segment always follows the deletable ones");
        self.warn_if_table_is_overtaken("retention", new_start);
        self.move_log_start(new_start)?;
        tracing::info!(
            partition = %self.name, ?reason, segments = deletable.len(), log_start_offset = self.log_start,
            "old segments deleted"
        );
        Ok(true)
    }

    /// Rolls an empty segment so that all other segments can be deleted.
    fn roll_to_delete(&mut self, now_ms: i64) -> Result<()> {
        let next_base = self.next_base();
        if !self.is_disk_full() {
            return self.roll_at(next_base, now_ms);
        }
        // Skip sealing the indexes and taking a snapshot: both need space, and the records are
        // about to be deleted.
        self.recovery_point = self.recovery_point.min(next_base);
        self.producers.set_end_offset(next_base);
        self.add_segment(next_base, now_ms)
    }

    /// Returns the oldest segments to which `reason` applies. Only segments entirely below the high
    /// watermark qualify.
    pub(super) fn deletable(&self, reason: DeletionReason) -> Result<Vec<i64>> {
        let mut deletable = Vec::new();
        let mut reason = reason;
        let mut segments = self.segments.iter().peekable();
        while let Some((base_offset, segment)) = segments.next() {
            let next = segments.peek().map(|(next, _)| **next);
            let committed = self.high_watermark >= next.unwrap_or(self.log_end);
            let empty_end = next.is_none() && segment.bytes() == 0;
            if !committed || empty_end || !self.is_breached(&mut reason, segment, next)? {
                break;
            }
            deletable.push(*base_offset);
        }
        Ok(deletable)
    }

    fn is_breached(
        &self,
        reason: &mut DeletionReason,
        segment: &Segment,
        next: Option<i64>,
    ) -> Result<bool> {
        Ok(match reason {
            // On a full disk no append will roll the active segment, so it can be deleted too.
            DeletionReason::LogStart => match next {
                None => self.is_disk_full() && self.log_end <= self.log_start,
                Some(next) => next <= self.log_start,
            },
            DeletionReason::Size { excess_bytes } => {
                match excess_bytes.checked_sub(segment.bytes()) {
                    Some(rest) => {
                        *excess_bytes = rest;
                        true
                    }
                    None => false,
                }
            }
            DeletionReason::Time { now_ms, retention_ms } => {
                self.cutoff(*now_ms, *retention_ms).expires(segment)?
            }
        })
    }
}
