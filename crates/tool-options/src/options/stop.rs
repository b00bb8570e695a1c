//! Early exit from a tool, for help, the version or an error.

use std::io::Write as _;
use std::process::ExitCode;

use crate::mode::{self, Mode};
use crate::output;

/// The Kafka version that these tools emulate.
pub const KAFKA_VERSION: &str = "4.4.0";

/// The final output and exit code of a tool that exits early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stop {
    /// Text for standard output.
    pub out: String,
    /// Text for standard error.
    pub err: String,
    /// The exit code.
    pub code: u8,
}

impl Stop {
    /// Creates an error that prints `message` to standard error and exits with code 1.
    pub fn refused(message: impl std::fmt::Display) -> Self {
        Self { out: String::new(), err: format!("{message}\n"), code: 1 }
    }

    /// Creates a usage error for an `ottla` subcommand, with a hint that points to `--help`.
    pub fn misused(message: impl std::fmt::Display) -> Self {
        Self::refused(format_args!(
            "{message}\n  hint: `{} --help` lists the options",
            mode::command()
        ))
    }

    /// Like [`Self::misused`], for a subcommand with a fixed usage text. The scripts in `bin` print
    /// that text before the error.
    pub fn with_usage(usage: &str, message: impl std::fmt::Display) -> Self {
        match Mode::current() {
            Mode::Ottla => Self::misused(message),
            _ => Self::refused(format_args!("{usage}\n\nerror: {message}")),
        }
    }

    /// Creates a successful exit that prints `text` to standard output.
    pub fn printed(text: impl Into<String>) -> Self {
        Self { out: text.into(), err: String::new(), code: 0 }
    }

    /// Returns the output of `--version`.
    pub fn version() -> Self {
        Self::printed(format!("{KAFKA_VERSION}\n"))
    }
}

impl From<std::io::Error> for Stop {
    /// Standard output is closed, so there is no message.
    fn from(_: std::io::Error) -> Self {
        Self { out: String::new(), err: String::new(), code: 1 }
    }
}

/// Prints the final output and returns the process exit code. An `ottla` subcommand prints an error
/// as one line plus a hint on standard error, and also fails if it printed an error earlier.
pub fn end(outcome: Result<(), Stop>) -> ExitCode {
    let Err(mut stop) = outcome else { return ExitCode::from(u8::from(output::has_failed())) };
    let is_failure = Mode::current() == Mode::Ottla && stop.code != 0;
    // Some of Apache's tools print their errors on standard output.
    if is_failure && stop.err.is_empty() && stop.out.trim_start().starts_with("Error") {
        std::mem::swap(&mut stop.out, &mut stop.err);
    }
    // Errors are ignored: the pipe may be closed.
    let _ = std::io::stdout().write_all(stop.out.as_bytes());
    let _ = std::io::stdout().flush();
    if is_failure && !stop.err.is_empty() {
        output::error(&stop.err);
    } else {
        let _ = std::io::stderr().write_all(stop.err.as_bytes());
    }
    ExitCode::from(stop.code)
}
