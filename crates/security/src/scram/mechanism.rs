//! The two mechanisms: names, codes, hashes.

use std::num::NonZeroU32;

#[cfg(not(feature = "ring"))]
use super::portable_hashes as hashes;
#[cfg(feature = "ring")]
use super::ring_hashes as hashes;

/// A SCRAM mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
#[repr(i8)]
pub enum ScramMechanism {
    Sha256 = 1,
    Sha512 = 2,
}

impl ScramMechanism {
    /// Both, by code.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// The mechanism with that code in requests and records.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.code() == code)
    }

    /// The code in requests and records.
    #[must_use]
    pub const fn code(self) -> i8 {
        self as i8
    }

    /// The mechanism of that name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// The name in SASL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    pub(super) fn hash(self, bytes: &[u8]) -> Vec<u8> {
        hashes::hash(self, bytes)
    }

    pub(super) fn hmac(self, key: &[u8], bytes: &[u8]) -> Vec<u8> {
        hashes::hmac(self, key, bytes)
    }

    /// The salted password: PBKDF2 over as many bytes as the hash has. This takes milliseconds of processor time.
    #[must_use]
    pub fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        hashes::pbkdf2(self, password.as_bytes(), salt, iterations)
    }
}
