//! The ways in which an operation on a mirror fails.

use ottla_mirror::protocol::RequestError;

/// The maximum number of reasons in a message.
const REASONS_MAX: usize = 5;

/// Why an operation failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Client(#[from] ottla_client_core::Error),
    #[error(
        "This cluster does not support cluster mirrors. Connect to the destination, whose brokers \
         must all run a release of Ottla that has mirrors."
    )]
    Unsupported,
    #[error(
        "Cluster authorization failed. Listing and describing mirrors requires Describe on the \
         cluster, and all other actions require Alter."
    )]
    Denied,
    /// The request is invalid, or impossible in the current state.
    #[error("{0}")]
    Rejected(String),
    /// A broker, the controller or the source did not respond. A change may have been made.
    #[error("{0}")]
    Unavailable(String),
    #[error(
        "The change is recorded, but not all partition leaders have completed it yet. {}",
        summary(.0)
    )]
    Unconfirmed(Vec<String>),
    #[error("No topic was promoted, and the mirror is unchanged. {}", summary(.0))]
    NotPromoted(Vec<String>),
    #[error(
        "The topics are stopped and writable, but THEY MAY LACK RECORDS OF THE SOURCE. {}",
        summary(.0)
    )]
    Inexact(Vec<String>),
}

impl Error {
    pub(crate) fn unexpected_response() -> Self {
        Self::Rejected("The broker's response does not match the request.".to_owned())
    }

    pub(crate) fn is_retriable(&self) -> bool {
        match self {
            Self::Client(error) => error.is_retriable(),
            Self::Unavailable(_) => true,
            _ => false,
        }
    }
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Self {
        match error {
            RequestError::Denied => Self::Denied,
            RequestError::Rejected(reason) => Self::Rejected(reason),
            RequestError::Unavailable(reason) => Self::Unavailable(reason),
        }
    }
}

fn summary(reasons: &[String]) -> String {
    let (shown, omitted) = reasons.split_at(reasons.len().min(REASONS_MAX));
    match omitted.len() {
        0 => shown.join(" "),
        count => format!("{} ({count} more not shown.)", shown.join(" ")),
    }
}
