//! An assignment of slots to brokers, with the indexes that are needed to even it out.
//!
//! A slot is either a replica or a partition's leadership. This module knows neither, and leaves it
//! to the [`Rules`] to say where a slot may go.

use std::collections::BTreeSet;
use std::ops::Range;

use smallvec::SmallVec;

use super::broker_set::BrokerSet;
use crate::cluster::Cluster;

/// The constraints on an assignment.
pub(super) trait Rules {
    /// Returns the brokers that may gain slots.
    fn receivers(&self) -> &BrokerSet;

    /// Returns the brokers to which the slot of `partition` on `from` may move.
    fn targets(&self, partition: usize, slots: Slots<'_>, from: usize) -> BrokerSet;

    /// Observes a step. `original` holds the partition's brokers before the plan.
    fn observe(&mut self, _step: Step, _original: &[usize]) {}
}

/// The brokers that hold a partition's slots.
#[derive(Clone, Copy, Debug)]
pub(super) struct Slots<'a> {
    /// Before the plan.
    pub original: &'a [usize],
    /// After the steps so far.
    pub current: &'a [usize],
}

/// A move of one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub partition: usize,
    pub from: usize,
    pub to: usize,
}

/// The partitions of one topic that have a slot on one broker.
#[derive(Debug)]
pub(super) struct Cell {
    pub broker: usize,
    /// The most recent arrivals are near the end.
    pub partitions: SmallVec<usize, 2>,
}

/// The slots of all partitions.
#[derive(Debug)]
pub(super) struct Assignment<R> {
    pub rules: R,
    /// The topic of each partition.
    topics: Vec<usize>,
    /// The position of each partition's first slot, followed by the number of slots.
    starts: Vec<usize>,
    original: Vec<usize>,
    current: Vec<usize>,
    /// The nonempty cells of each topic, sorted by broker.
    cells: Vec<Vec<Cell>>,
    /// The topics that have a slot on each broker.
    hosted: Vec<BTreeSet<usize>>,
    totals: Vec<usize>,
    /// The topics in which a step was taken.
    touched: BTreeSet<usize>,
}

impl Step {
    pub fn reversed(self) -> Self {
        Self { from: self.to, to: self.from, ..self }
    }
}

impl<R: Rules> Assignment<R> {
    /// Creates an assignment from the brokers of each of the cluster's partitions.
    pub fn new(
        cluster: &Cluster,
        holders: impl Iterator<Item = impl IntoIterator<Item = usize>>,
        rules: R,
    ) -> Self {
        let mut starts = vec![0];
        let mut original = Vec::new();
        for brokers in holders {
            original.extend(brokers);
            starts.push(original.len());
        }
        let mut topics = Vec::with_capacity(starts.len());
        let mut cells = Vec::with_capacity(cluster.topics.len());
        let mut hosted = vec![Vec::new(); cluster.brokers.len()];
        let mut totals = vec![0; cluster.brokers.len()];
        let mut slots = Vec::new();
        for (topic, known) in cluster.topics.iter().enumerate() {
            slots.clear();
            for partition in topics.len()..topics.len() + known.partitions.len() {
                topics.push(topic);
                let brokers = &original[starts[partition]..starts[partition + 1]];
                slots.extend(brokers.iter().map(|broker| (*broker, partition)));
            }
            slots.sort_unstable();
            let topic_cells = slots.chunk_by(|left, right| left.0 == right.0).map(|chunk| {
                let broker = chunk[0].0;
                hosted[broker].push(topic);
                totals[broker] += chunk.len();
                Cell { broker, partitions: chunk.iter().map(|(_, partition)| *partition).collect() }
            });
            cells.push(topic_cells.collect());
        }
        Self {
            rules,
            topics,
            starts,
            current: original.clone(),
            original,
            cells,
            hosted: hosted.into_iter().map(BTreeSet::from_iter).collect(),
            totals,
            touched: BTreeSet::new(),
        }
    }

    pub fn broker_count(&self) -> usize {
        self.totals.len()
    }

    pub fn topic_count(&self) -> usize {
        self.cells.len()
    }

    pub fn topic_of(&self, partition: usize) -> usize {
        self.topics[partition]
    }

    pub fn slots(&self, partition: usize) -> Slots<'_> {
        let range = self.range(partition);
        Slots { original: &self.original[range.clone()], current: &self.current[range] }
    }

    /// Returns whether a broker has gained a slot of the partition.
    pub fn has_changed(&self, partition: usize) -> bool {
        let Slots { original, current } = self.slots(partition);
        current.iter().any(|broker| !original.contains(broker))
    }

    pub fn cells(&self, topic: usize) -> &[Cell] {
        &self.cells[topic]
    }

    /// Returns the partitions of a topic that have a slot on a broker.
    pub fn cell(&self, topic: usize, broker: usize) -> &[usize] {
        let cells = &self.cells[topic];
        // A cell's index is its broker, minus the preceding brokers that have no cell.
        let missing = self.broker_count() - cells.len();
        let cells = &cells[broker.saturating_sub(missing)..cells.len().min(broker + 1)];
        let found = cells.binary_search_by_key(&broker, |cell| cell.broker);
        found.map_or(&[], |index| &cells[index].partitions)
    }

    /// Returns the number of a topic's slots on a broker.
    pub fn count(&self, topic: usize, broker: usize) -> usize {
        self.cell(topic, broker).len()
    }

    /// Returns the number of a topic's slots on each broker.
    pub fn counts(&self, topic: usize) -> Vec<usize> {
        let mut counts = vec![0; self.broker_count()];
        for cell in &self.cells[topic] {
            counts[cell.broker] = cell.partitions.len();
        }
        counts
    }

    /// Returns the number of slots on each broker.
    pub fn totals(&self) -> &[usize] {
        &self.totals
    }

    /// Returns the topics that have a slot on a broker.
    pub fn hosted(&self, broker: usize) -> &BTreeSet<usize> {
        &self.hosted[broker]
    }

    /// Returns the topics in which a step was taken.
    pub fn touched(&self) -> &BTreeSet<usize> {
        &self.touched
    }

    pub fn is_untouched(&self) -> bool {
        self.touched.is_empty()
    }

    /// Returns the brokers to which the slot of `partition` on `from` may move.
    pub fn targets(&self, partition: usize, from: usize) -> BrokerSet {
        self.rules.targets(partition, self.slots(partition), from)
    }

    /// Returns whether moving a slot leaves its topic as even as before.
    pub fn is_neutral(&self, topic: usize, from: usize, to: usize) -> bool {
        self.count(topic, from) == self.count(topic, to) + 1
    }

    /// Returns the change in the number of moved slots: 1 for a new move, 0 for a different source
    /// or destination, and -1 for undoing a move.
    pub fn cost(&self, step: Step) -> i64 {
        let original = self.slots(step.partition).original;
        i64::from(original.contains(&step.from)) - i64::from(original.contains(&step.to))
    }

    /// Takes all steps if the rules allow each of them, and otherwise none.
    pub fn try_steps(&mut self, steps: &[Step]) -> bool {
        for (index, step) in steps.iter().enumerate() {
            let is_held = self.slots(step.partition).current.contains(&step.from);
            if !is_held || !self.targets(step.partition, step.from).contains(step.to) {
                steps[..index].iter().rev().for_each(|taken| self.take(taken.reversed()));
                return false;
            }
            self.take(*step);
        }
        true
    }

    /// Takes a step without consulting the rules.
    pub fn take(&mut self, step: Step) {
        let Step { partition, from, to } = step;
        let range = self.range(partition);
        let current = &mut self.current[range.clone()];
        assert!(!current.contains(&to), "a broker holds at most one slot of a partition");
        *current.iter_mut().find(|broker| **broker == from).expect("the source holds a slot") = to;
        self.totals[from] -= 1;
        self.totals[to] += 1;
        self.rules.observe(step, &self.original[range]);

        let topic = self.topics[partition];
        self.touched.insert(topic);
        let cells = &mut self.cells[topic];
        let source = cells.partition_point(|cell| cell.broker < from);
        let partitions = &mut cells[source].partitions;
        let position = partitions.iter().rposition(|other| *other == partition);
        partitions.swap_remove(position.expect("the cells list every slot"));
        if partitions.is_empty() {
            cells.remove(source);
            self.hosted[from].remove(&topic);
        }
        let destination = cells.partition_point(|cell| cell.broker < to);
        if self.hosted[to].insert(topic) {
            cells.insert(destination, Cell { broker: to, partitions: SmallVec::new() });
        }
        cells[destination].partitions.push(partition);
    }

    fn range(&self, partition: usize) -> Range<usize> {
        self.starts[partition]..self.starts[partition + 1]
    }
}
