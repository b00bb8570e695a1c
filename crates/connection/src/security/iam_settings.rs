//! Recognizes the settings that select Amazon MSK's IAM login.
//!
//! AWS's Java library has a mechanism of its own and a callback handler for OAUTHBEARER. MSK accepts
//! both on the same port, so this client uses OAUTHBEARER for both.

use ottla_tls::Settings;

use super::error::SecurityError;

pub(super) const MECHANISM_KEY: &str = "sasl.mechanism";
const HANDLER_KEYS: [&str; 2] =
    ["sasl.login.callback.handler.class", "sasl.client.callback.handler.class"];

const MECHANISM: &str = "AWS_MSK_IAM";
const HANDLERS: [&str; 2] = [
    "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler",
    "software.amazon.msk.auth.iam.IAMClientCallbackHandler",
];

pub(super) const NEEDS_TLS: &str =
    "Amazon MSK's IAM login requires SASL_SSL, because anyone who reads its token can use it";

/// Returns whether a client setting can select Amazon MSK's IAM login, which sends a token of the
/// process's AWS identity to the brokers. `key` may have any prefix.
#[must_use]
pub fn selects_iam(key: &str, value: &str) -> bool {
    if key.ends_with(MECHANISM_KEY) {
        return value.trim() == MECHANISM;
    }
    HANDLER_KEYS.iter().any(|name| key.ends_with(name)) && HANDLERS.contains(&value.trim())
}

/// Returns whether a client with these settings uses Amazon MSK's IAM login.
#[must_use]
pub fn uses_iam(settings: Settings<'_>) -> bool {
    let selects = |key: &str| settings(key).is_some_and(|value| selects_iam(key, &value));
    let is_oauth = settings(MECHANISM_KEY).is_some_and(|name| name.trim() == "OAUTHBEARER");
    selects(MECHANISM_KEY) || is_oauth && HANDLER_KEYS.into_iter().any(selects)
}

/// Rejects the settings that contradict the IAM login.
pub(super) fn check(settings: Settings<'_>, has_tls: bool) -> Result<(), SecurityError> {
    if !has_tls {
        return Err(SecurityError::Iam(NEEDS_TLS.to_owned()));
    }
    let key = "sasl.oauthbearer.token.endpoint.url";
    if settings(key).is_some() {
        return Err(SecurityError::Iam(format!(
            "Amazon MSK's IAM login cannot be used with {key}"
        )));
    }
    Ok(())
}
