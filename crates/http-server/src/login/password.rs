//! Jetty's password formats: plaintext, `MD5:` hashes and `OBF:` obfuscation.

use md5::Md5;
use ottla_java::hex::from_hex;
use sha2::{Digest as _, Sha256};
use subtle::ConstantTimeEq as _;

/// A stored password.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Password {
    Plain(String),
    Md5(Vec<u8>),
}

impl Password {
    pub fn plain(text: &str) -> Self {
        Self::Plain(text.to_owned())
    }

    /// Parses any of Jetty's formats.
    pub fn parse(text: &str) -> Result<Self, String> {
        if let Some(hash) = text.strip_prefix("MD5:") {
            return from_hex(hash)
                .filter(|digest| digest.len() == 16)
                .map(Self::Md5)
                .ok_or_else(|| "MD5: needs 32 hexadecimal digits".to_owned());
        }
        if let Some(hidden) = text.strip_prefix("OBF:") {
            return reveal(hidden)
                .map(Self::Plain)
                .ok_or_else(|| "the text after OBF: is invalid".to_owned());
        }
        if text.starts_with("CRYPT:") {
            return Err("passwords with CRYPT: are not supported, use MD5:".to_owned());
        }
        Ok(Self::plain(text))
    }

    /// Compares passwords in constant time.
    pub fn matches(&self, provided: &str) -> bool {
        match self {
            Self::Plain(text) => {
                let digests =
                    (Sha256::digest(text.as_bytes()), Sha256::digest(provided.as_bytes()));
                digests.0.as_slice().ct_eq(digests.1.as_slice()).into()
            }
            Self::Md5(hash) => Md5::digest(provided.as_bytes()).as_slice().ct_eq(hash).into(),
        }
    }
}

/// Decodes an `OBF:` password.
///
/// Each byte is paired with its mirror byte from the other end of the password, and encoded as four
/// base-36 digits. The high byte of that number is 127 plus their sum, and the low byte is 127 plus
/// their difference. A `U` prefix marks a non-ASCII pair, whose high byte is the byte itself.
fn reveal(hidden: &str) -> Option<String> {
    let mut rest = hidden;
    let mut bytes = Vec::new();
    while !rest.is_empty() {
        let is_beyond_ascii = rest.starts_with('U');
        rest = rest.strip_prefix('U').unwrap_or(rest);
        let number = u32::from_str_radix(rest.get(..4)?, 36).ok()?;
        rest = &rest[4..];
        bytes.push(if is_beyond_ascii {
            u8::try_from(number >> 8).ok()?
        } else {
            u8::try_from((number / 256 + number % 256).checked_sub(254)? / 2).ok()?
        });
    }
    String::from_utf8(bytes).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_forms_of_a_password_are_compared() {
        for (text, password) in [
            ("secret", "secret"),
            ("MD5:5ebe2294ecd0e0f08eab7690d2a6ee69", "secret"),
            // From Jetty's manual.
            ("OBF:1vny1zlo1x8e1vnw1vn61x8g1zlu1vn4", "storepwd"),
            ("OBF:1u2u1wml1z7s1z7a1wnl1u2g", "keypwd"),
        ] {
            let known = Password::parse(text).expect(text);
            assert!(known.matches(password), "{text}");
            assert!(!known.matches("Secret") && !known.matches(""), "{text}");
        }
        for damaged in ["MD5:5ebe", "OBF:1u2", "OBF:$$$$", "CRYPT:ad1ks..kc.1Ug"] {
            assert!(Password::parse(damaged).is_err(), "{damaged}");
        }
    }
}
