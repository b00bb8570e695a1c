//! TLS configuration errors.

use ottla_security::certificate::RulesError;

/// An invalid configuration, or a certificate that cannot be mapped to a principal. The message
/// never contains secrets.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A value that is invalid in Kafka or unsupported in this build.
    #[error("Invalid value {value} for configuration {key}: {reason}")]
    Invalid {
        /// The setting name, without the listener prefix.
        key: &'static str,
        /// The rejected value.
        value: String,
        /// Why the value was rejected.
        reason: String,
    },
    /// A store can't be read.
    #[cfg(feature = "tls")]
    #[error(transparent)]
    Store(#[from] ottla_security::stores::StoreError),
    /// A server has no certificate configured.
    #[error(
        "a listener with TLS needs a certificate; hint: set ssl.keystore.location, or ssl.keystore.key and \
         ssl.keystore.certificate.chain"
    )]
    NoKeystore,
    /// A private key has an unsupported type or does not match its certificate.
    #[error("the private key '{alias}' can't be used: {reason}")]
    Key {
        /// The key's alias in the store.
        alias: String,
        /// Why the key cannot be used.
        reason: String,
    },
    /// A trusted certificate is malformed.
    #[error("the trusted certificate of {subject} can't be used: {reason}")]
    TrustedCertificate {
        /// The certificate's subject.
        subject: String,
        /// Why the certificate cannot be used.
        reason: String,
    },
    /// `ssl.principal.mapping.rules` are malformed, or none of them matches.
    #[error(transparent)]
    Principal(#[from] RulesError),
    /// rustls rejects the combination of settings, or the `tls` Cargo feature is disabled.
    #[error("TLS can't be set up: {0}")]
    Setup(String),
}
