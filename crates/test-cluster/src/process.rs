//! One run of a node. Like a process, it has its own threads and files, and can be killed.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_broker::Broker;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::ServerConfig;
use ottla_node::inspect::Inspector;
use ottla_node::{Environment, Node};
use ottla_supervision::JobMonitor;
use ottla_world::worker::WorkerGroup;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::disk::RevocableDisk;
use crate::error::Error;
use crate::propagation::Propagation;

/// A node needs a second thread to keep serving while one blocks. More would only slow down
/// startup on a large machine.
const RUNTIME_THREADS: usize = 2;

/// How long a kill waits for the tasks that are running.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// A running node. Dropping it kills the node.
pub(crate) struct Process {
    // Dropped first, so that the node's destructors run on its own threads.
    broker: Option<Arc<Broker>>,
    inspector: Inspector,
    stop: oneshot::Sender<()>,
    main: JoinHandle<()>,
    /// Why the node had to stop.
    failure: Arc<OnceLock<String>>,
    host: Host,
}

impl Process {
    /// Starts a node, and waits until it serves requests. The node gets its own disk and job
    /// monitor instead of those in `environment`.
    pub(crate) async fn start(
        id: NodeId,
        config: ServerConfig,
        environment: Environment,
        propagation: Arc<Propagation>,
    ) -> Result<Self, Error> {
        let failed =
            |cause: &dyn std::fmt::Display| Error::cannot(format!("start node {id}"), cause);
        let host = Host::new(id).map_err(|error| failed(&error))?;
        let environment = Environment {
            disk: Arc::clone(&host.disk) as _,
            jobs: JobMonitor::new(Arc::clone(&environment.clock)),
            ..environment
        };
        let (started_sender, started) = oneshot::channel();
        let (stop, stopped) = oneshot::channel();
        let failure = Arc::<OnceLock<String>>::default();
        let reported = Arc::clone(&failure);
        let main = host.runtime().spawn(async move {
            let mut node = match Node::start(config, environment).await {
                Ok(node) => node,
                Err(error) => return drop(started_sender.send(Err(error))),
            };
            // A kill drops this task, and with it the registration.
            let registration = propagation.register(id, node.inspector(), node.broker().cloned());
            let _ = started_sender.send(Ok((node.broker().cloned(), node.inspector())));
            if let Err(cause) = serve(&mut node, stopped).await {
                tracing::error!("node {id} had to stop: {cause}");
                reported.get_or_init(|| cause);
            }
            drop(registration);
            node.stop().await;
        });
        let started = started.await.map_err(|error| failed(&error))?;
        let (broker, inspector) = started.map_err(|error| failed(&error))?;
        Ok(Self { broker, inspector, stop, main, failure, host })
    }

    /// Returns false if the node has shut down because of a failure.
    pub(crate) fn is_running(&self) -> bool {
        !self.main.is_finished() && self.failure().is_none()
    }

    /// Returns the error that made the node shut down, with its hint.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// Returns the metadata that the node serves.
    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        match &self.broker {
            Some(broker) => Arc::clone(&broker.image()),
            None => self.inspector.image(),
        }
    }

    /// Runs `work` on the broker's threads, so that the tasks that it spawns end with the node.
    pub(crate) async fn run<F>(&self, work: impl FnOnce(Arc<Broker>) -> F) -> F::Output
    where
        F: Future<Output: Send> + Send + 'static,
    {
        let broker = self.broker.clone().expect("only brokers are asked to run work");
        let task = self.host.runtime().spawn(work(broker));
        task.await.expect("the runtime outlives this call, and a panic ends the process")
    }

    /// Discards the log messages of a node that is about to be killed.
    pub(crate) fn silence(&self) {
        self.host.workers.mark_killed();
    }

    /// Shuts the node down cleanly.
    pub(crate) async fn stop(self) {
        let Self { broker, inspector, stop, main, host, .. } = self;
        drop((broker, inspector));
        // Both fail only if the node has already ended.
        let _ = stop.send(());
        let _ = main.await;
        drop(host);
    }
}

/// Runs a node until it is asked to stop, or fails.
async fn serve(node: &mut Node, stopped: oneshot::Receiver<()>) -> Result<(), String> {
    tokio::select! {
        // A dropped sender precedes a kill, which must not turn into a clean shutdown.
        Ok(()) = stopped => Ok(()),
        () = node.decommissioned() => Ok(()),
        error = node.failed() => Err(format!("{error}; hint: {}", error.hint())),
    }
}

/// The threads and the disk of a node. Dropping the host kills everything that runs on it.
struct Host {
    runtime: Option<Runtime>,
    workers: WorkerGroup,
    disk: Arc<RevocableDisk>,
}

impl Host {
    fn new(id: NodeId) -> std::io::Result<Self> {
        let workers = WorkerGroup::default();
        let group = workers.clone();
        let runtime = Builder::new_multi_thread()
            .worker_threads(RUNTIME_THREADS)
            .thread_name(format!("node-{id}"))
            .on_thread_start(move || group.adopt_thread())
            .enable_all()
            .build()?;
        Ok(Self { runtime: Some(runtime), workers, disk: Arc::new(RevocableDisk::new()) })
    }

    fn runtime(&self) -> &Runtime {
        self.runtime.as_ref().expect("the runtime exists until the host is dropped")
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let Some(runtime) = self.runtime.take() else { return };
        let kill = || {
            self.workers.adopt_thread();
            self.workers.mark_killed();
            // Close the sockets before the disk fails, so that the node cannot report a storage
            // error. The workers go last, when their destructors can have no effect.
            runtime.shutdown_timeout(KILL_TIMEOUT);
            self.disk.revoke();
            self.workers.cancel_workers();
        };
        // Tokio does not let an async task wait for a runtime to shut down.
        std::thread::scope(|scope| {
            scope.spawn(kill);
        });
    }
}
