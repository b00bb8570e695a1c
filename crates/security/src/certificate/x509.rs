//! A certificate, with the few fields that servers need outside of TLS.

use std::fmt;

use super::der::{BOOLEAN, Elements, OBJECT_ID, OCTET_STRING, SEQUENCE, context, within};
use super::name;

/// OID of the subject alternative name extension, 2.5.29.17.
const ALTERNATIVE_NAMES: [u8; 3] = [0x55, 0x1d, 0x11];

/// A DER-encoded certificate.
#[derive(Clone, PartialEq, Eq)]
pub struct Certificate {
    der: Vec<u8>,
    issuer: Vec<u8>,
    subject: Vec<u8>,
    alternative_names: Vec<Vec<u8>>,
}

/// The error for bytes that are not a valid certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an X.509 certificate")]
pub struct NotACertificate;

impl Certificate {
    /// Parses a certificate without verifying its signature.
    ///
    /// # Errors
    /// Fails if the bytes are not an X.509 certificate.
    pub fn from_der(der: Vec<u8>) -> Result<Self, NotACertificate> {
        let (issuer, subject, alternative_names) = fields(&der).ok_or(NotACertificate)?;
        Ok(Self { issuer, subject, alternative_names, der })
    }

    /// Returns the DER encoding, as sent in TLS.
    #[must_use]
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Returns the subject as Java prints it: `CN=Alice,OU=ServiceUsers,O=Ottla,C=DE`.
    #[must_use]
    pub fn subject(&self) -> String {
        name::text(&self.subject)
    }

    /// Returns whether the issuer equals the subject of `other`. The signature is not checked.
    #[must_use]
    pub fn is_issued_by(&self, other: &Self) -> bool {
        self.issuer == other.subject
    }

    /// Returns whether the issuer equals the subject.
    #[must_use]
    pub fn is_self_issued(&self) -> bool {
        self.issuer == self.subject
    }

    /// Returns whether this certificate has all the alternative names of `other`.
    #[must_use]
    pub fn has_names_of(&self, other: &Self) -> bool {
        other.alternative_names.iter().all(|name| self.alternative_names.contains(name))
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Certificate").field(&self.subject()).finish()
    }
}

type Fields = (Vec<u8>, Vec<u8>, Vec<Vec<u8>>);

/// Extracts the issuer, subject and alternative names.
fn fields(der: &[u8]) -> Option<Fields> {
    let mut fields = Elements(within(der, SEQUENCE)?.expect(SEQUENCE)?);
    // Version 1 certificates omit the version field.
    fields.optional(context(0));
    let _serial_number = fields.next()?;
    let _algorithm = fields.expect(SEQUENCE)?;
    let issuer = fields.next().filter(|field| field.tag == SEQUENCE)?.whole.to_vec();
    let _validity = fields.expect(SEQUENCE)?;
    let subject = fields.next().filter(|field| field.tag == SEQUENCE)?.whole.to_vec();
    let _public_key = fields.expect(SEQUENCE)?;
    let extensions = fields.find(|field| field.tag == context(3));
    let names = extensions.and_then(|extensions| alternative_names(extensions.content));
    Some((issuer, subject, names.unwrap_or_default()))
}

fn alternative_names(extensions: &[u8]) -> Option<Vec<Vec<u8>>> {
    for extension in within(extensions, SEQUENCE)? {
        let mut fields = Elements(extension.content);
        if fields.expect(OBJECT_ID)? == ALTERNATIVE_NAMES {
            fields.optional(BOOLEAN);
            let names = within(fields.expect(OCTET_STRING)?, SEQUENCE)?;
            return Some(names.map(|name| name.whole.to_vec()).collect());
        }
    }
    None
}
