//! The Java KeyStore (JKS) format.

use ring::digest::{self, SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA1_OUTPUT_LEN};
use subtle::ConstantTimeEq;

use super::error::StoreError;
use super::store::{Contents, PrivateKey};
use crate::certificate::Certificate;
use crate::certificate::der::{OCTET_STRING, SEQUENCE, within};

/// The first bytes of every file.
pub(super) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];

const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;

/// Reads a store. Without a password, the integrity check and the private keys are skipped.
pub(super) fn read(
    file: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Contents, StoreError> {
    let (contents, checksum) =
        file.split_at_checked(file.len().saturating_sub(SHA1_OUTPUT_LEN)).ok_or_else(corrupt)?;
    if let Some(password) = password {
        let salted = [&utf16(password)[..], b"Mighty Aphrodite", contents].concat();
        if !bool::from(digest::digest(&SHA1, &salted).as_ref().ct_eq(checksum)) {
            return Err(StoreError::Password(
                "Keystore was tampered with, or password was incorrect",
            ));
        }
    }
    let mut reader = Reader(contents.get(MAGIC.len()..).ok_or_else(corrupt)?);
    let version = reader.number().ok_or_else(corrupt)?;
    let count = reader.number().ok_or_else(corrupt)?;
    let mut read = Contents::default();
    for _ in 0..count {
        let kind = reader.number().ok_or_else(corrupt)?;
        let alias = reader.text().ok_or_else(corrupt)?;
        let _created = reader.take(8).ok_or_else(corrupt)?;
        match kind {
            PRIVATE_KEY => {
                let protected = reader.bytes().ok_or_else(corrupt)?;
                let certificates = reader.number().ok_or_else(corrupt)?;
                let chain = (0..certificates)
                    .map(|_| reader.certificate(version))
                    .collect::<Option<Vec<_>>>()
                    .ok_or_else(corrupt)?;
                let key =
                    key_password.map(|password| recover_key(protected, password)).transpose()?;
                read.push(alias, key.map(PrivateKey), chain);
            }
            TRUSTED_CERTIFICATE => {
                read.trusted.push(reader.certificate(version).ok_or_else(corrupt)?)
            }
            _ => return Err(corrupt()),
        }
    }
    Ok(read)
}

/// Decrypts a key protected by Java's proprietary scheme, whose keystream is a hash chain of the
/// password and salt.
fn recover_key(protected: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let data = within(protected, SEQUENCE).and_then(|mut fields| {
        fields.expect(SEQUENCE)?;
        fields.expect(OCTET_STRING)
    });
    let parts = data.and_then(|data| {
        let (salt, rest) = data.split_at_checked(SHA1_OUTPUT_LEN)?;
        let (encrypted, checksum) =
            rest.split_at_checked(rest.len().checked_sub(SHA1_OUTPUT_LEN)?)?;
        Some((salt, encrypted, checksum))
    });
    let (salt, encrypted, checksum) = parts.ok_or_else(corrupt)?;
    let password = utf16(password);
    let mut hash = digest::digest(&SHA1, &[&password[..], salt].concat());
    let mut key = Vec::with_capacity(encrypted.len());
    for block in encrypted.chunks(SHA1_OUTPUT_LEN) {
        key.extend(block.iter().zip(hash.as_ref()).map(|(byte, mask)| byte ^ mask));
        hash = digest::digest(&SHA1, &[&password[..], hash.as_ref()].concat());
    }
    let expected = digest::digest(&SHA1, &[&password[..], &key].concat());
    if bool::from(expected.as_ref().ct_eq(checksum)) {
        Ok(key)
    } else {
        Err(StoreError::Password("Cannot recover key: the password of the key is incorrect"))
    }
}

fn utf16(password: &str) -> Vec<u8> {
    password.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn corrupt() -> StoreError {
    StoreError::format("the JKS file is damaged")
}

/// A cursor over the unread bytes of a file.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(len)?;
        self.0 = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<u32> {
        self.take(4)?.try_into().ok().map(u32::from_be_bytes)
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let len = self.number()? as usize;
        self.take(len)
    }

    fn text(&mut self) -> Option<String> {
        let len = self.take(2)?.try_into().ok().map(u16::from_be_bytes)?;
        self.take(usize::from(len)).map(|text| String::from_utf8_lossy(text).into_owned())
    }

    fn certificate(&mut self, version: u32) -> Option<Certificate> {
        if version >= 2 {
            let _kind = self.text()?;
        }
        Certificate::from_der(self.bytes()?.to_vec()).ok()
    }
}
