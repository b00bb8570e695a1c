//! Monitors the log directories at runtime. Takes the partitions of a failed directory offline, and
//! reports failures and replica-to-directory assignments to the controller.
//!
//! The node shuts down if all directories fail, if the metadata directory fails, or if a failure
//! cannot be reported to the controller within `log.dir.failure.timeout.ms`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ottla_replicas::{DirectoryEvent, ReplicaManager};
use ottla_time::MonotonicTime;
use ottla_world::{Clock, Worker, worker};
use tokio::sync::mpsc::UnboundedReceiver;

use crate::error::StartError;
use crate::fatal_error::{FatalError, NodeStopper};
use crate::membership::BrokerRegistration;

/// Interval between attempts to report to the controller, and the timeout for each attempt.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// Dependencies of the monitoring thread.
pub(crate) struct DirectoryWatch {
    pub partitions: Arc<ReplicaManager>,
    pub registration: Arc<BrokerRegistration>,
    pub clock: Arc<dyn Clock>,
    /// The metadata log directory.
    pub metadata_directory: PathBuf,
    /// `log.dir.failure.timeout.ms`.
    pub failure_timeout: Duration,
}

/// The running thread.
struct DirectoryMonitor {
    watch: DirectoryWatch,
    stopper: NodeStopper,
}

/// A directory failure that has not been reported to the controller yet.
struct UnreportedFailure {
    directory: usize,
    due: MonotonicTime,
}

impl DirectoryWatch {
    /// Starts the thread, which runs until [`ReplicaManager::stop_directory_events`] is called.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub fn start(self, stopper: NodeStopper) -> Result<Worker, StartError> {
        let events = self
            .partitions
            .directory_events()
            .ok_or_else(|| StartError::new("cannot watch log directories", "twice"))?;
        Worker::spawn("directories", DirectoryMonitor { watch: self, stopper }.run(events)).map_err(
            |error| StartError::new("cannot start the thread that watches log directories", error),
        )
    }
}

impl DirectoryMonitor {
    async fn run(self, mut events: UnboundedReceiver<DirectoryEvent>) {
        let mut unreported: Vec<UnreportedFailure> = Vec::new();
        let mut is_assigning = false;
        let mut is_cordoning = false;
        loop {
            let next = async { events.recv().await.unwrap_or(DirectoryEvent::Stop) };
            let event = if unreported.is_empty() && !is_assigning && !is_cordoning {
                Some(next.await)
            } else {
                worker::timeout(REPORT_INTERVAL, next).await
            };
            worker::yield_point().await;
            match event {
                Some(DirectoryEvent::Stop) => return,
                Some(DirectoryEvent::Failed(directory)) => {
                    let due = self.watch.clock.monotonic_time() + self.watch.failure_timeout;
                    if self.handle_failure(directory) {
                        unreported.push(UnreportedFailure { directory, due });
                    }
                }
                Some(DirectoryEvent::Assignments) => is_assigning = true,
                Some(DirectoryEvent::Cordoned) => is_cordoning = true,
                None => {}
            }
            if (!unreported.is_empty() || is_cordoning) && self.heartbeat().await {
                unreported.clear();
                is_cordoning = false;
            }
            is_assigning = is_assigning && !self.report_assignments().await;
            let now = self.watch.clock.monotonic_time();
            if let Some(late) = unreported.iter().find(|failure| failure.due <= now) {
                let path = self.watch.partitions.path(late.directory).to_owned();
                self.stopper.stop(FatalError::UnreportedDirectory(path));
                unreported.clear();
            }
        }
    }

    /// Takes the directory's partitions offline. Returns false if the node cannot run without the
    /// directory.
    fn handle_failure(&self, directory: usize) -> bool {
        let partitions = self.watch.partitions.take_offline(directory);
        let path = self.watch.partitions.path(directory);
        tracing::error!(
            directory = %path.display(), partitions, "stopped serving the replicas in the directory"
        );
        if path == self.watch.metadata_directory {
            self.stopper.stop(FatalError::MetadataDirectory(path.to_owned()));
            return false;
        }
        if self.watch.partitions.online_directory_ids().is_empty() {
            self.stopper.stop(FatalError::AllDirectories);
            return false;
        }
        true
    }

    /// Reports the state of the directories in a heartbeat. Returns true if the controller accepted
    /// it.
    async fn heartbeat(&self) -> bool {
        match worker::timeout(REPORT_INTERVAL, self.watch.registration.heartbeat(false)).await {
            Some(Ok(_)) => true,
            Some(Err(code)) => {
                tracing::warn!(
                    code = code.name(),
                    "could not report the state of log directories to the controller, will retry"
                );
                false
            }
            None => false,
        }
    }

    /// Reports replica-to-directory assignments. Returns true if the controller accepted all of
    /// them.
    async fn report_assignments(&self) -> bool {
        while let Some(directories) = self.watch.partitions.next_assignments() {
            // The timeout ensures that directory failures are noticed even while the controller is
            // unresponsive.
            let assigning = self.watch.registration.assign_replicas(directories.clone());
            match worker::timeout(REPORT_INTERVAL, assigning).await {
                Some(Ok(())) => self.watch.partitions.assignments_accepted(&directories),
                Some(Err(code)) => {
                    let code = code.name();
                    tracing::warn!(
                        code,
                        "could not report the directories of replicas to the controller, will retry"
                    );
                    return false;
                }
                None => return false,
            }
        }
        true
    }
}
