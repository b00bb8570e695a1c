//! Simulated brokers with real partition logs. Each broker follows one node's metadata, replicates
//! from the leaders, and sends ISR changes to the active controller.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::{MetadataImage, PartitionImage};
use ottla_replicas::Partition;
use ottla_replicas::fixture::replication::{SimulatedBroker, apply_response, handle_fetch};
use ottla_sim::SimRng;
use ottla_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use ottla_wire::messages::{CreateTopicsRequest, RequestBody, UnregisterBrokerRequest};
use ottla_world::Clock as _;
use ottla_world::memory::MemoryDisk;

use super::broker_process::BrokerProcess;
use super::hosts::Hosts;
use super::ledger::Ledger;
use super::network::{CONTROLLERS, Message, Network, ProcessId};
use super::requests::VersionedRequest;

const BROKERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
pub const TOPIC: &str = "records";
const PARTITIONS: i32 = 2;

/// Settings for every broker, tuned for the simulation's short faults.
const SETTINGS: [(&str, &str); 1] = [("replica.lag.time.max.ms", "1000")];

/// Maximum time that a process is down or paused.
const IDLE_MS: i64 = 2_500;

/// Interval at which replicas are compared.
const CHECK_MS: i64 = 200;

/// A machine with a broker.
struct Machine {
    broker: SimulatedBroker,
    process: Option<BrokerProcess>,
    starts: u64,
    /// The earliest time at which the process starts or resumes.
    idle_until: i64,
    /// True after a disk replacement, until the controller has unregistered the broker.
    needs_unregistration: bool,
}

/// All brokers, and their clients.
pub struct Brokers {
    machines: BTreeMap<NodeId, Machine>,
    network: Network,
    pub ledger: Ledger,
    /// True while the producer is sending.
    pub is_producing: bool,
    /// The broker that lost records and has not caught up yet.
    recovering: Option<NodeId>,
    /// True while a replaced broker is catching up. Other brokers may crash meanwhile, because they
    /// keep their records.
    is_replacing: bool,
    check_at: i64,
}

impl Brokers {
    pub fn new(hosts: &Hosts, rng: &SimRng) -> Self {
        let settings: BTreeMap<String, String> =
            SETTINGS.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let settings = Arc::new(settings);
        let machine = |id: NodeId| {
            let broker = SimulatedBroker {
                id,
                disk: MemoryDisk::new(rng.below(u64::MAX)),
                clock: hosts.clock(),
                settings: Arc::clone(&settings),
            };
            let machine = Machine {
                broker,
                process: None,
                starts: 0,
                idle_until: 0,
                needs_unregistration: false,
            };
            (id, machine)
        };
        Self {
            machines: BROKERS.into_iter().map(machine).collect(),
            network: Network::default(),
            ledger: Ledger::default(),
            is_producing: true,
            recovering: None,
            is_replacing: false,
            check_at: 0,
        }
    }

    /// Steps every broker and the producer after time has advanced.
    pub fn step(&mut self, hosts: &mut Hosts, rng: &SimRng) {
        let now = hosts.now();
        create_topic(hosts, rng);
        while let Some(message) = self.network.next(now) {
            self.deliver(message, now, rng);
        }
        for id in BROKERS {
            self.run(id, hosts, rng);
        }
        if self.is_producing
            && let Some((process, partition)) = self.pick(now, rng)
        {
            self.ledger.send(process, &partition, rng);
        }
        let running = self.running().map(|process| process.id).collect();
        self.ledger.take_responses(&running);
        if now >= self.check_at {
            self.check_at = now + CHECK_MS;
            self.check();
        }
        if (self.recovering.is_some() || self.is_replacing) && self.are_in_sync(hosts) {
            self.recovering = None;
            self.is_replacing = false;
        }
    }

    /// Injects a fault. No broker crashes while another is recovering lost records, because that
    /// could lose all copies.
    pub fn inject_fault(&mut self, hosts: &Hosts, rng: &SimRng) {
        let id = rng.pick(&BROKERS);
        let now = hosts.now();
        let may_kill = self.recovering.is_none();
        // A stopped disk is about to crash its broker too.
        let has_stopped = self.machines.values().any(|machine| machine.broker.disk.is_stopped());
        let may_lose = may_kill && !has_stopped && self.are_in_sync(hosts);
        let may_replace =
            may_kill && !self.is_replacing && !has_stopped && self.others_lead(hosts, id);
        match rng.below(11) {
            0 | 1 if may_kill => self.kill(id, now, rng),
            // Stop during a write or between writes.
            2 if may_kill => self.machine(id).broker.disk.stop_after(rng.below(20)),
            3 if may_kill => {
                if let Some(process) = &mut self.machine(id).process {
                    process.wants_shutdown = true;
                }
            }
            4 | 5 if may_lose => self.lose_records(id, now, rng),
            6 => self.machine(id).idle_until = now + rng.between(0, IDLE_MS),
            7 if may_replace => self.replace_disk(id, now, rng),
            _ => self.network.inject_fault(&[CONTROLLERS, NodeId(1), NodeId(2), NodeId(3)], rng),
        }
    }

    /// Heals all network faults.
    pub fn reconnect(&mut self) {
        self.network.heal();
    }

    /// Heals all faults.
    pub fn heal(&mut self, hosts: &Hosts, rng: &SimRng) {
        self.reconnect();
        for id in BROKERS {
            if self.machine(id).broker.disk.is_stopped() {
                self.kill(id, hosts.now(), rng);
            }
            let machine = self.machine(id);
            machine.broker.disk.stop_after(u64::MAX);
            machine.idle_until = 0;
        }
    }

    fn machine(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).expect("a known broker")
    }

    /// Returns true when every replica is in sync and has all records.
    pub fn are_equal(&self, hosts: &Hosts) -> bool {
        let is_settled = |index: i32| {
            let partitions = self.running().filter_map(|process| process.partition(index));
            let ends: BTreeSet<_> = partitions
                .filter_map(|partition| partition.log_offsets().ok())
                .flat_map(|offsets| [offsets.high_watermark, offsets.log_end])
                .collect();
            ends.len() == 1
        };
        self.are_in_sync(hosts) && (0..PARTITIONS).all(is_settled)
    }

    /// Checks all replicas against the ledger.
    pub fn check(&mut self) {
        // Cannot use `running`, because the ledger is borrowed mutably.
        for process in self.machines.values().filter_map(|machine| machine.process.as_ref()) {
            for partition in (0..PARTITIONS).filter_map(|index| process.partition(index)) {
                self.ledger.check(process.id, &partition);
            }
        }
    }

    pub fn describe(&self, hosts: &Hosts) -> String {
        let mut lines = vec![format!("{:?}", newest(hosts).map(|image| partitions(&image)))];
        for process in self.running() {
            let logs = (0..PARTITIONS)
                .filter_map(|index| process.partition(index))
                .map(|partition| (partition.leader(), partition.log_offsets()));
            lines.push(format!("{process:?}: {:?}", logs.collect::<Vec<_>>()));
        }
        lines.join("\n")
    }

    fn running(&self) -> impl Iterator<Item = &BrokerProcess> {
        self.machines.values().filter_map(|machine| machine.process.as_ref())
    }

    /// Picks a process that is not paused, and one of its partitions.
    fn pick(&self, now: i64, rng: &SimRng) -> Option<(ProcessId, Arc<Partition>)> {
        let machine = &self.machines[&rng.pick(&BROKERS)];
        let process = machine.process.as_ref().filter(|_| now >= machine.idle_until)?;
        let index = i32::try_from(rng.below(PARTITIONS.unsigned_abs().into())).ok()?;
        Some((process.id, process.partition(index)?))
    }

    /// Returns true when all brokers are running and the latest metadata has their current
    /// incarnations in every ISR.
    fn are_in_sync(&self, hosts: &Hosts) -> bool {
        let Some(image) = newest(hosts) else { return false };
        let partitions = partitions(&image);
        self.are_registered(&image)
            && !partitions.is_empty()
            && partitions.iter().all(|partition| partition.isr.len() == BROKERS.len())
    }

    /// Returns true when all brokers are running and every partition has a leader other than `id`.
    /// Those leaders have every acknowledged record.
    fn others_lead(&self, hosts: &Hosts, id: NodeId) -> bool {
        let Some(image) = newest(hosts) else { return false };
        let partitions = partitions(&image);
        let is_led = |partition: &PartitionImage| partition.has_leader() && partition.leader != id;
        self.are_registered(&image) && !partitions.is_empty() && partitions.iter().all(is_led)
    }

    /// Returns true when all brokers are running and their current incarnations are registered.
    fn are_registered(&self, image: &MetadataImage) -> bool {
        let is_registered = |id: &NodeId| {
            let process = self.machines[id].process.as_ref();
            let epoch = process.and_then(|process| process.epoch);
            epoch.is_some() && image.broker(*id).map(|broker| broker.epoch) == epoch
        };
        BROKERS.iter().all(is_registered)
    }

    fn run(&mut self, id: NodeId, hosts: &mut Hosts, rng: &SimRng) {
        let now = hosts.now();
        let machine = self.machines.get_mut(&id).expect("a known broker");
        if now < machine.idle_until {
            return;
        }
        if machine.broker.disk.is_stopped() {
            return self.kill(id, now, rng);
        }
        if machine.needs_unregistration {
            if is_unregistered(id, hosts, rng) {
                machine.needs_unregistration = false;
                self.recovering = None;
                self.is_replacing = true;
            }
            return;
        }
        let Some(process) = &mut machine.process else {
            let image = metadata_of(id, hosts).filter(|image| image.provenance.offset >= 0);
            let Some(image) = image else { return };
            machine.starts += 1;
            match BrokerProcess::start(&machine.broker, machine.starts, image) {
                Ok(process) => machine.process = Some(process),
                Err(error) => assert!(machine.broker.disk.is_stopped(), "broker {id}: {error}"),
            }
            return;
        };
        if let Some(image) = metadata_of(id, hosts) {
            process.apply_image(&image, hosts.clock().now_ms());
        }
        let can_receive = !self.network.is_cut(CONTROLLERS, id);
        let can_send = !self.network.is_cut(id, CONTROLLERS);
        for request in process.next_requests(now, can_receive) {
            match active_controller(hosts, rng).filter(|_| can_send) {
                Some(controller) => {
                    let response = hosts.send_request(controller, request.request(), rng);
                    process.record_sent(request, response, now);
                }
                None => process.failed(&request),
            }
        }
        if process.may_shut_down {
            let epoch = process.epoch.unwrap_or(BrokerEpoch::NONE);
            process.partitions.shutdown(epoch, hosts.clock().now_ms());
            return self.kill(id, now, rng);
        }
        for index in 0..PARTITIONS {
            let Some((leader, exchange)) = process.fetch(index, now) else { continue };
            self.network.send(id, Message::Fetch { leader, exchange }, now, rng);
        }
    }

    fn deliver(&mut self, message: Message, now: i64, rng: &SimRng) {
        let id = message.receiver();
        let machine = self.machines.get_mut(&id).expect("a known broker");
        if now < machine.idle_until && machine.process.is_some() {
            return self.network.deliver_at(machine.idle_until, message);
        }
        let Some(process) = &mut machine.process else { return };
        let now_ms = machine.broker.clock.now_ms();
        match message {
            Message::Fetch { exchange, .. } => {
                let Some(partition) = process.partition(exchange.partition) else { return };
                let follower = (exchange.follower.0, exchange.epoch);
                let response = handle_fetch(&partition, &exchange.fetch, follower);
                self.network.send(id, Message::Response { exchange, response }, now, rng);
            }
            Message::Response { exchange, response } if exchange.follower == process.id => {
                if let Some((partition, fetch)) = process.fetched(exchange) {
                    apply_response(&partition, &fetch, response, now_ms);
                }
            }
            // A response to a previous incarnation.
            Message::Response { .. } => {}
        }
    }

    /// Kills a process. The page cache survives.
    fn kill(&mut self, id: NodeId, now: i64, rng: &SimRng) {
        let machine = self.machine(id);
        machine.broker.disk.kill();
        machine.process = None;
        machine.idle_until = now + rng.between(0, IDLE_MS);
    }

    /// Cancels scheduled disk faults.
    fn clear_disk_faults(&self) {
        for machine in self.machines.values() {
            machine.broker.disk.stop_after(u64::MAX);
        }
    }

    /// Kills a broker, unregisters it, and restarts it with an empty disk.
    fn replace_disk(&mut self, id: NodeId, now: i64, rng: &SimRng) {
        self.clear_disk_faults();
        self.kill(id, now, rng);
        let machine = self.machine(id);
        machine.broker.disk = MemoryDisk::new(rng.below(u64::MAX));
        machine.needs_unregistration = true;
        // Until it is unregistered, the broker could be elected if another broker crashes.
        self.recovering = Some(id);
    }

    /// Simulates a power failure or the loss of all files on a machine.
    fn lose_records(&mut self, id: NodeId, now: i64, rng: &SimRng) {
        self.clear_disk_faults();
        self.kill(id, now, rng);
        let machine = self.machine(id);
        if rng.one_in(3) {
            machine.broker.disk = MemoryDisk::new(rng.below(u64::MAX));
        } else {
            machine.broker.disk.crash()
        }
        self.recovering = Some(id);
    }
}

/// Returns the metadata that a broker follows, from the node with the same ID or else the first
/// node.
fn metadata_of(broker: NodeId, hosts: &Hosts) -> Option<Arc<MetadataImage>> {
    let ids = hosts.ids();
    hosts.image(if ids.contains(&broker) { broker } else { ids[0] })
}

/// Returns the latest metadata that is known to be committed.
fn newest(hosts: &Hosts) -> Option<Arc<MetadataImage>> {
    hosts.images().map(|(_, image)| image).max_by_key(|image| image.provenance.offset)
}

/// Asks the controller to unregister a broker. Returns true once no node's metadata lists it.
fn is_unregistered(id: NodeId, hosts: &mut Hosts, rng: &SimRng) -> bool {
    let is_known = |(_, image): (NodeId, Arc<MetadataImage>)| image.broker(id).is_some();
    if newest(hosts).is_some() && !hosts.images().any(is_known) {
        return true;
    }
    let request = UnregisterBrokerRequest { broker_id: id.0, ..UnregisterBrokerRequest::default() };
    for controller in hosts.active().collect::<Vec<_>>() {
        drop(hosts.send_request(controller, (request.clone().into(), 0), rng));
    }
    false
}

fn partitions(image: &MetadataImage) -> Vec<PartitionImage> {
    let topic = image.topics.by_name(TOPIC);
    let partition = |index| topic.and_then(|topic| topic.partition(index)).cloned();
    (0..PARTITIONS).filter_map(partition).collect()
}

/// Picks a node that believes it is the active controller.
fn active_controller(hosts: &Hosts, rng: &SimRng) -> Option<NodeId> {
    let active: Vec<NodeId> = hosts.active().collect();
    (!active.is_empty()).then(|| rng.pick(&active))
}

fn create_topic(hosts: &mut Hosts, rng: &SimRng) {
    let needs_topic = |image: &MetadataImage| {
        image.topics.by_name(TOPIC).is_none()
            && image.brokers.values().filter(|broker| broker.is_active()).count() == BROKERS.len()
    };
    if !newest(hosts).is_some_and(|image| needs_topic(&image)) {
        return;
    }
    let config = CreatableTopicConfig {
        name: "min.insync.replicas".to_owned(),
        value: Some("2".to_owned()),
        ..CreatableTopicConfig::default()
    };
    let topic = CreatableTopic {
        name: TOPIC.to_owned(),
        num_partitions: PARTITIONS,
        replication_factor: 3,
        configs: vec![config],
        ..CreatableTopic::default()
    };
    let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
    let versioned: VersionedRequest = (RequestBody::from(request), 7);
    for id in hosts.active().collect::<Vec<_>>() {
        drop(hosts.send_request(id, versioned.clone(), rng));
    }
}
