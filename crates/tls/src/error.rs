//! Mistakes in settings and stores.

use ottla_security::certificate::RulesError;

/// The reason for which settings can't be used, or a certificate gives no principal. The text holds no secret.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A value that Kafka or this build does not know.
    #[error("Invalid value {value} for configuration {key}: {reason}")]
    Invalid {
        /// The key, without the prefix of a listener.
        key: &'static str,
        /// Its value.
        value: String,
        /// The reason.
        reason: String,
    },
    /// A store can't be read.
    #[cfg(feature = "tls")]
    #[error(transparent)]
    Store(#[from] ottla_security::stores::StoreError),
    /// A server has no certificate to show.
    #[error(
        "a listener with TLS needs a certificate; hint: set ssl.keystore.location, or ssl.keystore.key and \
         ssl.keystore.certificate.chain"
    )]
    NoKeystore,
    /// A private key of a kind that is not supported, or of another certificate.
    #[error("the private key '{alias}' can't be used: {reason}")]
    Key {
        /// Its name in the store.
        alias: String,
        /// The reason.
        reason: String,
    },
    /// A trusted certificate is malformed.
    #[error("the trusted certificate of {subject} can't be used: {reason}")]
    TrustedCertificate {
        /// Its subject.
        subject: String,
        /// The reason.
        reason: String,
    },
    /// `ssl.principal.mapping.rules` are malformed, or none of them matches.
    #[error(transparent)]
    Principal(#[from] RulesError),
    /// rustls refuses the combination of settings, or the Cargo feature `tls` is disabled.
    #[error("TLS can't be set up: {0}")]
    Setup(String),
}
