//! Human-readable messages for failed handshakes.

use std::io;

use ottla_security::certificate::WrongHost;
use rustls::{AlertDescription, CertificateError, Error, PeerIncompatible};

/// A connection that either side rejected at the TLS level. Retrying would fail in the same way.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{text}")]
pub struct TlsFailure {
    text: String,
    #[source]
    source: Error,
}

impl TlsFailure {
    pub(crate) fn new(source: Error) -> Self {
        Self { text: text(&source), source }
    }

    /// Extracts the TLS failure from a stream error. Returns `None` for a plain I/O error, such as
    /// a lost connection. In TLS 1.3, a client learns only on its first read that the server
    /// rejected its certificate.
    #[must_use]
    pub fn of(error: &io::Error) -> Option<Self> {
        let inner = error.get_ref()?;
        if let Some(failure) = inner.downcast_ref::<Self>() {
            return Some(failure.clone());
        }
        let source = inner.downcast_ref::<Error>()?;
        Some(Self::new(source.clone()))
    }

    /// Replaces a rustls error message with a clearer one.
    pub(crate) fn explain(error: io::Error) -> io::Error {
        match Self::of(&error) {
            Some(failure) => io::Error::new(error.kind(), failure),
            None => error,
        }
    }
}

fn text(error: &Error) -> String {
    match error {
        Error::InvalidCertificate(error) => certificate(error),
        Error::NoCertificatesPresented => "the peer presented no certificate".to_owned(),
        Error::AlertReceived(alert) => describe_alert(*alert),
        Error::InvalidMessage(_) | Error::InappropriateMessage { .. } => {
            "the peer does not speak TLS; hint: the port may be a plaintext listener".to_owned()
        }
        Error::PeerIncompatible(
            PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled
            | PeerIncompatible::Tls13RequiredForQuic
            | PeerIncompatible::ServerDoesNotSupportTls12Or13
            | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig
            | PeerIncompatible::SupportedVersionsExtensionRequired
            // Versions before TLS 1.2 do not have this extension.
            | PeerIncompatible::SignatureAlgorithmsExtensionRequired,
        ) => "the peer has no version of TLS in common; hint: see ssl.enabled.protocols".to_owned(),
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "the peer has no cipher suite in common; hint: see ssl.cipher.suites".to_owned()
        }
        error => error.to_string(),
    }
}

fn certificate(error: &CertificateError) -> String {
    let reason = match error {
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => {
            "the certificate of the peer, or of its issuer, has expired"
        }
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "the certificate of the peer, or of its issuer, is not valid yet; hint: compare the clocks"
        }
        CertificateError::UnknownIssuer => {
            "the certificate of the peer was not issued by a trusted authority; hint: its \
             issuer must be in the trust store, ssl.truststore.location"
        }
        CertificateError::BadSignature => {
            "the peer's handshake signature or certificate signature is invalid"
        }
        CertificateError::InvalidPurpose => {
            "the certificate of the peer is not meant for this use; hint: see its key usage"
        }
        CertificateError::Other(error) if error.0.is::<WrongHost>() => {
            let reason = error.to_string();
            return format!(
                "the certificate of the peer was rejected: {}; hint: connect with a host name \
                 that is in the certificate, or leave ssl.endpoint.identification.algorithm \
                 empty",
                reason.trim_end_matches('.')
            );
        }
        CertificateError::Other(error) => {
            return format!("the certificate of the peer was rejected: {error}");
        }
        error => return format!("the certificate of the peer was rejected: {error}"),
    };
    reason.to_owned()
}

/// Describes an alert by its standard name, as other clients do.
fn describe_alert(alert: AlertDescription) -> String {
    let (name, reason) = match alert {
        AlertDescription::CertificateExpired => {
            ("certificate_expired", "; hint: the certificate in ssl.keystore.location has expired")
        }
        AlertDescription::UnknownCA => (
            "unknown_ca",
            "; hint: the peer does not trust the issuer of the certificate in ssl.keystore.location",
        ),
        AlertDescription::CertificateRequired => (
            "certificate_required",
            "; hint: the peer requires a certificate from a CA that it trusts; set \
             ssl.keystore.location",
        ),
        AlertDescription::BadCertificate => (
            "bad_certificate",
            "; hint: the peer requires a certificate that it trusts; check ssl.keystore.location",
        ),
        AlertDescription::CertificateUnknown => (
            "certificate_unknown",
            "; hint: the peer rejected the certificate in ssl.keystore.location",
        ),
        AlertDescription::ProtocolVersion => {
            ("protocol_version", "; hint: see ssl.enabled.protocols on both sides")
        }
        AlertDescription::HandshakeFailure => (
            "handshake_failure",
            "; hint: see ssl.cipher.suites on both sides, and ssl.client.auth of the peer",
        ),
        other => return format!("Received fatal alert: {other:?}"),
    };
    format!("Received fatal alert: {name}{reason}")
}
