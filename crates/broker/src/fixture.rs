//! A test fixture for a broker with an in-memory disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_coordinator_runtime::metrics::render_page;
use ottla_coordinator_runtime::{
    CoordinatorLogConfig, GroupCoordinators, MarkerWriter, ShareCoordinators,
    TransactionCoordinators, TransactionParts,
};
use ottla_group_coordinator::Config;
use ottla_ids::NodeId;
use ottla_metadata::config::broker::AUTHORIZER_CLASS_NAME;
use ottla_metadata::config::broker::authorizer::STANDARD_AUTHORIZER;
use ottla_metadata::config::{BrokerValues, Values};
use ottla_metadata::{MetadataDelta, MetadataImage};
use ottla_replicas::fixture::{HostFixture, HostParts, PartitionHost};
use ottla_replicas::{LoadError, ReplicaManager};
use ottla_wire::messages::{AllocateProducerIdsResponse, RequestBody, ResponseBody};
use ottla_wire::{ApiKey, ErrorCode};

use crate::api::error_response;
use crate::authorization::AuthorizingController;
use crate::broker::{Broker, BrokerParts};
use crate::forward::{ControllerChannel, ControllerFuture, Requester};
use crate::metrics::requests::WorkTime;
use crate::request::{Connection, Mute, RequestContext};
use crate::settings::Settings;

pub(crate) use ottla_replicas::fixture::{
    BROKER, START_MS, append, batch, batch_with, config, follow,
};

/// A broker and its simulated environment.
pub(crate) type Fixture = HostFixture<Broker>;

/// A fake controller that allocates producer IDs in blocks of ten and rejects everything else with
/// `NOT_CONTROLLER`.
#[derive(Debug, Default)]
struct FakeController {
    next: AtomicI64,
}

impl ControllerChannel for FakeController {
    fn send(&self, request: RequestBody, version: i16, _: Requester<'_>) -> ControllerFuture<'_> {
        let response = match request {
            RequestBody::AllocateProducerIds(_) => {
                let producer_id_start = self.next.fetch_add(10, Ordering::Relaxed);
                let response = AllocateProducerIdsResponse {
                    producer_id_start,
                    producer_id_len: 10,
                    ..AllocateProducerIdsResponse::default()
                };
                Ok(ResponseBody::AllocateProducerIds(Box::new(response)))
            }
            other => error_response(&other, version, ErrorCode::NotController)
                .ok_or(ErrorCode::NotController),
        };
        Box::pin(std::future::ready(response))
    }
}

/// Returns the broker's properties. The authorizer is enabled if the initial image has ACLs.
fn properties(image: &MetadataImage) -> Values {
    let authorizer = [(AUTHORIZER_CLASS_NAME.name().to_owned(), STANDARD_AUTHORIZER.to_owned())];
    authorizer.into_iter().filter(|_| !image.security.acls.is_empty()).collect()
}

impl PartitionHost for Broker {
    fn from_parts(HostParts { clock, random, partitions, image }: HostParts<'_>) -> Self {
        let runtime = tokio::runtime::Handle::current();
        let committed = Arc::new(image.clone());
        let file = Arc::new(properties(image));
        let values = BrokerValues::new(Arc::clone(&file), NodeId(BROKER), image);
        let log_config = CoordinatorLogConfig {
            commit_timeout: Some(std::time::Duration::from_millis(20)),
            ..CoordinatorLogConfig::for_groups(&values)
        };
        let time = clock.clone();
        let groups = GroupCoordinators::new(runtime.clone(), time, Config::default(), log_config);
        let groups = Arc::new(groups);
        let shares = ShareCoordinators::new(
            runtime.clone(),
            clock.clone(),
            ottla_share_coordinator::Config::default(),
            CoordinatorLogConfig::for_shares(&values),
        );
        let markers = MarkerWriter::new(partitions.clone(), groups.clone(), clock.clone());
        let transactions = TransactionCoordinators::new(TransactionParts {
            runtime,
            clock: clock.clone(),
            config: ottla_transaction_coordinator::Config::default(),
            log_config: CoordinatorLogConfig {
                load_bytes: 1_000,
                ..CoordinatorLogConfig::for_transactions(&values)
            },
            markers: Arc::new(markers),
        });
        Broker::new(BrokerParts {
            node_id: NodeId(BROKER),
            cluster_id: "cluster".to_owned(),
            in_cluster: false,
            settings: Settings::new(values),
            clock,
            random,
            network: Arc::new(ottla_connection::Tcp),
            controller: Arc::new(AuthorizingController::new(
                Arc::new(FakeController::default()),
                Box::new(move || Some(Arc::clone(&committed))),
                &file,
            )),
            replicas: partitions,
            groups,
            transactions: Arc::new(transactions),
            shares: Arc::new(shares),
        })
    }

    fn partitions(&self) -> &Arc<ReplicaManager> {
        &self.replicas
    }

    fn load_logs(self: &Arc<Self>, image: &Arc<MetadataImage>) -> Result<(), LoadError> {
        Broker::load_logs(self, image)
    }

    fn publish(&self, image: &Arc<MetadataImage>, delta: &MetadataDelta) {
        Broker::publish(self, image, delta);
    }
}

/// Returns the context of a client request.
pub(crate) fn context(version: i16) -> RequestContext {
    let connection = Connection {
        id: 1,
        peer: std::net::Ipv4Addr::LOCALHOST.into(),
        host: "/127.0.0.1".to_owned(),
        peer_port: 9,
        listener: "PLAINTEXT".to_owned(),
        principal: ottla_security::Principal::anonymous(),
        groups: Default::default(),
        is_delegated: false,
        is_controller_listener: false,
        mute: Mute::default(),
        unacknowledged: Default::default(),
        software: Default::default(),
    };
    RequestContext {
        connection: Arc::new(connection),
        client_id: Some("test".to_owned()),
        api: ApiKey::ApiVersions,
        version,
        work_time: WorkTime::default(),
    }
}

/// Renders the broker's metrics page.
pub(crate) async fn metrics(fixture: &Fixture) -> String {
    let broker = Arc::clone(&fixture.broker);
    let snapshots = broker.snapshots().await;
    render_page(move |metrics| broker.write_metrics(metrics, &snapshots))
}
