//! Acknowledgements waiting to be sent to a broker. Performs no I/O.

use std::collections::BTreeMap;

use ottla_client_core::TopicPartition;
use ottla_wire::{TopicIdPartition, Uuid};

use super::buffer::{Lock, Records};
use super::record::AcknowledgeType;

/// The partition, broker and share session in which records were acquired. They can be acknowledged
/// only there.
#[derive(Clone, Debug)]
pub(super) struct RecordOrigin {
    pub(super) partition: TopicPartition,
    pub(super) topic_id: Uuid,
    pub(super) node: i32,
    /// The local sequence number of the share session with that broker.
    pub(super) session: u64,
}

impl RecordOrigin {
    pub(super) fn id(&self) -> TopicIdPartition {
        TopicIdPartition::new(self.topic_id, self.partition.partition)
    }
}

/// An acknowledgement of a contiguous range of offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AckRange {
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    /// `None` for a gap: offsets without a record.
    pub(super) kind: Option<AcknowledgeType>,
}

impl AckRange {
    /// Appends this decision to `acks`, merging it into the last entry if possible.
    pub(super) fn append_to(self, acks: &mut Vec<AckRange>) {
        match acks.last_mut() {
            Some(last)
                if last.kind == self.kind
                    && last.last_offset.checked_add(1) == Some(self.first_offset) =>
            {
                last.last_offset = self.last_offset;
            }
            _ => acks.push(self),
        }
    }
}

/// The trigger for a set of acknowledgements, which determines how long they may be delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AckTrigger {
    /// Gaps and corrupt batches. Sent with the next request.
    Unreadable,
    /// Undelivered records from a partition that is no longer being fetched. Sent immediately.
    Unassigned,
    /// A poll. Piggybacked on the poll's fetch, if there is one.
    Poll,
    /// A commit or close. Never piggybacked on a fetch, whose response may take a long time.
    Commit,
    /// A lock renewal for buffered records. Sent in a separate request, because a broker or group
    /// that does not support renewals would reject the other acknowledgements too.
    BufferRenewal(Lock),
}

/// The acknowledgements for one partition, in offset order.
#[derive(Debug)]
pub(super) struct Acknowledgements {
    pub(super) origin: RecordOrigin,
    pub(super) acks: Vec<AckRange>,
    /// Records that a poll returns again once their locks are renewed.
    pub(super) renewed: Option<Records>,
    pub(super) trigger: AckTrigger,
}

impl Acknowledgements {
    /// Creates acknowledgements of one type for records that were not delivered to the application.
    pub(super) fn for_records(
        origin: RecordOrigin,
        records: &Records,
        kind: AcknowledgeType,
        trigger: AckTrigger,
    ) -> Self {
        Self { origin, acks: records.ack_ranges(kind), renewed: None, trigger }
    }

    pub(super) fn renews_buffered(&self) -> bool {
        matches!(self.trigger, AckTrigger::BufferRenewal(_))
    }

    /// Returns each offset that has a record, with its acknowledgement type.
    pub(super) fn offsets(&self) -> Vec<(i64, AcknowledgeType)> {
        let decided = self.acks.iter().filter_map(|ack| {
            let kind = ack.kind?;
            Some((ack.first_offset..=ack.last_offset).map(move |offset| (offset, kind)))
        });
        decided.flatten().collect()
    }
}

/// A request's acknowledgements, keyed by partition and first offset. Brokers require them to be
/// sorted and non-overlapping.
#[derive(Debug, Default)]
pub(super) struct MergedAcks(pub(super) BTreeMap<TopicIdPartition, BTreeMap<i64, AckRange>>);

impl MergedAcks {
    /// Adds all of the decisions, or returns false and adds none if any offset is already covered.
    /// That happens when a record was delivered twice.
    pub(super) fn add(&mut self, acknowledgements: &Acknowledgements) -> bool {
        let known = self.0.entry(acknowledgements.origin.id()).or_default();
        let acks = acknowledgements.acks.iter();
        let overlaps = acks.clone().any(|ack| {
            let before = known.range(..=ack.last_offset).next_back();
            before.is_some_and(|(_, before)| before.last_offset >= ack.first_offset)
        });
        if !overlaps {
            known.extend(acks.map(|ack| (ack.first_offset, *ack)));
        }
        !overlaps
    }

    pub(super) fn has_renewals(&self) -> bool {
        let mut acks = self.0.values().flat_map(BTreeMap::values);
        acks.any(|ack| ack.kind == Some(AcknowledgeType::Renew))
    }
}
