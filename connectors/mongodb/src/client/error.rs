//! Parses server errors and classifies them as transient or permanent. Performs no I/O.

use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::AttemptError;

use crate::bson::{Bson, Document};

/// Transient error codes.
const TRANSIENT_CODES: [&[i64]; 5] = [
    // Other servers are unreachable.
    &[6, 7, 89, 133, 234, 9001],
    // The server is starting, shutting down, or no longer the primary.
    &[91, 94, 134, 189, 211, 10107, 11600, 11602, 13435, 13436],
    // A timeout, a lock failure, or a lack of capacity or disk space.
    &[24, 46, 50, 64, 112, 262, 462, 14031],
    // The command or its cursor was killed.
    &[43, 175, 237, 11601],
    // A collection has moved between shards.
    &[63, 150, 13388],
];
const TRANSIENT_LABELS: [&str; 2] = ["ResumableChangeStreamError", "RetryableWriteError"];

/// The error from a failed command.
#[derive(Clone, Debug)]
pub struct MongoError {
    /// The server's error code; 0 if there was no reply.
    pub code: i64,
    /// Retriable if the failure is transient.
    pub error: ConnectError,
}

impl MongoError {
    /// Reads `code` and `errmsg` from a reply, write error or write concern error.
    pub fn from_reply(server: &str, report: &Document) -> MongoError {
        let code = report.number("code").unwrap_or_default();
        let text = report.text("errmsg").unwrap_or_default();
        let message = format!("{server} answered with error {code}: {text}");
        let mut labels = report.items("errorLabels").iter().filter_map(Bson::as_str);
        let is_transient = TRANSIENT_CODES.iter().any(|codes| codes.contains(&code))
            || labels.any(|label| TRANSIENT_LABELS.contains(&label));
        let error = if is_transient {
            ConnectError::retriable(message)
        } else {
            ConnectError::connect(message)
        };
        MongoError { code, error }
    }
}

impl From<ConnectError> for MongoError {
    fn from(error: ConnectError) -> MongoError {
        MongoError { code: 0, error }
    }
}

impl From<MongoError> for AttemptError {
    fn from(failure: MongoError) -> AttemptError {
        failure.error.into()
    }
}
