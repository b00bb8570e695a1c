//! Connection errors.

use std::fmt;
use std::io;
use std::sync::Arc;

use ottla_wire::ErrorCode;

use crate::peer::WrongPeer;
use crate::security::AuthenticationError;

/// An error from opening a connection or waiting for a response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// Resolving the name or connecting failed.
    #[error("could not connect to {address}: {}", describe(source))]
    Connect {
        /// `host:port`.
        address: String,
        /// The underlying I/O error.
        source: Arc<io::Error>,
    },
    /// The connection attempt took longer than `connect_timeout`.
    #[error("could not connect to {address}: no answer within {timeout_ms} ms")]
    ConnectTimeout {
        /// `host:port`.
        address: String,
        /// The timeout in milliseconds.
        timeout_ms: u64,
    },
    /// The connection closed before the response arrived.
    #[error("connection to {address} was closed{}", Detail(detail))]
    Disconnected {
        /// `host:port`.
        address: String,
        /// The reason, or empty if unknown.
        detail: String,
    },
    /// The request timed out.
    #[error("{api} to {address} got no answer within {timeout_ms} ms")]
    RequestTimeout {
        /// Name of the API.
        api: &'static str,
        /// `host:port`.
        address: String,
        /// The timeout in milliseconds.
        timeout_ms: u64,
    },
    /// The two sides have no version of this API in common.
    #[error("{address} does not support {api}{detail}")]
    UnsupportedVersion {
        /// Name of the API.
        api: &'static str,
        /// `host:port`.
        address: String,
        /// The version ranges, if both sides support the API.
        detail: String,
    },
    /// The response could not be decoded.
    #[error("{address} sent an unreadable {api} response: {detail}")]
    Malformed {
        /// Name of the API.
        api: &'static str,
        /// `host:port`.
        address: String,
        /// The decoding error.
        detail: String,
    },
    /// The request contains a value that the negotiated version cannot represent.
    #[error("{api} version {version} can't express this request: {detail}")]
    Inexpressible {
        /// Name of the API.
        api: &'static str,
        /// The negotiated version.
        version: i16,
        /// The encoding error.
        detail: String,
    },
    /// The peer rejected the ApiVersions request.
    #[error("{}", code.message())]
    Refused {
        /// The peer's error code.
        code: ErrorCode,
    },
    /// The owner closed the connection, or authentication failed (see
    /// [`authentication`](Self::authentication)).
    #[error("{reason}")]
    Closed {
        /// Why the connection was closed.
        reason: Arc<dyn std::error::Error + Send + Sync>,
    },
}

impl Error {
    /// Returns the TLS or SASL error, or `None` if this is not an authentication failure.
    pub fn authentication(&self) -> Option<&AuthenticationError> {
        match self {
            Error::Closed { reason } => reason.downcast_ref(),
            _ => None,
        }
    }

    /// Returns true if a [`PeerConnection`](crate::PeerConnection) reached a different node.
    pub fn is_wrong_peer(&self) -> bool {
        matches!(self, Error::Closed { reason } if reason.is::<WrongPeer>())
    }
}

impl From<AuthenticationError> for Error {
    fn from(error: AuthenticationError) -> Self {
        Error::Closed { reason: Arc::new(error) }
    }
}

/// The kind reads better than the operating system's "Connection refused (os error 111)".
fn describe(source: &io::Error) -> String {
    match source.raw_os_error() {
        Some(_) if source.kind() != io::ErrorKind::Other => source.kind().to_string(),
        _ => source.to_string(),
    }
}

/// Formats a detail after a colon, or nothing if the detail is empty.
struct Detail<'a>(&'a str);

impl fmt::Display for Detail<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() { Ok(()) } else { write!(formatter, ": {}", self.0) }
    }
}
