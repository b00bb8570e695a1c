//! Runs a node's broker, including its partitions, coordinators and listeners, from registration to
//! controlled shutdown.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::audit::Audit;
use ottla_broker::{Broker, BrokerParts, ControllerChannel, Settings};
use ottla_coordinator_runtime::{
    CoordinatorLogConfig, GroupCoordinators, MarkerWriter, ShareCoordinators,
    TransactionCoordinators, TransactionParts,
};
use ottla_metadata::config::{BrokerValues, ServerConfig, broker};
use ottla_metadata::version::{
    AUDIT_REPLICAS_FEATURE, DISKLESS_FEATURE, MIRRORS_FEATURE, OTTLA_GROUP_CONFIGS_FEATURE,
    SUPPORTED_FEATURES, TABLES_FEATURE, TIERING_FEATURE, TRANSACTION_VERSION,
};
use ottla_metadata::{MetadataDelta, MetadataImage, VersionRange, machine_feature};
use ottla_mirror_server::{AUTHORIZER_FEATURE, HostParts, RunningMirrors};
use ottla_node_network::authentication::NodeAuthentication;
use ottla_node_network::connections::{
    BoundListener, Endpoint, Network, NetworkOptions, NodeLimits,
};
use ottla_replicas::{
    BrokerListener, DirectorySettings, FetcherConfig, LoadError, ReplicaManager,
    ReplicaManagerParts, SettingsSource,
};
use ottla_wire::Uuid;
use ottla_wire::messages::BrokerRegistrationRequest;
use ottla_world::{Clock, Worker, worker};
use tokio::task::JoinSet;

use crate::directories::DirectoryWatch;
use crate::error::StartError;
use crate::fatal_error::{FatalError, NodeStopper};
use crate::membership::registration::registration_request;
use crate::membership::{
    BrokerRegistration, Departure, Heartbeats, IdGuard, InSyncChanges, LogStarts, Membership,
    RetryTimeouts, StallWatch, check_cluster, check_takeover, report_lost_replicas,
    wait_for_matching_listeners, watch_isolation,
};
use crate::metadata_log::Publish;
use crate::metadata_source::MetadataSource;
use crate::node::{NodeContext, millis};
use crate::otlp::{Collector, ForwarderHandle};
use crate::quorum::QuorumHandle;
use crate::remote_storage::{RunningTiering, Tiering, reject_tiered_topics};
use crate::running_controller::RunningController;
use crate::scheduler::Scheduler;
use crate::schema_validation::SchemaRegistry;
use crate::starting_logs::{StartingLogs, UntouchedStorage};
use crate::storage::{Storage, random_id};
use crate::waits::log_while_waiting;

/// Timeout for in-flight requests at shutdown, and for the controlled shutdown of a standalone
/// node.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a broker in a cluster waits for leadership to move during shutdown, as in Kafka.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Default heartbeat interval in a cluster. It is shorter than Kafka's so that the controller
/// detects a failed broker sooner.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// A starting broker waits two session timeouts plus this margin for stale sessions to expire.
const SESSION_EXPIRY_MARGIN: Duration = Duration::from_secs(2);

/// How often a starting broker checks whether its logs are open.
const LOGS_INTERVAL: Duration = Duration::from_millis(20);

/// How long a starting broker waits for logs that open quickly before it accepts clients.
const QUICK_LOGS_TIMEOUT: Duration = Duration::from_secs(1);

/// Dependencies for starting a broker.
pub(crate) struct BrokerStart<'a> {
    pub node: NodeContext<'a>,
    pub metadata: &'a MetadataSource,
    /// The controller in this process, if it has listeners.
    pub controller: Option<&'a RunningController>,
    pub limits: &'a NodeLimits,
    pub network_options: &'a NetworkOptions,
    pub stopper: &'a NodeStopper,
    pub authentication: &'a NodeAuthentication,
    pub departure: &'a Departure,
    pub id_guard: &'a Arc<IdGuard>,
    pub audit: Option<&'a Arc<Audit>>,
}

/// A broker's listeners.
pub(crate) struct BrokerListeners {
    pub bound: Vec<BoundListener>,
    pub advertised: Vec<Endpoint>,
    /// The inter-broker listener.
    pub inter_broker: BrokerListener,
}

/// A broker that serves clients.
pub(crate) struct RunningBroker {
    network: Network,
    heartbeats: Heartbeats,
    _stalls: StallWatch,
    _isolation: JoinSet<()>,
    replication: Option<(InSyncChanges, LogStarts)>,
    tiering: Option<RunningTiering>,
    mirrors: RunningMirrors,
    controlled_shutdown: bool,
    membership: Membership,
    quorum: Arc<QuorumHandle>,
    _forwarding: Option<ForwarderHandle>,
    pub schema_registry: Option<SchemaRegistry>,
    logs: RunningLogs,
}

/// The parts of a broker that work on its logs.
pub(crate) struct RunningLogs {
    broker: Arc<Broker>,
    partitions: Arc<ReplicaManager>,
    registration: Arc<BrokerRegistration>,
    scheduler: Scheduler,
    watch: Worker,
    clock: Arc<dyn Clock>,
}

impl RunningBroker {
    /// Loads the broker's logs, registers the broker, and starts serving once the controller
    /// unfences it.
    ///
    /// # Errors
    /// There is no active controller, the controller rejects the broker, or the logs cannot be
    /// loaded.
    pub(crate) async fn start(
        start: &BrokerStart<'_>,
        storage: UntouchedStorage,
        listeners: BrokerListeners,
        tiering: Option<Tiering>,
    ) -> Result<Self, StartError> {
        let BrokerStart { node, metadata, limits, authentication, .. } = *start;
        let NodeContext { config, environment, node_id, membership } = node;
        let BrokerListeners { bound, advertised, inter_broker } = listeners;
        let collector = Collector::from_config(config)?;
        let schema_registry = SchemaRegistry::from_config(config)?;
        let wait_max = millis(config.long(broker::INITIAL_BROKER_REGISTRATION_TIMEOUT_MS));
        let mut image =
            log_while_waiting(|| metadata.describe_wait(), metadata.first_image(wait_max)).await?;
        // A decommissioned broker must not register again. Its startup is about to be aborted.
        while start.departure.is_due() {
            tokio::time::sleep(LOGS_INTERVAL).await;
        }
        start.id_guard.admit().await;
        let session_expiry =
            2 * millis(config.long(broker::BROKER_SESSION_TIMEOUT_MS)) + SESSION_EXPIRY_MARGIN;
        let own = advertised
            .iter()
            .find(|endpoint| endpoint.name == inter_broker.name)
            .expect("the inter-broker listener is advertised");
        if membership.may_have_peers {
            image =
                wait_for_matching_listeners(node, &metadata.quorum, own, session_expiry).await?;
        }
        if !membership.is_standalone {
            check_cluster(&image, has_authorizer(config))?;
        }
        if tiering.is_none() {
            reject_tiered_topics(&image)?;
        }
        let storage_marks = tiering.is_some().then_some([&TIERING_FEATURE, &DISKLESS_FEATURE]);
        let machine = environment.machine_id.as_deref().map(machine_feature);
        let machine = machine.as_ref().map(|(name, range)| (name.as_str(), *range));
        let audit_replicas =
            config.is_configured(broker::OTTLA_AUDIT_REPLICATION_FACTOR).then(|| {
                let max = i16::try_from(config.long(broker::OTTLA_AUDIT_REPLICATION_FACTOR));
                (AUDIT_REPLICAS_FEATURE, VersionRange { min: 0, max: max.unwrap_or(i16::MAX) })
            });
        let marks = [&OTTLA_GROUP_CONFIGS_FEATURE, &MIRRORS_FEATURE]
            .into_iter()
            .chain(has_authorizer(config).then_some(&AUTHORIZER_FEATURE))
            .chain(broker::writes_tables(config.values()).then_some(&TABLES_FEATURE))
            .chain(storage_marks.into_iter().flatten())
            .chain(&machine)
            .chain(&audit_replicas);
        let mut request = BrokerRegistrationRequest {
            broker_id: node_id.0,
            cluster_id: storage.cluster_id.clone(),
            incarnation_id: Uuid::from_bytes(random_id(environment.random.as_ref())),
            rack: config.text(broker::BROKER_RACK).map(str::to_owned),
            ..registration_request!(
                broker_registration_request::BrokerRegistrationRequest,
                advertised,
                SUPPORTED_FEATURES.iter().chain(marks)
            )
        };
        let metadata_directory = storage.metadata_directory.clone();
        let controller = match &environment.interceptor {
            Some(interceptor) => interceptor.wrap_controller(metadata.channel()),
            None => metadata.channel(),
        };
        let (broker, partitions) =
            build_broker(node, &image, storage.into_inner(), Arc::clone(&controller))?;
        if let Some(audit) = start.audit {
            audit.attach(&broker, request.incarnation_id);
        }
        if let Some(registry) = &schema_registry {
            registry.install(&broker, config, &environment.jobs);
        }
        if let Some(controller) = start.controller {
            controller.serve_clients(&broker);
        }
        request.log_dirs = partitions.online_directory_ids();
        let last_epoch = partitions.clean_shutdown_epoch();
        let mut logs = StartingLogs::new(&broker, &environment.clock, last_epoch);
        if !membership.is_standalone {
            check_takeover(&image, node_id, own, &partitions.sole_replicas_left_behind(&image))?;
        }
        broker.load_logs(&image).map_err(|error| cannot_load(&error))?;
        request.previous_broker_epoch = partitions.previous_epoch(&image).0;
        broker.log_levels.install(Arc::clone(&environment.log_levels));
        // A broker is built once.
        let _ = broker.config_validator.set(authentication.validator());
        let _ = broker.certificates.set(authentication.certificates());
        if let Some(interceptor) = &environment.interceptor {
            let _ = broker.interceptor.set(Arc::clone(interceptor));
        }
        let timeout = RetryTimeouts {
            for_controller: if membership.is_standalone { Duration::ZERO } else { wait_max },
            for_id: wait_max.max(session_expiry),
        };
        let incarnation_id = request.incarnation_id;
        let channel = metadata.channel();
        let replicas = Arc::clone(&partitions);
        let reserve = Arc::clone(&metadata.reserve);
        let registration =
            BrokerRegistration::register(channel, replicas, reserve, request, timeout);
        let registration = Arc::new(start.id_guard.while_registering(registration).await?);
        logs.epoch = registration.epoch();
        partitions.set_broker_epoch(registration.epoch());
        let registered = Arc::clone(&registration);
        let _ = broker.controller_jobs.set(Box::new(move || registered.controller_jobs()));
        let registered = Arc::clone(&registration);
        let settings = metadata.settings.clone();
        let report = move || registered.with_controller_settings(settings.report());
        let _ = broker.ineffective_settings.set(Box::new(report));
        if membership.may_have_peers {
            let config = FetcherConfig::from_config(&broker.values());
            partitions.follow_leaders(config, inter_broker, Arc::clone(&environment.network) as _);
        }
        let tiering = tiering
            .map(|tiering| tiering.start(&broker, environment, &metadata_directory, logs.epoch));
        let watch = DirectoryWatch {
            partitions: Arc::clone(&partitions),
            registration: Arc::clone(&registration),
            clock: Arc::clone(&environment.clock),
            metadata_directory,
            failure_timeout: millis(config.long(broker::LOG_DIR_FAILURE_TIMEOUT_MS)),
        };
        let watch = watch.start(start.stopper.clone())?;
        // ACLs left by Kafka do not stop a standalone node, because no other node relies on it to
        // enforce them.
        let ignores_acls = !membership.is_standalone && !has_authorizer(config);
        let stopper = ignores_acls.then(|| start.stopper.clone());
        let publish = publisher(&broker, &registration, limits, stopper);
        let publish = start.id_guard.wrap_publish(registration.epoch(), incarnation_id, publish);
        // With stale metadata, this broker could lead in an epoch from which it has lost records.
        // It would write different records at the same offsets, and followers would not notice.
        let read = metadata.wait_for_offset(registration.epoch().0);
        log_while_waiting(|| "the metadata up to this broker's registration", read).await;
        if membership.may_have_peers {
            report_lost_replicas(&metadata.quorum, &registration, &partitions, wait_max).await?;
        }
        metadata.subscribe(authentication.wrap_publish(publish)).await?;
        // If no metadata was published, every log is still unclaimed.
        start.id_guard.halt_if_replaced().await;
        partitions.discard_unclaimed();
        let started =
            broker.cleaner.start().and_then(|()| broker.copiers.start(copier_threads(config)));
        started.map_err(|error| StartError::new("cannot start the threads for logs", error))?;
        // With object storage, even a standalone node must report when leader recovery completes.
        let replication = (membership.may_have_peers || tiering.is_some()).then(|| {
            let changes = InSyncChanges::start(Arc::clone(&partitions), Arc::clone(&registration));
            (changes, LogStarts::start(Arc::clone(&partitions)))
        });
        if !membership.is_only_broker(&metadata.quorum.image()) {
            // Once unfenced, this broker may be elected leader.
            log_while_waiting(|| "the logs to be recovered", wait_for_all_logs(&partitions)).await;
        }
        let unfenced = registration.wait_until_unfenced();
        log_while_waiting(|| "the controller to unfence this broker", unfenced).await?;
        // This is usually enough for the first clients to find their partitions online. Longer
        // recoveries continue while the node serves the other partitions.
        partitions.wait_for_quick_logs(QUICK_LOGS_TIMEOUT).await;
        let mirrors = start_mirrors(node, &broker, controller, schema_registry.as_ref());
        authentication.apply(&image);
        let bound = authentication.secure(bound);
        let network = Network::for_broker(bound, &broker, &limits.broker, start.network_options);
        let scheduler =
            Scheduler::start(Arc::clone(&broker), Arc::clone(&environment.clock), config)?;
        let stalls = StallWatch::start(node, &broker, &registration, &metadata.quorum)?;
        let heartbeats = heartbeats(config, membership, &registration)?;
        let clock = Arc::clone(&environment.clock);
        let forwarding = collector.zip(broker.client_metrics.queue());
        logs.serve();
        Ok(Self {
            network,
            heartbeats,
            _stalls: stalls,
            _isolation: watch_isolation(node, &broker),
            replication,
            tiering,
            mirrors,
            controlled_shutdown: config.flag(broker::CONTROLLED_SHUTDOWN_ENABLE),
            membership,
            quorum: Arc::clone(&metadata.quorum),
            _forwarding: forwarding
                .map(|(collector, queue)| collector.forward(queue, &environment.jobs)),
            schema_registry,
            logs: RunningLogs { broker, partitions, registration, scheduler, watch, clock },
        })
    }

    /// Returns the broker, for its APIs and metrics.
    pub(crate) fn broker(&self) -> &Arc<Broker> {
        &self.logs.broker
    }

    /// Hands over partition leadership, completes accepted requests and closes the listeners.
    pub(crate) async fn stop_serving(self) -> RunningLogs {
        let is_only_broker = self.membership.is_only_broker(&self.quorum.image());
        let Self { network, heartbeats, replication, tiering, mirrors, logs, .. } = self;
        drop(mirrors);
        if !is_only_broker {
            logs.partitions.catch_up_snapshots().await;
        }
        heartbeats.stop().await;
        if self.controlled_shutdown {
            let wait_max = if is_only_broker { DRAIN_TIMEOUT } else { HANDOVER_TIMEOUT };
            let handed_over = logs.registration.shut_down(wait_max);
            log_while_waiting(|| "other brokers to lead this broker's partitions", handed_over)
                .await;
        }
        logs.broker.stop_coordinators();
        network.stop(DRAIN_TIMEOUT).await;
        drop(replication);
        logs.partitions.stop_following();
        if let Some(tiering) = tiering {
            tiering.stop().await;
        }
        logs
    }
}

impl RunningLogs {
    /// Stops background work on the logs, closes them, and writes the clean shutdown marker.
    pub(crate) async fn close(self) {
        let Self { broker, partitions, registration, scheduler, watch, clock } = self;
        scheduler.stop().await;
        partitions.stop_directory_events();
        watch.finished().await;
        let closing = worker::spawn_blocking(move || {
            broker.cleaner.stop();
            broker.copiers.stop();
            partitions.stop_deferring(clock.now_ms());
            partitions.shutdown(registration.epoch(), clock.now_ms());
        });
        if let Err(error) = closing.await {
            tracing::error!(%error, "closing the logs panicked");
        }
    }
}

fn start_mirrors(
    node: NodeContext<'_>,
    broker: &Arc<Broker>,
    controller: Arc<dyn ControllerChannel>,
    registry: Option<&SchemaRegistry>,
) -> RunningMirrors {
    RunningMirrors::start(HostParts {
        node_id: node.node_id,
        broker: Arc::clone(broker),
        controller,
        clock: Arc::clone(&node.environment.clock),
        random: Arc::clone(&node.environment.random),
        network: Arc::clone(&node.environment.network) as _,
        registry: registry.map(SchemaRegistry::source),
    })
}

fn has_authorizer(config: &ServerConfig) -> bool {
    config.text(broker::AUTHORIZER_CLASS_NAME).is_some_and(|class| !class.trim().is_empty())
}

fn heartbeats(
    config: &ServerConfig,
    membership: Membership,
    registration: &Arc<BrokerRegistration>,
) -> Result<Heartbeats, StartError> {
    let key = broker::BROKER_HEARTBEAT_INTERVAL_MS;
    let interval = if config.is_configured(key) || !membership.may_have_peers {
        millis(config.long(key))
    } else {
        HEARTBEAT_INTERVAL
    };
    Heartbeats::start(Arc::clone(registration), interval)
}

/// Returns the number of threads that move logs between directories, or `None` for one per
/// directory.
fn copier_threads(config: &ServerConfig) -> Option<usize> {
    let threads = config.number(broker::NUM_REPLICA_ALTER_LOG_DIRS_THREADS)?;
    usize::try_from(threads).ok()
}

/// Waits until every log is open.
async fn wait_for_all_logs(partitions: &ReplicaManager) {
    while partitions.loading_progress().any(|progress| progress.remaining_logs > 0) {
        tokio::time::sleep(LOGS_INTERVAL).await;
    }
}

fn build_broker(
    node: NodeContext<'_>,
    image: &Arc<MetadataImage>,
    storage: Storage,
    controller: Arc<dyn ControllerChannel>,
) -> Result<(Arc<Broker>, Arc<ReplicaManager>), StartError> {
    let NodeContext { config, environment, node_id, membership } = node;
    let file = Arc::new(config.values().clone());
    let values = BrokerValues::new(Arc::clone(&file), node_id, image);
    let file_values = BrokerValues::new(Arc::clone(&file), node_id, &MetadataImage::empty());
    let parts = ReplicaManagerParts {
        directories: storage.directories,
        absent: storage.absent,
        directory_settings: DirectorySettings::from_config(&values),
        settings: SettingsSource { broker_id: node_id, file },
        image: Arc::clone(image),
    };
    let for_replicas = ottla_replicas::Environment {
        disk: Arc::clone(&environment.disk),
        clock: Arc::clone(&environment.clock),
        random: Arc::clone(&environment.random),
        jobs: environment.jobs.clone(),
    };
    let partitions =
        ReplicaManager::new(parts, for_replicas).map_err(|error| cannot_load(&error))?;
    let partitions = Arc::new(partitions);
    let groups = Arc::new(GroupCoordinators::new(
        tokio::runtime::Handle::current(),
        Arc::clone(&environment.clock),
        ottla_group_coordinator::Config::from_config(&file_values, node_id),
        CoordinatorLogConfig::for_groups(&values),
    ));
    let clock = Arc::clone(&environment.clock);
    let markers = MarkerWriter::new(Arc::clone(&partitions), Arc::clone(&groups), clock);
    let transaction_version = image.feature_level(TRANSACTION_VERSION);
    let transactions = TransactionCoordinators::new(TransactionParts {
        runtime: tokio::runtime::Handle::current(),
        clock: Arc::clone(&environment.clock),
        config: ottla_transaction_coordinator::Config::from_config(&values, transaction_version),
        log_config: CoordinatorLogConfig::for_transactions(&values),
        markers: Arc::new(markers),
    });
    let shares = ShareCoordinators::new(
        tokio::runtime::Handle::current(),
        Arc::clone(&environment.clock),
        ottla_share_coordinator::Config::from_config(&values),
        CoordinatorLogConfig::for_shares(&values),
    );
    let broker = Arc::new(Broker::new(BrokerParts {
        node_id,
        cluster_id: storage.cluster_id,
        in_cluster: !membership.is_standalone,
        settings: Settings::new(values),
        clock: Arc::clone(&environment.clock),
        random: Arc::clone(&environment.random),
        network: Arc::clone(&environment.network) as _,
        controller,
        replicas: Arc::clone(&partitions),
        groups,
        transactions: Arc::new(transactions),
        shares: Arc::new(shares),
    }));
    Ok((broker, partitions))
}

fn cannot_load(error: &LoadError) -> StartError {
    StartError::caused_by("cannot load the logs", error)
        .hint("look at the log above for the partition and file at fault")
}

/// Returns the subscriber that publishes metadata to the broker. `stopper` shuts down a node
/// without an authorizer once the cluster has ACLs.
fn publisher(
    broker: &Arc<Broker>,
    registration: &Arc<BrokerRegistration>,
    limits: &NodeLimits,
    stopper: Option<NodeStopper>,
) -> Publish {
    let broker = Arc::clone(broker);
    let registration = Arc::clone(registration);
    let limits = limits.clone();
    Box::new(move |image: &Arc<MetadataImage>, delta: &MetadataDelta| {
        broker.publish(image, delta);
        registration.advance_metadata_offset(image.provenance.offset);
        if let Some(stopper) = &stopper
            && delta.changes().acls
            && !image.security.acls.is_empty()
        {
            stopper.stop(FatalError::AclsWithoutAuthorizer);
        }
        limits.publish(&broker.values(), image, delta);
    })
}
