//! The reasons why a statement fails.

use std::io;

use ottla_rows::response::DecodeError;

/// Why a statement did not complete.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ShellError {
    /// An error response or a connection failure. Its positions are relative to the statement.
    #[error("error: {0}")]
    Request(String),
    #[error("error: {0}")]
    Response(#[from] DecodeError),
    #[error("error: the query was terminated before its result was complete")]
    Terminated,
    #[error("error: cannot write the output: {0}")]
    Output(#[source] io::Error),
    #[error("error: cannot run {file}: {reason}")]
    Script { file: String, reason: String },
    /// The complete message of another error, with positions that are relative to its script.
    #[error("{0}")]
    Located(String),
    #[error("interrupted")]
    Interrupted,
}

impl ShellError {
    /// Returns true if the reader of standard output has stopped early, as `head` does.
    pub fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }
}
