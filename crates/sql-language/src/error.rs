//! Statement errors, worded as in ksqlDB.

use std::fmt;

pub use crate::sql_state::SqlState;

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
    /// The cause, on which programs can rely.
    pub state: SqlState,
    /// Human-readable message, without the hint.
    pub message: String,
    /// A suggestion for the user.
    pub hint: Option<String>,
}

impl Error {
    /// Creates an error for a statement that cannot be executed, for a cause that has no SQLSTATE.
    pub fn new(message: impl Into<String>) -> Self {
        let state = SqlState::SyntaxErrorOrAccessRuleViolation;
        Self { kind: ErrorKind::Statement, state, message: message.into(), hint: None }
    }

    /// Creates a syntax error.
    pub fn parse(message: impl Into<String>) -> Self {
        Self { kind: ErrorKind::Parse, state: SqlState::SyntaxError, ..Self::new(message) }
    }

    #[must_use]
    pub fn with_state(self, state: SqlState) -> Self {
        Self { state, ..self }
    }

    /// Adds a line to the hint.
    #[must_use]
    pub fn with_hint(mut self, line: impl fmt::Display) -> Self {
        add_line(&mut self.hint, line);
        self
    }

    /// Suggests the name that the user may have meant, if there is one.
    #[must_use]
    pub fn with_suggestion(self, name: Option<impl fmt::Display>) -> Self {
        match name {
            Some(name) => self.with_hint(format_args!("Did you mean {name}?")),
            None => self,
        }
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
        f.write_str(&self.message)?;
        self.hint.iter().try_for_each(|hint| write!(f, "\n{hint}"))
    }
}

impl std::error::Error for Error {}

/// Appends a line to a hint.
pub fn add_line(hint: &mut Option<String>, line: impl fmt::Display) {
    *hint = Some(hint.take().map_or_else(|| line.to_string(), |hint| format!("{hint}\n{line}")));
}

/// Returns early with a formatted error message, which the name of a [`SqlState`] can precede.
#[macro_export]
macro_rules! refuse {
    ($state:ident, $($message:tt)*) => {
        return Err($crate::error::Error::new(format!($($message)*))
            .with_state($crate::error::SqlState::$state))
    };
    ($($message:tt)*) => {
        return Err($crate::error::Error::new(format!($($message)*)))
    };
}
pub use refuse;
