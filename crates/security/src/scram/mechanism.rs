//! The names, codes and hash functions of the two SCRAM mechanisms.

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
    /// Both mechanisms, in code order.
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];

    /// Returns the mechanism with this protocol code, or `None` if the code is unknown.
    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.code() == code)
    }

    /// Returns the code used in requests and records.
    #[must_use]
    pub const fn code(self) -> i8 {
        self as i8
    }

    /// Returns the mechanism with this name, or `None` if the name is unknown.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// Returns the SASL mechanism name.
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

    /// Computes the salted password with PBKDF2. The result has the same length as the hash output.
    /// This takes milliseconds of CPU time.
    #[must_use]
    pub fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let iterations = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        hashes::pbkdf2(self, password.as_bytes(), salt, iterations)
    }
}
