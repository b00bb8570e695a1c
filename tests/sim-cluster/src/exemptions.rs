//! Every behavior that a check excuses although a user might call it a bug, and every fault that is
//! withheld because the cluster could not recover from it.
//!
//! An exemption is a product decision. A check asks for it only when it would otherwise fail, so the
//! summary shows how many seeds depend on each exemption.

use std::cell::RefCell;
use std::collections::BTreeSet;

/// See [`REASONS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Exemption {
    DuplicateAfterDeletion,
    SequenceGapAfterDeletion,
    WriteAfterProducerClosed,
    DeletionWithOfflineReplica,
    FollowerStartsLater,
    OffsetsOfRecreatedTopic,
    DeliveryAttemptsExhausted,
    CoordinatorsAfterLoss,
    CompactionBeforeLoss,
    ManualElectionAfterLoss,
    IncompleteDisklessCandidate,
    DisklessTruncation,
    ExitWithFaultyDisk,
    RestartAfterFaultyDisk,
    RestartAfterFullVolume,
    RestartAfterUnregistration,
    DamagedBroker,
    BatchMovedIntoGap,
    OnlyCandidateSurvives,
    TooManyDeadBrokers,
    DivergenceBeforeStart,
    StopDuringTruncation,
}

/// The reason for each exemption, which the summary prints.
pub(crate) const REASONS: &[(Exemption, &str)] = &[
    (
        Exemption::DuplicateAfterDeletion,
        "As in Kafka, an idempotent producer may repeat batches if one of its batches, or its \
         topic, is deleted before it is acknowledged, because the leader cannot recognize the retry.",
    ),
    (
        Exemption::SequenceGapAfterDeletion,
        "As in Kafka, a leader that has none of a producer's batches accepts any sequence number.",
    ),
    (
        Exemption::WriteAfterProducerClosed,
        "A throttled request can be processed after its producer has closed, so an unacknowledged \
         record may be appended after the final scan.",
    ),
    (
        Exemption::DeletionWithOfflineReplica,
        "As in Kafka, DeleteRecords waits only for live replicas, so another replica may later be \
         elected with its old log start offset.",
    ),
    (
        Exemption::FollowerStartsLater,
        "A follower applies retention by itself, and a former leader may have applied a \
         DeleteRecords request that never completed.",
    ),
    (
        Exemption::OffsetsOfRecreatedTopic,
        "The history identifies topics by name, so it cannot tell to which incarnation a committed \
         offset belongs.",
    ),
    (
        Exemption::DeliveryAttemptsExhausted,
        "A share group without a dead-letter topic drops a record after its last delivery attempt, \
         and the broker lists that as a failure for an hour. A member must still have received it.",
    ),
    (
        Exemption::CoordinatorsAfterLoss,
        "After faults that exceed the durability guarantees, a transaction may stay open, and a \
         group may lose its progress.",
    ),
    (
        Exemption::CompactionBeforeLoss,
        "As in Kafka, replicas differ if one of them has compacted a record away in favor of a \
         record that an unclean election then removes. A coordinator may then load a partial state.",
    ),
    (
        Exemption::ManualElectionAfterLoss,
        "Internal topics disable unclean elections, so an operator has to elect a leader after the \
         last in-sync replica has lost its disk.",
    ),
    (
        Exemption::IncompleteDisklessCandidate,
        "An electable replica of a diskless partition may lack committed records, because it \
         recovers them from the bucket before it serves.",
    ),
    (
        Exemption::DisklessTruncation,
        "A replica of a diskless partition may discard committed records when the leader changes, \
         because the bucket has them.",
    ),
    (Exemption::ExitWithFaultyDisk, "A node may exit while one of its disks fails."),
    (
        Exemption::RestartAfterFaultyDisk,
        "A log that could not be opened at startup stays offline until the next restart \
         (docs/disks.md).",
    ),
    (
        Exemption::RestartAfterFullVolume,
        "If a power failure leaves no space to replay the write-ahead log, the node needs a \
         restart after space has been freed (docs/disks.md).",
    ),
    (
        Exemption::RestartAfterUnregistration,
        "As in Kafka, a broker registers only at startup, so it needs a restart if a delayed \
         request unregisters it.",
    ),
    (
        Exemption::DamagedBroker,
        "Fetches send batches unchecked, so the logs of a broker with flipped bits, and the records \
         that clients receive meanwhile, are not checked until the files are restored.",
    ),
    (
        Exemption::BatchMovedIntoGap,
        "No flipped bit moves a batch into an adjacent gap of a compacted log. Kafka's checksum \
         does not cover the base offset, so that log is valid (docs/disks.md).",
    ),
    (
        Exemption::OnlyCandidateSurvives,
        "No broker dies permanently while it is the only possible leader of a partition that is \
         not diskless, because only an unclean election could replace it.",
    ),
    (
        Exemption::TooManyDeadBrokers,
        "The balancer does not replace replicas while more than 40% of the brokers are down.",
    ),
    (
        Exemption::DivergenceBeforeStart,
        "After an unclean election on its source, a mirror's first batch may overlap other records \
         below the log start offset, where no client can read.",
    ),
    (
        Exemption::StopDuringTruncation,
        "If a stop interrupts a mirror's truncation, the leader's log decides whether the records \
         remain, as in an unclean election.",
    ),
];

thread_local! {
    static USED: RefCell<BTreeSet<Exemption>> = RefCell::default();
}

impl Exemption {
    /// Returns `condition`, and records a use of the exemption if it is true.
    pub fn applies_if(self, condition: bool) -> bool {
        if condition {
            self.record();
        }
        condition
    }

    /// Records a use of the exemption.
    pub fn record(self) {
        assert!(REASONS.iter().any(|(listed, _)| *listed == self), "{self:?} needs a reason");
        USED.with_borrow_mut(|used| used.insert(self));
    }

    pub fn name(self) -> String {
        format!("{self:?}")
    }
}

impl From<history::Exemption> for Exemption {
    fn from(exemption: history::Exemption) -> Self {
        match exemption {
            history::Exemption::DuplicateAfterDeletion => Self::DuplicateAfterDeletion,
            history::Exemption::WriteAfterProducerClosed => Self::WriteAfterProducerClosed,
            history::Exemption::OffsetsOfRecreatedTopic => Self::OffsetsOfRecreatedTopic,
            history::Exemption::CoordinatorsAfterLoss => Self::CoordinatorsAfterLoss,
            history::Exemption::CompactionBeforeLoss => Self::CompactionBeforeLoss,
        }
    }
}

/// Returns the names of the exemptions that the run on this thread has used.
pub(crate) fn used() -> Vec<String> {
    USED.with_borrow(|used| used.iter().map(|exemption| exemption.name()).collect())
}
