//! The simulation's invariants, checked during the run and at its end.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::records::ProducerIdAndEpoch;

use super::cluster::{Cluster, GROUPS, IDS};
use super::partition_log::ConsumedMessage;
use super::producer::Tag;

/// The outcome of a transaction, as seen by the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TransactionOutcome {
    /// The application never asked to commit.
    NotCommitted,
    /// The application asked to commit, and the response never came.
    Unknown,
    Committed,
    Aborted,
}

/// A message that a producer has sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message {
    /// The message's transaction, if any.
    pub(super) tag: Option<Tag>,
    pub(super) partition: usize,
    /// Offset of the last append.
    pub(super) offset: Option<i64>,
    pub(super) is_acknowledged: bool,
}

impl Cluster {
    /// Checks the invariants that must always hold.
    pub(super) fn check(&mut self) {
        self.coordinator.check_reload(IDS);
        self.groups().for_each(crate::simulation::reload_checks::check_reload);
        for partition in &mut self.partitions {
            check_sequences(&partition.all());
            let outcomes = &self.outcomes;
            for found in partition.committed() {
                let tag = self.messages[found.message as usize].tag;
                let outcome =
                    tag.map_or(TransactionOutcome::Committed, |tag| outcomes[tag as usize]);
                let may_be =
                    matches!(outcome, TransactionOutcome::Committed | TransactionOutcome::Unknown);
                assert!(
                    may_be,
                    "{found:?} from {tag:?} is visible, but the outcome is {outcome:?}"
                );
            }
        }
    }

    /// Checks the invariants that must hold at the end of the run.
    pub(super) fn check_end_state(&mut self) {
        self.groups.iter().for_each(super::group_offsets::GroupOffsets::check_quiescent);
        self.partitions.iter().for_each(super::partition_log::PartitionLog::check_quiescent);
        let read: Vec<BTreeSet<u64>> = self.partitions.iter_mut().map(read).collect();
        let present: Vec<BTreeSet<u64>> =
            self.partitions.iter().map(|each| numbers(&each.all())).collect();
        for (number, message) in (0..).zip(&self.messages) {
            let is_present = present[message.partition].contains(&number);
            assert!(
                is_present || !message.is_acknowledged,
                "message {number} was lost: {message:?}"
            );
            let is_read = read[message.partition].contains(&number);
            let is_free = message.tag.is_none();
            assert!(
                !is_free || is_read == is_present,
                "message {number} is neither visible nor lost"
            );
        }
        for (tag, outcome) in (0..).zip(&self.outcomes) {
            self.check_outcome(tag, *outcome, &read, &present);
        }
    }

    /// Checks that a transaction was committed or aborted atomically across all groups and
    /// partitions.
    fn check_outcome(
        &self,
        tag: Tag,
        outcome: TransactionOutcome,
        read: &[BTreeSet<u64>],
        present: &[BTreeSet<u64>],
    ) {
        let mut committed = Vec::new();
        let mut aborted = Vec::new();
        for group in 0..GROUPS {
            let ledger = self.groups[group].ledger();
            if ledger.committed.contains(&tag) {
                committed.push(format!("group {group}"));
            }
            if ledger.aborted.contains(&tag) {
                aborted.push(format!("group {group}"));
            }
            let is_acknowledged =
                self.written_groups.get(&tag).is_some_and(|all| all.contains(&group));
            let is_lost = outcome == TransactionOutcome::Committed && is_acknowledged;
            assert!(
                !is_lost || ledger.committed.contains(&tag),
                "transaction {tag} was lost in group {group}"
            );
        }
        for (number, message) in (0..).zip(&self.messages) {
            if message.tag == Some(tag) && present[message.partition].contains(&number) {
                let is_read = read[message.partition].contains(&number);
                let side = if is_read { &mut committed } else { &mut aborted };
                side.push(format!("message {number}"));
            }
        }
        let is_whole = committed.is_empty() || aborted.is_empty();
        assert!(is_whole, "transaction {tag}: {committed:?} are committed, {aborted:?} are not");
        match outcome {
            TransactionOutcome::Committed => assert!(
                aborted.is_empty(),
                "{tag} was committed, but these were aborted: {aborted:?}"
            ),
            TransactionOutcome::Aborted | TransactionOutcome::NotCommitted => {
                assert!(
                    committed.is_empty(),
                    "{tag} was not committed, but these were: {committed:?}"
                );
            }
            TransactionOutcome::Unknown => {}
        }
    }
}

fn read(partition: &mut super::partition_log::PartitionLog) -> BTreeSet<u64> {
    numbers(partition.committed())
}

fn numbers(found: &[ConsumedMessage]) -> BTreeSet<u64> {
    let numbers: BTreeSet<u64> = found.iter().map(|found| found.message).collect();
    assert_eq!(numbers.len(), found.len(), "duplicate message: {found:?}");
    numbers
}

/// Checks that each producer's sequence numbers start at 0 with no gaps or duplicates, and that its
/// messages are in order.
fn check_sequences(found: &[ConsumedMessage]) {
    let mut last: BTreeMap<ProducerIdAndEpoch, ConsumedMessage> = BTreeMap::new();
    for found in found {
        let before = last.insert(found.producer, *found);
        let expected = before.map_or(0, |before| before.sequence + 1);
        assert_eq!(found.sequence, expected, "{found:?} follows {before:?}");
        let is_later = before.is_none_or(|before| before.message < found.message);
        assert!(is_later, "{found:?} follows {before:?}");
    }
}
