//! The task that writes images and heartbeats while this node is the active controller, or deletes them if snapshots are
//! turned off.

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_metadata::config::broker::OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS;
use ottla_metadata::config::{BrokerValues, Values};
use ottla_object_store::ObjectStore;
use ottla_supervision::{Job, JobKind};
use ottla_world::Clock;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::heartbeat;
use super::stored::mark_if_restored;
use super::writer::{ImageWriter, WriteError};
use crate::node::NodeContext;
use crate::quorum::QuorumHandle;
use crate::remote_storage::identity::IdentityGuard;
use crate::remote_storage::requests::{LogThrottle, POLL_INTERVAL, RETRY_BACKOFF, is_active};

const IMAGE: JobKind = JobKind {
    name: "metadata-image",
    summary: "The cluster's metadata in the bucket cannot be updated",
    hint: "A restore from the bucket would lack recent topics, settings and users, or might not notice that this \
           cluster is running. Check the active controller's access to the bucket.",
    grace: JobKind::GRACE,
};

/// How often to look for images while snapshots are disabled. A late upload or another node may
/// have added one.
const PURGE_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Timeout for uploading the final image at shutdown.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Handle to the task, which stops on drop.
pub(crate) struct Images {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

struct Task {
    store: Arc<dyn ObjectStore>,
    guard: Arc<IdentityGuard>,
    quorum: Arc<QuorumHandle>,
    clock: Arc<dyn Clock>,
    node_id: NodeId,
    is_standalone: bool,
    file: Arc<Values>,
    images_job: Job,
    heartbeat_job: Job,
}

/// The work that this node is currently responsible for.
#[derive(Clone, Copy)]
enum Duty {
    /// Another node is the active controller, or the bucket must not be used.
    Idle,
    /// Keep the newest image no older than this.
    Write(Duration),
    /// Snapshots are off. Old images would keep the credentials of deleted users, and a restore would use them.
    Purge,
}

impl Images {
    /// Starts the task on a `store` that `guard` protects.
    pub(crate) fn start(
        node: NodeContext<'_>,
        cluster_id: &str,
        store: Arc<dyn ObjectStore>,
        guard: &Arc<IdentityGuard>,
        quorum: &Arc<QuorumHandle>,
    ) -> Self {
        let (stop, stopped) = oneshot::channel();
        let writer = ImageWriter::new(Arc::clone(&store), cluster_id.to_owned());
        let task = Task {
            store,
            guard: Arc::clone(guard),
            quorum: Arc::clone(quorum),
            clock: Arc::clone(&node.environment.clock),
            node_id: node.node_id,
            is_standalone: node.membership.is_standalone,
            file: Arc::new(node.config.values().clone()),
            images_job: node.environment.jobs.job(&IMAGE),
            heartbeat_job: node.environment.jobs.job(&IMAGE),
        };
        Self { stop, task: tokio::spawn(task.run(writer, stopped)) }
    }

    /// Stops the task, uploading a final image if the metadata has changed.
    pub(crate) async fn stop(self) {
        let _ = self.stop.send(());
        let _ = self.task.await;
    }
}

impl Task {
    async fn run(self, mut writer: ImageWriter, stopped: oneshot::Receiver<()>) {
        let is_clean = tokio::select! {
            stopped = stopped => stopped.is_ok(),
            () = self.keep_images(&mut writer) => false,
            () = self.keep_heartbeat() => false,
        };
        if !is_clean || !matches!(self.duty(), Duty::Write(_)) {
            return;
        }
        let finish = async {
            writer.write(self.quorum.image()).await?;
            // No other controller continues the heartbeat, so a restore does not have to wait for one.
            if self.is_standalone {
                heartbeat::delete(self.store.as_ref()).await?;
            }
            Ok::<(), WriteError>(())
        };
        let failure = match timeout(STOP_TIMEOUT, finish).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no response within {} s", STOP_TIMEOUT.as_secs()),
        };
        tracing::warn!(
            error = failure,
            "object storage may be missing the latest metadata changes"
        );
    }

    async fn keep_images(&self, writer: &mut ImageWriter) {
        let mut log_throttle = LogThrottle::default();
        let mut purged_at = None;
        loop {
            let outcome = match self.duty() {
                Duty::Idle => {
                    writer.resign();
                    purged_at = None;
                    Ok(Duration::ZERO)
                }
                Duty::Write(interval) => {
                    purged_at = None;
                    // The other half of the interval is reserved for the upload.
                    writer.write(self.quorum.image()).await.map(|delay| delay.min(interval / 2))
                }
                Duty::Purge => self.purge(writer, &mut purged_at).await.map(|()| Duration::ZERO),
            };
            self.images_job.report("", &outcome);
            let delay = match outcome {
                Ok(delay) => {
                    log_throttle = LogThrottle::default();
                    delay
                }
                Err(error) => {
                    if log_throttle.is_due() {
                        tracing::warn!(%error, "cannot write the metadata to object storage yet: a restore would miss \
                             recent changes");
                    }
                    RETRY_BACKOFF
                }
            };
            sleep(delay.max(POLL_INTERVAL)).await;
        }
    }

    async fn purge(
        &self,
        writer: &mut ImageWriter,
        purged_at: &mut Option<Instant>,
    ) -> Result<(), WriteError> {
        if purged_at.is_some_and(|at| at.elapsed() < PURGE_INTERVAL) {
            return Ok(());
        }
        mark_if_restored(self.store.as_ref(), self.quorum.image().provenance.offset).await?;
        let images = writer.delete_all().await?;
        if images > 0 {
            heartbeat::delete(self.store.as_ref()).await?;
            tracing::info!(
                images,
                "deleted the metadata images, because {OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS} is -1"
            );
        }
        *purged_at = Some(Instant::now());
        Ok(())
    }

    /// Writes heartbeats concurrently with the images, so that a long upload does not interrupt
    /// them.
    async fn keep_heartbeat(&self) {
        loop {
            let outcome = match self.duty() {
                Duty::Write(interval) => {
                    let now_ms = self.clock.now_ms();
                    heartbeat::write(self.store.as_ref(), self.node_id, now_ms, interval).await
                }
                Duty::Idle | Duty::Purge => Ok(POLL_INTERVAL),
            };
            self.heartbeat_job.report("", &outcome);
            sleep(outcome.unwrap_or(RETRY_BACKOFF)).await;
        }
    }

    fn duty(&self) -> Duty {
        if !self.guard.is_open() || !is_active(&self.quorum, self.node_id) {
            return Duty::Idle;
        }
        let values = BrokerValues::new(Arc::clone(&self.file), self.node_id, &self.quorum.image());
        values.duration(OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS).map_or(Duty::Purge, Duty::Write)
    }
}
