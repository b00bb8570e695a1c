//! Path validation for peer certificates that webpki always rejects: version 1 certificates, which
//! `openssl x509 -req` creates, and CA certificates that are used directly by a server.
//!
//! Every intermediate CA in the chain must be valid. A CA with name constraints is never accepted.

use ottla_security::certificate::Details;
use rustls::CertificateError;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use webpki::RawPublicKeyEntity;

use crate::trust::{algorithms, check_time, may_issue};

/// Maximum signature verifications per peer. The limit is needed because the peer chooses the
/// certificates.
const SIGNATURES_MAX: usize = 32;

/// Maximum number of intermediate CAs.
const INTERMEDIATES_MAX: u32 = 6;

/// State for an issuer search.
pub(crate) struct IssuerSearch<'a> {
    trusted: Vec<Details<'a>>,
    sent: Vec<Details<'a>>,
    now: UnixTime,
    signatures_left: usize,
}

impl<'a> IssuerSearch<'a> {
    pub(crate) fn new(
        trusted: &'a [CertificateDer<'_>],
        sent: &'a [CertificateDer<'_>],
        now: UnixTime,
    ) -> Self {
        let read = |certificates: &'a [CertificateDer<'_>]| {
            certificates.iter().filter_map(|certificate| Details::read(certificate)).collect()
        };
        Self { trusted: read(trusted), sent: read(sent), now, signatures_left: SIGNATURES_MAX }
    }

    /// Searches for a chain from `leaf` to a trusted certificate.
    pub(crate) fn find_issuer(mut self, leaf: &Details<'_>) -> Result<(), CertificateError> {
        match leaf.is_understood() {
            true if self.has_issuer(leaf, 0) => Ok(()),
            true => Err(CertificateError::UnknownIssuer),
            false => Err(CertificateError::UnhandledCriticalExtension),
        }
    }

    /// Returns whether `certificate` chains to a trusted certificate. `below` counts the
    /// intermediate CAs on the path so far.
    fn has_issuer(&mut self, certificate: &Details<'_>, below: u32) -> bool {
        for index in 0..self.trusted.len() {
            let issuer = self.trusted[index];
            if issuer.subject == certificate.issuer
                && issuer.is_understood()
                && may_issue(&issuer)
                && self.signed(certificate, &issuer)
            {
                return true;
            }
        }
        if below == INTERMEDIATES_MAX {
            return false;
        }
        for index in 0..self.sent.len() {
            let issuer = self.sent[index];
            let is_authority = issuer.version == 3
                && issuer.authorities_below_max().is_some_and(|max| below <= max)
                && issuer.signs_certificates()
                && issuer.is_understood()
                && check_time(&issuer, self.now).is_ok();
            if issuer.subject == certificate.issuer
                && is_authority
                && self.signed(certificate, &issuer)
                && self.has_issuer(&issuer, below + 1)
            {
                return true;
            }
        }
        false
    }

    /// Returns true if `issuer` has signed `certificate`.
    fn signed(&mut self, certificate: &Details<'_>, issuer: &Details<'_>) -> bool {
        if self.signatures_left == 0 {
            return false;
        }
        self.signatures_left -= 1;
        let public_key = SubjectPublicKeyInfoDer::from(issuer.public_key);
        let Ok(public_key) = RawPublicKeyEntity::try_from(&public_key) else { return false };
        let mut fitting = algorithms()
            .iter()
            .filter(|algorithm| *algorithm.signature_alg_id() == *certificate.algorithm);
        fitting.any(|algorithm| {
            let signed = certificate.signed;
            let signature = certificate.signature;
            public_key.verify_signature(*algorithm, signed, signature).is_ok()
        })
    }
}
