//! Client metrics (KIP-714): the clients that share a cluster are one instance, for which one task pushes.
//!
//! That task begins with the first connection to a broker that lists the APIs. Without such a broker there is no task, no
//! request and no measurement.
//!
//! # Layout
//! - `pusher`: the task

mod pusher;
#[cfg(test)]
mod tests;

use std::ops::DerefMut;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use ottla_wire::messages::GetTelemetrySubscriptionsRequest;
use ottla_wire::{ApiKey, Message, Uuid};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::task::JoinHandle;

use super::{Cluster, Inner};
use crate::config::ClientConfig;
use crate::connection::Connection;
use crate::error::Error;
use crate::metrics::{ClientKind, Meters, Recorder, RequestMeter};
use pusher::Pusher;

/// Longest time for which closing waits for the last push.
const CLOSE_WAIT: Duration = Duration::from_millis(100);

/// The state that a cluster shares with its task.
#[derive(Default)]
pub(super) struct Telemetry {
    /// Set by the first client that pushes.
    owner: OnceLock<Arc<Owner>>,
    recorder: Arc<Recorder>,
    task: Mutex<Task>,
    /// Zero until a broker has given one.
    instance_id: watch::Sender<Uuid>,
    /// A connection that the task can use was opened.
    connected: Notify,
    closing: Notify,
}

/// The client that the instance is named for.
struct Owner {
    /// Weak, so that the task does not keep connections open.
    cluster: Weak<Inner>,
    kind: ClientKind,
    attributes: Vec<(&'static str, String)>,
}

#[derive(Default)]
enum Task {
    #[default]
    NotBegun,
    Running(JoinHandle<()>),
    Ended,
}

impl Cluster {
    /// Has metrics pushed for a client over this cluster, unless its `enable.metrics.push` is off. `attributes` describe it.
    #[doc(hidden)]
    pub fn push_metrics(
        &self,
        kind: ClientKind,
        config: &ClientConfig,
        attributes: &[(&'static str, Option<&str>)],
    ) {
        if !config.metrics_push {
            return;
        }
        let rack = [("client_rack", Some(config.rack.as_str()).filter(|rack| !rack.is_empty()))];
        let attributes = attributes.iter().chain(&rack);
        let attributes = attributes.filter_map(|(key, value)| Some((*key, (*value)?.to_owned())));
        let cluster = Arc::downgrade(&self.inner);
        let telemetry = &self.inner.pool.telemetry;
        telemetry
            .owner
            .get_or_init(|| Arc::new(Owner { cluster, kind, attributes: attributes.collect() }));
        if self.inner.pool.taking_metrics(None).is_some() {
            telemetry.begin();
        }
    }

    /// The meters, locked, while a broker asks for metrics.
    #[doc(hidden)]
    pub fn meters(&self) -> Option<impl DerefMut<Target = Meters>> {
        self.inner.pool.telemetry.recorder.open()
    }

    /// The id under which brokers know the metrics of this client (KIP-714). Connects, and waits at most `timeout` for it.
    ///
    /// Fails with [`Error::Misuse`] if `enable.metrics.push` is off, and with [`Error::UnsupportedVersion`] if the broker takes
    /// no metrics.
    pub async fn client_instance_id(&self, timeout: Duration) -> Result<Uuid, Error> {
        const OPERATION: &str = "finding the client's instance id";
        let telemetry = &self.inner.pool.telemetry;
        if telemetry.owner.get().is_none() {
            let detail = "Telemetry is not enabled. Set config `enable.metrics.push` to `true`.";
            return Err(Error::Misuse { detail: detail.to_owned() });
        }
        let mut given = telemetry.instance_id.subscribe();
        let finding = async {
            let mut retry = self.wait_within(OPERATION, timeout);
            while given.borrow().is_zero() {
                match self.any_connection().await {
                    Ok(connection) => {
                        type Ask = GetTelemetrySubscriptionsRequest;
                        connection
                            .versions()
                            .newest::<Ask>(connection.address(), &Ask::VERSIONS)?;
                        break;
                    }
                    Err(error) => retry.again(error).await?,
                }
            }
            given.wait_for(|id| !id.is_zero()).await.map(|id| *id).map_err(|_| Error::Closed)
        };
        tokio::time::timeout(timeout, finding).await.unwrap_or_else(|_| {
            let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            Err(Error::Timeout { operation: OPERATION.to_owned(), timeout_ms, last: None })
        })
    }
}

impl Telemetry {
    /// Has the requests of a connection measured.
    pub(super) fn measured(&self, connection: Connection) -> Connection {
        let Some(owner) = self.owner.get() else { return connection };
        let (recorder, address) = (Arc::clone(&self.recorder), connection.address().to_owned());
        connection.measured_by(RequestMeter { recorder, client: owner.kind, address })
    }

    /// Counts a connection that is in the pool now, and tells the task of it.
    pub(super) fn opened(self: &Arc<Self>, connection: &Connection) {
        let Some(owner) = self.owner.get() else { return };
        if takes_metrics(connection) {
            self.begin();
            self.connected.notify_one();
        }
        if let Some(mut meters) = self.recorder.open() {
            meters.count(owner.kind, "connection.creation", 1);
        }
    }

    /// Starts the task, once. The meters are on until it knows that nothing is asked for, so that no early record is missed.
    fn begin(self: &Arc<Self>) {
        let mut task = self.task.lock();
        if matches!(*task, Task::NotBegun)
            && let (Some(owner), Ok(runtime)) = (self.owner.get(), Handle::try_current())
            && let Some(pusher) = Pusher::new(Arc::clone(self), Arc::clone(owner))
        {
            self.recorder.switch(true);
            *task = Task::Running(runtime.spawn(pusher.run()));
        }
    }

    /// Ends the task after its last push, if metrics are asked for.
    pub(super) async fn close(&self) {
        let Some(mut task) = self.take_task() else { return };
        if self.recorder.is_on() {
            self.closing.notify_one();
            let _ = tokio::time::timeout(CLOSE_WAIT, &mut task).await;
        }
        task.abort();
    }

    /// Ends the task at once.
    pub(super) fn abort(&self) {
        if let Some(task) = self.take_task() {
            task.abort();
        }
    }

    fn take_task(&self) -> Option<JoinHandle<()>> {
        match std::mem::replace(&mut *self.task.lock(), Task::Ended) {
            Task::Running(task) => Some(task),
            Task::NotBegun | Task::Ended => None,
        }
    }
}

/// True if the broker lists the APIs of client metrics.
pub(super) fn takes_metrics(connection: &Connection) -> bool {
    connection.versions().offers(ApiKey::GetTelemetrySubscriptions)
}
