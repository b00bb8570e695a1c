//! Simulated hosts that each run a metadata replica, with the network between them and a shared
//! clock.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_controller::{Response, Settings};
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::properties::parse;
use ottla_raft::{
    Address, Endpoints, QuorumConfig, ReplicaKey, SendFailure, Timeouts, VersionRange, VoterSet,
};
use ottla_sim::Dice;
use ottla_supervision::JobMonitor;
use ottla_wire::messages::{RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, Uuid};
use ottla_world::disk::replace_file;
use ottla_world::memory::{ManualClock, MemoryDisk, SeededRandom};
use ottla_world::{Clock as _, Disk, SteadyClock};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::asked::{Asked, request};
use super::history::History;
use crate::controller::bootstrap::{self, FIRST_SNAPSHOT, Voter};
use crate::metadata_log::DIRECTORY as METADATA_LOG;
use crate::quorum::inbox::{ControllerRequest, Message, QuorumRequest};
use crate::quorum::replica::{QuorumChannels, Replica, ReplicaParts};
use crate::quorum::requests::{Messenger, ResponseCallback};
use crate::quorum::state::QuorumState;

pub const CLUSTER_ID: &str = "simulated";
const LISTENER: &str = "CONTROLLER";
const PORT: u16 = 9093;
const BEGIN_MS: i64 = 1_700_000_000_000;

/// Requests that a replica has sent and the network has not picked up yet.
#[derive(Default)]
struct Outbox(Mutex<Vec<(NodeId, RequestBody, ResponseCallback)>>);

impl Messenger for Outbox {
    fn send(&self, to: &Address, request: RequestBody, answered: ResponseCallback) {
        let id = to.host.strip_prefix('n').and_then(|id| id.parse().ok());
        self.0.lock().push((id.expect("a host of the model"), request, answered));
    }
}

/// A simulated host.
struct Host {
    disk: MemoryDisk,
    parts: Arc<ReplicaParts>,
    process: Option<Process>,
}

struct Process {
    replica: Replica,
    surroundings: QuorumChannels,
    outbox: Arc<Outbox>,
    /// Received requests that still await a response.
    received: Vec<(NodeId, oneshot::Receiver<ResponseBody>, ResponseCallback)>,
    /// ID of the current timer. Each iteration sets a new timer and invalidates the previous timer.
    timer: u64,
}

enum SimEvent {
    Wake(NodeId),
    /// A node's timer fires.
    Timer(NodeId, u64),
    Request {
        from: NodeId,
        to: NodeId,
        request: RequestBody,
        answered: ResponseCallback,
    },
    Answer {
        answered: ResponseCallback,
        outcome: Result<ResponseBody, SendFailure>,
    },
    Start(NodeId),
}

/// All simulated hosts.
pub struct Hosts {
    hosts: BTreeMap<NodeId, Host>,
    clock: Arc<ManualClock>,
    scheduled_events: BTreeMap<(i64, u64), SimEvent>,
    count: u64,
    /// Pairs of sender and receiver whose messages are lost.
    cut: BTreeSet<(NodeId, NodeId)>,
    delay_max_ms: u64,
    history: History,
}

impl Hosts {
    /// Formats the voters and schedules them to start at staggered times.
    pub fn new(dice: &Dice, count: i32) -> Self {
        let clock = Arc::new(ManualClock::new(BEGIN_MS));
        let ids: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let voters: Vec<Voter> = ids.iter().map(|id| voter(*id)).collect();
        let snapshot = bootstrap::voters(1, &voters, LISTENER, BEGIN_MS).expect("short names");
        let host = |id: &NodeId| {
            let disk = MemoryDisk::new(dice.below(u64::MAX));
            let log = Path::new("/data").join(METADATA_LOG);
            disk.create_dir_all(&log).expect("a directory");
            replace_file(&disk, &log.join(FIRST_SNAPSHOT), &snapshot).expect("written");
            for folder in ["/data", "/"] {
                disk.sync_dir(Path::new(folder)).expect("synced");
            }
            let parts = Arc::new(parts(*id, &disk, &clock, dice));
            (*id, Host { disk, parts, process: None })
        };
        let mut hosts = Self {
            hosts: ids.iter().map(host).collect(),
            clock,
            scheduled_events: BTreeMap::new(),
            count: 0,
            cut: BTreeSet::new(),
            delay_max_ms: 5,
            history: History::default(),
        };
        for id in ids {
            hosts.schedule(dice.between(0, 1000), SimEvent::Start(id));
        }
        hosts
    }

    /// Returns the milliseconds since the simulation started.
    pub fn now(&self) -> i64 {
        self.clock.now_ms() - BEGIN_MS
    }

    /// Returns the shared clock.
    pub fn clock(&self) -> Arc<ManualClock> {
        Arc::clone(&self.clock)
    }

    /// Advances time and processes the events that become due.
    pub fn pass(&mut self, duration_ms: i64, dice: &Dice) {
        let end = self.now() + duration_ms;
        while let Some(entry) =
            self.scheduled_events.first_entry().filter(|entry| entry.key().0 <= end)
        {
            let ((at, _), sim_event) = entry.remove_entry();
            self.advance_to(at);
            self.handle_event(sim_event, dice);
        }
        self.advance_to(end);
    }

    /// Returns the controllers that believe they are active.
    pub fn active(&self) -> impl Iterator<Item = NodeId> + '_ {
        let is_active = |id: NodeId, process: &Process| {
            let state = process.surroundings.state.borrow();
            state.controller.as_ref().is_some_and(|controller| controller.id == id)
        };
        let running =
            self.hosts.iter().filter_map(|(id, host)| Some((*id, host.process.as_ref()?)));
        running.filter(move |(id, process)| is_active(*id, process)).map(|(id, _)| id)
    }

    /// Sends a request to a controller.
    pub fn ask(
        &mut self,
        id: NodeId,
        asked: Asked,
        dice: &Dice,
    ) -> oneshot::Receiver<Result<Response, ErrorCode>> {
        let (caller, answer) = oneshot::channel();
        if let Some(process) = &self.hosts[&id].process {
            let request = ControllerRequest { request: request(asked, dice), caller };
            process.surroundings.inbox.ask(request).expect("room");
            self.schedule(0, SimEvent::Wake(id));
        }
        answer
    }

    /// Injects a random fault.
    pub fn fail(&mut self, dice: &Dice) {
        let ids: Vec<NodeId> = self.hosts.keys().copied().collect();
        let id = dice.pick(&ids);
        let other = dice.pick(&ids);
        match dice.below(8) {
            0 | 1 => self.crash(id, dice.one_in(2), dice),
            2 => {
                // Stop during a write or between writes.
                self.hosts[&id].disk.stop_after(dice.below(30));
            }
            3 => drop(self.cut.insert((id, other))),
            4 => self.cut.extend(ids.iter().flat_map(|other| [(id, *other), (*other, id)])),
            5 => self.cut.clear(),
            6 => self.delay_max_ms = dice.pick(&[1, 10, 100, 700]),
            _ => {
                if let Some(process) = &self.hosts[&id].process {
                    process.surroundings.inbox.stop();
                    self.schedule(0, SimEvent::Wake(id));
                }
            }
        }
    }

    /// Heals all network faults.
    pub fn reconnect(&mut self) {
        self.cut.clear();
        self.delay_max_ms = 5;
    }

    /// Heals all faults.
    pub fn heal(&mut self, dice: &Dice) {
        self.reconnect();
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            if self.hosts[&id].disk.is_stopped() || dice.one_in(5) {
                self.crash(id, true, dice);
            }
            self.hosts[&id].disk.stop_after(u64::MAX);
            self.start(id, dice);
        }
    }

    /// Returns a node's committed metadata, unless the node is down.
    pub fn image(&self, id: NodeId) -> Option<Arc<MetadataImage>> {
        let process = self.hosts.get(&id)?.process.as_ref()?;
        Some(process.surroundings.image.load_full())
    }

    /// Returns the IDs of all nodes, running or not.
    pub fn ids(&self) -> Vec<NodeId> {
        self.hosts.keys().copied().collect()
    }

    /// Returns true when all nodes are running and have the same metadata.
    pub fn agree(&self) -> bool {
        let offsets: BTreeSet<i64> =
            self.images().map(|(_, image)| image.provenance.offset).collect();
        offsets.len() == 1 && self.hosts.values().all(|host| host.process.is_some())
    }

    /// Returns the committed metadata of each running node.
    pub fn images(&self) -> impl Iterator<Item = (NodeId, Arc<MetadataImage>)> + '_ {
        let image = |process: &Process| process.surroundings.image.load_full();
        self.hosts.iter().filter_map(move |(id, host)| Some((*id, image(host.process.as_ref()?))))
    }

    /// Returns the latest epoch.
    pub fn epoch(&self) -> LeaderEpoch {
        self.images().map(|(_, image)| image.provenance.epoch).max().unwrap_or(LeaderEpoch(0))
    }

    pub fn describe(&self) -> String {
        let nodes = self.hosts.iter().map(|(id, host)| match &host.process {
            None => format!("node {id} is down"),
            Some(process) => {
                let controller = process.surroundings.state.borrow().controller.clone();
                let at = process.surroundings.image.load().provenance;
                format!("node {id} is at {at:?} and follows {controller:?}")
            }
        });
        nodes.collect::<Vec<_>>().join("; ")
    }

    fn advance_to(&self, at: i64) {
        let passed = u64::try_from(at - self.now()).unwrap_or(0);
        self.clock.advance(Duration::from_millis(passed));
    }

    fn schedule(&mut self, delay_ms: i64, sim_event: SimEvent) {
        self.count += 1;
        self.scheduled_events.insert((self.now() + delay_ms, self.count), sim_event);
    }

    fn handle_event(&mut self, sim_event: SimEvent, dice: &Dice) {
        match sim_event {
            SimEvent::Wake(id) => self.turn(id, dice),
            SimEvent::Timer(id, number) => {
                let process = self.hosts.get(&id).and_then(|host| host.process.as_ref());
                if process.is_some_and(|process| process.timer == number) {
                    self.turn(id, dice);
                }
            }
            SimEvent::Start(id) => self.start(id, dice),
            SimEvent::Answer { answered, outcome } => answered(outcome),
            SimEvent::Request { from, to, request, answered } => {
                let Some(process) = self.hosts.get_mut(&to).and_then(|host| host.process.as_mut())
                else {
                    let outcome = Err(SendFailure::Refused);
                    self.schedule(0, SimEvent::Answer { answered, outcome });
                    return self.schedule(0, SimEvent::Wake(from));
                };
                let (answer, response) = oneshot::channel();
                let version = *request.api_key().versions().end();
                let listener = LISTENER.to_owned();
                let request = QuorumRequest { body: request, version, listener, answer };
                let _ = process.surroundings.inbox.send(Message::Request(request));
                process.received.push((from, response, answered));
                self.turn(to, dice);
            }
        }
    }

    fn start(&mut self, id: NodeId, dice: &Dice) {
        let host = self.hosts.get_mut(&id).expect("a known host");
        if host.process.is_some() {
            return;
        }
        let outbox = Arc::<Outbox>::default();
        let surroundings = QuorumChannels {
            inbox: Arc::default(),
            state: Arc::new(watch::channel(QuorumState::default()).0),
            image: Arc::new(ArcSwap::from_pointee(MetadataImage::empty())),
            messenger: Arc::clone(&outbox) as _,
        };
        let opened = host.parts.open_log();
        let loaded =
            opened.and_then(|opened| Replica::load(&host.parts, surroundings.clone(), opened, 0));
        let (mut replica, first) = match loaded {
            Ok(loaded) => loaded,
            Err(error) if host.disk.is_stopped() => {
                println!("node {id} does not start: {error}");
                return self.crash(id, true, dice);
            }
            Err(error) => panic!("node {id} can't start any more: {error}"),
        };
        let begun = replica.begin(first);
        host.process =
            Some(Process { replica, surroundings, outbox, received: Vec::new(), timer: 0 });
        match begun {
            Ok(()) => self.after_turn(id, dice),
            Err(error) => self.failed(id, &error, dice),
        }
    }

    fn turn(&mut self, id: NodeId, dice: &Dice) {
        let Some(process) = self.hosts.get_mut(&id).and_then(|host| host.process.as_mut()) else {
            return;
        };
        let woken = process.surroundings.inbox.wait(Duration::ZERO);
        match process.replica.turn(woken) {
            Ok(()) if process.replica.has_stopped() => {
                self.crash(id, false, dice);
            }
            Ok(()) => self.after_turn(id, dice),
            Err(error) => self.failed(id, &error, dice),
        }
    }

    fn failed(&mut self, id: NodeId, error: &dyn std::fmt::Display, dice: &Dice) {
        assert!(self.hosts[&id].disk.is_stopped(), "node {id} failed: {error}");
        self.crash(id, true, dice);
    }

    /// Sends the replica's outgoing messages and schedules its next wakeup.
    fn after_turn(&mut self, id: NodeId, dice: &Dice) {
        let process = self.hosts.get_mut(&id).and_then(|host| host.process.as_mut());
        let Some(process) = process else { return };
        self.history.note(id, &process.surroundings.image.load());
        let sent = std::mem::take(&mut *process.outbox.0.lock());
        let mut answers = Vec::new();
        for (from, mut response, answered) in std::mem::take(&mut process.received) {
            match response.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) => {
                    process.received.push((from, response, answered));
                }
                other => {
                    answers.push((from, answered, other.map_err(|_| SendFailure::Disconnected)));
                }
            }
        }
        let sleep = i64::try_from(process.replica.sleep().as_millis()).unwrap_or(i64::MAX);
        process.timer = self.count + 1;
        self.schedule(sleep.max(1), SimEvent::Timer(id, self.count + 1));
        for (to, request, answered) in sent {
            if self.cut.contains(&(id, to)) {
                self.lose(id, answered);
                continue;
            }
            let delay_ms = self.delay_ms(dice);
            self.schedule(delay_ms, SimEvent::Request { from: id, to, request, answered });
        }
        for (to, answered, outcome) in answers {
            if self.cut.contains(&(id, to)) {
                self.lose(to, answered);
                continue;
            }
            let delay_ms = self.delay_ms(dice);
            self.schedule(delay_ms, SimEvent::Answer { answered, outcome });
            self.schedule(delay_ms, SimEvent::Wake(to));
        }
    }

    /// Drops a message, so that the request times out at its sender.
    fn lose(&mut self, sender: NodeId, answered: ResponseCallback) {
        let outcome = Err(SendFailure::Disconnected);
        let request_timeout_ms = Timeouts::default().request_ms;
        self.schedule(request_timeout_ms, SimEvent::Answer { answered, outcome });
        self.schedule(request_timeout_ms, SimEvent::Wake(sender));
    }

    /// Kills a process or cuts its host's power, and schedules a restart.
    fn crash(&mut self, id: NodeId, loses_power: bool, dice: &Dice) {
        let host = self.hosts.get_mut(&id).expect("a known host");
        let process = host.process.take();
        if loses_power {
            host.disk.crash()
        } else {
            host.disk.kill()
        }
        for (to, _, answered) in process.into_iter().flat_map(|process| process.received) {
            self.schedule(
                0,
                SimEvent::Answer { answered, outcome: Err(SendFailure::Disconnected) },
            );
            self.schedule(0, SimEvent::Wake(to));
        }
        self.schedule(dice.between(0, 4000), SimEvent::Start(id));
    }

    fn delay_ms(&self, dice: &Dice) -> i64 {
        i64::try_from(dice.below(self.delay_max_ms + 1)).unwrap_or(0)
    }
}

fn voter(id: NodeId) -> Voter {
    Voter { id, directory: directory(id), host: format!("n{id}"), port: PORT }
}

fn directory(id: NodeId) -> Uuid {
    Uuid::from_halves(5, id.0.unsigned_abs().into())
}

fn parts(id: NodeId, disk: &MemoryDisk, clock: &Arc<ManualClock>, dice: &Dice) -> ReplicaParts {
    let lines = "metadata.log.max.snapshot.interval.ms=0\nlog.dirs=/data\n\
                 metadata.log.max.record.bytes.between.snapshots=4000\nbroker.session.timeout.ms=1500\n";
    let (config, _) = ServerConfig::new(parse(lines)).expect("valid");
    let clock: Arc<dyn ottla_world::Clock> = Arc::clone(clock) as _;
    ReplicaParts {
        disk: Arc::new(disk.clone()),
        directory: Path::new("/data").to_owned(),
        config: config.clone(),
        quorum: QuorumConfig {
            cluster_id: CLUSTER_ID.to_owned(),
            replica: ReplicaKey { id, directory_id: directory(id) },
            listener: LISTENER.to_owned(),
            endpoints: Endpoints::one(LISTENER, Address { host: format!("n{id}"), port: PORT }),
            kraft_versions: VersionRange { min: 0, max: 1 },
            is_controller: true,
            auto_join: false,
            bootstrap_servers: Vec::new(),
            timeouts: Timeouts { append_linger_ms: 0, ..Timeouts::default() },
        },
        static_voters: VoterSet::default(),
        is_by_itself: false,
        controller: Some(Settings::new(CLUSTER_ID, id, config)),
        steady: SteadyClock::new(Arc::clone(&clock)),
        jobs: JobMonitor::new(Arc::clone(&clock)),
        clock,
        random: Arc::new(SeededRandom::new(dice.below(u64::MAX))),
    }
}
