//! Failures, which this tool prints on standard output, as Kafka's does.

use ottla_client::{ApiError, Error};
use ottla_command_line::failure::Failure;
use ottla_command_line::mode::Mode;
use ottla_command_line::options::Stop;

/// Reason why the tool stops.
#[derive(Debug)]
pub(super) enum Trouble {
    /// Printed as it is.
    Terse(String),
    /// Printed as an error: the message of Java's exception.
    Failed(String),
    /// A wrong command line, or a closed standard output.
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
