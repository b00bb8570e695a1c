//! A log's use of its directory's write-ahead log (WAL).
//!
//! A log that syncs copies its small appends to the WAL, and flushes the others. An append is
//! durable once the WAL has committed it and everything it depends on is on disk: the earlier
//! records and the log's directory entries. Each contiguous run of WAL appends must therefore be
//! anchored by an ordinary flush.
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wal::{DurablePosition, EventId, Wal, WalAppend, WalEvent};
use ottla_wire::TopicIdPartition;

use super::replay_marker::ReplayMarker;
use crate::config::Durability;
use crate::error::{Error, Result};
use crate::log::Log;

/// From this size on, a separate sync of the segment is cheaper than writing an append twice.
const LARGE_APPEND_BYTES: usize = 128 << 10;

/// A log's WAL state.
#[derive(Debug)]
pub(in crate::log) struct WalState {
    wal: Arc<Wal>,
    /// The log's key, set once the WAL may contain entries for the log.
    key: Option<TopicIdPartition>,
    /// The current contiguous run of appends in the WAL.
    run: Option<Run>,
    /// End offset of the appends in the run that the WAL has committed.
    committed: i64,
    marker: ReplayMarker,
    /// The latest truncation and the lowest offset that it or an unrecorded earlier one removed.
    /// Until the WAL has recorded it, a replay would replace later records with the removed ones.
    truncation: Option<(EventId, i64)>,
}

impl WalState {
    /// Returns the offset from which a replay could still bring back truncated records.
    fn unrecorded_truncation(&self) -> Option<i64> {
        let (event, offset) = self.truncation?;
        (!self.wal.has_recorded(event)).then_some(offset)
    }
}

#[derive(Clone, Copy, Debug)]
struct Run {
    start: i64,
    /// True when everything before the start is on disk.
    is_anchored: bool,
}

impl Log {
    /// Copies future appends to `wal` if `ottla.durability` requires it. The WAL identifies
    /// logs by topic ID, so a log without an ID is flushed instead.
    pub fn attach_wal(&mut self, wal: Arc<Wal>) {
        self.wal_state = Some(WalState {
            wal,
            key: None,
            run: None,
            committed: self.recovery_point,
            marker: ReplayMarker::Unknown,
            truncation: None,
        });
    }

    /// Sets whether another machine has a copy of every record before it is committed.
    pub fn set_has_remote_copy(&mut self, has_remote_copy: bool) {
        self.has_remote_copy = has_remote_copy;
    }

    /// Returns the value of [`Log::set_has_remote_copy`].
    pub fn has_remote_copy(&self) -> bool {
        self.has_remote_copy
    }

    /// Returns true if records have to be on disk to satisfy `ottla.durability`.
    pub fn syncs(&self) -> bool {
        match self.config.durability {
            Durability::Os => false,
            // Otherwise, only the leader would have flushed an acknowledged record.
            Durability::Auto if self.config.flush_messages == 1 => true,
            Durability::Auto => !self.has_remote_copy,
            Durability::Fsync => true,
        }
    }

    /// Returns the log's key in the WAL, or `None` if its topic ID is unknown.
    pub fn wal_key(&self) -> Option<TopicIdPartition> {
        let partition = self.partition.partition;
        self.topic_id.map(|topic_id| TopicIdPartition { topic_id, partition })
    }

    /// Returns the end offset of the records that satisfy `ottla.durability`.
    pub fn durable_end(&self) -> i64 {
        if !self.syncs() {
            return self.log_end;
        }
        let committed = self.wal_state.as_ref().and_then(|wal_state| {
            let anchored = wal_state.run.filter(|run| run.is_anchored);
            anchored.map(|_| wal_state.committed)
        });
        let truncation = self.wal_state.as_ref().and_then(WalState::unrecorded_truncation);
        let limit = truncation.map_or(self.log_end, |offset| offset.min(self.log_end));
        self.recovery_point.max(committed.unwrap_or(0)).min(limit)
    }

    /// Returns true if only a flush can make the appended records durable, because they or earlier
    /// records are not in the WAL.
    pub fn waits_for_flush(&self) -> bool {
        if !self.syncs() || self.recovery_point >= self.log_end {
            return false;
        }
        let run = self.wal_state.as_ref().and_then(|wal_state| wal_state.run);
        !run.is_some_and(|run| run.is_anchored)
    }

    /// Returns true if the WAL has a backlog. Even producers with acks=0 must then wait, so that
    /// unsynced data stays bounded.
    pub fn is_backlogged(&self) -> bool {
        let wal_state = self.wal_state.as_ref();
        wal_state.is_some_and(|each| each.run.is_some() && each.wal.is_backlogged())
    }

    /// Records a WAL commit.
    pub fn on_wal_commit(&mut self, committed: DurablePosition) {
        if committed.truncations == self.truncations
            && let Some(wal_state) = &mut self.wal_state
        {
            wal_state.committed = wal_state.committed.max(committed.end_offset);
        }
    }

    /// Records that the WAL could not write the log's appends, which therefore need a flush to
    /// become durable.
    pub fn on_wal_rejected(&mut self) {
        if let Some(wal_state) = &mut self.wal_state {
            wal_state.run = None;
        }
    }

    /// Returns true if the WAL may have entries for the log.
    pub fn uses_wal(&self) -> bool {
        self.wal_state.as_ref().is_some_and(|wal_state| wal_state.key.is_some())
    }

    /// Copies an append to the WAL, or leaves it to a flush.
    pub(in crate::log) fn append_to_wal(
        &mut self,
        base_offset: i64,
        last_offset: i64,
        leader_epoch: LeaderEpoch,
        records: [&[u8]; 2],
    ) {
        let is_small = records[0].len() + records[1].len() < LARGE_APPEND_BYTES;
        let key = self.wal_key().filter(|_| self.syncs() && is_small);
        let append = key.map(|key| {
            let append = WalAppend {
                // After a truncation into an offset gap, recovery finds the end of the preceding
                // batch, not the truncation offset.
                previous_end_offset: self.next_base(),
                base_offset,
                last_offset,
                leader_epoch,
                truncations: self.truncations,
                records,
            };
            (key, append)
        });
        let Some(wal_state) = &mut self.wal_state else { return };
        if !append.is_some_and(|(key, append)| wal_state.wal.append(key, &append)) {
            wal_state.run = None;
            return;
        }
        wal_state.key = key;
        if wal_state.run.is_none() {
            let marker = wal_state.marker;
            self.begin_run(marker, last_offset + 1);
        }
    }

    /// Starts a run with the append in progress, which ends at `append_end`.
    fn begin_run(&mut self, marker: ReplayMarker, append_end: i64) {
        // Without a run, the append is flushed, and the flush reports a failed disk.
        let Ok(marker) = self.ensure_replay_marker(marker) else { return };
        // A flush that covers the append has begun after the marker was created.
        let start = if marker == ReplayMarker::Created { append_end } else { self.log_end };
        let is_anchored = self.is_directory_durable && self.recovery_point >= start;
        if !self.is_directory_durable {
            self.unsynced.names = true;
            self.unsynced.directory = true;
        }
        let wal_state = self.wal_state.as_mut().expect("the WAL has accepted the append");
        wal_state.marker = marker;
        wal_state.run = Some(Run { start, is_anchored });
        wal_state.committed = start;
    }

    /// Records that everything below `offset` is on disk, including directory entries.
    pub(in crate::log) fn on_flushed(&mut self, offset: i64) -> Result<()> {
        let flushed_to = self.recovery_point.max(offset);
        let recovery_point = flushed_to.min(self.records_end);
        // Update the marker first: the cleaner relies on the recovery point, so the marker must not
        // contradict it.
        self.recovery_marker.on_synced(recovery_point)?;
        self.unmark_synced_segments(flushed_to)?;
        self.recovery_point = flushed_to;
        self.is_directory_durable = true;
        self.recovery_marker.on_checkpointable(recovery_point);
        let Some(wal_state) = &mut self.wal_state else { return Ok(()) };
        if let Some(run) = wal_state.run.as_mut().filter(|run| run.start <= self.recovery_point) {
            run.is_anchored = true;
            wal_state.marker = ReplayMarker::Present;
        }
        self.report_flushed();
        Ok(())
    }

    /// Releases the log's WAL entries after a clean close.
    pub(in crate::log) fn release_wal_entries(&self) {
        if let Some(wal_state) = &self.wal_state
            && let Some(key) = wal_state.key
        {
            wal_state.wal.release(key);
        }
    }

    /// Reports the recovery point to the WAL, so that it can reuse files pinned only by flushed
    /// records.
    pub(in crate::log) fn report_flushed(&self) {
        if let Some(wal_state) = &self.wal_state
            && let Some(key) = wal_state.key
        {
            wal_state.wal.on_flushed(key, self.recovery_point);
        }
    }

    /// Writes an event other than an append to the WAL.
    pub(in crate::log) fn write_wal_event(&mut self, event: WalEvent) {
        let Some(wal_state) = &mut self.wal_state else { return };
        let Some(key) = wal_state.key else { return };
        let id = wal_state.wal.append_event(key, event);
        if let (Some(id), WalEvent::Truncated(offset) | WalEvent::FullyTruncated(offset)) =
            (id, event)
        {
            let lowest =
                wal_state.unrecorded_truncation().map_or(offset, |known| known.min(offset));
            wal_state.truncation = Some((id, lowest));
        }
        match event {
            WalEvent::Truncated(offset) => {
                wal_state.committed = wal_state.committed.min(offset);
                if wal_state.run.is_some_and(|run| run.start > offset) {
                    wal_state.run = None;
                }
            }
            // The log has new files, which need an ordinary flush first.
            WalEvent::FullyTruncated(_) | WalEvent::Removed => {
                wal_state.run = None;
                self.is_directory_durable = false;
            }
            WalEvent::LogStartMoved(_) => {}
        }
    }

    /// Detaches the log from the WAL when the log is removed from its directory.
    pub(crate) fn detach_wal(&mut self) {
        self.write_wal_event(WalEvent::Removed);
        self.wal_state = None;
    }

    /// Protects the acknowledged records of a log that is going offline, either with a final flush
    /// or by suspending the WAL, which preserves them for the next startup. `is_unsynced` is true if
    /// an earlier sync failed.
    pub(in crate::log) fn preserve_acknowledged_records(
        &mut self,
        error: &Error,
        is_unsynced: bool,
    ) {
        let Some(wal_state) = &self.wal_state else { return };
        let Some(key) = wal_state.key else { return };
        let wal = Arc::clone(&wal_state.wal);
        // Never retry a failed sync: the kernel may have dropped the pages that it could not write.
        let kept = if is_unsynced || error.is_disk_failure() || error.is_failed_sync() {
            None
        } else {
            self.sync_everything().ok()
        };
        match kept {
            Some(_) => wal.release(key),
            None => {
                wal.suspend(&format!("it has records of {}, which is offline: {error}", self.name))
            }
        }
    }
}
