//! Steps other than appends: flushes, rolls, truncation, retention, compaction, checkpoints.
use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_log::{
    Checkpoint, CleanerMemory, CleanupPolicy, Durability, Log, LogConfig, LogLock, LogSteps,
};

use crate::batches::read_all;
use crate::check::last_write_per_key;
use crate::history::CleanerRun;
use crate::simulation::{Interruption, Partition, Simulation};

/// Makes work take the same steps as in a broker, and checks the log after each.
struct SharedLog<'a>(&'a mut Log);

impl LogLock for SharedLog<'_> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let outcome = step(self.0);
        self.0.check_consistency().expect("every step leaves a consistent log");
        Some(outcome)
    }
}

/// Runs another operation on a log between two steps of its compaction.
struct CompactedLog<'a> {
    simulation: &'a mut Simulation,
    index: usize,
    steps_left: u64,
    between: Option<Result<(), Interruption>>,
}

impl LogLock for CompactedLog<'_> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        if self.steps_left == 0 && self.between.is_none() {
            self.between = Some(match self.simulation.rng.below(8) {
                0 => self.simulation.truncate(self.index),
                1 => self.simulation.apply_retention(self.index),
                2 | 3 => self.simulation.produce(self.index),
                _ => Ok(()),
            });
        }
        self.steps_left = self.steps_left.saturating_sub(1);
        self.simulation.partitions[self.index]
            .log
            .as_mut()
            .and_then(|log| SharedLog(log).with_log(step))
    }
}

impl Simulation {
    /// Flushes a log, sometimes with another operation interleaved.
    pub(super) fn flush(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let (log, _) = self.open(index)?;
        let prepared = match log.prepare_flush() {
            Ok(Some(prepared)) => prepared,
            Ok(None) => return Ok(()),
            Err(error) => return Err(self.fault("preparing a flush", &error)),
        };
        let between = match self.rng.below(12) {
            0 => self.truncate(index),
            1 => self.roll(index),
            2 | 3 => self.produce(index),
            _ => Ok(()),
        };
        if matches!(between, Err(Interruption::Violation(_))) {
            return between;
        }
        let outcome = prepared.run();
        let (log, history) = self.open(index)?;
        match log.finish_flush(outcome, now_ms) {
            Ok(()) => {
                history.became_durable(log);
                between
            }
            Err(error) => Err(self.fault("flushing", &error)),
        }
    }

    /// Flushes a log without interleaved operations.
    pub(super) fn flush_uninterrupted(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let (log, history) = self.open(index)?;
        match log.flush(now_ms) {
            Ok(()) => {
                history.became_durable(log);
                Ok(())
            }
            Err(error) => Err(self.fault("flushing", &error)),
        }
    }

    /// Flushes a log if `flush.messages` or `flush.ms` requires it.
    pub(super) fn flush_if_due(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let (log, _) = self.open(index)?;
        let config = log.config();
        if !log.is_flush_due(now_ms)
            || (config.flush_messages, config.flush_ms) == (i64::MAX, i64::MAX)
        {
            return Ok(());
        }
        self.flush_uninterrupted(index)
    }

    /// Tries to resume a log that ran out of disk space, sometimes after freeing space.
    pub(super) fn resume(&mut self, index: usize) -> Result<(), Interruption> {
        if self.rng.one_in(3) {
            self.free_disk();
        }
        let now_ms = self.now_ms;
        let (log, history) = self.open(index)?;
        match log.try_resume(now_ms) {
            Ok(true) => {
                history.failed.clear();
                history.became_durable(log);
                self.report.resumptions += 1;
                self.trace(|| "  takes writes again".to_owned());
                self.check_open_log(index)
            }
            Ok(false) => Ok(()),
            Err(error) => Err(self.fault("looking for room", &error)),
        }
    }

    pub(super) fn roll(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let (log, _) = self.open(index)?;
        log.roll(now_ms).map_err(|error| self.fault("rolling", &error))
    }

    /// Truncates the log as a follower would, either partially or fully.
    pub(super) fn truncate(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let is_full_truncation = self.scenario.ordered_directory_ops && self.rng.one_in(12);
        let (log, history) = self.open(index)?;
        if is_full_truncation {
            let offset = history.end + 5;
            history.full_truncation_offset = Some(offset);
            let outcome = log
                .truncate_fully_and_start_at(offset, now_ms)
                .map_err(|error| self.fault("starting over", &error));
            self.persist_truncation(index, outcome)?;
            self.partitions[index].history.truncate_fully(offset);
            return Ok(());
        }
        let mut bases = history.sent.iter().rev().take(4).map(|sent| sent.batch.base_offset);
        let Some(offset) = bases.rfind(|base| *base >= history.committed) else {
            return Ok(());
        };
        self.trace(|| format!("  truncated to {offset}"));
        let (log, history) = self.open(index)?;
        history.synced = history.synced.min(offset);
        let later = history.sent.iter_mut().filter(|sent| sent.batch.base_offset >= offset);
        later.for_each(|sent| sent.acked = false);
        let truncated = if offset % 2 == 0 {
            LogSteps::new(&mut SharedLog(log)).truncate_to(offset, now_ms)
        } else {
            log.truncate_to(offset, now_ms)
        };
        let outcome = truncated.map(drop).map_err(|error| self.fault("truncating", &error));
        self.persist_truncation(index, outcome)?;
        self.partitions[index].history.truncate(offset);
        Ok(())
    }

    /// Makes a truncation durable. A crash can undo a truncation until it is complete and recorded
    /// in the write-ahead log, which happens before any record that replaces the truncated ones is
    /// acknowledged.
    fn persist_truncation(
        &mut self,
        index: usize,
        outcome: Result<(), Interruption>,
    ) -> Result<(), Interruption> {
        let kept = outcome.and_then(|()| self.sync_truncation(index)).and_then(|()| self.commit());
        if kept.is_err() {
            self.partitions[index].log = None;
        }
        kept
    }

    /// Frees space if the disk is full, because a truncation is only synced once there is space.
    fn sync_truncation(&mut self, index: usize) -> Result<(), Interruption> {
        let (log, _) = self.open(index)?;
        if !log.is_disk_full() {
            return Ok(());
        }
        self.free_disk();
        let now_ms = self.now_ms;
        let (log, history) = self.open(index)?;
        match log.try_resume(now_ms) {
            Ok(true) => {
                history.failed.clear();
                self.report.resumptions += 1;
                Ok(())
            }
            Ok(false) => Err(Interruption::Fault),
            Err(error) => Err(self.fault("looking for room", &error)),
        }
    }

    /// Advances the log start offset, as DeleteRecords does.
    pub(super) fn delete_records(&mut self, index: usize) -> Result<(), Interruption> {
        let Some(log) = &self.partitions[index].log else { return Err(Interruption::Fault) };
        if !self.scenario.ordered_directory_ops {
            return Ok(());
        }
        let offset = self.rng.between(log.log_start_offset(), log.high_watermark() + 1);
        self.trace(|| format!("  deleted to {offset}"));
        let (log, history) = self.open(index)?;
        history.delete_before(offset);
        match log.increment_log_start_offset(offset) {
            Ok(_) => Ok(()),
            Err(error) => Err(self.fault("deleting records", &error)),
        }
    }

    /// Applies retention, and removes the files of previously deleted segments.
    pub(super) fn apply_retention(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let (log, history) = self.open(index)?;
        let policy = log.config().cleanup_policy;
        let before = history.log_start;
        // If the node crashes during retention, it may have deleted anything up to the high
        // watermark.
        history.delete_before(log.high_watermark());
        let outcome = LogSteps::new(&mut SharedLog(log)).delete_old_segments(now_ms);
        if outcome.is_ok() || log.is_disk_full() {
            history.log_start = log.log_start_offset();
        }
        let moved = history.log_start > before;
        let removed = outcome.and_then(|_| log.remove_deleted_files(now_ms));
        removed.map_err(|error| self.fault("retention", &error))?;
        self.trace(|| format!("  retained, moved: {moved}"));
        if moved && !policy.delete {
            return Err(Interruption::Violation(format!(
                "retention deletes in spite of {policy:?}"
            )));
        }
        Ok(())
    }

    /// Plans, runs and installs a compaction, sometimes with another operation interleaved.
    pub(super) fn compact(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let memory = CleanerMemory {
            dedupe_bytes: self.rng.pick(&[24 * 4, 24 * 100]),
            load_factor: 1.0,
            io_bytes: self.rng.pick(&[1, 512]),
        };
        let (log, _) = self.open(index)?;
        let plan = match log.plan_compaction(now_ms) {
            Ok(Some(plan)) => plan,
            Ok(None) => return Ok(()),
            Err(error) => return Err(self.fault("planning a compaction", &error)),
        };
        // The cleaner may only leave gaps in data that is known to be on disk.
        self.checkpoint_recovery_points()?;
        let (log, history) = self.open(index)?;
        // Any work that the cleaner completes before a crash takes effect.
        let seen_to = log.recovery_point();
        let run = history.cleaner_runs.len();
        history.cleaner_runs.push(CleanerRun { to: seen_to, seen_to, now_ms });
        let steps_left = self.rng.below(24);
        let mut lock = CompactedLog { simulation: self, index, steps_left, between: None };
        let outcome = plan.run(&mut lock, &memory, now_ms);
        let between = lock.between.unwrap_or(Ok(()));
        if matches!(between, Err(Interruption::Violation(_))) {
            return between;
        }
        let to = match outcome {
            Ok(stats) => stats.cleaned_to,
            Err(ottla_log::Error::Stopped { .. }) => return between,
            Err(error) => return Err(self.fault("compacting", &error)),
        };
        self.trace(|| format!("  cleaned to {to}"));
        self.open(index)?.1.cleaner_runs[run].to = to;
        self.compacted(index, to).and(between)
    }

    fn compacted(&mut self, index: usize, to: i64) -> Result<(), Interruption> {
        self.report.cleaner_runs += 1;
        let name = self.partitions[index].name.clone();
        self.open(index)?;
        let checked = self.without_faults(|simulation| {
            let Partition { log, history, .. } = &simulation.partitions[index];
            let Some(log) = log else { return Ok(()) };
            last_write_per_key(history, &read_all(log, 1 << 20)?, to)
        });
        checked.map_err(|violation| Interruption::Violation(format!("{name}: {violation}")))?;
        if self.rng.one_in(2) { self.check_open_log(index) } else { Ok(()) }
    }

    /// Starts a new leader epoch.
    pub(super) fn lead(&mut self, index: usize) -> Result<(), Interruption> {
        let more = self.rng.between(1, 4) as i32;
        let (log, history) = self.open(index)?;
        history.leader_epoch.0 += more;
        let assigned = log.assign_epoch_start(history.leader_epoch);
        assigned.map_err(|error| self.fault("a new epoch", &error))
    }

    fn checkpoint_recovery_points(&mut self) -> Result<(), Interruption> {
        let Some(directory) = &self.directory else { return Err(Interruption::Fault) };
        let written = directory.write_checkpoint(Checkpoint::RecoveryPoints);
        written.map_err(|error| self.fault("a checkpoint", &error))
    }

    /// Writes one of the directory's checkpoints.
    pub(super) fn checkpoint(&mut self) -> Result<(), Interruption> {
        let Some(directory) = &self.directory else { return Err(Interruption::Fault) };
        let written = match self.rng.below(4) {
            0 => return self.checkpoint_recovery_points(),
            3 => {
                let has_full_logs = self.rng.one_in(3);
                directory.wal().into_iter().for_each(|wal| wal.maintain(has_full_logs));
                Ok(())
            }
            1 => directory.write_checkpoint(Checkpoint::HighWatermarks),
            _ => {
                let logs = self.partitions.iter().filter_map(|partition| partition.log.as_ref());
                let starts: BTreeMap<_, _> = logs
                    .filter(|log| log.log_start_is_within_segment())
                    .map(|log| (log.partition().clone(), log.log_start_offset()))
                    .collect();
                let written = directory.write_checkpoint(Checkpoint::LogStarts);
                for partition in &mut self.partitions {
                    // The first segment's base offset is only as durable as the directory entries.
                    let kept = starts.get(&partition.name).copied().unwrap_or(0);
                    let known = partition.history.durable_log_start;
                    partition.history.durable_log_start =
                        if written.is_ok() { kept } else { known.min(kept) };
                }
                written
            }
        };
        written.map_err(|error| self.fault("a checkpoint", &error))
    }

    /// Expires producers that have been inactive for too long.
    pub(super) fn expire(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let (log, _) = self.open(index)?;
        log.expire_producers(now_ms);
        Ok(())
    }

    /// Changes settings while the log is open.
    pub(super) fn reconfigure(&mut self, index: usize) -> Result<(), Interruption> {
        let Partition { config, history, .. } = &self.partitions[index];
        let mut config = LogConfig::clone(config);
        config.segment_bytes = self.rng.pick(&[900, 2_000, 9_000]);
        if self.scenario.ordered_directory_ops && !history.has_holes && self.rng.one_in(3) {
            let CleanupPolicy { delete, compact } = config.cleanup_policy;
            config.cleanup_policy = CleanupPolicy { delete: compact, compact: delete };
        }
        if self.scenario.durability == Durability::Fsync && self.rng.one_in(3) {
            config.durability = self.rng.pick(&[Durability::Fsync, Durability::Os]);
        }
        let config = Arc::new(config);
        self.partitions[index].config = Arc::clone(&config);
        let (log, _) = self.open(index)?;
        log.update_config(config);
        Ok(())
    }
}
