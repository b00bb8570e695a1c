//! The reasons why GSSAPI authentication fails.

use crate::crypto::EncryptionType;

/// A message that is malformed or fails its integrity check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidToken(pub(super) &'static str);

impl From<der::Error> for InvalidToken {
    fn from(_: der::Error) -> Self {
        Self("the Kerberos message is malformed")
    }
}

/// The reason why a server rejects a client. Principal names are escaped and of limited length.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AcceptError {
    #[error(transparent)]
    Invalid(#[from] InvalidToken),
    #[error(
        "the client's ticket is for {requested}, but the server's principal is {own}; hint: \
         clients request a ticket for the host name that they connect to"
    )]
    OtherService { requested: String, own: String },
    #[error(
        "the server's keytab has no key that decrypts the client's ticket for {requested} (key \
         version {version}, {encryption_type}); hint: the keytab or the client's ticket is outdated"
    )]
    NoKey { requested: String, version: u32, encryption_type: EncryptionType },
    #[error("the encryption type {0} is not supported or not in permitted_enctypes")]
    EncryptionType(String),
    #[error("the ticket of {client} has expired")]
    Expired { client: String },
    #[error("the ticket of {client} is not valid yet")]
    NotYetValid { client: String },
    #[error(
        "Clock skew too great: the clock of {client} differs from the server's by {difference_s} \
         seconds, and the limit is {limit_s}; hint: synchronize the clocks"
    )]
    ClockSkew { client: String, difference_s: i64, limit_s: i64 },
    #[error("the request of {client} is a replay")]
    Replay { client: String },
    #[error(
        "there are too many recent logins to rule out that the request of {client} is a replay"
    )]
    ReplayCacheFull { client: String },
}

impl AcceptError {
    /// Returns whether a new attempt by the same client can succeed.
    #[must_use]
    pub const fn is_retriable(&self) -> bool {
        matches!(
            self,
            Self::NotYetValid { .. } | Self::Replay { .. } | Self::ReplayCacheFull { .. }
        )
    }

    /// Returns whether the keytab's contents help to explain the error.
    #[must_use]
    pub const fn concerns_keytab(&self) -> bool {
        matches!(self, Self::OtherService { .. } | Self::NoKey { .. })
    }
}

impl From<der::Error> for AcceptError {
    fn from(error: der::Error) -> Self {
        Self::Invalid(error.into())
    }
}
