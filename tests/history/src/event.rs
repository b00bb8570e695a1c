//! The entries of a history. All times are measured from the start of the run.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use ottla_wire::TopicPartition;

/// Identifies a record. Values increase in the order of the sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Value(pub u64);

impl Value {
    /// Returns the record's key. Most records share a few keys, which compaction deduplicates.
    /// These keys change over time, so that later writes do not hide the loss of a value.
    pub fn key(self) -> u64 {
        if self.0.is_multiple_of(3) { self.0 } else { self.0 / 40 * 40 + self.0 % 5 }
    }

    /// Returns true if the record deletes its key. Only shared keys are deleted.
    pub fn is_tombstone(self) -> bool {
        !self.0.is_multiple_of(3) && self.0 % 4 == 1
    }
}

/// A consumer group or share group, identified by the index of its workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupId(pub usize);

impl fmt::Display for GroupId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "group-{}", self.0)
    }
}

/// One client instance, which starts without connections or cached metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    pub id: u64,
    pub started_at: Duration,
}

/// The effect of an operation, as far as the client knows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Outcome {
    Ok,
    /// The operation has not taken effect and never will.
    Failed,
    /// The operation may take effect at any time after it began, or never.
    #[default]
    Unknown,
}

/// A record that was passed to a producer.
#[derive(Clone, Debug)]
pub struct Write {
    pub session: Session,
    pub partition: TopicPartition,
    pub is_idempotent: bool,
    pub transaction: Option<u64>,
    pub source: Option<Source>,
}

/// The input record from which a copier made a record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    pub group: GroupId,
    pub partition: TopicPartition,
    pub offset: i64,
}

/// A record that a poll returned.
#[derive(Clone, Debug)]
pub struct Read {
    pub session: Session,
    pub group: Option<GroupId>,
    pub partition: TopicPartition,
    pub offset: i64,
    pub value: Value,
    pub reads_committed: bool,
    /// The offset after the consumer's previous record, unless a rebalance came in between.
    pub position: Option<i64>,
}

/// An offset commit that has returned.
#[derive(Clone, Debug)]
pub struct Commit {
    pub group: GroupId,
    pub offset: i64,
    pub interval: Range<Duration>,
    pub outcome: Outcome,
}

/// A complete read of a partition after healing, while no transaction was open.
#[derive(Clone, Debug)]
pub struct Scan {
    pub session: Session,
    /// From the log start offset to the high watermark.
    pub offsets: Range<i64>,
}

/// A send, transaction or deletion has an unknown outcome until a later event resolves it.
#[derive(Clone, Debug)]
pub enum Event {
    Sent(Value, Write),
    Acknowledged {
        value: Value,
        offset: i64,
    },
    /// The record was written, but the client does not know its offset.
    Confirmed(Value),
    /// The record was definitely not written.
    SendFailed(Value),
    CommitRequested {
        transaction: u64,
    },
    /// `Ok` means committed, and `Failed` means aborted.
    TransactionEnded {
        transaction: u64,
        outcome: Outcome,
    },
    Read(Read),
    Scanned(TopicPartition, Scan),
    OffsetCommitted(TopicPartition, Commit),
    /// Reported only after healing, because a deposed coordinator may return stale offsets.
    OffsetFetched {
        group: GroupId,
        partition: TopicPartition,
        offset: Option<i64>,
    },
    /// A broker confirmed that a share consumer accepted a record.
    Accepted {
        read: Read,
        acquired_after: Duration,
    },
    DeletionRequested {
        session: Session,
        partition: TopicPartition,
        offset: i64,
    },
    /// The session's DeleteRecords request is no longer in flight.
    DeletionAnswered {
        session: Session,
        is_on_all_replicas: bool,
    },
    LogStartObserved {
        session: Session,
        partition: TopicPartition,
        offset: i64,
    },
    /// The brokers may advance the topic's log start offsets by themselves from now on.
    ExpiryPermitted {
        topic: String,
    },
    /// Compaction may remove the topic's tombstones from now on.
    TombstonesExpire {
        topic: String,
    },
    RecreationStarted {
        topic: String,
    },
    /// Every broker knows the new topic ID.
    RecreationFinished {
        topic: String,
    },
    LossPermitted,
    Restored {
        topic: String,
        keeps_records: bool,
    },
}

impl Event {
    /// Returns whether the event can hide a violation among the earlier events.
    pub fn discards_evidence(&self) -> bool {
        matches!(
            self,
            Self::DeletionRequested { .. }
                | Self::ExpiryPermitted { .. }
                | Self::TombstonesExpire { .. }
                | Self::RecreationStarted { .. }
                | Self::LossPermitted
                | Self::Restored { .. }
        )
    }
}
