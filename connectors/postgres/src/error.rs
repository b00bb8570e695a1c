//! Database and connection errors.

use std::fmt;
use std::io;

use ottla_connect_api::ConnectError;
use ottla_tls::TlsFailure;

/// The SQLSTATE for an object that does not exist. In a replication stream, the object is a
/// publication that is newer than the change being decoded.
pub const UNDEFINED_OBJECT: &str = "42704";

/// A connection or statement error.
#[derive(Debug)]
pub enum PgError {
    Io(io::Error),
    /// An error returned by the server, with its SQLSTATE.
    Server {
        code: String,
        message: String,
        detail: String,
        hint: String,
    },
    /// An invalid or unexpected response.
    Protocol(String),
}

impl PgError {
    /// Creates a server error.
    pub fn server(code: &str, message: &str) -> PgError {
        PgError::Server {
            code: code.to_owned(),
            message: message.to_owned(),
            detail: String::new(),
            hint: String::new(),
        }
    }

    /// Creates an error for an invalid or unexpected response.
    pub fn protocol(message: &str) -> PgError {
        PgError::Protocol(message.to_owned())
    }

    /// Sets a field of a server error, identified by its protocol type byte.
    pub fn set(&mut self, field: u8, value: &str) {
        let PgError::Server { code, message, detail, hint } = self else { return };
        let target = match field {
            b'C' => code,
            b'M' => message,
            b'D' => detail,
            b'H' => hint,
            _ => return,
        };
        value.clone_into(target);
    }

    /// Returns the SQLSTATE of a server error, or an empty string for other errors.
    pub fn code(&self) -> &str {
        match self {
            PgError::Server { code, .. } => code,
            _ => "",
        }
    }

    /// Returns true if the connection may succeed with encryption switched on or off, because no
    /// `pg_hba.conf` rule allowed it or TLS failed.
    pub(crate) fn is_encryption_mismatch(&self) -> bool {
        match self {
            PgError::Io(error) => TlsFailure::of(error).is_some(),
            PgError::Server { code, .. } => code == "28000",
            PgError::Protocol(_) => false,
        }
    }

    /// Returns true if a retry may succeed, because the server is unreachable, starting up,
    /// shutting down or overloaded.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            PgError::Io(error) => TlsFailure::of(error).is_none(),
            // PgBouncer uses this code for all of its errors.
            PgError::Server { code, message, .. } if code == "08P01" => {
                let permanent = ["startup parameter", "authentication failed", "no such database"];
                !permanent.iter().any(|words| message.contains(words))
            }
            PgError::Server { code, .. } => {
                // Connection errors, insufficient resources, deadlocks and shutdown.
                const CLASSES: [&str; 4] = ["08", "53", "40", "57P"];
                // A former primary after a failover, a statement timeout, an object in use, and a
                // table or column that a migration is replacing. The next attempt reloads the
                // metadata.
                const CODES: [&str; 6] = ["25006", "57014", "55006", "55P03", "42P01", "42703"];
                CLASSES.iter().any(|class| code.starts_with(class))
                    || CODES.contains(&code.as_str())
            }
            PgError::Protocol(_) => false,
        }
    }

    /// Returns true if a row's values caused the error, so the statement may succeed with other
    /// rows.
    pub fn is_row_error(&self) -> bool {
        // Invalid values, constraint violations, view check options, and exceptions raised by
        // triggers.
        ["22", "23", "44", "P0"].iter().any(|class| self.code().starts_with(class))
    }

    /// Converts the error to a retriable or fatal task error. Text that may quote a row appears only
    /// in the sensitive message.
    pub fn into_connect(self, action: &str) -> ConnectError {
        let complete = format!("{action}: {self}");
        if self.is_transient() {
            return ConnectError::retriable(complete);
        }
        let text = self.text_without_values();
        let error = ConnectError::connect(format!("{action}: {text}"));
        let error =
            if self.is_row_error() { error.with_sensitive_message(complete) } else { error };
        error.caused_by(ConnectError::with_class("org.postgresql.util.PSQLException", text))
    }

    fn text_without_values(&self) -> String {
        match self {
            PgError::Server { code, message, .. } if self.is_row_error() => {
                // The message of a violation names the constraint, and only its detail has values.
                let is_violation = code.starts_with("23") || code.starts_with("44");
                let message = if is_violation { message } else { "a value was rejected" };
                format!(
                    "{message} (SQLSTATE {code}); details are omitted because they may quote a row"
                )
            }
            _ => self.to_string(),
        }
    }
}

/// Returns a function that converts an error to a task error, with `action` as context.
pub fn failed(action: &str) -> impl FnOnce(PgError) -> ConnectError + use<> {
    let action = action.to_owned();
    move |error| error.into_connect(&action)
}

impl From<io::Error> for PgError {
    fn from(error: io::Error) -> PgError {
        PgError::Io(error)
    }
}

impl fmt::Display for PgError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PgError::Io(error) => write!(out, "{error}"),
            PgError::Protocol(message) => out.write_str(message),
            PgError::Server { code, message, detail, hint } => {
                write!(out, "{message} (SQLSTATE {code})")?;
                if !detail.is_empty() {
                    write!(out, ", detail: {detail}")?;
                }
                if !hint.is_empty() {
                    write!(out, ", hint: {hint}")?;
                }
                Ok(())
            }
        }
    }
}

impl std::error::Error for PgError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_appear_only_in_the_sensitive_message() {
        let mut violation = PgError::server("23514", "violates check constraint positive");
        violation.set(b'D', "Failing row contains (1, SECRET).");
        for error in [violation, PgError::server("22P02", "invalid input syntax: SECRET")] {
            let error = error.into_connect("cannot write");
            assert!(!error.trace().contains("SECRET"), "{error}");
            assert!(error.revealed().message.contains("SECRET"));
        }
    }
}
