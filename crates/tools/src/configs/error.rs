//! The error type for `ottla configs`.

use ottla_client::{ApiError, Error};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::EarlyExit;

/// A one-line usage error, or an error returned by the cluster.
pub(super) enum ConfigCommandError {
    Usage(String),
    Cluster(ToolError),
    /// The class and message of an exception raised by the tool itself.
    Exception(String),
    /// Standard output is closed.
    Stop(EarlyExit),
}

impl From<EarlyExit> for ConfigCommandError {
    fn from(exit: EarlyExit) -> Self {
        Self::Stop(exit)
    }
}

impl From<Error> for ConfigCommandError {
    fn from(error: Error) -> Self {
        Self::Cluster(error.into())
    }
}

impl From<ApiError> for ConfigCommandError {
    fn from(error: ApiError) -> Self {
        Self::Cluster(error.into())
    }
}
