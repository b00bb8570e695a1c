//! Identifiers of the metadata partition, and checks shared by all Raft messages.

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_wire::messages::{
    begin_quorum_epoch_response, end_quorum_epoch_response, fetch_response,
    fetch_snapshot_response, vote_response,
};
use ottla_wire::{ErrorCode, Uuid};

use crate::quorum::Quorum;
use crate::replica::{Address, Endpoints};
use crate::transitions::LAST_EPOCH;

pub(crate) const TOPIC: &str = "__cluster_metadata";
pub(crate) const TOPIC_ID: Uuid = Uuid::ONE;

/// Prevents a single request from using up the epochs. A replica that really is this far behind
/// learns the epoch from the responses to its own requests.
const EPOCH_JUMP_LIMIT: i32 = 1_000_000;
pub(crate) const PARTITION: i32 = 0;

/// Returns the sole element of a single-element list.
pub(crate) fn only<T>(items: &[T]) -> Option<&T> {
    match items {
        [item] => Some(item),
        _ => None,
    }
}

/// A response's error, epoch and leader.
pub(crate) struct ResponseInfo {
    pub error: i16,
    pub epoch: LeaderEpoch,
    pub leader: Option<NodeId>,
    pub endpoints: Endpoints,
}

/// The leader information that this replica includes in a response.
pub(crate) struct LeaderInfo {
    pub id: NodeId,
    pub epoch: LeaderEpoch,
    pub address: Option<Address>,
}

/// The leader endpoint in a response.
pub(crate) trait NodeEndpoint {
    fn node_id(&self) -> NodeId;
    fn address(&self) -> Address;
}

macro_rules! node_endpoint {
    ($($module:ident),*) => {$(
        impl NodeEndpoint for $module::NodeEndpoint {
            fn node_id(&self) -> NodeId {
                NodeId(self.node_id)
            }

            fn address(&self) -> Address {
                Address { host: self.host.clone(), port: u16::try_from(self.port).unwrap_or(0) }
            }
        }
    )*};
}

node_endpoint!(
    begin_quorum_epoch_response,
    end_quorum_epoch_response,
    fetch_response,
    fetch_snapshot_response,
    vote_response
);

impl Quorum {
    /// Extracts the leader from a response. If its endpoint is missing, looks it up in the voter
    /// set.
    pub(crate) fn response_info<E: NodeEndpoint>(
        &self,
        error: i16,
        leader: NodeId,
        epoch: LeaderEpoch,
        endpoints: &[E],
    ) -> ResponseInfo {
        let leader = leader.is_valid().then_some(leader);
        let named = endpoints.iter().find(|endpoint| Some(endpoint.node_id()) == leader);
        let endpoints = match (named, leader) {
            (Some(endpoint), _) => Endpoints::one(&self.config.listener, endpoint.address()),
            (None, Some(leader)) => self.log.voters().endpoints(leader),
            (None, None) => Endpoints::default(),
        };
        ResponseInfo { error, epoch, leader, endpoints }
    }

    /// Handles the fields common to all responses. Returns `None` if the caller should process the
    /// rest of the response. Otherwise, `Some(false)` means that the next request to that node
    /// should back off.
    pub(crate) fn handle_common_response(&mut self, outcome: ResponseInfo) -> Option<bool> {
        let ResponseInfo { error, epoch, leader, endpoints } = outcome;
        let before = (self.epoch, self.leader_id(), self.role());
        if epoch < self.epoch || error == ErrorCode::UnknownLeaderEpoch.code() {
            return Some(true);
        }
        if epoch == LAST_EPOCH || !self.learn_leader(epoch, leader, endpoints) {
            return Some(false);
        }
        let has_learned = before != (self.epoch, self.leader_id(), self.role());
        (error != ErrorCode::None.code() || before.0 < epoch).then_some(has_learned)
    }

    /// Returns the known leader and its address on a listener. A remote leader with no known
    /// address is omitted, because a new Apache Kafka node that knows no voters yet would exit if
    /// it were reported.
    pub(crate) fn leader_info(&self, listener: &str) -> LeaderInfo {
        let leader = self.leader_id();
        let address = self.leader_endpoints().get(listener).cloned();
        let voter_address = || self.log.voters().endpoints(leader?).get(listener).cloned();
        let address = address.or_else(voter_address);
        let is_own = leader == Some(self.config.replica.id);
        let id = leader.filter(|_| is_own || address.is_some()).unwrap_or(NodeId::NONE);
        LeaderInfo { id, epoch: self.epoch, address }
    }

    pub(crate) fn is_other_cluster(&self, cluster_id: Option<&str>) -> bool {
        cluster_id.is_some_and(|id| id != self.config.cluster_id)
    }

    /// Rejects a request unless this replica is the leader of the request's epoch.
    pub(crate) fn check_leader_request(&self, epoch: LeaderEpoch) -> Result<(), ErrorCode> {
        match epoch.cmp(&self.epoch) {
            std::cmp::Ordering::Less => Err(ErrorCode::FencedLeaderEpoch),
            std::cmp::Ordering::Greater => Err(ErrorCode::UnknownLeaderEpoch),
            _ if self.role() != crate::Role::Leader => Err(ErrorCode::NotLeaderOrFollower),
            _ if self.is_shutting_down() => Err(ErrorCode::BrokerNotAvailable),
            _ => Ok(()),
        }
    }

    /// Rejects a request from a candidate or leader of an earlier or implausibly high epoch.
    pub(crate) fn check_election_request(
        &self,
        sender: NodeId,
        epoch: LeaderEpoch,
    ) -> Result<(), ErrorCode> {
        if epoch < self.epoch {
            return Err(ErrorCode::FencedLeaderEpoch);
        }
        if !sender.is_valid() || epoch.0 >= self.epoch.0.saturating_add(EPOCH_JUMP_LIMIT) {
            return Err(ErrorCode::InvalidRequest);
        }
        Ok(())
    }
}
