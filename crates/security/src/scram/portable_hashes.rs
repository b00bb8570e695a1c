//! SCRAM's hash functions in pure Rust, for builds without ring.

use std::num::NonZeroU32;

use hmac::{Hmac, KeyInit, Mac};
use pbkdf2::pbkdf2_hmac_array;
use sha2::{Digest as _, Sha256, Sha512};

use super::ScramMechanism;

pub(super) fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    match mechanism {
        ScramMechanism::Sha256 => Sha256::digest(bytes).to_vec(),
        ScramMechanism::Sha512 => Sha512::digest(bytes).to_vec(),
    }
}

pub(super) fn hmac(mechanism: ScramMechanism, key: &[u8], bytes: &[u8]) -> Vec<u8> {
    match mechanism {
        ScramMechanism::Sha256 => sign::<Hmac<Sha256>>(key, bytes),
        ScramMechanism::Sha512 => sign::<Hmac<Sha512>>(key, bytes),
    }
}

pub(super) fn pbkdf2(
    mechanism: ScramMechanism,
    password: &[u8],
    salt: &[u8],
    iterations: NonZeroU32,
) -> Vec<u8> {
    let rounds = iterations.get();
    match mechanism {
        ScramMechanism::Sha256 => pbkdf2_hmac_array::<Sha256, 32>(password, salt, rounds).to_vec(),
        ScramMechanism::Sha512 => pbkdf2_hmac_array::<Sha512, 64>(password, salt, rounds).to_vec(),
    }
}

fn sign<M: Mac + KeyInit>(key: &[u8], bytes: &[u8]) -> Vec<u8> {
    let mac = M::new_from_slice(key).expect("HMAC accepts keys of any length");
    mac.chain_update(bytes).finalize().into_bytes().to_vec()
}

#[cfg(all(test, feature = "ring"))]
mod tests {
    use super::*;
    use crate::scram::ring_hashes;

    #[test]
    fn results_equal_those_of_ring() {
        let iterations = NonZeroU32::new(17).expect("not zero");
        for mechanism in ScramMechanism::ALL {
            for key in [&b""[..], b"secret", &[7; 200]] {
                assert_eq!(hash(mechanism, key), ring_hashes::hash(mechanism, key));
                assert_eq!(
                    hmac(mechanism, key, b"text"),
                    ring_hashes::hmac(mechanism, key, b"text")
                );
                assert_eq!(
                    pbkdf2(mechanism, key, b"salt", iterations),
                    ring_hashes::pbkdf2(mechanism, key, b"salt", iterations)
                );
            }
        }
    }
}
