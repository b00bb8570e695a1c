//! Failure of a tool's work, in the two forms that Apache's tools print: message, and exception.

use ottla_client::{ApiError, Error};

use crate::options::Stop;
use crate::{connect, output};

/// A failure of work that had begun.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Java's `getMessage()`.
    pub message: String,
    /// Java's `toString()`: the class, then the message.
    pub exception: String,
}

impl Failure {
    /// A failure that Apache's tool throws an exception of this class for.
    pub fn new(class: &str, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { exception: format!("{class}: {message}"), message }
    }

    /// Java's `IllegalArgumentException`.
    pub fn illegal(message: impl Into<String>) -> Self {
        Self::new("java.lang.IllegalArgumentException", message)
    }

    /// Ends a tool that says `Error while executing NAME command` and logs the exception as this class.
    pub fn end_command(self, name: &str, class: &str) -> Result<(), Stop> {
        let Self { message, exception } = self;
        output::announce_error(format_args!("Error while executing {name} command : {message}"))?;
        output::logged_error(format_args!("{exception}\n"), class);
        Err(Stop { out: String::new(), err: String::new(), code: 1 })
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self { message: connect::message(&error), exception: connect::exception(&error) }
    }
}

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Error::Api(error).into()
    }
}

impl From<Stop> for Failure {
    /// A value of the command line that is checked only when it is used.
    fn from(stop: Stop) -> Self {
        let message = stop.err.trim_end();
        let class = if message.starts_with("Cannot parse argument") {
            "joptsimple.OptionArgumentConversionException"
        } else {
            "joptsimple.MultipleArgumentsForOptionException"
        };
        Self::new(class, message)
    }
}
