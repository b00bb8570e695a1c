//! Opens the logs on disk in the background at startup.
//!
//! Each directory has several threads. They first list every log's files and immediately open the
//! logs that need little recovery. The remaining logs follow, smallest first. A partition becomes
//! available as soon as its log is open. Until then, requests get the same retriable errors as
//! during a leader change.
//!
//! The node therefore accepts connections during a long recovery.

use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ottla_log::{
    DirectoryListing, Error, Log, LogConfig, LogDirectory, RecoveryProgress, UnopenedLog,
};
use ottla_metadata::MetadataImage;
use ottla_mirror::state::MirrorPartition;
use ottla_wire::TopicPartition;
use ottla_world::{Worker, worker};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::{LoadError, ReplicaManager};

/// A log with more than this many bytes to recover is deferred until the smaller logs are open.
const QUICK_BYTES_MAX: u64 = 1024 * 1024;

/// Number of logs opened between progress messages.
const PROGRESS_LOG_INTERVAL: usize = 1000;

/// The state of log loading across all directories.
#[derive(Debug)]
pub(super) struct LogLoader {
    directories: Vec<LoadingDirectory>,
    /// Number of logs whose files have not been listed yet, and whose recovery cost is therefore
    /// unknown.
    unlisted: watch::Sender<usize>,
    threads: Mutex<Vec<Worker>>,
}

/// A log directory's state.
#[derive(Debug)]
struct LoadingDirectory {
    total: usize,
    queues: Mutex<Queues>,
    unopened: Mutex<UnopenedLogs>,
    /// One per thread.
    watches: Vec<RecoveryProgress>,
    opened: AtomicUsize,
}

/// Logs that are still as the previous process left them.
#[derive(Debug, Default)]
struct UnopenedLogs {
    /// Logs that are not open yet, including logs being opened.
    waiting: HashSet<TopicPartition>,
    /// Logs that failed to open.
    failed: HashSet<TopicPartition>,
}

#[derive(Debug, Default)]
struct Queues {
    unlisted: std::vec::IntoIter<TopicPartition>,
    /// Deferred logs, sorted by the number of bytes to recover.
    large: BTreeMap<(u64, TopicPartition), UnopenedLog>,
}

/// A directory's log loading progress, for metrics.
#[derive(Clone, Debug)]
pub struct LoadingProgress<'a> {
    pub directory: &'a Path,
    /// `remainingLogsToRecover`.
    pub remaining_logs: usize,
    /// `remainingSegmentsToRecover`, by thread.
    pub remaining_segments: Vec<usize>,
}

impl LogLoader {
    /// Queues the listed logs. Nothing is opened until [`ReplicaManager::start_loading`] is called.
    pub(super) fn new(listings: Vec<DirectoryListing>, threads: usize) -> Self {
        let directory_state = |DirectoryListing { partitions, .. }| {
            let threads = threads.clamp(1, partitions.len().max(1));
            LoadingDirectory {
                total: partitions.len(),
                unopened: Mutex::new(UnopenedLogs {
                    waiting: partitions.iter().cloned().collect(),
                    ..UnopenedLogs::default()
                }),
                queues: Mutex::new(Queues {
                    unlisted: partitions.into_iter(),
                    large: BTreeMap::new(),
                }),
                watches: (0..threads).map(|_| RecoveryProgress::default()).collect(),
                opened: AtomicUsize::new(0),
            }
        };
        let directories: Vec<LoadingDirectory> =
            listings.into_iter().map(directory_state).collect();
        let unlisted = directories.iter().map(|directory_state| directory_state.total).sum();
        Self { directories, unlisted: watch::Sender::new(unlisted), threads: Mutex::default() }
    }

    /// Returns true if a log is on disk but not open yet.
    pub(super) fn is_waiting(&self, name: &TopicPartition) -> bool {
        self.waiting_in(name).is_some()
    }

    /// Returns the directory of a log that is not open yet.
    pub(super) fn waiting_in(&self, name: &TopicPartition) -> Option<usize> {
        self.directories
            .iter()
            .position(|directory_state| directory_state.unopened.lock().waiting.contains(name))
    }

    /// Forgets a log that failed to open and is no longer in its directory.
    pub(super) fn forget_failed(&self, directory: usize, name: &TopicPartition) {
        self.directories[directory].unopened.lock().failed.remove(name);
    }

    /// Returns true once every log has been opened or has failed to open.
    pub(super) fn is_done(&self) -> bool {
        self.directories
            .iter()
            .all(|directory_state| directory_state.unopened.lock().waiting.is_empty())
    }

    /// Returns true if a directory has an unopened log, which rules out a clean shutdown. A log
    /// that failed to open is included only if `is_needed` returns true.
    pub(super) fn has_unopened(
        &self,
        directory: usize,
        is_needed: impl Fn(&TopicPartition) -> bool,
    ) -> bool {
        self.directories.get(directory).is_some_and(|directory_state| {
            let unopened = directory_state.unopened.lock();
            !unopened.waiting.is_empty() || unopened.failed.iter().any(is_needed)
        })
    }

    /// Stops loading before the next segment, leaving unopened logs untouched.
    fn stop(&self) {
        for directory_state in &self.directories {
            directory_state.watches.iter().for_each(RecoveryProgress::stop);
        }
        for thread in std::mem::take(&mut *self.threads.lock()) {
            thread.join();
        }
    }

    /// Stops opening a directory's logs and returns the unopened ones.
    pub(super) fn abandon_directory(&self, directory: usize) -> HashSet<TopicPartition> {
        let Some(directory_state) = self.directories.get(directory) else { return HashSet::new() };
        directory_state.watches.iter().for_each(RecoveryProgress::stop);
        std::mem::take(&mut directory_state.unopened.lock().waiting)
    }

    fn on_log_listed(&self) {
        self.unlisted.send_if_modified(|unlisted| {
            *unlisted -= 1;
            *unlisted == 0
        });
    }
}

/// The state of a log loading thread.
struct Opener<Opened> {
    partitions: Arc<ReplicaManager>,
    image: Arc<MetadataImage>,
    directory: usize,
    thread: usize,
    opened: Arc<Opened>,
    now_ms: i64,
    /// The previous topic's configuration, cached because logs are sorted by name.
    last: Option<(Arc<str>, Arc<LogConfig>)>,
}

impl ReplicaManager {
    /// Starts opening the logs with the settings in `image`, and calls `opened` after each log.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub fn start_loading(
        self: &Arc<Self>,
        image: &Arc<MetadataImage>,
        opened: impl Fn(&TopicPartition) + Send + Sync + 'static,
    ) -> Result<(), LoadError> {
        let opened = Arc::new(opened);
        for (directory, directory_state) in self.loading.directories.iter().enumerate() {
            if directory_state.total == 0 {
                continue;
            }
            let path = self.path(directory).display();
            let logs = directory_state.total;
            if self.directories[directory].log_directory.clean_shutdown_broker_epoch().is_some() {
                tracing::info!(directory = %path, logs, "loading logs after a clean shutdown");
            } else {
                tracing::info!(directory = %path, logs, "recovering logs: the last shutdown was not clean");
            }
            for thread in 0..directory_state.watches.len() {
                let opener = Opener {
                    partitions: Arc::clone(self),
                    image: Arc::clone(image),
                    directory,
                    thread,
                    opened: Arc::clone(&opened),
                    now_ms: self.environment.clock.now_ms(),
                    last: None,
                };
                let name = format!("log-recovery-{directory}-{thread}");
                let thread = Worker::spawn(name, opener.run()).map_err(LoadError::Thread)?;
                self.loading.threads.lock().push(thread);
            }
        }
        Ok(())
    }

    /// Waits up to `wait_max` for the logs that need little recovery to be opened.
    pub async fn wait_for_quick_logs(&self, wait_max: Duration) {
        let mut unlisted = self.loading.unlisted.subscribe();
        worker::timeout(wait_max, unlisted.wait_for(|unlisted| *unlisted == 0)).await;
    }

    /// Waits until every log is open.
    #[cfg(any(test, feature = "fixture"))]
    pub(crate) fn wait_for_logs(&self) {
        for thread in std::mem::take(&mut *self.loading.threads.lock()) {
            thread.join().expect("a log loading thread should not panic");
        }
    }

    /// Returns the loading progress of each directory.
    pub fn loading_progress(&self) -> impl Iterator<Item = LoadingProgress<'_>> {
        self.loading.directories.iter().enumerate().map(|(directory, directory_state)| {
            LoadingProgress {
                directory: self.path(directory),
                remaining_logs: directory_state.unopened.lock().waiting.len(),
                remaining_segments: (directory_state.watches.iter())
                    .map(RecoveryProgress::remaining_segments)
                    .collect(),
            }
        })
    }

    pub(super) fn stop_loading(&self) {
        self.loading.stop();
    }

    /// Registers an opened log or its failure. It is matched to a replica once metadata is
    /// available.
    fn log_opened(&self, directory: usize, name: &TopicPartition, outcome: ottla_log::Result<Log>) {
        let _state_change_guard = self.state_change_lock.lock();
        // The node is shutting down. The next startup resumes recovery.
        if matches!(outcome, Err(Error::Stopped { .. })) {
            return;
        }
        let directory_state = &self.loading.directories[directory];
        if !directory_state.unopened.lock().waiting.contains(name) {
            // The directory has failed in the meantime, and its logs were abandoned.
            return;
        }
        match outcome {
            Ok(log) => self.register_log(directory, log),
            Err(error) => {
                tracing::error!(partition = %name, %error, "cannot open a log: its partition stays offline; hint: check its files and the disk, then restart the node");
                self.states.report(directory, &error);
                self.jobs.opening.failed(name, &error);
                self.add_failed(directory, name, &error);
                directory_state.unopened.lock().failed.insert(name.clone());
            }
        }
        // Do this last, so that the check for lost replicas always finds the log in at least one
        // collection.
        directory_state.unopened.lock().waiting.remove(name);
        let opened = directory_state.opened.fetch_add(1, Ordering::Relaxed) + 1;
        if opened == directory_state.total || opened.is_multiple_of(PROGRESS_LOG_INTERVAL) {
            let path = self.path(directory).display();
            let total = directory_state.total;
            tracing::info!(directory = %path, "{opened}/{total} logs are open");
        }
        self.attach_opened_log(name);
    }
}

impl<Opened: Fn(&TopicPartition)> Opener<Opened> {
    async fn run(mut self) {
        let partitions = Arc::clone(&self.partitions);
        let directory_state = &partitions.loading.directories[self.directory];
        loop {
            if directory_state.watches[self.thread].is_stopped() {
                return;
            }
            let unlisted = directory_state.queues.lock().unlisted.next();
            if let Some(name) = unlisted {
                self.open_or_defer(directory_state, &name).await;
                partitions.loading.on_log_listed();
                continue;
            }
            let large = directory_state.queues.lock().large.pop_first();
            let Some(((bytes, name), found)) = large else { return };
            tracing::info!(
                partition = %name, bytes, segments = found.segments_to_recover(), "recovering log"
            );
            self.open(directory_state, &name, Ok(found)).await;
        }
    }

    /// Opens a log if it needs little recovery, and defers it otherwise.
    async fn open_or_defer(&mut self, directory_state: &LoadingDirectory, name: &TopicPartition) {
        let config = self.config(name);
        let found = self.log_directory().find_log(name, config, self.now_ms);
        match found {
            Ok(found) if found.bytes_to_recover() > QUICK_BYTES_MAX => {
                let sort_key = (found.bytes_to_recover(), name.clone());
                directory_state.queues.lock().large.insert(sort_key, found);
            }
            found => self.open(directory_state, name, found).await,
        }
    }

    async fn open(
        &self,
        directory_state: &LoadingDirectory,
        name: &TopicPartition,
        found: ottla_log::Result<UnopenedLog>,
    ) {
        let watch = &directory_state.watches[self.thread];
        let reset_offset = MirrorPartition::producer_reset_of(&self.image, name);
        let found = found.map(|found| found.with_producer_reset_offset(reset_offset));
        let outcome = found.and_then(|found| self.log_directory().open_log(found, watch));
        worker::yield_point().await;
        self.partitions.log_opened(self.directory, name, outcome);
        (self.opened)(name);
    }

    fn log_directory(&self) -> &LogDirectory {
        &self.partitions.directories[self.directory].log_directory
    }

    fn config(&mut self, name: &TopicPartition) -> Arc<LogConfig> {
        match &self.last {
            Some((topic, config)) if *topic == name.topic => Arc::clone(config),
            _ => {
                let config = self.partitions.settings.topic(&self.image, &name.topic).log;
                self.last = Some((Arc::clone(&name.topic), Arc::clone(&config)));
                config
            }
        }
    }
}
