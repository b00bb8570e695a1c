//! Begins moves of logs to other directories (KIP-113, AlterReplicaLogDirs).
//!
//! A move begins with an empty copy in the new directory; the copying threads fill it (`copier`). A copy
//! that the last process left is filled further.

use std::collections::{HashMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, Weak};

use ottla_log::{Error, FutureLog, Log, LogConfig, TopicPartition, can_move};
use ottla_metadata::MetadataImage;
use ottla_wire::{ErrorCode, Uuid};
use parking_lot::{Condvar, Mutex};

use crate::partition::Partition;
use crate::replica_manager::{ReplicaManager, ReplicaState};

/// Partitions whose copy no thread fills at the moment. Bounded by the number of partitions.
#[derive(Debug, Default)]
pub(in crate::replica_manager) struct Moves {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    waiting: VecDeque<Weak<Partition>>,
    is_stopped: bool,
    /// Copies that the last process left, until their partitions are hosted.
    found: HashMap<TopicPartition, (usize, FutureLog)>,
}

impl Moves {
    pub(in crate::replica_manager) fn begin(&self, partition: &Arc<Partition>) {
        self.state.lock().waiting.push_back(Arc::downgrade(partition));
        self.changed.notify_one();
    }

    /// The next partition with a copy to fill; waits for one. `None` once the threads are to end.
    pub(in crate::replica_manager) fn next(&self) -> Option<Arc<Partition>> {
        let mut state = self.state.lock();
        loop {
            if state.is_stopped {
                return None;
            }
            match state.waiting.pop_front() {
                Some(partition) => {
                    if let Some(partition) = partition.upgrade() {
                        return Some(partition);
                    }
                }
                None => self.changed.wait(&mut state),
            }
        }
    }

    pub(in crate::replica_manager) fn stop(&self) {
        self.state.lock().is_stopped = true;
        self.changed.notify_all();
    }

    /// Waits for the end of the threads, for `most` at the longest; returns true once it has come.
    pub(in crate::replica_manager) fn is_stopped_within(&self, most: std::time::Duration) -> bool {
        let mut state = self.state.lock();
        if !state.is_stopped && !most.is_zero() {
            self.changed.wait_for(&mut state, most);
        }
        state.is_stopped
    }

    pub(in crate::replica_manager) fn found(&self, directory: usize, futures: Vec<FutureLog>) {
        let mut state = self.state.lock();
        let futures = futures.into_iter().map(|each| (each.partition.clone(), (directory, each)));
        state.found.extend(futures);
    }

    /// True while a copy that the last process left in a directory is not open.
    pub(in crate::replica_manager) fn has_found_in(&self, directory: usize) -> bool {
        self.state.lock().found.values().any(|(found, _)| *found == directory)
    }

    fn take_found(&self, name: &TopicPartition) -> Option<(usize, FutureLog)> {
        let mut state = self.state.lock();
        if state.found.is_empty() { None } else { state.found.remove(name) }
    }
}

impl ReplicaManager {
    /// Moves a log to the directory of that path, or has it created there once the partition is hosted.
    ///
    /// # Errors
    /// Kafka's: `INVALID_TOPIC_EXCEPTION` for names too long for a copy, `LOG_DIR_NOT_FOUND`,
    /// `INVALID_REPLICA_ASSIGNMENT` for a cordoned directory, `KAFKA_STORAGE_ERROR`,
    /// `REPLICA_NOT_AVAILABLE` when the partition is not hosted here (but the directory is remembered),
    /// `UNKNOWN_TOPIC_OR_PARTITION`.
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
        // One request at a time: two must not begin two copies.
        let _changing = self.changing.lock();
        if let Some((copy, directory)) = partition.take_future(|known| known != destination) {
            self.jobs.moves.succeeded(name);
            self.delete_copy(copy, directory, now_ms);
        }
        if partition.log_offsets().is_err() {
            return Err(ErrorCode::KafkaStorageError);
        }
        let is_there = partition.directory() == destination;
        if is_there || partition.future_directory().is_some() {
            return Ok(());
        }
        if self.offline_directory_count() > 0 {
            // The log in the offline directory may be back after a start, and would be a second one.
            return Err(ErrorCode::KafkaStorageError);
        }
        self.begin_move(&partition, name, destination, now_ms)
    }

    /// The directory of a path, as `log.dirs` has it or in full.
    fn destination(&self, path: &Path) -> Result<usize, ErrorCode> {
        let open = |open: &crate::replica_manager::OpenDirectory| open.log_directory.path() == path;
        match self.directories.iter().position(open) {
            Some(directory) if self.states.is_offline(directory) => {
                Err(ErrorCode::KafkaStorageError)
            }
            Some(directory) if self.states.is_cordoned(directory) => {
                Err(ErrorCode::InvalidReplicaAssignment)
            }
            Some(directory) => Ok(directory),
            None if self.absent.iter().any(|absent| absent == path) => {
                Err(ErrorCode::KafkaStorageError)
            }
            None => Err(ErrorCode::LogDirNotFound),
        }
    }

    fn begin_move(
        &self,
        partition: &Arc<Partition>,
        name: &TopicPartition,
        destination: usize,
        now_ms: i64,
    ) -> Result<(), ErrorCode> {
        let log_directory = &self.directories[destination].log_directory;
        let settings = partition.settings();
        let (id, unique, config) = (partition.topic_id(), self.unique(), Arc::clone(&settings.log));
        self.wait_for_checkpoints();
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

    /// Continues a move that the last process began, if there is one.
    pub(in crate::replica_manager) fn resume_move(&self, partition: &Arc<Partition>, now_ms: i64) {
        let name = partition.name();
        let Some((directory, future)) = self.moves.take_found(&name) else { return };
        let log_directory = &self.directories[directory].log_directory;
        let config = Arc::clone(&partition.settings().log);
        match self.open_copy(directory, &future, partition.topic_id(), config, now_ms) {
            Ok(Some(log)) => {
                if partition.directory() == directory {
                    return self.delete_copy(log, directory, now_ms);
                }
                tracing::info!(partition = %name, "continuing to move a log to another directory");
                partition.begin_future(log, self.states.slot(directory));
                self.moves.begin(partition);
            }
            Ok(None) => {}
            // The log itself is here. A damaged copy would have every start recover the directory.
            Err(error @ Error::Corrupt { .. }) => {
                tracing::warn!(partition = %name, %error, "the copy of a log that was being moved is damaged: copying it again");
                if let Err(error) = log_directory.remove(&future.path) {
                    self.states.report(directory, &error);
                } else if partition.directory() != directory {
                    // A failure is in the log.
                    let _ = self.begin_move(partition, &name, directory, now_ms);
                }
            }
            Err(error) => {
                tracing::error!(partition = %name, %error, "cannot open the copy of a log that was being moved");
                self.states.report(directory, &error);
                self.moves.found(directory, vec![future]);
            }
        }
    }

    /// Opens a log whose copy was complete when the process ended: the metadata names the copy's
    /// directory then (Apache Kafka reports it to the controller before it renames).
    pub(in crate::replica_manager) fn adopt_copy(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        directory: usize,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Option<Log> {
        let (found, future) = self.moves.take_found(name)?;
        if found != directory {
            self.moves.found(found, vec![future]);
            return None;
        }
        let log_directory = &self.directories[directory].log_directory;
        let opened = self.open_copy(directory, &future, topic_id, config, now_ms).transpose()?;
        let adopted = opened.and_then(|log| log_directory.promote(log, now_ms));
        adopted.map_or_else(
            |error| {
                tracing::error!(partition = %name, %error, "cannot use the copy of a log that was being moved");
                self.states.report(directory, &error);
                None
            },
            |log| {
                tracing::warn!(partition = %name, "the log is gone and its moved copy replaces it");
                Some(log)
            },
        )
    }

    /// Opens a copy that the last process left. The copy of another topic is removed instead.
    ///
    /// # Errors
    /// [`Error::Corrupt`] also for a copy without a topic id, which may hold the records of any topic of its name.
    fn open_copy(
        &self,
        directory: usize,
        future: &FutureLog,
        topic_id: Uuid,
        config: Arc<LogConfig>,
        now_ms: i64,
    ) -> Result<Option<Log>, Error> {
        let log_directory = &self.directories[directory].log_directory;
        match log_directory.topic_id_of_future(future)? {
            Some(id) if id == topic_id => {
                log_directory.open_future(future, config, now_ms).map(Some)
            }
            Some(_) => {
                self.remove_copy(directory, future, now_ms);
                Ok(None)
            }
            None => {
                let detail = "it has no topic id".to_owned();
                Err(Error::Corrupt { path: future.path.clone(), detail })
            }
        }
    }

    /// Removes the copy that the last process left for a replica, if there is one.
    pub(in crate::replica_manager) fn remove_found_copy(&self, name: &TopicPartition, now_ms: i64) {
        if let Some((directory, future)) = self.moves.take_found(name) {
            self.remove_copy(directory, &future, now_ms);
        }
    }

    fn remove_copy(&self, directory: usize, future: &FutureLog, now_ms: i64) {
        tracing::warn!(path = %future.path.display(), "removed a moved copy whose log is gone");
        self.remove_at(now_ms, directory, future.path.clone());
    }

    /// Removes copies whose partition is not hosted.
    pub(in crate::replica_manager) fn forget_copies(&self, now_ms: i64) {
        // A partition whose log is not open yet continues to move; an offline one may need the copy when
        // its disk is back.
        let mut state = self.moves.state.lock();
        let gone: Vec<_> = state.found.extract_if(|name, _| !self.hosts(name)).collect();
        drop(state);
        for (_, (directory, future)) in gone {
            self.remove_copy(directory, &future, now_ms);
        }
    }
}
