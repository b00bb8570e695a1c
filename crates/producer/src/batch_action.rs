//! Decides what to do with a batch, given the broker's response. Performs no I/O.

use ottla_wire::ErrorCode;

/// The next step for a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BatchAction {
    /// The batch was written.
    Done,
    /// An earlier attempt wrote the batch, but the broker no longer knows at which offset.
    Duplicate,
    /// Retry after a backoff.
    Retry,
    /// Retry with a new epoch, because the broker expects a different sequence number.
    RetryWithNewEpoch,
    /// Split the batch into smaller batches.
    Split,
    /// Fail the batch.
    Fail,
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
    /// True if no earlier batch for the partition is outstanding. `None` without idempotence.
    pub(super) is_next: Option<bool>,
    /// True for a transactional batch. Only the coordinator can bump its epoch, after an abort.
    pub(super) is_transactional: bool,
}

/// Chooses the next step.
pub(super) fn next_action(context: &BatchContext) -> BatchAction {
    match (context.code, context.is_next) {
        (ErrorCode::None, _) => BatchAction::Done,
        (ErrorCode::DuplicateSequenceNumber, Some(_)) => BatchAction::Duplicate,
        // Splitting does not count as a retry, because each part is smaller than the rejected
        // batch.
        (ErrorCode::MessageTooLarge, _) if context.record_count > 1 => BatchAction::Split,
        _ if !context.retries_left => BatchAction::Fail,
        // An earlier batch is outstanding. Once it is written, this sequence number will be in
        // order.
        (ErrorCode::OutOfOrderSequenceNumber, Some(false)) => BatchAction::Retry,
        (ErrorCode::OutOfOrderSequenceNumber | ErrorCode::UnknownProducerId, Some(_)) => {
            if context.is_transactional {
                BatchAction::Fail
            } else {
                BatchAction::RetryWithNewEpoch
            }
        }
        (code, _) if code.is_retriable() => BatchAction::Retry,
        _ => BatchAction::Fail,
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
    fn error_codes_map_to_batch_actions() {
        use ErrorCode::*;
        // code, records, retries left, is next, verdict
        let cases = [
            (None, 1, true, Option::None, BatchAction::Done),
            (DuplicateSequenceNumber, 1, true, Some(true), BatchAction::Duplicate),
            (NotLeaderOrFollower, 1, true, Option::None, BatchAction::Retry),
            (NotLeaderOrFollower, 1, false, Option::None, BatchAction::Fail),
            (OutOfOrderSequenceNumber, 1, true, Some(false), BatchAction::Retry),
            (OutOfOrderSequenceNumber, 1, true, Some(true), BatchAction::RetryWithNewEpoch),
            (OutOfOrderSequenceNumber, 1, true, Option::None, BatchAction::Fail),
            (UnknownProducerId, 1, true, Some(true), BatchAction::RetryWithNewEpoch),
            (MessageTooLarge, 2, false, Some(true), BatchAction::Split),
            (MessageTooLarge, 1, true, Some(true), BatchAction::Fail),
            (InvalidRecord, 5, true, Some(true), BatchAction::Fail),
            (TopicAuthorizationFailed, 1, true, Some(true), BatchAction::Fail),
        ];
        for (code, record_count, retries_left, is_next, expected) in cases {
            let is_transactional = false;
            let context =
                BatchContext { code, record_count, retries_left, is_next, is_transactional };
            assert_eq!(next_action(&context), expected, "{context:?}");
            let is_bumped = expected == BatchAction::RetryWithNewEpoch;
            let expected = if is_bumped { BatchAction::Fail } else { expected };
            let context = BatchContext { is_transactional: true, ..context };
            assert_eq!(next_action(&context), expected, "{context:?}");
        }
    }
}
