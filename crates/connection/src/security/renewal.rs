//! Logins again on an open connection, before its session ends (KIP-368).
//!
//! The first request after most of the session's time waits for a new login, and all behind it do. Requests that were
//! sent before are answered as ever. An idle connection renews nothing: a peer takes a login after the end too.

use std::sync::Arc;
use std::time::Duration;

use ottla_clock::OsRandom;
use ottla_clock::Random;
use ottla_security::sasl::ClientLogin;
use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};
use tokio::time::Instant;

use super::{Security, log_in};
use crate::connection::Connection;
use crate::error::Error;

/// Peers refuse logins that follow each other within a second.
const INTERVAL_MIN: Duration = Duration::from_millis(1_010);

/// The session of a connection.
#[derive(Clone, Debug)]
pub(crate) struct Renewal {
    security: Security,
    login: Arc<ClientLogin>,
    timeout: Duration,
    /// Shared by requests while they are queued; a login has it alone.
    gate: Arc<RwLock<()>>,
    due_at: Arc<Mutex<Option<Instant>>>,
}

impl Renewal {
    /// A session that has begun, and ends after `lifetime`.
    pub(crate) fn new(
        security: Security,
        login: Arc<ClientLogin>,
        timeout: Duration,
        lifetime: Duration,
    ) -> Self {
        let due_at = Arc::new(Mutex::new(Some(due_at(lifetime))));
        Self { security, login, timeout, gate: Arc::default(), due_at }
    }

    /// Lets a request pass: it is queued while the result is held.
    pub(crate) async fn pass(
        &self,
        connection: &Connection,
    ) -> Result<OwnedRwLockReadGuard<()>, Error> {
        loop {
            let pass = Arc::clone(&self.gate).read_owned().await;
            if !self.is_due() {
                return Ok(pass);
            }
            drop(pass);
            // A task of its own: a caller that gives up would leave half a login.
            let renewal = self.clone().renew(connection.for_login());
            tokio::spawn(renewal).await.map_err(|_| connection.shared.reason())??;
        }
    }

    fn is_due(&self) -> bool {
        self.due_at.lock().is_some_and(|due_at| due_at <= Instant::now())
    }

    async fn renew(self, connection: Connection) -> Result<(), Error> {
        let _alone = self.gate.write().await;
        // Another request may have come first.
        if !self.is_due() {
            return Ok(());
        }
        match log_in(&connection, &self.security, &self.login, self.timeout).await {
            Ok(lifetime) => {
                *self.due_at.lock() = lifetime.map(due_at);
                Ok(())
            }
            Err(error) => {
                connection.end(error.clone());
                Err(error)
            }
        }
    }
}

/// After 85 to 95 % of the time, as Java's clients do, so that many of them don't come at once.
fn due_at(lifetime: Duration) -> Instant {
    let percent = 85 + OsRandom.below(11) as u32;
    Instant::now() + (lifetime * percent / 100).max(INTERVAL_MIN)
}
