//! Checks that neither a reload nor log compaction changes a coordinator's state.
//!
//! The log cleaner keeps the latest record for each key and drops aborted transactions. Later it
//! also drops tombstones and markers whose records are gone. It stops at the first open transaction
//! and leaves the rest of the log untouched.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_sim_support::{SimRng, Subject};
use ottla_state_machine::Runner;

use crate::group::Group;
use crate::harness::{HardState, Harness, hard_state};
use crate::offsets::OffsetAndMetadata;
use crate::{GroupCoordinator, Record};

/// Checks that a coordinator loaded from the log has the same state as the running coordinator,
/// apart from pending requests.
pub(super) fn check_reload(harness: &mut Harness) {
    let (running, loaded) = harness.running_and_replayed();
    let is_rebalancing = |group: &Group| {
        matches!(group.state().name(), "PreparingRebalance" | "CompletingRebalance")
    };
    if !running.groups().any(is_rebalancing) {
        assert_eq!(hard_state(loaded), hard_state(running), "a reload changes nothing");
    }
    assert_eq!(loaded.offsets(), running.offsets(), "a reload should not change any offsets");
}

/// Loads a log that was compacted up to a random offset. The offset is seeded from the log length,
/// so this check does not affect the simulation's random sequence.
pub(super) fn check_compacted(harness: &mut Harness) {
    let rng = SimRng::new(harness.log.len() as u64);
    let end = rng.below(harness.committed_end() as u64 + 1) as usize;
    let left = compact(&harness.log, end, rng.one_in(2));
    let mut runner = Runner::new(harness.subject.start(), 1);
    runner.replay_all(left.iter().map(|offset| (*offset as i64, &harness.log[*offset])));
    let (_, whole) = harness.running_and_replayed();
    assert_eq!(groups(runner.machine()), groups(whole), "compacted up to {end}");
    assert_eq!(offsets(runner.machine()), offsets(whole), "compacted up to {end}");
    let pending = runner.machine().offsets().pending();
    assert_eq!(pending, whole.offsets().pending(), "compacted up to {end}");
}

/// Returns the offsets of the records that survive compaction up to `end`.
fn compact(log: &[Record], end: usize, is_late: bool) -> Vec<usize> {
    // Records in open transactions, by producer.
    let mut open: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
    let mut aborted = BTreeSet::new();
    // Records that each marker has committed.
    let mut committed: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (position, record) in log.iter().enumerate() {
        match record {
            Record::TransactionalOffset { producer, .. } => {
                open.entry(producer.producer_id).or_default().push(position);
            }
            Record::EndTransaction(ended) => {
                let written = open.remove(&ended.producer.producer_id).unwrap_or_default();
                if ended.is_commit {
                    drop(committed.insert(position, written))
                } else {
                    aborted.extend(written)
                }
            }
            _ => {}
        }
    }
    let end = open.values().flatten().fold(end, |end, position| end.min(*position));
    let mut last: BTreeMap<Bytes, usize> = BTreeMap::new();
    for (position, record) in log[..end].iter().enumerate() {
        if !aborted.contains(&position) && !matches!(record, Record::EndTransaction(_)) {
            last.insert(record.encode().expect("records encode").0, position);
        }
    }
    let is_kept = |position: &usize| !(is_late && log[*position].is_tombstone());
    let kept: BTreeSet<usize> = last.into_values().filter(is_kept).collect();
    let is_empty = |position: &usize| {
        let written = committed.get(position).into_iter().flatten();
        is_late && !written.clone().any(|position| kept.contains(position))
    };
    let markers: BTreeSet<usize> = (0..end)
        .filter(|position| matches!(log[*position], Record::EndTransaction(_)))
        .filter(|position| !is_empty(position))
        .collect();
    let is_left = |position: &usize| kept.contains(position) || markers.contains(position);
    (0..end).filter(is_left).chain(end..log.len()).collect()
}

/// Returns the groups that have any state besides their ID. A group with only an ID may have been
/// created by an offset that compaction removed.
fn groups(coordinator: &GroupCoordinator) -> Vec<HardState<'_>> {
    let mut groups = hard_state(coordinator);
    groups.retain(|hard| match hard {
        HardState::Classic(_, _, record) => {
            !record.protocol_type.is_empty() || record.generation > 0
        }
        HardState::Consumer(_) | HardState::Share(_) | HardState::Streams(_) => true,
        HardState::Offset(_) => false,
    });
    groups
}

/// Returns the committed offsets without their rates, which depend on records that compaction
/// removes.
fn offsets(coordinator: &GroupCoordinator) -> Vec<(&str, &str, i32, OffsetAndMetadata)> {
    let offsets = coordinator.committed_offsets();
    let result = offsets.map(|each| {
        (each.group_id, each.topic, each.partition, each.committed.clone().without_rate())
    });
    result.collect()
}
