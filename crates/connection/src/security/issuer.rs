//! Fetches and caches OAuth access tokens. A token is refreshed after most of its lifetime. If the
//! refresh fails, the old token is used until it expires.
#![expect(clippy::disallowed_types, reason = "OAuth is not simulated")]

use std::time::Duration;

use ottla_clock::{Clock as _, OsRandom, Random as _, SystemClock};
use ottla_http_client::{Endpoint, StatusCode};
use ottla_security::oauth::{ClientCredentials, expires_at_ms, token_from_response};
use ottla_tls::Settings;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::assertion::assertion;
use super::refresh::RefreshPolicy;
use super::values::number;

/// Maximum number of characters from an error response to include in a message.
const ERROR_BODY_CHARACTERS_MAX: usize = 1000;

/// How long to keep using the old token after a failed refresh before trying again. The Java
/// clients use the same delay.
const REFRESH_BACKOFF_MS: i64 = 10_000;

/// The token endpoint and cached token for one set of credentials.
#[derive(Debug)]
pub(super) struct Issuer {
    endpoint: Endpoint,
    credentials: ClientCredentials,
    retry_backoff: Duration,
    retry_backoff_max: Duration,
    refresh: RefreshPolicy,
    current: Mutex<Option<CachedToken>>,
}

/// The cached token, which must never be logged.
struct CachedToken {
    token: String,
    refresh_at_ms: i64,
    expires_at_ms: i64,
}

impl std::fmt::Debug for CachedToken {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Current").finish_non_exhaustive()
    }
}

/// A failed token request.
enum TokenRequestError {
    /// Another attempt may succeed.
    Transient(String),
    Fatal(String),
}

/// Reads a duration setting given in milliseconds.
pub(super) fn millis(settings: Settings<'_>, key: &str, default: f64) -> Duration {
    Duration::from_millis(number(settings, key, default).max(1.0) as u64)
}

impl Issuer {
    pub(super) fn new(
        endpoint: Endpoint,
        credentials: ClientCredentials,
        settings: Settings<'_>,
    ) -> Self {
        Self {
            endpoint,
            credentials,
            retry_backoff: millis(settings, "sasl.login.retry.backoff.ms", 100.0),
            retry_backoff_max: millis(settings, "sasl.login.retry.backoff.max.ms", 10_000.0),
            refresh: RefreshPolicy::new(settings),
            current: Mutex::new(None),
        }
    }

    /// Returns a token to authenticate with, refreshing it if necessary.
    pub(super) async fn token(&self) -> Result<String, String> {
        // Hold the lock while fetching, so that concurrent connections share one request.
        let mut current = self.current.lock().await;
        let now_ms = SystemClock::new().now_ms();
        if let Some(current) = current.as_ref().filter(|current| now_ms < current.refresh_at_ms) {
            return Ok(current.token.clone());
        }
        match self.fetch().await {
            Ok(token) => {
                *current = expires_at_ms(&token).map(|expires_at_ms| {
                    let random = OsRandom.below(1000) as f64 / 1000.0;
                    let after_ms = self.refresh.after_ms(expires_at_ms - now_ms, random);
                    let refresh_at_ms = now_ms + after_ms;
                    CachedToken { token: token.clone(), refresh_at_ms, expires_at_ms }
                });
                Ok(token)
            }
            Err(error) => {
                // Read the clock again, because the attempts may have taken a while.
                let now_ms = SystemClock::new().now_ms();
                match current.as_mut() {
                    Some(current) if now_ms < current.expires_at_ms => {
                        tracing::warn!(
                            "failed to refresh the access token; using the old token until it \
                             expires: {error}"
                        );
                        current.refresh_at_ms =
                            current.expires_at_ms.min(now_ms + REFRESH_BACKOFF_MS);
                        Ok(current.token.clone())
                    }
                    _ => Err(error),
                }
            }
        }
    }

    /// Requests a token, retrying transient failures for up to `sasl.login.retry.backoff.max.ms`.
    async fn fetch(&self) -> Result<String, String> {
        let deadline = Instant::now() + self.retry_backoff_max;
        let mut backoff = self.retry_backoff;
        loop {
            let error = match self.request_token().await {
                Ok(token) => return Ok(token),
                Err(TokenRequestError::Fatal(error)) => return Err(error),
                Err(TokenRequestError::Transient(error)) => error,
            };
            if Instant::now() + backoff >= deadline {
                return Err(error);
            }
            tracing::debug!("{error}; trying again");
            tokio::time::sleep(backoff).await;
            backoff *= 2;
        }
    }

    async fn request_token(&self) -> Result<String, TokenRequestError> {
        let assertion = self
            .credentials
            .assertion()
            .map(assertion)
            .transpose()
            .map_err(TokenRequestError::Fatal)?;
        let request = self.credentials.request(assertion.as_deref());
        let mut headers = vec![("Content-Type", "application/x-www-form-urlencoded")];
        headers.extend(request.authorization.as_deref().map(|value| ("Authorization", value)));
        let response = self
            .endpoint
            .post(&headers, request.body.clone())
            .await
            .map_err(TokenRequestError::Transient)?;
        match response.status() {
            StatusCode::OK | StatusCode::CREATED => token_from_response(response.body())
                .map_err(|error| TokenRequestError::Fatal(error.to_string())),
            status => {
                // According to the OAuth standard, an error response contains no secrets.
                let body: String =
                    response.body().chars().take(ERROR_BODY_CHARACTERS_MAX).collect();
                let error = format!(
                    "The response code {} and error response {body} was encountered reading the token endpoint \
                     response",
                    status.as_u16()
                );
                let is_transient = !status.is_client_error()
                    || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS]
                        .contains(&status);
                Err(if is_transient {
                    TokenRequestError::Transient(error)
                } else {
                    TokenRequestError::Fatal(error)
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_security::jaas::LoginModule;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn unresponsive_issuer_does_not_block_every_authentication() {
        let silent = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}/token", silent.local_addr().expect("an address"));
        let connect = Duration::from_secs(5);
        let respond = Duration::from_millis(1);
        let endpoint = Endpoint::new(&url, || Err("no TLS".to_owned()), connect, respond);
        let module = LoginModule::parse(r#"a.B required clientId="id" clientSecret="hush";"#);
        let credentials = ClientCredentials::new(&module.expect("valid"), |_| None);
        let issuer = Issuer::new(
            endpoint.expect("a URL"),
            credentials.expect("complete credentials"),
            &|key| (key == "sasl.login.retry.backoff.max.ms").then(|| "1".to_owned()),
        );
        let now_ms = SystemClock::new().now_ms();
        for (lifetime_ms, backoff_ms) in [(3_600_000, REFRESH_BACKOFF_MS), (5_000, 5_000)] {
            let expires_at_ms = now_ms + lifetime_ms;
            let old = CachedToken { token: "old".to_owned(), refresh_at_ms: now_ms, expires_at_ms };
            *issuer.current.lock().await = Some(old);
            assert_eq!(issuer.token().await.as_deref(), Ok("old"));
            let refresh_at_ms = issuer.current.lock().await.as_ref().map(|old| old.refresh_at_ms);
            let refresh_at_ms = refresh_at_ms.expect("the old token");
            assert!(
                (now_ms + backoff_ms..=expires_at_ms).contains(&refresh_at_ms),
                "{lifetime_ms}"
            );
        }
    }
}
