//! A tool's runtime errors, in the two forms that the Apache tools print: message and exception.

use ottla_client::{ApiError, Error};

use crate::options::EarlyExit;
use crate::{connect, output};

/// An error that occurred after the tool started its work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToolError {
    /// Java's `getMessage()`.
    pub message: String,
    /// Java's `toString()`: the class, then the message.
    pub exception: String,
}

impl ToolError {
    /// Creates a failure for which the Apache tool throws an exception of type `class`.
    pub fn new(class: &str, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { exception: format!("{class}: {message}"), message }
    }

    /// Java's `IllegalArgumentException`.
    pub fn illegal_argument(message: impl Into<String>) -> Self {
        Self::new("java.lang.IllegalArgumentException", message)
    }

    /// Prints `Error while executing NAME command`, logs the exception under the logger `class`,
    /// and returns exit code 1.
    pub fn report_command_failure(self, name: &str, class: &str) -> Result<(), EarlyExit> {
        let Self { message, exception } = self;
        output::announce_error(format_args!("Error while executing {name} command : {message}"))?;
        output::logged_error(format_args!("{exception}\n"), class);
        Err(EarlyExit { out: String::new(), err: String::new(), code: 1 })
    }
}

impl From<Error> for ToolError {
    fn from(error: Error) -> Self {
        Self { message: connect::message(&error), exception: connect::exception(&error) }
    }
}

impl From<ApiError> for ToolError {
    fn from(error: ApiError) -> Self {
        Error::Api(error).into()
    }
}

impl From<EarlyExit> for ToolError {
    /// Converts a failure to print, or the error for an option value that is validated only on use.
    fn from(exit: EarlyExit) -> Self {
        let message = exit.err.trim_end();
        if message.is_empty() {
            return Self::new("java.io.IOException", "Standard output is closed.");
        }
        let class = if message.starts_with("Cannot parse argument") {
            "joptsimple.OptionArgumentConversionException"
        } else {
            "joptsimple.MultipleArgumentsForOptionException"
        };
        Self::new(class, message)
    }
}
