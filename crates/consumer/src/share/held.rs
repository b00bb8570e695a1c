//! Tracks records that were delivered to the application and await acknowledgement. Performs no
//! I/O.

use std::collections::BTreeMap;

use super::acknowledgements::{Acknowledgements, Cause, Decision, Origin};
use super::record::{AcknowledgeType, ShareRecord};
use super::waiting::Records;

/// Records from the last poll whose acknowledgements have not been sent yet.
#[derive(Debug, Default)]
pub(super) struct Held(Vec<HeldPartition>);

#[derive(Debug)]
struct HeldPartition {
    origin: Origin,
    /// In ascending order.
    offsets: Vec<(i64, Option<AcknowledgeType>)>,
    renewed: BTreeMap<i64, ShareRecord>,
}

impl Held {
    /// Adds the records that a poll returns. `kind` is their default acknowledgement type.
    pub(super) fn add(
        &mut self,
        origin: Origin,
        records: &[ShareRecord],
        kind: Option<AcknowledgeType>,
    ) {
        let offsets = records.iter().map(|record| (record.offset, kind)).collect();
        self.0.push(HeldPartition { origin, offsets, renewed: BTreeMap::new() });
    }

    /// Sets a record's acknowledgement type, replacing any earlier one. Returns false if the record
    /// is not held.
    pub(super) fn decide(&mut self, record: &ShareRecord, kind: AcknowledgeType) -> bool {
        let mut is_held = false;
        for held in &mut self.0 {
            let partition = &held.origin.partition;
            if partition.partition != record.partition || partition.topic != record.topic {
                continue;
            }
            let found = held.offsets.binary_search_by_key(&record.offset, |(offset, _)| *offset);
            let Ok(index) = found else { continue };
            held.offsets[index].1 = Some(kind);
            match kind {
                AcknowledgeType::Renew => held.renewed.insert(record.offset, record.clone()),
                _ => held.renewed.remove(&record.offset),
            };
            is_held = true;
        }
        is_held
    }

    pub(super) fn has_undecided(&self) -> bool {
        self.0.iter().flat_map(|held| &held.offsets).any(|(_, kind)| kind.is_none())
    }

    /// Removes and returns the acknowledgements. Unacknowledged records remain held.
    pub(super) fn take_decided(&mut self, cause: Cause) -> Vec<Acknowledgements> {
        let mut taken = Vec::new();
        for held in &mut self.0 {
            let mut decisions = Vec::new();
            held.offsets.retain(|&(offset, kind)| {
                if kind.is_some() {
                    let decision = Decision { first_offset: offset, last_offset: offset, kind };
                    decision.append_to(&mut decisions);
                }
                kind.is_none()
            });
            if !decisions.is_empty() {
                let renewed: Vec<_> = std::mem::take(&mut held.renewed).into_values().collect();
                let renewed = (!renewed.is_empty()).then_some(Records::Renewed(renewed));
                let origin = held.origin.clone();
                taken.push(Acknowledgements { origin, decisions, renewed, cause });
            }
        }
        self.0.retain(|held| !held.offsets.is_empty());
        taken
    }
}
