//! The reasons why a file cannot be loaded.

use std::fmt;

use ottla_cluster_view::text::{prefix, visible};
use ottla_rows::csv_reader::ReadError;
use ottla_tool_options::options::EarlyExit;

/// The longest value that a message quotes.
const QUOTED_BYTES_MAX: usize = 60;

pub(super) type FileResult<T> = Result<T, FileError>;

/// A problem in a file, with its line and its remedy if they are known.
#[derive(Debug)]
pub(super) struct FileError {
    pub(super) line: Option<u64>,
    message: String,
    hint: Option<String>,
}

impl FileError {
    pub(super) fn new(message: impl Into<String>) -> Self {
        Self { line: None, message: message.into(), hint: None }
    }

    pub(super) fn at(line: u64, message: impl Into<String>) -> Self {
        Self { line: Some(line), ..Self::new(message) }
    }

    pub(super) fn no_records() -> Self {
        Self::new("the file has no records")
    }

    pub(super) fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Reports a problem that was found before any record was sent.
    pub(super) fn into_exit(self, path: &str) -> EarlyExit {
        let name = if path == "-" { "standard input" } else { path };
        EarlyExit::error(format_args!("error: cannot load {name}: {self}"))
    }
}

impl fmt::Display for FileError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(formatter, "line {line}: ")?;
        }
        formatter.write_str(&visible(&self.message))?;
        match &self.hint {
            Some(hint) => write!(formatter, "\n  hint: {}", visible(hint)),
            None => Ok(()),
        }
    }
}

impl From<ReadError> for FileError {
    fn from(error: ReadError) -> Self {
        Self::at(error.line, format!("field {}: {}", error.field + 1, error.problem)).hint(
            "correct the quotes, or pass --quotes none to keep every quote as part of its value",
        )
    }
}

impl From<std::io::Error> for FileError {
    fn from(error: std::io::Error) -> Self {
        Self::new(error.to_string())
    }
}

/// Returns the start of a value in quotes.
pub(super) fn quoted(text: &str) -> String {
    let start = prefix(text, QUOTED_BYTES_MAX);
    let ellipsis = if start.len() < text.len() { "…" } else { "" };
    format!("\"{start}{ellipsis}\"")
}
