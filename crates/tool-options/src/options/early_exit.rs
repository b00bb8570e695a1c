//! Early exit from a tool, for help, the version or an error.

use std::io::Write as _;
use std::process::ExitCode;

use crate::mode::{self, Mode};
use crate::output;

/// The Kafka version that these tools emulate.
pub const KAFKA_VERSION: &str = "4.4.0";

/// The final output and exit code of a tool that exits early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlyExit {
    /// Text for standard output.
    pub out: String,
    /// Text for standard error.
    pub err: String,
    /// The exit code.
    pub code: u8,
}

impl EarlyExit {
    /// Creates an error that prints `message` to standard error and exits with code 1.
    pub fn error(message: impl std::fmt::Display) -> Self {
        Self { out: String::new(), err: format!("{message}\n"), code: 1 }
    }

    /// Creates a usage error for an `ottla` subcommand, with a hint that points to `--help`.
    pub fn usage_error(message: impl std::fmt::Display) -> Self {
        Self::error(format_args!(
            "{message}\n  hint: `{} --help` lists the options",
            mode::command()
        ))
    }

    /// Like [`Self::usage_error`], for a subcommand with a fixed usage text. The scripts in `bin` print
    /// that text before the error.
    pub fn with_usage(usage: &str, message: impl std::fmt::Display) -> Self {
        match Mode::current() {
            Mode::Ottla => Self::usage_error(message),
            _ => Self::error(format_args!("{usage}\n\nerror: {message}")),
        }
    }

    /// Creates a successful exit that prints `text` to standard output.
    pub fn with_output(text: impl Into<String>) -> Self {
        Self { out: text.into(), err: String::new(), code: 0 }
    }

    /// Returns the output of `--version`.
    pub fn version() -> Self {
        Self::with_output(format!("{KAFKA_VERSION}\n"))
    }
}

impl From<std::io::Error> for EarlyExit {
    /// Standard output is closed, so there is no message.
    fn from(_: std::io::Error) -> Self {
        Self { out: String::new(), err: String::new(), code: 1 }
    }
}

/// Prints the final output and returns the process exit code. An `ottla` subcommand prints an error
/// as one line plus a hint on standard error, and also fails if it printed an error earlier.
pub fn finish(outcome: Result<(), EarlyExit>) -> ExitCode {
    let Err(mut exit) = outcome else { return ExitCode::from(u8::from(output::has_failed())) };
    let is_failure = Mode::current() == Mode::Ottla && exit.code != 0;
    // Some Apache tools print their errors to standard output.
    if is_failure && exit.err.is_empty() && exit.out.trim_start().starts_with("Error") {
        std::mem::swap(&mut exit.out, &mut exit.err);
    }
    // Errors are ignored: the pipe may be closed.
    let _ = std::io::stdout().write_all(exit.out.as_bytes());
    let _ = std::io::stdout().flush();
    if is_failure && !exit.err.is_empty() {
        output::error(&exit.err);
    } else {
        let _ = std::io::stderr().write_all(exit.err.as_bytes());
    }
    ExitCode::from(exit.code)
}
