//! JWT assertions (RFC 7523): tokens that a client signs to authenticate to an issuer without a
//! shared secret.

#[cfg(feature = "ring")]
mod signing;

use std::fmt;

use crate::jaas::JaasError;

const FILE: &str = "sasl.oauthbearer.assertion.file";
const ALGORITHM: &str = "sasl.oauthbearer.assertion.algorithm";
const KEY_FILE: &str = "sasl.oauthbearer.assertion.private.key.file";
const PASSPHRASE: &str = "sasl.oauthbearer.assertion.private.key.passphrase";
const ISSUER: &str = "sasl.oauthbearer.assertion.claim.iss";

/// Claims that have a dedicated setting.
const CLAIMS: [(&str, &str); 3] = [
    ("aud", "sasl.oauthbearer.assertion.claim.aud"),
    ("iss", ISSUER),
    ("sub", "sasl.oauthbearer.assertion.claim.sub"),
];

/// Where an assertion comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AssertionSource {
    /// The assertion is read from the file at this path.
    File(String),
    /// A new assertion is signed for each request.
    Signed(AssertionSigner),
}

/// Settings for signing assertions locally.
#[derive(Clone, PartialEq, Eq)]
pub struct AssertionSigner {
    is_elliptic: bool,
    /// Path of the private key, in PEM-encoded PKCS #8 format.
    pub key_file: String,
    passphrase: Option<String>,
    /// Path of a JSON file with additional headers and claims: `{"header": {…}, "payload": {…}}`.
    pub template_file: Option<String>,
    claims: Vec<(&'static str, String)>,
    lifetime_s: i64,
    /// Seconds by which `nbf` is backdated to allow for clock skew.
    not_before_skew_s: i64,
    has_id: bool,
}

/// Omits the passphrase.
impl fmt::Debug for AssertionSigner {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("AssertionSigner")
            .field("key_file", &self.key_file)
            .field("claims", &self.claims)
            .finish_non_exhaustive()
    }
}

impl AssertionSource {
    /// Returns whether an assertion is configured instead of a client secret.
    pub(super) fn is_configured(value_of: &dyn Fn(&str) -> Option<String>) -> bool {
        [FILE, ISSUER].iter().any(|key| value_of(key).is_some())
    }

    /// Reads the `sasl.oauthbearer.assertion.*` settings.
    ///
    /// # Errors
    /// Fails if a value is invalid or no private key is configured.
    pub(super) fn new(value_of: &dyn Fn(&str) -> Option<String>) -> Result<Self, JaasError> {
        let value_of = |key: &str| {
            let value = value_of(key).map(|value| value.trim().to_owned());
            value.filter(|value| !value.is_empty())
        };
        if let Some(path) = value_of(FILE) {
            return Ok(Self::File(path));
        }
        let number = |key: &str, default: i64| match value_of(key) {
            Some(value) => value.parse().map_err(|_| {
                JaasError(format!(
                    "Invalid value {value} for configuration {key}: Not a number of type INT"
                ))
            }),
            None => Ok(default),
        };
        let algorithm = value_of(ALGORITHM).unwrap_or_else(|| "RS256".to_owned());
        let is_elliptic = algorithm.eq_ignore_ascii_case("ES256");
        if !is_elliptic && !algorithm.eq_ignore_ascii_case("RS256") {
            return Err(JaasError(format!(
                "Invalid value {algorithm} for configuration {ALGORITHM}: String must be one of (case insensitive): \
                 ES256, RS256"
            )));
        }
        let claims = CLAIMS.iter().filter_map(|(claim, key)| Some((*claim, value_of(key)?)));
        Ok(Self::Signed(AssertionSigner {
            is_elliptic,
            key_file: value_of(KEY_FILE).ok_or_else(|| {
                JaasError(format!(
                    "The OAuth configuration option {KEY_FILE} value must be non-null"
                ))
            })?,
            passphrase: value_of(PASSPHRASE),
            template_file: value_of("sasl.oauthbearer.assertion.template.file"),
            claims: claims.collect(),
            lifetime_s: number("sasl.oauthbearer.assertion.claim.exp.seconds", 300)?,
            not_before_skew_s: number("sasl.oauthbearer.assertion.claim.nbf.seconds", 60)?,
            has_id: value_of("sasl.oauthbearer.assertion.claim.jti.include")
                .is_some_and(|value| value.eq_ignore_ascii_case("true")),
        }))
    }
}
