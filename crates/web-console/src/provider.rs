//! An OpenID Connect client that obtains an access token for a user, using the authorization code
//! flow with PKCE (RFC 7636).
//!
//! Tokens are validated by the cluster, not here. The provider is contacted only for logins and
//! token refreshes.

use std::fmt;
use std::time::Duration;

use axum::http::Uri;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use ottla_http_client::{HttpClient, HttpError, Request, StatusCode, authorization, header};
use percent_encoding::utf8_percent_encode;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

use crate::parts::address::RESERVED;

/// Response timeout and maximum response size.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Messages from the provider are truncated to this length.
const MESSAGE_CHARACTERS_MAX: usize = 300;

/// The `ottla.console.openid.*` settings.
#[derive(Clone)]
pub(crate) struct Provider {
    pub(crate) issuer: Issuer,
    pub(crate) client_id: String,
    pub(crate) client_secret: Option<String>,
    pub(crate) scope: String,
}

/// A provider's issuer URL.
#[derive(Clone)]
pub(crate) struct Issuer {
    /// Has no trailing slash.
    url: String,
    pub(crate) host: String,
    pub(crate) is_secure: bool,
}

/// Endpoints from the provider's discovery document.
#[derive(Clone)]
pub(crate) struct Endpoints {
    authorization: String,
    token: String,
    /// Whether the client secret goes in the form body instead of a header.
    wants_secret_in_form: bool,
}

/// The console's state for a login attempt. The verifier is only ever sent to the provider along
/// with the code.
pub(crate) struct Attempt {
    pub(crate) endpoints: Endpoints,
    pub(crate) state: String,
    pub(crate) verifier: String,
    pub(crate) redirect_uri: String,
}

/// A token endpoint response.
pub(crate) struct Grant {
    pub(crate) access_token: String,
    pub(crate) refresh_token: Option<String>,
    pub(crate) lifetime: Option<Duration>,
}

/// The reason why the provider did not issue a token.
#[derive(Debug)]
pub(crate) enum ProviderError {
    /// The provider rejected the request. The description may quote the request, so it is never
    /// logged.
    Rejected { code: String, description: String },
    /// There was no response, or the response was invalid.
    Failed(String),
}

impl Issuer {
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        const EXPECTED: &str = "expected an issuer such as https://login.example.org/realms/shop";
        let uri: Uri = text.parse().map_err(|_| EXPECTED)?;
        match (uri.scheme_str(), uri.host()) {
            (Some(scheme @ ("http" | "https")), Some(host)) if !text.contains(['@', '?', '#']) => {
                let url = text.trim_end_matches('/').to_owned();
                Ok(Self { url, host: host.to_owned(), is_secure: scheme == "https" })
            }
            _ => Err(EXPECTED),
        }
    }

    /// Fetches the provider's endpoints.
    pub(crate) async fn discover(&self) -> Result<Endpoints, ProviderError> {
        let url = format!("{}/.well-known/openid-configuration", self.url);
        self.endpoints(&send_request(Request::get(url).body(Bytes::new())).await?)
    }

    fn endpoints(&self, document: &Value) -> Result<Endpoints, ProviderError> {
        let named = document["issuer"].as_str().unwrap_or_default();
        if named.trim_end_matches('/') != self.url {
            let named = truncate(named);
            let url = &self.url;
            return Err(ProviderError::Failed(format!(
                "it reports its issuer as \"{named}\", not {url}"
            )));
        }
        let is_usable = |url: &&str| {
            (url.starts_with("https://") || !self.is_secure && url.starts_with("http://"))
                && url.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let endpoint = |name: &str| {
            let url = document[name].as_str().filter(is_usable).map(str::to_owned);
            url.ok_or_else(|| {
                ProviderError::Failed(format!("it advertises no {name} with https://"))
            })
        };
        let methods = document["token_endpoint_auth_methods_supported"].as_array();
        let has = |method: &str| methods.is_some_and(|all| all.iter().any(|item| item == method));
        Ok(Endpoints {
            authorization: endpoint("authorization_endpoint")?,
            token: endpoint("token_endpoint")?,
            wants_secret_in_form: has("client_secret_post") && !has("client_secret_basic"),
        })
    }
}

impl Provider {
    /// Returns the URL of the provider's login page.
    pub(crate) fn login_page(&self, attempt: &Attempt) -> String {
        let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&attempt.verifier));
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.client_id),
            ("redirect_uri", &attempt.redirect_uri),
            ("scope", &self.scope),
            ("state", &attempt.state),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ]);
        let page = &attempt.endpoints.authorization;
        format!("{page}{}{query}", if page.contains('?') { '&' } else { '?' })
    }

    /// Exchanges an authorization code for tokens.
    pub(crate) async fn exchange(
        &self,
        attempt: &Attempt,
        code: &str,
    ) -> Result<Grant, ProviderError> {
        let fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &attempt.redirect_uri),
            ("code_verifier", &attempt.verifier),
        ];
        self.grant(&attempt.endpoints, fields).await
    }

    pub(crate) async fn refresh(
        &self,
        endpoints: &Endpoints,
        refresh_token: &str,
    ) -> Result<Grant, ProviderError> {
        let fields = vec![("grant_type", "refresh_token"), ("refresh_token", refresh_token)];
        self.grant(endpoints, fields).await
    }

    async fn grant<'a>(
        &'a self,
        endpoints: &Endpoints,
        mut fields: Vec<(&'a str, &'a str)>,
    ) -> Result<Grant, ProviderError> {
        let mut request = Request::post(&endpoints.token)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        match &self.client_secret {
            Some(secret) if !endpoints.wants_secret_in_form => {
                let [id, secret] =
                    [&self.client_id, secret].map(|text| utf8_percent_encode(text, RESERVED));
                let login = authorization(&format!("{id}:{secret}"));
                request = request.header(header::AUTHORIZATION, login);
            }
            secret => {
                fields.push(("client_id", &self.client_id));
                fields.extend(secret.as_deref().map(|secret| ("client_secret", secret)));
            }
        }
        let response = send_request(request.body(form(&fields).into())).await?;
        let text = |name: &str| response[name].as_str().map(str::to_owned);
        let missing = || ProviderError::Failed("its response has no access_token".to_owned());
        Ok(Grant {
            access_token: text("access_token").ok_or_else(missing)?,
            refresh_token: text("refresh_token"),
            lifetime: response["expires_in"].as_u64().map(Duration::from_secs),
        })
    }
}

impl ProviderError {
    /// Creates a rejection from the provider's `error` and `error_description`.
    pub(crate) fn rejected(code: &str, description: &str) -> Self {
        Self::Rejected { code: truncate(code), description: truncate(description) }
    }
}

impl fmt::Display for ProviderError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected { code, .. } => write!(formatter, "has refused the login: {code}"),
            Self::Failed(reason) => write!(formatter, "cannot be used: {reason}"),
        }
    }
}

/// Sends a request and returns the JSON body of a successful response.
async fn send_request(request: axum::http::Result<Request<Bytes>>) -> Result<Value, ProviderError> {
    let request = request.map_err(|error| ProviderError::Failed(error.to_string()))?;
    let path = request.uri().path().to_owned();
    let (status, body) = match timeout(WAIT_TIMEOUT, read(request)).await {
        Ok(response) => response.map_err(|error| ProviderError::Failed(error.to_string()))?,
        Err(_) => return Err(ProviderError::Failed(format!("{path} did not respond in time"))),
    };
    let response: Value = serde_json::from_slice(&body).unwrap_or_default();
    match response["error"].as_str() {
        Some(code) if matches!(status.as_u16(), 200 | 400 | 401 | 403) => {
            let description = response["error_description"].as_str().unwrap_or_default();
            Err(ProviderError::rejected(code, description))
        }
        _ if !status.is_success() => {
            Err(ProviderError::Failed(format!("{path} returned {status}")))
        }
        _ if !response.is_object() => {
            Err(ProviderError::Failed(format!("{path} did not return a JSON object")))
        }
        _ => Ok(response),
    }
}

/// Returns a response's status and body. An oversized body is truncated, so it fails to parse as
/// JSON.
async fn read(request: Request<Bytes>) -> Result<(StatusCode, Vec<u8>), HttpError> {
    // Requests are rare, so connections are not pooled.
    let client = HttpClient::default();
    let (head, mut body) = client.open(request, WAIT_TIMEOUT).await?.into_parts();
    let mut bytes = Vec::new();
    while bytes.len() < RESPONSE_BYTES_MAX
        && let Some(more) = body.next().await?
    {
        bytes.extend_from_slice(&more);
    }
    Ok((head.status, bytes))
}

fn form(fields: &[(&str, &str)]) -> String {
    let pairs = fields
        .iter()
        .map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, RESERVED)));
    pairs.collect::<Vec<_>>().join("&")
}

fn truncate(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(MESSAGE_CHARACTERS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn endpoints_require_a_matching_issuer_and_no_tls_downgrade() {
        let issuer = Issuer::parse("https://login.example.org/shop/").expect("valid");
        let read = |named: &str, token: &str| {
            let document = json!({
                "issuer": named,
                "authorization_endpoint": "https://login.example.org/in",
                "token_endpoint": token,
                "token_endpoint_auth_methods_supported": ["client_secret_post"],
            });
            issuer.endpoints(&document).map(|endpoints| endpoints.wants_secret_in_form).ok()
        };
        assert_eq!(read("https://login.example.org/shop", "https://example.org/t"), Some(true));
        assert_eq!(read("https://login.example.org/other", "https://example.org/t"), None);
        assert_eq!(read("https://login.example.org/shop", "http://example.org/t"), None);
    }
}
