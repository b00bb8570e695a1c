//! Validates OAUTHBEARER tokens. A background task keeps the issuer's key set (JWKS) up to date.
//!
//! A token signed with an unknown key triggers a refresh. Authentication fails until the refresh
//! completes, and clients retry.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_http_client::{Endpoint, StatusCode};
use ottla_metadata::config::broker::SASL_SERVER_CALLBACK_HANDLER_CLASS;
use ottla_metadata::config::{ListenerValues, without_logins};
use ottla_security::jaas::{JaasError, LoginModule};
use ottla_security::oauth::{
    GroupsClaim, KeySet, KeySetError, Token, TokenError, TokenSettings, UnsecuredSettings,
};
use ottla_security::sasl::Mechanism;
use ottla_supervision::{Job, JobKind};
use ottla_time::ExponentialBackoff;
use ottla_tls::ClientTls;
use ottla_world::Disk;
use ottla_world::disk::read_file;
use ottla_world::worker::spawn_blocking;
use tokio::sync::Notify;
use tokio::task::{AbortHandle, JoinError};
use tokio::time::{sleep, timeout};

use super::sasl::SaslParts;

const FETCH: JobKind = JobKind {
    name: "token-keys",
    summary: "The signing keys of OAuth tokens cannot be fetched",
    hint: "Check sasl.oauthbearer.jwks.endpoint.url and the issuer. Tokens that are signed with a new key are rejected meanwhile.",
    grace: JobKind::GRACE,
};

const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// The callback handler that makes Kafka accept only signed tokens.
const SIGNED_TOKENS_HANDLER: &str = ".OAuthBearerValidatorCallbackHandler";

/// The callback handler that accepts unsigned tokens, even if there is a key set.
const UNSIGNED_TOKENS_HANDLER: &str = "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";

/// Minimum interval between fetches triggered by unknown keys, since any client can send such a
/// token.
const UNKNOWN_KEY_FETCH_INTERVAL: Duration = Duration::from_secs(2);

/// Timeout for each fetch.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

const FILE_BYTES_MAX: u64 = 1 << 20;

/// Why the keys cannot be fetched.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error(transparent)]
    Read(#[from] io::Error),
    #[error(transparent)]
    Interrupted(#[from] JoinError),
    #[error("the file is not valid UTF-8")]
    NotUtf8,
    #[error("{0}")]
    Request(String),
    #[error("the server answered {0}")]
    Status(StatusCode),
    #[error(transparent)]
    Malformed(#[from] KeySetError),
}

/// Returns true if a listener accepts only signed tokens. Without a callback handler, this depends
/// on whether the listener has a key set.
#[must_use]
pub fn requires_signed_tokens(values: &ListenerValues<'_>) -> bool {
    match handler(values) {
        Some(handler) if handler.ends_with(SIGNED_TOKENS_HANDLER) => true,
        Some(handler) if handler == UNSIGNED_TOKENS_HANDLER => false,
        _ => {
            let url = values.for_mechanism_by_name(Mechanism::OAuthBearer.name(), URL);
            url.is_some_and(|url| !url.trim().is_empty())
        }
    }
}

/// Returns the listener's callback handler for OAUTHBEARER.
fn handler(values: &ListenerValues<'_>) -> Option<String> {
    let mechanism = Mechanism::OAuthBearer.name();
    let handler = values.for_mechanism(mechanism, SASL_SERVER_CALLBACK_HANDLER_CLASS)?;
    Some(handler.trim().to_owned())
}

/// A listener's token validator.
pub(super) enum TokenValidator {
    /// Unsigned tokens, which are accepted if there is neither a handler nor a key set.
    Unsecured(UnsecuredSettings),
    Signed(TokenSettings, Arc<Keys>),
}

/// A key set that is refreshed periodically.
pub(super) struct Keys {
    current: ArcSwap<KeySet>,
    refresh_requested: Arc<Notify>,
    task: OnceLock<AbortHandle>,
}

impl Drop for Keys {
    fn drop(&mut self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }
}

impl TokenValidator {
    /// Reads the settings and, if signed tokens are required, starts fetching keys.
    pub(super) fn load(
        listener: &str,
        values: &ListenerValues<'_>,
        modules: &[LoginModule],
        parts: &SaslParts,
    ) -> Result<Self, JaasError> {
        let mechanism = Mechanism::OAuthBearer;
        let value = |key: &str| values.for_mechanism_by_name(mechanism.name(), key);
        let listener = listener.to_lowercase();
        let handler_key =
            format!("listener.name.{listener}.oauthbearer.{SASL_SERVER_CALLBACK_HANDLER_CLASS}");
        if !requires_signed_tokens(values) {
            let module = modules
                .iter()
                .find(|module| module.class == mechanism.login_module())
                .or(modules.first())
                .ok_or_else(|| {
                    JaasError(format!(
                        "there is no login module of class {}",
                        mechanism.login_module()
                    ))
                })?;
            let settings = UnsecuredSettings::new(module)?;
            tracing::warn!(
                "listener {listener} accepts unsigned tokens: any client can log in as any user; \
                 hint: set {URL}, and do not set {handler_key}"
            );
            return Ok(Self::Unsecured(settings.with_groups_claim(GroupsClaim::new(value))));
        }
        if handler(values).is_none() {
            tracing::info!(
                "listener {listener} has a key set, so it rejects unsigned tokens; hint: to accept \
                 them instead, set {handler_key}={UNSIGNED_TOKENS_HANDLER}"
            );
        }
        let settings = TokenSettings::new(value)?;
        let source = KeySource::new(value, &parts.disk)?;
        Ok(Self::Signed(settings, Keys::spawn(source, parts.jobs.job(&FETCH))))
    }

    /// Checks a token.
    pub(super) fn validate(&self, token: &str, now_ms: i64) -> Result<Token, TokenError> {
        let token = match self {
            Self::Unsecured(settings) => settings.validate(token, now_ms),
            Self::Signed(settings, keys) => {
                let checked = settings.validate(token, &keys.current.load(), now_ms);
                if matches!(checked, Err(TokenError::UnknownKey(_))) {
                    keys.refresh_requested.notify_one();
                }
                checked
            }
        }?;
        if !token.groups.is_complete() {
            tracing::warn!(
                user = token.subject,
                "a token's groups are too many, too long or not all listed as strings, so the ACLs \
                 that deny any group apply to this client; hint: check the claim that \
                 ottla.oauthbearer.groups.claim.name names"
            );
        }
        Ok(token)
    }
}

impl Keys {
    fn spawn(source: KeySource, job: Job) -> Arc<Self> {
        let keys = Arc::new(Self {
            current: ArcSwap::from_pointee(KeySet::default()),
            refresh_requested: Arc::default(),
            task: OnceLock::new(),
        });
        let weak = Arc::downgrade(&keys);
        let refresh_requested = Arc::clone(&keys.refresh_requested);
        let task = tokio::spawn(async move {
            let mut backoff = ExponentialBackoff::new(source.backoff_min, source.backoff_max);
            loop {
                let fetched = source.fetch().await;
                let Some(keys) = weak.upgrade() else { return };
                job.report(&source.url, &fetched);
                match fetched {
                    Ok(set) => {
                        for curve in set.unsupported_curves() {
                            tracing::warn!(
                                url = source.url,
                                curve,
                                "the key set has a key on an unsupported curve; tokens that it signs are rejected"
                            );
                        }
                        tracing::debug!(
                            url = source.url,
                            keys = set.len(),
                            "token signing keys fetched"
                        );
                        keys.current.store(Arc::new(set));
                        drop(keys);
                        backoff.reset();
                        sleep(UNKNOWN_KEY_FETCH_INTERVAL).await;
                        // Fetch again on either a notification or a timeout.
                        let _ =
                            timeout(source.refresh_interval, refresh_requested.notified()).await;
                    }
                    Err(error) => {
                        tracing::warn!(
                            url = source.url,
                            error = error.to_string(),
                            "cannot fetch the token signing keys, will retry"
                        );
                        drop(keys);
                        sleep(backoff.next_delay()).await;
                    }
                }
            }
        });
        // This is the only place it is set.
        let _ = keys.task.set(task.abort_handle());
        keys
    }
}

/// The location of a key set and its refresh schedule.
struct KeySource {
    url: String,
    location: KeyLocation,
    refresh_interval: Duration,
    backoff_min: Duration,
    backoff_max: Duration,
}

enum KeyLocation {
    File(PathBuf, Arc<dyn Disk>),
    Http(Endpoint),
}

impl KeySource {
    fn new(
        value: impl Fn(&str) -> Option<String>,
        disk: &Arc<dyn Disk>,
    ) -> Result<Self, JaasError> {
        let url = value(URL)
            .map(|url| url.trim().to_owned())
            .filter(|url| !url.is_empty())
            .ok_or_else(|| {
                JaasError(format!("The OAuth configuration option {URL} value must be non-null"))
            })?;
        let location = match url.strip_prefix("file:") {
            // `file:/path` and `file:///path` are the same.
            Some(path) => {
                KeyLocation::File(path.strip_prefix("//").unwrap_or(path).into(), Arc::clone(disk))
            }
            None => {
                let tls = || ClientTls::load(&value).map_err(|error| error.to_string());
                let endpoint = Endpoint::new(&url, tls, FETCH_TIMEOUT, FETCH_TIMEOUT);
                KeyLocation::Http(
                    endpoint.map_err(|error| JaasError(format!("{URL}={url}: {error}")))?,
                )
            }
        };
        let millis = |name: &str| {
            let value = value(&format!("sasl.oauthbearer.jwks.endpoint.{name}.ms"));
            let value = value.and_then(|value| value.parse().ok()).unwrap_or(100);
            Duration::from_millis(value).max(Duration::from_millis(10))
        };
        Ok(Self {
            location,
            refresh_interval: millis("refresh"),
            backoff_min: millis("retry.backoff"),
            backoff_max: millis("retry.backoff.max"),
            url: without_logins(&url),
        })
    }

    async fn fetch(&self) -> Result<KeySet, FetchError> {
        let text = match &self.location {
            KeyLocation::File(path, disk) => {
                let path = path.clone();
                let disk = Arc::clone(disk);
                let reading = move || read_file(disk.as_ref(), &path, FILE_BYTES_MAX);
                let bytes = spawn_blocking(reading).await??;
                String::from_utf8(bytes).map_err(|_| FetchError::NotUtf8)?
            }
            KeyLocation::Http(endpoint) => {
                let response = endpoint.get().await.map_err(FetchError::Request)?;
                if !response.status().is_success() {
                    return Err(FetchError::Status(response.status()));
                }
                response.into_body()
            }
        };
        Ok(KeySet::parse(&text)?)
    }
}
