//! The controller's listeners, and the tasks that keep it registered and maintain the membership.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_broker::{Broker, ControllerConfigs};
use ottla_metadata::config::broker::{UNSTABLE_API_VERSIONS_ENABLE, writes_tables};
use ottla_metadata::version::{AUDIT_FEATURE, MIRRORS_FEATURE, SUPPORTED_FEATURES, TABLES_FEATURE};
use ottla_node_network::connections::{Limits, Network, NetworkOptions, SecuredListeners};
use ottla_wire::messages::ControllerRegistrationRequest;
use tokio::task::JoinHandle;

use crate::audit::CollectionLease;
use crate::controller::apis::ControllerApis;
use crate::membership::registration::registration_request;
use crate::membership::{Departure, IdGuard, Liveness, keep_registered, upkeep};
use crate::metadata_source::{MetadataSource, SourceParts};
use crate::node::NodeContext;

/// How long a controller waits at shutdown for its last responses to be sent.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// A controller that other nodes can reach.
pub(crate) struct RunningController {
    network: Network,
    apis: Arc<ControllerApis>,
    registering: JoinHandle<()>,
    upkeep: JoinHandle<()>,
}

impl RunningController {
    /// Starts serving the listeners immediately, because the other controllers may need this
    /// controller to elect a leader.
    pub(crate) fn start(
        source: &SourceParts<'_>,
        metadata: &MetadataSource,
        bound: SecuredListeners,
        limits: &Arc<Limits>,
        options: &NetworkOptions,
        id_guard: Arc<IdGuard>,
    ) -> Self {
        let NodeContext { config, environment, node_id, .. } = source.node;
        let quorum = &metadata.quorum;
        let liveness = Liveness::start(source.node, Arc::clone(quorum));
        let apis = Arc::new(ControllerApis {
            cluster_id: source.storage.cluster_id.clone(),
            node_id,
            identity: id_guard.identity,
            jobs: environment.jobs.clone(),
            settings: metadata.settings.clone(),
            quorum: Arc::clone(quorum),
            gate: Arc::clone(&metadata.gate),
            configs: ControllerConfigs::new(
                node_id,
                config.values().clone(),
                Arc::clone(&environment.log_levels),
                Arc::clone(&metadata.gate),
            ),
            has_unstable_versions: config.flag(UNSTABLE_API_VERSIONS_ENABLE),
            broker: OnceLock::new(),
            liveness,
            audit: source.audit.cloned(),
            collection: CollectionLease::default(),
        });
        let network = Network::for_controller(bound, Arc::clone(&apis) as _, limits, options);
        let needs_collector = source.audit.is_some() && !source.node.membership.is_broker;
        let registration = ControllerRegistrationRequest {
            controller_id: node_id.0,
            incarnation_id: id_guard.identity.incarnation_id,
            ..registration_request!(
                controller_registration_request::ControllerRegistrationRequest,
                source.endpoints,
                SUPPORTED_FEATURES
                    .iter()
                    .chain([&MIRRORS_FEATURE])
                    .chain(writes_tables(config.values()).then_some(&TABLES_FEATURE))
                    .chain(needs_collector.then_some(&AUDIT_FEATURE))
            )
        };
        let departure = Departure::new(source.node, source.storage, quorum);
        let registering = keep_registered(
            registration,
            Arc::clone(quorum),
            metadata.channel(),
            departure,
            id_guard,
            &environment.jobs,
        );
        let upkeep = upkeep::start(source.node, Arc::clone(quorum));
        Self { network, apis, registering, upkeep }
    }

    /// Routes client requests on the controller listeners to this node's broker.
    pub(crate) fn serve_clients(&self, broker: &Arc<Broker>) {
        // A node has one broker.
        let _ = self.apis.broker.set(Arc::clone(broker));
    }

    /// Ends the tasks that keep the controller registered and maintain the membership.
    pub(crate) fn stop_registering(&self) {
        self.registering.abort();
        self.upkeep.abort();
    }

    /// Closes the listeners.
    pub(crate) async fn stop(self) {
        self.network.stop(DRAIN_TIMEOUT).await;
    }
}
