//! Converts client errors to Kafka Streams errors.

use std::collections::BTreeSet;

use ottla_client::{Error as ClientError, ErrorCode, ErrorKind as ClientErrorKind};
use ottla_streams_core::assignor::JVM_MEMBERS;
use ottla_streams_core::{Error, ErrorKind};

/// The message of the error for a transactional producer that cannot start.
pub const NO_TRANSACTIONS: &str =
    "Cannot initialize the transactions that processing.guarantee=exactly_once_v2 needs";

/// Creates the equivalent of a `StreamsException`.
pub(crate) fn streams_error(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Streams, message)
}

/// Converts a client error. The kind is `Timeout` if a retry may succeed.
pub(crate) fn client_error(error: &ClientError) -> Error {
    if error.code() == Some(ErrorCode::InconsistentGroupProtocol) {
        return streams_error(JVM_MEMBERS).caused_by(streams_error(error.to_string()));
    }
    if let ClientError::NoOffset { partitions } = error {
        let topics: BTreeSet<_> = partitions.iter().map(|partition| &*partition.topic).collect();
        let topics: Vec<_> = topics.into_iter().collect();
        return streams_error(format!(
            "No valid committed offset found for input [{}] and no valid reset policy configured.",
            topics.join(", ")
        ));
    }
    let kind = if is_migration(error) {
        ErrorKind::TaskMigrated
    } else if matches!(error, ClientError::Resolve { .. }) {
        // Kafka Streams fails at startup if `bootstrap.servers` cannot be resolved.
        ErrorKind::Config
    } else if is_retriable(error) {
        ErrorKind::Timeout
    } else {
        ErrorKind::Streams
    };
    Error::new(kind, error.to_string())
}

/// Converts a client error that affects a task's records. If a retry may succeed, the task rolls
/// back to its last commit and reprocesses the records.
pub(crate) fn record_error(message: impl Into<String>, error: &ClientError) -> Error {
    let cause = client_error(error);
    let kind = match cause.kind() {
        ErrorKind::TaskMigrated => return cause,
        // Host names that resolved earlier can stop resolving during an outage.
        ErrorKind::Timeout | ErrorKind::Config => ErrorKind::TaskCorrupted,
        _ => ErrorKind::Streams,
    };
    Error::new(kind, message).caused_by(cause)
}

/// Returns true if another member may now own this member's tasks, or if the coordinator aborted
/// the transaction during an outage. A commit after `transaction.timeout.ms` fails with
/// `InvalidTxnState`.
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

/// Returns true for network failures, timeouts and retriable error codes.
fn is_retriable(error: &ClientError) -> bool {
    match error {
        ClientError::TransactionFailed { cause, .. }
        | ClientError::ProducerFailed { cause, .. } => is_retriable(cause),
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
    fn outages_are_distinguished_from_rejections() {
        let expired =
            || ClientError::Expired { partition: TopicPartition::new("t", 0), count: 1, age_ms: 2 };
        let transaction_error = |cause: ClientError| ClientError::TransactionFailed {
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
        // (error, kind from `failed`, kind from `record_error`)
        let cases = [
            (expired(), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (timeout(), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (ClientError::buffer_full(1, 2, 3, 4), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (ErrorCode::NotEnoughReplicas.into(), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (transaction_error(expired()), ErrorKind::Timeout, ErrorKind::TaskCorrupted),
            (
                transaction_error(ErrorCode::ProducerFenced.into()),
                ErrorKind::TaskMigrated,
                ErrorKind::TaskMigrated,
            ),
            (ErrorCode::InvalidTxnState.into(), ErrorKind::TaskMigrated, ErrorKind::TaskMigrated),
            (ErrorCode::StaleMemberEpoch.into(), ErrorKind::TaskMigrated, ErrorKind::TaskMigrated),
            (
                transaction_error(ErrorCode::TopicAuthorizationFailed.into()),
                ErrorKind::Streams,
                ErrorKind::Streams,
            ),
            (ErrorCode::MessageTooLarge.into(), ErrorKind::Streams, ErrorKind::Streams),
            // Another instance has the same instance ID. Rejoining would fence that instance in
            // turn.
            (ErrorCode::FencedInstanceId.into(), ErrorKind::Streams, ErrorKind::Streams),
            (unresolved, ErrorKind::Config, ErrorKind::TaskCorrupted),
        ];
        for (error, kind, record_kind) in cases {
            assert_eq!(client_error(&error).kind(), kind, "{error}");
            assert_eq!(record_error("not sent", &error).kind(), record_kind, "{error}");
        }
    }
}
