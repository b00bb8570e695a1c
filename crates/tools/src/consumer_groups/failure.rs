//! Failures of this tool, each with its way to be reported.

use ottla_client::{ApiError, Error};
use ottla_command_line::options::Stop;
use ottla_command_line::{connect, output};

/// Reason why an action ended early.
#[derive(Debug)]
pub(crate) enum Failure {
    /// A wrong command line: printed together with the help.
    Usage(String),
    /// The work failed, in Java's words. Kafka's tool prints this on standard output and exits with 0.
    Work(String),
    /// The tool has said what there is to say.
    Stop(Stop),
}

impl From<Stop> for Failure {
    fn from(stop: Stop) -> Self {
        Self::Stop(stop)
    }
}

impl Failure {
    /// Only the message of an error.
    pub(crate) fn plain(error: impl Into<Error>) -> Self {
        Self::Work(connect::message(&error.into()))
    }

    /// The name and the message of an error.
    pub(crate) fn named(error: impl Into<Error>) -> Self {
        Self::Work(connect::exception(&error.into()))
    }

    /// The same behind the name of the exception that Kafka's tool wraps it in.
    pub(crate) fn wrapped(error: impl Into<Error>) -> Self {
        let cause = connect::exception(&error.into());
        Self::Work(format!("java.util.concurrent.ExecutionException: {cause}"))
    }
}

/// The name and the message of a refusal.
pub(crate) fn named(refusal: &ApiError) -> String {
    output::error_cell(&connect::exception(&Error::Api(refusal.clone())))
}

/// An error as the tool prints it: `Error:` after an empty line.
pub(crate) fn tell(message: &str) -> Result<(), Stop> {
    output::error_line(format!("\nError: {message}"))
}

/// [`tell`] for a remark that is no failure.
pub(crate) fn remark(message: &str) -> Result<(), Stop> {
    output::tolerated_error_line(format!("\nError: {message}"))
}

/// Prints the groups of this type that were not deleted, each with its reason.
pub(crate) fn tell_undeleted(group_type: &str, failed: &[(String, String)]) -> Result<(), Stop> {
    output::announce_error(format!("\nError: Deletion of some {group_type} groups failed:"))?;
    failed.iter().try_for_each(|(group, reason)| {
        output::error_line(format!("* Group '{group}' could not be deleted due to: {reason}"))
    })
}
