//! Failures of a database or of the way to it.

use std::fmt;
use std::io;

use ottla_connect_api::ConnectError;
use ottla_tls::TlsFailure;

/// Codes of refusals that pass by themselves.
const TRANSIENT: &[&[u16]] = &[
    // No disk, memory, threads or connections are left.
    &[1021, 1037, 1040, 1041, 1114, 1135, 1203, 1226],
    // The server stops, is offline or not yet part of its cluster, or has ended the session or statement.
    &[1047, 1053, 1152, 1158, 1159, 1160, 1161, 1317, 1927, 3032, 3169, 4031],
    // Locks, deadlocks, conflicts at a commit, and statements that took too long.
    &[1020, 1180, 1205, 1213, 1614, 1637, 1969, 3024, 3101, 3572],
    // A former primary after a failover.
    &[1290, 1792, 1836],
    // A table or column that a migration replaces: the next attempt looks again which there are.
    &[1054, 1146, 1412],
];

/// Codes of mistakes in a row whose SQLSTATE does not tell so: a statement that is too large, a value that is cut,
/// missing, in no character set, for a generated column or in no partition, a check, and a trigger's signal.
const ABOUT_ROW: [u16; 12] =
    [1153, 1265, 1300, 1364, 1366, 1526, 1644, 1906, 3105, 3819, 3854, 3988];

/// Code of all failures to send the binary log.
const CANNOT_SEND_LOG: u16 = 1236;

/// A failure of a connection or statement.
#[derive(Debug)]
pub enum MySqlError {
    /// The connection is of no more use.
    Io(io::Error),
    /// Refusal by the server, with its number and SQLSTATE.
    Server { code: u16, state: String, message: String },
    /// An answer that makes no sense, or something that is not served.
    Protocol(String),
}

impl MySqlError {
    /// An answer that makes no sense, or something that is not served.
    pub fn protocol(message: impl Into<String>) -> MySqlError {
        MySqlError::Protocol(message.into())
    }

    /// Reads an error packet.
    pub(in crate::mysql) fn of_packet(packet: &[u8]) -> MySqlError {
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

    /// Number of a refusal; zero for other failures.
    pub fn code(&self) -> u16 {
        match self {
            MySqlError::Server { code, .. } => *code,
            _ => 0,
        }
    }

    /// SQLSTATE of a refusal.
    pub fn state(&self) -> &str {
        match self {
            MySqlError::Server { state, .. } => state,
            _ => "",
        }
    }

    /// True if the same may succeed later, on a new connection: the server is away, stops, is too busy or only reads.
    pub fn is_transient(&self) -> bool {
        match self {
            MySqlError::Io(error) => TlsFailure::of(error).is_none(),
            MySqlError::Server { code, .. } => TRANSIENT.iter().any(|codes| codes.contains(code)),
            MySqlError::Protocol(_) => false,
        }
    }

    /// True if the values of a row are at fault, so that the statement may succeed with other rows.
    pub fn is_about_row(&self) -> bool {
        // The classes of data and of constraints.
        matches!(self.state().get(..2), Some("22" | "23")) || ABOUT_ROW.contains(&self.code())
    }

    /// True if the server cannot send its log from the position or GTIDs that were asked for.
    pub fn is_position_lost(&self) -> bool {
        // MySQL has the same code for a replica that is displaced by another with its `server_id`.
        matches!(self, MySqlError::Server { code: CANNOT_SEND_LOG, message, .. } if !message.contains("same server_"))
    }

    /// The failure of a task: one that is repeated, or its end.
    pub fn into_connect(self, action: &str) -> ConnectError {
        let message = format!("{action}: {self}");
        if self.is_transient() {
            return ConnectError::retriable(message);
        }
        let cause = ConnectError::of_class("java.sql.SQLException", self.to_string());
        ConnectError::connect(message).caused_by(cause)
    }
}

/// Turns a failure into that of a task, with what was attempted.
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
