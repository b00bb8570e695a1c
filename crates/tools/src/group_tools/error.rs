//! This tool's errors and how each is reported.

use ottla_client::{ApiError, Error};
use ottla_tool_options::options::EarlyExit;
use ottla_tool_options::{connect, output};

/// The reason an action stopped early.
#[derive(Debug)]
pub(crate) enum GroupCommandError {
    /// A usage error, printed together with the help.
    Usage(String),
    /// A runtime error with Java's message. The Apache tool prints it to standard output and exits
    /// with status 0.
    Runtime(String),
    /// An early exit that needs no further message.
    Stop(EarlyExit),
}

impl From<EarlyExit> for GroupCommandError {
    fn from(exit: EarlyExit) -> Self {
        Self::Stop(exit)
    }
}

impl GroupCommandError {
    /// Reports only the error message.
    pub(crate) fn plain(error: impl Into<Error>) -> Self {
        Self::Runtime(connect::message(&error.into()))
    }

    /// Reports the exception class and message.
    pub(crate) fn with_class(error: impl Into<Error>) -> Self {
        Self::Runtime(connect::exception(&error.into()))
    }

    /// Reports the exception class and message wrapped in an `ExecutionException`, as the Apache
    /// tool does.
    pub(crate) fn wrapped(error: impl Into<Error>) -> Self {
        let cause = connect::exception(&error.into());
        Self::Runtime(format!("java.util.concurrent.ExecutionException: {cause}"))
    }
}

/// Formats the exception class and message of an API error for a table cell.
pub(crate) fn format_api_error(error: &ApiError) -> String {
    output::error_cell(&connect::exception(&Error::Api(error.clone())))
}

/// Prints an empty line, followed by `Error:` and the message.
pub(crate) fn print_error(message: &str) -> Result<(), EarlyExit> {
    output::error_line(format!("\nError: {message}"))
}

/// Like [`print_error`], for a notice that does not fail the tool.
pub(crate) fn print_notice(message: &str) -> Result<(), EarlyExit> {
    output::tolerated_error_line(format!("\nError: {message}"))
}

/// Prints the groups of this type that were not deleted, each with its reason.
pub(crate) fn report_undeleted(
    group_type: &str,
    failed: &[(String, String)],
) -> Result<(), EarlyExit> {
    output::announce_error(format!("\nError: Deletion of some {group_type} groups failed:"))?;
    failed.iter().try_for_each(|(group, reason)| {
        output::error_line(format!("* Group '{group}' could not be deleted due to: {reason}"))
    })
}
