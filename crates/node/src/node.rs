//! Starts a node's components in sequence and stops them in reverse order.
//!
//! With `ottla.auto.format`, a node with empty directories first finds its cluster.
//! Storage, the metadata log and the controller listeners start first, because the other
//! controllers may need this node to elect a leader. The broker's partitions follow, and then its
//! listeners, so clients are accepted only once the broker can serve them. Shutdown stops the
//! listeners, the coordinators, the metadata log and the partitions, and writes Kafka's clean
//! shutdown marker.

pub mod inspect;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_core::future::BoxFuture;
use ottla_audit::Reporter;
use ottla_broker::Broker;
use ottla_http_server::tls_settings;
use ottla_ids::NodeId;
use ottla_metadata::config::preconditions::Problem;
use ottla_metadata::config::{BrokerSetting, ServerConfig, broker};
use ottla_node_network::authentication::{
    AuthenticationParts, NodeAuthentication, PeerScope, SecurityProtocol,
};
use ottla_node_network::connections::{
    BoundListener, Endpoint, Endpoints, HostNetwork, NetworkOptions, NodeLimits, SocketOptions,
};
use ottla_object_store::ObjectStore;
use ottla_replicas::BrokerListener;
use ottla_schema_validation::RegistrySource;
use ottla_supervision::JobMonitor;
use ottla_world::platform::uses_portable_io;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::audit::RunningAudit;
use crate::controller::balancer::Balancer;
use crate::environment::Environment;
use crate::error::StartError;
use crate::fatal_error::{FatalError, NodeStopper};
use crate::health::NodeHealth;
use crate::http::MetricsServer;
use crate::known_topics::KnownTopics;
use crate::membership::{
    Departure, FormingParts, IdGuard, Membership, format_if_empty, node_id, require_controllers,
    wait_for_confirmations,
};
use crate::metadata_source::{MetadataSource, SourceParts};
use crate::remote_storage::{Bucket, ControllerTasks, Tiering};
use crate::reserve::Reserves;
use crate::running_broker::{BrokerListeners, BrokerStart, RunningBroker};
use crate::running_controller::RunningController;
use crate::starting_logs::UntouchedStorage;
use crate::storage::Storage;
use crate::table_progress::{TableProgress, TableReports};
use crate::waits::log_while_waiting;

/// Timeout for closing the metadata log, including the handover to another controller.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for closing the metadata log when no controller is active.
const ABANDON_TIMEOUT: Duration = Duration::from_millis(1500);

/// Context passed to each component at startup.
#[derive(Clone, Copy)]
pub(crate) struct NodeContext<'a> {
    pub config: &'a ServerConfig,
    pub environment: &'a Environment,
    pub node_id: NodeId,
    pub membership: Membership,
}

/// A running node: a broker, a controller, or both.
pub struct Node {
    /// Human-readable listener addresses, including the advertised address if it differs.
    pub listening: Vec<String>,
    pub directories: Vec<PathBuf>,
    pub cluster_id: String,
    pub node_id: NodeId,
    /// False on a controller-only node.
    pub serves_clients: bool,
    /// True if the first broker listener uses neither TLS nor SASL.
    pub is_plaintext: bool,
    /// URL of the metrics server, if it is enabled.
    pub http: Option<String>,
    broker: Option<RunningBroker>,
    controller: Option<RunningController>,
    audit: Option<RunningAudit>,
    metadata: MetadataSource,
    balancer: JoinSet<()>,
    bucket: Option<Bucket>,
    table_progress: Option<TableProgress>,
    jobs: JobMonitor,
    http_server: Option<MetricsServer>,
    ready: Arc<AtomicBool>,
    fatal: mpsc::Receiver<FatalError>,
    departure: Departure,
    _refilling: JoinSet<()>,
    /// Held by a node without a broker, whose directories have no other owner.
    _storage: Option<Storage>,
}

impl Node {
    /// Starts a node on the current tokio runtime.
    ///
    /// The future is boxed so that its code is compiled in this crate, at this crate's optimization
    /// level.
    ///
    /// # Errors
    /// Returns the step that failed, its cause, and a hint.
    pub fn start(
        config: ServerConfig,
        environment: Environment,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        let started = Self::start_until(config, environment, std::future::pending());
        Box::pin(async {
            started.await?.ok_or_else(|| {
                StartError::new("cannot start the node", "it has been decommissioned")
                    .hint("to add it to a cluster again, empty its directories")
            })
        })
    }

    /// Like [`Node::start`], but aborts when `stopped` resolves. Startup can be slow, because it
    /// waits for the controllers and for log recovery. Returns `None`, after closing everything,
    /// if startup was aborted or the node has been decommissioned.
    ///
    /// # Errors
    /// The same as for `start`.
    pub fn start_until<'a>(
        config: ServerConfig,
        environment: Environment,
        stopped: impl Future<Output = ()> + Send + 'a,
    ) -> BoxFuture<'a, Result<Option<Self>, StartError>> {
        Self::start_boxed(config, environment, Box::pin(stopped))
    }

    /// Is not generic, so that callers do not compile the future again.
    fn start_boxed(
        config: ServerConfig,
        environment: Environment,
        stopped: BoxFuture<'_, ()>,
    ) -> BoxFuture<'_, Result<Option<Self>, StartError>> {
        Box::pin(Self::start_inner(config, environment, stopped))
    }

    async fn start_inner(
        config: ServerConfig,
        environment: Environment,
        mut stopped: BoxFuture<'_, ()>,
    ) -> Result<Option<Self>, StartError> {
        if uses_portable_io() {
            tracing::info!(
                "using portable I/O: fetched records are copied instead of sent with sendfile"
            );
        }
        let node_id = node_id(&config)?;
        require_controllers(&config)?;
        if Departure::is_complete(&config, environment.disk.as_ref())? {
            return Ok(None);
        }
        let reserves = Reserves::new(&config, &environment.disk)?;
        let environment = Environment { disk: reserves.disk(), ..environment };
        let network = environment.network.as_ref();
        let endpoints = Endpoints::from_config(&config, network)?;
        let membership = Membership::from_config(&config, node_id, &endpoints, network)?;
        let mut tiering = if membership.is_broker {
            Tiering::from_config(&config, &environment.open_store)?
        } else {
            None
        };
        // Bind first, so that a port conflict is reported before anything is written.
        let (controller_bound, broker_bound): (Vec<_>, Vec<_>) =
            bind(&config, &endpoints, network)?.into_iter().partition(|bound| bound.is_controller);
        let http_server = start_http(&config).await?;
        let first = broker_bound.first().map(|bound| bound.endpoint.protocol);
        let node = NodeContext { config: &config, environment: &environment, node_id, membership };
        let parts = AuthenticationParts {
            clock: Arc::clone(&environment.clock),
            random: Arc::clone(&environment.random),
            disk: Arc::clone(&environment.disk),
            jobs: environment.jobs.clone(),
        };
        let authentication = NodeAuthentication::load(&config, node_id, &endpoints, &parts)?;
        let scope = PeerScope {
            is_standalone: membership.is_standalone,
            may_have_peers: membership.may_have_peers,
        };
        let peers = authentication.peers(&config, &endpoints, scope)?;
        let advertised = advertised(&endpoints.advertised, &broker_bound);
        let listening = listening(&advertised, broker_bound.iter().chain(&controller_bound));
        let controller_endpoints =
            self::advertised(&endpoints.advertised_controller, &controller_bound);
        let mut controller_bound = authentication.secure(controller_bound);
        let limits = NodeLimits::new(&config, node_id, &endpoints, &environment.network);
        let network_options = network_options(&config, node_id);
        let forming = FormingParts {
            node,
            endpoints: &endpoints,
            listeners: &mut controller_bound,
            limits: &limits.controller,
            options: &network_options,
            security: &peers.controllers,
        };
        tokio::select! {
            biased;
            formatted = format_if_empty(forming) => formatted?,
            () = &mut stopped => return Ok(None),
        }
        let bootstraps_cluster = membership.is_standalone && membership.is_broker;
        let disk = &environment.disk;
        let random = environment.random.as_ref();
        let storage = Storage::open(&config, node_id, bootstraps_cluster, disk, random)?;
        let refilling = reserves.start(&storage, &environment.jobs);
        let storage = UntouchedStorage::new(storage);
        let (stopper, mut fatal) = NodeStopper::new();
        let mut running_audit = RunningAudit::open(node, &storage)?;
        let audit = running_audit.as_ref().map(|running| Arc::clone(&running.audit));
        let source = SourceParts {
            audit: audit.as_ref(),
            node,
            storage: &storage,
            reserve: &reserves.metadata,
            endpoints: &controller_endpoints,
            controller_security: &peers.controllers,
        };
        let mut metadata = MetadataSource::open(&source, stopper.clone())?;
        let bucket = Bucket::start(node, &storage.cluster_id, &metadata, &stopper)?;
        let log_store = bucket.as_ref().and_then(Bucket::log_store);
        metadata.controller_tasks = log_store.filter(|_| membership.is_controller).map(|store| {
            ControllerTasks::start(node, &storage.cluster_id, &metadata.quorum, store)
        });
        let listener = BrokerListener {
            name: endpoints.inter_broker.clone(),
            security: peers.brokers.clone(),
            cluster_id: storage.cluster_id.clone(),
        };
        let balancer =
            Balancer::start(node, &metadata.quorum, &metadata.balancer, listener.clone());
        let id_guard =
            IdGuard::new(&source, &metadata.quorum, listener.clone(), &advertised, stopper.clone());
        let quorum = Arc::clone(&metadata.quorum);
        authentication.watch(Arc::new(move || quorum.image()), peers.stores);
        let controller = (!controller_bound.is_empty()).then(|| {
            RunningController::start(
                &source,
                &metadata,
                controller_bound,
                &limits.controller,
                &network_options,
                Arc::clone(&id_guard),
            )
        });
        let directories =
            storage.directories.iter().map(|open| open.log_directory.path().to_owned()).collect();
        let cluster_id = storage.cluster_id.clone();
        let departure = Departure::new(node, &storage, &metadata.quorum);
        let starting = async {
            if membership.is_broker {
                if let (Some(bucket), Some(tiering)) = (&bucket, &mut tiering) {
                    bucket.admit_broker(tiering, node, &metadata).await?;
                }
                let parts = BrokerStart {
                    node,
                    metadata: &metadata,
                    controller: controller.as_ref(),
                    limits: &limits,
                    network_options: &network_options,
                    stopper: &stopper,
                    authentication: &authentication,
                    departure: &departure,
                    id_guard: &id_guard,
                    audit: audit.as_ref(),
                };
                let listeners =
                    BrokerListeners { bound: broker_bound, advertised, inter_broker: listener };
                let started = RunningBroker::start(&parts, storage, listeners, tiering).await?;
                Ok::<_, StartError>((Some(started), None))
            } else {
                let publish = authentication.wrap_publish(limits.publisher(&config, node_id));
                let subscribed = metadata.subscribe(publish);
                log_while_waiting(|| metadata.describe_wait(), subscribed).await?;
                Ok((None, Some(storage.into_inner())))
            }
        };
        let (broker, storage) = tokio::select! {
            biased;
            () = stopped => {
                abort_startup(metadata, controller).await;
                return Ok(None);
            }
            () = departure.clone().wait(async {}) => {
                if let Some(audit) = &running_audit {
                    audit.report_abandoned_events();
                }
                abort_startup(metadata, controller).await;
                return Ok(None);
            }
            started = starting => started?,
            Some(error) = fatal.recv() => {
                abort_startup(metadata, controller).await;
                return Err(StartError::new("the node had to stop", &error).hint(error.hint()));
            }
        };
        let ready = Arc::new(AtomicBool::new(true));
        let serving = broker.as_ref().map(RunningBroker::broker);
        if let Some(audit) = &mut running_audit {
            audit.node_started(node, serving, &metadata.quorum, peers.controllers);
        }
        let tables = TableReports::default();
        let table_progress = serving.map(|broker| {
            let quorum = Arc::clone(&metadata.quorum);
            let store = bucket.as_ref().and_then(|bucket| bucket.table_store(node));
            let reports = tables.clone();
            broker.table_reports.get_or_init(|| Box::new(move |topic: &str| reports.find(topic)));
            TableProgress::start(node, quorum, Arc::clone(&broker.replicas), store, tables.clone())
        });
        let health = NodeHealth {
            node_id,
            is_controller: membership.is_controller,
            quorum: Arc::clone(&metadata.quorum),
            broker: serving.map(Arc::clone),
            gate: Arc::clone(&metadata.gate),
            balancer: Arc::clone(&metadata.balancer),
            limits,
            listeners: authentication.listeners(),
            ready: Arc::clone(&ready),
            has_caught_up: Arc::default(),
            jobs: environment.jobs.clone(),
            tables,
        };
        if let Some(server) = &http_server {
            server.attach(health.watch_catch_up());
        }
        Ok(Some(Self {
            listening,
            directories,
            cluster_id,
            node_id,
            serves_clients: membership.is_broker,
            is_plaintext: first == Some(SecurityProtocol::Plaintext),
            http: http_server.as_ref().map(MetricsServer::url),
            broker,
            controller,
            audit: running_audit,
            metadata,
            balancer,
            bucket,
            table_progress,
            jobs: environment.jobs.clone(),
            http_server,
            ready,
            fatal,
            departure,
            _refilling: refilling,
            _storage: storage,
        }))
    }

    /// Resolves when the node has to stop because of a failure.
    pub async fn failed(&mut self) -> FatalError {
        match self.fatal.recv().await {
            Some(error) => error,
            None => std::future::pending().await,
        }
    }

    /// Resolves when the cluster has decommissioned the node. The caller then stops the node and
    /// exits successfully.
    pub fn decommissioned(&self) -> BoxFuture<'static, ()> {
        let audit = self.audit.as_ref().map(|audit| audit.handed_over(&self.metadata.quorum));
        Box::pin(self.departure.clone().wait(async {
            if let Some(handed_over) = audit {
                handed_over.await;
            }
        }))
    }

    /// Returns this node's view of the cluster's topics.
    #[must_use]
    pub fn topics(&self) -> KnownTopics {
        KnownTopics::new(Arc::clone(&self.metadata.quorum))
    }

    /// Returns the broker, unless this is a controller-only node.
    #[must_use]
    pub fn broker(&self) -> Option<&Arc<Broker>> {
        self.broker.as_ref().map(RunningBroker::broker)
    }

    /// Returns the broker's source of schemas if it uses the embedded registry. Lookups wait until
    /// the caller has connected the source or made it fail.
    #[must_use]
    pub fn embedded_registry_source(&self) -> Option<&RegistrySource> {
        self.broker.as_ref()?.schema_registry.as_ref()?.embedded_source()
    }

    /// Returns the monitor to which other services in this process report their background jobs.
    #[must_use]
    pub fn jobs(&self) -> JobMonitor {
        self.jobs.clone()
    }

    /// Makes `ottla status` list a problem that the caller has found with the node's configuration.
    pub fn report_setting(&self, problem: Problem) {
        self.metadata.settings.add(problem);
    }

    /// Returns the audit log for the other services in this process, if auditing is enabled.
    #[must_use]
    pub fn audit(&self) -> Option<Arc<dyn Reporter>> {
        self.audit.as_ref().map(|running| Arc::clone(&running.audit.recorder) as _)
    }

    /// Wraps an object store opened from this node's settings, so that its requests fail unless the
    /// bucket belongs to this cluster.
    #[must_use]
    pub fn guard_store(&self, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        match &self.bucket {
            Some(bucket) => bucket.guard(store),
            None => store,
        }
    }

    /// Shuts down cleanly: completes accepted requests, flushes the logs, and writes the clean
    /// shutdown marker.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(self.stop_inner())
    }

    async fn stop_inner(mut self) {
        self.ready.store(false, Ordering::Release);
        if let Some(audit) = &self.audit {
            audit.node_stopping().await;
        }
        drop(self.balancer);
        drop(self.table_progress);
        let stopping = match self.broker {
            Some(broker) => Some(broker.stop_serving().await),
            None => None,
        };
        if let Some(audit) = &mut self.audit {
            audit.stop_delivering().await;
        }
        if let Some(controller) = &self.controller {
            controller.stop_registering();
            wait_for_confirmations(&self.metadata.quorum, self.node_id).await;
        }
        if let Some(bucket) = self.bucket {
            bucket.stop().await;
        }
        self.metadata.stop().await;
        if let Some(logs) = stopping {
            logs.close().await;
        }
        drop(self.metadata);
        // The other controllers need responses from this controller until the very end.
        if let Some(controller) = self.controller {
            controller.stop().await;
        }
        if let Some(audit) = self.audit {
            audit.close().await;
        }
        if let Some(server) = self.http_server {
            server.stop().await;
        }
    }
}

/// Stops the components that start before the broker.
async fn abort_startup(metadata: MetadataSource, controller: Option<RunningController>) {
    if let Some(controller) = &controller {
        controller.stop_registering();
    }
    // Without an active controller there is no handover to wait for.
    let is_active = metadata.quorum.state().borrow().controller.is_some();
    let wait_max = if is_active { CLOSE_TIMEOUT } else { ABANDON_TIMEOUT };
    let _ = tokio::time::timeout(wait_max, metadata.stop()).await;
    drop(metadata);
    if let Some(controller) = controller {
        controller.stop().await;
    }
}

fn bind(
    config: &ServerConfig,
    endpoints: &Endpoints,
    network: &dyn HostNetwork,
) -> Result<Vec<BoundListener>, StartError> {
    let options = SocketOptions {
        send_buffer_bytes: buffer_bytes(config, broker::SOCKET_SEND_BUFFER_BYTES),
        receive_buffer_bytes: buffer_bytes(config, broker::SOCKET_RECEIVE_BUFFER_BYTES),
        backlog: i32::try_from(config.long(broker::SOCKET_LISTEN_BACKLOG_SIZE)).unwrap_or(i32::MAX),
    };
    let broker = endpoints.broker.iter().map(|endpoint| (endpoint, false));
    let controller = endpoints.controller.iter().map(|endpoint| (endpoint, true));
    // A listener on 0.0.0.0 also claims its port for IPv6 unless another listener already has, so
    // bind it last.
    let mut in_bind_order: Vec<_> = broker.chain(controller).enumerate().collect();
    in_bind_order.sort_by_key(|(_, (endpoint, _))| endpoint.host == "0.0.0.0");
    let mut bound = BTreeMap::new();
    for (position, (endpoint, is_controller)) in in_bind_order {
        bound.insert(
            position,
            BoundListener::bind(endpoint.clone(), is_controller, options, network)?,
        );
    }
    let extra = BoundListener::bind_extra_port(config, &endpoints.broker, options, network);
    Ok(bound.into_values().chain(extra).collect())
}

/// Returns a socket buffer size if it is set explicitly. Kafka's default is not applied: the
/// operating system starts at a similar size and auto-tunes the buffer, which setting a size would
/// disable.
fn buffer_bytes(config: &ServerConfig, setting: BrokerSetting<i64>) -> Option<usize> {
    config
        .is_configured(setting)
        .then(|| config.long(setting))
        .and_then(|bytes| usize::try_from(bytes).ok())
}

/// Returns the advertised endpoints, replacing port 0 with the bound port.
fn advertised(endpoints: &[Endpoint], bound: &[BoundListener]) -> Vec<Endpoint> {
    let mut advertised = endpoints.to_vec();
    for endpoint in advertised.iter_mut().filter(|endpoint| endpoint.port == 0) {
        if let Some(listener) = bound.iter().find(|bound| bound.endpoint.name == endpoint.name) {
            endpoint.port = listener.port;
        }
    }
    advertised
}

/// Formats each listener's address, plus its advertised address if that differs.
fn listening<'a>(
    advertised: &[Endpoint],
    bound: impl Iterator<Item = &'a BoundListener>,
) -> Vec<String> {
    let line = |bound: &BoundListener| {
        let mut own = bound.endpoint.clone();
        own.port = bound.port;
        match advertised.iter().find(|endpoint| endpoint.name == own.name) {
            Some(advertised) if *advertised != own => {
                format!("{own} (advertised as {}:{})", advertised.host, advertised.port)
            }
            _ => own.to_string(),
        }
    };
    bound.map(line).collect()
}

fn network_options(config: &ServerConfig, node_id: NodeId) -> NetworkOptions {
    NetworkOptions {
        request_bytes_max: usize::try_from(config.long(broker::SOCKET_REQUEST_MAX_BYTES))
            .unwrap_or(0),
        idle_timeout: millis(config.long(broker::CONNECTIONS_MAX_IDLE_MS)),
        queued_bytes_max: config.long(broker::QUEUED_MAX_REQUEST_BYTES),
        node_id,
    }
}

/// Starts the HTTP server, which answers liveness probes during the rest of the startup.
async fn start_http(config: &ServerConfig) -> Result<Option<MetricsServer>, StartError> {
    let Some(listener) = config.text(broker::OTTLA_HTTP_LISTENER).filter(|text| !text.is_empty())
    else {
        return Ok(None);
    };
    let named = |prefix: &'static str| {
        let values = config.values().iter();
        let named = values.filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value)));
        named.filter(|(key, _)| key.starts_with("ssl."))
    };
    // Listener-specific settings take precedence.
    let all = named("").chain(named("listener.name.http."));
    let ssl = tls_settings(all.map(|(key, value)| (key.to_owned(), value.clone())).collect());
    MetricsServer::start(listener, ssl).await.map(Some)
}

/// Converts milliseconds to a duration, capped at one year. A negative value means no limit and
/// yields the cap.
pub(crate) fn millis(value: i64) -> Duration {
    let max = Duration::from_secs(365 * 24 * 60 * 60);
    u64::try_from(value).map_or(max, |value| Duration::from_millis(value).min(max))
}
