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
    Address, Endpoints, QuorumConfig, ReplicaKey, SendError, Timeouts, VersionRange, VoterSet,
};
use ottla_sim::SimRng;
use ottla_supervision::JobMonitor;
use ottla_wire::messages::{RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, Uuid};
use ottla_world::disk::replace_file;
use ottla_world::memory::{ManualClock, MemoryDisk, SeededRandom};
use ottla_world::{Clock as _, Disk, SteadyClock};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};

use super::history::History;
use super::requests::{VersionedRequest, request};
use crate::controller::bootstrap::{self, FIRST_SNAPSHOT, Voter};
use crate::metadata_log::DIRECTORY as METADATA_LOG;
use crate::quorum::inbox::{ControllerRequest, Message, QuorumRequest};
use crate::quorum::replica::{QuorumChannels, Replica, ReplicaParts};
use crate::quorum::requests::{RaftTransport, ResponseCallback};
use crate::quorum::state::QuorumState;

pub const CLUSTER_ID: &str = "simulated";
const LISTENER: &str = "CONTROLLER";
const PORT: u16 = 9093;
const START_MS: i64 = 1_700_000_000_000;

/// Requests that a replica has sent and the network has not picked up yet.
#[derive(Default)]
struct Outbox(Mutex<Vec<(NodeId, RequestBody, ResponseCallback)>>);

impl RaftTransport for Outbox {
    fn send(&self, to: &Address, request: RequestBody, on_response: ResponseCallback) {
        let id = to.host.strip_prefix('n').and_then(|id| id.parse().ok());
        self.0.lock().push((id.expect("a simulated host"), request, on_response));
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
    channels: QuorumChannels,
    outbox: Arc<Outbox>,
    /// Received requests that still await a response.
    received: Vec<(NodeId, oneshot::Receiver<ResponseBody>, ResponseCallback)>,
    /// ID of the current timer. Each iteration sets a new timer and invalidates the previous one.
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
        on_response: ResponseCallback,
    },
    Response {
        on_response: ResponseCallback,
        outcome: Result<ResponseBody, SendError>,
    },
    Start(NodeId),
}

/// All simulated hosts.
pub struct Hosts {
    hosts: BTreeMap<NodeId, Host>,
    clock: Arc<ManualClock>,
    scheduled_events: BTreeMap<(i64, u64), SimEvent>,
    count: u64,
    /// Sender and receiver pairs whose messages are dropped.
    cut: BTreeSet<(NodeId, NodeId)>,
    delay_max_ms: u64,
    history: History,
}

impl Hosts {
    /// Formats the voters and schedules them to start at staggered times.
    pub fn new(rng: &SimRng, count: i32) -> Self {
        let clock = Arc::new(ManualClock::new(START_MS));
        let ids: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let voters: Vec<Voter> = ids.iter().map(|id| voter(*id)).collect();
        let snapshot = bootstrap::voters(1, &voters, LISTENER, START_MS).expect("short names");
        let host = |id: &NodeId| {
            let disk = MemoryDisk::new(rng.below(u64::MAX));
            let log = Path::new("/data").join(METADATA_LOG);
            disk.create_dir_all(&log).expect("a directory");
            replace_file(&disk, &log.join(FIRST_SNAPSHOT), &snapshot).expect("written");
            for directory in ["/data", "/"] {
                disk.sync_dir(Path::new(directory)).expect("synced");
            }
            let parts = Arc::new(parts(*id, &disk, &clock, rng));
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
            hosts.schedule(rng.between(0, 1000), SimEvent::Start(id));
        }
        hosts
    }

    /// Returns the milliseconds since the simulation started.
    pub fn now(&self) -> i64 {
        self.clock.now_ms() - START_MS
    }

    /// Returns the shared clock.
    pub fn clock(&self) -> Arc<ManualClock> {
        Arc::clone(&self.clock)
    }

    /// Advances time and processes the events that become due.
    pub fn advance(&mut self, duration_ms: i64, rng: &SimRng) {
        let end = self.now() + duration_ms;
        while let Some(entry) =
            self.scheduled_events.first_entry().filter(|entry| entry.key().0 <= end)
        {
            let ((at, _), sim_event) = entry.remove_entry();
            self.advance_to(at);
            self.handle_event(sim_event, rng);
        }
        self.advance_to(end);
    }

    /// Returns the controllers that believe they are active.
    pub fn active(&self) -> impl Iterator<Item = NodeId> + '_ {
        let is_active = |id: NodeId, process: &Process| {
            let state = process.channels.state.borrow();
            state.controller.as_ref().is_some_and(|controller| controller.id == id)
        };
        let running =
            self.hosts.iter().filter_map(|(id, host)| Some((*id, host.process.as_ref()?)));
        running.filter(move |(id, process)| is_active(*id, process)).map(|(id, _)| id)
    }

    /// Sends a request to a controller.
    pub fn send_request(
        &mut self,
        id: NodeId,
        versioned: VersionedRequest,
        rng: &SimRng,
    ) -> oneshot::Receiver<Result<Response, ErrorCode>> {
        let (responder, response) = oneshot::channel();
        if let Some(process) = &self.hosts[&id].process {
            let request = ControllerRequest { request: request(versioned, rng), responder };
            process.channels.inbox.send_request(request).expect("the queue has space");
            self.schedule(0, SimEvent::Wake(id));
        }
        response
    }

    /// Injects a random fault.
    pub fn inject_fault(&mut self, rng: &SimRng) {
        let ids: Vec<NodeId> = self.hosts.keys().copied().collect();
        let id = rng.pick(&ids);
        let other = rng.pick(&ids);
        match rng.below(8) {
            0 | 1 => self.crash(id, rng.one_in(2), rng),
            2 => {
                // Stop during a write or between writes.
                self.hosts[&id].disk.stop_after(rng.below(30));
            }
            3 => drop(self.cut.insert((id, other))),
            4 => self.cut.extend(ids.iter().flat_map(|other| [(id, *other), (*other, id)])),
            5 => self.cut.clear(),
            6 => self.delay_max_ms = rng.pick(&[1, 10, 100, 700]),
            _ => {
                if let Some(process) = &self.hosts[&id].process {
                    process.channels.inbox.stop();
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
    pub fn heal(&mut self, rng: &SimRng) {
        self.reconnect();
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            if self.hosts[&id].disk.is_stopped() || rng.one_in(5) {
                self.crash(id, true, rng);
            }
            self.hosts[&id].disk.stop_after(u64::MAX);
            self.start(id, rng);
        }
    }

    /// Returns a node's committed metadata, unless the node is down.
    pub fn image(&self, id: NodeId) -> Option<Arc<MetadataImage>> {
        let process = self.hosts.get(&id)?.process.as_ref()?;
        Some(process.channels.image.load_full())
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
        let image = |process: &Process| process.channels.image.load_full();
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
                let controller = process.channels.state.borrow().controller.clone();
                let at = process.channels.image.load().provenance;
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

    fn handle_event(&mut self, sim_event: SimEvent, rng: &SimRng) {
        match sim_event {
            SimEvent::Wake(id) => self.run_once(id, rng),
            SimEvent::Timer(id, number) => {
                let process = self.hosts.get(&id).and_then(|host| host.process.as_ref());
                if process.is_some_and(|process| process.timer == number) {
                    self.run_once(id, rng);
                }
            }
            SimEvent::Start(id) => self.start(id, rng),
            SimEvent::Response { on_response, outcome } => on_response(outcome),
            SimEvent::Request { from, to, request, on_response } => {
                let Some(process) = self.hosts.get_mut(&to).and_then(|host| host.process.as_mut())
                else {
                    let outcome = Err(SendError::ConnectionRefused);
                    self.schedule(0, SimEvent::Response { on_response, outcome });
                    return self.schedule(0, SimEvent::Wake(from));
                };
                let (result, response) = oneshot::channel();
                let version = *request.api_key().versions().end();
                let listener = LISTENER.to_owned();
                let request = QuorumRequest { body: request, version, listener, responder: result };
                let _ = process.channels.inbox.send(Message::Request(request));
                process.received.push((from, response, on_response));
                self.run_once(to, rng);
            }
        }
    }

    fn start(&mut self, id: NodeId, rng: &SimRng) {
        let host = self.hosts.get_mut(&id).expect("a known host");
        if host.process.is_some() {
            return;
        }
        let outbox = Arc::<Outbox>::default();
        let channels = QuorumChannels {
            inbox: Arc::default(),
            state: Arc::new(watch::channel(QuorumState::default()).0),
            image: Arc::new(ArcSwap::from_pointee(MetadataImage::empty())),
            transport: Arc::clone(&outbox) as _,
        };
        let opened = host.parts.open_log();
        let loaded =
            opened.and_then(|opened| Replica::load(&host.parts, channels.clone(), opened, 0));
        let (mut replica, first) = match loaded {
            Ok(loaded) => loaded,
            Err(error) if host.disk.is_stopped() => {
                println!("node {id} does not start: {error}");
                return self.crash(id, true, rng);
            }
            Err(error) => panic!("node {id} can no longer start: {error}"),
        };
        let started = replica.join(first);
        host.process = Some(Process { replica, channels, outbox, received: Vec::new(), timer: 0 });
        match started {
            Ok(()) => self.dispatch_output(id, rng),
            Err(error) => self.failed(id, &error, rng),
        }
    }

    fn run_once(&mut self, id: NodeId, rng: &SimRng) {
        let Some(process) = self.hosts.get_mut(&id).and_then(|host| host.process.as_mut()) else {
            return;
        };
        let wakeup = process.channels.inbox.take();
        match process.replica.run_once(wakeup) {
            Ok(()) if process.replica.has_stopped() => {
                self.crash(id, false, rng);
            }
            Ok(()) => self.dispatch_output(id, rng),
            Err(error) => self.failed(id, &error, rng),
        }
    }

    fn failed(&mut self, id: NodeId, error: &dyn std::fmt::Display, rng: &SimRng) {
        assert!(self.hosts[&id].disk.is_stopped(), "node {id} failed: {error}");
        self.crash(id, true, rng);
    }

    /// Sends the replica's outgoing messages and schedules its next wakeup.
    fn dispatch_output(&mut self, id: NodeId, rng: &SimRng) {
        let process = self.hosts.get_mut(&id).and_then(|host| host.process.as_mut());
        let Some(process) = process else { return };
        self.history.record(id, &process.channels.image.load());
        let sent = std::mem::take(&mut *process.outbox.0.lock());
        let mut responses = Vec::new();
        for (from, mut response, on_response) in std::mem::take(&mut process.received) {
            match response.try_recv() {
                Err(oneshot::error::TryRecvError::Empty) => {
                    process.received.push((from, response, on_response));
                }
                other => {
                    responses.push((from, on_response, other.map_err(|_| SendError::Disconnected)));
                }
            }
        }
        let sleep = i64::try_from(process.replica.sleep_duration().as_millis()).unwrap_or(i64::MAX);
        process.timer = self.count + 1;
        self.schedule(sleep.max(1), SimEvent::Timer(id, self.count + 1));
        for (to, request, on_response) in sent {
            if self.cut.contains(&(id, to)) {
                self.drop_message(id, on_response);
                continue;
            }
            let delay_ms = self.delay_ms(rng);
            self.schedule(delay_ms, SimEvent::Request { from: id, to, request, on_response });
        }
        for (to, on_response, outcome) in responses {
            if self.cut.contains(&(id, to)) {
                self.drop_message(to, on_response);
                continue;
            }
            let delay_ms = self.delay_ms(rng);
            self.schedule(delay_ms, SimEvent::Response { on_response, outcome });
            self.schedule(delay_ms, SimEvent::Wake(to));
        }
    }

    /// Drops a message, so that the request times out at its sender.
    fn drop_message(&mut self, sender: NodeId, on_response: ResponseCallback) {
        let outcome = Err(SendError::Disconnected);
        let request_timeout_ms = Timeouts::default().request_ms;
        self.schedule(request_timeout_ms, SimEvent::Response { on_response, outcome });
        self.schedule(request_timeout_ms, SimEvent::Wake(sender));
    }

    /// Kills a process or cuts its host's power, and schedules a restart.
    fn crash(&mut self, id: NodeId, loses_power: bool, rng: &SimRng) {
        let host = self.hosts.get_mut(&id).expect("a known host");
        let process = host.process.take();
        if loses_power {
            host.disk.crash()
        } else {
            host.disk.kill()
        }
        for (to, _, on_response) in process.into_iter().flat_map(|process| process.received) {
            self.schedule(
                0,
                SimEvent::Response { on_response, outcome: Err(SendError::Disconnected) },
            );
            self.schedule(0, SimEvent::Wake(to));
        }
        self.schedule(rng.between(0, 4000), SimEvent::Start(id));
    }

    fn delay_ms(&self, rng: &SimRng) -> i64 {
        i64::try_from(rng.below(self.delay_max_ms + 1)).unwrap_or(0)
    }
}

fn voter(id: NodeId) -> Voter {
    Voter { id, directory: directory(id), host: format!("n{id}"), port: PORT }
}

fn directory(id: NodeId) -> Uuid {
    Uuid::from_halves(5, id.0.unsigned_abs().into())
}

fn parts(id: NodeId, disk: &MemoryDisk, clock: &Arc<ManualClock>, rng: &SimRng) -> ReplicaParts {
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
        is_standalone: false,
        controller: Some(Settings::new(CLUSTER_ID, id, config)),
        monotonic: SteadyClock::new(Arc::clone(&clock)),
        jobs: JobMonitor::new(Arc::clone(&clock)),
        clock,
        random: Arc::new(SeededRandom::new(rng.below(u64::MAX))),
    }
}
