//! Replica state transitions.
//!
//! Within an epoch a replica keeps its vote through every transition, so that it never votes twice.

use std::collections::BTreeSet;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_time::MonotonicMillis;

use crate::leader::Leader;
use crate::quorum::{Poll, Quorum};
use crate::quorum_state::ElectionState;
use crate::replica::{Endpoints, ReplicaKey};
use crate::state::{EpochState, Follower, Prospective, Votes};

/// Backoff before retrying voters that rejected a pre-vote.
const RETRY_BACKOFF_MS: i64 = 200;

/// The highest epoch. No election can follow it, so a replica never adopts it from a peer.
pub(crate) const LAST_EPOCH: LeaderEpoch = LeaderEpoch(i32::MAX);

impl Quorum {
    /// Enters the initial state at startup.
    pub(crate) fn enter_initial_state(&mut self, election: ElectionState) {
        let own = self.config.replica;
        let log_epoch = self.end().epoch;
        self.epoch = election.epoch.max(log_epoch);
        let is_stale = election.epoch < log_epoch;
        let endpoints = election.leader.map(|id| self.log.voters().endpoints(id));
        self.state = match (election.leader, endpoints) {
            _ if is_stale => self.unattached(None, None),
            // A restarted leader may have lost unsynced records. It must neither write different
            // records at those offsets in the same epoch nor vote in that epoch.
            (Some(leader), _) if leader == own.id => EpochState::Resigned {
                successors: Vec::new(),
                unacknowledged: self.other_voter_ids(),
                ends_at: self.election_deadline(),
            },
            _ if election.voted.is_some_and(|voted| voted.matches(own))
                && self.can_be_candidate() =>
            {
                EpochState::Candidate {
                    votes: Votes::new(self.log.voters(), own),
                    ends_at: self.election_deadline(),
                }
            }
            (Some(leader), Some(endpoints)) if !endpoints.is_empty() => {
                self.follower(leader, endpoints, election.voted)
            }
            (leader, _) => self.unattached(leader, election.voted),
        };
        self.persist();
        let is_only_voter = self.log.voters().len() == 1 && self.is_voter();
        match &self.state {
            EpochState::Candidate { votes, .. } if votes.is_won() => self.become_leader(),
            EpochState::Candidate { .. } => {}
            _ if is_only_voter && self.epoch < LAST_EPOCH => self.become_prospective(),
            _ => {}
        }
    }

    /// Adopts the leader or epoch from a message. Returns false if the message conflicts with the
    /// known leader, since an epoch can have only one leader.
    pub(crate) fn learn_leader(
        &mut self,
        epoch: LeaderEpoch,
        leader: Option<NodeId>,
        endpoints: Endpoints,
    ) -> bool {
        if epoch < self.epoch {
            return true;
        }
        let local_id = self.config.replica.id;
        let known = self.leader_id().filter(|_| epoch == self.epoch);
        let is_new = match (leader, known) {
            (None, _) => epoch > self.epoch,
            (Some(leader), _) if leader == local_id => return known == Some(local_id),
            (Some(leader), Some(known)) if leader != known => return false,
            (Some(_), Some(_)) => endpoints.len() > self.leader_endpoints().len(),
            (Some(_), None) => true,
        };
        match leader {
            _ if !is_new => {}
            Some(leader) if !endpoints.is_empty() => self.become_follower(epoch, leader, endpoints),
            _ if epoch > self.epoch => self.become_unattached(epoch, leader),
            _ => {}
        }
        true
    }

    /// Looks for a leader, in a new epoch or after a lost election.
    pub(crate) fn become_unattached(&mut self, epoch: LeaderEpoch, leader: Option<NodeId>) {
        let voted = self.vote_in(epoch);
        let election_at = match &self.state {
            _ if !self.can_be_candidate() => MonotonicMillis::MAX,
            EpochState::Unattached { election_at, .. } if *election_at < MonotonicMillis::MAX => {
                *election_at
            }
            EpochState::Candidate { ends_at, .. } | EpochState::Resigned { ends_at, .. } => {
                *ends_at
            }
            EpochState::Prospective(prospective) if !prospective.votes.is_lost() => {
                prospective.ends_at
            }
            _ => self.election_deadline(),
        };
        self.transition_to(epoch, EpochState::Unattached { leader, voted, election_at });
    }

    /// Asks the voters whether they would vote for this replica.
    pub(crate) fn become_prospective(&mut self) {
        let prospective = Prospective {
            leader: self.leader_id(),
            endpoints: self.leader_endpoints(),
            voted: self.vote_in(self.epoch),
            votes: Votes::new(self.log.voters(), self.config.replica),
            retry_at: self.now + RETRY_BACKOFF_MS,
            ends_at: self.election_deadline(),
        };
        let is_won = prospective.votes.is_won();
        self.transition_to(self.epoch, EpochState::Prospective(prospective));
        if is_won {
            self.become_candidate();
        }
    }

    /// Starts a new epoch and votes for this replica. Does nothing if the epochs are exhausted.
    pub(crate) fn become_candidate(&mut self) {
        if self.epoch == LAST_EPOCH {
            return;
        }
        let votes = Votes::new(self.log.voters(), self.config.replica);
        let is_won = votes.is_won();
        let ends_at = self.election_deadline();
        self.transition_to(self.epoch.next(), EpochState::Candidate { votes, ends_at });
        if is_won {
            self.become_leader();
        }
    }

    /// Becomes the leader of the epoch in which this replica is a candidate.
    pub(crate) fn become_leader(&mut self) {
        let EpochState::Candidate { votes, .. } = &self.state else { return };
        assert!(votes.is_won(), "a leader needs a majority in epoch {}: {votes:?}", self.epoch);
        let granting = votes.granting();
        let leader = Leader::new(
            self.config.replica,
            self.log.end(),
            self.log.voters(),
            self.config.timeouts.fetch_ms,
            self.now,
        );
        self.transition_to(self.epoch, EpochState::Leader(Box::new(leader)));
        self.search.end();
        self.begin_epoch(&granting);
    }

    /// Starts replicating from a leader.
    pub(crate) fn become_follower(
        &mut self,
        epoch: LeaderEpoch,
        leader: NodeId,
        endpoints: Endpoints,
    ) {
        let voted = self.vote_in(epoch);
        let follower = self.follower(leader, endpoints, voted);
        self.transition_to(epoch, follower);
    }

    /// Resigns leadership for the epoch.
    pub(crate) fn become_resigned(&mut self) {
        let EpochState::Leader(leader) = &self.state else { return };
        let successors = leader.successors();
        let resigned = EpochState::Resigned {
            successors,
            unacknowledged: self.other_voter_ids(),
            ends_at: self.election_deadline(),
        };
        self.transition_to(self.epoch, resigned);
    }

    /// Looks for the leader through the bootstrap servers. A voter stands for election when its
    /// timeout expires.
    pub(crate) fn poll_unattached(&mut self) -> Poll {
        let EpochState::Unattached { election_at, .. } = self.state else { return Poll::Again };
        if self.is_shutting_down() {
            return Poll::Until(MonotonicMillis::MAX);
        }
        if self.can_be_candidate() && election_at <= self.now {
            self.become_prospective();
            return Poll::Again;
        }
        Poll::Until(self.fetch_from_bootstrap_server().min(election_at))
    }

    /// Requests the outstanding votes, and abandons the election when it times out.
    pub(crate) fn poll_election(&mut self) -> Poll {
        let (votes, ends_at, is_pre_vote) = match &self.state {
            EpochState::Prospective(prospective) => (&prospective.votes, prospective.ends_at, true),
            EpochState::Candidate { votes, ends_at } => (votes, *ends_at, false),
            _ => return Poll::Again,
        };
        if ends_at <= self.now && !self.is_shutting_down() {
            if is_pre_vote {
                self.return_to_leader()
            } else {
                self.become_prospective()
            }
            return Poll::Again;
        }
        let mut open = if votes.is_lost() { Vec::new() } else { votes.pending() };
        let mut retry_at = MonotonicMillis::MAX;
        if let EpochState::Prospective(prospective) = &mut self.state
            && !prospective.votes.is_lost()
        {
            if prospective.retry_at <= self.now {
                open = prospective.votes.missing();
                prospective.retry_at = self.now + RETRY_BACKOFF_MS;
            }
            retry_at = prospective.retry_at;
        }
        let next = self.request_votes(&open, is_pre_vote).min(retry_at);
        // Shutdown waits for the election to end: this replica may win, in which case it then
        // resigns.
        Poll::Until(if self.is_shutting_down() { next } else { next.min(ends_at) })
    }

    /// Asks the voters to elect a successor. After a timeout, this replica rejoins the elections.
    pub(crate) fn poll_resigned(&mut self) -> Poll {
        let EpochState::Resigned { unacknowledged, ends_at, .. } = &self.state else {
            return Poll::Again;
        };
        let unacknowledged = unacknowledged.clone();
        let ends_at = if self.epoch == LAST_EPOCH { MonotonicMillis::MAX } else { *ends_at };
        if ends_at <= self.now && !self.is_shutting_down() {
            // Move to a new epoch, in which this replica is no longer the leader.
            self.become_unattached(self.epoch.next(), None);
            return Poll::Again;
        }
        let next = self.announce_end(&unacknowledged);
        Poll::Until(if self.is_shutting_down() { next } else { next.min(ends_at) })
    }

    /// After a failed pre-vote, resumes following the known leader, or looks for a leader.
    pub(crate) fn return_to_leader(&mut self) {
        let EpochState::Prospective(prospective) = &self.state else { return };
        match (prospective.leader, prospective.endpoints.clone()) {
            (Some(leader), endpoints) if !endpoints.is_empty() => {
                self.become_follower(self.epoch, leader, endpoints);
            }
            (leader, _) => self.become_unattached(self.epoch, leader),
        }
    }

    /// Returns a randomized deadline for ending an election or starting the next.
    pub(crate) fn election_deadline(&mut self) -> MonotonicMillis {
        let timeout_ms = self.config.timeouts.election_ms;
        self.now + timeout_ms + self.jitter.below(timeout_ms)
    }

    fn transition_to(&mut self, epoch: LeaderEpoch, state: EpochState) {
        assert!(epoch >= self.epoch, "the epoch must not decrease from {} to {epoch}", self.epoch);
        let vote = self.vote_in(epoch);
        let old = std::mem::replace(&mut self.state, state);
        self.epoch = epoch;
        if vote.is_some() {
            assert_eq!(self.vote_in(epoch), vote, "the vote in epoch {epoch} must not change");
        }
        self.peers.forget_all();
        self.persist();
        if let EpochState::Leader(leader) = old {
            self.reject_waiting_requests(*leader);
        }
    }

    fn follower(
        &self,
        leader: NodeId,
        endpoints: Endpoints,
        voted: Option<ReplicaKey>,
    ) -> EpochState {
        EpochState::Follower(Follower {
            leader,
            endpoints,
            voted,
            fetch_deadline: self.now + self.config.timeouts.fetch_ms,
            has_fetched: false,
            update_at: self.now + self.config.timeouts.fetch_ms,
            has_updated: false,
            download: None,
        })
    }

    fn unattached(&mut self, leader: Option<NodeId>, voted: Option<ReplicaKey>) -> EpochState {
        let election_at =
            if self.can_be_candidate() { self.election_deadline() } else { MonotonicMillis::MAX };
        EpochState::Unattached { leader, voted, election_at }
    }

    /// Returns the vote that this replica cast in `epoch`.
    pub(crate) fn vote_in(&self, epoch: LeaderEpoch) -> Option<ReplicaKey> {
        let voted = match &self.state {
            EpochState::Unattached { voted, .. } => *voted,
            EpochState::Prospective(prospective) => prospective.voted,
            EpochState::Follower(follower) => follower.voted,
            EpochState::Candidate { .. } | EpochState::Leader(_) | EpochState::Resigned { .. } => {
                Some(self.config.replica)
            }
        };
        voted.filter(|_| epoch == self.epoch)
    }

    fn other_voter_ids(&self) -> BTreeSet<NodeId> {
        let voters = self.log.voters().iter().map(|voter| voter.key);
        voters.filter(|key| !key.matches(self.config.replica)).map(|key| key.id).collect()
    }
}
