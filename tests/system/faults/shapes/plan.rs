//! Generates the operations for a run. The plan depends only on the seed, never on the cluster's
//! responses.
//!
//! Metadata changes are planned only while a broker and a majority of the controllers are running,
//! so they must succeed.

mod clients;
mod faults;

use std::collections::{BTreeMap, BTreeSet};

use super::operation::{ClientOperation, Operation, TopicName};
use super::shape::Shape;
use crate::harness::random::Random;

/// The number of random draws per run. Each draw adds one or more operations.
const DRAWS: usize = 28;

/// Runs use only a few names, so that names are reused and operations hit the same partitions.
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
    /// The broker ID and index of an offline log directory.
    detached_disk: Option<(i32, usize)>,
}

impl Planner<'_> {
    fn draw_step(&mut self) {
        // A disk that stays offline for most of a run can keep every write from being acknowledged.
        if self.detached_disk.is_some() && self.random.one_in(5) {
            self.reattach_disk();
        }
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
            44..50 => self.delete_topic(topic),
            50..53 => self.add_partitions(topic),
            53..63 => self.reassign(topic),
            63..71 => self.move_to_directory(topic),
            71..73 => self.client(ClientOperation::ElectPreferredLeaders),
            73..81 => self.change_without_one(topic),
            81..88 => self.stop_one(),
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
}
