//! Tracks records that were delivered to the application and await acknowledgement. Performs no
//! I/O.

use std::collections::BTreeMap;

use super::acknowledgements::{AckRange, AckTrigger, Acknowledgements, RecordOrigin};
use super::buffer::Records;
use super::record::{AcknowledgeType, ShareRecord};

/// Records from the last poll whose acknowledgements have not been sent yet.
#[derive(Debug, Default)]
pub(super) struct InFlightRecords(Vec<InFlightPartition>);

#[derive(Debug)]
struct InFlightPartition {
    origin: RecordOrigin,
    /// In ascending order.
    offsets: Vec<(i64, Option<AcknowledgeType>)>,
    renewed: BTreeMap<i64, ShareRecord>,
}

impl InFlightRecords {
    /// Adds the records that a poll returns. `kind` is their default acknowledgement type.
    pub(super) fn add(
        &mut self,
        origin: RecordOrigin,
        records: &[ShareRecord],
        kind: Option<AcknowledgeType>,
    ) {
        let offsets = records.iter().map(|record| (record.offset, kind)).collect();
        self.0.push(InFlightPartition { origin, offsets, renewed: BTreeMap::new() });
    }

    /// Sets a record's acknowledgement type, replacing any earlier one. Returns false if the record
    /// is not held.
    pub(super) fn acknowledge(&mut self, record: &ShareRecord, kind: AcknowledgeType) -> bool {
        let mut is_in_flight = false;
        for in_flight in &mut self.0 {
            let partition = &in_flight.origin.partition;
            if partition.partition != record.partition || partition.topic != record.topic {
                continue;
            }
            let found =
                in_flight.offsets.binary_search_by_key(&record.offset, |(offset, _)| *offset);
            let Ok(index) = found else { continue };
            in_flight.offsets[index].1 = Some(kind);
            match kind {
                AcknowledgeType::Renew => in_flight.renewed.insert(record.offset, record.clone()),
                _ => in_flight.renewed.remove(&record.offset),
            };
            is_in_flight = true;
        }
        is_in_flight
    }

    pub(super) fn has_unacknowledged(&self) -> bool {
        self.0.iter().flat_map(|in_flight| &in_flight.offsets).any(|(_, kind)| kind.is_none())
    }

    /// Removes and returns the acknowledgements. Unacknowledged records remain held.
    pub(super) fn take_acknowledgements(&mut self, trigger: AckTrigger) -> Vec<Acknowledgements> {
        let mut taken = Vec::new();
        for in_flight in &mut self.0 {
            let mut acks = Vec::new();
            in_flight.offsets.retain(|&(offset, kind)| {
                if kind.is_some() {
                    let ack = AckRange { first_offset: offset, last_offset: offset, kind };
                    ack.append_to(&mut acks);
                }
                kind.is_none()
            });
            if !acks.is_empty() {
                let renewed: Vec<_> =
                    std::mem::take(&mut in_flight.renewed).into_values().collect();
                let renewed = (!renewed.is_empty()).then_some(Records::Renewed(renewed));
                let origin = in_flight.origin.clone();
                taken.push(Acknowledgements { origin, acks, renewed, trigger });
            }
        }
        self.0.retain(|in_flight| !in_flight.offsets.is_empty());
        taken
    }
}
