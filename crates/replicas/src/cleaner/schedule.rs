//! Queues the logs to clean and tracks the logs whose compaction fails.
//!
//! The logs that are due are cleaned in rounds, dirtiest first. No log is cleaned twice in a round,
//! so a log that stays the dirtiest cannot starve the others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_log::{DirtyStats, Error, Log};
use ottla_supervision::Job;
use ottla_wire::TopicPartition;
use parking_lot::Mutex;

use super::round::Candidate;
use crate::jobs::CLEANER;
use crate::partition::Partition;
use crate::replica_manager::ReplicaManager;

/// Backoff before retrying a compaction that ran out of disk space.
const DISK_FULL_BACKOFF_MS: i64 = 30_000;

/// The state that the cleaner threads share to select logs.
#[derive(Debug)]
pub(super) struct Schedule {
    state: Mutex<State>,
    job: Job,
}

/// A log's name and generation.
type LogId = (TopicPartition, u64);

#[derive(Debug, Default)]
struct State {
    uncleanable: BTreeSet<LogId>,
    /// Logs whose compaction ran out of disk space, with the time of the next attempt.
    deferred: BTreeMap<LogId, i64>,
    /// Logs whose last compaction was discarded.
    discarded: BTreeSet<LogId>,
    /// The remaining logs of the current round, dirtiest last.
    round: Vec<Candidate>,
    scan_summary: ScanSummary,
}

/// The result of the most recent scan of all logs.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct ScanSummary {
    /// When the scan ran.
    pub at_ms: Option<i64>,
    /// The highest dirty ratio of any log.
    pub dirty_ratio_max: f64,
    /// The longest time by which any log has exceeded `max.compaction.lag.ms`.
    pub delay_ms_max: i64,
    /// The number of logs that keep expired tombstones or markers.
    pub holding_deletions: usize,
}

/// Totals for the uncleanable logs in one directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UncleanableStats {
    pub partitions: usize,
    pub bytes: u64,
}

fn log_id(partition: &Partition) -> LogId {
    (partition.name(), partition.generation())
}

/// Returns the partition if it still has this generation of the log.
fn hosted(partitions: &ReplicaManager, id: &LogId) -> Option<Arc<Partition>> {
    let (name, generation) = id;
    partitions.online(name).filter(|partition| partition.generation() == *generation)
}

impl State {
    /// Forgets a log's unsuccessful attempts, and returns true if there were any.
    fn forget_attempts(&mut self, id: &LogId) -> bool {
        let was_deferred = self.deferred.remove(id).is_some();
        self.discarded.remove(id) || was_deferred
    }
}

impl Schedule {
    pub(super) fn new(partitions: &ReplicaManager) -> Self {
        Self { state: Mutex::default(), job: partitions.jobs().job(&CLEANER) }
    }

    /// Starts a round with `candidates`, of which the last is cleaned first.
    pub(super) fn set_round(&self, candidates: Vec<Candidate>, scan_summary: ScanSummary) {
        let mut state = self.state.lock();
        state.round = candidates;
        state.scan_summary = scan_summary;
    }

    /// Returns the next log of the round that is not already being cleaned or moved.
    pub(super) fn next(&self) -> Option<Candidate> {
        let mut state = self.state.lock();
        std::iter::from_fn(|| state.round.pop()).find(|log| log.partition.can_begin_cleaning())
    }

    /// Returns true if the log is uncleanable, or waits for its next attempt.
    pub(super) fn is_suspended(&self, partition: &Partition, now_ms: i64) -> bool {
        let id = log_id(partition);
        let state = self.state.lock();
        // Never wait longer than the backoff, even if the clock was set back.
        let is_deferred = state.deferred.get(&id).is_some_and(|retry_ms| {
            (1..=DISK_FULL_BACKOFF_MS).contains(&retry_ms.saturating_sub(now_ms))
        });
        is_deferred || state.uncleanable.contains(&id)
    }

    /// Measures a log's dirty section, and records a failure to do so.
    pub(super) fn dirty_stats(&self, partition: &Partition, now_ms: i64) -> Option<DirtyStats> {
        let id = log_id(partition);
        let loaded = Log::load_dirty_timestamps(&mut partition.log_lock());
        match partition.with_recovered_log(|log| loaded.and_then(|()| log.dirty_stats(now_ms)))? {
            Ok(need) => {
                let is_due = need.as_ref().is_some_and(DirtyStats::is_eligible)
                    || partition.holds_deletions();
                if !is_due && self.state.lock().forget_attempts(&id) {
                    self.job.succeeded(&id.0);
                }
                need
            }
            Err(error) => {
                self.on_failure(partition, &error, now_ms);
                None
            }
        }
    }

    /// Records a successful compaction.
    pub(super) fn on_cleaned(&self, partition: &Partition) {
        self.state.lock().forget_attempts(&log_id(partition));
        self.job.succeeded(partition.name());
    }

    /// Records that the log changed during a compaction. That is normal after a leader change, so
    /// only a repetition counts as a failure.
    pub(super) fn on_discarded(&self, partition: &Partition) {
        const REASON: &str = "the log lost segments or was truncated while it was being compacted";
        let name = partition.name();
        if self.state.lock().discarded.insert(log_id(partition)) {
            tracing::info!(partition = %name, "{REASON}, will retry");
        } else {
            tracing::warn!(partition = %name, "compaction makes no progress: {REASON}");
            self.job.failed(name, REASON);
        }
    }

    /// Records a failed compaction. It is retried if the disk was full; any other error marks the
    /// log uncleanable.
    pub(super) fn on_failure(&self, partition: &Partition, error: &Error, now_ms: i64) {
        partition.report(error);
        if error.is_disk_full() {
            self.defer(partition, error, now_ms);
        } else {
            self.mark_uncleanable(partition, error);
        }
    }

    /// Records a compaction that cannot run now, usually because the disk is full.
    pub(super) fn defer(&self, partition: &Partition, error: &dyn std::fmt::Display, now_ms: i64) {
        let topic = partition.topic();
        let index = partition.index();
        tracing::warn!(%topic, partition = index, %error, "cannot compact a log, will retry");
        let retry_ms = now_ms.saturating_add(DISK_FULL_BACKOFF_MS);
        self.job.failed(partition.name(), error);
        self.state.lock().deferred.insert(log_id(partition), retry_ms);
    }

    /// Marks a log uncleanable. It is skipped until the settings change or the node restarts.
    pub(super) fn mark_uncleanable(
        &self,
        partition: &Partition,
        error: &(dyn std::error::Error + 'static),
    ) {
        let topic = partition.topic();
        let index = partition.index();
        tracing::warn!(%topic, partition = index, error, "log will not be compacted until a log.cleaner setting changes or the node restarts");
        self.job.failed(partition.name(), error);
        self.state.lock().uncleanable.insert(log_id(partition));
    }

    /// Makes all uncleanable and deferred logs eligible again.
    pub(super) fn clear_failures(&self) {
        let mut state = self.state.lock();
        state.uncleanable.clear();
        state.deferred.clear();
        self.job.retain(|_| false);
    }

    /// Removes the entries for deleted topics and for earlier topics with the same name, and the
    /// unsuccessful attempts of logs that no longer need a compaction.
    pub(super) fn forget_obsolete_failures(&self, partitions: &ReplicaManager) {
        if !partitions.is_loaded() {
            return;
        }
        let mut state = self.state.lock();
        let State { uncleanable, deferred, discarded, .. } = &mut *state;
        let keep_if = |id: &LogId, is_kept: bool| {
            if !is_kept {
                self.job.succeeded(&id.0);
            }
            is_kept
        };
        let is_pending =
            |id: &LogId| hosted(partitions, id).is_some_and(|log| log.may_need_cleaning());
        uncleanable.retain(|id| keep_if(id, hosted(partitions, id).is_some()));
        discarded.retain(|id| keep_if(id, is_pending(id)));
        deferred.retain(|id, _| keep_if(id, is_pending(id)));
    }

    /// Returns the result of the most recent scan of all logs.
    pub(super) fn scan_summary(&self) -> ScanSummary {
        self.state.lock().scan_summary
    }

    /// Returns per-directory totals for uncleanable logs.
    pub(super) fn uncleanable(&self, partitions: &ReplicaManager) -> Vec<UncleanableStats> {
        let logs = self.state.lock().uncleanable.clone();
        let mut by_directory = vec![UncleanableStats::default(); partitions.directories.len()];
        for id in &logs {
            let Some(partition) = hosted(partitions, id) else { continue };
            let bytes = partition.usage().map_or(0, |usage| usage.bytes);
            let counts = &mut by_directory[partition.directory()];
            counts.partitions += 1;
            counts.bytes += bytes;
        }
        by_directory
    }
}
