//! Decisions on their way to a broker. Pure.

use std::collections::BTreeMap;

use ottla_client_core::TopicPartition;
use ottla_wire::Uuid;

use super::record::AcknowledgeType;
use super::waiting::{Lock, Records};

/// A partition by the id of its topic.
pub(super) type PartitionId = (Uuid, i32);

/// The place where records were acquired. They can be acknowledged nowhere else.
#[derive(Clone, Debug)]
pub(super) struct Origin {
    pub(super) partition: TopicPartition,
    pub(super) topic_id: Uuid,
    pub(super) node: i32,
    /// Number of the session with that broker.
    pub(super) session: u64,
}

impl Origin {
    pub(super) fn id(&self) -> PartitionId {
        (self.topic_id, self.partition.partition)
    }
}

/// One decision on neighbouring offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Decision {
    pub(super) first_offset: i64,
    pub(super) last_offset: i64,
    /// `None` for a gap: offsets without a record.
    pub(super) kind: Option<AcknowledgeType>,
}

impl Decision {
    /// Appends it to `decisions`, or extends the last of them.
    pub(super) fn append_to(self, decisions: &mut Vec<Decision>) {
        match decisions.last_mut() {
            Some(last)
                if last.kind == self.kind
                    && last.last_offset.checked_add(1) == Some(self.first_offset) =>
            {
                last.last_offset = self.last_offset;
            }
            _ => decisions.push(self),
        }
    }
}

/// The occasion of acknowledgements, which says how long they may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// Gaps and corrupt batches: they wait for the next request.
    Unreadable,
    /// Offsets that the application never got, of a partition that is not fetched any more: they do not wait.
    Unassigned,
    /// A poll: they go with its fetch if there is one.
    Poll,
    /// A commit or a close: they never go with a fetch, whose response may be long in coming.
    Commit,
    /// A renewal of records that wait for a poll. It shares no request with other causes, since a broker or a group that
    /// does not support renewals would reject those too.
    Waiting(Lock),
}

/// Decisions in one partition, in the order of their offsets.
#[derive(Debug)]
pub(super) struct Acknowledgements {
    pub(super) origin: Origin,
    pub(super) decisions: Vec<Decision>,
    /// Records that a poll returns again once their locks are renewed.
    pub(super) renewed: Option<Records>,
    pub(super) cause: Cause,
}

impl Acknowledgements {
    /// The same decision for records that the application does not have.
    pub(super) fn of_all(
        origin: Origin,
        records: &Records,
        kind: AcknowledgeType,
        cause: Cause,
    ) -> Self {
        Self { origin, decisions: records.decisions(kind), renewed: None, cause }
    }

    pub(super) fn renews_waiting(&self) -> bool {
        matches!(self.cause, Cause::Waiting(_))
    }

    /// Each offset that has a record, with its decision.
    pub(super) fn offsets(&self) -> Vec<(i64, AcknowledgeType)> {
        let decided = self.decisions.iter().filter_map(|decision| {
            let kind = decision.kind?;
            Some((decision.first_offset..=decision.last_offset).map(move |offset| (offset, kind)))
        });
        decided.flatten().collect()
    }
}

/// The decisions of one request, by partition and first offset: brokers want them in order, without overlap.
#[derive(Debug, Default)]
pub(super) struct Merged(pub(super) BTreeMap<PartitionId, BTreeMap<i64, Decision>>);

impl Merged {
    /// Adds all decisions, or none if an offset has one already: a record that was delivered twice has two.
    pub(super) fn add(&mut self, acknowledgements: &Acknowledgements) -> bool {
        let known = self.0.entry(acknowledgements.origin.id()).or_default();
        let decisions = acknowledgements.decisions.iter();
        let overlaps = decisions.clone().any(|decision| {
            let before = known.range(..=decision.last_offset).next_back();
            before.is_some_and(|(_, before)| before.last_offset >= decision.first_offset)
        });
        if !overlaps {
            known.extend(decisions.map(|decision| (decision.first_offset, *decision)));
        }
        !overlaps
    }

    pub(super) fn has_renewals(&self) -> bool {
        let mut decisions = self.0.values().flat_map(BTreeMap::values);
        decisions.any(|decision| decision.kind == Some(AcknowledgeType::Renew))
    }
}
