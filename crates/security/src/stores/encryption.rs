//! Password-based encryption: PKCS #5 (PBES2) and the legacy PKCS #12 schemes.

use std::num::NonZeroU32;

use aes::{Aes128, Aes192, Aes256};
use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit, KeyIvInit};
use des::TdesEde3;
use rc2::Rc2;
use ring::{digest, hmac, pbkdf2};

use super::error::StoreError;
use crate::certificate::der::{Elements, OBJECT_ID, OCTET_STRING, SEQUENCE, dotted, within};

/// Maximum iteration count, so that a file cannot consume excessive CPU time.
const ITERATIONS_MAX: u32 = 10_000_000;

const WRONG_PASSWORD: StoreError = StoreError::Password(
    "Given final block not properly padded. Such issues can arise if a bad key is used during decryption.",
);

/// The purposes for which PKCS #12 derives bytes from a password.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    Key = 1,
    InitializationVector = 2,
    Mac = 3,
}

/// Decrypts an `EncryptedPrivateKeyInfo`.
pub(super) fn decrypt_key(encrypted: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let mut fields = within(encrypted, SEQUENCE).ok_or_else(malformed)?;
    let algorithm = fields.expect(SEQUENCE).ok_or_else(malformed)?;
    let data = fields.expect(OCTET_STRING).ok_or_else(malformed)?;
    let key = decrypt(algorithm, data, password)?;
    // A wrong password can produce valid padding by chance, so also check the key's structure.
    if within(&key, SEQUENCE).is_none() {
        return Err(WRONG_PASSWORD);
    }
    Ok(key)
}

/// Decrypts data according to an `AlgorithmIdentifier`.
pub(super) fn decrypt(
    algorithm: &[u8],
    data: &[u8],
    password: &str,
) -> Result<Vec<u8>, StoreError> {
    let (name, mut fields) = identifier(algorithm).ok_or_else(malformed)?;
    let mut parameters = fields.expect(SEQUENCE).map(Elements).ok_or_else(malformed)?;
    if name == "1.2.840.113549.1.5.13" {
        return decrypt_pbes2(parameters, data, password);
    }
    let salt = parameters.expect(OCTET_STRING).ok_or_else(malformed)?;
    let rounds = rounds(&mut parameters)?;
    let bytes = |purpose, len| {
        derive(&digest::SHA1_FOR_LEGACY_USE_ONLY, purpose, password, salt, rounds, len)
    };
    let iv = bytes(Purpose::InitializationVector, 8);
    match name.as_str() {
        "1.2.840.113549.1.12.1.3" => cbc::<TdesEde3>(&bytes(Purpose::Key, 24), &iv, data),
        "1.2.840.113549.1.12.1.5" => {
            unpad(Rc2::new_with_eff_key_len(&bytes(Purpose::Key, 16), 128), &iv, data)
        }
        "1.2.840.113549.1.12.1.6" => {
            unpad(Rc2::new_with_eff_key_len(&bytes(Purpose::Key, 5), 40), &iv, data)
        }
        name => Err(unsupported(name)),
    }
}

fn decrypt_pbes2(
    mut parameters: Elements<'_>,
    data: &[u8],
    password: &str,
) -> Result<Vec<u8>, StoreError> {
    let (derivation, mut fields) =
        parameters.expect(SEQUENCE).and_then(identifier).ok_or_else(malformed)?;
    if derivation != "1.2.840.113549.1.5.12" {
        return Err(unsupported(&derivation));
    }
    let mut derivation_fields = fields.expect(SEQUENCE).map(Elements).ok_or_else(malformed)?;
    let salt = derivation_fields.expect(OCTET_STRING).ok_or_else(malformed)?;
    let rounds = rounds(&mut derivation_fields)?;
    let function = match derivation_fields.find(|field| field.tag == SEQUENCE) {
        Some(field) => identifier(field.content).ok_or_else(malformed)?.0,
        None => "1.2.840.113549.2.7".to_owned(),
    };
    let function = match function.as_str() {
        "1.2.840.113549.2.7" => pbkdf2::PBKDF2_HMAC_SHA1,
        "1.2.840.113549.2.9" => pbkdf2::PBKDF2_HMAC_SHA256,
        "1.2.840.113549.2.10" => pbkdf2::PBKDF2_HMAC_SHA384,
        "1.2.840.113549.2.11" => pbkdf2::PBKDF2_HMAC_SHA512,
        name => return Err(unsupported(name)),
    };
    let key = |len: usize| {
        let mut key = vec![0; len];
        pbkdf2::derive(function, rounds, salt, password.as_bytes(), &mut key);
        key
    };
    let (cipher, mut cipher_fields) =
        parameters.expect(SEQUENCE).and_then(identifier).ok_or_else(malformed)?;
    let iv = cipher_fields.expect(OCTET_STRING).ok_or_else(malformed)?;
    match cipher.as_str() {
        "2.16.840.1.101.3.4.1.2" => cbc::<Aes128>(&key(16), iv, data),
        "2.16.840.1.101.3.4.1.22" => cbc::<Aes192>(&key(24), iv, data),
        "2.16.840.1.101.3.4.1.42" => cbc::<Aes256>(&key(32), iv, data),
        "1.2.840.113549.3.7" => cbc::<TdesEde3>(&key(24), iv, data),
        name => Err(unsupported(name)),
    }
}

/// Returns an algorithm's dotted OID and its parameters.
pub(super) fn identifier(algorithm: &[u8]) -> Option<(String, Elements<'_>)> {
    let mut fields = Elements(algorithm);
    let name = dotted(fields.expect(OBJECT_ID)?);
    Some((name, fields))
}

fn rounds(fields: &mut Elements<'_>) -> Result<NonZeroU32, StoreError> {
    let rounds = fields.number().filter(|rounds| *rounds <= ITERATIONS_MAX);
    rounds.and_then(NonZeroU32::new).ok_or_else(malformed)
}

fn cbc<C>(key: &[u8], iv: &[u8], data: &[u8]) -> Result<Vec<u8>, StoreError>
where
    C: BlockCipherDecrypt + KeyInit,
    Decryptor<C>: KeyIvInit + BlockModeDecrypt,
{
    let decryptor = Decryptor::<C>::new_from_slices(key, iv).map_err(|_| malformed())?;
    finish(decryptor, data)
}

fn unpad(cipher: Rc2, iv: &[u8], data: &[u8]) -> Result<Vec<u8>, StoreError> {
    finish(Decryptor::inner_iv_slice_init(cipher, iv).map_err(|_| malformed())?, data)
}

fn finish(decryptor: impl BlockModeDecrypt, data: &[u8]) -> Result<Vec<u8>, StoreError> {
    let mut buffer = data.to_vec();
    let plain = decryptor.decrypt_padded::<Pkcs7>(&mut buffer).map_err(|_| WRONG_PASSWORD)?;
    Ok(plain.to_vec())
}

/// Derives bytes from a password, as PKCS 12 does (RFC 7292, appendix B).
fn derive(
    hash: &'static digest::Algorithm,
    purpose: Purpose,
    password: &str,
    salt: &[u8],
    rounds: NonZeroU32,
    len: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    // Null-terminated UTF-16.
    let password: Vec<u8> = password.encode_utf16().chain([0]).flat_map(u16::to_be_bytes).collect();
    let filled = |bytes: &[u8]| -> Vec<u8> {
        let len = bytes.len().div_ceil(block) * block;
        bytes.iter().copied().cycle().take(len).collect()
    };
    let mut input = [filled(salt), filled(&password)].concat();
    let mut derived = Vec::new();
    loop {
        let mut round = digest::digest(hash, &[&vec![purpose as u8; block][..], &input].concat());
        for _ in 1..rounds.get() {
            round = digest::digest(hash, round.as_ref());
        }
        derived.extend(round.as_ref());
        if derived.len() >= len {
            derived.truncate(len);
            return derived;
        }
        // Treat each input block as a big-endian integer, and add the hash plus one.
        let addend: Vec<u8> = round.as_ref().iter().copied().cycle().take(block).collect();
        for chunk in input.chunks_mut(block) {
            let mut carry = 1;
            for (digit, added) in chunk.iter_mut().zip(&addend).rev() {
                carry += u16::from(*digit) + u16::from(*added);
                *digit = (carry & 0xff) as u8;
                carry >>= 8;
            }
        }
    }
}

/// Checks the MAC of a PKCS 12 file.
pub(super) fn verify_mac(
    algorithm: &str,
    password: &str,
    salt: &[u8],
    rounds: u32,
    (data, mac): (&[u8], &[u8]),
) -> Result<bool, StoreError> {
    let (hash, function) = match algorithm {
        "1.3.14.3.2.26" => (&digest::SHA1_FOR_LEGACY_USE_ONLY, hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY),
        "2.16.840.1.101.3.4.2.1" => (&digest::SHA256, hmac::HMAC_SHA256),
        "2.16.840.1.101.3.4.2.2" => (&digest::SHA384, hmac::HMAC_SHA384),
        "2.16.840.1.101.3.4.2.3" => (&digest::SHA512, hmac::HMAC_SHA512),
        name => return Err(unsupported(name)),
    };
    let rounds = NonZeroU32::new(rounds)
        .filter(|rounds| rounds.get() <= ITERATIONS_MAX)
        .ok_or_else(malformed)?;
    let key = derive(hash, Purpose::Mac, password, salt, rounds, hash.output_len());
    Ok(hmac::verify(&hmac::Key::new(function, &key), data, mac).is_ok())
}

pub(super) fn malformed() -> StoreError {
    StoreError::format("the encrypted data is damaged, or not in DER")
}

fn unsupported(name: &str) -> StoreError {
    StoreError::format(format!(
        "encryption {name} is not supported; hint: recreate the store with keytool or openssl, \
         using their defaults"
    ))
}
