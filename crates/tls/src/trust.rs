//! Validates a peer certificate's trust anchor, validity period and key usage.
//!
//! webpki validates most chains. `issuers` handles the certificates that webpki rejects but Java
//! accepts.

use std::sync::{Arc, OnceLock};

use ottla_security::certificate::{Details, Purpose};
use ottla_security::stores::Truststore;
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
    TrustAnchor, UnixTime, alg_id,
};
use rustls::{CertificateError, DistinguishedName, OtherError};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter};

use crate::error::TlsError;
use crate::issuers::IssuerSearch;

/// Trusted certificates, which belong either to CAs or to individual peers.
pub(crate) struct Trust {
    certificates: Vec<CertificateDer<'static>>,
    /// Certificates that may issue others.
    anchors: Vec<TrustAnchor<'static>>,
    /// The subjects of all trusted certificates, which a server advertises to clients.
    pub(crate) subjects: Vec<DistinguishedName>,
}

impl std::fmt::Debug for Trust {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "Trust({} certificates)", self.certificates.len())
    }
}

/// The certificates that a client uses to verify servers.
#[derive(Debug)]
pub(crate) enum Roots {
    Store(Arc<Trust>),
    /// The operating system's CA certificates. They are loaded on first use, because that takes
    /// time and memory and many clients never need them.
    System,
}

impl Roots {
    /// Uses the trust store if there is one, and the operating system's certificates otherwise.
    pub(crate) fn new(store: Option<&Truststore>) -> Result<Self, TlsError> {
        store.map_or(Ok(Self::System), |store| Trust::new(Some(store)).map(Self::Store))
    }

    pub(crate) fn trust(&self) -> &Trust {
        match self {
            Self::Store(trust) => trust,
            Self::System => Trust::system(),
        }
    }
}

impl Trust {
    /// Loads the trust store if there is one, and the operating system's certificates otherwise.
    pub(crate) fn new(store: Option<&Truststore>) -> Result<Arc<Self>, TlsError> {
        let Some(store) = store else { return Ok(Arc::clone(Self::system())) };
        let mut trust = Self::empty();
        for certificate in &store.certificates {
            trust.add(certificate.der().to_vec().into()).map_err(|reason| {
                TlsError::TrustedCertificate { subject: certificate.subject(), reason }
            })?;
        }
        Ok(Arc::new(trust))
    }

    const fn empty() -> Self {
        Self { certificates: Vec::new(), anchors: Vec::new(), subjects: Vec::new() }
    }

    /// Returns the operating system's certificates. There are hundreds, so they are loaded only
    /// once.
    fn system() -> &'static Arc<Self> {
        static SYSTEM: OnceLock<Arc<Trust>> = OnceLock::new();
        SYSTEM.get_or_init(|| {
            let mut trust = Self::empty();
            for certificate in rustls_native_certs::load_native_certs().certs {
                // Skip malformed system certificates, which are outside this process's control.
                let _ = trust.add(certificate);
            }
            if trust.certificates.is_empty() {
                tracing::warn!(
                    "no trusted certificates: the operating system has none; hint: set ssl.truststore.location"
                );
            }
            Arc::new(trust)
        })
    }

    fn add(&mut self, certificate: CertificateDer<'static>) -> Result<(), String> {
        let anchor = webpki::anchor_from_trusted_cert(&certificate)
            .map_err(|error| error.to_string())?
            .to_owned();
        self.subjects.push(DistinguishedName::in_sequence(&anchor.subject));
        if Details::read(&certificate).is_some_and(|details| may_issue(&details)) {
            self.anchors.push(anchor);
        }
        self.certificates.push(certificate);
        Ok(())
    }

    /// Verifies a peer's certificate, using the intermediate certificates that the peer sent.
    pub(crate) fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        purpose: Purpose,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let details = Details::read(leaf).ok_or(CertificateError::BadEncoding)?;
        check_time(&details, now)?;
        if self.certificates.iter().any(|trusted| **trusted == **leaf) {
            return Ok(());
        }
        if details.version == 3 && details.authorities_below_max().is_none() {
            EndEntityCert::try_from(leaf)
                .and_then(|certificate| {
                    let anchors = &self.anchors;
                    let algorithms = algorithms();
                    certificate
                        .verify_for_usage(algorithms, anchors, others, now, AnyUse, None, None)
                        .map(|_| ())
                })
                .map_err(certificate_error)?;
        } else {
            IssuerSearch::new(&self.certificates, others, now).find_issuer(&details)?;
        }
        if details.is_meant_for(purpose) { Ok(()) } else { Err(CertificateError::InvalidPurpose) }
    }
}

/// Accepts any extended key usage in a chain. As in Java, only the leaf certificate's usage is
/// checked, in a separate step.
struct AnyUse;

impl ExtendedKeyUsageValidator for AnyUse {
    fn validate(&self, mut uses: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
        uses.try_for_each(|purpose| purpose.map(|_| ()))
    }
}

/// Returns whether a trusted certificate may act as an issuer. As in Java, a trusted end-entity
/// certificate is valid only for that peer. Version 1 certificates do not make this distinction.
pub(crate) fn may_issue(trusted: &Details<'_>) -> bool {
    trusted.version < 3 || trusted.authorities_below_max().is_some()
}

pub(crate) fn check_time(details: &Details<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let now_s = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
    if now_s > details.not_after_s {
        return Err(CertificateError::Expired);
    }
    if now_s < details.not_before_s {
        return Err(CertificateError::NotValidYet);
    }
    Ok(())
}

fn certificate_error(error: webpki::Error) -> CertificateError {
    use webpki::Error;
    match error {
        Error::BadDer | Error::BadDerTime | Error::TrailingData(_) => CertificateError::BadEncoding,
        Error::CertExpired { .. } | Error::InvalidCertValidity => CertificateError::Expired,
        Error::CertNotValidYet { .. } => CertificateError::NotValidYet,
        Error::UnknownIssuer => CertificateError::UnknownIssuer,
        Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        Error::UnsupportedCriticalExtension => CertificateError::UnhandledCriticalExtension,
        error => CertificateError::Other(OtherError(Arc::new(error))),
    }
}

/// Returns the accepted certificate signature algorithms: the standard TLS algorithms, plus legacy
/// algorithms that Java accepts from private CAs.
pub(crate) fn algorithms() -> &'static [&'static dyn SignatureVerificationAlgorithm] {
    static ALGORITHMS: OnceLock<Vec<&'static dyn SignatureVerificationAlgorithm>> = OnceLock::new();
    ALGORITHMS.get_or_init(|| {
        // The first algorithm that matches a signature determines the result. The legacy algorithms
        // go first, because they also accept longer keys.
        let older =
            LEGACY_RSA.iter().map(|algorithm| algorithm as &dyn SignatureVerificationAlgorithm);
        older.chain(webpki::ALL_VERIFICATION_ALGS.iter().copied()).collect()
    })
}

/// RSA with keys of at least 1024 bits.
#[derive(Debug)]
struct LegacyRsa {
    signature: AlgorithmIdentifier,
    verification: &'static ring::signature::RsaParameters,
}

/// 1.2.840.113549.1.1.5 without parameters
const RSA_SHA1: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 5, 5, 0];

static LEGACY_RSA: [LegacyRsa; 3] = [
    LegacyRsa {
        signature: AlgorithmIdentifier::from_slice(RSA_SHA1),
        verification: &ring::signature::RSA_PKCS1_1024_8192_SHA1_FOR_LEGACY_USE_ONLY,
    },
    LegacyRsa {
        signature: alg_id::RSA_PKCS1_SHA256,
        verification: &ring::signature::RSA_PKCS1_1024_8192_SHA256_FOR_LEGACY_USE_ONLY,
    },
    LegacyRsa {
        signature: alg_id::RSA_PKCS1_SHA512,
        verification: &ring::signature::RSA_PKCS1_1024_8192_SHA512_FOR_LEGACY_USE_ONLY,
    },
];

impl SignatureVerificationAlgorithm for LegacyRsa {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        ring::signature::UnparsedPublicKey::new(self.verification, public_key)
            .verify(message, signature)
            .map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::RSA_ENCRYPTION
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}
