//! PKCS 12 (RFC 7292), as written by keytool and OpenSSL.

use super::chain;
use super::encryption::{self, malformed};
use super::error::StoreError;
use super::store::{Contents, PrivateKey};
use crate::certificate::Certificate;
use crate::certificate::der::{
    Elements, INTEGER, OBJECT_ID, OCTET_STRING, SEQUENCE, SET, context, dotted, within,
};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const ENCRYPTED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const FRIENDLY_NAME: &str = "1.2.840.113549.1.9.20";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
/// The attribute that Java uses to mark a trusted certificate.
const TRUSTED: &str = "2.16.840.1.113894.746875.1.1";

/// Keys and certificates before they are paired.
#[derive(Default)]
struct Bags {
    /// An encrypted key is `None` if no password was given.
    keys: Vec<(Attributes, Option<Vec<u8>>)>,
    certificates: Vec<(Attributes, Certificate)>,
}

#[derive(Default)]
struct Attributes {
    name: Option<String>,
    /// Links a key to its certificate.
    key_id: Option<Vec<u8>>,
    is_trusted: bool,
}

/// Reads a store. As in Java, the integrity check and the encrypted parts are skipped if there is
/// no password.
pub(super) fn read(
    file: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Contents, StoreError> {
    let mut fields = within(file, SEQUENCE).ok_or_else(malformed)?;
    let _version = fields.expect(INTEGER);
    let safe =
        fields.expect(SEQUENCE).and_then(|info| data(Elements(info))).ok_or_else(malformed)?;
    if let (Some(password), Some(mac)) = (password, fields.expect(SEQUENCE)) {
        check_mac(mac, safe, password)?;
    }
    let mut bags = Bags::default();
    for info in within(safe, SEQUENCE).ok_or_else(malformed)? {
        let info = Elements(info.content);
        if let Some(contents) = data(info) {
            bags.read(contents, key_password)?;
        } else if let Some(password) = password {
            bags.read(&decrypted(info, password)?, key_password)?;
        }
    }
    Ok(bags.into_contents())
}

/// Returns the content of an unencrypted `ContentInfo`.
fn data(mut info: Elements<'_>) -> Option<&[u8]> {
    let kind = dotted(info.expect(OBJECT_ID)?);
    let content = Elements(info.expect(context(0))?).expect(OCTET_STRING);
    content.filter(|_| kind == DATA)
}

fn decrypted(mut info: Elements<'_>, password: &str) -> Result<Vec<u8>, StoreError> {
    let kind = info.expect(OBJECT_ID).map(dotted).unwrap_or_default();
    if kind != ENCRYPTED_DATA {
        return Err(StoreError::format(format!("contents of type {kind} are not supported")));
    }
    let mut parts = || {
        let mut fields = within(info.expect(context(0))?, SEQUENCE)?;
        let _version = fields.expect(INTEGER)?;
        let mut fields = Elements(fields.expect(SEQUENCE)?);
        let _kind = fields.expect(OBJECT_ID)?;
        // The data is a primitive element with the tag [0].
        Some((fields.expect(SEQUENCE)?, fields.expect(0x80)?))
    };
    let (algorithm, data) = parts().ok_or_else(malformed)?;
    encryption::decrypt(algorithm, data, password)
}

fn check_mac(mac: &[u8], safe: &[u8], password: &str) -> Result<(), StoreError> {
    let mut fields = Elements(mac);
    let mut parts = || {
        let mut info = Elements(fields.expect(SEQUENCE)?);
        let (algorithm, _) = encryption::identifier(info.expect(SEQUENCE)?)?;
        let expected = info.expect(OCTET_STRING)?;
        Some((algorithm, expected, fields.expect(OCTET_STRING)?, fields.number().unwrap_or(1)))
    };
    let (algorithm, expected, salt, rounds) = parts().ok_or_else(malformed)?;
    if encryption::verify_mac(&algorithm, password, salt, rounds, (safe, expected))? {
        Ok(())
    } else {
        Err(StoreError::Password("keystore password was incorrect"))
    }
}

impl Bags {
    fn read(&mut self, contents: &[u8], key_password: Option<&str>) -> Result<(), StoreError> {
        for bag in within(contents, SEQUENCE).ok_or_else(malformed)? {
            let mut fields = Elements(bag.content);
            let kind = fields.expect(OBJECT_ID).map(dotted).ok_or_else(malformed)?;
            let value = fields.expect(context(0)).ok_or_else(malformed)?;
            let attributes = Attributes::read(fields.expect(SET).unwrap_or_default());
            match kind.as_str() {
                KEY_BAG => self.keys.push((attributes, Some(value.to_vec()))),
                ENCRYPTED_KEY_BAG => {
                    let key = key_password.map(|password| encryption::decrypt_key(value, password));
                    self.keys.push((attributes, key.transpose()?));
                }
                CERTIFICATE_BAG => {
                    let certificate = certificate(value).ok_or_else(malformed)?;
                    self.certificates.push((attributes, certificate));
                }
                // Ignore secret keys and revocation lists.
                _ => {}
            }
        }
        Ok(())
    }

    fn into_contents(self) -> Contents {
        let has_keys = !self.keys.is_empty();
        let has_marks = self.certificates.iter().any(|(attributes, _)| attributes.is_trusted);
        let all: Vec<Certificate> =
            self.certificates.iter().map(|(_, certificate)| certificate.clone()).collect();
        let mut contents = Contents::default();
        for (number, (attributes, key)) in self.keys.into_iter().enumerate() {
            let leaf = self.certificates.iter().find(|(other, _)| {
                attributes.key_id.is_some() && other.key_id == attributes.key_id
            });
            // Some programs omit the IDs if there is only one key.
            let Some((_, leaf)) = leaf.or_else(|| self.certificates.first()) else { continue };
            let alias = attributes.name.unwrap_or_else(|| (number + 1).to_string());
            contents.push(alias, key.map(PrivateKey), chain::build_chain(leaf.clone(), &all));
        }
        // OpenSSL does not mark trusted certificates, so trust all certificates in a store without
        // keys.
        let trusted = self
            .certificates
            .into_iter()
            .filter(|(attributes, _)| attributes.is_trusted || (!has_marks && !has_keys));
        contents.trusted.extend(trusted.map(|(_, certificate)| certificate));
        contents
    }
}

fn certificate(value: &[u8]) -> Option<Certificate> {
    let mut fields = within(value, SEQUENCE)?;
    let _kind = fields.expect(OBJECT_ID)?;
    let der = Elements(fields.expect(context(0))?).expect(OCTET_STRING)?;
    Certificate::from_der(der.to_vec()).ok()
}

impl Attributes {
    fn read(attributes: &[u8]) -> Self {
        let mut read = Self::default();
        for attribute in Elements(attributes) {
            let mut fields = Elements(attribute.content);
            let kind = fields.expect(OBJECT_ID).map(dotted).unwrap_or_default();
            let value = fields.expect(SET).and_then(|values| Elements(values).next());
            let Some(value) = value else { continue };
            match kind.as_str() {
                FRIENDLY_NAME => {
                    read.name = Some(String::from_utf16be_lossy(value.content));
                }
                LOCAL_KEY_ID => read.key_id = Some(value.content.to_vec()),
                TRUSTED => read.is_trusted = true,
                _ => {}
            }
        }
        read
    }
}
