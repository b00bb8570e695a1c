//! Requests to the controller, its responses and its settings.

use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::version::BOOTSTRAP_FEATURES;
use ottla_security::Principal;
use ottla_wire::ApiKey;
use ottla_wire::messages::{MetadataRecord, RequestBody as WireRequest, ResponseBody};

use crate::balancer::BalancerCommand;
use crate::mutation_quota::MutationQuota;

/// A request, together with the randomness that the deterministic controller cannot generate
/// itself.
#[derive(Clone, Debug)]
pub struct Request {
    pub body: RequestBody,
    /// Random bits for new IDs and replica placement.
    pub seed: [u64; 2],
    /// The requesting principal, which is `User:ANONYMOUS` without authentication.
    pub requester: Principal,
    /// The requester's quota for creating and deleting partitions.
    pub mutations: MutationQuota,
}

/// A request body.
#[derive(Clone, Debug)]
pub enum RequestBody {
    /// Activates the controller: bootstraps an empty log and gives every broker a fresh session.
    /// This is the first request after loading.
    Activate,
    /// A Kafka protocol request and its version.
    Call { body: WireRequest, version: i16 },
    /// The result of one of the balancer's rounds.
    Balance(Box<BalancerCommand>),
}

impl Request {
    /// Wraps a Kafka protocol request.
    #[must_use]
    pub fn call(body: impl Into<WireRequest>, version: i16, seed: [u64; 2]) -> Self {
        Self::new(RequestBody::Call { body: body.into(), version }, seed)
    }

    /// Creates the activation request, which is the first request after loading.
    #[must_use]
    pub fn activate(seed: [u64; 2]) -> Self {
        Self::new(RequestBody::Activate, seed)
    }

    /// Wraps a command from the balancer, which needs no randomness.
    #[must_use]
    pub fn balance(command: BalancerCommand) -> Self {
        Self::new(RequestBody::Balance(Box::new(command)), [0; 2])
    }

    fn new(body: RequestBody, seed: [u64; 2]) -> Self {
        let mutations = MutationQuota::default();
        Self { body, seed, requester: Principal::anonymous(), mutations }
    }

    /// Sets the authenticated principal.
    #[must_use]
    pub fn requested_by(self, requester: Principal) -> Self {
        Self { requester, ..self }
    }

    /// Sets the mutation quota.
    #[must_use]
    pub fn with_quota(self, mutations: MutationQuota) -> Self {
        Self { mutations, ..self }
    }
}

/// A response.
#[derive(Clone, Debug, PartialEq)]
pub enum Response {
    /// The controller is active.
    Activated,
    /// A Kafka protocol response.
    Body(ResponseBody),
    /// The controller does not handle this API.
    UnsupportedApi(ApiKey),
}

impl Response {
    /// Returns the Kafka protocol response, if any.
    #[must_use]
    pub fn into_body(self) -> Option<ResponseBody> {
        match self {
            Self::Body(body) => Some(body),
            Self::Activated | Self::UnsupportedApi(_) => None,
        }
    }
}

/// Settings that are fixed for the lifetime of a controller.
#[derive(Clone, Debug)]
pub struct Settings {
    pub cluster_id: String,
    pub node_id: NodeId,
    /// The node's own configuration.
    pub server: ServerConfig,
    /// Feature levels to write to an empty log.
    pub bootstrap_features: Vec<(String, i16)>,
    /// Other records to write to an empty log, such as SCRAM credentials added at format time.
    pub bootstrap_records: Vec<MetadataRecord>,
}

impl Settings {
    /// Creates settings that bootstrap a cluster with the latest feature levels.
    #[must_use]
    pub fn new(cluster_id: &str, node_id: NodeId, server: ServerConfig) -> Self {
        let features = BOOTSTRAP_FEATURES.iter();
        Self {
            cluster_id: cluster_id.to_owned(),
            node_id,
            server,
            bootstrap_features: features
                .map(|(name, level)| ((*name).to_owned(), *level))
                .collect(),
            bootstrap_records: Vec::new(),
        }
    }
}
