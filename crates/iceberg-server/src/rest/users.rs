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
use ottla_cluster_view::logins::{
    BEARER, LoginThrottle, Mechanism, PendingLogins, bearer_settings, can_authenticate,
    is_bearer_token,
};
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::text::visible;
use parking_lot::Mutex;

use super::refusal::Refusal;
use crate::catalog::random;

/// How long an issued token is valid, and how long the SASL mechanism for a password is cached.
pub(super) const TOKEN_LIFETIME: Duration = Duration::from_hours(1);
/// Maximum number of cached credentials. When the cache is full, the oldest entry is evicted.
const KNOWN_MAX: usize = 10_000;
/// A user with this many entries evicts only their own, and so cannot invalidate everyone else's
/// tokens.
const KNOWN_OF_USER: usize = KNOWN_MAX / 10;

/// Per-user client settings. Timeouts are short, because an HTTP request is waiting.
const CLIENT_DEFAULTS: [(&str, &str); 3] = [
    ("client.id", "ottla-catalog"),
    ("request.timeout.ms", "10000"),
    ("default.api.timeout.ms", "10000"),
];

/// The credentials that a request presents.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum Login {
    Password { user: String, password: String },
    Token(String),
}

impl Login {
    /// Parses a Basic or Bearer `Authorization` header.
    pub fn of(headers: &HeaderMap) -> Option<Self> {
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
        let is_whole = !user.is_empty() && !password.is_empty();
        is_whole.then(|| Self::Password { user: user.to_owned(), password: password.to_owned() })
    }
}

/// A Kafka client that acts on behalf of the sender of one request.
pub(super) struct User {
    settings: Properties,
    client: Cluster,
}

impl User {
    fn new(settings: Properties) -> Result<Self, Refusal> {
        let config = ClientConfig::from_properties(&settings).map_err(Refusal::unavailable)?;
        Ok(Self { client: Cluster::new(config.config).map_err(Refusal::unavailable)?, settings })
    }

    /// Returns the user if the cluster accepts the credentials in `settings`.
    async fn checked(settings: Properties) -> Result<Option<Self>, Refusal> {
        let user = Self::new(settings)?;
        Ok(can_authenticate(&user.client).await.map_err(Refusal::unavailable)?.then_some(user))
    }

    /// Returns the topics that the user may read. ACLs also apply to deleted topics.
    pub async fn readable(&self, topics: Vec<String>) -> Result<Vec<String>, Refusal> {
        let topic = |name| MetadataRequestTopic { name: Some(name), ..Default::default() };
        let request = MetadataRequest {
            topics: Some(topics.into_iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            include_topic_authorized_operations: true,
            ..MetadataRequest::default()
        };
        let response = self.client.send(&Target::Any, &request).await;
        let mut topics = response.map_err(Refusal::unavailable)?.topics;
        topics.retain(|topic| {
            let rights = Some(topic.topic_authorized_operations).filter(|bits| *bits >= 0);
            Rights(rights).grants(AclOperation::Read)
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
    takes_tokens: bool,
    brake: Mutex<LoginThrottle>,
    pending: PendingLogins,
    /// Accepted passwords and issued tokens, with their client settings and creation times.
    known: Mutex<HashMap<Login, (Properties, Instant)>>,
}

impl Users {
    pub fn new(mut client: Properties) -> Self {
        let named = client.remove("sasl.mechanism").unwrap_or_default();
        let is_named = |name: &str| named.split(',').any(|one| one == name);
        let mechanisms = Mechanism::ALL.into_iter().filter(|one| is_named(one.name())).collect();
        client.extend(CLIENT_DEFAULTS.map(|(key, value)| (key.to_owned(), value.to_owned())));
        Self {
            client,
            mechanisms,
            takes_tokens: is_named(BEARER),
            brake: Mutex::default(),
            pending: PendingLogins::default(),
            known: Mutex::default(),
        }
    }

    pub fn must_log_in(&self) -> bool {
        self.takes_tokens || !self.mechanisms.is_empty()
    }

    pub async fn log_in(&self, login: Option<Login>, peer: IpAddr) -> Result<User, Refusal> {
        if !self.must_log_in() {
            return User::new(self.client.clone());
        }
        let missing = "Cluster credentials are required: a username and password, or a token";
        let login = login.ok_or_else(|| Refusal::unauthorized(missing))?;
        let (name, user) = match &login {
            Login::Password { user, password } => {
                let found = self.by_password(&login, user, password, peer).await?;
                (format!("User:{}", visible(user)), found)
            }
            Login::Token(token) => ("BearerToken".to_owned(), self.by_token(&login, token).await?),
        };
        user.ok_or_else(|| {
            // Log the client's address here, because brokers see only the catalog's address.
            tracing::info!(
                target: "ottla_audit",
                "Principal = {name} is Denied to log in to the Iceberg catalog from host = {peer}"
            );
            Refusal::unauthorized("The password is wrong, or the token is no longer valid")
        })
    }

    /// Issues a token for the user's credentials. It is valid only in this process.
    pub fn grant(&self, user: User) -> String {
        let token = format!("{:032x}{:032x}", random(), random());
        self.remember(Login::Token(token.clone()), user.settings);
        token
    }

    async fn by_token(&self, login: &Login, token: &str) -> Result<Option<User>, Refusal> {
        if let Some(settings) = self.remembered(login)
            && let Some(user) = self.check_remembered(login, settings).await?
        {
            return Ok(Some(user));
        }
        if !self.takes_tokens {
            return Ok(None);
        }
        User::checked(bearer_settings(&self.client, token)).await
    }

    async fn by_password(
        &self,
        login: &Login,
        name: &str,
        password: &str,
        peer: IpAddr,
    ) -> Result<Option<User>, Refusal> {
        // Look up and count the attempt in one step. Otherwise a guess could be compared with the
        // cached passwords without being counted.
        let ask_brake = || {
            let remembered = self.remembered(login);
            let mut brake = self.brake.lock();
            if remembered.is_some() {
                brake.check(name, peer, Instant::now()).map(|()| remembered)
            } else {
                brake.admit(name, peer, Instant::now()).map(|()| None)
            }
        };
        loop {
            let begun = self.pending.begin(name, peer, ask_brake).await;
            let (pending, remembered) = begun.map_err(|pause| throttled(name, peer, pause))?;
            let Some(settings) = remembered else {
                let found = self.try_mechanisms(name, password, peer).await?;
                if let Some(user) = &found {
                    self.remember(login.clone(), user.settings.clone());
                }
                return Ok(found);
            };
            // The rate limiter has not counted this attempt, so other attempts need not wait for
            // it.
            drop(pending);
            if let Some(user) = self.check_remembered(login, settings).await? {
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
    ) -> Result<Option<User>, Refusal> {
        for mechanism in &self.mechanisms {
            let settings = mechanism.settings(&self.client, name, password, false);
            let checked = User::checked(settings).await;
            if let Some(user) = checked.inspect_err(|_| self.brake.lock().withdraw(name, peer))? {
                self.brake.lock().forgive(name, peer);
                return Ok(Some(user));
            }
        }
        Ok(None)
    }

    fn remembered(&self, login: &Login) -> Option<Properties> {
        let known = self.known.lock();
        let (settings, since) = known.get(login)?;
        (since.elapsed() < TOKEN_LIFETIME).then(|| settings.clone())
    }

    /// Checks cached credentials with the cluster, and evicts them if they are rejected.
    async fn check_remembered(
        &self,
        login: &Login,
        settings: Properties,
    ) -> Result<Option<User>, Refusal> {
        let user = User::checked(settings).await?;
        if user.is_none() {
            self.known.lock().remove(login);
        }
        Ok(user)
    }

    fn remember(&self, login: Login, settings: Properties) {
        let mut known = self.known.lock();
        known.retain(|_, (_, since)| since.elapsed() < TOKEN_LIFETIME);
        if known.len() >= KNOWN_MAX {
            let has_many =
                known.values().filter(|(other, _)| *other == settings).count() >= KNOWN_OF_USER;
            let candidates = known.iter().filter(|(_, (other, _))| !has_many || *other == settings);
            let oldest =
                candidates.min_by_key(|(_, (_, since))| *since).map(|(login, _)| login.clone());
            oldest.and_then(|oldest| known.remove(&oldest));
        }
        known.insert(login, (settings, Instant::now()));
    }
}

/// Logs and rejects a throttled attempt.
fn throttled(user: &str, peer: IpAddr, pause: Duration) -> Refusal {
    let user = visible(user);
    tracing::info!(
        target: "ottla_audit",
        "Principal = User:{user} is Denied (too many failed logins) to log in to the Iceberg catalog from host = {peer}"
    );
    let message = format!("Too many logins have failed: wait {} s", pause.as_secs() + 1);
    Refusal::new(StatusCode::TOO_MANY_REQUESTS, "TooManyRequestsException", message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_user_cannot_displace_the_tokens_of_others() {
        let users = Users::new(Properties::new());
        let settings = |user: &str| Properties::from([("user".to_owned(), user.to_owned())]);
        let of_bob = Login::Token("bob".to_owned());
        users.remember(of_bob.clone(), settings("bob"));
        let of_ann = (1..KNOWN_MAX)
            .map(|index| (Login::Token(index.to_string()), (settings("ann"), Instant::now())));
        users.known.lock().extend(of_ann);
        users.remember(Login::Token("one more".to_owned()), settings("ann"));
        let known = users.known.lock();
        assert!(known.contains_key(&of_bob));
        assert_eq!(known.len(), KNOWN_MAX);
    }
}
