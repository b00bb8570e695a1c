//! Classifies the errors of each transactional request, as the Java client does. Performs no I/O.

use ottla_client_core::{ApiError, Error};
use ottla_wire::ErrorCode;

use super::request::Request;

/// The consequence of a failed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consequence {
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
pub(super) fn of_error(request: &Request, error: &Error) -> Consequence {
    match error {
        Error::Api(refusal) => of_code(request, refusal.code),
        error if error.is_retriable() => Consequence::Retry,
        _ => Consequence::Fatal,
    }
}

/// Classifies an error code.
pub(super) fn of_code(request: &Request, code: ErrorCode) -> Consequence {
    use ErrorCode::*;
    match (request, code) {
        (_, code) if code.is_retriable() => Consequence::Retry,
        (_, InvalidProducerEpoch | ProducerFenced) => Consequence::Fatal,
        // The transaction is being aborted already, so another abort does not help.
        (Request::End { committed: false }, TransactionAbortable | UnknownProducerId) => {
            Consequence::Fatal
        }
        (_, TransactionAbortable) => Consequence::Abortable,
        (
            Request::Identify { .. },
            TransactionalIdAuthorizationFailed | ClusterAuthorizationFailed,
        ) => Consequence::Uninitialized,
        (
            Request::AddPartitions { .. } | Request::AddOffsets { .. } | Request::End { .. },
            UnknownProducerId,
        ) => Consequence::AbortableWithNewEpoch,
        (
            Request::AddPartitions { .. },
            TransactionalIdAuthorizationFailed | InvalidTxnState | InvalidProducerIdMapping,
        ) => Consequence::Fatal,
        (Request::AddPartitions { .. }, _) => Consequence::Abortable,
        (Request::AddOffsets { .. } | Request::CommitOffsets { .. }, GroupAuthorizationFailed) => {
            Consequence::Abortable
        }
        (
            Request::CommitOffsets { .. },
            FencedInstanceId | UnknownMemberId | IllegalGeneration | GroupIdNotFound
            | StaleMemberEpoch,
        ) => Consequence::Abortable,
        _ => Consequence::Fatal,
    }
}

/// Gives the error the message that the Java client uses.
pub(super) fn explained(request: &Request, error: Error) -> Error {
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
