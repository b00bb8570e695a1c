//! Suspends writes when the disk is full and resumes them when space is available.
//!
//! An append that fails for lack of space can leave partial state: trailing bytes, index entries,
//! or a newly rolled segment. This state is rolled back immediately, which needs no space. The
//! rollback is synced before writes resume, so that a crash cannot replace an acknowledged batch
//! with a failed batch at the same offset. The WAL retains its entries for the log throughout.
use std::sync::Arc;

use super::status::{LogStatus, Requirement};
use super::{Log, LogLock, LogSteps};
use crate::error::{Error, Result};

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Like [`Log::try_resume`], but syncs the records without the lock. After a failed sync they
    /// are rewritten in a single step, during which the log is offline in any case.
    pub fn try_resume(&mut self, now_ms: i64) -> Result<bool> {
        if self.locked(|log| Ok(log.status == LogStatus::DiskFull))? {
            if !self.step(Requirement::DirectoryEntries, Log::has_space_for_batch)? {
                return Ok(false);
            }
            match self.flush(now_ms) {
                Err(error) if error.is_disk_full() => return Ok(false),
                flushed => flushed?,
            }
        }
        self.locked(|log| log.try_resume(now_ms))
    }
}

impl Log {
    /// Suspends writes until space is available. Returns false if the log must go offline instead.
    pub(super) fn handle_disk_full(&mut self, error: &Error) -> bool {
        if self.status == LogStatus::Offline {
            return false;
        }
        let is_unsynced = error.is_failed_sync() || self.status == LogStatus::DiskFullUnsynced;
        if !is_unsynced && let Err(error) = self.roll_back_failed_append() {
            tracing::warn!(partition = %self.name, error = &error as &dyn std::error::Error, "cannot roll back a failed append");
            return false;
        }
        self.stop_writing(error);
        if is_unsynced {
            self.status = LogStatus::DiskFullUnsynced;
        }
        true
    }

    /// Tolerates a full disk in an operation that must work without free space, such as opening the
    /// log. Writes are suspended, and [`Log::try_resume`] later writes whatever was skipped.
    pub(super) fn tolerate_full_disk<T>(&mut self, outcome: Result<T>) -> Result<Option<T>> {
        match outcome {
            Err(error) if error.is_disk_full() && !error.is_failed_sync() => {
                self.stop_writing(&error);
                Ok(None)
            }
            outcome => outcome.map(Some),
        }
    }

    /// Records that a sync of `partition.metadata` and the leader epoch checkpoint may have failed.
    pub(super) fn mark_metadata_for_rewrite(&mut self) {
        self.pending_metadata_rewrite = Some(self.recovery_marker.set_for_sync());
    }

    /// Rewrites those two files if that is still pending. A full disk may have prevented it when
    /// the log was opened.
    pub(super) fn rewrite_metadata_files(&mut self) -> Result<()> {
        if self.pending_metadata_rewrite.is_some() {
            self.rewrite_topic_id()?;
            self.epochs.rewrite()?;
            self.pending_metadata_rewrite = None;
        }
        Ok(())
    }

    fn stop_writing(&mut self, error: &Error) {
        if self.status == LogStatus::Online {
            tracing::error!(
                partition = %self.name, error = error as &dyn std::error::Error,
                "the disk is full: the log rejects writes until space is available; retention \
                 and DeleteRecords still work"
            );
            self.status = LogStatus::DiskFull;
        }
    }

    /// Rolls the in-memory state and the files back to the log end offset.
    fn roll_back_failed_append(&mut self) -> Result<()> {
        let log_end = self.log_end;
        let config = Arc::clone(&self.config);
        while self.segments.len() > 1 && self.active().base_offset() > log_end {
            let base_offset = self.active().base_offset();
            self.remove_segment_now(base_offset)?;
        }
        if self.active().has_failed_batch(log_end)? {
            // If this process is killed, the next one has to sync the rollback.
            self.unsynced_rollback = Some(self.recovery_marker.set_for_sync());
        }
        self.active_mut().roll_back_to(log_end, &config)?;
        self.recent.clear();
        self.roll_back_epochs()?;
        // Do not expire any producers.
        self.reload_producers(i64::MIN)?;
        self.producers.release_before(self.high_watermark);
        Ok(())
    }

    /// Drops the epochs of fetched batches that were not written. An epoch that starts at the log
    /// end offset stays, because this replica may be its leader.
    fn roll_back_epochs(&mut self) -> Result<()> {
        self.epochs.truncate_from_end(self.log_end.saturating_add(1))
    }

    /// Resumes writes if the disk has space for a batch of `max.message.bytes`. Returns true if the
    /// log now accepts writes.
    ///
    /// This is cheap while the disk is full, so it can be called every second. Once there is space,
    /// it syncs all unsynced data. If a sync had failed, it first rereads and rewrites everything
    /// after the recovery point.
    ///
    /// # Errors
    /// Fails on any other disk error, or if records were lost. The log is then offline until the
    /// next restart.
    pub fn try_resume(&mut self, now_ms: i64) -> Result<bool> {
        if !self.is_disk_full() {
            return Ok(self.status == LogStatus::Online);
        }
        let resumed = match self.has_space_for_batch() {
            Ok(false) => return Ok(false),
            Ok(true) => self.sync_before_resuming(now_ms),
            Err(error) => Err(error),
        };
        let outcome = match resumed {
            Ok(()) => {
                self.status = LogStatus::Online;
                tracing::info!(partition = %self.name, log_end = self.log_end, "disk space is available again: the log accepts writes");
                Ok(true)
            }
            // A partial recovery cannot be retried without a restart.
            Err(error)
                if error.is_disk_full()
                    && self.status != LogStatus::DiskFullUnsynced
                    && self.handle_disk_full(&error) =>
            {
                Ok(false)
            }
            Err(error) => {
                self.fail(&error);
                Err(error)
            }
        };
        self.publish();
        outcome
    }

    fn has_space_for_batch(&mut self) -> Result<bool> {
        let bytes = self.config.max_message_bytes.min(self.config.segment_bytes);
        self.active_mut().has_space_for(u64::try_from(bytes).unwrap_or(0))
    }

    fn sync_before_resuming(&mut self, now_ms: i64) -> Result<()> {
        if self.status == LogStatus::DiskFullUnsynced {
            self.roll_back_epochs()?;
            self.recover_unsynced(now_ms)?;
            self.status = LogStatus::DiskFull;
        }
        self.complete_full_truncation()?;
        self.rewrite_metadata_files()?;
        // A truncation may have had no space to write its marker.
        let recovery_point = self.recovery_point();
        self.recovery_marker.set_for_truncation(recovery_point)?;
        self.epochs.write_pending()?;
        let flushed = self.sync_everything()?;
        self.unsynced_rollback = None;
        self.recovery_marker.finish_full_truncation()?;
        self.on_flushed(flushed.offset)
    }
}
