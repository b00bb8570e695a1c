//! Draws the operations of a run. The plan depends only on the seed, never on the responses of the cluster.
//!
//! Metadata changes are planned only while a broker and a majority of the controllers run, so they must succeed.

use std::collections::{BTreeMap, BTreeSet};

use super::operation::{
    ClientOperation, Ending, OFFSETS_TOPIC, Operation, TRANSACTIONS_TOPIC, TopicName,
};
use super::shape::Shape;
use crate::harness::random::Random;

/// The number of draws for a run. A draw adds one or several operations.
const DRAWS: usize = 28;

/// Runs use few names, so that names are reused and operations meet on the same partitions.
const TOPICS: [TopicName; 3] = ["a", "a", "b"];
const WIDE_TOPIC: TopicName = "wide";

pub fn draw(shape: &Shape, random: &mut Random) -> Vec<Operation> {
    let mut planner = Planner {
        shape,
        random,
        operations: Vec::new(),
        down: shape.node_ids().into_iter().collect(),
        partition_counts: BTreeMap::new(),
        is_in_transaction: false,
        detached_disk: None,
    };
    planner.verify();
    for _ in 0..DRAWS {
        planner.draw_step();
    }
    planner.start_all();
    if planner.is_in_transaction {
        planner.end_transaction();
    }
    planner.verify();
    planner.operations
}

/// The operations so far, and the state in which they leave the cluster.
struct Planner<'a> {
    shape: &'a Shape,
    random: &'a mut Random,
    operations: Vec<Operation>,
    down: BTreeSet<i32>,
    partition_counts: BTreeMap<TopicName, i32>,
    is_in_transaction: bool,
    /// The broker and the index of a log directory that is offline.
    detached_disk: Option<(i32, usize)>,
}

impl Planner<'_> {
    fn draw_step(&mut self) {
        if !self.is_available() || (!self.down.is_empty() && self.random.one_in(4)) {
            self.start_all();
        }
        let is_wide = self.shape.has_wide_topic && self.random.one_in(4);
        let topic = if is_wide { WIDE_TOPIC } else { self.random.choose(&TOPICS) };
        if !self.partition_counts.contains_key(topic) {
            self.create_topic(topic);
            return;
        }
        match self.random.below(100) {
            0..12 => self.produce(topic),
            12..26 if self.is_in_transaction => self.end_transaction(),
            12..26 => self.begin_transaction(topic),
            26..32 => self.client(ClientOperation::CommitOffsets { topic }),
            32..44 => self.delete_records(topic),
            44..54 => self.delete_topic(topic),
            54..57 => self.add_partitions(topic),
            57..69 => self.reassign(topic),
            69..76 => self.move_to_directory(topic),
            76..78 => self.client(ClientOperation::ElectPreferredLeaders),
            78..88 => self.stop_one(),
            88..93 => self.restart_all(),
            93..95 => self.replace_disk(),
            95..98 => self.toggle_disk(),
            _ => self.verify(),
        }
    }

    /// Whether the cluster can change its metadata.
    fn is_available(&self) -> bool {
        let running = |ids: Vec<i32>| ids.iter().filter(|id| !self.down.contains(id)).count();
        running(self.shape.broker_ids()) > 0
            && 2 * running(self.shape.controller_ids()) > self.shape.controllers
    }

    fn running(&self) -> Vec<i32> {
        self.shape.node_ids().into_iter().filter(|id| !self.down.contains(id)).collect()
    }

    fn client(&mut self, operation: ClientOperation) {
        if self.down.is_empty() && self.detached_disk.is_none() && self.random.one_in(16) {
            let mut nodes = self.random.shuffled(self.shape.node_ids());
            nodes.truncate(self.random.choose(&[1, 2, usize::MAX]));
            let after_ms = self.random.below(40) as u64;
            self.operations.push(Operation::AwaitStartup);
            self.operations.push(Operation::CrashDuring { operation, nodes, after_ms });
        } else {
            self.operations.push(Operation::Client(operation));
        }
    }

    fn create_topic(&mut self, topic: TopicName) {
        let is_wide = topic == WIDE_TOPIC;
        let partitions =
            if is_wide { 65 + self.random.below(64) } else { 1 + self.random.below(4) };
        let partitions = partitions as i32;
        let is_compacted = self.random.one_in(4);
        self.partition_counts.insert(topic, partitions);
        self.client(ClientOperation::CreateTopic { topic, partitions, is_compacted });
        if self.random.one_in(if is_wide { 2 } else { 12 }) {
            self.kill(self.running());
            self.start_all();
        }
        self.produce(topic);
    }

    fn delete_topic(&mut self, topic: TopicName) {
        self.partition_counts.remove(topic);
        self.client(ClientOperation::DeleteTopic { topic });
        if !self.random.one_in(4) {
            self.create_topic(topic);
            if self.random.one_in(4) {
                self.stop_one();
            }
        }
    }

    fn add_partitions(&mut self, topic: TopicName) {
        let total = self.partition_counts[topic] + 1 + self.random.below(3) as i32;
        self.partition_counts.insert(topic, total);
        self.client(ClientOperation::AddPartitions { topic, total });
        self.produce(topic);
    }

    fn produce(&mut self, topic: TopicName) {
        let batches = 1 + self.random.below(3);
        let records = 1 + self.random.below(6) as i32;
        let is_idempotent = !self.random.one_in(3);
        self.client(ClientOperation::Produce { topic, batches, records, is_idempotent });
    }

    fn begin_transaction(&mut self, topic: TopicName) {
        let records = 1 + self.random.below(6) as i32;
        self.is_in_transaction = true;
        self.client(ClientOperation::BeginTransaction { topic, records });
        if self.random.one_in(2) {
            self.end_transaction();
        }
    }

    fn end_transaction(&mut self) {
        let endings = [Ending::Commit, Ending::Commit, Ending::Abort, Ending::Fence];
        let ending = self.random.choose(&endings);
        self.is_in_transaction = false;
        self.client(ClientOperation::EndTransaction(ending));
    }

    fn delete_records(&mut self, topic: TopicName) {
        let percent = self.random.choose(&[20, 40, 60, 80, 100]);
        self.client(ClientOperation::DeleteRecords { topic, percent });
        // A log start offset matters most to new replicas, and to the next topic of the same name.
        match self.random.below(4) {
            0 => self.reassign(topic),
            1 => self.delete_topic(topic),
            _ => {}
        }
    }

    fn reassign(&mut self, topic: TopicName) {
        let topic = self.random.choose(&[topic, topic, topic, OFFSETS_TOPIC, TRANSACTIONS_TOPIC]);
        let count = self.random.choose(&[self.shape.replication_factor, 1, 2, 3]);
        let mut replicas = self.random.shuffled(self.shape.broker_ids());
        replicas.truncate(count.max(self.shape.min_insync_replicas));
        self.client(ClientOperation::Reassign { topic, replicas });
        if self.random.one_in(4) {
            self.verify();
        }
    }

    fn move_to_directory(&mut self, topic: TopicName) {
        if self.shape.log_directories == 1 {
            self.produce(topic);
            return;
        }
        let topic = self.random.choose(&[topic, topic, topic, OFFSETS_TOPIC, TRANSACTIONS_TOPIC]);
        let mut brokers = self.random.shuffled(self.shape.broker_ids());
        brokers.retain(|id| !self.down.contains(id));
        for &broker in brokers.iter().take(3).rev() {
            let directory = self.random.below(self.shape.log_directories);
            let operation = ClientOperation::MoveToDirectory { topic, broker, directory };
            self.operations.push(Operation::Client(operation));
        }
        // Interrupt the move that began last.
        match self.random.below(4) {
            0 => self.take_down(brokers[0]),
            1 if self.detached_disk.is_none() => self.detach_disk(brokers[0]),
            _ => {}
        }
    }

    fn stop_one(&mut self) {
        let running = self.running();
        let id = self.random.choose(&running);
        self.take_down(id);
    }

    /// Stops or kills a node, unless it is down already.
    fn take_down(&mut self, id: i32) {
        if self.down.contains(&id) {
            return;
        }
        if self.random.one_in(3) {
            self.stop(vec![id]);
        } else {
            self.kill(vec![id]);
        }
    }

    fn restart_all(&mut self) {
        let running = self.running();
        let running = self.random.shuffled(running);
        match self.random.below(6) {
            0 => self.stop(running),
            1 => {
                // Without a quorum each broker waits for its controlled shutdown to time out, so the rest stop together.
                for id in running {
                    if self.is_available() {
                        self.stop(vec![id]);
                    }
                }
                self.stop(self.running());
            }
            2 => {
                let controllers = self.shape.controller_ids();
                let (last, first) = running.into_iter().partition(|id| controllers.contains(id));
                self.stop(first);
                self.stop(last);
            }
            _ => self.kill(running),
        }
        if self.random.one_in(6) {
            self.operations.push(Operation::RenameListener);
        }
        if self.random.one_in(3) {
            // The other nodes must start without this one, if they have a quorum.
            let mut nodes = self.random.shuffled(self.shape.node_ids());
            nodes.pop();
            self.start(nodes);
            if self.is_available() {
                self.operations.push(Operation::AwaitStartup);
            }
        } else {
            self.start_all();
        }
    }

    fn replace_disk(&mut self) {
        // Other replicas must have all records, and must not fail until the lost replicas are in sync again.
        self.verify();
        if self.shape.log_directories > 1 {
            let broker = self.random.choose(&self.shape.broker_ids());
            let directory = self.draw_data_directory();
            self.operations.push(Operation::ReplaceDisk { broker, directory });
            self.verify();
        }
    }

    fn toggle_disk(&mut self) {
        if self.detached_disk.is_some() {
            self.reattach_disk();
        } else if self.shape.log_directories > 1 {
            let broker = self.random.choose(&self.shape.broker_ids());
            self.detach_disk(broker);
        }
    }

    fn detach_disk(&mut self, broker: i32) {
        let directory = self.draw_data_directory();
        self.take_down(broker);
        self.detached_disk = Some((broker, directory));
        self.operations.push(Operation::DetachDisk { broker, directory });
        self.start(vec![broker]);
    }

    fn reattach_disk(&mut self) {
        if let Some((broker, directory)) = self.detached_disk.take() {
            self.take_down(broker);
            self.operations.push(Operation::ReattachDisk { broker, directory });
            self.start(vec![broker]);
        }
    }

    /// Returns any log directory but the first, which holds the metadata log.
    fn draw_data_directory(&mut self) -> usize {
        1 + self.random.below(self.shape.log_directories - 1)
    }

    fn stop(&mut self, nodes: Vec<i32>) {
        self.down.extend(&nodes);
        self.operations.push(Operation::Stop { nodes });
    }

    fn kill(&mut self, nodes: Vec<i32>) {
        self.down.extend(&nodes);
        self.operations.push(Operation::Kill { nodes });
    }

    fn start(&mut self, nodes: Vec<i32>) {
        if !nodes.is_empty() {
            self.down.retain(|id| !nodes.contains(id));
            let gap_ms = self.random.choose(&[0, 0, 50, 300]);
            self.operations.push(Operation::Start { nodes, gap_ms });
        }
    }

    fn start_all(&mut self) {
        let nodes = self.random.shuffled(self.down.iter().copied().collect());
        self.start(nodes);
    }

    fn verify(&mut self) {
        self.reattach_disk();
        self.start_all();
        self.operations.push(Operation::Verify);
    }
}
