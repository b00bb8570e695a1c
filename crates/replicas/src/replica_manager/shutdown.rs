//! Closes all logs at shutdown, using several threads per directory.
//! Closing a log waits for a sync, and disks can handle several syncs concurrently.

use std::sync::atomic::{AtomicBool, Ordering};

use ottla_ids::BrokerEpoch;
use ottla_log::{Checkpoint, Log};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::NUM_RECOVERY_THREADS_PER_DATA_DIR;
use ottla_wire::TopicPartition;
use ottla_world::worker;
use parking_lot::Mutex;

use super::deletion::UnclaimedLog;
use super::{ReplicaManager, ReplicaState};

/// Closing threads mostly wait for the disk, so there are more of them than recovery threads.
const DEFAULT_CLOSING_THREADS: usize = 16;

/// A log waiting to be closed.
struct ClosingLog {
    log: Log,
    is_future: bool,
}

/// A directory's logs, and the outcome of closing them.
struct ClosingDirectory {
    waiting: Mutex<std::vec::IntoIter<ClosingLog>>,
    is_clean: AtomicBool,
}

impl ReplicaManager {
    /// Closes all logs, and writes the clean shutdown marker in each directory whose logs all
    /// closed successfully.
    pub fn shutdown(&self, broker_epoch: BrokerEpoch, now_ms: i64) {
        self.stop_loading();
        self.finish_creating();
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
        for (directory, (open, (_, closing))) in self.directories.iter().zip(tasks).enumerate() {
            for kind in Checkpoint::ALL {
                self.write_checkpoint(kind, directory);
            }
            if !closing.is_clean.into_inner() {
                continue;
            }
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
        for UnclaimedLog { directory, log } in
            std::mem::take(&mut *self.unclaimed.lock()).into_values()
        {
            waiting[directory].push(ClosingLog { log, is_future: false });
        }
        let directory_state = |(directory, waiting): (usize, Vec<ClosingLog>)| {
            let is_clean = !self.states.is_offline(directory)
                && !self.loading.has_unopened(directory, |name| self.may_need(name))
                && !self.has_unclean_future_log(directory);
            ClosingDirectory {
                waiting: Mutex::new(waiting.into_iter()),
                is_clean: AtomicBool::new(is_clean),
            }
        };
        waiting.into_iter().enumerate().map(directory_state).collect()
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
            if let Err(error) = log.close(now_ms) {
                self.is_clean.store(false, Ordering::Relaxed);
                let what = if is_future { "a copy" } else { "the log" };
                tracing::error!(partition = %log.partition(), %error, "{what} could not be closed cleanly: the next start will recover it");
            }
        }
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
                .try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1))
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
