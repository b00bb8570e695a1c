//! OAUTHBEARER logins with a pasted or provider-issued token, and token renewal.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ottla_client::Error;
use ottla_cluster_view::logins::{bearer_settings, can_authenticate, is_bearer_token};
use ottla_cluster_view::text::visible;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep};

use super::Session;
use crate::provider::{Endpoints, ProviderError};
use crate::server::Console;

/// Upper bound on a token's lifetime.
const LIFETIME_MAX: Duration = Duration::from_hours(24 * 365);
/// Minimum interval between refresh requests.
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The data needed to refresh a session's token.
pub(crate) struct Renewal {
    pub(crate) endpoints: Endpoints,
    pub(crate) refresh_token: String,
}

/// Creates a session that expires with its token. Returns `None` if the token has expired or the
/// cluster rejects it. `lifetime` is the lifetime that the provider reported.
pub(crate) async fn log_in(
    console: &Console,
    token: &str,
    lifetime: Option<Duration>,
) -> Result<Option<Session>, Error> {
    if !is_bearer_token(token) {
        return Ok(None);
    }
    // The claims are not verified here. They can be trusted once the cluster accepts the token.
    let claims = claims(token).unwrap_or_default();
    let user = user(token, &claims, &console.config.name_claim);
    let mut session = Session::new(Some(user), bearer_settings(&console.config.client, token))?;
    let by_claim = time_left(&claims, session.admin.cluster().now_ms());
    let left = by_claim.into_iter().chain(lifetime).min();
    session.expires_at = left.map(|left| Instant::now() + left.min(LIFETIME_MAX));
    let is_valid =
        left != Some(Duration::ZERO) && can_authenticate(session.admin.cluster()).await?;
    Ok(is_valid.then_some(session))
}

/// Refreshes the token and replaces the session whenever half of the remaining lifetime has passed.
/// Failed attempts are therefore retried at shrinking intervals until the session ends.
pub(crate) async fn renew(
    console: Arc<Console>,
    id: String,
    mut session: Arc<Session>,
    mut renewal: Renewal,
) {
    let Some(provider) = &console.config.provider else { return };
    while let Some(expires_at) = session.expires_at {
        let delay = expires_at.saturating_duration_since(Instant::now()) / 2;
        tokio::select! {
            () = sleep(delay.max(RENEWAL_INTERVAL_MIN)) => {}
            () = session.ended() => return,
        }
        let user = visible(session.user.as_deref().unwrap_or_default()).into_owned();
        let failed = format!("the console session of {user} was not renewed");
        let grant = match provider.refresh(&renewal.endpoints, &renewal.refresh_token).await {
            Ok(grant) => grant,
            Err(error) => {
                tracing::info!("{failed}: {} {error}", provider.issuer.host);
                match error {
                    ProviderError::Rejected { .. } => return,
                    ProviderError::Failed(_) => continue,
                }
            }
        };
        // The provider may have rotated the refresh token.
        renewal.refresh_token = grant.refresh_token.unwrap_or(renewal.refresh_token);
        match log_in(&console, &grant.access_token, grant.lifetime).await {
            Ok(Some(next)) => match console.sessions.replace(&id, &session, next) {
                Some(next) => session = next,
                None => return,
            },
            Ok(None) => tracing::info!("{failed}: the cluster rejected the new token"),
            Err(error) => tracing::info!("{failed}: {error}"),
        }
    }
}

/// Returns the claims of a JSON Web Token, or `None` for an opaque token.
fn claims(token: &str) -> Option<Value> {
    let claims = token.split('.').nth(1)?.trim_end_matches('=');
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok()
}

/// Returns the username as brokers derive it. A token without a name is identified by a prefix of
/// its hash.
fn user(token: &str, claims: &Value, claim: &str) -> String {
    match claims[claim].as_str().map(str::trim) {
        Some(name) if !name.is_empty() => name.to_owned(),
        _ => format!("token {}", URL_SAFE_NO_PAD.encode(&Sha256::digest(token)[..6])),
    }
}

fn time_left(claims: &Value, now_ms: i64) -> Option<Duration> {
    let seconds = claims["exp"].as_f64()? - now_ms as f64 / 1000.0;
    Some(Duration::from_secs_f64(seconds.clamp(0.0, LIFETIME_MAX.as_secs_f64())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_token_has_a_name_and_any_expiry_a_time() {
        let read = |json: &str| {
            let token = format!("e30.{}.", URL_SAFE_NO_PAD.encode(json));
            let claims = claims(&token).unwrap_or_default();
            (user(&token, &claims, "email"), time_left(&claims, 10_000))
        };
        let ann = read(r#"{"sub": "7", "email": " ann ", "exp": 12.5}"#);
        assert_eq!(ann, ("ann".to_owned(), Some(Duration::from_millis(2500))));
        assert_eq!(read(r#"{"exp": -1}"#).1, Some(Duration::ZERO));
        assert_eq!(read(r#"{"exp": 1e300}"#).1, Some(LIFETIME_MAX));
        for json in ["[]", "no JSON"] {
            assert!(matches!(read(json), (name, None) if name.starts_with("token ")), "{json}");
        }
    }
}
