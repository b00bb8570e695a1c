//! Database and connection errors.

use std::fmt;
use std::io;

use ottla_connect_api::ConnectError;
use ottla_tls::TlsFailure;

/// Transient server error codes.
const TRANSIENT: &[&[u16]] = &[
    // The server is out of disk space, memory, threads or connections.
    &[1021, 1037, 1040, 1041, 1114, 1135, 1203, 1226],
    // The server is shutting down, is offline, has not yet joined its cluster, or killed the
    // session or statement.
    &[1047, 1053, 1152, 1158, 1159, 1160, 1161, 1317, 1927, 3032, 3169, 4031],
    // Lock timeouts, deadlocks, commit conflicts and statement timeouts.
    &[1020, 1180, 1205, 1213, 1614, 1637, 1969, 3024, 3101, 3572],
    // A former primary after a failover.
    &[1290, 1792, 1836],
    // A migration is replacing a table or column. The next attempt reloads the metadata.
    &[1054, 1146, 1412, 1684],
];

/// Codes for row errors that cannot be recognized by their SQLSTATE: an oversized statement; a
/// value that is truncated, missing, invalid in its character set, assigned to a generated column
/// or outside all partitions; a failed check constraint; and a trigger's `SIGNAL`.
const ROW_ERROR_CODES: [u16; 12] =
    [1153, 1265, 1300, 1364, 1366, 1526, 1644, 1906, 3105, 3819, 3854, 3988];

/// Codes of other errors whose message quotes a value: an invalid argument or date, a failed
/// conversion between character sets, and a syntax error.
const QUOTING_CODES: [u16; 4] = [1411, 1525, 1977, 1064];

/// Error code for any failure to send the binary log.
const CANNOT_SEND_LOG: u16 = 1236;

/// A connection or statement error.
#[derive(Debug)]
pub enum MySqlError {
    /// The connection is no longer usable.
    Io(io::Error),
    /// An error returned by the server, with its code and SQLSTATE.
    Server { code: u16, state: String, message: String },
    /// An invalid response or an unsupported feature.
    Protocol(String),
}

impl MySqlError {
    /// Creates an error for an invalid response or an unsupported feature.
    pub fn protocol(message: impl Into<String>) -> MySqlError {
        MySqlError::Protocol(message.into())
    }

    /// Reads an error packet.
    pub(crate) fn from_packet(packet: &[u8]) -> MySqlError {
        let [_, low, high, rest @ ..] = packet else {
            return MySqlError::protocol("the server has sent an error without a code");
        };
        let (state, message) = match rest {
            [b'#', rest @ ..] if rest.len() >= 5 => rest.split_at(5),
            _ => (&b"HY000"[..], rest),
        };
        MySqlError::Server {
            code: u16::from_le_bytes([*low, *high]),
            state: String::from_utf8_lossy(state).into_owned(),
            message: String::from_utf8_lossy(message).into_owned(),
        }
    }

    /// Returns the code of a server error, or zero for other errors.
    pub fn code(&self) -> u16 {
        match self {
            MySqlError::Server { code, .. } => *code,
            _ => 0,
        }
    }

    /// Returns the SQLSTATE of a server error, or an empty string for other errors.
    pub fn state(&self) -> &str {
        match self {
            MySqlError::Server { state, .. } => state,
            _ => "",
        }
    }

    /// Returns true if a retry on a new connection may succeed, because the server is unreachable,
    /// shutting down, overloaded or read-only.
    pub fn is_transient(&self) -> bool {
        match self {
            MySqlError::Io(error) => TlsFailure::of(error).is_none(),
            MySqlError::Server { code, .. } => TRANSIENT.iter().any(|codes| codes.contains(code)),
            MySqlError::Protocol(_) => false,
        }
    }

    /// Returns true if a row's values caused the error, so the statement may succeed with other
    /// rows.
    pub fn is_row_error(&self) -> bool {
        // The SQLSTATE classes for data exceptions and constraint violations.
        matches!(self.state().get(..2), Some("22" | "23")) || ROW_ERROR_CODES.contains(&self.code())
    }

    /// Removes the server's message if it may quote a row's values, so that the error can appear in
    /// a status or a log.
    #[must_use]
    pub fn without_values(mut self) -> MySqlError {
        let may_have_values = self.is_row_error() || QUOTING_CODES.contains(&self.code());
        if may_have_values && let MySqlError::Server { state, message, .. } = &mut self {
            let cause =
                if state == "42000" { "the SQL is invalid" } else { "a value was rejected" };
            *message =
                format!("{cause}; the server's message is omitted because it may quote a row");
        }
        self
    }

    /// Returns true if the server cannot send its binlog from the requested position or GTIDs.
    pub fn is_position_lost(&self) -> bool {
        // MySQL uses the same code when another replica connects with the same `server_id`.
        matches!(self, MySqlError::Server { code: CANNOT_SEND_LOG, message, .. } if !message.contains("same server_"))
    }

    /// Converts the error to a retriable or fatal task error.
    pub fn into_connect(self, action: &str) -> ConnectError {
        let message = format!("{action}: {self}");
        if self.is_transient() {
            return ConnectError::retriable(message);
        }
        let cause = ConnectError::with_class("java.sql.SQLException", self.to_string());
        ConnectError::connect(message).caused_by(cause)
    }
}

/// Returns a function that converts an error to a task error, with `action` as context.
pub fn failed(action: &str) -> impl FnOnce(MySqlError) -> ConnectError + use<> {
    let action = action.to_owned();
    move |error| error.into_connect(&action)
}

impl From<io::Error> for MySqlError {
    fn from(error: io::Error) -> MySqlError {
        MySqlError::Io(error)
    }
}

impl fmt::Display for MySqlError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MySqlError::Io(error) => write!(out, "{error}"),
            MySqlError::Protocol(message) => out.write_str(message),
            MySqlError::Server { code, state, message } => {
                write!(out, "{message} (error {code}, SQLSTATE {state})")
            }
        }
    }
}

impl std::error::Error for MySqlError {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_that_may_quote_a_row_are_omitted() {
        for (code, state, is_kept) in [
            (1062, "23000", false),
            (1525, "HY000", false),
            (1064, "42000", false),
            (1146, "42S02", true),
        ] {
            let error =
                MySqlError::Server { code, state: state.to_owned(), message: "'x'".to_owned() };
            let text = error.without_values().to_string();
            assert_eq!(text.contains("'x'"), is_kept, "{text}");
            assert!(text.contains(&code.to_string()), "{text}");
        }
    }
}
