//! Slows down failed logins, by user and by address. Pure.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// Failures that cost nothing. An address may be that of a proxy, behind which are many users.
const FREE_FAILURES_OF_USER: u32 = 5;
const FREE_FAILURES_OF_ADDRESS: u32 = 30;
/// The pause doubles with each further failure, from a second up to this.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Time after the last failure in which it is remembered.
const MEMORY: Duration = Duration::from_mins(10);
/// Users and addresses that are remembered. Of a name only the beginning counts.
const SOURCES_MAX: usize = 10_000;
const NAME_CHARACTERS_MAX: usize = 100;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Source {
    User(String),
    Address(IpAddr),
}

#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    last_at: Instant,
}

/// Recent failures.
#[derive(Debug, Default)]
pub struct Brake {
    failures: HashMap<Source, Failures>,
}

impl Brake {
    /// Lets an attempt begin, or returns the time until one may. It counts as failed until [`Brake::forgive`], so that
    /// attempts at the same time gain nothing.
    ///
    /// # Errors
    /// Too many attempts have failed lately.
    pub fn admit(&mut self, user: &str, address: IpAddr, now: Instant) -> Result<(), Duration> {
        self.failures.retain(|_, failures| now < failures.last_at + MEMORY);
        let sources = sources(user, address);
        let pauses = sources.iter().filter_map(|(source, free)| {
            let Failures { count, last_at } = *self.failures.get(source)?;
            let pause = Duration::from_secs(1 << count.checked_sub(*free)?.min(8)).min(PAUSE_MAX);
            Some((last_at + pause).saturating_duration_since(now))
        });
        if let Some(pause) = pauses.max().filter(|pause| !pause.is_zero()) {
            return Err(pause);
        }
        for (source, _) in sources {
            if self.failures.len() >= SOURCES_MAX {
                let least =
                    self.failures.iter().min_by_key(|(_, other)| (other.count, other.last_at));
                let least = least.map(|(source, _)| source.clone());
                least.and_then(|source| self.failures.remove(&source));
            }
            let failures =
                self.failures.entry(source).or_insert(Failures { count: 0, last_at: now });
            *failures = Failures { count: failures.count.saturating_add(1), last_at: now };
        }
        Ok(())
    }

    /// Takes back an attempt that has succeeded, and the user's earlier ones.
    pub fn forgive(&mut self, user: &str, address: IpAddr) {
        let [(user, _), (address, _)] = sources(user, address);
        self.failures.remove(&user);
        if let Some(failures) = self.failures.get_mut(&address) {
            failures.count = failures.count.saturating_sub(1);
        }
    }
}

fn sources(user: &str, address: IpAddr) -> [(Source, u32); 2] {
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
