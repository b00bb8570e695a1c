//! Security configuration errors and authentication errors.

use std::sync::Arc;
use std::{fmt, io};

use ottla_security::jaas::JaasError;
use ottla_security::sasl::client_config::ClientLoginError;
use ottla_tls::TlsError;
use ottla_wire::ErrorCode;

use super::kerberos::TicketError;
use crate::error::Error;

/// An invalid security configuration. The message never contains secrets.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecurityError {
    /// `security.protocol` is not one of the four valid values.
    #[error(
        "Invalid value {0} for configuration security.protocol: String must be one of (case insensitive): SASL_SSL, \
         PLAINTEXT, SSL, SASL_PLAINTEXT"
    )]
    Protocol(String),
    /// An `ssl.*` setting is invalid, or a key store or trust store cannot be read.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// A `sasl.*` setting is invalid.
    #[error(transparent)]
    Login(#[from] ClientLoginError),
    /// A login module's configuration is malformed.
    #[error(transparent)]
    Jaas(#[from] JaasError),
    /// `krb5.conf` or the keytab is unusable.
    #[error(transparent)]
    Kerberos(#[from] TicketError),
    /// The settings or the AWS credentials for Amazon MSK's IAM login are unusable.
    #[error("{0}")]
    Iam(String),
    /// A file can't be read.
    #[error("cannot read {path}: {detail}")]
    File {
        /// The path of the file.
        path: String,
        /// The operating system's reason.
        detail: String,
    },
    /// A setting names a Java class, which this client cannot load.
    #[error("{key}={class} is not supported: Java classes are not loaded")]
    JavaClass {
        /// The setting.
        key: &'static str,
        /// The class.
        class: String,
    },
    /// A value is malformed, out of range or not allowed.
    #[error("Invalid value {value} for configuration {key}: {reason}")]
    Invalid {
        /// The setting.
        key: &'static str,
        /// The invalid value.
        value: String,
        /// The reason.
        reason: String,
    },
}

/// One side failed to authenticate the other. A retry would fail in the same way, so this error is
/// not retriable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum AuthenticationError {
    /// The TLS handshake failed because of a certificate, host name or protocol version.
    #[error("SSL handshake with {address} failed: {detail}")]
    Tls {
        /// `host:port`.
        address: String,
        /// The reason.
        detail: String,
    },
    /// SASL authentication failed.
    #[error("{message}")]
    Sasl {
        /// The peer's error code.
        code: ErrorCode,
        /// The peer's message.
        message: String,
    },
}

impl AuthenticationError {
    /// Creates the error for a SASL failure detected on this side.
    pub(super) fn login(message: impl Into<String>) -> Self {
        Self::Sasl { code: ErrorCode::SaslAuthenticationFailed, message: message.into() }
    }
}

/// Reports a login failure that a new connection can overcome as a connection error, which callers
/// retry.
pub(super) fn retriable(address: &str, reason: &dyn fmt::Display) -> Error {
    let source = Arc::new(io::Error::other(reason.to_string()));
    Error::Connect { address: address.to_owned(), source }
}
