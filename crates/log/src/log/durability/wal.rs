//! A log's use of its directory's write-ahead log (WAL).
//!
//! With `ottla.durability=fsync`, every append is copied to the WAL. An append is durable once the
//! WAL has committed it and everything it depends on is on disk: the earlier records and the log's
//! directory entries. Each contiguous run of WAL appends must therefore be anchored by an ordinary
//! flush.
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wal::{Append, Committed, Event, Journal};
use ottla_wire::TopicIdPartition;

use crate::config::Durability;
use crate::error::{Error, Result};
use crate::log::Log;

/// A log's WAL state.
#[derive(Debug)]
pub(in crate::log) struct Journaling {
    journal: Arc<Journal>,
    /// The log's key, set once the WAL may contain entries for the log.
    key: Option<TopicIdPartition>,
    /// The current contiguous run of appends in the WAL.
    run: Option<Run>,
    /// End offset of the appends in the run that the WAL has committed.
    committed: i64,
}

#[derive(Clone, Copy, Debug)]
struct Run {
    start: i64,
    /// True when everything before the start is on disk.
    is_anchored: bool,
}

impl Log {
    /// Copies future appends to `journal` if `ottla.durability` requires it. The WAL identifies
    /// logs by topic ID, so a log without an ID is flushed instead.
    pub fn attach_journal(&mut self, journal: Arc<Journal>) {
        let committed = self.recovery_point;
        self.journaling = Some(Journaling { journal, key: None, run: None, committed });
    }

    /// Returns the log's key in the WAL, or `None` if its topic ID is unknown.
    pub fn journal_key(&self) -> Option<TopicIdPartition> {
        let partition = self.partition.partition;
        self.topic_id.map(|topic_id| TopicIdPartition { topic_id, partition })
    }

    /// Returns the end offset of the records that satisfy `ottla.durability`.
    pub fn durable_end(&self) -> i64 {
        if self.config.durability == Durability::Os {
            return self.log_end;
        }
        let committed = self.journaling.as_ref().and_then(|journaling| {
            let anchored = journaling.run.filter(|run| run.is_anchored);
            anchored.map(|_| journaling.committed)
        });
        self.recovery_point.max(committed.unwrap_or(0)).min(self.log_end)
    }

    /// Returns true if only a flush can make the appended records durable, because they or earlier
    /// records are not in the WAL.
    pub fn waits_for_flush(&self) -> bool {
        if self.config.durability == Durability::Os || self.recovery_point >= self.log_end {
            return false;
        }
        let run = self.journaling.as_ref().and_then(|journaling| journaling.run);
        !run.is_some_and(|run| run.is_anchored)
    }

    /// Returns true if the WAL has a backlog. Even producers with acks=0 must then wait, so that
    /// unsynced data stays bounded.
    pub fn is_behind(&self) -> bool {
        let journaling = self.journaling.as_ref();
        journaling.is_some_and(|each| each.run.is_some() && each.journal.is_behind())
    }

    /// Records a WAL commit.
    pub fn journaled(&mut self, committed: Committed) {
        if committed.truncations == self.truncations
            && let Some(journaling) = &mut self.journaling
        {
            journaling.committed = journaling.committed.max(committed.end_offset);
        }
    }

    /// Records that the WAL had no space for the log's appends, which therefore need a flush to
    /// become durable.
    pub fn not_journaled(&mut self) {
        if let Some(journaling) = &mut self.journaling {
            journaling.run = None;
        }
    }

    /// Returns true if the log relies on its directory's WAL.
    pub fn is_journaled(&self) -> bool {
        self.config.durability == Durability::Fsync && self.journaling.is_some()
    }

    /// Copies an append to the WAL.
    pub(in crate::log) fn journal(
        &mut self,
        base_offset: i64,
        last_offset: i64,
        leader_epoch: LeaderEpoch,
        records: [&[u8]; 2],
    ) -> Result<()> {
        let key = self.journal_key();
        // After a truncation into an offset gap, recovery finds the end of the preceding batch, not
        // the truncation offset.
        let end = self.log_end;
        let follows = self.next_base();
        let truncations = self.truncations;
        let Some(journaling) = &mut self.journaling else { return Ok(()) };
        let Some(key) = key.filter(|_| self.config.durability == Durability::Fsync) else {
            journaling.run = None;
            return Ok(());
        };
        let append =
            Append { follows, base_offset, last_offset, leader_epoch, truncations, records };
        if !journaling.journal.append(key, &append)? {
            journaling.run = None;
            return Ok(());
        }
        journaling.key = Some(key);
        if journaling.run.is_none() {
            let is_anchored = self.is_settled && self.recovery_point >= end;
            journaling.run = Some(Run { start: end, is_anchored });
            journaling.committed = end;
            if !self.is_settled {
                self.unsynced.names = true;
                self.unsynced.directory = true;
            }
        }
        Ok(())
    }

    /// Records that everything below `offset` is on disk, including directory entries.
    pub(in crate::log) fn flushed_to(&mut self, offset: i64) -> Result<()> {
        let flushed_to = self.recovery_point.max(offset);
        let recovery_point = flushed_to.min(self.records_end);
        // Update the marker first: the cleaner relies on the recovery point, so the marker must not
        // contradict it.
        self.doubt.settle(recovery_point)?;
        self.recovery_point = flushed_to;
        self.is_settled = true;
        self.doubt.may_checkpoint(recovery_point);
        let Some(journaling) = &mut self.journaling else { return Ok(()) };
        if let Some(run) = &mut journaling.run {
            run.is_anchored |= run.start <= self.recovery_point;
        }
        self.report_flushed();
        Ok(())
    }

    /// Releases the log's WAL entries after a clean close.
    pub(in crate::log) fn closed_to_journal(&self) {
        if let Some(journaling) = &self.journaling
            && let Some(key) = journaling.key
        {
            journaling.journal.release(key);
        }
    }

    /// Reports the recovery point to the WAL, so that it can reuse files pinned only by flushed
    /// records.
    pub(in crate::log) fn report_flushed(&self) {
        if let Some(journaling) = &self.journaling
            && let Some(key) = journaling.key
        {
            journaling.journal.flushed(key, self.recovery_point);
        }
    }

    /// Writes an event other than an append to the WAL.
    pub(in crate::log) fn write_wal_event(&mut self, event: Event) {
        let Some(journaling) = &mut self.journaling else { return };
        let Some(key) = journaling.key else { return };
        journaling.journal.event(key, event);
        match event {
            Event::Truncated(offset) => {
                journaling.committed = journaling.committed.min(offset);
                if journaling.run.is_some_and(|run| run.start > offset) {
                    journaling.run = None;
                }
            }
            // The log has new files, which need an ordinary flush first.
            Event::StartedOver(_) | Event::Forgotten => {
                journaling.run = None;
                self.is_settled = false;
            }
            Event::StartMoved(_) => {}
        }
    }

    /// Detaches the log from the WAL when the log is removed from its directory.
    pub(crate) fn leave_journal(&mut self) {
        self.write_wal_event(Event::Forgotten);
        self.journaling = None;
    }

    /// Protects the acknowledged records of a log that is going offline, either with a final flush
    /// or by stopping the WAL, which preserves them for the next startup. `is_unsynced` is true if
    /// an earlier sync failed.
    pub(in crate::log) fn leave_to_journal(&mut self, error: &Error, is_unsynced: bool) {
        let Some(journaling) = &self.journaling else { return };
        let Some(key) = journaling.key else { return };
        let journal = Arc::clone(&journaling.journal);
        // Never retry a failed sync: the kernel may have dropped the pages that it could not write.
        let kept = if is_unsynced || error.is_disk_failure() || error.is_failed_sync() {
            None
        } else {
            self.sync_everything().ok()
        };
        match kept {
            Some(_) => journal.release(key),
            None => journal.fail(),
        }
    }
}
