//! Password scrambles, and password encryption with a server's RSA key.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use num_bigint::BigUint;
use sha1::Sha1;
use sha2::{Digest, Sha256};

use super::MySqlError;
use super::cursor::{Cursor, Malformed};

const SHA1_BYTES: usize = 20;

/// DER tags.
const INTEGER: u8 = 2;
const BIT_STRING: u8 = 3;
const SEQUENCE: u8 = 0x30;

/// Computes the response for `mysql_native_password`.
pub fn native_proof(password: &[u8], nonce: &[u8]) -> Vec<u8> {
    let once = hash::<Sha1>(password, &[]);
    masked(&once, &hash::<Sha1>(nonce, &hash::<Sha1>(&once, &[])))
}

/// Computes the first response for `caching_sha2_password`.
pub fn sha2_proof(password: &[u8], nonce: &[u8]) -> Vec<u8> {
    let once = hash::<Sha256>(password, &[]);
    masked(&once, &hash::<Sha256>(&hash::<Sha256>(&once, &[]), nonce))
}

/// A server's RSA key.
#[derive(Debug)]
pub struct PublicKey {
    modulus: BigUint,
    exponent: BigUint,
}

impl PublicKey {
    /// Parses a PEM-encoded `PUBLIC KEY`.
    pub fn read(pem: &[u8]) -> Result<PublicKey, MySqlError> {
        let pem = String::from_utf8_lossy(pem);
        let base64: String =
            pem.lines().map(str::trim).filter(|line| !line.starts_with(['-', '\0'])).collect();
        let key = STANDARD.decode(base64).ok().and_then(|der| PublicKey::from_der(&der).ok());
        // Limit both numbers, because the cost of modular exponentiation grows with their size.
        key.filter(|key| (1024..=16_384).contains(&key.modulus.bits()) && key.exponent.bits() <= 64)
            .ok_or_else(|| {
                MySqlError::protocol("the server's public key is not an RSA key in PEM format")
            })
    }

    fn from_der(der: &[u8]) -> Result<PublicKey, Malformed> {
        let mut whole = element(&mut Cursor(der), SEQUENCE)?;
        let _algorithm = element(&mut whole, SEQUENCE)?;
        let mut bits = element(&mut whole, BIT_STRING)?;
        let _unused_bits = bits.u8()?;
        let mut numbers = element(&mut bits, SEQUENCE)?;
        let modulus = BigUint::from_bytes_be(element(&mut numbers, INTEGER)?.0);
        let exponent = BigUint::from_bytes_be(element(&mut numbers, INTEGER)?.0);
        Ok(PublicKey { modulus, exponent })
    }

    /// XORs a password with the nonce and encrypts it using RSAES-OAEP with SHA-1 (RFC 8017,
    /// 7.1.1).
    pub fn encrypt(&self, password: &[u8], nonce: &[u8]) -> Result<Vec<u8>, MySqlError> {
        let size = self.modulus.bits().div_ceil(8) as usize;
        let Some(padding) = size.checked_sub(password.len() + 2 * SHA1_BYTES + 2) else {
            return Err(MySqlError::protocol("the password is too long for the server's RSA key"));
        };
        let mut seed = [0; SHA1_BYTES];
        getrandom::fill(&mut seed).map_err(|error| {
            MySqlError::protocol(format!("cannot generate random bytes: {error}"))
        })?;
        let block = [hash::<Sha1>(&[], &[]), vec![0; padding], vec![1], masked(password, nonce)];
        let block = masked(&block.concat(), &mask(&seed, size));
        let message = [masked(&seed, &mask(&block, SHA1_BYTES)), block].concat();
        let power = BigUint::from_bytes_be(&message).modpow(&self.exponent, &self.modulus);
        let power = power.to_bytes_be();
        Ok([vec![0; size - power.len()], power].concat())
    }
}

/// Returns the contents of the next DER element.
fn element<'a>(cursor: &mut Cursor<'a>, tag: u8) -> Result<Cursor<'a>, Malformed> {
    let length = match (cursor.u8()? == tag, cursor.u8()?) {
        (true, short @ ..=0x7f) => u64::from(short),
        (true, long @ 0x81..=0x82) => cursor.big_endian(usize::from(long & 3))?,
        _ => return Err(Malformed),
    };
    cursor.take(length as usize).map(Cursor)
}

/// Generates at least `size` mask bytes with MGF1.
fn mask(seed: &[u8], size: usize) -> Vec<u8> {
    let counters = 0..size.div_ceil(SHA1_BYTES) as u32;
    counters.flat_map(|counter| hash::<Sha1>(seed, &counter.to_be_bytes())).collect()
}

fn masked(bytes: &[u8], mask: &[u8]) -> Vec<u8> {
    bytes.iter().zip(mask.iter().cycle()).map(|(byte, mask)| byte ^ mask).collect()
}

fn hash<D: Digest>(first: &[u8], second: &[u8]) -> Vec<u8> {
    D::new().chain_update(first).chain_update(second).finalize().to_vec()
}
