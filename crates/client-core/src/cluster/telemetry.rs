//! Client metrics (KIP-714). All clients that share a `Cluster` form one client instance, and a
//! single task pushes their metrics.
//!
//! The task starts on the first connection to a broker that supports the telemetry APIs. Until
//! then, nothing is measured or sent.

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

/// Maximum time to wait for the final push on close.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(100);

/// The state that a cluster shares with its push task.
#[derive(Default)]
pub(super) struct Telemetry {
    /// Set by the first client that pushes.
    owner: OnceLock<Arc<Owner>>,
    recorder: Arc<Recorder>,
    task: Mutex<Task>,
    /// Zero until a broker assigns an ID.
    instance_id: watch::Sender<Uuid>,
    /// Notified when a connection that the task can use is opened.
    connected: Notify,
    closing: Notify,
}

/// The client whose kind and attributes describe the instance.
struct Owner {
    /// Weak, so that the task does not keep connections open.
    cluster: Weak<Inner>,
    kind: ClientKind,
    attributes: Vec<(&'static str, String)>,
}

#[derive(Default)]
enum Task {
    #[default]
    NotStarted,
    Running(JoinHandle<()>),
    Stopped,
}

impl Cluster {
    /// Enables metrics push for a client that uses this cluster, unless `enable.metrics.push` is
    /// false. `attributes` describe the client.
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
        let attributes = attributes
            .iter()
            .chain(&rack)
            .filter_map(|(key, value)| Some((*key, (*value)?.to_owned())));
        let cluster = Arc::downgrade(&self.inner);
        let telemetry = &self.inner.pool.telemetry;
        telemetry
            .owner
            .get_or_init(|| Arc::new(Owner { cluster, kind, attributes: attributes.collect() }));
        if self.inner.pool.telemetry_connection(None).is_some() {
            telemetry.start();
        }
    }

    /// Locks and returns the meters, or returns `None` if no broker subscribes to metrics.
    #[doc(hidden)]
    pub fn meters(&self) -> Option<impl DerefMut<Target = Meters>> {
        self.inner.pool.telemetry.recorder.lock_if_enabled()
    }

    /// Returns the ID that identifies this client's metrics to brokers (KIP-714). Connects if
    /// necessary and waits up to `timeout`.
    ///
    /// Fails with [`Error::Misuse`] if `enable.metrics.push` is false, and with
    /// [`Error::UnsupportedVersion`] if the broker does not accept client metrics.
    pub async fn client_instance_id(&self, timeout: Duration) -> Result<Uuid, Error> {
        const OPERATION: &str = "finding the client's instance id";
        let telemetry = &self.inner.pool.telemetry;
        if telemetry.owner.get().is_none() {
            let detail = "Telemetry is not enabled. Set config `enable.metrics.push` to `true`.";
            return Err(Error::Misuse { detail: detail.to_owned() });
        }
        let mut instance_id = telemetry.instance_id.subscribe();
        let lookup = async {
            let mut retry = self.wait_within(OPERATION, timeout);
            while instance_id.borrow().is_zero() {
                match self.any_connection().await {
                    Ok(connection) => {
                        type SubscriptionsRequest = GetTelemetrySubscriptionsRequest;
                        connection.versions().newest::<SubscriptionsRequest>(
                            connection.address(),
                            &SubscriptionsRequest::VERSIONS,
                        )?;
                        break;
                    }
                    Err(error) => retry.again(error).await?,
                }
            }
            instance_id.wait_for(|id| !id.is_zero()).await.map(|id| *id).map_err(|_| Error::Closed)
        };
        tokio::time::timeout(timeout, lookup).await.unwrap_or_else(|_| {
            let timeout_ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
            Err(Error::Timeout { operation: OPERATION.to_owned(), timeout_ms, last: None })
        })
    }
}

impl Telemetry {
    /// Enables request metrics on a connection.
    pub(super) fn instrument(&self, connection: Connection) -> Connection {
        let Some(owner) = self.owner.get() else { return connection };
        let recorder = Arc::clone(&self.recorder);
        let address = connection.address().to_owned();
        connection.with_meter(RequestMeter { recorder, client: owner.kind, address })
    }

    /// Counts a connection that was just added to the pool, and notifies the push task.
    pub(super) fn on_connection_opened(self: &Arc<Self>, connection: &Connection) {
        let Some(owner) = self.owner.get() else { return };
        if supports_telemetry(connection) {
            self.start();
            self.connected.notify_one();
        }
        if let Some(mut meters) = self.recorder.lock_if_enabled() {
            meters.count(owner.kind, "connection.creation", 1);
        }
    }

    /// Starts the push task, at most once. The meters stay enabled until the task learns that no
    /// metrics are requested, so that early records are not missed.
    fn start(self: &Arc<Self>) {
        let mut task = self.task.lock();
        if matches!(*task, Task::NotStarted)
            && let (Some(owner), Ok(runtime)) = (self.owner.get(), Handle::try_current())
            && let Some(pusher) = Pusher::new(Arc::clone(self), Arc::clone(owner))
        {
            self.recorder.set_enabled(true);
            *task = Task::Running(runtime.spawn(pusher.run()));
        }
    }

    /// Stops the push task, after a final push if metrics are requested.
    pub(super) async fn close(&self) {
        let Some(mut task) = self.take_task() else { return };
        if self.recorder.is_enabled() {
            self.closing.notify_one();
            let _ = tokio::time::timeout(CLOSE_TIMEOUT, &mut task).await;
        }
        task.abort();
    }

    /// Stops the push task immediately.
    pub(super) fn abort(&self) {
        if let Some(task) = self.take_task() {
            task.abort();
        }
    }

    fn take_task(&self) -> Option<JoinHandle<()>> {
        match std::mem::replace(&mut *self.task.lock(), Task::Stopped) {
            Task::Running(task) => Some(task),
            Task::NotStarted | Task::Stopped => None,
        }
    }
}

/// Returns whether the broker supports the client telemetry APIs.
pub(super) fn supports_telemetry(connection: &Connection) -> bool {
    connection.versions().offers(ApiKey::GetTelemetrySubscriptions)
}
