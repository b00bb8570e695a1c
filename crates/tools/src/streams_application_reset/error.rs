//! The error type for `ottla streams-application-reset`.

use ottla_client::{ApiError, Error};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::options::EarlyExit;

/// The reason the tool stopped.
#[derive(Debug)]
pub(super) enum ResetError {
    /// A runtime error.
    Failed(ToolError),
    /// A usage error, or standard output was closed.
    Stopped(EarlyExit),
}

impl ResetError {
    /// Creates a failure for which the Apache tool throws an exception of type `class`.
    pub(super) fn new(class: &str, message: impl Into<String>) -> Self {
        Self::Failed(ToolError::new(class, message))
    }

    /// Wraps an admin client error in an `ExecutionException`, as Java's futures do.
    pub(super) fn wrapped(failure: impl Into<ToolError>) -> Self {
        Self::new("java.util.concurrent.ExecutionException", failure.into().exception)
    }

    pub(super) fn into_stop(self) -> EarlyExit {
        match self {
            Self::Failed(failure) => EarlyExit::error(format!("ERROR: {}", failure.exception)),
            Self::Stopped(exit) => exit,
        }
    }
}

/// Converts a consumer error.
impl From<Error> for ResetError {
    fn from(error: Error) -> Self {
        Self::Failed(error.into())
    }
}

impl From<ApiError> for ResetError {
    fn from(error: ApiError) -> Self {
        Self::Failed(error.into())
    }
}

/// Standard output is closed.
impl From<EarlyExit> for ResetError {
    fn from(exit: EarlyExit) -> Self {
        Self::Stopped(exit)
    }
}
