//! The tool's errors. As in the Apache tool, they are printed to standard output.

use ottla_client::{ApiError, Error};
use ottla_tool_options::failure::Failure;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::Stop;

/// The reason the tool stopped.
#[derive(Debug)]
pub(super) enum Trouble {
    /// A message that is printed verbatim.
    Terse(String),
    /// The message of a Java exception, printed after `Error:`.
    Failed(String),
    /// A usage error, or standard output was closed.
    Stopped(Stop),
}

impl Trouble {
    pub(super) fn failed(message: impl Into<String>) -> Self {
        Self::Failed(message.into())
    }

    pub(super) fn into_stop(self) -> Stop {
        let told = match self {
            Self::Terse(message) => message,
            Self::Failed(message) => format!("Error: {message}"),
            Self::Stopped(stop) => return stop,
        };
        match Mode::current() {
            Mode::Apache => Stop { out: format!("{told}\n"), err: String::new(), code: 1 },
            _ => Stop::refused(told),
        }
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self::Failed(Failure::from(error).exception)
    }
}

impl From<ApiError> for Trouble {
    fn from(error: ApiError) -> Self {
        Self::Failed(Failure::from(error).exception)
    }
}

impl From<Stop> for Trouble {
    fn from(stop: Stop) -> Self {
        Self::Stopped(stop)
    }
}
