//! The Raft state machine for one replica of the metadata log. It consumes events and returns
//! effects.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_time::MonotonicMillis;
use ottla_wire::ApiKey;
use ottla_wire::messages::{RequestBody, ResponseBody};

use crate::config::QuorumConfig;
use crate::event::{Destination, Effect, Event, Fault, Inbound, Leadership, SendFailure};
use crate::jitter::Jitter;
use crate::log_index::{LogIndex, LogPosition};
use crate::peers::Peers;
use crate::quorum_state::Election;
use crate::replica::Endpoints;
use crate::state::{Prospective, State};
use crate::voter_search::VoterSearch;

/// The APIs that the driver routes from the controller listeners to the quorum.
///
/// Fetch is included only for the metadata log.
pub const SERVED_APIS: [ApiKey; 9] = [
    ApiKey::Vote,
    ApiKey::BeginQuorumEpoch,
    ApiKey::EndQuorumEpoch,
    ApiKey::Fetch,
    ApiKey::FetchSnapshot,
    ApiKey::DescribeQuorum,
    ApiKey::AddRaftVoter,
    ApiKey::RemoveRaftVoter,
    ApiKey::UpdateRaftVoter,
];

/// How long a node is considered down after a refused connection. A leader contacts non-fetching
/// voters more often than this.
const REFUSAL_MS: i64 = 3_000;

/// A replica of the metadata log.
#[derive(Clone, Debug)]
pub struct Quorum {
    pub(crate) config: QuorumConfig,
    pub(crate) log: LogIndex,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) state: State,
    /// Offset before which all records are known to be committed.
    pub(crate) high_watermark: Option<i64>,
    pub(crate) peers: Peers,
    pub(crate) search: VoterSearch,
    pub(crate) jitter: Jitter,
    pub(crate) now: MonotonicMillis,
    pub(crate) effects: Vec<Effect>,
    written_state: String,
    leadership: Leadership,
    wake_at: MonotonicMillis,
    run: Run,
    /// Voters whose hosts have refused connections during the shutdown.
    gone: BTreeSet<NodeId>,
    /// Time of the last refused connection, for each node that has not responded since.
    pub(crate) refused_at: BTreeMap<NodeId, MonotonicMillis>,
}

/// The shutdown state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Run {
    Running,
    ShuttingDown,
    Stopped,
}

/// A role within the quorum, for metrics and log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Unattached,
    Prospective,
    Candidate,
    Leader,
    Follower,
    Resigned,
}

/// Epoch and offset of the next batch that the active controller appends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendPosition {
    pub epoch: LeaderEpoch,
    pub offset: i64,
}

/// The result of polling a state: poll again after a transition, or wait until the given time.
pub(crate) enum Poll {
    Again,
    Until(MonotonicMillis),
}

impl Quorum {
    /// Starts a replica from its log and the content of its `quorum-state`. `seed` decides random delays, and must
    /// differ between replicas.
    pub fn start(
        config: QuorumConfig,
        log: LogIndex,
        election: Option<Election>,
        seed: u64,
        now: MonotonicMillis,
    ) -> (Self, Vec<Effect>) {
        let timeouts = config.timeouts;
        let state =
            State::Unattached { leader: None, voted: None, election_at: MonotonicMillis::MAX };
        let high_watermark = log.committed_end();
        let mut quorum = Self {
            config,
            log,
            epoch: LeaderEpoch(0),
            state,
            high_watermark,
            peers: Peers::new(timeouts.request_ms, timeouts.retry_backoff_ms),
            search: VoterSearch::default(),
            jitter: Jitter::new(seed),
            now,
            effects: Vec::new(),
            written_state: String::new(),
            leadership: Leadership::default(),
            wake_at: now,
            run: Run::Running,
            gone: BTreeSet::new(),
            refused_at: BTreeMap::new(),
        };
        quorum.enter_first_state(election.unwrap_or_default());
        quorum.poll();
        let effects = quorum.take_effects();
        (quorum, effects)
    }

    /// Processes an event. The driver must execute the returned effects in order; see the crate
    /// documentation.
    pub fn step(&mut self, event: Event, now: MonotonicMillis) -> Vec<Effect> {
        if self.run == Run::Stopped {
            return Vec::new();
        }
        self.now = self.now.max(now);
        match event {
            Event::Tick => {}
            Event::Request(request) => self.on_request(request),
            Event::Response { correlation, outcome } => self.on_response(correlation, outcome),
            Event::Append(batches) => self.append_later(batches),
            Event::SnapshotWritten { id, bytes } => self.log.add_snapshot(id, bytes),
            Event::LogStartMoved(offset) => self.log.remove_before(offset),
            Event::UpgradeKRaftVersion(version) => self.upgrade_kraft_version(version),
            Event::Resign { epoch } => self.resign(epoch),
            Event::Shutdown => self.run = Run::ShuttingDown,
        }
        self.poll();
        self.take_effects()
    }

    /// Returns when [`Event::Tick`] is due, unless another event arrives first.
    pub fn next_deadline(&self) -> MonotonicMillis {
        if self.run == Run::Stopped { MonotonicMillis::MAX } else { self.wake_at }
    }

    /// Returns the current epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Returns the current role.
    pub fn role(&self) -> Role {
        match &self.state {
            State::Unattached { .. } => Role::Unattached,
            State::Prospective(_) => Role::Prospective,
            State::Candidate { .. } => Role::Candidate,
            State::Leader(_) => Role::Leader,
            State::Follower(_) => Role::Follower,
            State::Resigned { .. } => Role::Resigned,
        }
    }

    /// Returns true if this replica is a voter.
    pub fn is_voter(&self) -> bool {
        self.log.voters().contains(self.config.replica)
    }

    /// Returns true if this replica may stand for election.
    ///
    /// A removed voter must keep participating until its removal is committed. The other voters may
    /// lack that record, in which case they cannot win an election against its longer log.
    pub(crate) fn may_stand(&self) -> bool {
        let is_open = self.log.voters_offset() >= self.high_watermark;
        let replaced = self.log.replaced_voters().filter(|_| is_open);
        self.is_voter() || replaced.is_some_and(|voters| voters.contains(self.config.replica))
    }

    /// Returns true while so many voters refuse connections that the rest cannot form a majority,
    /// so nothing can be committed.
    pub fn has_lost_majority(&self) -> bool {
        let is_gone = |id: NodeId| {
            let refused_at = self.refused_at.get(&id);
            refused_at.is_some_and(|at| self.now.millis_since(*at) < REFUSAL_MS)
        };
        let voters = self.log.voters();
        let left = voters.iter().filter(|voter| !is_gone(voter.key.id)).count();
        !voters.is_empty() && left <= voters.len() / 2
    }

    /// Returns the leadership reported by the last [`Effect::LeaderChange`].
    pub fn leadership(&self) -> Leadership {
        self.leadership
    }

    /// Returns the leader's known endpoints.
    pub fn leader_endpoints(&self) -> Endpoints {
        match &self.state {
            State::Leader(_) | State::Resigned { .. } => self.config.endpoints.clone(),
            State::Follower(follower) => follower.endpoints.clone(),
            State::Prospective(prospective) => prospective.endpoints.clone(),
            State::Unattached { .. } | State::Candidate { .. } => Endpoints::default(),
        }
    }

    /// Returns the offset before which all records are known to be committed.
    pub fn high_watermark(&self) -> Option<i64> {
        self.high_watermark
    }

    /// Returns the log index, with its positions, voters and `kraft.version`.
    pub fn log(&self) -> &LogIndex {
        &self.log
    }

    /// Returns the epoch and offset for the next [`Event::Append`], or `None` if this replica is
    /// not the active controller.
    pub fn append_position(&self) -> Option<AppendPosition> {
        let State::Leader(leader) = &self.state else { return None };
        let offset = leader.unappended.end.unwrap_or(self.log.end());
        (self.leadership.leader == Some(self.config.replica.id))
            .then_some(AppendPosition { epoch: self.epoch, offset })
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        self.run == Run::ShuttingDown
    }

    /// Returns the leader ID to report to other replicas. A resigned leader still reports itself.
    pub(crate) fn leader_id(&self) -> Option<NodeId> {
        match &self.state {
            State::Leader(_) | State::Resigned { .. } => Some(self.config.replica.id),
            State::Follower(follower) => Some(follower.leader),
            State::Prospective(Prospective { leader, .. }) => *leader,
            State::Unattached { leader, .. } => *leader,
            State::Candidate { .. } => None,
        }
    }

    /// Emits a write of `quorum-state` if it has changed. This effect precedes all effects that
    /// depend on it.
    pub(crate) fn persist(&mut self) {
        let voted = match &self.state {
            State::Unattached { voted, .. } => *voted,
            State::Prospective(prospective) => prospective.voted,
            State::Follower(follower) => follower.voted,
            State::Candidate { .. } => Some(self.config.replica),
            State::Leader(_) | State::Resigned { .. } => None,
        };
        let election = Election { epoch: self.epoch, leader: self.leader_id(), voted };
        let text = election.write(self.log.kraft_version(), self.log.voters());
        if text != self.written_state {
            self.written_state.clone_from(&text);
            // Coalesce consecutive writes, since no effect depends on the earlier state.
            match self.effects.last_mut() {
                Some(Effect::WriteQuorumState(last)) => *last = text,
                _ => self.effects.push(Effect::WriteQuorumState(text)),
            }
        }
    }

    /// Advances the high watermark if the new value is higher.
    pub(crate) fn commit(&mut self, high_watermark: i64) {
        if Some(high_watermark) > self.high_watermark {
            self.high_watermark = Some(high_watermark);
            self.effects.push(Effect::Commit(high_watermark));
        }
    }

    /// Stops the replica with a fatal error.
    pub(crate) fn fail(&mut self, fault: Fault) {
        self.run = Run::Stopped;
        self.effects.push(Effect::Fail(fault));
    }

    /// Returns the log end offset and the epoch of the last record.
    pub(crate) fn end(&self) -> LogPosition {
        self.log.last_position()
    }

    /// Sends a request unless the node is busy. Returns true if it was sent.
    pub(crate) fn try_send(
        &mut self,
        to: Destination,
        request: impl FnOnce(&Self) -> RequestBody,
    ) -> bool {
        if self.peers.busy_until(to.id, self.now).is_some() {
            return false;
        }
        self.send(to, request);
        true
    }

    /// Sends a request and returns its correlation id.
    pub(crate) fn send(
        &mut self,
        to: Destination,
        request: impl FnOnce(&Self) -> RequestBody,
    ) -> u64 {
        let request = request(self);
        let correlation = self.peers.sent(to.id, request.api_key(), self.now);
        self.effects.push(Effect::Send { correlation, to, request });
        correlation
    }

    fn on_request(&mut self, request: Inbound) {
        let version = request.version;
        let listener = request.listener.clone();
        let response: ResponseBody = match &request.body {
            RequestBody::Vote(body) => self.on_vote(body, version, &listener).into(),
            RequestBody::BeginQuorumEpoch(body) => {
                self.on_begin_epoch(body, version, &listener).into()
            }
            RequestBody::EndQuorumEpoch(body) => self.on_end_epoch(body, version, &listener).into(),
            RequestBody::DescribeQuorum(body) => self.on_describe(body, version).into(),
            RequestBody::UpdateRaftVoter(body) => self.on_update_voter(body, &listener).into(),
            RequestBody::Fetch(body) => {
                return self.on_fetch(body, request.token, version, listener);
            }
            RequestBody::FetchSnapshot(body) => {
                let (response, piece) = self.on_fetch_snapshot(body, version, &listener);
                let token = request.token;
                let response = response.into();
                return self.effects.push(Effect::Respond { token, response, piece });
            }
            RequestBody::AddRaftVoter(body) => return self.on_add_voter(body, request.token),
            RequestBody::RemoveRaftVoter(body) => return self.on_remove_voter(body, request.token),
            other => panic!("{:?} is not a Raft API", other.api_key()),
        };
        self.respond(request.token, response);
    }

    pub(crate) fn respond(&mut self, token: crate::Token, response: impl Into<ResponseBody>) {
        self.effects.push(Effect::Respond { token, response: response.into(), piece: None });
    }

    fn on_response(&mut self, correlation: u64, outcome: Result<ResponseBody, SendFailure>) {
        let Some((peer, api)) = self.peers.answered(correlation) else { return };
        match &outcome {
            // The request went to a guessed address, so the outcome may come from a different
            // server.
            _ if api == ApiKey::Vote && self.search.is_guessing(peer) => {}
            Err(SendFailure::Refused) => drop(self.refused_at.insert(peer, self.now)),
            Err(_) => {}
            Ok(_) => drop(self.refused_at.remove(&peer)),
        }
        let is_success = match &outcome {
            Err(failure) => self.on_failure(peer, api, *failure, correlation),
            Ok(ResponseBody::Vote(body)) => self.on_vote_response(peer, body),
            Ok(ResponseBody::BeginQuorumEpoch(body)) => self.on_begin_epoch_response(body),
            Ok(ResponseBody::EndQuorumEpoch(body)) => self.on_end_epoch_response(peer, body),
            Ok(ResponseBody::Fetch(body)) => self.on_fetch_response(body),
            Ok(ResponseBody::FetchSnapshot(body)) => self.on_fetch_snapshot_response(body),
            Ok(ResponseBody::UpdateRaftVoter(body)) => self.on_update_voter_response(body),
            Ok(ResponseBody::AddRaftVoter(body)) => self.on_voter_change_response(body.error_code),
            Ok(ResponseBody::RemoveRaftVoter(body)) => {
                self.on_voter_change_response(body.error_code)
            }
            Ok(ResponseBody::ApiVersions(body)) => self.on_newcomer_versions(correlation, Ok(body)),
            Ok(_) => false,
        };
        if !is_success {
            self.peers.back_off(peer, self.now);
        }
    }

    fn on_failure(
        &mut self,
        peer: NodeId,
        api: ApiKey,
        failure: SendFailure,
        correlation: u64,
    ) -> bool {
        if failure == SendFailure::Refused && self.is_shutting_down() {
            self.gone.insert(peer);
        }
        match (api, &mut self.state, failure) {
            (ApiKey::ApiVersions, ..) => self.on_newcomer_versions(correlation, Err(failure)),
            // A voter that does not support pre-vote must be asked for a real vote.
            (ApiKey::Vote, State::Prospective(_), SendFailure::UnsupportedVersion) => {
                self.become_candidate();
                true
            }
            (_, State::Follower(follower), SendFailure::Refused) if follower.leader == peer => {
                if let Some(wait_ms) = self.config.timeouts.gone_leader_ms {
                    let voters = self.log.voters();
                    let own_id = self.config.replica.id;
                    let until = self.now + voters.turn_ms(own_id, peer, wait_ms, &mut self.jitter);
                    follower.fetch_until = follower.fetch_until.min(until);
                    follower.has_fetched = false;
                }
                false
            }
            _ => false,
        }
    }

    fn take_effects(&mut self) -> Vec<Effect> {
        let leadership = self.current_leadership();
        if leadership != self.leadership && self.run != Run::Stopped {
            self.leadership = leadership;
            self.effects.push(Effect::LeaderChange(leadership));
        }
        std::mem::take(&mut self.effects)
    }

    fn current_leadership(&self) -> Leadership {
        let leader = match &self.state {
            // Once this epoch has a high watermark, all earlier records are committed and have been
            // applied.
            State::Leader(leader) => leader.high_watermark.map(|_| self.config.replica.id),
            State::Follower(follower) => Some(follower.leader),
            State::Prospective(prospective) => {
                prospective.leader.filter(|_| !prospective.endpoints.is_empty())
            }
            _ => None,
        };
        Leadership { epoch: self.epoch, leader }
    }

    /// Runs timer-driven work until nothing more is due.
    fn poll(&mut self) {
        while self.run != Run::Stopped {
            if self.is_shutting_down() && self.can_stop() {
                self.run = Run::Stopped;
                self.effects.push(Effect::Stopped);
                return;
            }
            let poll = match &self.state {
                State::Unattached { .. } => self.poll_unattached(),
                State::Prospective(_) | State::Candidate { .. } => self.poll_election(),
                State::Leader(_) => self.poll_leader(),
                State::Follower(_) => self.poll_follower(),
                State::Resigned { .. } => self.poll_resigned(),
            };
            if let Poll::Until(at) = poll {
                self.wake_at = at;
                return;
            }
        }
    }

    /// Returns true if shutdown can complete. A voter waits until another leader is known so that
    /// the quorum is not left leaderless, unless the remaining voters cannot form a majority.
    fn can_stop(&self) -> bool {
        let voters = self.log.voters();
        let follows = self.leader_id().is_some_and(|leader| leader != self.config.replica.id);
        let others = voters.iter().filter(|voter| voter.key.id != self.config.replica.id);
        let left = others.filter(|voter| !self.gone.contains(&voter.key.id)).count();
        !self.is_voter() || follows || left <= voters.len() / 2
    }
}
