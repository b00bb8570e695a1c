//! Server errors and their HTTP responses.

use std::fmt;

use ottla_client::Error;
pub use ottla_http_server::StartError;
use ottla_sql::SqlState;
use ottla_sql::error::add_line;
use ottla_sql::json::Json;

use crate::json::{number, object, text};

/// A failed request, with ksqlDB's error code. The code's first three digits are the HTTP status.
#[derive(Clone, Debug, PartialEq)]
pub struct ApiError {
    pub code: u32,
    pub state: SqlState,
    /// The message without the hint. `Display` writes both.
    pub message: String,
    pub hint: Option<String>,
    /// The statement that failed, and the results of the preceding statements.
    pub statement: Option<(String, Vec<Json>)>,
}

/// A malformed request.
pub(crate) const BAD_REQUEST: u32 = 40000;
/// A statement that cannot be run.
pub(crate) const BAD_STATEMENT: u32 = 40001;
/// A query sent to the statement endpoint.
pub(crate) const QUERY_ENDPOINT: u32 = 40002;
/// The push query limit was exceeded.
pub(crate) const TOO_MANY_QUERIES: u32 = 40003;
pub(crate) const UNAUTHORIZED: u32 = 40100;
pub(crate) const FORBIDDEN: u32 = 40300;
/// The caller or the server lacks an ACL.
pub(crate) const FORBIDDEN_TOPIC: u32 = 40301;
pub(crate) const NOT_FOUND: u32 = 40400;
pub(crate) const ASSERTION_FAILED: u32 = 41700;
pub(crate) const SERVER_ERROR: u32 = 50000;
/// A change cannot be recorded in the audit log.
pub(crate) const NOT_AUDITED: u32 = 50300;
/// A command timed out.
pub(crate) const COMMAND_TIMEOUT: u32 = 50301;
/// The ACLs that apply to callers cannot be read.
pub(crate) const ACLS_UNAVAILABLE: u32 = 50304;

/// Precedes the numbers of the rows that a failed `INSERT` has written.
pub(crate) const PARTLY_WRITTEN: &str = "only these were written";

impl ApiError {
    pub(crate) fn new(code: u32, message: impl Into<String>) -> Self {
        let state = match code {
            FORBIDDEN_TOPIC => SqlState::InsufficientPrivilege,
            TOO_MANY_QUERIES => SqlState::ConfigurationLimitExceeded,
            SERVER_ERROR.. => SqlState::SystemError,
            _ => SqlState::SyntaxErrorOrAccessRuleViolation,
        };
        Self { code, state, message: message.into(), hint: None, statement: None }
    }

    /// Creates an error for a rejected statement.
    pub(crate) fn for_statement(message: impl Into<String>, statement: &str) -> Self {
        Self::new(BAD_REQUEST, message).in_statement(statement)
    }

    pub(crate) fn with_state(self, state: SqlState) -> Self {
        Self { state, ..self }
    }

    /// Adds a line to the hint.
    pub(crate) fn with_hint(mut self, line: impl fmt::Display) -> Self {
        add_line(&mut self.hint, line);
        self
    }

    /// Names the statement that has caused an error, unless the error names one or is the server's.
    pub(crate) fn in_statement(self, statement: &str) -> Self {
        let code = match self.code {
            _ if self.statement.is_some() => return self,
            BAD_REQUEST => BAD_STATEMENT,
            FORBIDDEN_TOPIC => FORBIDDEN_TOPIC,
            _ => return self,
        };
        Self { code, statement: Some((format!("{statement};"), Vec::new())), ..self }
    }

    /// Returns the HTTP status.
    pub fn status(&self) -> u16 {
        u16::try_from(self.code / 100).unwrap_or(500)
    }

    /// Returns false if the statement was rejected before it changed anything.
    #[must_use]
    pub fn may_have_effects(&self) -> bool {
        self.status() >= 500 || self.message.contains(PARTLY_WRITTEN)
    }

    /// Returns the response body.
    pub(crate) fn to_json(&self) -> Json {
        let kind = if self.statement.is_some() { "statement_error" } else { "generic_error" };
        let mut members = object([
            ("@type", text(kind)),
            ("error_code", number(self.code)),
            ("message", text(self.to_string())),
        ]);
        if let Json::Object(members) = &mut members
            && self.state.is_about_data()
        {
            members.push(("sqlState".to_owned(), text(self.state.code())));
        }
        if let (Json::Object(members), Some((statement, entities))) =
            (&mut members, &self.statement)
        {
            members.push(("statementText".to_owned(), text(statement)));
            members.push(("entities".to_owned(), Json::Array(entities.clone())));
        }
        members
    }
}

impl fmt::Display for ApiError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.hint.iter().try_for_each(|hint| write!(f, "\n{hint}"))
    }
}

impl From<ottla_sql::Error> for ApiError {
    fn from(error: ottla_sql::Error) -> Self {
        Self { state: error.state, hint: error.hint, ..Self::new(BAD_REQUEST, error.message) }
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        Self::new(SERVER_ERROR, format!("The request to Kafka failed: {error}"))
    }
}
