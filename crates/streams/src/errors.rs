//! Errors of the clients as those of Kafka Streams.

use std::collections::BTreeSet;

use ottla_client::{Error as ClientError, ErrorCode, ErrorKind as ClientErrorKind};
use ottla_streams_core::assignor::JVM_MEMBERS;
use ottla_streams_core::{Error, ErrorKind};

/// Error of class `StreamsException`.
pub(crate) fn streams(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Streams, message)
}

/// Failure of a client. Its kind is `Timeout` if another attempt may succeed.
pub(crate) fn failed(error: &ClientError) -> Error {
    if error.code() == Some(ErrorCode::InconsistentGroupProtocol) {
        return streams(JVM_MEMBERS).caused_by(streams(error.to_string()));
    }
    if let ClientError::NoOffset { partitions } = error {
        let topics: BTreeSet<_> = partitions.iter().map(|partition| &*partition.topic).collect();
        let topics: Vec<_> = topics.into_iter().collect();
        return streams(format!(
            "No valid committed offset found for input [{}] and no valid reset policy configured.",
            topics.join(", ")
        ));
    }
    let kind = if is_migration(error) {
        ErrorKind::TaskMigrated
    } else if matches!(error, ClientError::Resolve { .. }) {
        // Kafka refuses to start with such a `bootstrap.servers`.
        ErrorKind::Config
    } else if is_temporary(error) {
        ErrorKind::Timeout
    } else {
        ErrorKind::Streams
    };
    Error::new(kind, error.to_string())
}

/// Failure that stands in the way of a task's records. If another attempt may succeed, the task goes back to its last
/// commit, and the records come again.
pub(crate) fn failed_records(message: impl Into<String>, error: &ClientError) -> Error {
    let cause = failed(error);
    let kind = match cause.kind() {
        ErrorKind::TaskMigrated => return cause,
        // Names that led to the cluster before are missing in an outage.
        ErrorKind::Timeout | ErrorKind::Config => ErrorKind::TaskCorrupted,
        _ => ErrorKind::Streams,
    };
    Error::new(kind, message).caused_by(cause)
}

/// True for errors which say that another member may have this one's tasks by now, or that the coordinator has ended the
/// transaction in an outage: `InvalidTxnState` is its answer to a commit after `transaction.timeout.ms`.
fn is_migration(error: &ClientError) -> bool {
    matches!(error, ClientError::CommitFailed)
        || matches!(
            error.code(),
            Some(
                ErrorCode::IllegalGeneration
                    | ErrorCode::UnknownMemberId
                    | ErrorCode::StaleMemberEpoch
                    | ErrorCode::RebalanceInProgress
                    | ErrorCode::ProducerFenced
                    | ErrorCode::InvalidProducerEpoch
                    | ErrorCode::InvalidProducerIdMapping
                    | ErrorCode::InvalidTxnState
            )
        )
}

/// True for failures of the network, time-outs, and codes that a later attempt may not meet.
fn is_temporary(error: &ClientError) -> bool {
    match error {
        ClientError::TransactionFailed { cause, .. }
        | ClientError::ProducerFailed { cause, .. } => is_temporary(cause),
        ClientError::TransactionAborted => true,
        _ => {
            error.is_retriable()
                || matches!(error.kind(), ClientErrorKind::Timeout | ClientErrorKind::Network)
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::TopicPartition;

    use super::*;

    #[test]
    fn outages_are_told_from_refusals() {
        let expired =
            || ClientError::Expired { partition: TopicPartition::new("t", 0), count: 1, age_ms: 2 };
        let of_transaction = |cause: ClientError| ClientError::TransactionFailed {
            detail: "failed".to_owned(),
            cause: Box::new(cause),
        };
        let timeout = || ClientError::Timeout {
            operation: "OffsetCommit".to_owned(),
            timeout_ms: 1,
            last: None,
        };
        let unresolved = ClientError::Resolve {
            addresses: "kafka:9092".to_owned(),
            source: std::sync::Arc::new(std::io::ErrorKind::NotFound.into()),
        };
        // error, its kind, the kind for the records that it concerns
        let cases = [
            (expired(), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (timeout(), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (ClientError::buffer_full(1, 2, 3, 4), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (ErrorCode::NotEnoughReplicas.into(), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (of_transaction(expired()), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (
                of_transaction(ErrorCode::ProducerFenced.into()),
                ErrorKind::TaskMigrated,
                ErrorKind::TaskMigrated,
            ),
            (ErrorCode::InvalidTxnState.into(), ErrorKind::TaskMigrated, ErrorKind::TaskMigrated),
            (ErrorCode::StaleMemberEpoch.into(), ErrorKind::TaskMigrated, ErrorKind::TaskMigrated),
            (
                of_transaction(ErrorCode::TopicAuthorizationFailed.into()),
                ErrorKind::Streams,
                ErrorKind::Streams,
            ),
            (ErrorCode::MessageTooLarge.into(), ErrorKind::Streams, ErrorKind::Streams),
            // Another instance has the name of this one: to join again would fence that one in turn.
            (ErrorCode::FencedInstanceId.into(), ErrorKind::Streams, ErrorKind::Streams),
            (unresolved, ErrorKind::Config, ErrorKind::TaskCorrupted),
        ];
        for (error, kind, of_records) in cases {
            assert_eq!(failed(&error).kind(), kind, "{error}");
            assert_eq!(failed_records("not sent", &error).kind(), of_records, "{error}");
        }
    }
}
