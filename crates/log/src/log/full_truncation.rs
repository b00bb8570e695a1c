//! Empties a log, and restarts it at another offset.
//!
//! The first step writes the new start offset to `ottla-doubt` and replaces the segments in memory.
//! Neither another user of the log nor a restart therefore sees a part of the old records, which
//! could pass for a valid prefix. The next steps remove the old files. Until the last of them, a
//! restart empties the log again, so an append must first complete the truncation.
use std::sync::atomic::Ordering;

use ottla_wal::WalEvent;

use super::status::Requirement;
use super::steps::SEGMENTS_PER_STEP;
use super::{Log, LogLock, LogSteps, RemotePart};
use crate::cleaner::discard;
use crate::epochs::EPOCHS_FILE;
use crate::error::{Error, Result};
use crate::names::{FileKind, SWAP_SUFFIX};
use crate::segment::{Segment, SegmentLocation};

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// See [`Log::truncate_fully_and_start_at`].
    pub fn truncate_fully_and_start_at(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        self.truncate_fully(offset, None, now_ms)
    }

    /// Empties the log. If a crash interrupts this, `remote` is dropped too, and the log is left
    /// empty at its log start offset. Once the log is empty, the lock no longer stops the work.
    pub(super) fn truncate_fully(
        &mut self,
        offset: i64,
        remote: Option<&RemotePart>,
        now_ms: i64,
    ) -> Result<()> {
        let count_max = if Lock::IS_SHARED { SEGMENTS_PER_STEP } else { usize::MAX };
        self.revoke_compaction()?;
        let mut is_complete = self.step(Requirement::IntactRecords, |log| {
            log.begin_full_truncation(offset, remote, count_max, now_ms)?;
            if log.discarded.is_empty() {
                log.sync_truncation()?;
            }
            Ok(log.discarded.is_empty())
        })?;
        while !is_complete {
            is_complete = self.report(|log| {
                log.mutate(Requirement::IntactRecords, |log| {
                    log.continue_full_truncation(count_max)?;
                    Ok(log.discarded.is_empty())
                })
            })?;
        }
        Ok(())
    }
}

impl Log {
    /// Removes all records and restarts the log at `offset`.
    pub fn truncate_fully_and_start_at(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        LogSteps::new(self).truncate_fully_and_start_at(offset, now_ms)
    }

    pub(super) fn truncate_fully_at(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        self.begin_full_truncation(offset, None, usize::MAX, now_ms)
    }

    /// Runs the remaining steps of a full truncation, if any.
    pub(super) fn complete_full_truncation(&mut self) -> Result<()> {
        self.continue_full_truncation(usize::MAX)
    }

    /// Empties the log, and removes the files of up to `count_max` segments.
    fn begin_full_truncation(
        &mut self,
        offset: i64,
        remote: Option<&RemotePart>,
        count_max: usize,
        now_ms: i64,
    ) -> Result<()> {
        self.location.truncations.fetch_add(1, Ordering::SeqCst);
        self.revoke_compaction()?;
        self.lower_cleaned_to(0)?;
        // This offset may be checkpointed from now on.
        self.recovery_marker.on_checkpointable(offset);
        self.recovery_marker
            .set_for_full_truncation(remote.map_or(offset, |part| part.log_start))?;
        let outcome = self
            .discard_segments(offset, count_max)
            .and_then(|()| self.restart_at(offset, remote, now_ms))
            .and_then(|()| self.commit_if_removed());
        if self.segments.is_empty() {
            // An offline log is still queried for its offsets, so it needs a segment.
            let segment = Segment::without_files(&self.location, offset, &self.config, now_ms);
            self.segments.insert(offset, Box::new(segment));
        }
        // Only a restart can finish the truncation, even if the error was a full disk.
        outcome.inspect_err(|_| self.go_offline())
    }

    fn continue_full_truncation(&mut self, count_max: usize) -> Result<()> {
        if self.discarded.is_empty() {
            return Ok(());
        }
        self.remove_discarded(count_max)
            .and_then(|()| self.commit_if_removed())
            .inspect_err(|_| self.go_offline())?;
        if self.discarded.is_empty() { self.sync_truncation() } else { Ok(()) }
    }

    /// Takes all segments out of the log, and frees the file names and some space for a new segment
    /// at `offset`.
    fn discard_segments(&mut self, offset: i64, count_max: usize) -> Result<()> {
        self.finish_deletion()?;
        self.discarded.extend(std::mem::take(&mut self.segments).into_keys());
        self.discarded.extend(self.producers.truncate_fully_at(offset));
        if self.discarded.remove(&offset) {
            self.remove_files_at(offset)?;
        }
        self.remove_discarded(count_max)
    }

    fn restart_at(&mut self, offset: i64, remote: Option<&RemotePart>, now_ms: i64) -> Result<()> {
        self.add_segment(offset, now_ms)?;
        self.epochs.clear()?;
        self.set_log_end(offset);
        self.records_end = offset;
        // There are no records left for a crash to lose.
        self.recovery_point = offset;
        self.log_start = offset;
        self.high_watermark = offset;
        self.remote.start = None;
        if let Some(part) = remote {
            self.init_remote_part(part, now_ms)?;
        }
        self.write_wal_event(WalEvent::FullyTruncated(self.remote.start.unwrap_or(offset)));
        Ok(())
    }

    fn remove_discarded(&mut self, count_max: usize) -> Result<()> {
        for _ in 0..count_max {
            let Some(base_offset) = self.discarded.pop_last() else { break };
            self.remove_files_at(base_offset)?;
        }
        Ok(())
    }

    fn remove_files_at(&mut self, base_offset: i64) -> Result<()> {
        // Otherwise, the next startup would install the result of an interrupted compaction.
        discard(self.disk.as_ref(), &self.directory, base_offset, SWAP_SUFFIX)?;
        for path in Segment::without_files(&self.location, base_offset, &self.config, 0).paths() {
            self.remove_file(&path)?;
        }
        self.producers.remove_snapshot(base_offset)?;
        self.unmark_segment(base_offset)
    }

    /// Keeps a restart from emptying the log again, provided that no old files are left.
    fn commit_if_removed(&mut self) -> Result<()> {
        if self.discarded.is_empty() {
            self.sync_everything()?;
            self.recovery_marker.finish_full_truncation()?;
        }
        Ok(())
    }
}

/// Finishes a full truncation that a crash interrupted. `names` lists the files in the log's
/// directory.
pub(super) fn finish_full_truncation(location: &SegmentLocation, names: &[String]) -> Result<()> {
    let SegmentLocation { disk, directory, .. } = location;
    for name in names {
        let whole = name.strip_suffix(SWAP_SUFFIX).unwrap_or(name);
        if FileKind::parse(whole).is_none() && name != EPOCHS_FILE {
            continue;
        }
        let path = directory.join(name);
        disk.remove_file(&path).map_err(Error::io("remove", &path))?;
    }
    Ok(())
}
