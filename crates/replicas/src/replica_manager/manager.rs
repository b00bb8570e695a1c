//! The `ReplicaManager` struct and the partition lookups that requests use.

use std::collections::{HashMap, HashSet};
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_log::{DirectoryListing, LogConfig, LogDirectory, WalStats};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::REPLICA_LAG_TIME_MAX_MS;
use ottla_supervision::JobMonitor;
use ottla_wire::{ErrorCode, TopicPartition, Uuid};
use ottla_world::{Clock, Disk, Random, worker};
use parking_lot::{Mutex, MutexGuard};

use super::creation::CreationQueue;
use super::deferred::Deferred;
use super::deletion::{DeletedLog, UnclaimedLog};
use super::directories::{
    Assignments, DirectorySettings, DirectoryStates, Placement, RequestedDirectories,
};
use super::failed_logs::FailedLog;
use super::loading::LogLoader;
use super::moves::{LogSelection, Moves};
use super::topic::{ReplicaState, TopicReplicas};
use super::topics::Topics;
use crate::cluster::Cluster;
use crate::fetchers::ReplicaFetchers;
use crate::jobs::LogJobs;
use crate::partition::{Counters, Counts, Flusher, Partition, SettingsSource, Wals};

/// An open, locked log directory on this broker, with the ID from its `meta.properties`.
#[derive(Debug)]
pub struct OpenDirectory {
    pub log_directory: LogDirectory,
    pub id: Uuid,
    /// The path as written in `log.dirs`, which may be relative.
    pub name: String,
}

/// The components used to build a [`ReplicaManager`].
#[derive(Debug)]
pub struct ReplicaManagerParts {
    pub directories: Vec<OpenDirectory>,
    /// Directories in `log.dirs` that could not be opened.
    pub absent: Vec<PathBuf>,
    pub directory_settings: DirectorySettings,
    pub settings: SettingsSource,
    /// The metadata at the end of the last run.
    pub image: Arc<MetadataImage>,
}

/// Manages a broker's partitions.
#[derive(Debug)]
pub struct ReplicaManager {
    pub(super) topics: Topics,
    pub(crate) directories: Vec<OpenDirectory>,
    pub(super) wals: Wals,
    pub(crate) states: Arc<DirectoryStates>,
    pub(super) absent: Vec<PathBuf>,
    /// The directories from this broker's last registration, or empty if the metadata has none.
    pub(super) previous_directories: Vec<Uuid>,
    pub(super) placement: Placement,
    /// Directories requested for logs that do not exist yet.
    pub(super) requested_directories: RequestedDirectories,
    pub(super) moves: Moves,
    pub(super) assignments: Assignments,
    pub(super) deferred: Deferred,
    /// Held while any topic's partitions are being changed.
    pub(super) state_change_lock: Mutex<()>,
    /// The number of partitions that metadata updates have visited.
    pub(super) state_changes: AtomicU64,
    pub(super) settings: SettingsSource,
    pub(super) flusher: Flusher,
    pub(super) jobs: Arc<LogJobs>,
    /// The number of logs that this process has created.
    pub(super) created_logs: AtomicU64,
    pub(crate) cluster: Arc<Cluster>,
    /// The replica fetchers. Unset on a standalone node.
    pub(crate) fetchers: OnceLock<ReplicaFetchers>,
    /// Logs found on disk that have not been matched to the metadata yet, and logs of removed
    /// replicas that are kept until a failover completes.
    pub(super) unclaimed: Mutex<HashMap<TopicPartition, UnclaimedLog>>,
    /// Logs that could not be opened, or whose directory has failed.
    pub(super) failed: Mutex<HashMap<TopicPartition, FailedLog>>,
    /// Logs whose creation failed and will be retried.
    pub(super) missing: Mutex<HashSet<TopicPartition>>,
    pub(super) deleted: Mutex<Vec<DeletedLog>>,
    /// Counters from deleted partitions, kept so that the broker's totals never decrease.
    pub(super) retired: Mutex<Counts>,
    /// Request counters for partitions that this broker does not host.
    pub(super) unknown_partitions: Counters,
    pub(super) loading: LogLoader,
    pub(super) creation: CreationQueue,
    /// The most recently reconciled metadata image.
    pub(super) image: Mutex<Option<Arc<MetadataImage>>>,
    /// True once the broker has caught up with the metadata, after which any log not in it is a
    /// stray.
    pub(super) is_caught_up: AtomicBool,
    /// Partitions deleted before their log was opened, with their topic IDs.
    pub(super) delete_when_loaded: Mutex<HashMap<TopicPartition, Uuid>>,
    pub(crate) environment: Environment,
}

/// The disk, clock, random source and job monitor used by a broker's partitions.
#[derive(Clone)]
pub struct Environment {
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub jobs: JobMonitor,
}

impl std::fmt::Debug for Environment {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Environment")
    }
}

impl ReplicaManager {
    /// Returns the monitor to which this node's background jobs report failures.
    #[must_use]
    pub fn jobs(&self) -> &JobMonitor {
        &self.environment.jobs
    }

    /// Lists the logs on disk. [`ReplicaManager::start_loading`] opens them.
    ///
    /// # Errors
    /// Fails if a directory cannot be read or a thread cannot be spawned.
    pub fn new(
        mut parts: ReplicaManagerParts,
        environment: Environment,
    ) -> Result<Self, LoadError> {
        let now_ms = environment.clock.now_ms();
        let paths = parts.directories.iter().map(|open| open.log_directory.path().to_owned());
        let states = Arc::new(DirectoryStates::new(Arc::clone(&environment.disk), paths));
        let mut listings = Vec::new();
        let mut deleted = Vec::new();
        let moves = Moves::default();
        for (directory, open) in parts.directories.iter_mut().enumerate() {
            let wal_size = parts.directory_settings.wal_size(&open.log_directory);
            let wal = open.log_directory.open_wal(open.id, wal_size);
            let mut listing = match wal.and_then(|_| open.log_directory.list()) {
                Ok(listing) => listing,
                Err(error) => {
                    states.report(directory, &error);
                    if !states.is_offline(directory) {
                        return Err(error.into());
                    }
                    DirectoryListing::default()
                }
            };
            // These logs were deleted before the last shutdown, so their topic settings are no
            // longer known.
            let due_ms = now_ms.saturating_add(LogConfig::default().file_delete_delay_ms);
            let gone = std::mem::take(&mut listing.deleted).into_iter();
            deleted.extend(gone.map(|path| DeletedLog { due_ms, directory, path }));
            moves.add_leftovers(directory, listing.futures.clone());
            listings.push(listing);
        }
        let jobs = Arc::new(LogJobs::new(&environment.jobs));
        let selection = LogSelection {
            directories: &parts.directories,
            listings: &mut listings,
            states: &states,
            has_offline_directory: !parts.absent.is_empty() || states.offline_count() > 0,
            jobs: &jobs,
            random: environment.random.as_ref(),
        };
        selection.run(|name| parts.settings.known_replica(&parts.image, name))?;
        let wals = parts.directories.iter().map(|open| open.log_directory.wal().cloned());
        let wals = Wals::start(wals, &states, &environment.clock).map_err(LoadError::Thread)?;
        let flusher = Flusher::start(&environment.clock, parts.directories.len())
            .map_err(LoadError::Thread)?;
        let values = parts.settings.values(&parts.image);
        let lag_max = values.number(REPLICA_LAG_TIME_MAX_MS).unwrap_or(0);
        let lag_max = Duration::from_millis(u64::try_from(lag_max).unwrap_or(0));
        let cluster =
            Cluster::new(parts.settings.broker_id, lag_max, Arc::clone(&environment.clock));
        let previous = parts.image.broker(parts.settings.broker_id);
        Ok(Self {
            topics: Topics::default(),
            states,
            directories: parts.directories,
            wals,
            absent: parts.absent,
            previous_directories: previous
                .map(|broker| broker.directories.clone())
                .unwrap_or_default(),
            placement: parts.directory_settings.placement,
            requested_directories: RequestedDirectories::default(),
            moves,
            assignments: Assignments::default(),
            deferred: Deferred::default(),
            state_change_lock: Mutex::new(()),
            state_changes: AtomicU64::new(0),
            settings: parts.settings,
            flusher,
            jobs,
            created_logs: AtomicU64::new(0),
            cluster: Arc::new(cluster),
            fetchers: OnceLock::new(),
            unclaimed: Mutex::default(),
            failed: Mutex::default(),
            missing: Mutex::default(),
            deleted: Mutex::new(deleted),
            retired: Mutex::default(),
            unknown_partitions: Counters::default(),
            loading: LogLoader::new(listings, parts.directory_settings.recovery_threads),
            creation: CreationQueue::default(),
            image: Mutex::default(),
            is_caught_up: AtomicBool::new(false),
            delete_when_loaded: Mutex::default(),
            environment,
        })
    }

    /// Waits for the state change lock without occupying a runtime worker, because its holder may
    /// be waiting for a disk.
    pub(super) fn lock_state_for_request(&self) -> MutexGuard<'_, ()> {
        let lock = &self.state_change_lock;
        lock.try_lock().unwrap_or_else(|| worker::block_in_place(|| lock.lock()))
    }

    /// Returns this broker's ID.
    #[must_use]
    pub fn broker_id(&self) -> NodeId {
        self.cluster.broker_id
    }

    /// Returns the partition if it is online on this broker.
    #[must_use]
    pub fn get(&self, topic: &str, index: i32) -> Option<Arc<Partition>> {
        match self.topics.with(topic, |topic| self.replica_of(topic, index))? {
            ReplicaState::Online(partition) => Some(partition),
            ReplicaState::Absent
            | ReplicaState::Planned
            | ReplicaState::Loading
            | ReplicaState::Offline => None,
        }
    }

    /// Returns the partition, or the error code for a request.
    ///
    /// # Errors
    /// - `KAFKA_STORAGE_ERROR` if the replica is offline.
    /// - `NOT_LEADER_OR_FOLLOWER` if it is hosted elsewhere, still loading or stalled.
    /// - `UNKNOWN_TOPIC_OR_PARTITION` if the partition does not exist.
    pub fn find(
        &self,
        topic: &str,
        index: i32,
        image: &MetadataImage,
    ) -> Result<Arc<Partition>, ErrorCode> {
        let replica = self.topics.with(topic, |hosted| {
            // Replicas see a metadata update before requests do. A request for a deleted topic must
            // not reach a new topic with the same name.
            let is_other = image.topics.id_of(topic).is_some_and(|id| id != hosted.id);
            if is_other { ReplicaState::Absent } else { self.replica_of(hosted, index) }
        });
        match replica {
            Some(ReplicaState::Online(partition)) if partition.is_stalled() => {
                Err(ErrorCode::NotLeaderOrFollower)
            }
            Some(ReplicaState::Online(partition)) => Ok(partition),
            Some(ReplicaState::Offline) => Err(ErrorCode::KafkaStorageError),
            Some(ReplicaState::Absent | ReplicaState::Planned | ReplicaState::Loading) | None => {
                let topic = image.topics.by_name(topic);
                match topic.and_then(|topic| topic.partition(index)) {
                    Some(_) => Err(ErrorCode::NotLeaderOrFollower),
                    None => Err(ErrorCode::UnknownTopicOrPartition),
                }
            }
        }
    }

    /// Returns the partition if its log is open. Unlike [`ReplicaManager::get`], this never creates
    /// a planned log.
    pub(crate) fn online(&self, name: &TopicPartition) -> Option<Arc<Partition>> {
        match self.topics.with(&name.topic, |topic| topic.replica(name.partition)) {
            Some(ReplicaState::Online(partition)) => Some(partition),
            _ => None,
        }
    }

    /// Returns true if the metadata assigns this replica to this broker, regardless of the state of
    /// its log.
    pub(super) fn hosts(&self, name: &TopicPartition) -> bool {
        let replica = self.topics.with(&name.topic, |topic| topic.replica(name.partition));
        !matches!(replica, None | Some(ReplicaState::Absent))
    }

    /// Looks up a topic's local replicas by ID.
    pub(crate) fn topic_by_id(&self, id: Uuid) -> Option<Arc<TopicReplicas>> {
        self.topics.by_id(id)
    }

    /// Looks up a topic's local replicas by name.
    #[must_use]
    pub fn topic(&self, name: &str) -> Option<Arc<TopicReplicas>> {
        self.topics.by_name(name)
    }

    /// Returns all online partitions.
    #[must_use]
    pub fn all(&self) -> Vec<Arc<Partition>> {
        self.topics.all().iter().flat_map(|topic| topic.online()).collect()
    }

    /// Returns true once all logs on disk have been loaded and matched to the metadata.
    pub(crate) fn is_loaded(&self) -> bool {
        self.is_caught_up() && self.loading.is_done()
    }

    /// Returns true once the broker has caught up with the metadata.
    pub(crate) fn is_caught_up(&self) -> bool {
        self.is_caught_up.load(Ordering::Acquire)
    }

    /// Returns the number of partitions whose log could not be opened or has since failed.
    #[must_use]
    pub fn offline_count(&self) -> usize {
        let is_offline = |replica: &ReplicaState| match replica {
            ReplicaState::Absent | ReplicaState::Planned | ReplicaState::Loading => false,
            ReplicaState::Offline => true,
            ReplicaState::Online(partition) => partition.is_offline(),
        };
        self.topics.all().iter().map(|topic| topic.count(is_offline)).sum()
    }

    /// Returns the request counters for partitions that this broker does not host.
    #[must_use]
    pub fn unknown_partitions(&self) -> &Counters {
        &self.unknown_partitions
    }

    /// Returns the counters accumulated from deleted partitions.
    #[must_use]
    pub fn retired(&self) -> Counts {
        *self.retired.lock()
    }

    /// Returns each directory's WAL statistics and total commit time.
    pub fn wal_stats(&self) -> impl Iterator<Item = (usize, WalStats, Duration)> {
        self.wals.stats()
    }
}

/// Why the logs could not be loaded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    #[error(transparent)]
    Log(#[from] ottla_log::Error),
    #[error("cannot start a thread")]
    Thread(#[source] io::Error),
}
