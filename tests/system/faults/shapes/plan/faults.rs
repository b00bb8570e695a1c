//! Plans node and disk failures, and their repair.

use super::Planner;
use crate::faults::shapes::operation::{ClientOperation, Operation, TopicName};

impl Planner<'_> {
    pub(super) fn stop_one(&mut self) {
        let running = self.running();
        let id = self.random.choose(&running);
        self.take_down(id);
    }

    /// Changes a topic while one node is paused or down, so that the node learns of several changes at once.
    pub(super) fn change_without_one(&mut self, topic: TopicName) {
        let running = self.running();
        let node = self.random.choose(&running);
        let is_paused = !self.random.one_in(3);
        if is_paused {
            self.down.insert(node);
            self.operations.push(Operation::Pause { node });
        } else {
            self.take_down(node);
        }
        if self.is_available() {
            match self.random.below(3) {
                0 => {
                    self.client(ClientOperation::DeleteTopic { topic });
                    self.create_empty_topic(topic);
                }
                1 => {
                    self.reassign_topic(topic);
                    self.produce(topic);
                    self.reassign_topic(topic);
                }
                _ => {
                    self.produce(topic);
                    self.client(ClientOperation::DeleteRecords { topic, percent: 90 });
                }
            }
        }
        self.produce(topic);
        if is_paused {
            self.down.remove(&node);
            self.operations.push(Operation::Resume { node });
        } else {
            self.start(vec![node]);
        }
        self.produce(topic);
    }

    /// Stops or kills a node, unless it is already down.
    pub(super) fn take_down(&mut self, id: i32) {
        if self.down.contains(&id) {
            return;
        }
        if self.random.one_in(3) {
            self.stop(vec![id]);
        } else {
            self.kill(vec![id]);
        }
    }

    pub(super) fn restart_all(&mut self) {
        let running = self.running();
        let running = self.random.shuffled(running);
        match self.random.below(6) {
            0 => self.stop(running),
            1 => {
                // Without a quorum, each broker waits for its controlled shutdown to time out, so
                // stop the rest together.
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

    pub(super) fn replace_disk(&mut self) {
        // Other replicas must have all records, and must not fail until the lost replicas are in sync again.
        self.verify();
        if self.shape.log_directories > 1 {
            let broker = self.random.choose(&self.shape.broker_ids());
            let directory = self.draw_data_directory();
            self.operations.push(Operation::ReplaceDisk { broker, directory });
            self.verify();
        }
    }

    pub(super) fn toggle_disk(&mut self) {
        if self.detached_disk.is_some() {
            self.reattach_disk();
        } else if self.shape.log_directories > 1 {
            let broker = self.random.choose(&self.shape.broker_ids());
            self.detach_disk(broker);
        }
    }

    pub(super) fn detach_disk(&mut self, broker: i32) {
        let directory = self.draw_data_directory();
        self.take_down(broker);
        self.detached_disk = Some((broker, directory));
        self.operations.push(Operation::DetachDisk { broker, directory });
        self.start(vec![broker]);
    }

    pub(super) fn reattach_disk(&mut self) {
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

    pub(super) fn kill(&mut self, nodes: Vec<i32>) {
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

    pub(super) fn start_all(&mut self) {
        let nodes = self.random.shuffled(self.down.iter().copied().collect());
        self.start(nodes);
    }

    pub(super) fn verify(&mut self) {
        self.reattach_disk();
        self.start_all();
        self.operations.push(Operation::Verify);
    }
}
