//! BeginQuorumEpoch and EndQuorumEpoch, with which a leader announces its election and its
//! resignation to the voters.
//!
//! Version 1 adds directory IDs and endpoints.

use std::collections::BTreeSet;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::begin_quorum_epoch_request::{self as begin_request, LeaderEndpoint};
use ottla_wire::messages::end_quorum_epoch_request::{self as end_request, ReplicaInfo};
use ottla_wire::messages::{
    BeginQuorumEpochRequest, BeginQuorumEpochResponse, EndQuorumEpochRequest,
    EndQuorumEpochResponse, begin_quorum_epoch_response as begin_response,
    end_quorum_epoch_response as end_response,
};

use crate::messages::{PARTITION, TOPIC, only};
use crate::quorum::Quorum;
use crate::replica::{Endpoints, ReplicaKey, endpoints_from, endpoints_into};
use crate::state::EpochState;

/// The first version whose responses include the leader's address.
const ENDPOINTS_FROM: i16 = 1;

/// Builds a BeginQuorumEpoch or EndQuorumEpoch response with the known leader. The two APIs use
/// distinct types for the same fields.
macro_rules! epoch_response {
    ($module:ident::$response:ident, $leader:expr, $version:expr, $outcome:expr) => {{
        let leader = $leader;
        let partition = $module::PartitionData {
            partition_index: PARTITION,
            error_code: $outcome.err().unwrap_or(ErrorCode::None).code(),
            leader_id: leader.id.0,
            leader_epoch: leader.epoch.0,
            ..$module::PartitionData::default()
        };
        let topic = $module::TopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![partition],
            ..$module::TopicData::default()
        };
        let endpoint = leader.address.filter(|_| $version >= ENDPOINTS_FROM);
        let endpoint = endpoint.map(|address| $module::NodeEndpoint {
            node_id: leader.id.0,
            host: address.host,
            port: address.port,
            ..$module::NodeEndpoint::default()
        });
        $response {
            topics: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..$response::default()
        }
    }};
}

impl Quorum {
    /// Announces this leader to voters that are not fetching.
    pub(crate) fn announce_epoch(&mut self, voters: &[ReplicaKey]) {
        for voter in voters {
            let Some(to) = self.voter_destination(voter.id) else { continue };
            let voter = *voter;
            self.try_send(to, |quorum| quorum.begin_epoch_request(voter).into());
        }
    }

    fn begin_epoch_request(&self, voter: ReplicaKey) -> BeginQuorumEpochRequest {
        let partition = begin_request::PartitionData {
            partition_index: PARTITION,
            voter_directory_id: voter.directory_id,
            leader_id: self.config.replica.id.0,
            leader_epoch: self.epoch.0,
            ..begin_request::PartitionData::default()
        };
        let topic = begin_request::TopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![partition],
            ..begin_request::TopicData::default()
        };
        BeginQuorumEpochRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            voter_id: voter.id.0,
            topics: vec![topic],
            leader_endpoints: endpoints_into!(self.config.endpoints, LeaderEndpoint),
            ..BeginQuorumEpochRequest::default()
        }
    }

    /// Starts following the announced leader.
    pub(crate) fn on_begin_epoch(
        &mut self,
        request: &BeginQuorumEpochRequest,
        version: i16,
        listener: &str,
    ) -> BeginQuorumEpochResponse {
        let error_response = |code: ErrorCode| BeginQuorumEpochResponse {
            error_code: code.code(),
            ..BeginQuorumEpochResponse::default()
        };
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return error_response(ErrorCode::InconsistentClusterId);
        }
        let topic = only(&request.topics).filter(|topic| topic.topic_name == TOPIC);
        let partition = topic.and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|only| only.partition_index == PARTITION) else {
            return error_response(ErrorCode::InvalidRequest);
        };
        let endpoints = endpoints_from!(request.leader_endpoints);
        let accepted = self.accept_leader(
            NodeId(partition.leader_id),
            LeaderEpoch(partition.leader_epoch),
            endpoints,
        );
        let is_addressed =
            self.config.is_addressed(NodeId(request.voter_id), partition.voter_directory_id);
        let accepted =
            if is_addressed { accepted } else { accepted.and(Err(ErrorCode::InvalidVoterKey)) };
        epoch_response!(
            begin_response::BeginQuorumEpochResponse,
            self.leader_info(listener),
            version,
            accepted
        )
    }

    /// Handles a voter's BeginQuorumEpoch response.
    pub(crate) fn on_begin_epoch_response(&mut self, response: &BeginQuorumEpochResponse) -> bool {
        let partition = only(&response.topics).and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|_| response.error_code == 0) else { return false };
        let outcome = self.response_info(
            partition.error_code,
            NodeId(partition.leader_id),
            LeaderEpoch(partition.leader_epoch),
            &response.node_endpoints,
        );
        self.handle_common_response(outcome).unwrap_or(true)
    }

    /// Asks the voters to elect another leader. Returns when to try again.
    pub(crate) fn announce_end(&mut self, voters: &BTreeSet<NodeId>) -> MonotonicMillis {
        let mut next = MonotonicMillis::MAX;
        for voter in voters {
            let Some(to) = self.voter_destination(*voter) else { continue };
            self.try_send(to, |quorum| quorum.end_epoch_request().into());
            next = next.min(self.peers.busy_until(*voter, self.now).unwrap_or(next));
        }
        next
    }

    fn end_epoch_request(&self) -> EndQuorumEpochRequest {
        let successors = match &self.state {
            EpochState::Resigned { successors, .. } => successors.as_slice(),
            _ => &[],
        };
        let candidate = |key: &ReplicaKey| ReplicaInfo {
            candidate_id: key.id.0,
            candidate_directory_id: key.directory_id,
            ..ReplicaInfo::default()
        };
        let partition = end_request::PartitionData {
            partition_index: PARTITION,
            leader_id: self.config.replica.id.0,
            leader_epoch: self.epoch.0,
            preferred_successors: successors.iter().map(|key| key.id.0).collect(),
            preferred_candidates: successors.iter().map(candidate).collect(),
            ..end_request::PartitionData::default()
        };
        let topic = end_request::TopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![partition],
            ..end_request::TopicData::default()
        };
        EndQuorumEpochRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            topics: vec![topic],
            leader_endpoints: endpoints_into!(self.config.endpoints, end_request::LeaderEndpoint),
            ..EndQuorumEpochRequest::default()
        }
    }

    /// Schedules an early election if the resigning leader is this replica's leader.
    pub(crate) fn on_end_epoch(
        &mut self,
        request: &EndQuorumEpochRequest,
        version: i16,
        listener: &str,
    ) -> EndQuorumEpochResponse {
        let error_response = |code: ErrorCode| EndQuorumEpochResponse {
            error_code: code.code(),
            ..EndQuorumEpochResponse::default()
        };
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return error_response(ErrorCode::InconsistentClusterId);
        }
        let topic = only(&request.topics).filter(|topic| topic.topic_name == TOPIC);
        let partition = topic.and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|only| only.partition_index == PARTITION) else {
            return error_response(ErrorCode::InvalidRequest);
        };
        let endpoints = endpoints_from!(request.leader_endpoints);
        let ended = self.accept_leader(
            NodeId(partition.leader_id),
            LeaderEpoch(partition.leader_epoch),
            endpoints,
        );
        let wait_ms = self.succession_wait_ms(partition);
        if let (Ok(()), EpochState::Follower(follower)) = (&ended, &mut self.state)
            && follower.leader == NodeId(partition.leader_id)
        {
            follower.fetch_deadline = self.now + wait_ms;
        }
        epoch_response!(
            end_response::EndQuorumEpochResponse,
            self.leader_info(listener),
            version,
            ended
        )
    }

    /// Returns this voter's election delay. It is zero for the most up-to-date successor, doubles
    /// with each later rank, and is the maximum for a voter that the leader did not list.
    fn succession_wait_ms(&self, request: &end_request::PartitionData) -> i64 {
        let own = self.config.replica;
        let candidates = &request.preferred_candidates;
        let ids = &request.preferred_successors;
        let named = candidates.iter().position(|candidate| {
            let id = candidate.candidate_id;
            let directory_id = candidate.candidate_directory_id;
            ReplicaKey { id: NodeId(id), directory_id }.matches(own)
        });
        let (rank, count) = if candidates.is_empty() {
            (ids.iter().position(|id| NodeId(*id) == own.id), ids.len())
        } else {
            (named, candidates.len())
        };
        let longest = self.config.timeouts.election_backoff_max_ms;
        match rank {
            Some(0) => 0,
            Some(rank) => {
                let shift = |by: usize| u32::try_from(by).unwrap_or(u32::MAX);
                let shortest = longest.checked_shr(shift(count - 1)).unwrap_or(0);
                shortest.checked_shl(shift(rank - 1)).unwrap_or(longest).min(longest)
            }
            None if count == 0 => 0,
            None => longest,
        }
    }

    /// Handles a voter's EndQuorumEpoch response.
    pub(crate) fn on_end_epoch_response(
        &mut self,
        peer: NodeId,
        response: &EndQuorumEpochResponse,
    ) -> bool {
        let partition = only(&response.topics).and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|_| response.error_code == 0) else { return false };
        let outcome = self.response_info(
            partition.error_code,
            NodeId(partition.leader_id),
            LeaderEpoch(partition.leader_epoch),
            &response.node_endpoints,
        );
        if let Some(is_success) = self.handle_common_response(outcome) {
            return is_success;
        }
        if let EpochState::Resigned { unacknowledged, .. } = &mut self.state {
            unacknowledged.remove(&peer);
        }
        true
    }

    fn accept_leader(
        &mut self,
        leader: NodeId,
        epoch: LeaderEpoch,
        endpoints: Endpoints,
    ) -> Result<(), ErrorCode> {
        self.check_election_request(leader, epoch)?;
        let endpoints =
            if endpoints.is_empty() { self.log.voters().endpoints(leader) } else { endpoints };
        if self.learn_leader(epoch, Some(leader), endpoints) {
            Ok(())
        } else {
            Err(ErrorCode::InvalidRequest)
        }
    }
}
