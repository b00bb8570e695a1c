//! The access tokens that the catalog issues.
//!
//! Iceberg's Java client does not log in again when its token is rejected, so a token must outlast a
//! restart. A token therefore contains its expiration time and its user's Kafka credentials,
//! encrypted and authenticated with a key that the node stores.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_cluster_view::Properties;
use ottla_world::{OsRandom, Random as _};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

/// How long an issued token is valid.
pub(super) const TOKEN_LIFETIME: Duration = Duration::from_hours(1);

/// The contents are padded to a multiple of this size, which hides the length of the password.
const PADDING_BYTES: usize = 256;

/// The secret that protects the catalog's tokens. It must be random, and survive restarts.
pub type TokenKey = [u8; 32];

pub(super) struct Tokens(LessSafeKey);

impl Tokens {
    pub fn new(key: &TokenKey) -> Self {
        let key = UnboundKey::new(&CHACHA20_POLY1305, key).expect("the key has the right length");
        Self(LessSafeKey::new(key))
    }

    /// Returns a new token that stands for these client settings.
    pub fn issue(&self, credentials: &Properties, now_ms: i64) -> String {
        let expires_at_ms = now_ms + TOKEN_LIFETIME.as_millis() as i64;
        let mut contents =
            serde_json::to_vec(&(expires_at_ms, credentials)).expect("the keys are strings");
        contents.resize(contents.len().next_multiple_of(PADDING_BYTES), b' ');
        let mut nonce = [0; NONCE_LEN];
        OsRandom.fill(&mut nonce);
        let unique = Nonce::assume_unique_for_key(nonce);
        self.0
            .seal_in_place_append_tag(unique, Aad::empty(), &mut contents)
            .expect("the contents are far below the cipher's limit");
        URL_SAFE_NO_PAD.encode([&nonce[..], &contents[..]].concat())
    }

    /// Returns a token's client settings, unless it has expired or was not issued with this key.
    pub fn read(&self, token: &str, now_ms: i64) -> Option<Properties> {
        let mut bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let contents = self.0.open_in_place(nonce, Aad::empty(), sealed).ok()?;
        let (expires_at_ms, credentials): (i64, Properties) =
            serde_json::from_slice(contents).ok()?;
        (now_ms < expires_at_ms).then_some(credentials)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_valid_with_its_key_until_it_expires() {
        let credentials = Properties::from([("password".to_owned(), "xyzzy".to_owned())]);
        let token = Tokens::new(&[1; 32]).issue(&credentials, 0);
        let restarted = Tokens::new(&[1; 32]);
        assert_eq!(restarted.read(&token, 3_599_999), Some(credentials));
        assert_eq!(restarted.read(&token, 3_600_000), None);
        assert_eq!(Tokens::new(&[2; 32]).read(&token, 0), None);
        for length in 0..token.len() {
            assert_eq!(restarted.read(&token[..length], 0), None);
        }
        let bytes = URL_SAFE_NO_PAD.decode(token).unwrap();
        assert!(!String::from_utf8_lossy(&bytes).contains("xyzzy"));
    }
}
