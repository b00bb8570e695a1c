//! Breaks in the sequence of records that a consumer reads from a partition.

use std::fmt;

use ottla_client_core::TopicPartition;
use ottla_wire::Uuid;

/// The reason why a partition's next record does not follow the previous one. See
/// [`Consumer::take_discontinuities`](crate::Consumer::take_discontinuities).
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Discontinuity {
    /// Records were deleted before the consumer read them, for example by retention.
    Deleted {
        /// The partition.
        partition: TopicPartition,
        /// The first deleted offset.
        first: i64,
        /// The last deleted offset.
        last: i64,
    },
    /// The topic was deleted and created again.
    Recreated {
        /// The partition.
        partition: TopicPartition,
        /// The ID of the deleted topic.
        old_id: Uuid,
        /// The ID of the new topic.
        new_id: Uuid,
    },
    /// The position was after the end of the log.
    BeyondEnd {
        /// The partition.
        partition: TopicPartition,
        /// The position.
        offset: i64,
    },
}

impl Discontinuity {
    /// Returns the affected partition.
    pub fn partition(&self) -> &TopicPartition {
        match self {
            Self::Deleted { partition, .. }
            | Self::Recreated { partition, .. }
            | Self::BeyondEnd { partition, .. } => partition,
        }
    }
}

impl fmt::Display for Discontinuity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deleted { partition, first, last } => write!(
                formatter,
                "Offsets {first} to {last} of {partition} were deleted before they were read"
            ),
            Self::Recreated { partition, .. } => {
                write!(formatter, "Topic {} was deleted and created again", partition.topic)
            }
            Self::BeyondEnd { partition, offset } => {
                write!(formatter, "Offset {offset} of {partition} is after the end of the log")
            }
        }
    }
}
