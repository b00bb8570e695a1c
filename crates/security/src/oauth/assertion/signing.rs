//! Builds and signs an assertion.

use std::fmt;

// The caller supplies the randomness.
use ring::rand as randomness;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, RSA_PKCS1_SHA256, RsaKeyPair,
};
use serde_json::{Map, Value};

use super::{AssertionSigner, PASSPHRASE};
use crate::jaas::JaasError;
use crate::oauth::jwt::encode;
use crate::stores::private_key;

impl AssertionSigner {
    /// Signs an assertion. `key` and `template` are the contents of the two files, and `id` must be
    /// unique.
    ///
    /// # Errors
    /// Fails if either file is malformed or the key does not match the algorithm.
    pub fn sign(
        &self,
        key: &str,
        template: Option<&str>,
        now_ms: i64,
        id: &str,
        random: &dyn randomness::SecureRandom,
    ) -> Result<String, JaasError> {
        let mut template: Value =
            serde_json::from_str(template.unwrap_or("{}")).map_err(|error| {
                let path = self.template_file.as_deref().unwrap_or_default();
                JaasError(format!("the assertion template in {path} is not valid JSON: {error}"))
            })?;
        let mut part = |name: &str| match template.get_mut(name).map(Value::take) {
            Some(Value::Object(part)) => part,
            _ => Map::new(),
        };
        let own =
            self.claims.iter().map(|(claim, value)| ((*claim).to_owned(), value.as_str().into()));
        let mut claims: Map<String, Value> = own.collect();
        claims.extend(part("payload"));
        let now_s = now_ms / 1000;
        claims.insert("iat".to_owned(), now_s.into());
        claims.insert("exp".to_owned(), (now_s + self.lifetime_s).into());
        claims.insert("nbf".to_owned(), (now_s - self.not_before_skew_s).into());
        if self.has_id {
            claims.insert("jti".to_owned(), id.into());
        }
        let mut header = part("header");
        let algorithm = if self.is_elliptic { "ES256" } else { "RS256" };
        header.insert("alg".to_owned(), algorithm.into());
        header.insert("typ".to_owned(), "JWT".into());
        let [header, claims] = [header, claims].map(|part| encode(Value::Object(part).to_string()));
        let signed = format!("{header}.{claims}");
        let signature = self.signature(key, signed.as_bytes(), random)?;
        Ok(format!("{signed}.{}", encode(signature)))
    }

    fn signature(
        &self,
        key: &str,
        message: &[u8],
        random: &dyn randomness::SecureRandom,
    ) -> Result<Vec<u8>, JaasError> {
        let invalid = |reason: &dyn fmt::Display| {
            JaasError(format!("the private key in {} can't sign: {reason}", self.key_file))
        };
        if self.passphrase.is_none() && key.contains("ENCRYPTED") {
            return Err(invalid(&format_args!("it is encrypted; hint: set {PASSPHRASE}")));
        }
        let key = private_key(key, self.passphrase.as_deref()).map_err(|error| invalid(&error))?;
        if self.is_elliptic {
            let algorithm = &ECDSA_P256_SHA256_FIXED_SIGNING;
            let pair = EcdsaKeyPair::from_pkcs8(algorithm, &key.0, random);
            let signature = pair.map_err(|error| invalid(&error))?.sign(random, message);
            return Ok(signature.map_err(|error| invalid(&error))?.as_ref().to_vec());
        }
        let pair = RsaKeyPair::from_pkcs8(&key.0).map_err(|error| invalid(&error))?;
        let mut signature = vec![0; pair.public().modulus_len()];
        let signed = pair.sign(&RSA_PKCS1_SHA256, random, message, &mut signature);
        signed.map_err(|error| invalid(&error))?;
        Ok(signature)
    }
}
