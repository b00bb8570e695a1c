//! The error type of this crate.

use std::path::PathBuf;
use std::process::ExitStatus;
use std::time::Duration;
use std::{fmt, io};

/// A failure to start, control or stop a cluster.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The binary is missing or cannot be executed.
    #[error(
        "cannot run {}: {source}\n\
         hint: put ottla on the PATH, or set OTTLA_BINARY to the path of an Ottla binary",
        binary.display()
    )]
    Spawn {
        /// The path or name of the binary.
        binary: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The process exited before the cluster was ready, or did not exit cleanly.
    #[error("ottla test-cluster failed with {status}\n{log}")]
    Exited {
        /// The exit status of the process.
        status: ExitStatus,
        /// The last lines of standard error.
        log: String,
    },
    /// The process was killed because it did not start or stop in time.
    #[error("ottla test-cluster did not {operation} within {timeout:?}\n{log}")]
    Timeout {
        /// Either `start` or `stop`.
        operation: &'static str,
        /// The configured timeout.
        timeout: Duration,
        /// The last lines of standard error.
        log: String,
    },
    /// The first line of standard output does not describe a cluster.
    #[error(
        "ottla test-cluster printed {line:?} instead of its addresses\n\
         hint: check that the binary is Ottla"
    )]
    UnexpectedOutput {
        /// The line that the process printed.
        line: String,
    },
    /// The control interface rejected a request.
    #[error("{request} failed with status {status}: {message}")]
    Rejected {
        /// The HTTP method and path.
        request: String,
        /// The HTTP status code.
        status: u16,
        /// The cluster's explanation.
        message: String,
    },
    /// A control request received no valid response.
    #[error("{request} failed: {source}\nhint: check that the cluster is still running")]
    Request {
        /// The HTTP method and path.
        request: String,
        /// The cause.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The state of the process cannot be read or changed.
    #[error("cannot manage the ottla test-cluster process: {0}")]
    Process(#[source] io::Error),
}

/// Prints the message with its hint, because a failing test shows only this form of an error.
impl fmt::Debug for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}
