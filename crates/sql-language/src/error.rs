//! Statement errors, worded as in ksqlDB.

use std::fmt;

/// Result of an operation that can reject a statement.
pub type Result<T> = std::result::Result<T, Error>;

/// Stage at which a statement was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// The text is not valid SQL.
    Parse,
    /// The statement cannot be run.
    Statement,
}

/// Why a statement was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    /// Stage at which the statement was rejected.
    pub kind: ErrorKind,
    /// Human-readable message.
    pub message: String,
}

impl Error {
    /// Creates an error for a statement that cannot be executed.
    pub fn new(message: impl Into<String>) -> Self {
        Self { kind: ErrorKind::Statement, message: message.into() }
    }

    /// Creates a syntax error.
    pub fn parse(message: impl Into<String>) -> Self {
        Self { kind: ErrorKind::Parse, message: message.into() }
    }

    /// Prepends `prefix` to the message.
    #[must_use]
    pub fn context(mut self, prefix: &str) -> Self {
        self.message.insert_str(0, prefix);
        self
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {}

/// Returns early with a formatted error message.
#[macro_export]
macro_rules! refuse {
    ($($message:tt)*) => {
        return Err($crate::error::Error::new(format!($($message)*)))
    };
}
pub use refuse;
