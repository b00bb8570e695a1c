//! Closes all logs at shutdown, using several threads per directory.
//! Closing a log waits for a sync, and disks can handle several syncs concurrently.

use ottla_ids::BrokerEpoch;
use ottla_log::{Log, OffsetsByPartition};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::NUM_RECOVERY_THREADS_PER_DATA_DIR;
use ottla_wire::TopicPartition;
use ottla_world::worker;
use parking_lot::Mutex;

use super::deletion::UnclaimedLog;
use super::maintenance::{Checkpoint, own_log_start};
use super::{ReplicaManager, ReplicaState};

/// Closing threads mostly wait for the disk, so there are more of them than recovery threads.
const DEFAULT_CLOSING_THREADS: usize = 16;

/// A log waiting to be closed.
struct ClosingLog {
    log: Log,
    /// True for a future log, which is not checkpointed.
    is_future: bool,
}

/// A directory's logs, and the outcome of closing them.
struct ClosingDirectory {
    waiting: Mutex<std::vec::IntoIter<ClosingLog>>,
    outcome: Mutex<ShutdownOutcome>,
}

struct ShutdownOutcome {
    high_watermarks: OffsetsByPartition,
    recovery_points: OffsetsByPartition,
    log_starts: OffsetsByPartition,
    is_clean: bool,
}

impl ReplicaManager {
    /// Closes all logs, and writes the clean shutdown marker in each directory whose logs all
    /// closed successfully.
    pub fn shutdown(&self, broker_epoch: BrokerEpoch, now_ms: i64) {
        self.stop_loading();
        self.finish_creating();
        self.checkpointing.lock().is_shutting_down = true;
        let directory_states = self.directories_to_close();
        let threads = self.closing_threads();
        let tasks: Vec<(usize, ClosingDirectory)> = directory_states
            .into_iter()
            .map(|directory_state| {
                let logs = directory_state.waiting.lock().len();
                (threads.min(logs), directory_state)
            })
            .collect();
        on_threads(&tasks, &|directory_state| directory_state.close_all(now_ms));
        let outcomes: Vec<ShutdownOutcome> = tasks
            .into_iter()
            .map(|(_, directory_state)| directory_state.outcome.into_inner())
            .collect();
        let all =
            |offsets: fn(&ShutdownOutcome) -> &OffsetsByPartition| -> Vec<OffsetsByPartition> {
                outcomes.iter().map(|outcome| offsets(outcome).clone()).collect()
            };
        let high_watermarks = all(|outcome| &outcome.high_watermarks);
        self.write_checkpoints(Checkpoint::HighWatermarks, &high_watermarks);
        let recovery_points = all(|outcome| &outcome.recovery_points);
        self.write_checkpoints(Checkpoint::RecoveryPoints, &recovery_points);
        let log_starts = all(|outcome| &outcome.log_starts);
        self.write_checkpoints(Checkpoint::LogStarts, &log_starts);
        let directories = self.directories.iter().enumerate().zip(&outcomes);
        for ((directory, open), _) in directories.filter(|(_, outcome)| outcome.is_clean) {
            let settled = self.wals.close(directory);
            let marked =
                settled.and_then(|()| open.log_directory.mark_clean_shutdown(broker_epoch));
            if let Err(error) = marked {
                tracing::error!(%error, "cannot write the clean shutdown marker: the next start will recover the logs");
            }
        }
    }

    /// Takes all open logs, grouped by directory. Unopened logs are left untouched.
    fn directories_to_close(&self) -> Vec<ClosingDirectory> {
        let mut waiting: Vec<Vec<ClosingLog>> =
            self.directories.iter().map(|_| Vec::new()).collect();
        for partition in self.all() {
            if let Some((log, directory)) = partition.take_future(|_| true) {
                waiting[directory].push(ClosingLog { log, is_future: true });
            }
            if let Some(log) = partition.take_log() {
                waiting[partition.directory()].push(ClosingLog { log, is_future: false });
            }
        }
        let mut log_starts = self.last_checkpoints(Checkpoint::LogStarts);
        for UnclaimedLog { directory, log } in
            std::mem::take(&mut *self.unclaimed.lock()).into_values()
        {
            // Without its topic's settings, the log cannot tell whether it still needs this entry.
            if let Some(start) = self.loading.checkpointed_start(directory, log.partition()) {
                log_starts[directory].insert(log.partition().clone(), start);
            }
            waiting[directory].push(ClosingLog { log, is_future: false });
        }
        let high_watermarks = self.last_checkpoints(Checkpoint::HighWatermarks);
        let recovery_points = self.last_checkpoints(Checkpoint::RecoveryPoints);
        let known = high_watermarks.into_iter().zip(recovery_points).zip(log_starts);
        let directory_state = |(directory, (waiting, known)): (usize, (Vec<ClosingLog>, _))| {
            let ((high_watermarks, recovery_points), log_starts) = known;
            let is_clean = !self.states.is_offline(directory)
                && !self.loading.has_unopened(directory, |name| self.may_need(name))
                && !self.has_unclean_future_log(directory);
            ClosingDirectory {
                waiting: Mutex::new(waiting.into_iter()),
                outcome: Mutex::new(ShutdownOutcome {
                    high_watermarks,
                    recovery_points,
                    log_starts,
                    is_clean,
                }),
            }
        };
        waiting.into_iter().zip(known).enumerate().map(directory_state).collect()
    }

    /// Returns true if a log that failed to open may belong to a replica on this broker.
    fn may_need(&self, name: &TopicPartition) -> bool {
        let replica = || self.topic(&name.topic).map(|topic| topic.replica(name.partition));
        !self.is_caught_up() || matches!(replica(), Some(ReplicaState::Offline))
    }

    /// Returns true if a directory has a future log that was not closed cleanly and has not been
    /// recovered since.
    fn has_unclean_future_log(&self, directory: usize) -> bool {
        let log_directory = &self.directories[directory].log_directory;
        log_directory.clean_shutdown_broker_epoch().is_none()
            && self.moves.has_leftover_in(directory)
    }

    /// Returns the number of threads per directory.
    fn closing_threads(&self) -> usize {
        let image = self.image.lock().clone().unwrap_or_else(|| MetadataImage::empty().into());
        let values = self.settings.values(&image);
        if values.is_set(NUM_RECOVERY_THREADS_PER_DATA_DIR) {
            values.size(NUM_RECOVERY_THREADS_PER_DATA_DIR).max(1)
        } else {
            DEFAULT_CLOSING_THREADS
        }
    }
}

impl ClosingDirectory {
    /// Closes logs from the shared queue until it is empty.
    fn close_all(&self, now_ms: i64) {
        loop {
            let next = self.waiting.lock().next();
            let Some(ClosingLog { mut log, is_future }) = next else { return };
            let closed = log.close(now_ms);
            self.outcome.lock().record(&log, is_future, closed);
        }
    }
}

impl ShutdownOutcome {
    fn record(&mut self, log: &Log, is_future: bool, closed: ottla_log::Result<i64>) {
        let partition = log.partition();
        self.is_clean &= closed.is_ok();
        if let Err(error) = &closed {
            let what = if is_future { "a copy" } else { "the log" };
            tracing::error!(%partition, %error, "{what} could not be closed cleanly: the next start will recover it");
        }
        if is_future {
            return;
        }
        self.high_watermarks.insert(partition.clone(), log.high_watermark());
        if let Some(start) = own_log_start(log) {
            self.log_starts.insert(partition.clone(), start);
        }
        let point = closed.unwrap_or_else(|_| log.recovery_point());
        self.recovery_points.insert(partition.clone(), point);
    }
}

/// Runs `work` on each task with that task's number of threads, and waits for all of them.
fn on_threads<T: Sync>(tasks: &[(usize, T)], work: &(impl Fn(&T) + Sync)) {
    let waiting = Mutex::new(tasks.iter());
    worker::run_in_parallel("log-closing", tasks.len(), &|| loop {
        let Some((threads, task)) = waiting.lock().next() else { return };
        worker::run_in_parallel("log-closing", *threads, &|| work(task));
    });
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use parking_lot::{Condvar, Mutex};

    use super::on_threads;

    #[test]
    fn tasks_run_in_parallel() {
        let present = Mutex::new(0);
        let arrived = Condvar::new();
        let all = 5;
        let met = AtomicUsize::new(0);
        let work = |left: &AtomicUsize| {
            while left
                .fetch_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1))
                .is_ok()
            {
                let mut present = present.lock();
                *present += 1;
                arrived.notify_all();
                let late = arrived.wait_while_for(
                    &mut present,
                    |present| *present < all,
                    Duration::from_secs(20),
                );
                met.fetch_add(usize::from(!late.timed_out()), Ordering::SeqCst);
            }
        };
        on_threads(&[(2, AtomicUsize::new(2)), (3, AtomicUsize::new(3))], &work);
        assert_eq!(met.load(Ordering::SeqCst), all, "not all threads ran concurrently");
    }

    #[test]
    fn tasks_without_threads_run_on_the_caller() {
        let task = AtomicUsize::new(7);
        on_threads(&[(0, task)], &|task| assert_eq!(task.swap(0, Ordering::SeqCst), 7));
    }
}
