//! The task that checks the store's owner at a start, and then writes images while this node is the active controller.

use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::config::tiering::{SNAPSHOT_INTERVAL, SYSTEM_ENABLE};
use ottla_metadata::config::{BrokerValues, Values};
use ottla_object_store::ObjectStore;
use tokio::sync::{Mutex, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

use super::guarded::Guarded;
use super::new_partitions::NewPartitions;
use super::ownership::{Claimant, ForeignStore, Ownership};
use super::writer::{WriteError, Writer};
use crate::error::StartError;
use crate::fatal_error::{FatalError, NodeStopper};
use crate::metadata_source::MetadataSource;
use crate::node::{NodeContext, millis};
use crate::quorum::QuorumHandle;
use crate::remote_storage::store::segment_store;
use crate::remote_storage::tiering::Tiering;
use crate::waits::announced;

/// Interval at which the metadata is looked at for changes.
const LOOK_INTERVAL: Duration = Duration::from_millis(50);

/// Pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Interval at which the log repeats a lasting failure.
const REMINDER_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Time for which a starting broker waits for the store's first answer.
const START_TIME_MAX: Duration = Duration::from_secs(5);

/// Time for the last image of a node that stops.
const STOP_TIME_MAX: Duration = Duration::from_secs(10);

/// The task. It ends with this value.
pub(crate) struct Images {
    guarded: Arc<dyn ObjectStore>,
    ownership: watch::Receiver<Ownership>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

struct Task {
    store: Arc<dyn ObjectStore>,
    quorum: Arc<QuorumHandle>,
    cluster_id: String,
    node_id: i32,
    is_by_itself: bool,
    file: Arc<Values>,
    ownership: watch::Sender<Ownership>,
    stopper: NodeStopper,
}

impl Images {
    /// Starts the task; `None` on a node without a store.
    ///
    /// # Errors
    /// The store's settings are wrong.
    pub(crate) fn start(
        node: NodeContext<'_>,
        cluster_id: &str,
        metadata: &MetadataSource,
        stopper: &NodeStopper,
    ) -> Result<Option<Self>, StartError> {
        if !node.config.flag(SYSTEM_ENABLE) {
            return Ok(None);
        }
        let Some(store) = segment_store(node.config)? else { return Ok(None) };
        let (sender, ownership) = watch::channel(Ownership::Unchecked);
        let (stop, stopped) = oneshot::channel();
        let file = Arc::new(node.config.values().clone());
        let writer = Writer::new(Arc::clone(&store), cluster_id.to_owned());
        let guarded = Arc::new(Guarded {
            store: Arc::clone(&store),
            ownership: ownership.clone(),
            new_partitions: NewPartitions {
                quorum: Arc::clone(&metadata.quorum),
                node_id: node.node_id,
                file: Arc::clone(&file),
                stored: Mutex::new((writer, Arc::default())),
            },
        });
        let task = Task {
            store,
            quorum: Arc::clone(&metadata.quorum),
            cluster_id: cluster_id.to_owned(),
            node_id: node.node_id,
            is_by_itself: node.membership.is_by_itself,
            file,
            ownership: sender,
            stopper: stopper.clone(),
        };
        Ok(Some(Self { guarded, ownership, stop, task: tokio::spawn(task.run(stopped)) }))
    }

    /// The store, for all that changes snapshots and journals.
    pub(crate) fn store(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.guarded)
    }

    /// Waits a moment for the check, and has a broker's store wait for it from then on.
    ///
    /// # Errors
    /// The store is another cluster's, or the metadata can't be loaded.
    pub(crate) async fn guard(
        &self,
        tiering: &mut Tiering,
        node: NodeContext<'_>,
        metadata: &MetadataSource,
    ) -> Result<(), StartError> {
        let wait_max = millis(node.config.whole("initial.broker.registration.timeout.ms"));
        announced(|| metadata.missing(), metadata.first_image(wait_max)).await?;
        let mut ownership = self.ownership.clone();
        let answered = ownership.wait_for(|now| *now != Ownership::Unchecked);
        let _ = timeout(START_TIME_MAX, answered).await.map(drop);
        if let Ownership::Foreign(foreign) = &*ownership.borrow()
            && foreign.stops_node
        {
            let refused = StartError::new("cannot use the store", &foreign.detail);
            return Err(refused.hint(&foreign.hint));
        }
        tiering.store = self.store();
        Ok(())
    }

    /// Ends the task, with a last image if the metadata has changed.
    pub(crate) async fn stop(self) {
        let _ = self.stop.send(());
        let _ = self.task.await;
    }
}

impl Task {
    async fn run(self, stopped: oneshot::Receiver<()>) {
        let mut writer = Writer::new(Arc::clone(&self.store), self.cluster_id.clone());
        let work = async {
            match self.check().await {
                Some(foreign) => self.complain(foreign).await,
                None => self.keep_writing(&mut writer).await,
            }
        };
        let is_orderly = tokio::select! {
            stopped = stopped => stopped.is_ok(),
            () = work => false,
        };
        if !is_orderly || *self.ownership.borrow() != Ownership::Own {
            return;
        }
        let failure = match timeout(STOP_TIME_MAX, self.write(&mut writer)).await {
            Ok(Ok(_)) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("no answer within {} s", STOP_TIME_MAX.as_secs()),
        };
        tracing::warn!(error = failure, "the store lacks the last changes of the metadata");
    }

    /// Asks until the store answers; `None` if it is this cluster's.
    async fn check(&self) -> Option<ForeignStore> {
        let mut state = self.quorum.state();
        let loaded = state.wait_for(|state| state.first_image.is_some()).await;
        let first = loaded.ok().and_then(|state| state.first_image.clone());
        // Without metadata the node does not start.
        let Some(first) = first else { return std::future::pending().await };
        let claimant = Claimant {
            cluster_id: &self.cluster_id,
            first: &first,
            quorum: &self.quorum,
            is_by_itself: self.is_by_itself,
        };
        let mut reminder = Reminder::default();
        loop {
            let found = claimant.check(self.store.as_ref()).await;
            let found = found.unwrap_or_else(|error| Ownership::Unanswered(error.to_string()));
            self.ownership.send_replace(found.clone());
            match found {
                Ownership::Own => return None,
                Ownership::Foreign(foreign) => return Some(foreign),
                Ownership::Unanswered(error) if reminder.is_due() => tracing::warn!(
                    error,
                    "cannot read the store's images of the metadata yet: snapshots and diskless topics wait"
                ),
                Ownership::Unanswered(_) | Ownership::Unchecked => {}
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn complain(&self, ForeignStore { detail, hint, stops_node }: ForeignStore) {
        if stops_node {
            return self.stopper.stop(FatalError::ForeignStore { detail, hint });
        }
        loop {
            tracing::error!(
                "{detail}: this node writes no snapshots and serves no diskless topics; hint: {hint}"
            );
            sleep(REMINDER_INTERVAL).await;
        }
    }

    async fn keep_writing(&self, writer: &mut Writer) {
        let mut reminder = Reminder::default();
        loop {
            let pause = match self.write(writer).await {
                Ok(pause) => {
                    reminder = Reminder::default();
                    pause
                }
                Err(error) => {
                    if self.is_active() && reminder.is_due() {
                        tracing::warn!(%error, "cannot write the metadata to the store yet: a restore would lack its changes");
                    }
                    RETRY_PAUSE
                }
            };
            sleep(pause.max(LOOK_INTERVAL)).await;
        }
    }

    /// Writes the metadata if that is this node's work. Returns the pause before the next upload.
    async fn write(&self, writer: &mut Writer) -> Result<Duration, WriteError> {
        let image = self.quorum.image();
        let values = BrokerValues::new(Arc::clone(&self.file), self.node_id, &image);
        let Some(interval) = values.duration(SNAPSHOT_INTERVAL).filter(|_| self.is_active()) else {
            writer.resign();
            return Ok(Duration::ZERO);
        };
        // The other half of the interval is for the upload.
        Ok(writer.write(image).await?.min(interval / 2))
    }

    fn is_active(&self) -> bool {
        let state = self.quorum.state();
        state.borrow().controller.as_ref().is_some_and(|active| active.id == self.node_id)
    }
}

/// Limits the lines about one lasting failure.
#[derive(Default)]
struct Reminder(Option<Instant>);

impl Reminder {
    fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= REMINDER_INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}
