//! The state of the simulated cluster and the faults that change it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ottla_clock::Random;
use ottla_clock::SeededRandom;
use ottla_wire::Uuid;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::broker::TOPIC_ID;
use crate::fetch::Session;
use crate::group::Group;
use crate::partition::Partition;
use crate::share_group::ShareGroup;
use crate::transaction::Transaction;

pub const TOPIC: &str = "t";

/// Sleeps in virtual time.
pub async fn advance_time(time: Duration) {
    tokio::time::sleep_until(Instant::now() + time).await;
}

/// Runs a future in virtual time, on one thread.
pub fn in_virtual_time<Run: Future>(run: Run) -> Run::Output {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime");
    runtime.block_on(run)
}

/// A seeded source of random choices.
#[derive(Clone)]
pub struct SimRng(pub Arc<SeededRandom>);

impl SimRng {
    pub fn new(seed: u64) -> SimRng {
        SimRng(Arc::new(SeededRandom::new(seed)))
    }

    pub fn below(&self, bound: u64) -> u64 {
        self.0.below(bound.max(1))
    }

    pub fn between(&self, low: u64, high: u64) -> u64 {
        low + self.below(high - low + 1)
    }

    pub fn chance_per_mille(&self, per_mille: u64) -> bool {
        self.below(1000) < per_mille
    }

    pub fn millis(&self, low: u64, high: u64) -> Duration {
        Duration::from_millis(self.between(low, high))
    }

    pub fn pick<T: Copy>(&self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u64) as usize]
    }
}

/// Frequency of each fault, per thousand.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultRates {
    /// A batch is rejected with a retriable error.
    pub retriable_error: u64,
    /// A batch is rejected with a non-retriable error.
    pub fatal_error: u64,
    /// A batch is appended, but the response reports a failure.
    pub lost_acknowledgement: u64,
    /// A batch with the correct sequence number is rejected with a sequence error.
    pub sequence_error: u64,
    /// The connection is lost, before or after its request was served.
    pub connection_loss: u64,
    /// A request or its response is delayed.
    pub delay: u64,
    /// The connection stops responding.
    pub hang: u64,
    /// A connection is refused, or never accepted.
    pub connect_failure: u64,
    /// Requests are served even though the client has closed the connection.
    pub serves_closed_connections: bool,
    /// The response has a throttle time.
    pub throttle: u64,
}

impl FaultRates {
    /// Picks random rates for the faults that affect consumers.
    pub fn for_consumers(rng: &SimRng) -> FaultRates {
        let rate = |high: u64| if rng.chance_per_mille(500) { rng.below(high) } else { 0 };
        FaultRates {
            retriable_error: rate(200),
            connection_loss: rate(60),
            delay: rate(300),
            hang: rate(10),
            connect_failure: rate(200),
            serves_closed_connections: rng.chance_per_mille(500),
            ..FaultRates::default()
        }
    }
}

/// The kind of data or state loss to inject in addition to crashes and elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataLoss {
    /// Elections truncate logs.
    UncleanElections,
    /// Elections truncate logs, and brokers forget producers.
    ForgottenProducers,
    /// Retention advances log start offsets.
    Retention,
}

/// Outcome of a connection attempt.
pub enum ConnectOutcome {
    Accept(i32),
    Refuse,
    Ignore,
}

pub struct Node {
    pub is_up: bool,
    /// The node accepts connections, but does not respond. It is fenced unless it is also up.
    pub is_hung: bool,
    /// Number of crashes.
    pub crashes: watch::Sender<u64>,
}

impl Node {
    pub fn is_fenced(&self) -> bool {
        self.is_hung && !self.is_up
    }

    pub fn resume(&mut self) {
        self.is_up = true;
        self.is_hung = false;
    }
}

pub struct ClusterState {
    pub nodes: BTreeMap<i32, Node>,
    pub partitions: Vec<Partition>,
    pub faults: FaultRates,
    pub next_producer_id: i64,
    /// Larger batches are rejected.
    pub batch_bytes_max: usize,
    /// Newest version of Produce and Fetch.
    pub max_version: i16,
    pub coordinator: i32,
    pub group: Group,
    pub share_group: ShareGroup,
    pub transaction: Transaction,
    /// Whether the group uses the consumer protocol.
    pub uses_consumer_protocol: bool,
    pub sessions: HashMap<(i32, i32), Session>,
    pub next_session: i32,
    pub max_delay: Duration,
    pub violations: Vec<String>,
    /// Brokers return empty metadata, as a real broker may during startup.
    pub has_no_metadata: bool,
    /// Brokers return ListOffsets responses without partitions.
    pub omits_offsets: bool,
    /// Brokers whose metadata does not contain the topic yet.
    pub stale_brokers: BTreeSet<i32>,
    /// A healthy node that is missing from the metadata of the other brokers.
    pub unlisted_node: Option<i32>,
    /// The node that accepts all connections, whatever their address.
    pub catch_all_node: Option<i32>,
    /// The topic ID in the metadata.
    pub topic_id: Uuid,
    /// How long a quota throttles a connection after each Produce request.
    pub produce_throttle: Duration,
}

pub struct SimulatedCluster {
    pub rng: SimRng,
    pub state: Mutex<ClusterState>,
}

impl SimulatedCluster {
    pub fn new(rng: SimRng, nodes: i32, partitions: usize, faults: FaultRates) -> SimulatedCluster {
        let node = || Node { is_up: true, is_hung: false, crashes: watch::channel(0).0 };
        let state = ClusterState {
            nodes: (1..=nodes).map(|id| (id, node())).collect(),
            partitions: (0..partitions).map(|_| Partition::default()).collect(),
            faults,
            next_producer_id: 1000,
            batch_bytes_max: rng.pick(&[1 << 20, 1 << 20, 250]),
            max_version: rng.between(9, 13) as i16,
            coordinator: 1,
            group: Group::default(),
            share_group: ShareGroup::default(),
            transaction: Transaction::default(),
            uses_consumer_protocol: false,
            sessions: HashMap::new(),
            next_session: 0,
            max_delay: rng.millis(1, 2000),
            violations: Vec::new(),
            has_no_metadata: false,
            omits_offsets: false,
            stale_brokers: BTreeSet::new(),
            unlisted_node: None,
            catch_all_node: None,
            topic_id: TOPIC_ID,
            produce_throttle: Duration::ZERO,
        };
        let simulated = SimulatedCluster { rng, state: Mutex::new(state) };
        simulated.elect();
        simulated
    }

    pub fn connect(&self, address: &str) -> (Duration, ConnectOutcome) {
        let state = self.state.lock();
        let digits = address.trim_start_matches('n').split(':').next();
        let node: i32 = digits.and_then(|id| id.parse().ok()).expect("an advertised address");
        let accepts = state.nodes.get(&node).is_some_and(|node| node.is_up || node.is_hung);
        let delay = self.rng.millis(0, 3);
        let result = if accepts && !self.rng.chance_per_mille(state.faults.connect_failure) {
            ConnectOutcome::Accept(state.catch_all_node.unwrap_or(node))
        } else if self.rng.chance_per_mille(800) {
            ConnectOutcome::Refuse
        } else {
            ConnectOutcome::Ignore
        };
        (delay, result)
    }

    /// Elects a leader for each partition without one, if a node is up.
    pub fn elect(&self) {
        let mut state = self.state.lock();
        let up: Vec<i32> =
            state.nodes.iter().filter(|(_, node)| node.is_up).map(|(id, _)| *id).collect();
        if !up.is_empty() && (!up.contains(&state.coordinator) || self.rng.chance_per_mille(100)) {
            state.coordinator = self.rng.pick(&up);
        }
        for partition in &mut state.partitions {
            if !up.is_empty() && partition.leader.is_none_or(|leader| !up.contains(&leader)) {
                partition.leader = Some(self.rng.pick(&up));
                partition.leader_epoch += 1;
                // A leader has every record, even after it loses leadership.
                let leader = partition.leader;
                partition.stale_replica.take_if(|(node, _)| Some(*node) == leader);
            }
        }
    }

    /// Appends a few records to a random partition.
    pub fn append_records(&self) {
        let mut state = self.state.lock();
        let at = self.rng.below(state.partitions.len() as u64) as usize;
        state.partitions[at].append_records(self.rng.between(1, 8) as usize);
    }

    /// Injects faults until the future is dropped.
    pub async fn inject_faults(&self, fault_interval: Duration, kind: DataLoss) {
        loop {
            advance_time(self.rng.millis(1, fault_interval.as_millis() as u64)).await;
            self.inject_fault(kind);
        }
    }

    fn inject_fault(&self, kind: DataLoss) {
        let rng = &self.rng;
        let node = rng.between(1, self.state.lock().nodes.len() as u64) as i32;
        let mut state = self.state.lock();
        let at = rng.below(state.partitions.len() as u64) as usize;
        match rng.below(10) {
            0..=1 => {
                if let Some(node) = state.nodes.get_mut(&node) {
                    node.is_up = false;
                    node.is_hung = rng.chance_per_mille(300);
                    if !node.is_hung {
                        node.crashes.send_modify(|count| *count += 1);
                    }
                }
            }
            2..=4 => state.nodes.values_mut().for_each(Node::resume),
            5 => state.partitions[at].leader = None,
            6 if kind == DataLoss::Retention => {
                let partition = &mut state.partitions[at];
                partition.log_start =
                    rng.between(partition.log_start as u64, partition.next_offset() as u64) as i64;
            }
            6 => {
                let partition = &mut state.partitions[at];
                partition.leader = None;
                partition.truncate(rng.below(3) as usize);
            }
            7 if kind == DataLoss::ForgottenProducers => state.partitions[at].forget_producers(),
            7 | 8 if kind == DataLoss::Retention => {
                let to = rng.chance_per_mille(700).then_some(node);
                state.partitions[at].move_read_replica(to, rng.chance_per_mille(300));
            }
            _ => {
                drop(state);
                self.elect();
            }
        }
    }

    /// Stops all faults. Also removes the read replicas, so that consumers must fall back to the
    /// leaders.
    pub fn recover(&self) {
        let mut state = self.state.lock();
        state.faults = FaultRates::default();
        state.max_delay = Duration::from_millis(1);
        state.batch_bytes_max = 1 << 20;
        state.nodes.values_mut().for_each(|node| {
            node.resume();
            // Closes connections that have stopped responding.
            node.crashes.send_modify(|count| *count += 1);
        });
        for partition in &mut state.partitions {
            partition.move_read_replica(None, self.rng.chance_per_mille(300));
        }
        drop(state);
        self.elect();
    }
}
