//! The sink's HTTP client, which authenticates with static credentials or the OAuth 2 client
//! credentials grant.

use std::time::Duration;

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Settings;
use ottla_connect_api::json::Json;
use ottla_connectors_common::keys::{non_empty_text, required_text};
use ottla_connectors_common::outbound::AttemptError;
use ottla_http_client::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use ottla_http_client::{HttpClient, Method, Response, authorization};
use tokio::time::Instant;

use crate::http::text::{StatusCodes, header_value, percent_encode, request, server};

/// The fraction of a token's lifetime after which it is refreshed.
const TOKEN_REFRESH_FRACTION: f64 = 0.9;

/// The HTTP client and the state common to all requests.
pub struct Api {
    pub client: HttpClient,
    pub timeout: Duration,
    /// The headers for every request, including any static credentials.
    pub headers: HeaderMap,
    pub tokens: Option<TokenSource>,
}

/// The parameters of the token exchange, which the Aiven and Confluent connectors configure under
/// different names.
pub struct Grant<'a> {
    pub url: &'a str,
    pub headers: HeaderMap,
    /// For example, `grant_type` and `client_credentials`.
    pub grant_type: (&'a str, &'a str),
    /// The form field names for the client ID and secret; `None` sends them in a header.
    pub credential_fields: Option<(&'a str, &'a str)>,
    pub token_name: &'a str,
    /// The status codes that trigger a token refresh.
    pub renew_on: StatusCodes,
}

/// Fetches and caches access tokens.
pub struct TokenSource {
    url: String,
    headers: HeaderMap,
    form: Bytes,
    token_name: String,
    renew_on: StatusCodes,
    /// The `Authorization` value and the time at which it must be refreshed.
    current: Option<(HeaderValue, Option<Instant>)>,
}

impl Api {
    /// Sends a request, and retries once with a new token if the server rejects the current token.
    ///
    /// # Errors
    /// Fails if there is no response or no token can be obtained.
    pub async fn send(
        &mut self,
        method: &Method,
        url: &str,
        body: &Bytes,
    ) -> Result<Response<Bytes>, AttemptError> {
        let response = self.send_once(method, url, body).await?;
        match &mut self.tokens {
            Some(tokens) if tokens.renew_on.contains(response.status()) => tokens.current = None,
            _ => return Ok(response),
        }
        self.send_once(method, url, body).await
    }

    async fn send_once(
        &mut self,
        method: &Method,
        url: &str,
        body: &Bytes,
    ) -> Result<Response<Bytes>, AttemptError> {
        let mut headers = self.headers.clone();
        if let Some(tokens) = &mut self.tokens {
            headers.insert(AUTHORIZATION, tokens.token(&self.client, self.timeout).await?);
        }
        let request = request(method.clone(), url, headers, body.clone());
        Ok(self.client.exchange(request.map_err(ConnectError::data)?, self.timeout).await?)
    }
}

impl TokenSource {
    /// Creates a token source from `oauth2.client.id`, `oauth2.client.secret` and
    /// `oauth2.client.scope`.
    ///
    /// # Errors
    /// Fails if the client ID or secret is missing.
    pub fn new(settings: &Settings, grant: Grant<'_>) -> Result<TokenSource, ConnectError> {
        let id = required_text(settings, "oauth2.client.id")?;
        let secret = required_text(settings, "oauth2.client.secret")?;
        let mut headers = grant.headers;
        let mut form = vec![grant.grant_type];
        form.extend(non_empty_text(settings, "oauth2.client.scope").map(|scope| ("scope", scope)));
        match grant.credential_fields {
            Some((id_name, secret_name)) => form.extend([(id_name, id), (secret_name, secret)]),
            None => {
                headers.insert(AUTHORIZATION, authorization(&format!("{id}:{secret}")));
            }
        }
        let kind = HeaderValue::from_static("application/x-www-form-urlencoded");
        headers.entry(CONTENT_TYPE).or_insert(kind);
        let pair = |(name, value): (&str, &str)| {
            format!("{}={}", percent_encode(name), percent_encode(value))
        };
        Ok(TokenSource {
            url: grant.url.to_owned(),
            headers,
            form: form.into_iter().map(pair).collect::<Vec<String>>().join("&").into(),
            token_name: grant.token_name.to_owned(),
            renew_on: grant.renew_on,
            current: None,
        })
    }

    async fn token(
        &mut self,
        client: &HttpClient,
        timeout: Duration,
    ) -> Result<HeaderValue, AttemptError> {
        if let Some((token, end)) = &self.current
            && end.is_none_or(|end| Instant::now() < end)
        {
            return Ok(token.clone());
        }
        let request = request(Method::POST, &self.url, self.headers.clone(), self.form.clone());
        let response = client.exchange(request.map_err(ConnectError::config)?, timeout).await?;
        let json = Json::parse_as_texts(response.body()).unwrap_or(Json::Null);
        let member = |name: &str| json.get(name).and_then(Json::as_str);
        let issuer = format!("the token endpoint at {}", server(&self.url));
        if !response.status().is_success() {
            // Report only the error code, because the rest of the response may echo the secret.
            let code = Bytes::from(member("error").unwrap_or_default().to_owned());
            return Err(AttemptError::from_response(&issuer, &response.map(|_| code)));
        }
        let Some(token) = member(&self.token_name) else {
            let message = format!("the response from {issuer} has no {}", self.token_name);
            return Err(ConnectError::connect(message).into());
        };
        // Issuers may return the type in lowercase, but many servers accept only "Bearer".
        let kind = member("token_type").filter(|kind| !kind.eq_ignore_ascii_case("bearer"));
        let token = header_value(&format!("{} {token}", kind.unwrap_or("Bearer")))
            .map_err(ConnectError::connect)?;
        let seconds = member("expires_in").and_then(|seconds| seconds.parse::<u32>().ok());
        let lifetime = seconds.map(|seconds| Duration::from_secs(seconds.into()));
        let end =
            lifetime.map(|lifetime| Instant::now() + lifetime.mul_f64(TOKEN_REFRESH_FRACTION));
        self.current = Some((token.clone(), end));
        Ok(token)
    }
}
