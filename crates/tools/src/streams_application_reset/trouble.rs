//! The error type of `ottla streams-application-reset`.

use ottla_client::{ApiError, Error};
use ottla_tool_options::failure::Failure;
use ottla_tool_options::options::Stop;

/// The reason the tool stopped.
#[derive(Debug)]
pub(super) enum Trouble {
    /// A runtime error.
    Failed(Failure),
    /// A usage error, or standard output was closed.
    Stopped(Stop),
}

impl Trouble {
    /// Creates a failure for which the Apache tool throws an exception of type `class`.
    pub(super) fn new(class: &str, message: impl Into<String>) -> Self {
        Self::Failed(Failure::new(class, message))
    }

    /// Wraps an admin client error in an `ExecutionException`, as Java's futures do.
    pub(super) fn wrapped(failure: impl Into<Failure>) -> Self {
        Self::new("java.util.concurrent.ExecutionException", failure.into().exception)
    }

    pub(super) fn into_stop(self) -> Stop {
        match self {
            Self::Failed(failure) => Stop::refused(format!("ERROR: {}", failure.exception)),
            Self::Stopped(stop) => stop,
        }
    }
}

/// Converts a consumer error.
impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self::Failed(error.into())
    }
}

impl From<ApiError> for Trouble {
    fn from(error: ApiError) -> Self {
        Self::Failed(error.into())
    }
}

/// Standard output is closed.
impl From<Stop> for Trouble {
    fn from(stop: Stop) -> Self {
        Self::Stopped(stop)
    }
}
