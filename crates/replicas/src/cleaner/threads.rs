//! The log cleaner threads and their shared state.

use std::io;
use std::sync::Arc;

use ottla_metadata::config::BrokerValues;
use ottla_supervision::Job;
use ottla_world::{Clock, Worker};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;

use super::metrics::{CleanerMetrics, CleanerReport};
use super::schedule::Schedule;
use super::settings::CleanerSettings;
use super::throttle::Throttle;
use super::worker;
use crate::jobs::TOMBSTONES;
use crate::replica_manager::ReplicaManager;

/// The cleaner's threads.
#[derive(Debug)]
pub struct Cleaner {
    shared: Arc<Shared>,
    threads: Mutex<Vec<Worker>>,
}

/// State shared by the threads.
pub(crate) struct Shared {
    pub(super) partitions: Arc<ReplicaManager>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) schedule: Schedule,
    pub(super) hold_job: Job,
    /// Runs the requests to other brokers.
    pub(super) runtime: Option<Handle>,
    pub(super) throttle: Mutex<Throttle>,
    pub(super) metrics: CleanerMetrics,
    pub(super) control: Mutex<Control>,
    pub(super) changed: Notify,
}

/// The state that controls the threads.
#[derive(Debug)]
pub(super) struct Control {
    pub(super) settings: CleanerSettings,
    is_started: bool,
    /// The target number of threads. A thread exits if its index is at or above this number.
    pub(super) threads: usize,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("Shared")
    }
}

impl Cleaner {
    /// Creates a cleaner without starting any threads. It reaches other brokers through the current
    /// runtime.
    #[must_use]
    pub fn new(partitions: Arc<ReplicaManager>, clock: Arc<dyn Clock>) -> Self {
        let shared = Shared {
            schedule: Schedule::new(&partitions),
            hold_job: partitions.jobs().job(&TOMBSTONES),
            runtime: Handle::try_current().ok(),
            partitions,
            throttle: Mutex::new(Throttle::new(clock.monotonic_time())),
            clock,
            metrics: CleanerMetrics::default(),
            control: Mutex::new(Control {
                settings: CleanerSettings::default(),
                is_started: false,
                threads: 0,
            }),
            changed: Notify::new(),
        };
        Self { shared: Arc::new(shared), threads: Mutex::default() }
    }

    /// Starts the cleaner threads. Call this once all logs are open.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub fn start(&self) -> io::Result<()> {
        self.shared.control.lock().is_started = true;
        self.resize_pool()
    }

    /// Applies the `log.cleaner.*` settings, starting or stopping threads as needed.
    pub fn configure(&self, values: &BrokerValues) {
        if let Err(error) = self.apply_settings(CleanerSettings::from_config(values)) {
            tracing::error!(%error, "cannot start all threads of the log cleaner");
        }
    }

    fn apply_settings(&self, settings: CleanerSettings) -> io::Result<()> {
        {
            let mut control = self.shared.control.lock();
            if control.settings == settings {
                return Ok(());
            }
            control.settings = settings;
        }
        self.shared.schedule.clear_failures();
        self.resize_pool()
    }

    /// Resizes the thread pool to the configured size, or to zero if the cleaner is not running.
    fn resize_pool(&self) -> io::Result<()> {
        let mut threads = self.threads.lock();
        let target_count = {
            let mut control = self.shared.control.lock();
            let should_run = control.is_started && control.settings.is_enabled;
            control.threads = if should_run { control.settings.threads } else { 0 };
            control.threads
        };
        self.shared.changed.notify_waiters();
        let kept = target_count.min(threads.len());
        for thread in threads.drain(kept..) {
            thread.join();
        }
        while threads.len() < target_count {
            let number = threads.len();
            let shared = Arc::clone(&self.shared);
            let work = async move { worker::run(&shared, number).await };
            threads.push(Worker::spawn(format!("log-cleaner-{number}"), work)?);
        }
        Ok(())
    }

    /// Stops all threads, aborting any compaction in progress.
    pub fn stop(&self) {
        // Hold the lock throughout, so that a concurrent settings change cannot start a thread.
        let mut threads = self.threads.lock();
        {
            let mut control = self.shared.control.lock();
            control.threads = 0;
            control.is_started = false;
        }
        self.shared.changed.notify_waiters();
        for thread in threads.drain(..) {
            thread.join();
        }
    }

    /// Compacts every compacted log on the calling worker, unless the cleaner is disabled.
    pub async fn clean_all(&self) {
        if self.shared.settings().is_enabled {
            worker::clean_all(&self.shared).await;
        }
    }

    /// Returns the cleaner's metrics.
    #[must_use]
    pub fn report(&self) -> CleanerReport {
        let dead = self.threads.lock().iter().filter(|thread| thread.is_finished()).count();
        self.shared.metrics.report(&self.shared, dead)
    }

    /// Returns the number of running threads.
    #[cfg(test)]
    pub(crate) fn thread_count(&self) -> usize {
        self.threads.lock().len()
    }

    /// Cleans the next log, if one is due; for tests.
    #[cfg(test)]
    pub(crate) fn clean_once(&self) -> bool {
        ottla_world::worker::block_on(worker::clean_next(&self.shared, &|| false, 0))
    }
}

impl Shared {
    pub(super) fn settings(&self) -> CleanerSettings {
        self.control.lock().settings
    }

    /// Returns true if thread `number` should exit.
    pub(super) fn should_exit(&self, number: usize) -> bool {
        number >= self.control.lock().threads
    }
}
