//! Share group records and acknowledgement types.

use std::ops::Deref;

use ottla_client_core::{Error, TopicPartition};

use crate::record::ConsumerRecord;

/// A record that a share group has delivered. It dereferences to its [`ConsumerRecord`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareRecord {
    /// The record.
    pub record: ConsumerRecord,
    /// The number of times the record has been delivered to the group, including this delivery.
    pub delivery_count: i16,
}

impl Deref for ShareRecord {
    type Target = ConsumerRecord;

    fn deref(&self) -> &ConsumerRecord {
        &self.record
    }
}

/// How a delivered record is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum AcknowledgeType {
    /// The record was processed.
    Accept,
    /// Make the record available for redelivery, unless it has reached the group's delivery count
    /// limit.
    Release,
    /// The record cannot be processed. It is not redelivered, and goes to the dead-letter queue if
    /// the group has one.
    Reject,
    /// The record is still being processed. Its lock is renewed, and a later poll returns it again
    /// (KIP-1222).
    Renew,
}

/// The outcome of a partition's acknowledgements, which succeed or fail together.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct AcknowledgementCommit {
    /// The partition.
    pub partition: TopicPartition,
    /// The offsets in ascending order, each with its acknowledgement type.
    pub offsets: Vec<(i64, AcknowledgeType)>,
    /// After an error the records may be delivered again.
    pub result: Result<(), Error>,
}
