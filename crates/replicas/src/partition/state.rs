//! The `Partition` struct, which holds the state of this broker's replica.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use arc_swap::ArcSwap;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{AppendPolicy, Log, LogSteps, Offsets};
use ottla_wire::{ErrorCode, TopicIdPartition, TopicPartition, Uuid};
use parking_lot::Mutex;

use super::cleaning::{CleaningGuard, CleaningLock};
use super::counters::{Counters, Counts};
use super::flush::{Flusher, QueuedTasks};
use super::future::{FutureReplica, MoveProgress};
use super::leadership::Leadership;
use super::lock::{PartitionGuard, PartitionLock};
use super::settings::TopicSettings;
use super::steps::unless_stopped;
use super::storage_state::ObjectStorageState;
use super::traffic::TrafficSample;
use crate::cluster::Cluster;
use crate::jobs::LogJobs;
use crate::replica_manager::DirectorySlot;
use crate::waiters::Waiters;

/// A partition's immutable identity.
#[derive(Clone, Debug)]
pub(crate) struct PartitionIdentity {
    pub topic: Arc<str>,
    pub topic_id: Uuid,
    pub index: i32,
    /// The broker that hosts this replica.
    pub broker_id: NodeId,
    /// Distinguishes successive logs with the same name: 0 for a log found on disk at startup, and
    /// a unique number for each log that this process creates.
    pub generation: u64,
}

/// The services that a partition uses.
#[derive(Debug)]
pub(crate) struct Services {
    pub flusher: Flusher,
    pub jobs: Arc<LogJobs>,
    pub cluster: Arc<Cluster>,
    /// The directory that holds the partition's log.
    pub slot: DirectorySlot,
}

/// A partition with a replica on this broker.
#[derive(Debug)]
pub struct Partition {
    pub(super) identity: PartitionIdentity,
    pub(super) state: PartitionLock,
    /// A copy of the log's append policy, for validating records without the lock.
    pub(super) policy: ArcSwap<AppendPolicy>,
    pub(super) waiters: Arc<Waiters>,
    pub(super) counters: Counters,
    /// The last two traffic samples, oldest first.
    pub(super) samples: Mutex<[TrafficSample; 2]>,
    pub(super) flusher: Flusher,
    pub(super) jobs: Arc<LogJobs>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) slot: ArcSwap<DirectorySlot>,
    pub(super) future: Mutex<Option<FutureReplica>>,
    pub(super) move_progress: Mutex<MoveProgress>,
    pub(super) queued_tasks: QueuedTasks,
    pub(super) cleaning: CleaningLock,
    /// Mirrors `Leadership::is_serving_blocked`, so that requests can check it without the lock.
    pub(super) is_serving_blocked: AtomicBool,
    /// See [`Partition::is_stalled`].
    pub(super) is_stalled: AtomicBool,
    /// True while a metadata update is deferred.
    pub(super) is_outdated: AtomicBool,
    /// Orders the calls of [`Partition::write_unless_replaced`].
    pub(super) internal_writes: tokio::sync::Mutex<()>,
    last_usage: Mutex<Option<LogUsage>>,
}

#[derive(Debug)]
pub(super) struct PartitionState {
    /// `None` once the partition is deleted or closed.
    pub(super) log: Option<Log>,
    pub(super) settings: Arc<TopicSettings>,
    pub(super) leadership: Leadership,
    /// Number of committed records that this follower was missing at its last fetch.
    pub(super) lag: i64,
    /// Number of times that a future log has replaced the log.
    pub(super) moves: u64,
    /// The checkpointed log start offset, which matters when the log starts in the middle of its
    /// first segment.
    pub(super) checkpointed_start: i64,
    /// The log start offset for which this follower last requested a checkpoint.
    pub(super) requested_start: Option<i64>,
    /// `remote.log.delete.on.disable`.
    pub(super) deletes_on_disable: bool,
    pub(super) stored: ObjectStorageState,
}

impl Partition {
    /// Creates a partition from an open log. It has no leader until [`Partition::assign`] is
    /// called.
    pub(crate) fn new(
        identity: PartitionIdentity,
        mut log: Log,
        settings: Arc<TopicSettings>,
        services: Services,
    ) -> Self {
        log.update_config(Arc::clone(&settings.log));
        let policy = ArcSwap::from_pointee(log.append_policy());
        let state = PartitionState {
            checkpointed_start: log.log_start_offset(),
            requested_start: None,
            log: Some(log),
            settings,
            leadership: Leadership::default(),
            lag: 0,
            moves: 0,
            deletes_on_disable: false,
            stored: ObjectStorageState::default(),
        };
        let waiters = Arc::<Waiters>::default();
        Self {
            last_usage: Mutex::new(state.usage(identity.broker_id)),
            state: PartitionLock::new(state, identity.broker_id, Arc::clone(&waiters)),
            identity,
            policy,
            waiters,
            counters: Counters::default(),
            samples: Mutex::new(
                [TrafficSample::new(services.cluster.now(), &Counts::default()); 2],
            ),
            flusher: services.flusher,
            jobs: services.jobs,
            cluster: services.cluster,
            slot: ArcSwap::from_pointee(services.slot),
            future: Mutex::default(),
            move_progress: Mutex::default(),
            queued_tasks: QueuedTasks::default(),
            cleaning: CleaningLock::default(),
            is_serving_blocked: AtomicBool::new(false),
            is_stalled: AtomicBool::new(false),
            is_outdated: AtomicBool::new(false),
            internal_writes: tokio::sync::Mutex::default(),
        }
    }

    /// Returns the topic name.
    #[must_use]
    pub fn topic(&self) -> &Arc<str> {
        &self.identity.topic
    }

    /// Returns the topic ID.
    #[must_use]
    pub fn topic_id(&self) -> Uuid {
        self.identity.topic_id
    }

    /// Returns the partition index.
    #[must_use]
    pub fn index(&self) -> i32 {
        self.identity.index
    }

    /// Returns the topic name and partition index.
    pub(crate) fn name(&self) -> TopicPartition {
        TopicPartition::new(Arc::clone(&self.identity.topic), self.identity.index)
    }

    /// See [`PartitionIdentity::generation`].
    pub(crate) fn generation(&self) -> u64 {
        self.identity.generation
    }

    /// Returns the index of the partition's log directory.
    #[must_use]
    pub fn directory(&self) -> usize {
        self.slot.load().directory()
    }

    /// Returns the requests waiting on this partition.
    #[must_use]
    pub fn waiters(&self) -> &Arc<Waiters> {
        &self.waiters
    }

    /// Returns the partition's counters.
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Returns true after a failed write or flush, when every request fails with
    /// `KAFKA_STORAGE_ERROR`.
    #[must_use]
    pub fn is_offline(&self) -> bool {
        self.current_summary().offsets == Err(ErrorCode::KafkaStorageError)
    }

    /// Returns true while the log rejects appends because its disk is full.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.summary().is_disk_full
    }

    /// Returns the log's offsets.
    ///
    /// # Errors
    /// Returns `KAFKA_STORAGE_ERROR` if the log is offline, or `NOT_LEADER_OR_FOLLOWER` if it was
    /// deleted.
    pub fn log_offsets(&self) -> Result<Offsets, ErrorCode> {
        self.current_summary().offsets
    }

    /// Returns the log's latest leader epoch, without waiting for a lock that is stuck.
    #[must_use]
    pub fn latest_log_epoch(&self) -> Option<LeaderEpoch> {
        self.current_summary().latest_epoch
    }

    /// Returns the log's size and state for metrics and DescribeLogDirs, or `None` if the log is
    /// closed. While the lock is stuck, the result is that of the last call with current offsets.
    #[must_use]
    pub fn usage(&self) -> Option<LogUsage> {
        if let Some(state) = self.state.lock_unless_stuck() {
            *self.last_usage.lock() = state.usage(self.identity.broker_id);
        }
        let mut usage = (*self.last_usage.lock())?;
        let summary = self.summary();
        usage.offsets = summary.offsets.unwrap_or(usage.offsets);
        usage.is_leader = summary.leader == self.identity.broker_id && !self.is_stalled();
        Some(usage)
    }

    /// Applies changed settings, and releases the lock.
    pub(super) fn update_settings(
        self: &Arc<Self>,
        mut state: PartitionGuard<'_>,
        settings: Arc<TopicSettings>,
    ) {
        if let Some(log) = &mut state.log {
            log.update_config(Arc::clone(&settings.log));
            self.policy.store(Arc::new(log.append_policy()));
        }
        let is_relaxed = settings.log.durability < state.settings.log.durability;
        state.settings = settings;
        let is_flush_due = state.is_flush_due();
        drop(state);
        if is_flush_due {
            // Uncommitted records now wait for the disk, and there may be no further append.
            self.request_flush();
        }
        if is_relaxed {
            // Pending requests no longer need to wait for the disk.
            self.on_durable_end_moved(u64::MAX);
            self.waiters.changed();
        }
    }

    /// Returns the topic ID and partition index.
    pub(crate) fn key(&self) -> TopicIdPartition {
        TopicIdPartition { topic_id: self.identity.topic_id, partition: self.identity.index }
    }

    /// Returns the current settings.
    #[must_use]
    pub fn settings(&self) -> Arc<TopicSettings> {
        Arc::clone(&self.state.lock().settings)
    }

    /// Runs maintenance `work` on the log. Returns `None` if the partition is closed.
    pub fn with_log<Outcome>(&self, work: impl FnOnce(&mut Log) -> Outcome) -> Option<Outcome> {
        self.state.lock().log.as_mut().map(work)
    }

    /// Acquires the compaction lock. Returns `None` if it is already held or the log has been
    /// detached.
    pub(crate) fn begin_cleaning(&self) -> Option<CleaningGuard<'_>> {
        self.cleaning.try_acquire()
    }

    /// Waits for the compaction lock. Returns `None` if the log has been detached.
    pub(crate) async fn wait_to_begin_cleaning(&self) -> Option<CleaningGuard<'_>> {
        self.cleaning.acquire().await
    }

    /// Returns true unless the log is being compacted, moved or detached.
    pub(crate) fn can_begin_cleaning(&self) -> bool {
        self.cleaning.is_available()
    }

    /// Detaches the log for deletion or shutdown. Stops any running compaction first, and wakes all
    /// waiters.
    pub(crate) fn take_log(&self) -> Option<Log> {
        self.cleaning.cancel_and_wait();
        let log = {
            let mut state = self.state.lock();
            state.leadership = Leadership::default();
            self.publish_role(&state);
            state.log.take()
        };
        self.slot.load().release();
        self.waiters.changed();
        log
    }

    /// Takes the log offline because its directory has failed, and wakes the waiters.
    pub(crate) fn go_offline(&self) {
        let _ = self.with_log(Log::go_offline);
        self.waiters.changed();
    }

    /// Resumes appends if the disk was full and now has space.
    pub(crate) fn resume(self: &Arc<Self>, now_ms: i64) {
        if self.with_log(|log| log.is_disk_full()) != Some(true) {
            return;
        }
        match unless_stopped(LogSteps::new(&mut self.log_lock()).try_resume(now_ms)) {
            Ok(true) => {
                self.jobs.flush.succeeded(self.name());
                self.on_durable_end_moved(u64::MAX);
                self.waiters.changed();
            }
            Ok(false) => {}
            Err(error) => self.on_failure(&error),
        }
        if self.state.lock().mirror_truncation().is_some() {
            self.request_mirror_truncation();
        }
    }

    /// Logs and reports a storage error, and wakes the waiters.
    pub(super) fn on_failure(&self, error: &ottla_log::Error) {
        // The log reports a full disk itself, and resumes writes once there is space.
        if !error.is_disk_full() {
            let PartitionIdentity { topic, index, .. } = &self.identity;
            tracing::error!(%topic, partition = index, %error, "taking the partition offline: its log cannot be written");
            // An offline log rejects every later operation. Keep the original error in the status.
            if !self.jobs.flush.has_failed(self.name())
                || !matches!(error, ottla_log::Error::Offline { .. })
            {
                self.jobs.flush.failed(self.name(), error);
            }
            self.report(error);
        }
        self.waiters.changed();
    }

    /// Reports a storage error to the log directory, which goes offline if it is the cause. A
    /// damaged segment is listed in the node's status.
    pub fn report(&self, error: &ottla_log::Error) {
        if let Some(path) = error.path().filter(|_| error.is_damaged_segment()) {
            self.jobs.damage.failed(path.display(), error);
        }
        self.slot.load().report(error);
    }
}

impl PartitionState {
    fn usage(&self, broker_id: NodeId) -> Option<LogUsage> {
        let log = self.log.as_ref()?;
        Some(LogUsage {
            offsets: log.offsets(),
            bytes: log.size(),
            segments: log.segment_count(),
            is_leader: self.leadership.is_leader(broker_id),
            is_under_replicated: self.leadership.is_under_replicated(broker_id),
            is_under_min_isr: self.is_under_min_isr(broker_id),
            is_at_min_isr: self.is_at_min_isr(broker_id),
            lag: self.leadership.follows(broker_id).then_some(self.lag),
            is_offline: log.is_offline(),
        })
    }

    pub(super) fn log(&self) -> Result<&Log, ErrorCode> {
        let log = self.log.as_ref().ok_or(ErrorCode::NotLeaderOrFollower)?;
        if log.is_offline() { Err(ErrorCode::KafkaStorageError) } else { Ok(log) }
    }

    pub(super) fn log_mut(&mut self) -> Result<&mut Log, ErrorCode> {
        let log = self.log.as_mut().ok_or(ErrorCode::NotLeaderOrFollower)?;
        if log.is_offline() { Err(ErrorCode::KafkaStorageError) } else { Ok(log) }
    }
}

/// Size and state of a log.
#[derive(Clone, Copy, Debug)]
pub struct LogUsage {
    pub offsets: Offsets,
    pub bytes: u64,
    pub segments: usize,
    pub is_leader: bool,
    pub is_under_replicated: bool,
    pub is_under_min_isr: bool,
    pub is_at_min_isr: bool,
    /// Number of committed records missing from this replica, or `None` if it is not following a
    /// leader.
    pub lag: Option<i64>,
    pub is_offline: bool,
}
