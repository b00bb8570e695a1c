//! The threads that copy logs between directories (`num.replica.alter.log.dirs.threads`), throttled
//! to `replica.alter.log.dirs.io.max.bytes.per.second`.
//!
//! A log is not compacted during a move. The last few records are copied and the future log is
//! promoted under the partition's lock. The new directory is then reported to the controller
//! immediately.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_log::Log;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::broker::REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND;
use ottla_wire::TopicPartition;
use ottla_world::{Clock, Worker, worker};
use parking_lot::Mutex;

use crate::cleaner::Throttle;
use crate::partition::{
    CleaningGuard, CopyError, CopyOutcome, KnownReplica, Partition, PromoteOutcome,
};
use crate::replica_manager::ReplicaManager;

/// Number of bytes copied per step.
const STEP_BYTES: usize = 1 << 20;
/// Maximum number of bytes copied while the partition is locked.
const LAST_STEP_BYTES: usize = 256 << 10;
/// How often a waiting thread checks whether it should stop.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Indicates that no rate limit is set.
const NO_LIMIT: i64 = i64::MAX;

/// The copier threads.
#[derive(Debug)]
pub struct Copiers {
    shared: Arc<Shared>,
    threads: Mutex<Vec<Worker>>,
}

struct Shared {
    partitions: Arc<ReplicaManager>,
    clock: Arc<dyn Clock>,
    throttle: Mutex<Throttle>,
    bytes_per_second_max: AtomicI64,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Shared")
    }
}

impl Copiers {
    /// Creates the pool without starting any threads.
    #[must_use]
    pub fn new(partitions: Arc<ReplicaManager>, clock: Arc<dyn Clock>) -> Self {
        let throttle = Mutex::new(Throttle::new(clock.monotonic_time()));
        let bytes_per_second_max = AtomicI64::new(NO_LIMIT);
        let shared = Shared { partitions, clock, throttle, bytes_per_second_max };
        Self { shared: Arc::new(shared), threads: Mutex::default() }
    }

    /// Starts `threads` threads, or one per log directory if `None`.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub fn start(&self, threads: Option<usize>) -> io::Result<()> {
        let thread_count = threads.unwrap_or_else(|| self.shared.partitions.directories.len());
        for number in 0..thread_count {
            let shared = Arc::clone(&self.shared);
            let work = async move { shared.run().await };
            let thread = Worker::spawn(format!("log-mover-{number}"), work)?;
            self.threads.lock().push(thread);
        }
        Ok(())
    }

    /// Applies `replica.alter.log.dirs.io.max.bytes.per.second`.
    pub fn configure(&self, values: &BrokerValues) {
        let rate = values.number(REPLICA_ALTER_LOG_DIRS_IO_MAX_BYTES_PER_SECOND);
        let bytes_per_second_max = rate.unwrap_or(NO_LIMIT);
        self.shared.bytes_per_second_max.store(bytes_per_second_max, Ordering::Relaxed);
    }

    /// Stops the threads. Unfinished moves resume after the next startup.
    pub fn stop(&self) {
        self.shared.partitions.moves.stop();
        for thread in std::mem::take(&mut *self.threads.lock()) {
            thread.join();
        }
    }
}

impl Shared {
    async fn run(&self) {
        while let Some(partition) = self.partitions.moves.next().await {
            let Some(cleaning_guard) = self.begin(&partition).await else { continue };
            let outcome = match self.partitions.claim_space(&partition) {
                Ok(()) => self.fill(&partition, &cleaning_guard).await,
                Err(failure) => Err(failure),
            };
            self.partitions.release_space(&partition);
            if let Err(failure) = outcome {
                let topic = partition.topic();
                let index = partition.index();
                let error = &failure as &dyn std::error::Error;
                tracing::error!(%topic, partition = index, error, "cannot move a log: it stays in its directory");
                if !cleaning_guard.is_cancelled() {
                    self.partitions.jobs.moves.failed(partition.name(), error);
                }
                // A state change may be waiting for this guard.
                drop(cleaning_guard);
                self.partitions.postpone_if_full(&partition, &failure);
            }
        }
    }

    /// Waits for the compaction lock. Returns `None` if the log is gone or the threads are
    /// stopping.
    async fn begin<'a>(&self, partition: &'a Partition) -> Option<CleaningGuard<'a>> {
        tokio::select! {
            biased;
            () = self.partitions.moves.stopped() => None,
            cleaning_guard = partition.wait_to_begin_cleaning() => cleaning_guard,
        }
    }

    /// Fills the future log and promotes it.
    async fn fill(
        &self,
        partition: &Partition,
        cleaning_guard: &CleaningGuard<'_>,
    ) -> Result<(), CopyError> {
        partition.restart_future_if_compacted(self.clock.now_ms())?;
        while !cleaning_guard.is_cancelled() && !self.partitions.moves.is_stopped() {
            worker::yield_point().await;
            let now_ms = self.clock.now_ms();
            match partition.copy_chunk(STEP_BYTES, now_ms)? {
                CopyOutcome::Cancelled => return Ok(()),
                CopyOutcome::Bytes(bytes) => self.throttle_copy(bytes, cleaning_guard).await,
                CopyOutcome::CaughtUp => {
                    partition.flush_future(now_ms).await?;
                    if self.partitions.finish_move(partition, LAST_STEP_BYTES, now_ms).await? {
                        return Ok(());
                    }
                }
            }
        }
        Ok(())
    }

    /// Sleeps as long as the throttle requires, returning early if the rate changes.
    async fn throttle_copy(&self, bytes: u64, cleaning_guard: &CleaningGuard<'_>) {
        let mut left = bytes;
        loop {
            let limit = self.bytes_per_second_max.load(Ordering::Relaxed);
            if limit == NO_LIMIT {
                return;
            }
            let rest = match limit {
                0 => CHECK_INTERVAL,
                limit => {
                    let now = self.clock.monotonic_time();
                    self.throttle.lock().record_bytes(std::mem::take(&mut left), limit as f64, now)
                }
            };
            let until = self.clock.monotonic_time().saturating_add(rest);
            while self.clock.monotonic_time() < until {
                let is_changed = self.bytes_per_second_max.load(Ordering::Relaxed) != limit;
                let left = until.duration_since(self.clock.monotonic_time()).min(CHECK_INTERVAL);
                if is_changed
                    || cleaning_guard.is_cancelled()
                    || worker::timeout(left, self.partitions.moves.stopped()).await.is_some()
                {
                    return;
                }
            }
            if limit != 0 {
                return;
            }
        }
    }
}

impl ReplicaManager {
    /// Promotes the future log if it has caught up. Returns true if the move is over.
    async fn finish_move(
        &self,
        partition: &Partition,
        bytes_max: usize,
        now_ms: i64,
    ) -> Result<bool, CopyError> {
        let Some(destination) = partition.future_directory() else { return Ok(true) };
        worker::yield_point().await;
        let open = &self.directories[destination];
        let retire = |old: Log, directory| {
            let to = open.log_directory.path().display();
            tracing::info!(partition = %old.partition(), %to, "log moved to another directory");
            self.jobs.moves.succeeded(old.partition());
            self.report_assignment(partition.key(), open.id);
            self.delete_future_log(old, directory, now_ms);
        };
        let origin = &self.directories[partition.directory()].log_directory;
        let promoted =
            partition.promote_future(origin, &open.log_directory, retire, bytes_max, now_ms)?;
        if promoted == PromoteOutcome::Done {
            // Without a recovery point, a crash would let recovery truncate any part of the copy.
            self.checkpoint_recovery_points_in(destination);
        }
        Ok(promoted != PromoteOutcome::Lagging)
    }

    /// Returns true if the metadata names a log's directory, and no report can still change that.
    fn is_placement_known(&self, name: &TopicPartition, known: KnownReplica) -> bool {
        self.get(&name.topic, name.partition).is_some_and(|partition| {
            known.is_in(self.directories[partition.directory()].id)
                && !self.has_pending_assignment(partition.key())
        })
    }

    /// Removes the markers of the logs that have left a directory, once the metadata agrees.
    pub(in crate::replica_manager) fn complete_departures(&self, directory: usize) {
        let open = &self.directories[directory];
        for (name, topic_id) in open.log_directory.departed() {
            let known = self.settings.known_replica(&self.cluster.image(), &name);
            let known = known.filter(|known| known.topic_id == topic_id);
            if known.is_none_or(|known| self.is_placement_known(&name, known))
                && self.is_caught_up()
                && !self.states.is_offline(directory)
                && let Err(error) = open.log_directory.complete_departure(&name)
            {
                tracing::warn!(%error, "cannot remove the marker of a moved log, will retry");
                self.states.report(directory, &error);
            }
        }
    }
}
