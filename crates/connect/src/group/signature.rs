//! Signs and verifies requests between workers (KIP-507). The leader generates the session key and
//! distributes it through the config topic.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;

use crate::herder::{RestError, RestResult};
use crate::store::SessionKey;

/// The algorithm used for all keys and signatures.
pub const ALGORITHM: &str = "HmacSHA256";
const KEY_BYTES: usize = 32;

/// A request signature, as carried in the HTTP headers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    pub algorithm: String,
    /// The base64-encoded signature.
    pub value: String,
}

/// Header names for the signature's algorithm and value.
pub const HEADERS: [&str; 2] = ["x-connect-request-signature-algorithm", "x-connect-authorization"];

/// Generates a session key.
///
/// # Errors
/// Fails if the system's random number generator is unavailable.
pub fn new_key(now_ms: i64) -> Result<SessionKey, getrandom::Error> {
    let mut key = vec![0; KEY_BYTES];
    getrandom::fill(&mut key)?;
    Ok(SessionKey { key, algorithm: ALGORITHM.to_owned(), created_at: now_ms })
}

fn mac(key: &SessionKey, body: &[u8]) -> Hmac<Sha256> {
    let mut mac =
        Hmac::<Sha256>::new_from_slice(&key.key).expect("HMAC accepts keys of any length");
    mac.update(body);
    mac
}

/// Signs a request body.
pub fn sign(key: &SessionKey, body: &[u8]) -> Signature {
    let value = BASE64.encode(mac(key, body).finalize().into_bytes());
    Signature { algorithm: ALGORITHM.to_owned(), value }
}

/// Verifies that a request comes from another worker.
///
/// # Errors
/// Fails if the signature is missing or invalid, or the session key is not known yet.
pub fn check(
    key: Option<&SessionKey>,
    signature: Option<&Signature>,
    body: &[u8],
) -> RestResult<()> {
    let Some(signature) = signature else {
        return Err(RestError::bad_request("Internal request missing required signature"));
    };
    let value = BASE64
        .decode(&signature.value)
        .map_err(|error| RestError::bad_request(error.to_string()))?;
    if !signature.algorithm.eq_ignore_ascii_case(ALGORITHM) {
        return Err(RestError::bad_request(format!(
            "This worker does not support the '{}' key signing algorithm used by other workers. This worker is currently \
             configured to use: [{ALGORITHM}]. Check that all workers' configuration files permit the same set of \
             signature algorithms, and correct any misconfigured worker and restart it.",
            signature.algorithm
        )));
    }
    let Some(key) = key else {
        let message = "This worker is still starting up and has not been able to read a session key from the config topic yet";
        return Err(RestError::new(503, message));
    };
    let is_valid = mac(key, body).verify_slice(&value);
    is_valid.map_err(|_| RestError::new(403, "Internal request contained invalid signature."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_groups_own_signatures_are_valid() {
        // Test case 2 of RFC 4231.
        let key = |key: &[u8]| SessionKey {
            key: key.to_vec(),
            algorithm: ALGORITHM.to_owned(),
            created_at: 0,
        };
        let own = key(b"Jefe");
        let body = b"what do ya want for nothing?";
        let signature = sign(&own, body);
        assert_eq!(signature.value, "W9zBRr9gdU5qBCQmCJV1x1oAPwidJzmDnexYuWTsOEM=");
        fn status(
            key: Option<&SessionKey>,
            signature: Option<&Signature>,
            body: &[u8],
        ) -> Result<(), u16> {
            check(key, signature, body).map_err(|error| error.status)
        }
        assert_eq!(status(Some(&own), Some(&signature), body), Ok(()));
        assert_eq!(status(Some(&own), Some(&signature), b"something else"), Err(403));
        assert_eq!(status(Some(&key(b"Jane")), Some(&signature), body), Err(403));
        assert_eq!(status(None, Some(&signature), body), Err(503));
        assert_eq!(status(Some(&own), None, body), Err(400));
        let other = Signature { algorithm: "HmacMD5".to_owned(), ..signature };
        assert_eq!(status(Some(&own), Some(&other), body), Err(400));
    }
}
