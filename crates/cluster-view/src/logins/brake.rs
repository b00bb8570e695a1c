//! Slows down failed logins, by user and by address. Pure.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Failures that cost nothing. An address may be that of a proxy, behind which are many users.
const FREE_FAILURES_OF_USER: u32 = 5;
const FREE_FAILURES_OF_ADDRESS: u32 = 30;
/// The pause doubles with each further failure, from a second up to this.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// One failure is forgotten in this time, so that occasional typing errors never add up.
const DECAY_INTERVAL: Duration = Duration::from_mins(1);
/// Time after the last failure in which any are remembered.
const MEMORY: Duration = Duration::from_mins(10);
/// Users and addresses that are remembered. Of a name only the beginning counts.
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

    /// The time until the next attempt is allowed.
    fn pause(&self, free_failures: u32, now: Instant) -> Duration {
        let Some(excess) = self.count.checked_sub(free_failures) else { return Duration::ZERO };
        let pause = Duration::from_secs(1 << excess.min(8)).min(PAUSE_MAX);
        (self.last_at + pause).saturating_duration_since(now)
    }
}

/// Recent failures.
#[derive(Debug, Default)]
pub struct Brake {
    failures: HashMap<Source, Failures>,
}

impl Brake {
    /// Returns the time that a user or an address still has to wait, without counting an attempt. A caller that remembers
    /// correct passwords must ask first, or its answer would tell a correct guess from a wrong one during the pause.
    ///
    /// # Errors
    /// Too many attempts have failed lately.
    pub fn check(&self, user: &str, address: IpAddr, now: Instant) -> Result<(), Duration> {
        let pauses = sources(user, address)
            .into_iter()
            .filter_map(|(source, free)| Some(self.failures.get(&source)?.pause(free, now)));
        pauses.max().filter(|pause| !pause.is_zero()).map_or(Ok(()), Err)
    }

    /// Lets an attempt begin, or returns the time until one may. It counts as failed until [`Brake::forgive`], so that
    /// attempts at the same time gain nothing.
    ///
    /// # Errors
    /// Too many attempts have failed lately.
    pub fn admit(&mut self, user: &str, address: IpAddr, now: Instant) -> Result<(), Duration> {
        self.check(user, address, now)?;
        self.failures.retain(|_, failures| now < failures.last_at + MEMORY);
        for (source, _) in sources(user, address) {
            if self.failures.len() >= SOURCES_MAX {
                let least =
                    self.failures.iter().min_by_key(|(_, other)| (other.count, other.last_at));
                let least = least.map(|(source, _)| source.clone());
                least.and_then(|source| self.failures.remove(&source));
            }
            self.failures.entry(source).or_insert(Failures::new(now)).add(now);
        }
        Ok(())
    }

    /// Takes back an attempt that has succeeded, and the user's earlier ones.
    pub fn forgive(&mut self, user: &str, address: IpAddr) {
        self.withdraw(user, address);
        let [(user, _), _] = sources(user, address);
        self.failures.remove(&user);
    }

    /// Takes back an attempt that has not failed, for example because no broker answered.
    pub fn withdraw(&mut self, user: &str, address: IpAddr) {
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
    [(user, FREE_FAILURES_OF_USER), (Source::Address(address), FREE_FAILURES_OF_ADDRESS)]
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn address(last: u8) -> IpAddr {
        [10, 0, 0, last].into()
    }

    #[test]
    fn pauses_of_a_user_double_from_any_address_until_a_login_succeeds() {
        let (mut brake, now) = (Brake::default(), Instant::now());
        for last in 0..5 {
            assert_eq!(brake.admit("ann", address(last), now), Ok(()));
        }
        assert_eq!(brake.admit("ann", address(9), now), Err(SECOND));
        assert_eq!(brake.admit("bob", address(9), now), Ok(()));
        assert_eq!(brake.admit("ann", address(9), now + SECOND), Ok(()));
        assert_eq!(brake.admit("ann", address(9), now + SECOND), Err(2 * SECOND));
        brake.forgive("ann", address(9));
        assert_eq!(brake.admit("ann", address(9), now + SECOND), Ok(()));
    }

    #[test]
    fn successful_login_does_not_restart_the_pause_of_its_address() {
        let mut brake = Brake::default();
        let now = Instant::now();
        for user in 0..FREE_FAILURES_OF_ADDRESS {
            assert_eq!(brake.admit(&user.to_string(), address(1), now), Ok(()));
        }
        for user in ["bob", "dan"] {
            assert_eq!(brake.admit(user, address(1), now + SECOND), Ok(()));
            brake.forgive(user, address(1));
        }
    }

    #[test]
    fn occasional_failures_from_one_address_never_add_up() {
        let mut brake = Brake::default();
        let mut now = Instant::now();
        for user in 0..10 * FREE_FAILURES_OF_ADDRESS {
            now += DECAY_INTERVAL;
            assert_eq!(brake.admit(&user.to_string(), address(1), now), Ok(()));
            assert_eq!(brake.check("ann", address(1), now), Ok(()));
        }
    }

    #[test]
    fn an_address_that_tries_many_names_is_slowed_and_later_forgotten() {
        let (mut brake, now) = (Brake::default(), Instant::now());
        for user in 0..FREE_FAILURES_OF_ADDRESS {
            assert_eq!(brake.admit(&user.to_string(), address(1), now), Ok(()));
        }
        assert_eq!(brake.admit("ann", address(1), now), Err(SECOND));
        assert_eq!(brake.admit("ann", address(1), now + MEMORY), Ok(()));
        assert_eq!(brake.failures.len(), 2);
    }
}
