//! Provides the cluster metadata and the channel to the active controller, which may be in this
//! process or on another node.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::audit::Audit;
use ottla_broker::{AuthorizingController, ControllerChannel};
use ottla_connection::{Network, Security};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{ServerConfig, broker};
use ottla_node_network::connections::Endpoint;
use ottla_raft::ReplicaKey;
use ottla_wire::ErrorCode;
use ottla_world::SteadyClock;

use crate::controller::balancer::{BalancerChannel, BalancerLink};
use crate::controller::settings::controller_settings;
use crate::error::{NODE_WITHOUT_PERMISSION, StartError};
use crate::fatal_error::NodeStopper;
use crate::membership::ActiveControllerChannel;
use crate::metadata_log::{LogError, Publish};
use crate::node::{NodeContext, millis};
use crate::quorum::settings::{LocalReplica, quorum_config};
use crate::quorum::{self, QuorumHandle, ReplicaParts};
use crate::relay::spawn_relay;
use crate::remote_storage::ControllerTasks;
use crate::reserve::Reserve;
use crate::settings_monitor::SettingsMonitor;
use crate::storage::Storage;
use crate::storage::vote_marker::{mark_metadata_log, require_metadata_log};

/// How often a starting broker checks how far this node has replayed the metadata log.
const READ_INTERVAL: Duration = Duration::from_millis(2);

/// Inputs for opening the metadata source.
pub(crate) struct SourceParts<'a> {
    pub node: NodeContext<'a>,
    pub storage: &'a Storage,
    /// The reserve of the metadata directory.
    pub reserve: &'a Arc<Reserve>,
    /// The advertised endpoints of this node's controller.
    pub endpoints: &'a [Endpoint],
    /// TLS and SASL configuration for connections to other controllers.
    pub controller_security: &'a Security,
    pub audit: Option<&'a Arc<Audit>>,
}

/// Builds the gate that authorizes client requests to the controller.
fn gate(
    quorum: &Arc<QuorumHandle>,
    balancer: &Arc<BalancerLink>,
    config: &ServerConfig,
) -> AuthorizingController {
    let source = Arc::clone(quorum);
    let committed = move || {
        let is_complete = source.state().borrow().first_image.is_some();
        is_complete.then(|| source.image())
    };
    let controller = BalancerChannel { quorum: Arc::clone(quorum), link: Arc::clone(balancer) };
    AuthorizingController::new(Arc::new(controller), Box::new(committed), config.values())
}

/// The source of the metadata.
pub(crate) struct MetadataSource {
    pub quorum: Arc<QuorumHandle>,
    /// Authorizes client requests before they reach the controller in this process.
    pub gate: Arc<AuthorizingController>,
    /// Set before the first subscription, on a controller that has object storage configured.
    pub controller_tasks: Option<ControllerTasks>,
    pub balancer: Arc<BalancerLink>,
    /// The reserve of the metadata directory.
    pub reserve: Arc<Reserve>,
    pub settings: SettingsMonitor,
    controller: Arc<dyn ControllerChannel>,
    /// The configured list of controllers.
    controllers: String,
    is_standalone: bool,
    /// True if startup waits for the controllers without a timeout.
    waits_indefinitely: bool,
}

impl MetadataSource {
    /// Opens the metadata log and joins the quorum. `stopper` stops the node if the log becomes unusable later.
    ///
    /// # Errors
    /// The metadata directory can't be used.
    pub(crate) fn open(parts: &SourceParts<'_>, stopper: NodeStopper) -> Result<Self, StartError> {
        let SourceParts { node, storage, reserve, endpoints, controller_security, audit } = *parts;
        let NodeContext { config, environment, node_id, membership } = node;
        let controller =
            if membership.is_controller { Some(controller_settings(parts)?) } else { None };
        let directory_id = storage.metadata_directory_id(environment.disk.as_ref());
        let own = LocalReplica {
            key: ReplicaKey { id: node_id, directory_id },
            cluster_id: &storage.cluster_id,
            membership,
            endpoints,
        };
        let (quorum, static_voters) = quorum_config(config, &own)?;
        let replica = ReplicaParts {
            disk: Arc::clone(&environment.disk),
            directory: storage.metadata_directory.clone(),
            reserve: Arc::clone(reserve),
            config: config.clone(),
            quorum,
            static_voters,
            is_standalone: membership.is_standalone,
            controller,
            clock: Arc::clone(&environment.clock),
            monotonic: SteadyClock::new(Arc::clone(&environment.clock)),
            random: Arc::clone(&environment.random),
            jobs: environment.jobs.clone(),
        };
        let network: Arc<dyn Network> = Arc::clone(&environment.network) as _;
        let failed = move |error: LogError| stopper.stop(error.into());
        let security = controller_security.clone();
        // In a manually formatted cluster, Kafka's behavior applies and the operator decides.
        let guards_vote = membership.is_controller && config.flag(broker::OTTLA_AUTO_FORMAT);
        if guards_vote {
            require_metadata_log(storage, environment.disk.as_ref())?;
        }
        let quorum = quorum::start(replica, Arc::clone(&network), security.clone(), failed)?;
        if guards_vote {
            mark_metadata_log(storage, environment.disk.as_ref())?;
        }
        let quorum = Arc::new(quorum);
        let balancer = Arc::new(BalancerLink::new(Arc::clone(&environment.clock)));
        let gate = Arc::new(gate(&quorum, &balancer, config));
        let controller: Arc<dyn ControllerChannel> = if membership.may_have_peers {
            let heartbeat_timeout = millis(config.long(broker::BROKER_SESSION_TIMEOUT_MS)) / 2;
            Arc::new(
                ActiveControllerChannel::new(
                    node_id,
                    storage.cluster_id.clone(),
                    Arc::clone(&quorum),
                    Arc::clone(&gate) as _,
                    network,
                    security,
                    heartbeat_timeout,
                )
                .with_audit(audit.cloned()),
            )
        } else {
            Arc::clone(&gate) as _
        };
        let named = [broker::CONTROLLER_QUORUM_VOTERS, broker::CONTROLLER_QUORUM_BOOTSTRAP_SERVERS];
        let mut named = named.into_iter().filter_map(|setting| config.text(setting));
        let controllers = named.find(|text| !text.trim().is_empty()).unwrap_or_default().to_owned();
        let is_standalone = membership.is_standalone;
        // Nodes that form a cluster by themselves may be started at any time and in any order.
        let waits_indefinitely = config.flag(broker::OTTLA_AUTO_FORMAT)
            && !config.is_configured(broker::INITIAL_BROKER_REGISTRATION_TIMEOUT_MS);
        Ok(Self {
            quorum,
            gate,
            controller_tasks: None,
            balancer,
            reserve: Arc::clone(reserve),
            settings: SettingsMonitor::new(node),
            controller,
            controllers,
            is_standalone,
            waits_indefinitely,
        })
    }

    /// Returns the channel to the active controller.
    pub(crate) fn channel(&self) -> Arc<dyn ControllerChannel> {
        Arc::clone(&self.controller)
    }

    /// Calls `publish` with the full image, then with every change. Returns after the first call.
    ///
    /// # Errors
    /// The relay thread cannot be spawned, or the metadata log has failed. A broker must then not
    /// continue, because it would find none of its logs in the metadata.
    pub(crate) async fn subscribe(&self, publish: Publish) -> Result<(), StartError> {
        let publish = self.settings.wrap_publish(publish);
        let unavailable = || {
            StartError::new("cannot load the metadata", "the metadata log is unavailable")
                .hint("resolve the error that was logged earlier, and restart the node")
        };
        // No other controller depends on the quorum thread, so publish inline. The broker then sees
        // a change before the client gets its response.
        if self.is_standalone {
            let subscribed = self.quorum.subscribe(self.wrap_publish(publish)).await;
            return subscribed.map_err(|_| unavailable());
        }
        let (publish, first) = spawn_relay(publish)?;
        self.quorum.subscribe(self.wrap_publish(publish)).await.map_err(|_| unavailable())?;
        first.await.map_err(|_| unavailable())
    }

    fn wrap_publish(&self, publish: Publish) -> Publish {
        let publish = self.balancer.wrap_publish(publish);
        match &self.controller_tasks {
            Some(controller_tasks) => controller_tasks.wrap_publish(publish),
            None => publish,
        }
    }

    /// Waits until this node has replayed the metadata up to `offset`, or until the source shuts
    /// down.
    pub(crate) async fn wait_for_offset(&self, offset: i64) {
        let state = self.quorum.state();
        while self.quorum.image().provenance.offset < offset && state.has_changed().is_ok() {
            tokio::time::sleep(READ_INTERVAL).await;
        }
    }

    /// Stops the quorum thread and closes the metadata log.
    pub(crate) async fn stop(&self) {
        self.quorum.stop().await;
    }

    /// Describes the controllers that this node is waiting for in order to load the metadata.
    pub(crate) fn describe_wait(&self) -> String {
        let state = self.quorum.state().borrow().clone();
        match (state.rejection, state.controller) {
            (Some(code), _) => format!("the controllers, which reject this node: {}", code.name()),
            (None, Some(active)) => {
                format!("the metadata of controller {} at {}", active.id, active.address)
            }
            (None, None) => format!(
                "a majority of the controllers: {}{}",
                self.controllers,
                self.other_addresses()
            ),
        }
    }

    /// Lists the voter addresses that this node also tries, which are in its metadata log but not
    /// in its configuration.
    fn other_addresses(&self) -> String {
        let voters = self.quorum.state().borrow().recorded_voters.clone();
        let is_configured =
            |address: &str| self.controllers.split(',').any(|server| server.trim() == address);
        let others: Vec<String> = voters
            .iter()
            .filter(|voter| !is_configured(&voter.address))
            .map(|voter| format!("{}@{}", voter.id, voter.address))
            .collect();
        if others.is_empty() {
            return String::new();
        }
        format!(" (the metadata log has voters at {})", others.join(","))
    }

    /// Returns the metadata once this node has caught up with the committed log.
    ///
    /// # Errors
    /// No active controller is found before the timeout, or the controller belongs to another
    /// cluster.
    pub(crate) async fn first_image(
        &self,
        wait_max: Duration,
    ) -> Result<Arc<MetadataImage>, StartError> {
        let wait_max = if self.waits_indefinitely { millis(-1) } else { wait_max };
        let mut state = self.quorum.state();
        let known = state.wait_for(|state| {
            state.first_image.is_some() || state.rejection == Some(ErrorCode::InconsistentClusterId)
        });
        let failed = |detail: &str| StartError::new("cannot load the cluster's metadata", detail);
        match tokio::time::timeout(wait_max, known).await {
            Ok(Ok(state)) => match &state.first_image {
                Some(image) => Ok(Arc::clone(image)),
                None => Err(failed("the controllers belong to another cluster").hint(
                    "set controller.quorum.bootstrap.servers to the controllers of the cluster \
                     in meta.properties",
                )),
            },
            Ok(Err(_)) => {
                Err(failed("the metadata thread has exited")
                    .hint("see the log above for the reason"))
            }
            Err(_) => {
                let state = self.quorum.state().borrow().clone();
                let detail = match (state.rejection, state.controller) {
                    (Some(code), _) => format!("the controllers reject this node: {}", code.name()),
                    (None, Some(active)) => {
                        format!("controller {} at {} did not send it", active.id, active.address)
                    }
                    (None, None) => {
                        format!("no active controller was found{}", self.other_addresses())
                    }
                };
                Err(failed(&detail).hint(match state.rejection {
                    Some(ErrorCode::ClusterAuthorizationFailed) => NODE_WITHOUT_PERMISSION,
                    _ => {
                        "check that a majority of the controllers is running, and that \
                         controller.quorum.bootstrap.servers or controller.quorum.voters lists \
                         them"
                    }
                }))
            }
        }
    }
}
