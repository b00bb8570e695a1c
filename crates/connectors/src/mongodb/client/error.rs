//! Pure. Errors of the server, and the rule which of them pass.

use ottla_connect_api::ConnectError;

use crate::mongodb::bson::{Bson, Document};
use crate::outbound::Failure;

/// Codes of errors that the same command need not get again.
const PASSING: [&[i64]; 5] = [
    // Other servers are out of reach.
    &[6, 7, 89, 133, 234, 9001],
    // The server starts, stops, or is not the primary any more.
    &[91, 94, 134, 189, 211, 10107, 11600, 11602, 13435, 13436],
    // Time, locks, capacity or disk space have run out.
    &[24, 46, 50, 64, 112, 262, 462, 14031],
    // The command or its cursor was ended.
    &[43, 175, 237, 11601],
    // A collection has moved between shards.
    &[63, 150, 13388],
];
const PASSING_LABELS: [&str; 2] = ["ResumableChangeStreamError", "RetryableWriteError"];

/// Failure of a command.
#[derive(Clone, Debug)]
pub struct MongoError {
    /// The server's code; 0 if it has not answered.
    pub code: i64,
    /// Retriable if the failure may pass by itself.
    pub error: ConnectError,
}

impl MongoError {
    /// Reads `code` and `errmsg` of a reply, a write error or an error of the write concern.
    pub fn of(server: &str, report: &Document) -> MongoError {
        let code = report.number("code").unwrap_or_default();
        let text = report.text("errmsg").unwrap_or_default();
        let message = format!("{server} answered with error {code}: {text}");
        let mut labels = report.items("errorLabels").iter().filter_map(Bson::as_str);
        let passes = PASSING.iter().any(|codes| codes.contains(&code))
            || labels.any(|label| PASSING_LABELS.contains(&label));
        let error =
            if passes { ConnectError::retriable(message) } else { ConnectError::connect(message) };
        MongoError { code, error }
    }
}

impl From<ConnectError> for MongoError {
    fn from(error: ConnectError) -> MongoError {
        MongoError { code: 0, error }
    }
}

impl From<MongoError> for Failure {
    fn from(failure: MongoError) -> Failure {
        failure.error.into()
    }
}
