//! Caches a role's temporary credentials and renews them shortly before they expire. If the renewal
//! fails, the old credentials are used until they expire.

use std::time::Duration;

use ottla_clock::{Clock as _, SystemClock};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::service::{Service, TemporaryCredentials};
use crate::{Credentials, CredentialsError};

/// EC2 offers new credentials at least this long before the old credentials expire.
const RENEWAL_MARGIN_MS: i64 = 5 * 60 * 1000;

/// The minimum time between attempts to renew credentials that are still valid.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

const RETRY_BACKOFFS: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];

/// No retry starts later than this after the first attempt.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Role {
    service: Service,
    cached: Mutex<Option<Cached>>,
}

#[derive(Debug)]
struct Cached {
    temporary: TemporaryCredentials,
    attempted_at: Instant,
}

impl Cached {
    fn new(temporary: TemporaryCredentials) -> Self {
        Self { temporary, attempted_at: Instant::now() }
    }

    fn remaining_ms(&self) -> i64 {
        self.temporary.expires_at_ms - SystemClock::new().now_ms()
    }

    fn needs_renewal(&self) -> bool {
        self.remaining_ms() <= RENEWAL_MARGIN_MS && self.attempted_at.elapsed() >= RENEWAL_INTERVAL
    }
}

impl Role {
    pub(crate) fn new(service: Service) -> Self {
        Self { service, cached: Mutex::new(None) }
    }

    pub(crate) async fn credentials(&self, region: &str) -> Result<Credentials, CredentialsError> {
        let mut cached = self.cached.lock().await;
        let Some(valid) = cached.as_mut().filter(|cached| cached.remaining_ms() > 0) else {
            // Hold the lock while fetching, so that concurrent callers share one request.
            let temporary = self.fetch(region).await?;
            return Ok(cached.insert(Cached::new(temporary)).temporary.credentials.clone());
        };
        let old = valid.temporary.credentials.clone();
        if !valid.needs_renewal() {
            return Ok(old);
        }
        // Other callers keep using the old credentials in the meantime.
        valid.attempted_at = Instant::now();
        drop(cached);
        match self.fetch(region).await {
            Ok(temporary) => {
                let mut cached = self.cached.lock().await;
                Ok(cached.insert(Cached::new(temporary)).temporary.credentials.clone())
            }
            Err(error) => {
                tracing::warn!("using the old AWS credentials until they expire: {error}");
                Ok(old)
            }
        }
    }

    async fn fetch(&self, region: &str) -> Result<TemporaryCredentials, CredentialsError> {
        let started_at = Instant::now();
        for backoff in RETRY_BACKOFFS {
            match self.service.fetch(region).await {
                Err(error) if error.is_transient() && started_at.elapsed() < RETRY_TIMEOUT => {}
                result => return result,
            }
            tokio::time::sleep(backoff).await;
        }
        self.service.fetch(region).await
    }
}
