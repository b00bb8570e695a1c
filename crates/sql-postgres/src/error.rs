//! Errors and their SQLSTATE codes.

pub(crate) use ottla_sql::SqlState;
use ottla_sql_server::error::ApiError;

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// PostgreSQL's message for a prepared statement whose columns have changed.
pub(crate) const RESULT_CHANGED: &str = "cached plan must not change result type";

/// An error for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    pub state: SqlState,
    pub message: String,
    pub hint: Option<String>,
    /// Whether the connection ends.
    pub is_fatal: bool,
}

impl Error {
    pub fn new(state: SqlState, message: impl Into<String>) -> Self {
        Self { state, message: message.into(), hint: None, is_fatal: false }
    }

    pub fn fatal(state: SqlState, message: impl Into<String>) -> Self {
        Self { is_fatal: true, ..Self::new(state, message) }
    }

    pub fn unsupported(message: impl Into<String>) -> Self {
        Self::new(SqlState::FeatureNotSupported, message)
    }

    /// Returns the error with a prefix that says where it occurred.
    pub fn context(self, place: &str) -> Self {
        Self { message: format!("{place}: {}", self.message), ..self }
    }
}

impl From<ottla_sql::Error> for Error {
    fn from(error: ottla_sql::Error) -> Self {
        // The client knows the statement.
        let message = error.message.split("\nStatement: ").next().unwrap_or_default().to_owned();
        Self { hint: error.hint, ..Self::new(error.state, message) }
    }
}

impl From<ApiError> for Error {
    fn from(error: ApiError) -> Self {
        Self { hint: error.hint, ..Self::new(error.state, error.message) }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::fatal(SqlState::ConnectionFailure, error.to_string())
    }
}

impl From<pgwire::error::PgWireError> for Error {
    fn from(error: pgwire::error::PgWireError) -> Self {
        Self::fatal(SqlState::ProtocolViolation, error.to_string())
    }
}
