//! The Raft state machine for one replica of the metadata log. It consumes events and returns
//! effects.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_time::MonotonicMillis;
use ottla_wire::ApiKey;
use ottla_wire::messages::{RequestBody, ResponseBody};

use crate::config::QuorumConfig;
use crate::event::{
    Destination, Effect, Event, InboundRequest, Leadership, QuorumError, SendError,
};
use crate::jitter::Jitter;
use crate::log_index::{LogIndex, LogPosition};
use crate::peers::Peers;
use crate::quorum_state::ElectionState;
use crate::replica::Endpoints;
use crate::state::{EpochState, Prospective};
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
const CONNECTION_REFUSED_TTL_MS: i64 = 3_000;

/// A replica of the metadata log.
#[derive(Clone, Debug)]
pub struct Quorum {
    pub(crate) config: QuorumConfig,
    pub(crate) log: LogIndex,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) state: EpochState,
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
    lifecycle: Lifecycle,
    /// Voters whose hosts have refused connections during the shutdown.
    gone: BTreeSet<NodeId>,
    /// Time of the last refused connection, for each node that has not responded since.
    pub(crate) refused_at: BTreeMap<NodeId, MonotonicMillis>,
}

/// The shutdown state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lifecycle {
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
    /// Starts a replica from its log and the contents of its `quorum-state`. `seed` determines the
    /// random delays, and must differ between replicas.
    pub fn start(
        config: QuorumConfig,
        log: LogIndex,
        election: Option<ElectionState>,
        seed: u64,
        now: MonotonicMillis,
    ) -> (Self, Vec<Effect>) {
        let timeouts = config.timeouts;
        let state =
            EpochState::Unattached { leader: None, voted: None, election_at: MonotonicMillis::MAX };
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
            lifecycle: Lifecycle::Running,
            gone: BTreeSet::new(),
            refused_at: BTreeMap::new(),
        };
        quorum.enter_initial_state(election.unwrap_or_default());
        quorum.poll();
        let effects = quorum.take_effects();
        (quorum, effects)
    }

    /// Processes an event. The driver must execute the returned effects in order; see the crate
    /// documentation.
    pub fn step(&mut self, event: Event, now: MonotonicMillis) -> Vec<Effect> {
        if self.lifecycle == Lifecycle::Stopped {
            return Vec::new();
        }
        self.now = self.now.max(now);
        match event {
            Event::Tick => {}
            Event::Request(request) => self.on_request(request),
            Event::Response { correlation_id, outcome } => {
                self.on_response(correlation_id, outcome)
            }
            Event::Append(batches) => self.schedule_append(batches),
            Event::SnapshotWritten { id, bytes } => self.log.add_snapshot(id, bytes),
            Event::LogStartMoved(offset) => self.log.remove_before(offset),
            Event::UpgradeKRaftVersion(version) => self.upgrade_kraft_version(version),
            Event::Resign { epoch } => self.resign(epoch),
            Event::Shutdown => self.lifecycle = Lifecycle::ShuttingDown,
        }
        self.poll();
        self.take_effects()
    }

    /// Returns when [`Event::Tick`] is due, unless another event arrives first.
    pub fn next_deadline(&self) -> MonotonicMillis {
        if self.lifecycle == Lifecycle::Stopped { MonotonicMillis::MAX } else { self.wake_at }
    }

    /// Returns the current epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Returns the current role.
    pub fn role(&self) -> Role {
        match &self.state {
            EpochState::Unattached { .. } => Role::Unattached,
            EpochState::Prospective(_) => Role::Prospective,
            EpochState::Candidate { .. } => Role::Candidate,
            EpochState::Leader(_) => Role::Leader,
            EpochState::Follower(_) => Role::Follower,
            EpochState::Resigned { .. } => Role::Resigned,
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
    pub fn can_be_candidate(&self) -> bool {
        let is_open = self.log.voters_offset() >= self.high_watermark;
        let replaced = self.log.replaced_voters().filter(|_| is_open);
        self.is_voter() || replaced.is_some_and(|voters| voters.contains(self.config.replica))
    }

    /// Changes `controller.quorum.auto.join.enable`, so that a controller that is leaving the
    /// cluster does not add itself to the voters again.
    pub fn set_auto_join(&mut self, is_enabled: bool) {
        self.config.auto_join = is_enabled;
    }

    /// Returns true while so many voters refuse connections that the rest cannot form a majority,
    /// so nothing can be committed.
    pub fn has_lost_majority(&self) -> bool {
        let is_gone = |id: NodeId| {
            let refused_at = self.refused_at.get(&id);
            refused_at.is_some_and(|at| self.now.millis_since(*at) < CONNECTION_REFUSED_TTL_MS)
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
            EpochState::Leader(_) | EpochState::Resigned { .. } => self.config.endpoints.clone(),
            EpochState::Follower(follower) => follower.endpoints.clone(),
            EpochState::Prospective(prospective) => prospective.endpoints.clone(),
            EpochState::Unattached { .. } | EpochState::Candidate { .. } => Endpoints::default(),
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
        let EpochState::Leader(leader) = &self.state else { return None };
        let offset = leader.accumulator.end.unwrap_or(self.log.end());
        (self.leadership.leader == Some(self.config.replica.id))
            .then_some(AppendPosition { epoch: self.epoch, offset })
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        self.lifecycle == Lifecycle::ShuttingDown
    }

    /// Returns the leader ID to report to other replicas. A resigned leader still reports itself.
    pub(crate) fn leader_id(&self) -> Option<NodeId> {
        match &self.state {
            EpochState::Leader(_) | EpochState::Resigned { .. } => Some(self.config.replica.id),
            EpochState::Follower(follower) => Some(follower.leader),
            EpochState::Prospective(Prospective { leader, .. }) => *leader,
            EpochState::Unattached { leader, .. } => *leader,
            EpochState::Candidate { .. } => None,
        }
    }

    /// Emits a write of `quorum-state` if it has changed. This effect precedes all effects that
    /// depend on it.
    pub(crate) fn persist(&mut self) {
        let voted = match &self.state {
            EpochState::Unattached { voted, .. } => *voted,
            EpochState::Prospective(prospective) => prospective.voted,
            EpochState::Follower(follower) => follower.voted,
            EpochState::Candidate { .. } => Some(self.config.replica),
            EpochState::Leader(_) | EpochState::Resigned { .. } => None,
        };
        let election = ElectionState { epoch: self.epoch, leader: self.leader_id(), voted };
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
            let end = self.log.end();
            assert!(high_watermark <= end, "cannot commit {high_watermark}: the log ends at {end}");
            self.high_watermark = Some(high_watermark);
            self.effects.push(Effect::Commit(high_watermark));
        }
    }

    /// Stops the replica with a fatal error.
    pub(crate) fn fail(&mut self, error: QuorumError) {
        self.lifecycle = Lifecycle::Stopped;
        self.effects.push(Effect::Fail(error));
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

    /// Sends a request and returns its correlation ID.
    pub(crate) fn send(
        &mut self,
        to: Destination,
        request: impl FnOnce(&Self) -> RequestBody,
    ) -> u64 {
        let request = request(self);
        let correlation_id = self.peers.on_sent(to.id, request.api_key(), self.now);
        self.effects.push(Effect::Send { correlation_id, to, request });
        correlation_id
    }

    fn on_request(&mut self, request: InboundRequest) {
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
                let (response, payload) = self.on_fetch_snapshot(body, version, &listener);
                let token = request.token;
                let response = response.into();
                return self.effects.push(Effect::Respond { token, response, payload });
            }
            RequestBody::AddRaftVoter(body) => return self.on_add_voter(body, request.token),
            RequestBody::RemoveRaftVoter(body) => return self.on_remove_voter(body, request.token),
            other => panic!("{:?} is not a Raft API", other.api_key()),
        };
        self.respond(request.token, response);
    }

    pub(crate) fn respond(&mut self, token: crate::Token, response: impl Into<ResponseBody>) {
        self.effects.push(Effect::Respond { token, response: response.into(), payload: None });
    }

    fn on_response(&mut self, correlation_id: u64, outcome: Result<ResponseBody, SendError>) {
        let Some((peer, api)) = self.peers.on_response(correlation_id) else { return };
        match &outcome {
            // The request went to a guessed address, so the outcome may come from a different
            // server.
            _ if api == ApiKey::Vote && self.search.is_guessing(peer) => {}
            Err(SendError::ConnectionRefused) => drop(self.refused_at.insert(peer, self.now)),
            Err(_) => {}
            Ok(_) => drop(self.refused_at.remove(&peer)),
        }
        let is_success = match &outcome {
            Err(failure) => self.on_failure(peer, api, *failure, correlation_id),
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
            Ok(ResponseBody::ApiVersions(body)) => {
                self.on_new_voter_versions(correlation_id, Ok(body))
            }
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
        failure: SendError,
        correlation_id: u64,
    ) -> bool {
        if failure == SendError::ConnectionRefused && self.is_shutting_down() {
            self.gone.insert(peer);
        }
        match (api, &mut self.state, failure) {
            (ApiKey::ApiVersions, ..) => self.on_new_voter_versions(correlation_id, Err(failure)),
            // A voter that does not support pre-vote must be asked for a real vote.
            (ApiKey::Vote, EpochState::Prospective(_), SendError::UnsupportedVersion) => {
                self.become_candidate();
                true
            }
            (_, EpochState::Follower(follower), SendError::ConnectionRefused)
                if follower.leader == peer =>
            {
                if let Some(wait_ms) = self.config.timeouts.dead_leader_ms {
                    let voters = self.log.voters();
                    let local_id = self.config.replica.id;
                    let until = self.now
                        + voters.election_delay_ms(local_id, peer, wait_ms, &mut self.jitter);
                    follower.fetch_deadline = follower.fetch_deadline.min(until);
                    follower.has_fetched = false;
                }
                false
            }
            _ => false,
        }
    }

    fn take_effects(&mut self) -> Vec<Effect> {
        let leadership = self.current_leadership();
        if leadership != self.leadership && self.lifecycle != Lifecycle::Stopped {
            self.leadership = leadership;
            self.effects.push(Effect::LeaderChange(leadership));
        }
        std::mem::take(&mut self.effects)
    }

    fn current_leadership(&self) -> Leadership {
        let leader = match &self.state {
            // Once this epoch has a high watermark, all earlier records are committed and have been
            // applied.
            EpochState::Leader(leader) => leader.high_watermark.map(|_| self.config.replica.id),
            EpochState::Follower(follower) => Some(follower.leader),
            EpochState::Prospective(prospective) => {
                prospective.leader.filter(|_| !prospective.endpoints.is_empty())
            }
            _ => None,
        };
        Leadership { epoch: self.epoch, leader }
    }

    /// Runs timer-driven work until nothing more is due.
    fn poll(&mut self) {
        while self.lifecycle != Lifecycle::Stopped {
            if self.is_shutting_down() && self.can_stop() {
                self.lifecycle = Lifecycle::Stopped;
                self.effects.push(Effect::Stopped);
                return;
            }
            let poll = match &self.state {
                EpochState::Unattached { .. } => self.poll_unattached(),
                EpochState::Prospective(_) | EpochState::Candidate { .. } => self.poll_election(),
                EpochState::Leader(_) => self.poll_leader(),
                EpochState::Follower(_) => self.poll_follower(),
                EpochState::Resigned { .. } => self.poll_resigned(),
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
