//! Authenticates catalog users against the Kafka cluster. Every request is checked with the
//! cluster, so password and ACL changes take effect immediately.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_client::admin::AclOperation;
use ottla_client::wire::messages::MetadataRequest;
use ottla_client::wire::messages::metadata_request::MetadataRequestTopic;
use ottla_client::{ClientConfig, Cluster, Target};
use ottla_cluster_view::Properties;
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::logins::{
    BEARER, LoginThrottle, Mechanism, PendingLogins, bearer_settings, can_authenticate,
    is_bearer_token,
};
use ottla_cluster_view::text::visible;
use parking_lot::Mutex;

use super::error::RestError;
use super::tokens::{TokenKey, Tokens};
use crate::catalog::now_ms;

/// How long the SASL mechanism for a password is cached.
const CACHE_LIFETIME: Duration = Duration::from_hours(1);
/// Maximum number of cached credentials. When the cache is full, the oldest entry is evicted.
const CACHE_ENTRIES_MAX: usize = 10_000;

/// Per-user client settings. Timeouts are short, because an HTTP request is waiting.
const CLIENT_DEFAULTS: [(&str, &str); 3] = [
    ("client.id", "ottla-catalog"),
    ("request.timeout.ms", "10000"),
    ("default.api.timeout.ms", "10000"),
];

/// The credentials that a request presents.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Credentials {
    Password { user: String, password: String },
    Token(String),
}

impl Credentials {
    /// Parses a Basic or Bearer `Authorization` header.
    pub fn from_headers(headers: &HeaderMap) -> Option<Self> {
        let (scheme, text) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        let text = text.trim();
        if scheme.eq_ignore_ascii_case("bearer") {
            return is_bearer_token(text).then(|| Self::Token(text.to_owned()));
        }
        let bytes = STANDARD.decode(text).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
        let (user, password) = str::from_utf8(&bytes).ok()?.split_once(':')?;
        Self::password(user, password)
    }

    pub fn password(user: &str, password: &str) -> Option<Self> {
        let is_complete = !user.is_empty() && !password.is_empty();
        is_complete.then(|| Self::Password { user: user.to_owned(), password: password.to_owned() })
    }
}

/// A Kafka client that acts on behalf of a request's sender.
pub(super) struct User {
    settings: Properties,
    client: Cluster,
}

impl User {
    fn new(settings: Properties) -> Result<Self, RestError> {
        let config = ClientConfig::from_properties(&settings).map_err(RestError::unavailable)?;
        Ok(Self { client: Cluster::new(config.config).map_err(RestError::unavailable)?, settings })
    }

    /// Returns the user if the cluster accepts the credentials in `settings`.
    async fn verify(settings: Properties) -> Result<Option<Self>, RestError> {
        let user = Self::new(settings)?;
        Ok(can_authenticate(&user.client).await.map_err(RestError::unavailable)?.then_some(user))
    }

    /// Returns the topics that the user may read. ACLs also apply to deleted topics.
    pub async fn readable(&self, topics: Vec<String>) -> Result<Vec<String>, RestError> {
        let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
        let request = MetadataRequest {
            topics: Some(topics.into_iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            ..MetadataRequest::default()
        };
        let response = self.client.send(&Target::Any, &request).await;
        let mut topics = response.map_err(RestError::unavailable)?.topics;
        topics.retain(|topic| {
            let operations = Some(topic.topic_authorized_operations).filter(|bits| *bits >= 0);
            AuthorizedOperations(operations).allows(AclOperation::Read)
        });
        let mut names: Vec<String> = topics.into_iter().filter_map(|topic| topic.name).collect();
        names.sort();
        Ok(names)
    }
}

pub(super) struct Users {
    /// Client settings without credentials.
    client: Properties,
    mechanisms: Vec<Mechanism>,
    accepts_tokens: bool,
    throttle: Mutex<LoginThrottle>,
    pending: PendingLogins,
    tokens: Tokens,
    /// Accepted passwords, with their client settings and creation times.
    cache: Mutex<HashMap<Credentials, (Properties, Instant)>>,
}

impl Users {
    pub fn new(mut client: Properties, token_key: &TokenKey) -> Self {
        let named = client.remove("sasl.mechanism").unwrap_or_default();
        let is_named = |name: &str| named.split(',').any(|one| one == name);
        let mechanisms = Mechanism::ALL.into_iter().filter(|one| is_named(one.name())).collect();
        client.extend(CLIENT_DEFAULTS.map(|(key, value)| (key.to_owned(), value.to_owned())));
        Self {
            client,
            mechanisms,
            accepts_tokens: is_named(BEARER),
            throttle: Mutex::default(),
            pending: PendingLogins::default(),
            tokens: Tokens::new(token_key),
            cache: Mutex::default(),
        }
    }

    pub fn requires_authentication(&self) -> bool {
        self.accepts_tokens || !self.mechanisms.is_empty()
    }

    pub async fn authenticate(
        &self,
        credentials: Option<Credentials>,
        peer: IpAddr,
    ) -> Result<User, RestError> {
        if !self.requires_authentication() {
            return User::new(self.client.clone());
        }
        let missing = "Cluster credentials are required: a username and password, or a token";
        let credentials = credentials.ok_or_else(|| RestError::unauthorized(missing))?;
        let (name, user) = match &credentials {
            Credentials::Password { user, password } => {
                let found = self.by_password(&credentials, user, password, peer).await?;
                (format!("User:{}", visible(user)), found)
            }
            Credentials::Token(token) => ("BearerToken".to_owned(), self.by_token(token).await?),
        };
        user.ok_or_else(|| {
            // Log the client's address here, because brokers see only the catalog's address.
            tracing::info!(
                target: "ottla_audit",
                "Principal = {name} is Denied to log in to the Iceberg catalog from host = {peer}"
            );
            RestError::unauthorized("The password is wrong, or the token is no longer valid")
        })
    }

    /// Issues a token for the user's credentials. It is valid only on this node.
    pub fn issue_token(&self, user: User) -> String {
        let mut credentials = user.settings;
        // The broker's address and the TLS settings may change while the token is valid.
        credentials.retain(|key, value| self.client.get(key) != Some(&*value));
        self.tokens.issue(&credentials, now_ms())
    }

    async fn by_token(&self, token: &str) -> Result<Option<User>, RestError> {
        if let Some(credentials) = self.tokens.read(token, now_ms()) {
            return User::verify(self.client.clone().into_iter().chain(credentials).collect())
                .await;
        }
        if !self.accepts_tokens {
            return Ok(None);
        }
        User::verify(bearer_settings(&self.client, token)).await
    }

    async fn by_password(
        &self,
        credentials: &Credentials,
        name: &str,
        password: &str,
        peer: IpAddr,
    ) -> Result<Option<User>, RestError> {
        // Look up and count the attempt in one step. Otherwise a guess could be compared with the
        // cached passwords without being counted.
        let check_throttle = || {
            let cached = self.cached(credentials);
            let mut throttle = self.throttle.lock();
            if cached.is_some() {
                throttle.check(name, peer, Instant::now()).map(|()| cached)
            } else {
                throttle.admit(name, peer, Instant::now()).map(|()| None)
            }
        };
        loop {
            let attempt = self.pending.begin(name, peer, check_throttle).await;
            let (pending, cached) = attempt.map_err(|delay| throttled(name, peer, delay))?;
            let Some(settings) = cached else {
                let found = self.try_mechanisms(name, password, peer).await?;
                if let Some(user) = &found {
                    self.add_to_cache(credentials.clone(), user.settings.clone());
                }
                return Ok(found);
            };
            // The rate limiter has not counted this attempt, so other attempts need not wait for
            // it.
            drop(pending);
            if let Some(user) = self.verify_cached(credentials, settings).await? {
                return Ok(Some(user));
            }
        }
    }

    /// Tries each mechanism, because a user may have a password for only some of them.
    async fn try_mechanisms(
        &self,
        name: &str,
        password: &str,
        peer: IpAddr,
    ) -> Result<Option<User>, RestError> {
        for mechanism in &self.mechanisms {
            let settings = mechanism.settings(&self.client, name, password, false);
            let checked = User::verify(settings).await;
            if let Some(user) =
                checked.inspect_err(|_| self.throttle.lock().cancel_attempt(name, peer))?
            {
                self.throttle.lock().record_success(name, peer);
                return Ok(Some(user));
            }
        }
        Ok(None)
    }

    fn cached(&self, credentials: &Credentials) -> Option<Properties> {
        let cache = self.cache.lock();
        let (settings, since) = cache.get(credentials)?;
        (since.elapsed() < CACHE_LIFETIME).then(|| settings.clone())
    }

    /// Checks cached credentials with the cluster, and evicts them if they are rejected.
    async fn verify_cached(
        &self,
        credentials: &Credentials,
        settings: Properties,
    ) -> Result<Option<User>, RestError> {
        let user = User::verify(settings).await?;
        if user.is_none() {
            self.cache.lock().remove(credentials);
        }
        Ok(user)
    }

    fn add_to_cache(&self, credentials: Credentials, settings: Properties) {
        let mut cache = self.cache.lock();
        cache.retain(|_, (_, since)| since.elapsed() < CACHE_LIFETIME);
        if cache.len() >= CACHE_ENTRIES_MAX {
            let oldest = cache
                .iter()
                .min_by_key(|(_, (_, since))| *since)
                .map(|(credentials, _)| credentials.clone());
            oldest.and_then(|oldest| cache.remove(&oldest));
        }
        cache.insert(credentials, (settings, Instant::now()));
    }
}

/// Logs and rejects a throttled attempt.
fn throttled(user: &str, peer: IpAddr, delay: Duration) -> RestError {
    let user = visible(user);
    tracing::info!(
        target: "ottla_audit",
        "Principal = User:{user} is Denied (too many failed logins) to log in to the Iceberg catalog from host = {peer}"
    );
    let message = format!("Too many logins have failed: wait {} s", delay.as_secs() + 1);
    RestError::new(StatusCode::TOO_MANY_REQUESTS, "TooManyRequestsException", message)
}
