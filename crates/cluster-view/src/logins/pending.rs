//! Makes a throttled login wait for the logins in progress before it is rejected.
//!
//! The [`LoginThrottle`](super::LoginThrottle) counts a login in progress as failed, so that
//! parallel guesses gain nothing. A throttled login therefore waits while its user or address has
//! logins in progress, and checks the throttle again whenever one finishes. Only the throttle
//! admits a login, so waiting allows no more guesses than retrying does.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::throttle::{Source, sources};

const WAIT_MAX: Duration = Duration::from_secs(15);
const WAITERS_MAX: usize = 1000;

/// The logins in progress, by user and by address.
#[derive(Debug)]
pub struct PendingLogins {
    counts: Mutex<HashMap<Source, usize>>,
    ended: Notify,
    waiters: Semaphore,
}

/// A login in progress. Drop it after reporting the outcome to the `LoginThrottle`.
#[derive(Debug)]
pub struct PendingLogin<'a> {
    logins: &'a PendingLogins,
    sources: [Source; 2],
}

impl Default for PendingLogins {
    fn default() -> Self {
        Self {
            counts: Mutex::default(),
            ended: Notify::new(),
            waiters: Semaphore::new(WAITERS_MAX),
        }
    }
}

impl PendingLogins {
    /// Begins a login as soon as `check_throttle` allows it, and also returns the result of `check_throttle`.
    ///
    /// # Errors
    /// Returns the backoff if no login in progress can lift it, if the wait times out, or if too
    /// many logins are waiting.
    pub async fn begin<T>(
        &self,
        user: &str,
        address: IpAddr,
        mut check_throttle: impl FnMut() -> Result<T, Duration>,
    ) -> Result<(PendingLogin<'_>, T), Duration> {
        let sources = sources(user, address).map(|(source, _)| source);
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            // The future is created first, so that it sees a login that ends right after the check.
            let ended = self.ended.notified();
            let delay = {
                let mut counts = self.counts();
                match check_throttle() {
                    Ok(value) => {
                        for source in &sources {
                            *counts.entry(source.clone()).or_default() += 1;
                        }
                        return Ok((PendingLogin { logins: self, sources }, value));
                    }
                    Err(delay) if sources.iter().any(|source| counts.contains_key(source)) => delay,
                    Err(delay) => return Err(delay),
                }
            };
            let Ok(_permit) = self.waiters.try_acquire() else { return Err(delay) };
            if Instant::now() >= deadline || timeout_at(deadline, ended).await.is_err() {
                return Err(delay);
            }
        }
    }

    fn counts(&self) -> MutexGuard<'_, HashMap<Source, usize>> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for PendingLogin<'_> {
    fn drop(&mut self) {
        let mut counts = self.logins.counts();
        for source in &self.sources {
            let count = counts.get_mut(source).expect("a login in progress is counted");
            *count -= 1;
            if *count == 0 {
                counts.remove(source);
            }
        }
        drop(counts);
        self.logins.ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::net::Ipv4Addr;

    use futures_util::future::join_all;

    use super::*;
    use crate::logins::LoginThrottle;

    const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    /// Starts 50 concurrent logins for one user, and returns how many had their password checked.
    async fn checked_logins(is_correct: bool) -> usize {
        let logins = &PendingLogins::default();
        let throttle = &RefCell::new(LoginThrottle::default());
        let now = std::time::Instant::now();
        let attempts = (0..50).map(|_| async move {
            let admit = || throttle.borrow_mut().admit("ann", ADDRESS, now);
            let Ok((_pending, ())) = logins.begin("ann", ADDRESS, admit).await else {
                return false;
            };
            tokio::task::yield_now().await;
            if is_correct {
                throttle.borrow_mut().record_success("ann", ADDRESS);
            }
            true
        });
        let outcomes = join_all(attempts).await;
        assert!(logins.counts().is_empty());
        outcomes.into_iter().filter(|is_checked| *is_checked).count()
    }

    #[tokio::test]
    async fn parallel_logins_with_the_correct_password_all_succeed() {
        assert_eq!(checked_logins(true).await, 50);
    }

    #[tokio::test]
    async fn parallel_guesses_stay_within_the_limit() {
        assert_eq!(checked_logins(false).await, 5);
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_is_bounded_in_time_and_in_number() {
        let logins = PendingLogins::default();
        let _stuck = logins.begin("ann", ADDRESS, || Ok(())).await.expect("the login is admitted");
        let reject = || Err::<(), _>(Duration::from_secs(1));
        let started_at = Instant::now();
        assert!(logins.begin("ann", ADDRESS, reject).await.is_err());
        assert!(started_at.elapsed() >= WAIT_MAX);

        logins.waiters.forget_permits(WAITERS_MAX);
        let started_at = Instant::now();
        assert!(logins.begin("ann", ADDRESS, reject).await.is_err());
        assert_eq!(started_at.elapsed(), Duration::ZERO);
    }
}
