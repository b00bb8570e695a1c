//! Re-authenticates an open connection before its SASL session expires (KIP-368).
//!
//! The first request after most of the session lifetime has elapsed triggers re-authentication.
//! That request and all later requests wait for it to finish, while earlier requests complete
//! normally. An idle connection does not re-authenticate, because peers accept re-authentication
//! even after the session has expired.

use std::sync::Arc;
use std::time::Duration;

use ottla_clock::OsRandom;
use ottla_clock::Random;
use ottla_security::sasl::ClientLogin;
use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockReadGuard, RwLock};
use tokio::time::Instant;

use super::{Security, authenticate};
use crate::connection::Connection;
use crate::error::Error;

/// Peers reject re-authentication more often than once per second.
const INTERVAL_MIN: Duration = Duration::from_millis(1_010);

/// A connection's SASL session.
#[derive(Clone, Debug)]
pub(crate) struct Reauthenticator {
    security: Security,
    login: Arc<ClientLogin>,
    timeout: Duration,
    /// Requests hold a read lock while they are being queued. Re-authentication holds the write
    /// lock.
    gate: Arc<RwLock<()>>,
    due_at: Arc<Mutex<Option<Instant>>>,
}

impl Reauthenticator {
    /// Tracks a session that has just started and expires after `lifetime`.
    pub(crate) fn new(
        security: Security,
        login: Arc<ClientLogin>,
        timeout: Duration,
        lifetime: Duration,
    ) -> Self {
        let due_at = Arc::new(Mutex::new(Some(due_at(lifetime))));
        Self { security, login, timeout, gate: Arc::default(), due_at }
    }

    /// Re-authenticates if necessary, then returns a guard to hold while queuing a request.
    pub(crate) async fn acquire(
        &self,
        connection: &Connection,
    ) -> Result<OwnedRwLockReadGuard<()>, Error> {
        loop {
            let guard = Arc::clone(&self.gate).read_owned().await;
            if !self.is_due() {
                return Ok(guard);
            }
            drop(guard);
            // Use a separate task, so that a canceled caller cannot leave the authentication half
            // finished.
            let renewal = self.clone().renew(connection.for_authentication());
            tokio::spawn(renewal).await.map_err(|_| connection.shared.reason())??;
        }
    }

    fn is_due(&self) -> bool {
        self.due_at.lock().is_some_and(|due_at| due_at <= Instant::now())
    }

    async fn renew(self, connection: Connection) -> Result<(), Error> {
        let _guard = self.gate.write().await;
        // Another request may already have re-authenticated.
        if !self.is_due() {
            return Ok(());
        }
        match authenticate(&connection, &self.security, &self.login, self.timeout).await {
            Ok(lifetime) => {
                *self.due_at.lock() = lifetime.map(due_at);
                Ok(())
            }
            Err(mut error) => {
                // A role's session name can change with its credentials, and Amazon MSK accepts
                // another principal only on a new connection.
                if self.security.tokens.oauth.is_iam() {
                    let address = connection.address().to_owned();
                    error = Error::Disconnected { address, detail: error.to_string() };
                }
                connection.close_with(error.clone());
                Err(error)
            }
        }
    }
}

/// Returns a time at 85% to 95% of the lifetime, as in the Java clients, so that connections do not
/// all re-authenticate at once.
fn due_at(lifetime: Duration) -> Instant {
    let percent = 85 + OsRandom.below(11) as u32;
    Instant::now() + (lifetime * percent / 100).max(INTERVAL_MIN)
}
