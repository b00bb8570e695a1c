//! The error type of `ottla configs`.

use ottla_client::{ApiError, Error};
use ottla_tool_options::failure::Failure;
use ottla_tool_options::options::Stop;

/// A one-line usage error, or an error returned by the cluster.
pub(super) enum Trouble {
    Mistake(String),
    Refusal(Failure),
    /// The class and message of an exception raised by the tool itself.
    Fault(String),
    /// Standard output is closed.
    Stop(Stop),
}

impl From<Stop> for Trouble {
    fn from(stop: Stop) -> Self {
        Self::Stop(stop)
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self::Refusal(error.into())
    }
}

impl From<ApiError> for Trouble {
    fn from(error: ApiError) -> Self {
        Self::Refusal(error.into())
    }
}
