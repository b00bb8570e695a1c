//! Errors and their SQLSTATE codes.

use ottla_sql::ErrorKind;
use ottla_sql_server::error::{ApiError, FORBIDDEN_TOPIC, TOO_MANY_QUERIES};

pub(crate) type Result<T> = std::result::Result<T, Error>;

/// PostgreSQL's message for a prepared statement whose columns have changed.
pub(crate) const RESULT_CHANGED: &str = "cached plan must not change result type";

/// The SQLSTATE codes, under PostgreSQL's names.
pub(crate) mod code {
    pub const SUCCESS: &str = "00000";
    pub const WARNING: &str = "01000";
    pub const CONNECTION_FAILURE: &str = "08006";
    pub const PROTOCOL_VIOLATION: &str = "08P01";
    pub const FEATURE_NOT_SUPPORTED: &str = "0A000";
    pub const NUMERIC_VALUE_OUT_OF_RANGE: &str = "22003";
    pub const INVALID_DATETIME_FORMAT: &str = "22007";
    pub const DATETIME_FIELD_OVERFLOW: &str = "22008";
    pub const CHARACTER_NOT_IN_REPERTOIRE: &str = "22021";
    pub const INVALID_PARAMETER_VALUE: &str = "22023";
    pub const INVALID_TEXT_REPRESENTATION: &str = "22P02";
    pub const INVALID_BINARY_REPRESENTATION: &str = "22P03";
    pub const BAD_COPY_FILE_FORMAT: &str = "22P04";
    pub const NOT_NULL_VIOLATION: &str = "23502";
    pub const READ_ONLY_SQL_TRANSACTION: &str = "25006";
    pub const NO_ACTIVE_SQL_TRANSACTION: &str = "25P01";
    pub const IN_FAILED_SQL_TRANSACTION: &str = "25P02";
    pub const INVALID_SQL_STATEMENT_NAME: &str = "26000";
    pub const INVALID_AUTHORIZATION_SPECIFICATION: &str = "28000";
    pub const INVALID_PASSWORD: &str = "28P01";
    pub const DEPENDENT_OBJECTS_STILL_EXIST: &str = "2BP01";
    pub const INVALID_CURSOR_NAME: &str = "34000";
    pub const INVALID_SAVEPOINT_SPECIFICATION: &str = "3B001";
    pub const SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION: &str = "42000";
    pub const INSUFFICIENT_PRIVILEGE: &str = "42501";
    pub const SYNTAX_ERROR: &str = "42601";
    pub const DUPLICATE_COLUMN: &str = "42701";
    pub const AMBIGUOUS_COLUMN: &str = "42702";
    pub const UNDEFINED_COLUMN: &str = "42703";
    pub const UNDEFINED_OBJECT: &str = "42704";
    pub const GROUPING_ERROR: &str = "42803";
    pub const DATATYPE_MISMATCH: &str = "42804";
    pub const UNDEFINED_FUNCTION: &str = "42883";
    pub const UNDEFINED_TABLE: &str = "42P01";
    pub const UNDEFINED_PARAMETER: &str = "42P02";
    pub const DUPLICATE_CURSOR: &str = "42P03";
    pub const DUPLICATE_PREPARED_STATEMENT: &str = "42P05";
    pub const DUPLICATE_TABLE: &str = "42P07";
    pub const OUT_OF_MEMORY: &str = "53200";
    pub const TOO_MANY_CONNECTIONS: &str = "53300";
    pub const CONFIGURATION_LIMIT_EXCEEDED: &str = "53400";
    pub const PROGRAM_LIMIT_EXCEEDED: &str = "54000";
    pub const QUERY_CANCELED: &str = "57014";
    pub const CANNOT_CONNECT_NOW: &str = "57P03";
    pub const SYSTEM_ERROR: &str = "58000";
}

/// The server's errors have only ksqlDB's wording. The first phrase that occurs in the first line
/// of a message selects the code.
const PHRASES: &[(&str, &str)] = &[
    ("Authorization denied", code::INSUFFICIENT_PRIVILEGE),
    ("is not supported", code::FEATURE_NOT_SUPPORTED),
    ("invalid input syntax for type DATE", code::INVALID_DATETIME_FORMAT),
    ("invalid input syntax for type TIME", code::INVALID_DATETIME_FORMAT),
    ("invalid input syntax", code::INVALID_TEXT_REPRESENTATION),
    ("operator does not exist", code::UNDEFINED_FUNCTION),
    ("Cannot compare", code::UNDEFINED_FUNCTION),
    ("does not accept parameters", code::UNDEFINED_FUNCTION),
    ("any functions with the name", code::UNDEFINED_FUNCTION),
    ("unknown type", code::UNDEFINED_OBJECT),
    ("cannot be resolved", code::UNDEFINED_COLUMN),
    ("Column name", code::UNDEFINED_COLUMN),
    ("Could not find field", code::UNDEFINED_COLUMN),
    ("is ambiguous", code::AMBIGUOUS_COLUMN),
    ("does not exist", code::UNDEFINED_TABLE),
    ("unknown stream/table", code::UNDEFINED_TABLE),
    ("already exists", code::DUPLICATE_TABLE),
    ("Cannot drop", code::DEPENDENT_OBJECTS_STILL_EXIST),
    ("read-only", code::INSUFFICIENT_PRIVILEGE),
    ("prohibited", code::INSUFFICIENT_PRIVILEGE),
    ("primary key column(s) is required", code::NOT_NULL_VIOLATION),
    ("Expected type", code::DATATYPE_MISMATCH),
    ("GROUP BY", code::GROUPING_ERROR),
    ("bytes of memory", code::OUT_OF_MEMORY),
    ("was terminated", code::QUERY_CANCELED),
];

/// An error for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Error {
    pub code: &'static str,
    pub message: String,
    /// Whether the connection ends.
    pub is_fatal: bool,
}

impl Error {
    pub fn new(code: &'static str, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), is_fatal: false }
    }

    pub fn fatal(code: &'static str, message: impl Into<String>) -> Self {
        Self { is_fatal: true, ..Self::new(code, message) }
    }

    pub fn unsupported(message: impl Into<String>) -> Self {
        Self::new(code::FEATURE_NOT_SUPPORTED, message)
    }

    /// Creates the error of a query that has failed while running.
    pub fn from_failure(message: String) -> Self {
        Self::classified(message, code::SYSTEM_ERROR)
    }

    fn classified(message: String, default: &'static str) -> Self {
        let line = message.lines().next().unwrap_or_default();
        let found = PHRASES.iter().find(|(phrase, _)| line.contains(phrase));
        Self::new(found.map_or(default, |(_, code)| code), message)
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
        match error.kind {
            ErrorKind::Parse if message.contains("There is no parameter") => {
                Self::new(code::UNDEFINED_PARAMETER, message)
            }
            ErrorKind::Parse => Self::classified(message, code::SYNTAX_ERROR),
            ErrorKind::Statement => {
                Self::classified(message, code::SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION)
            }
        }
    }
}

impl From<ApiError> for Error {
    fn from(error: ApiError) -> Self {
        match error.code {
            FORBIDDEN_TOPIC => Self::new(code::INSUFFICIENT_PRIVILEGE, error.message),
            TOO_MANY_QUERIES => Self::new(code::CONFIGURATION_LIMIT_EXCEEDED, error.message),
            _ if error.status() >= 500 => Self::new(code::SYSTEM_ERROR, error.message),
            _ => Self::classified(error.message, code::SYNTAX_ERROR_OR_ACCESS_RULE_VIOLATION),
        }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::fatal(code::CONNECTION_FAILURE, error.to_string())
    }
}

impl From<pgwire::error::PgWireError> for Error {
    fn from(error: pgwire::error::PgWireError) -> Self {
        Self::fatal(code::PROTOCOL_VIOLATION, error.to_string())
    }
}
