//! Throttles failed logins per user and per IP address. Performs no I/O.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use ottla_time::ExponentialBackoff;

/// Failures allowed before throttling starts. The limit per address is higher, because many users
/// may share a proxy.
const FREE_FAILURES_PER_USER: u32 = 5;
const FREE_FAILURES_PER_ADDRESS: u32 = 30;
/// Maximum backoff. The backoff starts at one second and doubles with each further failure.
const BACKOFF_MAX: Duration = Duration::from_secs(30);
/// The failure count drops by one per interval, so that occasional typos never add up.
const DECAY_INTERVAL: Duration = Duration::from_mins(1);
/// How long an entry is kept after its last failure.
const ENTRY_TTL: Duration = Duration::from_mins(10);
/// Maximum number of users and addresses tracked. Long usernames are truncated.
const SOURCES_MAX: usize = 10_000;
const NAME_CHARACTERS_MAX: usize = 100;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Source {
    User(String),
    Address(IpAddr),
}

#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    last_at: Instant,
    /// The value of `last_at` before the latest attempt, which is restored if that attempt does not fail.
    previous_at: Instant,
    decayed_at: Instant,
}

impl Failures {
    fn new(now: Instant) -> Self {
        Self { count: 0, last_at: now, previous_at: now, decayed_at: now }
    }

    fn add(&mut self, now: Instant) {
        while self.count > 0 && self.decayed_at + DECAY_INTERVAL <= now {
            self.count -= 1;
            self.decayed_at += DECAY_INTERVAL;
        }
        if self.count == 0 {
            self.decayed_at = now;
        }
        self.count = self.count.saturating_add(1);
        self.previous_at = std::mem::replace(&mut self.last_at, now);
    }

    /// Returns the time until the next attempt is allowed.
    fn remaining_delay(&self, free_failures: u32, now: Instant) -> Duration {
        let Some(excess) = self.count.checked_sub(free_failures) else { return Duration::ZERO };
        let delay =
            ExponentialBackoff::new(Duration::from_secs(1), BACKOFF_MAX).delay_after(excess + 1);
        (self.last_at + delay).saturating_duration_since(now)
    }
}

/// A login throttle that tracks recent failures.
#[derive(Debug, Default)]
pub struct LoginThrottle {
    failures: HashMap<Source, Failures>,
}

impl LoginThrottle {
    /// Checks whether a user or address must still wait, without counting an attempt. A caller that
    /// caches correct passwords must call this first, or its response would reveal a correct guess
    /// during the backoff.
    ///
    /// # Errors
    /// Returns the remaining backoff if too many attempts have failed recently.
    pub fn check(&self, user: &str, address: IpAddr, now: Instant) -> Result<(), Duration> {
        let delays = sources(user, address).into_iter().filter_map(|(source, free)| {
            Some(self.failures.get(&source)?.remaining_delay(free, now))
        });
        delays.max().filter(|delay| !delay.is_zero()).map_or(Ok(()), Err)
    }

    /// Admits a login attempt. The attempt counts as failed until [`LoginThrottle::record_success`] is called, so
    /// that concurrent guesses gain nothing.
    ///
    /// # Errors
    /// Returns the remaining backoff if too many attempts have failed recently.
    pub fn admit(&mut self, user: &str, address: IpAddr, now: Instant) -> Result<(), Duration> {
        self.check(user, address, now)?;
        self.failures.retain(|_, failures| now < failures.last_at + ENTRY_TTL);
        for (source, _) in sources(user, address) {
            if self.failures.len() >= SOURCES_MAX {
                let evicted = self
                    .failures
                    .iter()
                    .min_by_key(|(_, other)| (other.count, other.last_at))
                    .map(|(source, _)| source.clone());
                evicted.and_then(|source| self.failures.remove(&source));
            }
            self.failures.entry(source).or_insert(Failures::new(now)).add(now);
        }
        Ok(())
    }

    /// Removes a successful attempt from the counts and clears the user's earlier failures.
    pub fn record_success(&mut self, user: &str, address: IpAddr) {
        self.cancel_attempt(user, address);
        let [(user, _), _] = sources(user, address);
        self.failures.remove(&user);
    }

    /// Removes an attempt that did not fail from the counts, for example because no broker
    /// responded.
    pub fn cancel_attempt(&mut self, user: &str, address: IpAddr) {
        for (source, _) in sources(user, address) {
            if let Some(failures) = self.failures.get_mut(&source) {
                failures.count = failures.count.saturating_sub(1);
                failures.last_at = failures.previous_at;
            }
        }
    }
}

pub(super) fn sources(user: &str, address: IpAddr) -> [(Source, u32); 2] {
    let user = Source::User(user.chars().take(NAME_CHARACTERS_MAX).collect());
    [(user, FREE_FAILURES_PER_USER), (Source::Address(address), FREE_FAILURES_PER_ADDRESS)]
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn address(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    #[test]
    fn user_backoff_doubles_across_addresses_until_a_login_succeeds() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        for last in 0..5 {
            assert_eq!(throttle.admit("ann", address(last), now), Ok(()));
        }
        assert_eq!(throttle.admit("ann", address(9), now), Err(SECOND));
        assert_eq!(throttle.admit("bob", address(9), now), Ok(()));
        assert_eq!(throttle.admit("ann", address(9), now + SECOND), Ok(()));
        assert_eq!(throttle.admit("ann", address(9), now + SECOND), Err(2 * SECOND));
        throttle.record_success("ann", address(9));
        assert_eq!(throttle.admit("ann", address(9), now + SECOND), Ok(()));
    }

    #[test]
    fn successful_login_does_not_restart_the_address_backoff() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        for user in 0..FREE_FAILURES_PER_ADDRESS {
            assert_eq!(throttle.admit(&user.to_string(), address(1), now), Ok(()));
        }
        for user in ["bob", "dan"] {
            assert_eq!(throttle.admit(user, address(1), now + SECOND), Ok(()));
            throttle.record_success(user, address(1));
        }
    }

    #[test]
    fn occasional_failures_from_one_address_never_add_up() {
        let mut throttle = LoginThrottle::default();
        let mut now = Instant::now();
        for user in 0..10 * FREE_FAILURES_PER_ADDRESS {
            now += DECAY_INTERVAL;
            assert_eq!(throttle.admit(&user.to_string(), address(1), now), Ok(()));
            assert_eq!(throttle.check("ann", address(1), now), Ok(()));
        }
    }

    #[test]
    fn an_address_that_tries_many_names_is_slowed_and_later_forgotten() {
        let mut throttle = LoginThrottle::default();
        let now = Instant::now();
        for user in 0..FREE_FAILURES_PER_ADDRESS {
            assert_eq!(throttle.admit(&user.to_string(), address(1), now), Ok(()));
        }
        assert_eq!(throttle.admit("ann", address(1), now), Err(SECOND));
        assert_eq!(throttle.admit("ann", address(1), now + ENTRY_TTL), Ok(()));
        assert_eq!(throttle.failures.len(), 2);
    }
}
