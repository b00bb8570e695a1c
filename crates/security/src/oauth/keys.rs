//! JSON Web Key Sets (RFC 7517) and signature verification.

use p521::ecdsa::signature::Verifier as _;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256,
    RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512, RSA_PSS_2048_8192_SHA256,
    RSA_PSS_2048_8192_SHA384, RSA_PSS_2048_8192_SHA512, RsaParameters, RsaPublicKeyComponents,
    UnparsedPublicKey, VerificationAlgorithm,
};
use serde_json::{Map, Value};

use super::jwt::{Jwt, TokenError, decode};

/// The supported elliptic curves.
const CURVES: [&str; 4] = ["P-256", "P-384", "P-521", "Ed25519"];

/// An issuer's public keys.
#[derive(Clone, Debug, Default)]
pub struct KeySet {
    keys: Vec<Key>,
}

#[derive(Clone, Debug)]
struct Key {
    id: Option<String>,
    /// The algorithm that the key is restricted to, if any.
    algorithm: Option<String>,
    material: Material,
}

#[derive(Clone, Debug)]
enum Material {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// A curve name and an uncompressed point.
    Curve {
        name: String,
        point: Vec<u8>,
    },
}

/// The error for a malformed key set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a valid JSON Web Key Set: {0}")]
pub struct KeySetError(String);

impl KeySet {
    /// Parses a key set, skipping encryption keys and keys of unknown types.
    ///
    /// # Errors
    /// Fails if the text is not JSON or has no `keys` array.
    pub fn parse(text: &str) -> Result<Self, KeySetError> {
        let value: Value =
            serde_json::from_str(text).map_err(|error| KeySetError(error.to_string()))?;
        let keys = value
            .get("keys")
            .and_then(Value::as_array)
            .ok_or_else(|| KeySetError("it has no list of keys".to_owned()))?;
        Ok(Self { keys: keys.iter().filter_map(Value::as_object).filter_map(Key::new).collect() })
    }

    /// Returns the number of signature keys.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.len()
    }

    /// Returns whether the set has no signature keys.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the unsupported curves used by keys in the set.
    pub fn unsupported_curves(&self) -> impl Iterator<Item = &str> {
        self.keys.iter().filter_map(|key| match &key.material {
            Material::Curve { name, .. } if !CURVES.contains(&name.as_str()) => Some(name.as_str()),
            _ => None,
        })
    }

    /// Verifies a token's signature with the key named in its header, or else with every compatible
    /// key.
    pub(super) fn verify(&self, jwt: &Jwt<'_>) -> Result<(), TokenError> {
        let algorithm = jwt.header("alg").unwrap_or_default();
        let verifier = Verifier::settings_for(algorithm).ok_or_else(|| {
            TokenError::invalid(format!("the token's algorithm '{algorithm}' is not supported"))
        })?;
        let id = jwt.header("kid");
        let fits = |key: &&Key| {
            (id.is_none() || key.id.is_none() || key.id.as_deref() == id)
                && key.algorithm.as_deref().is_none_or(|own| own == algorithm)
        };
        let mut is_known = false;
        for key in self.keys.iter().filter(fits) {
            let Some(is_valid) = verifier.verify(&key.material, jwt) else { continue };
            if is_valid {
                return Ok(());
            }
            is_known = true;
        }
        if is_known {
            return Err(TokenError::invalid("the token's signature is wrong"));
        }
        Err(TokenError::UnknownKey(id.unwrap_or("without id").chars().take(64).collect()))
    }
}

impl Key {
    fn new(key: &Map<String, Value>) -> Option<Self> {
        let text = |name: &str| key.get(name).and_then(Value::as_str);
        let bytes = |name: &str| decode(text(name)?);
        if text("use").is_some_and(|purpose| purpose != "sig") {
            return None;
        }
        let material = match text("kty")? {
            "RSA" => Material::Rsa {
                modulus: without_zeros(bytes("n")?),
                exponent: without_zeros(bytes("e")?),
            },
            "EC" => {
                let name = text("crv")?.to_owned();
                let x = coordinate(&name, bytes("x")?);
                let y = coordinate(&name, bytes("y")?);
                Material::Curve { name, point: [vec![4], x, y].concat() }
            }
            "OKP" => Material::Curve { name: text("crv")?.to_owned(), point: bytes("x")? },
            _ => return None,
        };
        Some(Self {
            id: text("kid").map(str::to_owned),
            algorithm: text("alg").map(str::to_owned),
            material,
        })
    }
}

/// Pads a coordinate to its curve's size. Some issuers omit leading zeros, which half of all P-521
/// coordinates have.
fn coordinate(curve: &str, number: Vec<u8>) -> Vec<u8> {
    let size: usize = match curve {
        "P-256" => 32,
        "P-384" => 48,
        "P-521" => 66,
        _ => return number,
    };
    let digits = without_zeros(number);
    [vec![0; size.saturating_sub(digits.len())], digits].concat()
}

/// Strips leading zeros, because some issuers add a sign byte.
fn without_zeros(number: Vec<u8>) -> Vec<u8> {
    let start = number.iter().position(|byte| *byte != 0).unwrap_or(number.len());
    number[start..].to_vec()
}

/// The signature verifier for an algorithm.
enum Verifier {
    Rsa(&'static RsaParameters),
    Curve(&'static str, &'static dyn VerificationAlgorithm),
    /// ECDSA on P-521 with SHA-512, which `ring` does not support.
    P521,
}

impl Verifier {
    fn settings_for(algorithm: &str) -> Option<Self> {
        Some(match algorithm {
            "RS256" => Self::Rsa(&RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Self::Rsa(&RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Self::Rsa(&RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Self::Rsa(&RSA_PSS_2048_8192_SHA256),
            "PS384" => Self::Rsa(&RSA_PSS_2048_8192_SHA384),
            "PS512" => Self::Rsa(&RSA_PSS_2048_8192_SHA512),
            "ES256" => Self::Curve("P-256", &ECDSA_P256_SHA256_FIXED),
            "ES384" => Self::Curve("P-384", &ECDSA_P384_SHA384_FIXED),
            "ES512" => Self::P521,
            "EdDSA" => Self::Curve("Ed25519", &ED25519),
            _ => return None,
        })
    }

    /// Returns whether the signature is valid, or `None` if the key type does not match the
    /// algorithm.
    fn verify(&self, key: &Material, jwt: &Jwt<'_>) -> Option<bool> {
        let signed = jwt.signed.as_bytes();
        let verified = match (self, key) {
            (Self::Rsa(parameters), Material::Rsa { modulus, exponent }) => {
                let key = RsaPublicKeyComponents { n: modulus, e: exponent };
                key.verify(parameters, signed, &jwt.signature)
            }
            (Self::Curve(requested, algorithm), Material::Curve { name, point })
                if name == requested =>
            {
                UnparsedPublicKey::new(*algorithm, point).verify(signed, &jwt.signature)
            }
            (Self::P521, Material::Curve { name, point }) if name == "P-521" => {
                return Some(verify_p521(point, signed, &jwt.signature).is_ok());
            }
            _ => return None,
        };
        Some(verified.is_ok())
    }
}

fn verify_p521(point: &[u8], message: &[u8], signature: &[u8]) -> Result<(), p521::ecdsa::Error> {
    let signature = p521::ecdsa::Signature::from_slice(signature)?;
    p521::ecdsa::VerifyingKey::from_sec1_bytes(point)?.verify(message, &signature)
}
