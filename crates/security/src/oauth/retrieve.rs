//! Obtains a client's token from a file or a token endpoint (RFC 6749, RFC 7523). The caller
//! performs the I/O.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::Value;

use super::assertion::AssertionSource;
use crate::jaas::{JaasError, LoginModule};

/// Maximum number of response characters to include in an error message.
const RESPONSE_SHOWN_MAX: usize = 1000;

/// A client's credentials for the token issuer.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientCredentials {
    /// The client ID. It is optional with an assertion, which can carry the ID itself.
    id: Option<String>,
    proof: Proof,
    scope: Option<String>,
}

/// How a client authenticates to the issuer.
#[derive(Clone, PartialEq, Eq)]
enum Proof {
    Secret {
        secret: String,
        /// `sasl.oauthbearer.header.urlencode`
        is_encoded: bool,
    },
    /// An assertion in place of the secret.
    Assertion(AssertionSource),
    /// An assertion that is exchanged for a token (`JwtBearerJwtRetriever`).
    Exchanged(AssertionSource),
}

/// A POST request to the token endpoint.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenRequest {
    /// The `Authorization` header value, or `None` to omit the header.
    pub authorization: Option<String>,
    /// A body of type `application/x-www-form-urlencoded`.
    pub body: String,
}

/// Omits secrets.
impl fmt::Debug for ClientCredentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("ClientCredentials").field("id", &self.id).finish_non_exhaustive()
    }
}

/// Omits secrets.
impl fmt::Debug for TokenRequest {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("TokenRequest").finish_non_exhaustive()
    }
}

impl ClientCredentials {
    /// Reads the settings `sasl.oauthbearer.client.credentials.client.id`, `….secret` and
    /// `sasl.oauthbearer.scope`, falling back to the login module's `clientId`, `clientSecret` and
    /// `scope` options. The `sasl.oauthbearer.assertion.*` settings can replace the secret.
    ///
    /// # Errors
    /// Fails if the ID or secret is missing or blank, or if the assertion settings are invalid.
    pub fn new(
        module: &LoginModule,
        value_of: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, JaasError> {
        let filled =
            |value: String| Some(value.trim().to_owned()).filter(|value| !value.is_empty());
        let read = |key: &str, option: &str| {
            value_of(key).or_else(|| module.option(option).map(str::to_owned)).and_then(filled)
        };
        let class = value_of("sasl.oauthbearer.jwt.retriever.class").unwrap_or_default();
        if class.trim().ends_with(".JwtBearerJwtRetriever") {
            return Ok(Self {
                id: None,
                proof: Proof::Exchanged(AssertionSource::new(&value_of)?),
                scope: value_of("sasl.oauthbearer.scope").and_then(filled),
            });
        }
        let id = read("sasl.oauthbearer.client.credentials.client.id", "clientId");
        let scope = read("sasl.oauthbearer.scope", "scope");
        if AssertionSource::is_configured(&value_of) {
            let proof = Proof::Assertion(AssertionSource::new(&value_of)?);
            return Ok(Self { id, proof, scope });
        }
        let missing = |key: &str, option: &str| {
            JaasError(format!(
                "The OAuth configuration option {option} value must be non-null; hint: set {key}"
            ))
        };
        if id.is_none() {
            return Err(missing("sasl.oauthbearer.client.credentials.client.id", "clientId"));
        }
        const SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";
        let secret = read(SECRET, "clientSecret").ok_or_else(|| missing(SECRET, "clientSecret"))?;
        let is_encoded = value_of("sasl.oauthbearer.header.urlencode")
            .is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
        Ok(Self { id, proof: Proof::Secret { secret, is_encoded }, scope })
    }

    /// Returns the source of the assertion that [`request`](Self::request) needs, or `None` if no
    /// assertion is needed.
    #[must_use]
    pub const fn assertion(&self) -> Option<&AssertionSource> {
        match &self.proof {
            Proof::Assertion(source) | Proof::Exchanged(source) => Some(source),
            Proof::Secret { .. } => None,
        }
    }

    /// Builds the token request.
    #[must_use]
    pub fn request(&self, assertion: Option<&str>) -> TokenRequest {
        let assertion = form_encoded(assertion.unwrap_or_default());
        let id = self.id.as_deref().unwrap_or_default();
        let (authorization, mut body) = match &self.proof {
            Proof::Secret { secret, is_encoded } => {
                let pair = if *is_encoded {
                    format!("{}:{}", form_encoded(id), form_encoded(secret))
                } else {
                    format!("{id}:{secret}")
                };
                let authorization = format!("Basic {}", BASE64.encode(pair));
                (Some(authorization), "grant_type=client_credentials".to_owned())
            }
            Proof::Assertion(_) => {
                let kind = form_encoded("urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
                let mut body = format!(
                    "client_assertion_type={kind}&client_assertion={assertion}&grant_type=client_credentials"
                );
                if !id.is_empty() {
                    body.push_str(&format!("&client_id={}", form_encoded(id)));
                }
                (None, body)
            }
            Proof::Exchanged(_) => {
                let grant = form_encoded("urn:ietf:params:oauth:grant-type:jwt-bearer");
                (None, format!("grant_type={grant}&assertion={assertion}"))
            }
        };
        if let Some(scope) = &self.scope {
            body.push_str(&format!("&scope={}", form_encoded(scope)));
        }
        TokenRequest { authorization, body }
    }
}

/// Extracts the access token from the body of a successful response.
///
/// # Errors
/// Fails if there is no token. As in Kafka, the error includes the start of the body.
pub fn token_from_response(body: &str) -> Result<String, JaasError> {
    let value: Value = serde_json::from_str(body).unwrap_or_default();
    let token =
        value.get("access_token").and_then(Value::as_str).map(str::trim).unwrap_or_default();
    if !token.is_empty() {
        return Ok(token.to_owned());
    }
    let shown: String = body.chars().take(RESPONSE_SHOWN_MAX).collect();
    Err(JaasError(format!(
        "The token endpoint response did not contain an access_token value. Response: ({shown})"
    )))
}

/// Extracts the token from a file's contents.
///
/// # Errors
/// Fails if the file is blank.
pub fn token_from_file(text: &str) -> Result<String, JaasError> {
    match text.trim() {
        "" => Err(JaasError("the file with the access token is empty".to_owned())),
        token => Ok(token.to_owned()),
    }
}

/// Form-encodes `text` like Java's `URLEncoder`.
fn form_encoded(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'*' | b'_' => {
                encoded.push(char::from(byte));
            }
            b' ' => encoded.push('+'),
            other => encoded.push_str(&format!("%{other:02X}")),
        }
    }
    encoded
}
