//! Plans client operations, each followed by the faults most likely to reveal a bug.

use super::{Planner, WIDE_TOPIC};
use crate::faults::shapes::operation::{
    ClientOperation, Ending, OFFSETS_TOPIC, Operation, TRANSACTIONS_TOPIC, TopicName,
};

impl Planner<'_> {
    pub(super) fn client(&mut self, operation: ClientOperation) {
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

    pub(super) fn create_topic(&mut self, topic: TopicName) {
        self.create_empty_topic(topic);
        if self.random.one_in(if topic == WIDE_TOPIC { 2 } else { 12 }) {
            self.kill(self.running());
            self.start_all();
        }
        self.produce(topic);
    }

    pub(super) fn create_empty_topic(&mut self, topic: TopicName) {
        let partitions =
            if topic == WIDE_TOPIC { 65 + self.random.below(64) } else { 1 + self.random.below(4) };
        let partitions = partitions as i32;
        let is_compacted = self.random.one_in(4);
        self.partition_counts.insert(topic, partitions);
        self.client(ClientOperation::CreateTopic { topic, partitions, is_compacted });
    }

    pub(super) fn delete_topic(&mut self, topic: TopicName) {
        self.partition_counts.remove(topic);
        self.client(ClientOperation::DeleteTopic { topic });
        if !self.random.one_in(4) {
            self.create_topic(topic);
            if self.random.one_in(4) {
                self.stop_one();
            }
        }
    }

    pub(super) fn add_partitions(&mut self, topic: TopicName) {
        let total = self.partition_counts[topic] + 1 + self.random.below(3) as i32;
        self.partition_counts.insert(topic, total);
        self.client(ClientOperation::AddPartitions { topic, total });
        self.produce(topic);
    }

    pub(super) fn produce(&mut self, topic: TopicName) {
        let batches = 1 + self.random.below(3);
        let records = 1 + self.random.below(6) as i32;
        let is_idempotent = !self.random.one_in(3);
        self.client(ClientOperation::Produce { topic, batches, records, is_idempotent });
    }

    pub(super) fn begin_transaction(&mut self, topic: TopicName) {
        let records = 1 + self.random.below(6) as i32;
        self.is_in_transaction = true;
        self.client(ClientOperation::BeginTransaction { topic, records });
        if self.random.one_in(2) {
            self.end_transaction();
        }
    }

    pub(super) fn end_transaction(&mut self) {
        let endings = [Ending::Commit, Ending::Commit, Ending::Abort, Ending::Fence];
        let ending = self.random.choose(&endings);
        self.is_in_transaction = false;
        self.client(ClientOperation::EndTransaction(ending));
    }

    pub(super) fn delete_records(&mut self, topic: TopicName) {
        let percent = self.random.choose(&[20, 40, 60, 80, 100]);
        self.client(ClientOperation::DeleteRecords { topic, percent });
        // A log start offset matters most to new replicas, and to the next topic of the same name.
        match self.random.below(4) {
            0 => {
                self.reassign_topic(topic);
                self.verify();
            }
            1 => self.delete_topic(topic),
            _ => {}
        }
    }

    pub(super) fn reassign(&mut self, topic: TopicName) {
        let topic = self.random.choose(&[topic, topic, topic, OFFSETS_TOPIC, TRANSACTIONS_TOPIC]);
        self.reassign_topic(topic);
        if self.random.one_in(4) {
            self.verify();
        }
    }

    pub(super) fn reassign_topic(&mut self, topic: TopicName) {
        let count = self.random.choose(&[self.shape.replication_factor, 1, 2, 3]);
        let mut replicas = self.random.shuffled(self.shape.broker_ids());
        replicas.truncate(count.max(self.shape.min_insync_replicas));
        self.client(ClientOperation::Reassign { topic, replicas });
    }

    pub(super) fn move_to_directory(&mut self, topic: TopicName) {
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
        // Interrupt the most recent move.
        match self.random.below(4) {
            0 => self.take_down(brokers[0]),
            1 if self.detached_disk.is_none() => self.detach_disk(brokers[0]),
            _ => {}
        }
    }
}
