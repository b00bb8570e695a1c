//! The threads that commit the write-ahead logs (WALs), one per log directory.
//!
//! Each thread writes the entries that accumulated during its previous sync, so requests share a
//! sync without waiting for a timer. It then notifies the partitions, which wake their waiters.

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_log::{CommitOutcome, Log, Wal, WalStats};
use ottla_wire::TopicIdPartition;
use ottla_world::{Clock, Worker, worker};
use parking_lot::Mutex;

use super::Partition;
use crate::replica_manager::DirectoryStates;

/// The WALs for a broker's log directories.
#[derive(Debug)]
pub(crate) struct Wals {
    members: Arc<Members>,
    /// Indexed by directory. `None` if the directory could not be read.
    committers: Vec<Option<Committer>>,
}

/// A directory's WAL and its commit thread.
#[derive(Debug)]
struct Committer {
    wal: Arc<Wal>,
    commit_nanos: Arc<AtomicU64>,
    thread: Mutex<Option<Worker>>,
}

/// The partitions, by WAL key.
#[derive(Debug, Default)]
struct Members(Mutex<HashMap<TopicIdPartition, Weak<Partition>>>);

/// The state of a commit thread.
struct CommitThread {
    directory: usize,
    wal: Arc<Wal>,
    commit_nanos: Arc<AtomicU64>,
    members: Arc<Members>,
    states: Arc<DirectoryStates>,
    clock: Arc<dyn Clock>,
}

impl Wals {
    /// Starts a commit thread for each directory's WAL.
    pub(crate) fn start(
        wals: impl Iterator<Item = Option<Arc<Wal>>>,
        states: &Arc<DirectoryStates>,
        clock: &Arc<dyn Clock>,
    ) -> io::Result<Wals> {
        let members = Arc::<Members>::default();
        let mut committers = Vec::new();
        for (directory, wal) in wals.enumerate() {
            let Some(wal) = wal else {
                committers.push(None);
                continue;
            };
            let commit_nanos = Arc::<AtomicU64>::default();
            let work = CommitThread {
                directory,
                wal: Arc::clone(&wal),
                commit_nanos: Arc::clone(&commit_nanos),
                members: Arc::clone(&members),
                states: Arc::clone(states),
                clock: Arc::clone(clock),
            };
            let name = format!("ottla-journal-{directory}");
            let thread = Worker::spawn(name, work.run())?;
            let thread = Mutex::new(Some(thread));
            committers.push(Some(Committer { wal, commit_nanos, thread }));
        }
        Ok(Wals { members, committers })
    }

    /// Registers a partition to be notified of commits.
    pub(crate) fn register(&self, partition: &Arc<Partition>) {
        self.members.0.lock().insert(partition.key(), Arc::downgrade(partition));
    }

    /// Unregisters a partition.
    pub(crate) fn unregister(&self, partition: &Partition) {
        self.members.0.lock().remove(&partition.key());
    }

    /// Returns each directory's WAL statistics and total commit time.
    pub(crate) fn stats(&self) -> impl Iterator<Item = (usize, WalStats, Duration)> {
        let open = |(directory, committer): (usize, &Option<Committer>)| {
            let committer = committer.as_ref()?;
            let nanos = committer.commit_nanos.load(Ordering::Relaxed);
            Some((directory, committer.wal.stats(), Duration::from_nanos(nanos)))
        };
        self.committers.iter().enumerate().filter_map(open)
    }

    /// Stops a directory's commit thread and removes its WAL. Every log in the directory must be
    /// closed first.
    pub(crate) fn close(&self, directory: usize) -> ottla_log::Result<()> {
        let Some(committer) = &self.committers[directory] else { return Ok(()) };
        committer.stop();
        Ok(committer.wal.close()?)
    }
}

impl Drop for Wals {
    fn drop(&mut self) {
        self.committers.iter().flatten().for_each(Committer::stop);
    }
}

impl Committer {
    fn stop(&self) {
        self.wal.stop();
        if let Some(thread) = self.thread.lock().take() {
            thread.join();
        }
    }
}

impl CommitThread {
    async fn run(self) {
        while self.wal.wait().await {
            worker::yield_point().await;
            let started_at = self.clock.monotonic_time();
            let mut commit = self.wal.commit();
            let took = self.clock.monotonic_time().duration_since(started_at);
            let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
            self.commit_nanos.fetch_add(nanos, Ordering::Relaxed);
            if let Some(error) = commit.error.take() {
                self.states.report(self.directory, &error.into());
            }
            worker::yield_point().await;
            self.notify_partitions(&commit);
        }
    }

    fn notify_partitions(&self, commit: &CommitOutcome) {
        for (key, committed) in &commit.logs {
            if let Some(partition) = self.member(*key) {
                partition.on_wal_commit(*committed);
            }
        }
        for key in &commit.rejected_logs {
            if let Some(partition) = self.member(*key) {
                partition.with_log(Log::on_wal_rejected);
                partition.request_flush();
            }
        }
        for key in &commit.truncated_logs {
            if let Some(partition) = self.member(*key) {
                partition.on_durable_end_moved(u64::MAX);
            }
        }
        for key in &commit.logs_to_flush {
            if let Some(partition) = self.member(*key).filter(|it| it.summary().offsets.is_ok()) {
                partition.request_flush();
            }
        }
    }

    fn member(&self, key: TopicIdPartition) -> Option<Arc<Partition>> {
        let partition = self.members.0.lock().get(&key).and_then(Weak::upgrade);
        // A partition that moves to another directory has the same key in both WALs.
        partition.filter(|partition| partition.directory() == self.directory)
    }
}
