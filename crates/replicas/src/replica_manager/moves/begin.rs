//! Starts moving logs between directories (KIP-113, AlterReplicaLogDirs).
//!
//! A move begins with an empty future log in the destination directory, which the `copier` threads
//! fill. A future log left by the previous process is resumed.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_log::{Error, FutureLog, Log, LogConfig, can_move};
use ottla_metadata::MetadataImage;
use ottla_mirror::state::MirrorPartition;
use ottla_wire::{ErrorCode, TopicPartition, Uuid};
use ottla_world::{OpenMode, worker};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::postponed::PostponedMove;
use crate::partition::Partition;
use crate::replica_manager::{ReplicaManager, ReplicaState};

/// The queue of moves waiting for a copier thread. Bounded by the number of partitions.
#[derive(Debug, Default)]
pub(in crate::replica_manager) struct Moves {
    state: Mutex<State>,
    changed: Notify,
    /// Changed only under the state change lock.
    pub(super) postponed: Mutex<BTreeMap<TopicPartition, PostponedMove>>,
    /// The partitions that the threads are copying, whose destinations must hold the rest.
    pub(super) copying: Mutex<Vec<Arc<Partition>>>,
}

#[derive(Debug, Default)]
struct State {
    waiting: VecDeque<Weak<Partition>>,
    is_stopped: bool,
    /// Future logs left by the previous process, held until their partitions are hosted.
    leftovers: HashMap<TopicPartition, (usize, FutureLog)>,
}

impl Moves {
    pub(in crate::replica_manager) fn begin(&self, partition: &Arc<Partition>) {
        self.state.lock().waiting.push_back(Arc::downgrade(partition));
        self.changed.notify_waiters();
    }

    /// Waits for the next partition to move. Returns `None` once the threads should exit.
    pub(in crate::replica_manager) async fn next(&self) -> Option<Arc<Partition>> {
        loop {
            let changed = self.changed.notified();
            if self.is_stopped() {
                return None;
            }
            let next = self.state.lock().waiting.pop_front();
            match next {
                Some(partition) => {
                    if let Some(partition) = partition.upgrade() {
                        return Some(partition);
                    }
                }
                None => changed.await,
            }
        }
    }

    pub(in crate::replica_manager) fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.changed.notify_waiters();
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.state.lock().is_stopped
    }

    /// Waits for the stop signal.
    pub(super) async fn stopped(&self) {
        loop {
            let changed = self.changed.notified();
            if self.is_stopped() {
                return;
            }
            changed.await;
        }
    }

    pub(in crate::replica_manager) fn add_leftovers(
        &self,
        directory: usize,
        futures: Vec<FutureLog>,
    ) {
        let mut state = self.state.lock();
        let futures = futures.into_iter().map(|each| (each.partition.clone(), (directory, each)));
        state.leftovers.extend(futures);
    }

    /// Returns true if a directory has an unopened future log from the previous process.
    pub(in crate::replica_manager) fn has_leftover_in(&self, directory: usize) -> bool {
        self.state.lock().leftovers.values().any(|(found, _)| *found == directory)
    }

    fn take_leftover(&self, name: &TopicPartition) -> Option<(usize, FutureLog)> {
        let mut state = self.state.lock();
        if state.leftovers.is_empty() { None } else { state.leftovers.remove(name) }
    }
}

/// How long a request waits for its destination, or for one step of the partition's current move.
const MOVE_STEP_WAIT: Duration = Duration::from_secs(5);

/// The empty file that exists while a destination is being checked.
const PROBE_FILE: &str = "ottla-probe";

impl ReplicaManager {
    /// Moves a log to the directory at `path`, or arranges for it to be created there once the
    /// partition is hosted.
    ///
    /// # Errors
    /// Returns the same errors as Kafka:
    /// - `INVALID_TOPIC_EXCEPTION` if the name is too long for a future log.
    /// - `INVALID_REPLICA_ASSIGNMENT` if the directory is cordoned, unless the request cancels a
    ///   move out of it.
    /// - `REPLICA_NOT_AVAILABLE` if the partition is not hosted here. The directory is still
    ///   remembered.
    /// - `LOG_DIR_NOT_FOUND`, `KAFKA_STORAGE_ERROR` or `UNKNOWN_TOPIC_OR_PARTITION`.
    pub fn move_to(
        &self,
        name: &TopicPartition,
        path: &str,
        image: &MetadataImage,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        if !can_move(name) {
            return Err(ErrorCode::InvalidTopicException);
        }
        let destination = self.destination(Path::new(path))?;
        let topic = self.topics.by_name(&name.topic);
        let replica =
            topic.map_or(ReplicaState::Absent, |topic| self.replica_of(&topic, name.partition));
        let cancels_move = matches!(&replica, ReplicaState::Online(partition)
            if partition.directory() == destination && self.move_progress(partition).is_some());
        if self.states.is_cordoned(destination) && !cancels_move {
            return Err(ErrorCode::InvalidReplicaAssignment);
        }
        let partition = match replica {
            ReplicaState::Offline => return Err(ErrorCode::KafkaStorageError),
            ReplicaState::Planned | ReplicaState::Loading => {
                return Err(ErrorCode::ReplicaNotAvailable);
            }
            ReplicaState::Absent => {
                self.requested_directories.remember(name.clone(), destination);
                let topic = image.topics.by_name(&name.topic);
                return Err(match topic.and_then(|topic| topic.partition(name.partition)) {
                    Some(_) => ErrorCode::ReplicaNotAvailable,
                    None => ErrorCode::UnknownTopicOrPartition,
                });
            }
            ReplicaState::Online(partition) => partition,
        };
        // Waiting for a hung disk under the lock below would block the broker's metadata updates.
        let is_stalled = |directory| self.states.is_stalled(directory);
        if is_stalled(destination)
            || partition.future_directory().is_some_and(is_stalled)
            || partition.is_move_blocked_for(MOVE_STEP_WAIT)
            || partition.directory() != destination && is_stalled(partition.directory())
        {
            return Err(ErrorCode::KafkaStorageError);
        }
        // Serialize requests so that they cannot create two future logs.
        let _state_change_guard = self.lock_state_for_request();
        if let Some((copy, directory)) = partition.take_future(|known| known != destination) {
            self.delete_future_log(copy, directory, now_ms);
        }
        if partition.future_directory().is_none() {
            self.moves.postponed.lock().remove(name);
            self.jobs.moves.succeeded(name);
        }
        if partition.log_offsets().is_err() {
            return Err(ErrorCode::KafkaStorageError);
        }
        let is_present = partition.directory() == destination;
        if is_present || partition.future_directory().is_some() {
            return Ok(());
        }
        if self.offline_directory_count() > 0 {
            // A log in the offline directory could return after a restart and would then be a
            // duplicate.
            return Err(ErrorCode::KafkaStorageError);
        }
        if !self.has_space_for_copy(&partition, destination) {
            self.jobs.moves.failed(name, format_args!("{path} has no space for the log"));
            self.postpone_move(&partition, destination);
            return Ok(());
        }
        self.begin_move(&partition, name, destination, now_ms)
    }

    /// Returns true if [`ReplicaManager::move_to`] would have to create a log in the directory at
    /// `path`.
    #[must_use]
    pub fn needs_future_log(&self, name: &TopicPartition, path: &str) -> bool {
        let Ok(destination) = self.destination(Path::new(path)) else { return false };
        let Some(topic) = self.topics.by_name(&name.topic) else { return false };
        matches!(self.replica_of(&topic, name.partition), ReplicaState::Online(partition)
            if partition.directory() != destination
                && partition.future_directory() != Some(destination))
    }

    /// Returns true if the log directory at `path` does not create and sync a file in time.
    ///
    /// A directory without writes is never found to be stalled, and [`ReplicaManager::move_to`] would
    /// block metadata updates while it waits for that directory.
    pub async fn is_unresponsive(&self, path: &str) -> bool {
        let Ok(directory) = self.destination(Path::new(path)) else { return false };
        let log_directory = &self.directories[directory].log_directory;
        let disk = Arc::clone(log_directory.disk());
        let path = log_directory.path().join(PROBE_FILE);
        let probe = worker::spawn_blocking(move || {
            let synced = disk.open(&path, OpenMode::Create).and_then(|file| file.sync_all());
            synced.and(disk.remove_file(&path))
        });
        // An error is left for the move to report.
        worker::timeout(MOVE_STEP_WAIT, probe).await.is_none()
    }

    /// Resolves a path to the index of an online log directory.
    fn destination(&self, path: &Path) -> Result<usize, ErrorCode> {
        let open = |open: &crate::replica_manager::OpenDirectory| open.log_directory.path() == path;
        match self.directories.iter().position(open) {
            Some(directory) if self.states.is_offline(directory) => {
                Err(ErrorCode::KafkaStorageError)
            }
            Some(directory) => Ok(directory),
            None if self.absent.iter().any(|absent| absent == path) => {
                Err(ErrorCode::KafkaStorageError)
            }
            None => Err(ErrorCode::LogDirNotFound),
        }
    }

    pub(super) fn begin_move(
        &self,
        partition: &Arc<Partition>,
        name: &TopicPartition,
        destination: usize,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        let log_directory = &self.directories[destination].log_directory;
        let settings = partition.settings();
        let id = partition.topic_id();
        let unique = self.unique_suffix();
        let config = Arc::clone(&settings.log);
        let created = log_directory.create_future(name, id, &unique, config, now_ms);
        let log = created.map_err(|error| {
            tracing::error!(partition = %name, %error, "cannot move a log to another directory");
            self.states.report(destination, &error);
            ErrorCode::KafkaStorageError
        })?;
        partition.begin_future(log, self.states.slot(destination));
        let to = log_directory.path().display();
        tracing::info!(partition = %name, %to, "moving a log to another directory");
        self.moves.begin(partition);
        Ok(())
    }

    /// Resumes a move that the previous process started, if any.
    pub(in crate::replica_manager) fn resume_move(&self, partition: &Arc<Partition>, now_ms: i64) {
        let name = partition.name();
        let Some((directory, future)) = self.moves.take_leftover(&name) else { return };
        let log_directory = &self.directories[directory].log_directory;
        // Aligning the copy with a new, empty log would delete its records.
        let is_empty = partition.log_offsets().is_ok_and(|offsets| offsets.log_end == 0);
        let belongs_to_topic = || {
            let found = log_directory.read_future_topic_id(&future);
            !found.is_ok_and(|found| found.is_some_and(|id| id != partition.topic_id()))
        };
        if is_empty && belongs_to_topic() {
            match log_directory.mark_future_stray_unless_empty(&future, &self.unique_suffix()) {
                Ok(Some(path)) => {
                    tracing::warn!(partition = %name, path = %path.display(), "the copy from an interrupted move is set aside: the original log is lost");
                    return;
                }
                Ok(None) => {}
                Err(error) => {
                    tracing::error!(partition = %name, %error, "cannot set aside the copy from an interrupted move");
                    self.states.report(directory, &error);
                    return self.moves.add_leftovers(directory, vec![future]);
                }
            }
        }
        let config = Arc::clone(&partition.settings().log);
        match self.open_future_log(directory, &future, partition.topic_id(), config, now_ms) {
            Ok(Some(log)) => {
                if partition.directory() == directory {
                    return self.delete_future_log(log, directory, now_ms);
                }
                tracing::info!(partition = %name, "continuing to move a log to another directory");
                partition.begin_future(log, self.states.slot(directory));
                self.moves.begin(partition);
            }
            Ok(None) => {}
            // The current log is intact, and a corrupt future log would force a recovery of its
            // directory at every startup.
            Err(error @ Error::Corrupt { .. }) => {
                tracing::warn!(partition = %name, %error, "the copy of a log that was being moved is damaged: copying it again");
                if let Err(error) = log_directory.remove(&future.path) {
                    self.states.report(directory, &error);
                } else if partition.directory() != directory {
                    // `begin_move` logs any failure.
                    let _ = self.begin_move(partition, &name, directory, now_ms);
                }
            }
            Err(error) => {
                tracing::error!(partition = %name, %error, "cannot open the copy of a log that was being moved");
                self.states.report(directory, &error);
                self.moves.add_leftovers(directory, vec![future]);
            }
        }
    }

    /// Promotes a future log that had caught up when the previous process exited. In that case the
    /// metadata already names its directory, because Apache Kafka reports the move to the
    /// controller before renaming.
    pub(in crate::replica_manager) fn adopt_future_log(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        directory: usize,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Option<Log> {
        let (found, future) = self.moves.take_leftover(name)?;
        if found != directory {
            self.moves.add_leftovers(found, vec![future]);
            return None;
        }
        let log_directory = &self.directories[directory].log_directory;
        let opened =
            self.open_future_log(directory, &future, topic_id, config, now_ms).transpose()?;
        let adopted = opened.and_then(|log| log_directory.promote(log, now_ms));
        adopted.map_or_else(
            |error| {
                tracing::error!(partition = %name, %error, "cannot use the copy of a log that was being moved");
                self.states.report(directory, &error);
                self.moves.add_leftovers(directory, vec![future.clone()]);
                None
            },
            |log| {
                tracing::warn!(partition = %name, "the log is missing: replacing it with the copy from an interrupted move");
                Some(log)
            },
        )
    }

    /// Opens a future log left by the previous process, or removes it if it belongs to another
    /// topic.
    ///
    /// # Errors
    /// Also returns [`Error::Corrupt`] if it has no topic ID, since it could belong to any topic
    /// with that name.
    fn open_future_log(
        &self,
        directory: usize,
        future: &FutureLog,
        topic_id: Uuid,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Result<Option<Log>, Error> {
        let log_directory = &self.directories[directory].log_directory;
        match log_directory.read_future_topic_id(future)? {
            Some(id) if id == topic_id => {
                let reset_offset =
                    MirrorPartition::producer_reset_of(&self.cluster.image(), &future.partition);
                log_directory.open_future(future, config, reset_offset, now_ms).map(Some)
            }
            Some(_) => {
                self.remove_future_log(directory, future, now_ms);
                Ok(None)
            }
            None => {
                let detail = "it has no topic id".to_owned();
                Err(Error::Corrupt { path: future.path.clone(), detail })
            }
        }
    }

    /// Removes a replica's future log left by the previous process, if any.
    pub(in crate::replica_manager) fn remove_leftover_future_log(
        &self,
        name: &TopicPartition,
        now_ms: i64,
    ) {
        if let Some((directory, future)) = self.moves.take_leftover(name) {
            self.remove_future_log(directory, &future, now_ms);
        }
    }

    fn remove_future_log(&self, directory: usize, future: &FutureLog, now_ms: i64) {
        tracing::warn!(path = %future.path.display(), "removing the copy from an interrupted move: its log no longer exists");
        self.remove_at(now_ms, directory, future.path.clone());
    }

    /// Removes future logs whose partitions are not hosted here.
    pub(in crate::replica_manager) fn remove_orphaned_future_logs(&self, now_ms: i64) {
        // A partition that is still loading will resume its move, and an offline partition may need
        // the future log when its disk returns.
        let mut state = self.moves.state.lock();
        let gone: Vec<_> = state.leftovers.extract_if(|name, _| !self.hosts(name)).collect();
        drop(state);
        for (_, (directory, future)) in gone {
            self.remove_future_log(directory, &future, now_ms);
        }
    }
}
