//! Decides what to do with a batch, given the broker's response. Performs no I/O.

use ottla_wire::ErrorCode;

/// The next step for a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The batch is written.
    Done,
    /// An earlier attempt wrote the batch, but the broker no longer knows at which offset.
    Duplicate,
    /// Retry after a backoff.
    Again,
    /// Retry with a new epoch, because the broker expects a different sequence number.
    RetryWithNewEpoch,
    /// Split the batch into smaller batches.
    Split,
    /// Fail the batch.
    Refused,
}

/// Returns true if this error guarantees that nothing was written. A broker that loses leadership
/// during replication cannot know whether the followers have the batch.
pub(super) fn is_unwritten(code: ErrorCode) -> bool {
    use ErrorCode::*;
    match code {
        ConcurrentTransactions
        | NotEnoughReplicas
        | OutOfOrderSequenceNumber
        | UnknownProducerId => true,
        code => !code.is_retriable() && code != UnknownServerError,
    }
}

/// The inputs to a verdict.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchContext {
    pub(super) code: ErrorCode,
    pub(super) record_count: i32,
    pub(super) retries_left: bool,
    /// True if no earlier batch of the partition is outstanding. `None` without idempotence.
    pub(super) is_next: Option<bool>,
    /// True for a transactional batch. Only the coordinator can bump its epoch, after an abort.
    pub(super) is_transactional: bool,
}

/// Chooses the next step.
pub(super) fn judge(facts: &BatchContext) -> Verdict {
    match (facts.code, facts.is_next) {
        (ErrorCode::None, _) => Verdict::Done,
        (ErrorCode::DuplicateSequenceNumber, Some(_)) => Verdict::Duplicate,
        // Splitting does not count as a retry, because each part is smaller than the rejected
        // batch.
        (ErrorCode::MessageTooLarge, _) if facts.record_count > 1 => Verdict::Split,
        _ if !facts.retries_left => Verdict::Refused,
        // An earlier batch is outstanding. Once it is written, this sequence number will be in
        // order.
        (ErrorCode::OutOfOrderSequenceNumber, Some(false)) => Verdict::Again,
        (ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId, Some(_)) => {
            if facts.is_transactional { Verdict::Refused } else { Verdict::RetryWithNewEpoch }
        }
        (code, _) if code.is_retriable() => Verdict::Again,
        _ => Verdict::Refused,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_of_a_former_leader_may_be_written() {
        use ErrorCode::*;
        for code in [
            NotLeaderOrFollower,
            UnknownTopicOrPartition,
            RequestTimedOut,
            NotEnoughReplicasAfterAppend,
            KafkaStorageError,
            UnknownServerError,
        ] {
            assert!(!is_unwritten(code), "{code:?}");
        }
        for code in [NotEnoughReplicas, OutOfOrderSequenceNumber, InvalidRecord] {
            assert!(is_unwritten(code), "{code:?}");
        }
    }

    #[test]
    fn error_codes_map_to_batch_verdicts() {
        use ErrorCode::*;
        // code, records, retries left, is next, verdict
        let cases = [
            (None, 1, true, Option::None, Verdict::Done),
            (DuplicateSequenceNumber, 1, true, Some(true), Verdict::Duplicate),
            (NotLeaderOrFollower, 1, true, Option::None, Verdict::Again),
            (NotLeaderOrFollower, 1, false, Option::None, Verdict::Refused),
            (OutOfOrderSequenceNumber, 1, true, Some(false), Verdict::Again),
            (OutOfOrderSequenceNumber, 1, true, Some(true), Verdict::RetryWithNewEpoch),
            (OutOfOrderSequenceNumber, 1, true, Option::None, Verdict::Refused),
            (UnknownProducerId, 1, true, Some(true), Verdict::RetryWithNewEpoch),
            (MessageTooLarge, 2, false, Some(true), Verdict::Split),
            (MessageTooLarge, 1, true, Some(true), Verdict::Refused),
            (InvalidRecord, 5, true, Some(true), Verdict::Refused),
            (TopicAuthorizationFailed, 1, true, Some(true), Verdict::Refused),
        ];
        for (code, record_count, retries_left, is_next, expected) in cases {
            let is_transactional = false;
            let facts =
                BatchContext { code, record_count, retries_left, is_next, is_transactional };
            assert_eq!(judge(&facts), expected, "{facts:?}");
            let is_bumped = expected == Verdict::RetryWithNewEpoch;
            let expected = if is_bumped { Verdict::Refused } else { expected };
            let facts = BatchContext { is_transactional: true, ..facts };
            assert_eq!(judge(&facts), expected, "{facts:?}");
        }
    }
}
