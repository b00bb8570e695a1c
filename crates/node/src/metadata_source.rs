//! The metadata of the cluster, and the channel to the active controller, in this process or on another node.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::{ControllerChannel, Gate};
use ottla_connection::{Network, Security, Tcp};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::ServerConfig;
use ottla_raft::ReplicaKey;
use ottla_wire::ErrorCode;
use ottla_world::SteadyClock;

use crate::controller::settings::controller_settings;
use crate::error::{NODE_WITHOUT_PERMISSION, StartError};
use crate::fatal_error::NodeStopper;
use crate::membership::ActiveControllerChannel;
use crate::metadata_log::{LogError, Publish};
use crate::network::Endpoint;
use crate::node::{NodeContext, millis};
use crate::quorum::settings::{OwnReplica, quorum_config};
use crate::quorum::{self, QuorumHandle, ReplicaParts};
use crate::relay::relayed;
use crate::remote_storage::ControllerDuties;
use crate::storage::Storage;

/// Interval at which a starting broker looks how far this node has read the metadata.
const READ_INTERVAL: Duration = Duration::from_millis(2);

/// Everything that the source is opened from.
pub(crate) struct SourceParts<'a> {
    pub node: NodeContext<'a>,
    pub storage: &'a Storage,
    /// Addresses of this node's controller for other nodes.
    pub endpoints: &'a [Endpoint],
    /// TLS and login of connections to other controllers.
    pub controller_security: &'a Security,
}

/// The permissions of clients, before the controller.
fn gate(quorum: &Arc<QuorumHandle>, config: &ServerConfig) -> Gate {
    let source = Arc::clone(quorum);
    let committed = move || {
        let is_complete = source.state().borrow().first_image.is_some();
        is_complete.then(|| source.image())
    };
    Gate::new(Arc::clone(quorum) as _, Box::new(committed), config.values())
}

/// The source of the metadata.
pub(crate) struct MetadataSource {
    pub quorum: Arc<QuorumHandle>,
    /// Permission checks of clients' requests, before the controller in this process.
    pub gate: Arc<Gate>,
    /// Set on a controller that has a store, before anything subscribes.
    pub duties: Option<ControllerDuties>,
    controller: Arc<dyn ControllerChannel>,
    /// The controllers, as the configuration names them.
    controllers: String,
    is_by_itself: bool,
}

impl MetadataSource {
    /// Opens the metadata log and joins the quorum. `stopper` stops the node if the log becomes unusable later.
    ///
    /// # Errors
    /// The metadata directory can't be used.
    pub(crate) fn open(parts: &SourceParts<'_>, stopper: NodeStopper) -> Result<Self, StartError> {
        let SourceParts { node, storage, endpoints, controller_security } = *parts;
        let NodeContext { config, environment, node_id, membership } = node;
        let controller = match membership.is_controller {
            true => Some(controller_settings(parts)?),
            false => None,
        };
        let directory_id = storage.metadata_directory_id(environment.disk.as_ref());
        let own = OwnReplica {
            key: ReplicaKey { id: node_id, directory_id },
            cluster_id: &storage.cluster_id,
            membership,
            endpoints,
        };
        let (quorum, static_voters) = quorum_config(config, &own)?;
        let replica = ReplicaParts {
            disk: Arc::clone(&environment.disk),
            directory: storage.metadata_directory.clone(),
            config: config.clone(),
            quorum,
            static_voters,
            is_by_itself: membership.is_by_itself,
            controller,
            clock: Arc::clone(&environment.clock),
            steady: SteadyClock::new(Arc::clone(&environment.clock)),
            random: Arc::clone(&environment.random),
            jobs: environment.jobs.clone(),
        };
        let network: Arc<dyn Network> = Arc::new(Tcp);
        let failed = move |error: LogError| stopper.stop(error.into());
        let security = controller_security.clone();
        let quorum = quorum::start(replica, Arc::clone(&network), security.clone(), failed)?;
        let quorum = Arc::new(quorum);
        let gate = Arc::new(gate(&quorum, config));
        let controller: Arc<dyn ControllerChannel> = match membership.may_have_peers {
            false => Arc::clone(&gate) as _,
            true => {
                let heartbeat_timeout = millis(config.whole("broker.session.timeout.ms")) / 2;
                Arc::new(ActiveControllerChannel::new(
                    node_id,
                    Arc::clone(&quorum),
                    Arc::clone(&gate) as _,
                    network,
                    security,
                    heartbeat_timeout,
                ))
            }
        };
        let named = ["controller.quorum.voters", "controller.quorum.bootstrap.servers"];
        let mut named = named.into_iter().filter_map(|key| config.text(key));
        let controllers = named.find(|text| !text.trim().is_empty()).unwrap_or_default().to_owned();
        let is_by_itself = membership.is_by_itself;
        Ok(Self { quorum, gate, duties: None, controller, controllers, is_by_itself })
    }

    /// The channel to the active controller.
    pub(crate) fn channel(&self) -> Arc<dyn ControllerChannel> {
        Arc::clone(&self.controller)
    }

    /// Calls `publish` with all metadata, then with every change. Returns after the first call.
    ///
    /// # Errors
    /// No thread can be started.
    pub(crate) async fn subscribe(&self, publish: Publish) -> Result<(), StartError> {
        // No other controller counts on this thread, so the broker has a change before its client has the answer.
        if self.is_by_itself {
            self.quorum.subscribe(self.noticing(publish)).await;
            return Ok(());
        }
        let (publish, first) = relayed(publish)?;
        self.quorum.subscribe(self.noticing(publish)).await;
        // The source has ended when there is no first image.
        let _ = first.await;
        Ok(())
    }

    fn noticing(&self, publish: Publish) -> Publish {
        match &self.duties {
            Some(duties) => duties.noticing(publish),
            None => publish,
        }
    }

    /// Waits until this node has the metadata up to an offset, or until the source has ended.
    pub(crate) async fn read_up_to(&self, offset: i64) {
        let state = self.quorum.state();
        while self.quorum.image().provenance.offset < offset && state.has_changed().is_ok() {
            tokio::time::sleep(READ_INTERVAL).await;
        }
    }

    /// Ends the source's thread and closes the metadata log. Blocks until that is done.
    pub(crate) fn stop(&self) {
        self.quorum.stop();
    }

    /// Names the controllers that this node waits for until it has the metadata.
    pub(crate) fn missing(&self) -> String {
        let state = self.quorum.state().borrow().clone();
        match (state.refusal, state.controller) {
            (Some(code), _) => format!("the controllers, which refuse this node: {}", code.name()),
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

    /// Names the voters that this node also dials at addresses that only its metadata log has.
    fn other_addresses(&self) -> String {
        let voters = self.quorum.state().borrow().recorded_voters.clone();
        let is_configured =
            |address: &str| self.controllers.split(',').any(|server| server.trim() == address);
        let others = voters.iter().filter(|voter| !is_configured(&voter.address));
        let others: Vec<String> =
            others.map(|voter| format!("{}@{}", voter.id, voter.address)).collect();
        if others.is_empty() {
            return String::new();
        }
        format!(" (the metadata log has voters at {})", others.join(","))
    }

    /// The metadata, once this node has all that was committed.
    ///
    /// # Errors
    /// There is no active controller in time, or it belongs to another cluster.
    pub(crate) async fn first_image(
        &self,
        wait_max: Duration,
    ) -> Result<Arc<MetadataImage>, StartError> {
        let mut state = self.quorum.state();
        let known = state.wait_for(|state| {
            state.first_image.is_some() || state.refusal == Some(ErrorCode::InconsistentClusterId)
        });
        let failed = |detail: &str| StartError::new("cannot load the cluster's metadata", detail);
        match tokio::time::timeout(wait_max, known).await {
            Ok(Ok(state)) => match &state.first_image {
                Some(image) => Ok(Arc::clone(image)),
                None => Err(failed("the controllers belong to another cluster").hint(
                    "set controller.quorum.bootstrap.servers to the controllers of the cluster that \
                     meta.properties names",
                )),
            },
            Ok(Err(_)) => Err(failed("the thread for metadata has ended")
                .hint("the log above has the reason")),
            Err(_) => {
                let state = self.quorum.state().borrow().clone();
                let detail = match (state.refusal, state.controller) {
                    (Some(code), _) => format!("the controllers refuse this node: {}", code.name()),
                    (None, Some(active)) => {
                        format!("controller {} at {} does not send it", active.id, active.address)
                    }
                    (None, None) => format!("no active controller was found{}", self.other_addresses()),
                };
                Err(failed(&detail).hint(match state.refusal {
                    Some(ErrorCode::ClusterAuthorizationFailed) => NODE_WITHOUT_PERMISSION,
                    _ => {
                        "check that a majority of the controllers runs, and that \
                         controller.quorum.bootstrap.servers or controller.quorum.voters names them"
                    }
                }))
            }
        }
    }
}
