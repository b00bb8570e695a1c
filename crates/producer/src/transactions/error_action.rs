//! Classifies the errors of each transactional request, as the Java client does. Performs no I/O.

use ottla_client_core::{ApiError, Error};
use ottla_wire::ErrorCode;

use super::request::Request;

/// The consequence of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ErrorAction {
    /// Retry the request.
    Retry,
    /// The transaction must be aborted.
    Abortable,
    /// The transaction must be aborted, and the next transaction needs a new epoch.
    AbortableWithNewEpoch,
    /// The producer is not initialized; `init_transactions` may be called again.
    Uninitialized,
    /// The producer must be closed.
    Fatal,
}

/// Classifies an API or transport error.
pub(super) fn classify_error(request: &Request, error: &Error) -> ErrorAction {
    match error {
        Error::Api(rejection) => classify_code(request, rejection.code),
        error if error.is_retriable() => ErrorAction::Retry,
        _ => ErrorAction::Fatal,
    }
}

/// Classifies an error code.
pub(super) fn classify_code(request: &Request, code: ErrorCode) -> ErrorAction {
    use ErrorCode::*;
    match (request, code) {
        (_, code) if code.is_retriable() => ErrorAction::Retry,
        (_, InvalidProducerEpoch | ProducerFenced) => ErrorAction::Fatal,
        // The transaction is already being aborted, so another abort would not help.
        (Request::End { committed: false }, TransactionAbortable | UnknownProducerId) => {
            ErrorAction::Fatal
        }
        (_, TransactionAbortable) => ErrorAction::Abortable,
        (
            Request::InitProducerId { .. },
            TransactionalIdAuthorizationFailed | ClusterAuthorizationFailed,
        ) => ErrorAction::Uninitialized,
        (
            Request::AddPartitions { .. } | Request::AddOffsets { .. } | Request::End { .. },
            UnknownProducerId,
        ) => ErrorAction::AbortableWithNewEpoch,
        (
            Request::AddPartitions { .. },
            TransactionalIdAuthorizationFailed | InvalidTxnState | InvalidProducerIdMapping,
        ) => ErrorAction::Fatal,
        (Request::AddPartitions { .. }, _) => ErrorAction::Abortable,
        (Request::AddOffsets { .. } | Request::CommitOffsets { .. }, GroupAuthorizationFailed) => {
            ErrorAction::Abortable
        }
        (
            Request::CommitOffsets { .. },
            FencedInstanceId | UnknownMemberId | IllegalGeneration | GroupIdNotFound
            | StaleMemberEpoch,
        ) => ErrorAction::Abortable,
        _ => ErrorAction::Fatal,
    }
}

/// Attaches the Java client's message to the error.
pub(super) fn with_java_message(request: &Request, error: Error) -> Error {
    use ErrorCode::*;
    let Error::Api(ApiError { code, message }) = error else { return error };
    let group = match request {
        Request::AddOffsets { commit } | Request::CommitOffsets { commit } => {
            commit.group.group_id.as_str()
        }
        _ => "",
    };
    let text = code.message();
    let (code, message) = match (request, code) {
        // Older coordinators return this code for a fenced producer.
        (_, InvalidProducerEpoch) => (ProducerFenced, Option::None),
        (_, GroupAuthorizationFailed) => {
            (code, Some(format!("Not authorized to access group: {group}")))
        }
        (
            Request::CommitOffsets { .. },
            UnknownMemberId | IllegalGeneration | GroupIdNotFound | StaleMemberEpoch,
        ) => {
            let reason = "Transaction offset Commit failed due to consumer group metadata mismatch";
            (code, Some(format!("{reason}: {text}")))
        }
        (Request::End { committed: false }, TransactionAbortable) => {
            (code, Some(format!("Failed to abort transaction: {text}")))
        }
        _ => (code, message),
    };
    Error::Api(ApiError { code, message })
}
