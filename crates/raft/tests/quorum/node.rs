//! A replica's process, which drives the quorum on a simulated disk.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use ottla_ids::NodeId;
use ottla_raft::{
    Address, Effect, ElectionState, Endpoints, Event, Leadership, LogPosition, Payload, Quorum,
    QuorumConfig, ReplicaKey, Role, Token, VersionRange, VoterSet,
};
use ottla_sim_support::SimRng;
use ottla_time::MonotonicMillis;
use ottla_wire::codec::{Message, Records};
use ottla_wire::messages::{KRaftVersionRecord, RequestBody, ResponseBody, SnapshotHeaderRecord};
use ottla_wire::records::{BatchBuilder, BatchOptions, BatchView, ControlType, control_batch};

use crate::disk::Disk;
use crate::history::{Applied, History};
use crate::simulation::ContractViolation;

pub const LISTENER: &str = "CONTROLLER";
pub const PORT: u16 = 9093;
/// Returns a replica's address.
pub fn address_of(id: NodeId) -> Address {
    Address { host: format!("n{id}"), port: PORT }
}

/// Identifies an in-flight request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    pub id: NodeId,
    pub incarnation: u64,
    pub correlation_id: u64,
}

/// An outgoing message from a replica.
#[derive(Debug)]
pub enum Outgoing {
    Request { to: NodeId, correlation_id: u64, body: RequestBody },
    Response { to: Caller, body: ResponseBody },
}

/// A replica's process and the state that survives its crashes.
pub struct Node {
    pub config: QuorumConfig,
    pub static_voters: VoterSet,
    pub disk: Disk,
    pub quorum: Option<Quorum>,
    /// Number of times the process has started.
    pub incarnation: u64,
    pub applied: Applied,
    pub leadership: Leadership,
    /// Requests awaiting a response.
    pub callers: BTreeMap<Token, Caller>,
    next_token: u64,
    /// Number of effects until the process is killed.
    pub effects_left: Option<u64>,
    /// True if the node simulates an older release with older message versions.
    pub is_old: bool,
    /// The node's clock rate, in thousandths of real time.
    pub clock_rate: i64,
    pub paused_until: i64,
    pub has_stopped: bool,
    pub violation: Option<ContractViolation>,
}

impl Node {
    pub fn new(
        config: QuorumConfig,
        static_voters: VoterSet,
        violation: Option<ContractViolation>,
    ) -> Self {
        Self {
            config,
            static_voters,
            disk: Disk::default(),
            quorum: None,
            incarnation: 0,
            applied: Applied::default(),
            leadership: Leadership::default(),
            callers: BTreeMap::new(),
            next_token: 0,
            effects_left: None,
            is_old: false,
            clock_rate: 1000,
            paused_until: 0,
            has_stopped: false,
            violation,
        }
    }

    pub fn key(&self) -> ReplicaKey {
        self.config.replica
    }

    /// Returns the time on the node's own clock.
    pub fn local_time(&self, now: i64) -> MonotonicMillis {
        MonotonicMillis(1_000_000_000 + now * self.clock_rate / 1000)
    }

    /// Returns the simulated time at which the node's clock reads `local`.
    pub fn world_time(&self, local: MonotonicMillis) -> i64 {
        let elapsed = local.millis_since(MonotonicMillis(1_000_000_000));
        if elapsed > i64::MAX / 2000 {
            i64::MAX
        } else {
            (elapsed * 1000 + self.clock_rate - 1) / self.clock_rate
        }
    }

    /// Starts the process from its disk.
    pub fn start(&mut self, now: i64, rng: &SimRng) -> Vec<Effect> {
        let index = self.disk.index(self.static_voters.clone());
        let election = self
            .disk
            .quorum_state
            .as_deref()
            .map(|text| ElectionState::read(text).expect("Kafka's format"));
        self.applied =
            self.disk.newest_snapshot().map_or(Applied::default(), |(_, bytes)| read_state(bytes));
        self.incarnation += 1;
        self.leadership = Leadership::default();
        self.has_stopped = false;
        let (quorum, effects) = Quorum::start(
            self.config.clone(),
            index,
            election,
            rng.below(u64::MAX),
            self.local_time(now),
        );
        self.quorum = Some(quorum);
        effects
    }

    /// Crashes the process.
    pub fn crash(&mut self, rng: &SimRng) {
        self.quorum = None;
        self.effects_left = None;
        self.disk.crash(rng);
    }

    /// Registers a request's caller and returns its token.
    pub fn token(&mut self, caller: Caller) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        self.callers.insert(token, caller);
        token
    }

    /// Executes one effect.
    pub fn execute(
        &mut self,
        effect: Effect,
        history: &mut History,
    ) -> Result<Option<Outgoing>, String> {
        let is_broken = |violation| self.violation == Some(violation);
        match effect {
            Effect::WriteQuorumState(_) if is_broken(ContractViolation::KeepsNoVote) => {}
            Effect::WriteQuorumState(text) => self.disk.quorum_state = Some(text),
            Effect::Append(batches) => self.disk.append(&batches),
            Effect::Truncate(offset) => self.disk.truncate(offset),
            Effect::Flush if is_broken(ContractViolation::NeverSyncs) => {}
            Effect::Flush => self.disk.flush(),
            Effect::Commit(end) => self.apply(end, history)?,
            Effect::LeaderChange(leadership) => self.leadership = leadership,
            Effect::Send { correlation_id, to, request } => {
                let host = to.address.host.strip_prefix('n').and_then(|id| id.parse().ok());
                let to = host.expect("a simulated address");
                return Ok(Some(Outgoing::Request { to, correlation_id, body: request }));
            }
            Effect::Respond { token, mut response, payload } => {
                if let Some(payload) = payload {
                    Payload::attach(&mut response, Records::Bytes(self.read(payload)));
                }
                let caller = self.callers.remove(&token).expect("one response to each request");
                return Ok(Some(Outgoing::Response { to: caller, body: response }));
            }
            Effect::WriteSnapshot { position, bytes, .. } => {
                self.disk.write_snapshot(position, &bytes)
            }
            Effect::InstallSnapshot(id) => {
                self.disk.install_snapshot(id);
                let (_, snapshot) =
                    self.disk.newest_snapshot().expect("the snapshot was installed");
                let state = read_state(snapshot);
                if state.end < self.applied.end {
                    return Err(format!("{} loses applied records by a snapshot", self.key()));
                }
                self.applied = state;
                history.commit(self.key(), state)?;
            }
            Effect::Stopped => self.has_stopped = true,
            Effect::Fail(error) => return Err(error.to_string()),
        }
        Ok(None)
    }

    fn read(&self, payload: Payload) -> Bytes {
        match payload {
            Payload::Log { offset, bytes_max } => self.disk.read(offset, bytes_max as usize),
            Payload::Snapshot { id, position, bytes } => {
                self.disk.read_snapshot(id, position as usize, bytes as usize)
            }
        }
    }

    fn apply(&mut self, end: i64, history: &mut History) -> Result<(), String> {
        if end < self.applied.end {
            return Err(format!("high watermark of {} goes back to {end}", self.key()));
        }
        for batch in self.disk.batches_from(self.applied.end) {
            if batch.end > end {
                break;
            }
            self.applied = self.applied.after(batch.end, &batch.bytes);
            history.commit(self.config.replica, self.applied)?;
        }
        if self.applied.end < end {
            return Err(format!(
                "{} has no batch that ends at its high watermark {end}",
                self.key()
            ));
        }
        let quorum = self.quorum.as_ref();
        match quorum.filter(|quorum| quorum.role() == Role::Leader) {
            Some(quorum) => history.leader_commits(quorum.epoch(), end),
            None => Ok(()),
        }
    }

    /// Builds a batch to append, if this node is the active controller.
    pub fn batch(&self, now: i64, value: u64) -> Option<Event> {
        let position = self.quorum.as_ref()?.append_position()?;
        let options = BatchOptions {
            base_offset: position.offset,
            partition_leader_epoch: position.epoch.0,
            ..BatchOptions::default()
        };
        let mut batch = BatchBuilder::new(options);
        for record in 0..=value % 3 {
            let value = (value + record).to_be_bytes();
            batch.append(now, None, Some(&value), &[]).expect("a small record");
        }
        Some(Event::Append(batch.build().expect("a small batch").freeze()))
    }

    /// Writes a snapshot of the applied state and returns the event that reports it.
    pub fn write_snapshot(&mut self) -> Option<Event> {
        let quorum = self.quorum.as_ref()?;
        let end = self.applied.end;
        let log = quorum.log();
        let is_new = self.disk.newest_snapshot().is_none_or(|(id, _)| id.offset < end);
        let contained = self.disk.batches_from(log.start()).iter();
        let last = contained.take_while(|batch| batch.end <= end).last();
        let epoch = last.filter(|_| is_new && end > 0)?.epoch;
        let id = LogPosition { epoch, offset: end };
        let voters = log.voters_before(end);
        let bytes = snapshot(log.kraft_version_before(end), voters, self.applied);
        self.disk.add_snapshot(id, bytes.clone());
        Some(Event::SnapshotWritten { id, bytes: bytes.len() as u64 })
    }
}

/// Builds a snapshot file with the quorum's control records followed by the state machine's state.
pub fn snapshot(kraft_version: i16, voters: Option<&VoterSet>, state: Applied) -> Bytes {
    let header = SnapshotHeaderRecord::default().encode_to_bytes(0).expect("version 0");
    let version =
        KRaftVersionRecord { k_raft_version: kraft_version, ..KRaftVersionRecord::default() };
    let version = version.encode_to_bytes(0).expect("version 0");
    let voters = voters.map(|voters| voters.to_record().encode_to_bytes(0).expect("version 0"));
    let mut records: Vec<(ControlType, &[u8])> =
        vec![(ControlType::SnapshotHeader, &header), (ControlType::KRaftVersion, &version)];
    records.extend(voters.iter().map(|voters| (ControlType::KRaftVoters, voters.as_ref())));
    let mut file = control_batch(BatchOptions::default(), 0, &records).expect("small records");
    let mut tail = BytesMut::new();
    tail.extend_from_slice(&state.end.to_be_bytes());
    tail.extend_from_slice(&state.digest.to_be_bytes());
    file.extend_from_slice(&tail);
    file.freeze()
}

fn read_state(snapshot: &Bytes) -> Applied {
    let first = BatchView::first(snapshot).expect("a whole batch").bytes().len();
    let number = |at: usize| snapshot[at..at + 8].try_into().expect("eight bytes");
    Applied {
        end: i64::from_be_bytes(number(first)),
        digest: u64::from_be_bytes(number(first + 8)),
    }
}

/// Returns the configuration of a simulated replica.
pub fn config(replica: ReplicaKey, is_controller: bool) -> QuorumConfig {
    QuorumConfig {
        cluster_id: "simulated".to_owned(),
        replica,
        listener: LISTENER.to_owned(),
        endpoints: if is_controller {
            Endpoints::one(LISTENER, address_of(replica.id))
        } else {
            Endpoints::default()
        },
        kraft_versions: VersionRange { min: 0, max: 1 },
        is_controller,
        auto_join: false,
        bootstrap_servers: Vec::new(),
        timeouts: ottla_raft::Timeouts::default(),
    }
}
