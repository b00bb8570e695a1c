//! Properties of what clients observe. The `history` crate's model does not apply, because after a
//! stop an offset refers to different records in the two clusters.

use std::collections::BTreeMap;

use crate::Violation;
use crate::history::{Event, Outcome, Value, Write};
use crate::invariants::require;
use crate::workloads::{Contents, Offsets};

/// The events of some applications that use one topic.
#[derive(Default)]
pub(super) struct Observations {
    writes: BTreeMap<Value, Write>,
    outcomes: BTreeMap<u64, Outcome>,
    acknowledged: Vec<(i64, Value)>,
    /// The partition and offset of each record that a `read_committed` consumer has received, or any
    /// consumer if the run has no transactions.
    read: Vec<(i32, i64, Value)>,
    /// The lowest offset that the group may have after its last successful commit.
    pub committed: Offsets,
}

/// The contents of each partition of a topic in one cluster.
pub(super) struct TopicScan {
    pub side: usize,
    pub is_compacted: bool,
    pub partitions: Vec<Contents>,
}

impl Observations {
    pub fn new(events: Vec<Event>, has_transactions: bool) -> Self {
        let mut found = Self::default();
        let mut lowest_unknown = Offsets::new();
        for event in events {
            match event {
                Event::Sent(value, write) => drop(found.writes.insert(value, write)),
                Event::Acknowledged { value, offset } => found.acknowledged.push((offset, value)),
                Event::TransactionEnded { transaction, outcome } => {
                    found.outcomes.insert(transaction, outcome);
                }
                Event::Read(read) if read.reads_committed || !has_transactions => {
                    found.read.push((read.partition.partition, read.offset, read.value));
                }
                Event::OffsetCommitted(partition, commit) if commit.outcome == Outcome::Ok => {
                    found.committed.insert(partition.partition, commit.offset);
                }
                Event::OffsetCommitted(partition, commit) => {
                    let lowest = lowest_unknown.entry(partition.partition).or_insert(i64::MAX);
                    *lowest = commit.offset.min(*lowest);
                }
                _ => {}
            }
        }
        for (partition, offset) in &mut found.committed {
            *offset = lowest_unknown.get(partition).copied().unwrap_or(i64::MAX).min(*offset);
        }
        found
    }

    /// Returns the outcome of the value's transaction, or `None` if these applications did not send it.
    fn outcome(&self, value: Value) -> Option<Outcome> {
        let outcome = |transaction| self.outcomes.get(&transaction).copied().unwrap_or_default();
        Some(self.writes.get(&value)?.transaction.map_or(Outcome::Ok, outcome))
    }
}

impl TopicScan {
    /// Checks that every record that was read, or acknowledged and committed, is at its offset.
    pub fn check_contains(
        &self,
        property: &'static str,
        observed: &Observations,
    ) -> Result<(), Violation> {
        let committed = (observed.acknowledged.iter())
            .filter(|(_, value)| observed.outcome(*value) == Some(Outcome::Ok))
            .map(|&(offset, value)| (observed.writes[&value].partition.partition, offset, value));
        self.check_records(property, committed.chain(observed.read.iter().copied()))
    }

    pub fn check_equal(&self, other: &Self) -> Result<(), Violation> {
        self.check_records("equal committed records", other.records())?;
        other.check_records("equal committed records", self.records())
    }

    pub fn check_none_aborted(&self, observed: &Observations) -> Result<(), Violation> {
        for (partition, offset, value) in self.records() {
            require!(
                observed.outcome(value) != Some(Outcome::Failed),
                "no aborted read",
                "side {} has the aborted {value:?} at offset {offset} of partition {partition}",
                self.side
            );
        }
        Ok(())
    }

    /// Checks that the source's applications have no record after the end of the mirrored records.
    pub fn check_handover(&self, source: &Observations, ends: &[i64]) -> Result<(), Violation> {
        for (partition, offset, value) in self.records() {
            require!(
                source.outcome(value).is_none() || Some(&offset) < ends.get(partition as usize),
                "no copy after the stop",
                "side {} has {value:?} at offset {offset} of partition {partition}, after {ends:?}",
                self.side
            );
        }
        Ok(())
    }

    /// Checks that a group has received exactly the records from its offsets on. It has read before
    /// this scan, so compaction and retention cannot have hidden any of them.
    pub fn check_resumed(&self, offsets: &Offsets, received: &[Contents]) -> Result<(), Violation> {
        for (&partition, &offset) in offsets {
            let contents = &self.partitions[partition as usize];
            let mut expected = contents.records.range(offset.max(contents.start)..);
            let received = &received[partition as usize].records;
            let first = received.keys().next();
            // The group may have read from a replica that has compacted more.
            let is_replaced = |offset: i64, value: &Value| {
                self.is_compacted
                    && received.range(offset..).any(|(_, later)| later.key() == value.key())
            };
            let missing = expected.find(|(offset, value)| {
                !received.contains_key(offset) && !is_replaced(**offset, value)
            });
            require!(
                first.is_none_or(|first| *first >= offset) && missing.is_none(),
                "group continues with its next record",
                "the group stopped at {offset} in partition {partition}, continues at {first:?} \
                 and skips {missing:?}"
            );
        }
        Ok(())
    }

    fn records(&self) -> impl Iterator<Item = (i32, i64, Value)> {
        (0..).zip(&self.partitions).flat_map(|(partition, contents)| {
            contents.records.iter().map(move |(offset, value)| (partition, *offset, *value))
        })
    }

    fn check_records(
        &self,
        property: &'static str,
        mut records: impl Iterator<Item = (i32, i64, Value)>,
    ) -> Result<(), Violation> {
        let is_accounted_for = |contents: &Contents, offset, value: Value| {
            let mut later = contents.records.range(offset..);
            match contents.records.get(&offset) {
                Some(found) => *found == value,
                None if offset < contents.start => true,
                None => self.is_compacted && later.any(|(_, later)| later.key() == value.key()),
            }
        };
        let missing = records.find(|&(partition, offset, value)| {
            let contents = self.partitions.get(partition as usize);
            !contents.is_some_and(|contents| is_accounted_for(contents, offset, value))
        });
        let Some((partition, offset, value)) = missing else { return Ok(()) };
        let side = self.side;
        let detail =
            format!("side {side} lacks {value:?} at offset {offset} of partition {partition}");
        Err(Violation::new(property, detail))
    }
}
