//! The nodes of a test cluster, and the operations on them. An operation returns once every running
//! broker serves its effect, so a test needs no retries or sleeps.

mod coordinators;
mod nodes;
mod topics;
mod wait;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::try_join_all;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_node::controller::bootstrap::DirectoryFormat;
use ottla_node::storage::random_id;
use ottla_node::{Environment, LogLevels, StoreOpener};
use ottla_wire::Uuid;
use ottla_wire::messages::{MetadataRecord, ProducerIdsRecord};
use ottla_world::{Clock, OsRandom};
use tempfile::TempDir;

use self::nodes::BrokerNode;
use self::wait::{running_controller, supervise};
use crate::Services;
use crate::clock::AdjustableClock;
use crate::disk::RevocableDisk;
use crate::error::Error;
use crate::faults::{FaultInterceptor, FaultTable};
use crate::options::{Options, Topic};
use crate::port::ReservedPort;
use crate::process::Process;
use crate::propagation::Propagation;
use crate::settings::{CONTROLLER_ID, CONTROLLER_LISTENER, Settings};

/// How long the services may take to stop when the process is about to exit.
const SERVICES_EXIT_TIMEOUT: Duration = Duration::from_secs(2);

/// A cluster. Dropping it kills the nodes and removes their data.
pub(crate) struct Cluster {
    id: String,
    settings: Settings,
    clock: Arc<AdjustableClock>,
    environment: Environment,
    faults: Arc<FaultTable>,
    propagation: Arc<Propagation>,
    /// The number of resets, which selects the prefix in object storage.
    resets: Arc<AtomicU64>,
    /// The first producer ID that no client has received, even before a reset.
    next_producer_id: i64,
    services: Box<dyn Services>,
    brokers: Vec<BrokerNode>,
    controller: Option<Process>,
    controller_port: ReservedPort,
    // Dropped last, when nothing writes to it anymore.
    directory: TempDir,
}

impl Cluster {
    /// Validates the options, reserves the ports and creates the directory.
    pub(crate) fn new(
        options: &Options,
        services: Box<dyn Services>,
        log_levels: Arc<dyn LogLevels>,
    ) -> Result<Self, Error> {
        options.validate()?;
        // The requested ports come first, so that none of them is assigned as a free port.
        let mut requested = Vec::new();
        for port in &options.ports {
            requested.push((*port != 0).then(|| reserve(*port)).transpose()?);
        }
        let mut requested = requested.into_iter();
        let controller_port = reserve(0)?;
        let settings = Settings::new(options, &controller_port)?;
        let directory = tempfile::Builder::new().prefix("ottla-test-cluster-").tempdir();
        let directory = directory.map_err(|error| {
            let cause = format!("{error}\n  hint: set TMPDIR to a writable directory");
            Error::cannot("create a temporary directory", cause)
        })?;
        let clock = Arc::<AdjustableClock>::default();
        let resets = Arc::<AtomicU64>::default();
        let environment = Environment {
            clock: Arc::clone(&clock) as _,
            open_store: store_opener(Arc::clone(&resets)),
            brokers_start_together: true,
            ..Environment::real(log_levels)
        };
        let propagation = Arc::<Propagation>::default();
        let faults = Arc::new(FaultTable::new(options.nodes));
        let mut brokers = Vec::new();
        for id in (1..=options.nodes).map(|id| NodeId(id.into())) {
            let client = requested.next().flatten().map_or_else(|| reserve(0), Ok)?;
            let internal = reserve(0)?;
            let path = node_directory(directory.path(), id);
            let config = settings.broker(id, &client, &internal, &path)?;
            let interceptor = FaultInterceptor {
                node: id,
                faults: Arc::clone(&faults),
                propagation: Arc::clone(&propagation),
            };
            let environment =
                Environment { interceptor: Some(Arc::new(interceptor)), ..environment.clone() };
            brokers.push(BrokerNode { id, config, environment, client, internal, process: None });
        }
        Ok(Self {
            id: new_id().to_string(),
            settings,
            clock,
            environment,
            faults,
            propagation,
            resets,
            next_producer_id: 0,
            services,
            brokers,
            controller: None,
            controller_port,
            directory,
        })
    }

    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn faults(&self) -> &Arc<FaultTable> {
        &self.faults
    }

    pub(crate) fn bootstrap_servers(&self) -> String {
        addresses(self.brokers.iter().map(|broker| &broker.client))
    }

    /// Formats and starts all nodes, creates the topics, and starts the services.
    pub(crate) async fn start(&mut self, topics: &[Topic]) -> Result<(), Error> {
        self.start_controller().await?;
        for broker in &self.brokers {
            self.format(broker.id, &[])?;
        }
        let controller = self.controller.as_ref();
        let starting = self.brokers.iter_mut().map(|broker| broker.start(&self.propagation));
        supervise(controller, "the brokers to start", try_join_all(starting)).await?;
        supervise(controller, "the topics", self.create_topics(topics)).await?;
        let internal = addresses(self.brokers.iter().map(|broker| &broker.internal));
        let directory = self.directory.path().join("services");
        let starting = self.services.start(&internal, &directory).map_err(Error::Failed);
        supervise(controller, "the services to start", starting).await
    }

    /// Replaces the cluster with an empty one that has the same ports and the same cluster ID.
    pub(crate) async fn reset(&mut self) -> Result<(), Error> {
        self.faults.clear();
        self.stop_services().await;
        self.kill_all();
        self.clock.reset();
        self.resets.fetch_add(1, Ordering::Relaxed);
        let empty = || -> std::io::Result<()> {
            for entry in std::fs::read_dir(self.directory.path())? {
                std::fs::remove_dir_all(entry?.path())?;
            }
            Ok(())
        };
        empty().map_err(|error| Error::cannot("remove the data", error))?;
        self.start(&[]).await
    }

    /// Kills the nodes and removes the directory.
    pub(crate) async fn destroy(mut self) -> Result<(), Error> {
        // The services wait for the brokers, which may all be stopped.
        let _ = tokio::time::timeout(SERVICES_EXIT_TIMEOUT, self.services.stop()).await;
        self.kill_all();
        self.directory.close().map_err(|error| Error::cannot("remove the data", error))
    }

    /// Stops the services completely, so that none of their clients writes to the next cluster.
    async fn stop_services(&mut self) {
        if self.services.needs_brokers_to_stop() {
            let stopped = self.brokers.iter_mut().filter(|broker| broker.running().is_none());
            let starting = try_join_all(stopped.map(|broker| broker.start(&self.propagation)));
            let started = supervise(self.controller.as_ref(), "the brokers to start", starting);
            if let Err(error) = started.await {
                tracing::warn!("the services must stop without some brokers: {error}");
            }
        }
        self.services.stop().await;
    }

    async fn start_controller(&mut self) -> Result<(), Error> {
        // A producer that outlives a reset must not share its ID with a new producer, or the broker
        // would discard the records of one of them as duplicates.
        let used_ids = (self.next_producer_id > 0).then(|| {
            MetadataRecord::ProducerIds(ProducerIdsRecord {
                broker_id: CONTROLLER_ID.0,
                next_producer_id: self.next_producer_id,
                ..ProducerIdsRecord::default()
            })
        });
        let path = self.format(CONTROLLER_ID, used_ids.as_slice())?;
        let config = self.settings.controller(&self.controller_port, &path)?;
        self.controller_port.before_start();
        let propagation = Arc::clone(&self.propagation);
        let process = Process::start(CONTROLLER_ID, config, self.environment.clone(), propagation);
        self.controller = Some(process.await?);
        Ok(())
    }

    /// Formats a node's directory, and returns its path.
    fn format(&self, node_id: NodeId, records: &[MetadataRecord]) -> Result<PathBuf, Error> {
        let path = node_directory(self.directory.path(), node_id);
        let format = DirectoryFormat {
            cluster_id: &self.id,
            node_id,
            directory_id: new_id(),
            levels: &[],
            records,
            kraft_version: 0,
            voters: &[],
            listener: CONTROLLER_LISTENER,
            now_ms: self.clock.now_ms(),
        };
        let written = format.write(&RevocableDisk::new(), &path);
        written.map_err(|error| Error::cannot(format!("format {}", path.display()), error))?;
        Ok(path)
    }

    fn kill_all(&mut self) {
        // Otherwise each node would warn about the end of the others.
        self.running().for_each(Process::silence);
        // The controller goes first, so that it does not react to the end of each broker.
        if let Some(controller) = self.controller.take() {
            let allocated = controller.image().next_producer_id;
            self.next_producer_id = self.next_producer_id.max(allocated);
        }
        self.controller_port.after_stop();
        self.brokers.iter_mut().for_each(BrokerNode::kill);
    }

    /// Returns the controller's committed metadata.
    fn image(&self) -> Result<Arc<MetadataImage>, Error> {
        running_controller(self.controller.as_ref()).map(Process::image)
    }

    fn running(&self) -> impl Iterator<Item = &Process> {
        self.brokers.iter().filter_map(BrokerNode::running)
    }
}

/// Gives the cluster an empty prefix in object storage after each reset. A node rejects a prefix
/// that holds another history, and a test cluster never deletes objects outside its directory.
fn store_opener(resets: Arc<AtomicU64>) -> StoreOpener {
    Arc::new(move |settings| {
        let mut settings = settings.clone();
        let resets = resets.load(Ordering::Relaxed);
        if resets > 0 {
            settings.url = format!("{}/reset-{resets}", settings.url.trim_end_matches('/'));
        }
        settings.open()
    })
}

fn reserve(port: u16) -> Result<ReservedPort, Error> {
    ReservedPort::new(port).map_err(|error| {
        let cause = format!("{error}\n  hint: omit --port to use a free port");
        Error::cannot(format!("listen on 127.0.0.1:{port}"), cause)
    })
}

fn node_directory(root: &Path, id: NodeId) -> PathBuf {
    root.join(format!("node-{id}"))
}

fn new_id() -> Uuid {
    Uuid::from_bytes(random_id(&OsRandom))
}

fn addresses<'a>(ports: impl Iterator<Item = &'a ReservedPort>) -> String {
    ports.map(|port| port.address().to_string()).collect::<Vec<_>>().join(",")
}
