//! The tool's errors. As in the Apache tool, they are printed to standard output.

use ottla_client::{ApiError, Error};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::EarlyExit;

/// The reason the tool stopped.
#[derive(Debug)]
pub(super) enum ReassignCommandError {
    /// A message that is printed verbatim.
    Terse(String),
    /// The message of a Java exception, printed after `Error:`.
    Failed(String),
    /// A usage error, or standard output was closed.
    Stopped(EarlyExit),
}

impl ReassignCommandError {
    pub(super) fn failed(message: impl Into<String>) -> Self {
        Self::Failed(message.into())
    }

    pub(super) fn into_stop(self) -> EarlyExit {
        let message = match self {
            Self::Terse(message) => message,
            Self::Failed(message) => format!("Error: {message}"),
            Self::Stopped(exit) => return exit,
        };
        match Mode::current() {
            Mode::Apache => EarlyExit { out: format!("{message}\n"), err: String::new(), code: 1 },
            _ => EarlyExit::error(message),
        }
    }
}

impl From<Error> for ReassignCommandError {
    fn from(error: Error) -> Self {
        Self::Failed(ToolError::from(error).exception)
    }
}

impl From<ApiError> for ReassignCommandError {
    fn from(error: ApiError) -> Self {
        Self::Failed(ToolError::from(error).exception)
    }
}

impl From<EarlyExit> for ReassignCommandError {
    fn from(exit: EarlyExit) -> Self {
        Self::Stopped(exit)
    }
}
