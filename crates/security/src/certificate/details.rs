//! The certificate fields needed for validation, borrowed from the DER encoding.

use ottla_java::calendar::days;

use super::der::{
    BIT_STRING, BOOLEAN, Element, Elements, INTEGER, OBJECT_ID, OCTET_STRING, SEQUENCE, context,
    within,
};

const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// Extensions, identified by the last arc of OID 2.5.29.x.
const KEY_USAGE: u8 = 15;
const ALTERNATIVE_NAMES: u8 = 17;
const BASIC_CONSTRAINTS: u8 = 19;
const NAME_CONSTRAINTS: u8 = 30;
const EXTENDED_KEY_USAGE: u8 = 37;

/// Bits of the KeyUsage extension.
const SIGNS_DATA: u8 = 0x80;
const SIGNS_CERTIFICATES: u8 = 0x04;

/// OID prefix of the ExtendedKeyUsage purposes: 1.3.6.1.5.5.7.3.
const PURPOSES: [u8; 7] = [0x2b, 6, 1, 5, 5, 7, 3];
/// 2.5.29.37.0
const ANY_PURPOSE: [u8; 4] = [0x55, 0x1d, 0x25, 0];

/// The role in which a peer presents its certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Server = 1,
    Client = 2,
}

/// A certificate's fields.
#[derive(Clone, Copy, Debug)]
pub struct Details<'a> {
    /// X.509 version: 1 or 3, rarely 2.
    pub version: u32,
    /// The part signed by the issuer.
    pub signed: &'a [u8],
    /// The signature algorithm, without its SEQUENCE header.
    pub algorithm: &'a [u8],
    pub signature: &'a [u8],
    /// Issuer, subject and public key, each with its header.
    pub issuer: &'a [u8],
    pub subject: &'a [u8],
    pub public_key: &'a [u8],
    /// Start and end of the validity period, inclusive, in seconds since the Unix epoch.
    pub not_before_s: i64,
    pub not_after_s: i64,
    extensions: Elements<'a>,
}

struct Extension<'a> {
    id: &'a [u8],
    is_critical: bool,
    value: &'a [u8],
}

impl<'a> Details<'a> {
    /// Parses a certificate without verifying its signature. Returns `None` if it is malformed.
    #[must_use]
    pub fn read(der: &'a [u8]) -> Option<Self> {
        let mut certificate = within(der, SEQUENCE)?;
        let signed = certificate.next().filter(|part| part.tag == SEQUENCE)?;
        let algorithm = certificate.expect(SEQUENCE)?;
        let signature = certificate.expect(BIT_STRING)?.strip_prefix(&[0])?;
        let mut fields = Elements(signed.content);
        let version = match fields.optional(context(0)) {
            Some(version) => Elements(version).number()?.checked_add(1)?,
            None => 1,
        };
        fields.expect(INTEGER)?;
        // The algorithm is repeated here so that the signature covers it.
        fields.expect(SEQUENCE).filter(|same| *same == algorithm)?;
        let mut sequence = || fields.next().filter(|field| field.tag == SEQUENCE);
        let issuer = sequence()?;
        let validity = sequence()?;
        let subject = sequence()?;
        let public_key = sequence()?;
        let mut validity = Elements(validity.content);
        let not_before_s = seconds(validity.next()?)?;
        let not_after_s = seconds(validity.next()?)?;
        let extensions = match fields.find(|field| field.tag == context(3)) {
            Some(extensions) => within(extensions.content, SEQUENCE)?,
            None => Elements(&[]),
        };
        Some(Self {
            version,
            signed: signed.whole,
            algorithm,
            signature,
            issuer: issuer.whole,
            subject: subject.whole,
            public_key: public_key.whole,
            not_before_s,
            not_after_s,
            extensions,
        })
    }

    fn extensions(&self) -> impl Iterator<Item = Extension<'a>> + use<'a> {
        self.extensions.filter_map(|extension| {
            let mut fields = Elements(extension.content);
            let id = fields.expect(OBJECT_ID)?;
            let is_critical = fields.optional(BOOLEAN).is_some_and(|value| value != [0]);
            Some(Extension { id, is_critical, value: fields.expect(OCTET_STRING)? })
        })
    }

    fn extension(&self, number: u8) -> Option<&'a [u8]> {
        let found = self.extensions().find(|extension| extension.id == [0x55, 0x1d, number]);
        found.map(|extension| extension.value)
    }

    /// Returns the maximum number of intermediate CAs between this certificate and a peer's
    /// certificate, or `None` if this is not a CA certificate.
    #[must_use]
    pub fn authorities_below_max(&self) -> Option<u32> {
        let mut constraints = within(self.extension(BASIC_CONSTRAINTS)?, SEQUENCE)?;
        constraints.optional(BOOLEAN).filter(|value| *value != [0])?;
        Some(constraints.number().unwrap_or(u32::MAX))
    }

    /// Returns whether the KeyUsage extension allows signing certificates.
    #[must_use]
    pub fn signs_certificates(&self) -> bool {
        self.has_usage(SIGNS_CERTIFICATES)
    }

    fn has_usage(&self, bit: u8) -> bool {
        let Some(usage) = self.extension(KEY_USAGE) else { return true };
        let bits = Elements(usage).expect(BIT_STRING).and_then(|bits| bits.get(1));
        bits.is_some_and(|bits| bits & bit != 0)
    }

    /// Returns whether the certificate may be used for `purpose`, following Java's rules.
    #[must_use]
    pub fn is_meant_for(&self, purpose: Purpose) -> bool {
        let purposes =
            self.extension(EXTENDED_KEY_USAGE).and_then(|purposes| within(purposes, SEQUENCE));
        let is_allowed = purposes.is_none_or(|mut purposes| {
            purposes.any(|found| {
                let last = found.content.strip_prefix(&PURPOSES);
                last.is_some_and(|last| last == [purpose as u8]) || found.content == ANY_PURPOSE
            })
        });
        is_allowed && self.has_usage(SIGNS_DATA)
    }

    /// Returns false if the certificate has requirements that this type does not expose: name
    /// constraints or an unknown critical extension.
    #[must_use]
    pub fn is_understood(&self) -> bool {
        let known = [KEY_USAGE, ALTERNATIVE_NAMES, BASIC_CONSTRAINTS, EXTENDED_KEY_USAGE];
        self.extensions().all(|extension| match extension.id {
            [0x55, 0x1d, NAME_CONSTRAINTS] => false,
            [0x55, 0x1d, number] => known.contains(number) || !extension.is_critical,
            _ => !extension.is_critical,
        })
    }

    /// Returns the subject alternative names. Each element's tag gives the name type.
    pub(super) fn alternative_names(&self) -> impl Iterator<Item = Element<'a>> + use<'a> {
        let names = self.extension(ALTERNATIVE_NAMES).and_then(|names| within(names, SEQUENCE));
        names.into_iter().flatten()
    }
}

/// Parses a certificate time into seconds since the Unix epoch. Certificate times are always UTC
/// and include seconds.
fn seconds(time: Element<'_>) -> Option<i64> {
    let digits = std::str::from_utf8(time.content).ok()?.strip_suffix('Z')?;
    if !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let (year, rest) = match (time.tag, digits.len()) {
        (UTC_TIME, 12) => {
            let year: i64 = digits[..2].parse().ok()?;
            (year + if year < 50 { 2000 } else { 1900 }, &digits[2..])
        }
        (GENERALIZED_TIME, 14) => (digits[..4].parse().ok()?, &digits[4..]),
        _ => return None,
    };
    let field = |position: usize| rest[2 * position..2 * position + 2].parse::<i64>().ok();
    let month = field(0)?;
    let day = field(1)?;
    let in_day = field(2)? * 3600 + field(3)? * 60 + field(4)?;
    ((1..=12).contains(&month) && (1..=31).contains(&day))
        .then(|| days(year, month, day) * 86_400 + in_day)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_seconds() {
        let cases: [(u8, &str, Option<i64>); 9] = [
            (UTC_TIME, "700101000000Z", Some(0)),
            (UTC_TIME, "240229235959Z", Some(1_709_251_199)),
            (UTC_TIME, "491231235959Z", Some(2_524_607_999)),
            (UTC_TIME, "500101000000Z", Some(-631_152_000)),
            (GENERALIZED_TIME, "20500101000000Z", Some(2_524_608_000)),
            (GENERALIZED_TIME, "21000301000000Z", Some(4_107_542_400)),
            (UTC_TIME, "20240229235959Z", None),
            (UTC_TIME, "241329235959Z", None),
            (UTC_TIME, "2402292359Z", None),
        ];
        for (tag, text, expected) in cases {
            let time = Element { tag, content: text.as_bytes(), whole: &[] };
            assert_eq!(seconds(time), expected, "{text}");
        }
    }
}
