//! Browser sessions.
//!
//! The cookie holds a random ID, from which the CSRF token is derived. A session is stored only
//! once there is state to keep. It ends after [`IDLE_MAX`] of inactivity, at [`AGE_MAX`], when its
//! bearer token expires, or when the cluster no longer accepts its credentials. Passwords and
//! bearer tokens do not outlive their session.

pub(crate) mod bearer;
mod login;
mod pending;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Weak};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use ottla_client::admin::AclOperation;
use ottla_client::{Admin, ClientConfig, Cluster, Error};
use ottla_cluster_view::Properties;
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::logins::can_authenticate;
use ottla_cluster_view::services::ServiceKind;
use ottla_cluster_view::timeouts::separate_client;
use parking_lot::Mutex;
use sha2::Sha256;
use tokio::sync::{OnceCell, watch};
use tokio::time::{Instant, sleep, sleep_until};

pub(crate) use self::login::{Credentials, log_in};
pub(crate) use self::pending::{StartedLogin, StartedLogins};
use crate::parts::layout::Notice;

/// Session idle timeout.
const IDLE_MAX: Duration = Duration::from_mins(30);
/// Maximum session lifetime. It is needed because auto-refreshing pages keep a session from ever
/// becoming idle.
const AGE_MAX: Duration = Duration::from_hours(12);
/// How long a session can serve reads before its credentials are checked again.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_mins(1);
/// Maximum stored sessions, in total and per user. At the limit, the least recently used session is
/// evicted.
const SESSIONS_MAX: usize = 1000;
const SESSIONS_PER_USER_MAX: usize = 20;
/// How long [`Session::may_describe_cluster`] remembers a denial.
const DENIAL_TTL: Duration = Duration::from_mins(5);

/// ID of the session that browsers share on a cluster without authentication, until they make a
/// change. No cookie can have this ID.
pub(crate) const SHARED: &str = "";

/// A user's clients and the state kept between requests.
pub(crate) struct Session {
    /// `None` on a cluster without authentication.
    pub(crate) user: Option<String>,
    /// Settings for additional clients, including credentials.
    pub(crate) client: Properties,
    pub(crate) admin: Admin,
    controller: OnceCell<Admin>,
    /// When the cluster last reported that the user may not describe it.
    describe_denied_at: Mutex<Option<Instant>>,
    /// `user:password` for services that have separate user accounts.
    pub(crate) service_credentials: Arc<Mutex<BTreeMap<ServiceKind, String>>>,
    /// Result of the last change, shown on the next page.
    pub(crate) notice: Arc<Mutex<Option<Notice>>>,
    started_at: Instant,
    /// Time at which the cluster last accepted the credentials on a new connection.
    checked_at: Mutex<Instant>,
    used_at: Arc<Mutex<Instant>>,
    /// When the session's bearer token expires.
    expires_at: Option<Instant>,
    has_ended: watch::Sender<bool>,
}

impl Session {
    /// Creates a session with its own client, which connects on first use.
    pub(crate) fn new(user: Option<String>, client: Properties) -> Result<Self, Error> {
        let cluster = Cluster::new(ClientConfig::from_properties(&client)?.config)?;
        Ok(Self {
            user,
            client,
            admin: Admin::new(cluster),
            controller: OnceCell::new(),
            describe_denied_at: Mutex::new(None),
            service_credentials: Arc::default(),
            notice: Arc::default(),
            started_at: Instant::now(),
            checked_at: Mutex::new(Instant::now()),
            used_at: Arc::new(Mutex::new(Instant::now())),
            expires_at: None,
            has_ended: watch::Sender::new(false),
        })
    }

    /// Returns the client for requests that brokers forward to the active controller. It has
    /// separate connections, because these requests block a connection during an election.
    pub(crate) async fn controller(&self) -> &Admin {
        let separate = self.controller.get_or_try_init(|| separate_client(&self.admin));
        separate.await.unwrap_or(&self.admin)
    }

    /// Returns whether to fetch optional details that require Describe on the cluster. A denial is
    /// remembered, because brokers log even this question as a denied request.
    pub(crate) async fn may_describe_cluster(&self) -> Result<bool, Error> {
        let denied_at = *self.describe_denied_at.lock();
        if denied_at.is_some_and(|at| at.elapsed() < DENIAL_TTL) {
            return Ok(false);
        }
        let authorized = AuthorizedOperations::for_cluster(&self.admin).await?;
        let is_allowed = authorized.may_allow(AclOperation::Describe);
        *self.describe_denied_at.lock() = (!is_allowed).then(Instant::now);
        Ok(is_allowed)
    }

    /// Resets the idle timer.
    pub(crate) fn touch(&self) {
        *self.used_at.lock() = Instant::now();
    }

    /// Reauthenticates if the last check is at least `age_max` old. If the cluster rejects the
    /// credentials, ends the session and returns false. The check uses a new connection, because
    /// brokers do not close a deleted user's connections.
    pub(crate) async fn recheck(&self, age_max: Duration) -> Result<bool, Error> {
        let now = Instant::now();
        if self.user.is_none() || now < *self.checked_at.lock() + age_max {
            return Ok(true);
        }
        let cluster = Cluster::new(ClientConfig::from_properties(&self.client)?.config)?;
        let is_valid = can_authenticate(&cluster).await?;
        if is_valid {
            *self.checked_at.lock() = now;
        } else {
            self.has_ended.send_replace(true);
        }
        Ok(is_valid)
    }

    /// Waits until the session ends.
    pub(crate) async fn ended(&self) {
        // This cannot fail, because the session owns the sender.
        let _ = self.has_ended.subscribe().wait_for(|has_ended| *has_ended).await;
    }

    fn used_at(&self) -> Instant {
        *self.used_at.lock()
    }

    /// Returns when the session will end if it is not used again.
    fn deadline(&self) -> Instant {
        let latest = (self.used_at() + IDLE_MAX).min(self.started_at + AGE_MAX);
        self.expires_at.map_or(latest, |expires_at| expires_at.min(latest))
    }
}

type SessionMap = Mutex<HashMap<String, Arc<Session>>>;

/// The stored sessions, by ID.
pub(crate) struct Sessions {
    stored: Arc<SessionMap>,
    /// HMAC key for CSRF tokens.
    secret: String,
}

impl Sessions {
    pub(crate) fn new() -> Self {
        Self { stored: Arc::default(), secret: random_id() }
    }

    /// Returns the CSRF token for a browser ID.
    pub(crate) fn token(&self, id: &str) -> String {
        let mac = Hmac::<Sha256>::new_from_slice(self.secret.as_bytes())
            .expect("HMAC takes keys of any length")
            .chain_update(id);
        URL_SAFE_NO_PAD.encode(mac.finalize().into_bytes())
    }

    /// Returns the session with this ID and resets its idle timer.
    pub(crate) fn find(&self, id: &str) -> Option<Arc<Session>> {
        let session = self.stored.lock().get(id).cloned();
        session.filter(|session| !*session.has_ended.borrow()).inspect(|session| session.touch())
    }

    /// Stores a session until it has been idle for too long, or its bearer token expires.
    pub(crate) fn store(&self, id: &str, session: Session) -> Arc<Session> {
        let session = Arc::new(session);
        let mut stored = self.stored.lock();
        let is_same_user = |other: &Session| session.user.is_some() && other.user == session.user;
        let has_too_many =
            stored.values().filter(|other| is_same_user(other)).count() >= SESSIONS_PER_USER_MAX;
        if has_too_many || stored.len() >= SESSIONS_MAX {
            let candidates =
                stored.iter().filter(|(_, other)| !has_too_many || is_same_user(other));
            let oldest =
                candidates.min_by_key(|(_, other)| other.used_at()).map(|(id, _)| id.clone());
            end(oldest.and_then(|id| stored.remove(&id)));
        }
        end(stored.insert(id.to_owned(), Arc::clone(&session)));
        tokio::spawn(expire(Arc::downgrade(&self.stored), id.to_owned(), Arc::clone(&session)));
        session
    }

    /// Replaces `old` with a session that has a fresh bearer token, unless `old` has already ended.
    /// The old session's streams continue until the new session ends, but for at most half of the
    /// old token's remaining lifetime, so that brokers never see an expired token.
    fn replace(&self, id: &str, old: &Arc<Session>, new: Session) -> Option<Arc<Session>> {
        let new = Arc::new(Session {
            service_credentials: Arc::clone(&old.service_credentials),
            notice: Arc::clone(&old.notice),
            started_at: old.started_at,
            used_at: Arc::clone(&old.used_at),
            ..new
        });
        let mut stored = self.stored.lock();
        *stored.get_mut(id).filter(|current| Arc::ptr_eq(current, old))? = Arc::clone(&new);
        tokio::spawn(expire(Arc::downgrade(&self.stored), id.to_owned(), Arc::clone(&new)));
        let old = Arc::clone(old);
        let successor = Arc::clone(&new);
        let left = old.deadline().saturating_duration_since(Instant::now());
        tokio::spawn(async move {
            tokio::select! {
                () = sleep(left / 2) => {}
                () = successor.ended() => {}
            }
            end(Some(old));
        });
        Some(new)
    }

    pub(crate) fn end(&self, id: &str) {
        end(self.stored.lock().remove(id));
    }

    pub(crate) fn end_all(&self) {
        self.stored.lock().drain().for_each(|(_, session)| end(Some(session)));
    }
}

/// Generates an unguessable ID.
pub(crate) fn random_id() -> String {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).expect("the system random number generator is available");
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Ends a session's streams. Its connections close when the last request that uses it finishes.
fn end(session: Option<Arc<Session>>) {
    if let Some(session) = session {
        session.has_ended.send_replace(true);
    }
}

async fn expire(stored: Weak<SessionMap>, id: String, session: Arc<Session>) {
    while Instant::now() < session.deadline() {
        tokio::select! {
            () = sleep_until(session.deadline()) => {}
            () = session.ended() => break,
        }
    }
    if let Some(stored) = stored.upgrade() {
        let mut stored = stored.lock();
        // Do not remove a session that has replaced this one.
        if stored.get(&id).is_some_and(|current| Arc::ptr_eq(current, &session)) {
            stored.remove(&id);
        }
    }
    end(Some(session));
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    /// Returns a session that never connects.
    fn session(user: &str) -> Session {
        let client = Properties::from([("bootstrap.servers".into(), "127.0.0.1:1".into())]);
        Session::new(Some(user.to_owned()), client).expect("valid settings")
    }

    #[tokio::test(start_paused = true)]
    async fn sessions_end_half_an_hour_after_their_last_request() {
        let sessions = Sessions::new();
        let started_at = Instant::now();
        let stored = sessions.store("a", session("ann"));
        advance(IDLE_MAX / 2).await;
        assert!(sessions.find("a").is_some());
        stored.ended().await;
        assert!(started_at.elapsed() >= IDLE_MAX * 3 / 2);
        assert!(sessions.find("a").is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn session_in_constant_use_ends_at_its_maximum_age() {
        let sessions = Sessions::new();
        let stored = sessions.store("a", session("ann"));
        while stored.started_at.elapsed() < AGE_MAX {
            assert!(sessions.find("a").is_some());
            advance(IDLE_MAX / 2).await;
        }
        stored.ended().await;
        assert!(stored.started_at.elapsed() < AGE_MAX + IDLE_MAX / 2);
    }

    #[tokio::test(start_paused = true)]
    async fn many_logins_of_one_user_end_only_that_users_sessions() {
        let sessions = Sessions::new();
        sessions.store("of bob", session("bob"));
        for id in 0..=SESSIONS_PER_USER_MAX {
            advance(Duration::from_secs(1)).await;
            sessions.store(&id.to_string(), session("ann"));
        }
        assert_eq!(["of bob", "0", "1"].map(|id| sessions.find(id).is_some()), [true, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn ending_a_renewed_session_ends_its_predecessors() {
        let sessions = Sessions::new();
        let started_at = Instant::now();
        let until = |minutes| Session {
            expires_at: Some(started_at + Duration::from_mins(minutes)),
            ..session("ann")
        };
        let first = sessions.store("a", until(5));
        let second =
            sessions.replace("a", &first, until(10)).expect("the session should still be stored");
        first.ended().await;
        assert_eq!(started_at.elapsed().as_secs(), 150);
        let third =
            sessions.replace("a", &second, until(15)).expect("the session should still be stored");
        sessions.end("a");
        second.ended().await;
        assert_eq!(started_at.elapsed().as_secs(), 150);
        assert!(sessions.replace("a", &third, until(20)).is_none());
    }

    #[test]
    fn tokens_differ_by_browser_and_by_process() {
        let sessions = Sessions::new();
        assert_eq!(sessions.token("a"), sessions.token("a"));
        assert_ne!(sessions.token("a"), sessions.token("b"));
        assert_ne!(sessions.token("a"), Sessions::new().token("a"));
    }
}
