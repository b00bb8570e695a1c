//! Records of a share group, and decisions on them.

use std::ops::Deref;

use ottla_client_core::{Error, TopicPartition};

use crate::record::ConsumerRecord;

/// A record that a share group has delivered. It dereferences to its [`ConsumerRecord`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareRecord {
    /// The record.
    pub record: ConsumerRecord,
    /// Number of deliveries to the group, this one included.
    pub delivery_count: i16,
}

impl Deref for ShareRecord {
    type Target = ConsumerRecord;

    fn deref(&self) -> &ConsumerRecord {
        &self.record
    }
}

/// The decision on a delivered record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum AcknowledgeType {
    /// The record was processed.
    Accept,
    /// The record shall be delivered again, unless it has reached the group's limit of deliveries.
    Release,
    /// The record can't be processed: it is not delivered again, and becomes a dead letter if the group has them.
    Reject,
    /// Processing goes on: the lock starts anew, and a later poll returns the record again (KIP-1222).
    Renew,
}

/// The outcome of acknowledgements in one partition, which succeed or fail together.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AcknowledgementCommit {
    /// The partition.
    pub partition: TopicPartition,
    /// The offsets in ascending order, each with its decision.
    pub offsets: Vec<(i64, AcknowledgeType)>,
    /// After an error the records may be delivered again.
    pub result: Result<(), Error>,
}
