//! Encryption types and keys (RFC 3961).
//!
//! The ciphers, cipher modes and hash functions come from the RustCrypto crates. These modules only
//! combine them as the Kerberos profiles prescribe.

mod aes_cts;
pub(crate) mod rc4_hmac;

use std::fmt;

use hmac::{KeyInit, Mac};
use subtle::ConstantTimeEq as _;

use aes_cts::Profile;

/// A function that fills a buffer with cryptographically secure random bytes.
pub type Random<'a> = &'a dyn Fn(&mut [u8]);

/// A supported encryption type. Each discriminant is the type's number in the protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EncryptionType {
    Aes128Sha1 = 17,
    Aes256Sha1 = 18,
    Aes128Sha256 = 19,
    Aes256Sha384 = 20,
    Rc4Hmac = 23,
}

impl EncryptionType {
    /// All types, in order of preference.
    pub const ALL: [Self; 5] =
        [Self::Aes256Sha1, Self::Aes128Sha1, Self::Aes256Sha384, Self::Aes128Sha256, Self::Rc4Hmac];

    /// Returns the name that `krb5.conf` and `klist -e` use.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Aes128Sha1 => "aes128-cts-hmac-sha1-96",
            Self::Aes256Sha1 => "aes256-cts-hmac-sha1-96",
            Self::Aes128Sha256 => "aes128-cts-hmac-sha256-128",
            Self::Aes256Sha384 => "aes256-cts-hmac-sha384-192",
            Self::Rc4Hmac => "arcfour-hmac",
        }
    }

    pub(crate) fn from_number(number: i32) -> Option<Self> {
        Self::ALL.into_iter().find(|known| known.number() == number)
    }

    pub(crate) const fn number(self) -> i32 {
        self as i32
    }

    /// Returns the number of the keyed checksum that belongs to this type.
    pub(crate) const fn checksum_number(self) -> i32 {
        match self {
            Self::Aes128Sha1 => 15,
            Self::Aes256Sha1 => 16,
            Self::Aes128Sha256 => 19,
            Self::Aes256Sha384 => 20,
            Self::Rc4Hmac => -138,
        }
    }

    const fn key_len(self) -> usize {
        match self {
            Self::Aes128Sha1 | Self::Aes128Sha256 | Self::Rc4Hmac => 16,
            Self::Aes256Sha1 | Self::Aes256Sha384 => 32,
        }
    }

    /// Returns `None` for RC4.
    const fn aes_profile(self) -> Option<Profile> {
        match self {
            Self::Aes128Sha1 | Self::Aes256Sha1 => Some(Profile::Sha1),
            Self::Aes128Sha256 => Some(Profile::Sha256),
            Self::Aes256Sha384 => Some(Profile::Sha384),
            Self::Rc4Hmac => None,
        }
    }
}

impl fmt::Display for EncryptionType {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// The purpose of an encryption or a checksum. Each purpose has its own derived keys, so a message
/// cannot be reused in another role (RFC 4120, section 7.5.1, and RFC 4121, section 2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    PreauthenticationTimestamp = 1,
    Ticket = 2,
    InitialReply = 3,
    ServiceRequestChecksum = 6,
    ServiceRequestAuthenticator = 7,
    ServiceReply = 8,
    Authenticator = 11,
    ApReply = 12,
    AcceptorSeal = 22,
    InitiatorSeal = 24,
}

/// A long-term key or a session key.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Key {
    encryption_type: EncryptionType,
    bytes: Vec<u8>,
}

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "Key({})", self.encryption_type)
    }
}

impl Key {
    /// Returns `None` if the encryption type is not supported or the key has the wrong length.
    pub(crate) fn new(type_number: i32, bytes: &[u8]) -> Option<Self> {
        let encryption_type = EncryptionType::from_number(type_number)?;
        (bytes.len() == encryption_type.key_len())
            .then(|| Self { encryption_type, bytes: bytes.to_vec() })
    }

    pub(crate) fn generate(encryption_type: EncryptionType, random: Random<'_>) -> Self {
        let mut bytes = vec![0; encryption_type.key_len()];
        random(&mut bytes);
        Self { encryption_type, bytes }
    }

    pub(crate) const fn encryption_type(&self) -> EncryptionType {
        self.encryption_type
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(crate) fn encrypt(&self, usage: Usage, plaintext: &[u8], random: Random<'_>) -> Vec<u8> {
        match self.encryption_type.aes_profile() {
            Some(profile) => profile.encrypt(&self.bytes, usage, plaintext, random),
            None => rc4_hmac::encrypt(&self.bytes, usage, plaintext, random),
        }
    }

    /// Returns `None` if the ciphertext was modified or was encrypted with another key.
    pub(crate) fn decrypt(&self, usage: Usage, ciphertext: &[u8]) -> Option<Vec<u8>> {
        match self.encryption_type.aes_profile() {
            Some(profile) => profile.decrypt(&self.bytes, usage, ciphertext),
            None => rc4_hmac::decrypt(&self.bytes, usage, ciphertext),
        }
    }

    pub(crate) fn checksum(&self, usage: Usage, data: &[u8]) -> Vec<u8> {
        match self.encryption_type.aes_profile() {
            Some(profile) => profile.checksum(&self.bytes, usage, data),
            None => rc4_hmac::checksum(&self.bytes, usage as u32, data),
        }
    }
}

/// Returns a random number that is positive even for peers that read it as a signed 32-bit integer.
pub(crate) fn random_number(random: Random<'_>) -> u32 {
    let mut bytes = [0; 4];
    random(&mut bytes);
    u32::from_be_bytes(bytes) >> 2
}

/// Compares two checksums in constant time.
pub(crate) fn checksums_match(expected: &[u8], received: &[u8]) -> bool {
    expected.ct_eq(received).into()
}

/// Computes the HMAC of the concatenated parts.
fn hmac<M: Mac + KeyInit>(key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    let mut mac = <M as KeyInit>::new_from_slice(key).expect("HMAC accepts keys of any length");
    for part in parts {
        Mac::update(&mut mac, part);
    }
    mac.finalize().into_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decryption_detects_any_change_to_the_ciphertext() {
        let random = |bytes: &mut [u8]| bytes.fill(7);
        for encryption_type in EncryptionType::ALL {
            let key = Key::generate(encryption_type, &random);
            for len in [0, 1, 15, 16, 17, 32] {
                let plaintext = vec![len; usize::from(len)];
                let ciphertext = key.encrypt(Usage::Ticket, &plaintext, &random);
                assert_eq!(key.decrypt(Usage::Ticket, &ciphertext), Some(plaintext));
                assert_eq!(key.decrypt(Usage::Authenticator, &ciphertext), None);
                for index in 0..ciphertext.len() {
                    let mut changed = ciphertext.clone();
                    changed[index] ^= 1;
                    assert_eq!(key.decrypt(Usage::Ticket, &changed), None);
                    assert_eq!(key.decrypt(Usage::Ticket, &ciphertext[..index]), None);
                }
            }
        }
    }
}
