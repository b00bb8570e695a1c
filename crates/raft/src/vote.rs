//! The Vote API, for elections and pre-votes.
//!
//! Version 1 adds directory IDs. Version 2 adds pre-votes, which do not bump the epoch, so a
//! partitioned replica does not depose the leader when it reconnects.

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::vote_request::{PartitionData, TopicData};
use ottla_wire::messages::vote_response::{self, NodeEndpoint};
use ottla_wire::messages::{VoteRequest, VoteResponse};

use crate::log_index::LogPosition;
use crate::messages::{PARTITION, TOPIC, only};
use crate::quorum::Quorum;
use crate::replica::ReplicaKey;
use crate::state::{EpochState, Votes};

/// The first version whose responses include the leader's address.
const ENDPOINTS_FROM: i16 = 1;

impl Quorum {
    /// Sends a request to each of these voters. Returns when to try again.
    pub(crate) fn request_votes(
        &mut self,
        voters: &[ReplicaKey],
        is_pre_vote: bool,
    ) -> MonotonicMillis {
        let mut next = MonotonicMillis::MAX;
        for voter in voters {
            if self.peers.busy_until(voter.id, self.now).is_none()
                && let Some(to) = self.next_vote_destination(voter.id)
            {
                self.send(to, |quorum| quorum.vote_request(*voter, is_pre_vote).into());
            }
            next = next.min(self.peers.busy_until(voter.id, self.now).unwrap_or(next));
        }
        next
    }

    fn vote_request(&self, voter: ReplicaKey, is_pre_vote: bool) -> VoteRequest {
        let end = self.end();
        let partition = PartitionData {
            partition_index: PARTITION,
            replica_epoch: self.epoch.0,
            replica_id: self.config.replica.id.0,
            replica_directory_id: self.config.replica.directory_id,
            voter_directory_id: voter.directory_id,
            last_offset_epoch: end.epoch.0,
            last_offset: end.offset,
            pre_vote: is_pre_vote,
            ..PartitionData::default()
        };
        let topic = TopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![partition],
            ..TopicData::default()
        };
        VoteRequest {
            cluster_id: Some(self.config.cluster_id.clone()),
            voter_id: voter.id.0,
            topics: vec![topic],
            ..VoteRequest::default()
        }
    }

    /// Grants or rejects a vote.
    pub(crate) fn on_vote(
        &mut self,
        request: &VoteRequest,
        version: i16,
        listener: &str,
    ) -> VoteResponse {
        let error_response =
            |code: ErrorCode| VoteResponse { error_code: code.code(), ..VoteResponse::default() };
        if self.is_other_cluster(request.cluster_id.as_deref()) {
            return error_response(ErrorCode::InconsistentClusterId);
        }
        let topic = only(&request.topics).filter(|topic| topic.topic_name == TOPIC);
        let partition = topic.and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|only| only.partition_index == PARTITION) else {
            return error_response(ErrorCode::InvalidRequest);
        };
        let granted = self.decide_vote(partition, NodeId(request.voter_id));
        self.vote_response(granted, version, listener)
    }

    fn decide_vote(
        &mut self,
        request: &PartitionData,
        voter_id: NodeId,
    ) -> Result<bool, ErrorCode> {
        let epoch = LeaderEpoch(request.replica_epoch);
        let last_epoch = LeaderEpoch(request.last_offset_epoch);
        // A candidate has already bumped its epoch. In a pre-vote, its log may have records from
        // the current epoch.
        let is_valid = last_epoch < epoch || (request.pre_vote && last_epoch == epoch);
        if request.last_offset < 0 || !last_epoch.is_valid() || !is_valid {
            return Err(ErrorCode::InvalidRequest);
        }
        self.check_election_request(NodeId(request.replica_id), epoch)?;
        if epoch > self.epoch {
            self.become_unattached(epoch, None);
        }
        if !self.config.is_addressed(voter_id, request.voter_directory_id) {
            return Err(ErrorCode::InvalidVoterKey);
        }
        let candidate = ReplicaKey {
            id: NodeId(request.replica_id),
            directory_id: request.replica_directory_id,
        };
        let is_up_to_date =
            LogPosition { epoch: last_epoch, offset: request.last_offset } >= self.end();
        let is_granted = self.can_grant_vote(candidate, is_up_to_date, request.pre_vote);
        if is_granted && !request.pre_vote {
            self.grant_vote(candidate);
        }
        Ok(is_granted)
    }

    fn can_grant_vote(
        &self,
        candidate: ReplicaKey,
        is_up_to_date: bool,
        is_pre_vote: bool,
    ) -> bool {
        let (leader, voted) = match &self.state {
            EpochState::Unattached { leader, voted, .. } => (*leader, *voted),
            EpochState::Prospective(prospective) => (prospective.leader, prospective.voted),
            // A follower that is fetching successfully knows that its leader is alive.
            EpochState::Follower(follower) => {
                return is_pre_vote && !follower.has_fetched && is_up_to_date;
            }
            EpochState::Candidate { .. } | EpochState::Resigned { .. } => {
                return is_pre_vote && is_up_to_date;
            }
            EpochState::Leader(_) => return false,
        };
        match voted {
            _ if is_pre_vote => is_up_to_date,
            Some(voted) => voted.matches(candidate),
            None => leader.is_none() && is_up_to_date,
        }
    }

    /// Records this replica's vote, and resets its election timer to give the candidate time to
    /// win.
    fn grant_vote(&mut self, candidate: ReplicaKey) {
        let deadline = self.election_deadline();
        let votes = Votes::new(self.log.voters(), self.config.replica);
        match &mut self.state {
            EpochState::Unattached { voted: voted @ None, election_at, .. } => {
                *voted = Some(candidate);
                if *election_at < MonotonicMillis::MAX {
                    *election_at = deadline;
                }
            }
            EpochState::Prospective(prospective) if prospective.voted.is_none() => {
                prospective.voted = Some(candidate);
                prospective.votes = votes;
                prospective.ends_at = deadline;
            }
            _ => {}
        }
        let vote = self.vote_in(self.epoch);
        assert!(
            vote.is_some_and(|vote| vote.matches(candidate)),
            "cannot vote for {candidate} in epoch {}: the recorded vote is {vote:?}",
            self.epoch
        );
        self.persist();
    }

    fn vote_response(
        &self,
        granted: Result<bool, ErrorCode>,
        version: i16,
        listener: &str,
    ) -> VoteResponse {
        let leader = self.leader_info(listener);
        let partition = vote_response::PartitionData {
            partition_index: PARTITION,
            error_code: granted.err().unwrap_or(ErrorCode::None).code(),
            leader_id: leader.id.0,
            leader_epoch: leader.epoch.0,
            vote_granted: granted == Ok(true),
            ..vote_response::PartitionData::default()
        };
        let topic = vote_response::TopicData {
            topic_name: TOPIC.to_owned(),
            partitions: vec![partition],
            ..vote_response::TopicData::default()
        };
        let endpoint =
            leader.address.filter(|_| version >= ENDPOINTS_FROM).map(|address| NodeEndpoint {
                node_id: leader.id.0,
                host: address.host,
                port: address.port,
                ..NodeEndpoint::default()
            });
        VoteResponse {
            topics: vec![topic],
            node_endpoints: endpoint.into_iter().collect(),
            ..VoteResponse::default()
        }
    }

    /// Counts a vote.
    pub(crate) fn on_vote_response(&mut self, peer: NodeId, response: &VoteResponse) -> bool {
        let partition = only(&response.topics).and_then(|topic| only(&topic.partitions));
        let Some(partition) = partition.filter(|_| response.error_code == 0) else { return false };
        if partition.error_code == ErrorCode::None.code() {
            self.voter_has_responded(peer);
        }
        let outcome = self.response_info(
            partition.error_code,
            NodeId(partition.leader_id),
            LeaderEpoch(partition.leader_epoch),
            &response.node_endpoints,
        );
        if let Some(is_success) = self.handle_common_response(outcome) {
            return is_success;
        }
        let votes = match &mut self.state {
            EpochState::Prospective(prospective) => &mut prospective.votes,
            EpochState::Candidate { votes, .. } => votes,
            _ => return true,
        };
        votes.record(peer, partition.vote_granted);
        let is_won = votes.is_won();
        let is_lost = votes.is_lost();
        match self.state {
            EpochState::Prospective(_) if is_won => self.become_candidate(),
            EpochState::Prospective(_) if is_lost => self.return_to_leader(),
            EpochState::Candidate { .. } if is_won => self.become_leader(),
            _ => {}
        }
        true
    }
}
