//! The simulated controller and the steps of a run.
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_diskless::{JournalId, SWEEP_GRACE};
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_object_store::Faults;
use ottla_sim_support::SimRng;
use tokio::task::JoinHandle;

use super::Coverage;
use super::process::{FirstOperation, Process, assert_expected_error};
use crate::node::{HOUR, Kind, Node, View, World, partition};
use crate::topic::advance_time;

pub const BROKERS: usize = 3;

/// The controller's view of a partition.
#[derive(Clone, Copy, Debug)]
pub struct Assignment {
    /// `None` while the partition's broker is unavailable.
    pub leader: Option<usize>,
    pub epoch: LeaderEpoch,
    pub is_diskless: bool,
    pub snapshots_enabled: bool,
    /// True if every acknowledged record is in object storage.
    pub is_in_store: bool,
    /// Whether the leader's disk may be missing acknowledged records.
    pub needs_store: bool,
}

pub struct Cluster<'a> {
    pub rng: SimRng,
    pub world: World,
    /// The current process of each broker, followed by the zombie processes.
    pub processes: Vec<Process>,
    pub assignments: Vec<Assignment>,
    /// All images so far.
    pub views: Vec<View>,
    pub sweeps: Vec<JoinHandle<()>>,
    pub coverage: &'a mut Coverage,
    values: u64,
}

impl<'a> Cluster<'a> {
    pub fn new(seed: u64, coverage: &'a mut Coverage) -> Self {
        let rng = SimRng::new(seed);
        let all = [Kind::Plain, Kind::Expiring, Kind::Compacted, Kind::Compacted, Kind::Tiered];
        let kinds: Vec<Kind> = (0..=rng.below(3)).map(|_| rng.pick(&all)).collect();
        let world = World::new(seed, &kinds, rng.pick(&[150, 600, 4000]));
        let one_in = rng.pick(&[0, 100, 25]);
        world.store.set_faults(Faults {
            delay_max: Duration::from_millis(rng.pick(&[2, 30, 200])),
            lost_request: one_in * 2,
            lost_response: one_in * 2,
            late: one_in * 2,
            repeated: one_in / 2,
            late_max: Duration::from_secs(rng.pick(&[1, 20, 900])),
        });
        let assignment = |_| Assignment {
            leader: Some(0),
            epoch: LeaderEpoch::NONE,
            is_diskless: !rng.one_in(4),
            snapshots_enabled: true,
            is_in_store: false,
            needs_store: false,
        };
        let assignments = kinds.iter().map(assignment).collect();
        let processes = Vec::new();
        let views = vec![View::default()];
        let sweeps = Vec::new();
        let mut cluster =
            Self { rng, world, processes, assignments, views, sweeps, coverage, values: 0 };
        for broker in 0..BROKERS {
            let process = cluster.start(broker);
            cluster.processes.push(process);
        }
        (0..kinds.len()).for_each(|index| cluster.start_epoch(index));
        cluster
    }

    pub async fn step(&mut self, is_verbose: bool) {
        let index = self.rng.below(self.assignments.len() as u64) as usize;
        let any = self.rng.below(self.processes.len() as u64) as usize;
        let broker = self.rng.below(BROKERS as u64) as usize;
        let choice = self.rng.below(100);
        if is_verbose {
            self.print_state(choice, index, any, broker);
        }
        match choice {
            0..36 => self.produce_everywhere(index).await,
            36..46 => self.request_snapshots(index),
            46..56 => self.running().for_each(|process| process.node.maintain(index)),
            56..64 => {
                for process in &mut self.processes {
                    process.begin_trim().await;
                }
            }
            64..72 => self.move_leadership(index, (!self.rng.one_in(8)).then_some(broker)).await,
            72..75 => self.learn_leaders(any).await,
            75..77 => self.pause(any),
            77..82 => self.processes.iter().for_each(wake),
            82..85 => self.crash(broker).await,
            85 => self.processes[broker].node.disk.stop_after(self.rng.below(60)),
            86..88 => self.replace(broker).await,
            88..91 => self.switch(index).await,
            91..93 => self.bump(index).await,
            93 => self.delete_records(index),
            94..96 => self.check_rebuild(index).await,
            96..98 => self.begin_sweep(),
            98 => self.world.store.start_outage(Duration::from_secs(self.rng.pick(&[2, 40]))),
            _ => {
                tokio::time::advance(HOUR * self.rng.pick(&[2, 13, 30])).await;
                self.begin_sweep();
            }
        }
        advance_time(Duration::from_millis(self.rng.pick(&[1, 20, 300, 2000]))).await;
        self.restart_stopped().await;
    }

    fn print_state(&self, choice: u64, index: usize, any: usize, broker: usize) {
        for (index, assignment) in self.assignments.iter().enumerate() {
            let end = self.world.histories[index].lock().end();
            println!("  {index} {:?}, acknowledged {end}: {assignment:?}", self.world.kinds[index]);
            for Process { node, .. } in &self.processes {
                let replica = node.replicas[index].lock();
                let epochs = replica.log.leader_epochs().iter();
                let epochs = Vec::from_iter(epochs.map(|at| (at.leader_epoch, at.start_offset)));
                let role = (replica.epoch, replica.is_serving);
                let offsets = replica.log.offsets();
                println!("    {} {role:?} {offsets:?} {epochs:?}", node.id.broker_epoch);
            }
        }
        println!("step {choice}: partition {index}, process {any}, broker {broker}");
    }

    fn running(&self) -> impl Iterator<Item = &Process> {
        self.processes.iter().filter(|process| !process.is_paused())
    }

    /// Publishes the next image, and returns its offset.
    pub fn publish(&mut self, change: impl FnOnce(&mut View)) -> i64 {
        let mut view = self.views.last().unwrap().clone();
        view.offset += 1;
        change(&mut view);
        self.views.push(view);
        self.views.len() as i64 - 1
    }

    fn register(&mut self, broker: usize) -> JournalId {
        let node_id = broker as i32;
        let broker_epoch =
            self.publish(|view| _ = view.brokers.insert(NodeId(node_id), BrokerEpoch(view.offset)));
        JournalId { node_id: NodeId(node_id), broker_epoch: BrokerEpoch(broker_epoch) }
    }

    fn start(&mut self, broker: usize) -> Process {
        let id = self.register(broker);
        Process::new(Node::new(&self.world, id), &self.rng)
    }

    /// Records a leader's progress before its epoch ends.
    fn observe(&mut self, index: usize) {
        let assignment = &mut self.assignments[index];
        let Some(leader) = assignment.leader else { return };
        let replica = self.processes[leader].node.replicas[index].lock();
        if replica.epoch == Some(assignment.epoch) && replica.is_serving {
            assignment.needs_store = false;
            assignment.is_in_store |= replica.has_claimed();
        }
    }

    /// Starts a partition's next epoch on its leader, which must have no task for the partition.
    pub fn start_epoch(&mut self, index: usize) {
        self.assignments[index].epoch = self.assignments[index].epoch.next();
        let Assignment { leader, epoch, is_diskless, snapshots_enabled, needs_store, .. } =
            self.assignments[index];
        let offset = self.publish(|view| {
            _ = view.topics.insert(partition(index).topic_id, snapshots_enabled || needs_store)
        });
        let Some(process) = leader.map(|leader| &mut self.processes[leader]) else { return };
        let is_serving = process.node.replicas[index].lock().is_serving;
        let first_operation = match (is_diskless, is_serving, needs_store) {
            (true, true, _) => FirstOperation::Claim,
            (true, false, _) => FirstOperation::Failover,
            (false, false, true) => FirstOperation::Recover,
            (false, ..) => FirstOperation::Snapshot,
        };
        let (leader, handle) = process.node.lead(index, epoch, offset, is_diskless);
        if first_operation == FirstOperation::Snapshot {
            handle.serve();
        }
        process.run(index, (leader, handle), first_operation, snapshots_enabled);
    }

    /// Appends a few times, with short waits, on every process that believes it is the leader.
    pub async fn produce_everywhere(&mut self, index: usize) {
        for _ in 0..=self.rng.below(4) {
            for process in self.processes.iter().filter(|process| !process.is_paused()) {
                let record = |_| {
                    self.values += 1;
                    (self.rng.below(6) as u8, (!self.rng.one_in(3)).then_some(self.values))
                };
                let records: Vec<_> = (0..=self.rng.below(3)).map(record).collect();
                process.node.produce(index, self.rng.between(1, 6), &records);
                if self.rng.one_in(2) {
                    process.node.end_transaction(index, self.rng.one_in(2));
                }
                if !self.rng.one_in(4) {
                    process.node.commit(index);
                }
            }
            advance_time(Duration::from_millis(self.rng.pick(&[0, 15, 60]))).await;
        }
    }

    pub fn request_snapshots(&self, index: usize) {
        for (handle, _) in self.processes.iter().filter_map(|it| it.leaders[index].as_ref()) {
            handle.snapshot_requested.notify_one();
        }
    }

    /// Moves a partition to another broker or leaves it leaderless, without notifying the previous
    /// leader.
    pub async fn move_leadership(&mut self, index: usize, new_leader: Option<usize>) {
        self.observe(index);
        let assignment = &mut self.assignments[index];
        if !assignment.is_in_store || assignment.leader == new_leader {
            return;
        }
        assignment.leader = new_leader;
        assignment.needs_store = true;
        if let Some(new_leader) = new_leader {
            self.coverage.moves += 1;
            self.resign(new_leader, index).await;
        }
        self.start_epoch(index);
    }

    async fn resign(&mut self, process: usize, index: usize) {
        self.processes[process].node.resign(index);
        self.coverage.fenced_leaders += u64::from(self.processes[process].drop_leader(index).await);
    }

    pub async fn learn_leaders(&mut self, process: usize) {
        for index in 0..self.assignments.len() {
            if self.assignments[index].leader != Some(process) {
                self.resign(process, index).await;
            }
        }
    }

    fn pause(&self, process: usize) {
        let link = &self.processes[process].node.link;
        if self.rng.one_in(2) {
            link.pauses_at_journal.store(true, Ordering::Relaxed)
        } else {
            _ = link.is_paused.send_replace(true);
        }
    }

    /// Returns the partitions led by a restarting broker. Those in object storage can no longer
    /// trust its disk.
    fn lose_leader(&mut self, broker: usize) -> Vec<usize> {
        let all = 0..self.assignments.len();
        let led: Vec<usize> =
            all.filter(|it| self.assignments[*it].leader == Some(broker)).collect();
        for index in &led {
            self.observe(*index);
            let assignment = &mut self.assignments[*index];
            assignment.needs_store |= assignment.is_in_store;
        }
        led
    }

    async fn crash(&mut self, broker: usize) {
        self.coverage.crashes += 1;
        let led = self.lose_leader(broker);
        let node = self.processes.remove(broker).kill().await;
        if self.rng.one_in(2) {
            node.disk.crash()
        } else {
            node.disk.kill()
        }
        let process = Process::new(node.restart(self.register(broker).broker_epoch), &self.rng);
        self.processes.insert(broker, process);
        led.into_iter().for_each(|index| self.start_epoch(index));
    }

    /// Starts a broker on an empty disk while its previous process keeps running.
    async fn replace(&mut self, broker: usize) {
        (0..self.assignments.len()).for_each(|index| self.observe(index));
        if self.assignments.iter().any(|it| it.leader == Some(broker) && !it.is_in_store) {
            return;
        }
        self.coverage.lost_disks += 1;
        let led = self.lose_leader(broker);
        let process = self.start(broker);
        let former = std::mem::replace(&mut self.processes[broker], process);
        self.processes.push(former);
        led.into_iter().for_each(|index| self.start_epoch(index));
        if self.processes.len() > BROKERS + 2 {
            self.processes.remove(BROKERS).kill().await;
        }
    }

    pub async fn restart_stopped(&mut self) {
        for broker in 0..BROKERS {
            if self.processes[broker].node.disk.is_stopped() {
                self.crash(broker).await;
            }
        }
    }

    pub async fn switch(&mut self, index: usize) {
        let Some(leader) = self.assignments[index].leader else { return };
        self.processes[leader].drop_leader(index).await;
        self.observe(index);
        self.coverage.switches += 1;
        let assignment = &mut self.assignments[index];
        // The disk becomes the source of truth, so it must have all records.
        if assignment.is_diskless
            && self.processes[leader].node.log(index, |log| log.flush(0)).is_err()
        {
            return;
        }
        assignment.is_diskless = !assignment.is_diskless;
        assignment.is_in_store = false;
        self.world.histories[index].lock().deleted_before = (0, assignment.epoch.next());
        assignment.snapshots_enabled = assignment.is_diskless || self.rng.one_in(2);
        self.start_epoch(index);
    }

    async fn bump(&mut self, index: usize) {
        let Some(leader) = self.assignments[index].leader else { return };
        self.processes[leader].drop_leader(index).await;
        self.observe(index);
        self.start_epoch(index);
    }

    fn delete_records(&self, index: usize) {
        let Some(leader) = self.assignments[index].leader else { return };
        let node = &self.processes[leader].node;
        let offsets = node.log(index, |log| log.offsets());
        if node.replicas[index].lock().is_serving {
            node.delete_records(
                index,
                self.rng.between(offsets.log_start, offsets.high_watermark + 1),
            );
        }
    }

    /// Starts a sweep with a randomly chosen, possibly stale, image.
    fn begin_sweep(&mut self) {
        let age = if self.rng.one_in(2) { 0 } else { self.rng.below(self.views.len() as u64) };
        let view = self.views[self.views.len() - 1 - age as usize].clone();
        let store = self.world.log_store();
        let grace = self.rng.pick(&[SWEEP_GRACE, Duration::ZERO]);
        self.sweeps.push(tokio::spawn(async move {
            store
                .sweep(&view, grace)
                .await
                .map_or_else(|error| assert_expected_error(&error, None), drop);
        }));
    }
}

pub fn wake(process: &Process) {
    process.node.link.pauses_at_journal.store(false, Ordering::Relaxed);
    process.node.link.is_paused.send_replace(false);
}
