//! OpenID Connect logins in progress. Any visitor can start a login, so their number and age are
//! limited. Performs no I/O.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use subtle::ConstantTimeEq as _;

/// Time allowed for logging in at the provider.
const AGE_MAX: Duration = Duration::from_mins(10);
/// Maximum logins in progress, in total and per IP address. At the limit, the oldest login is
/// evicted.
const LOGINS_MAX: usize = 2000;
const LOGINS_PER_ADDRESS_MAX: usize = 200;

/// A login in progress.
pub(crate) struct StartedLogin<T> {
    pub(crate) state: String,
    pub(crate) browser_id: String,
    pub(crate) peer: IpAddr,
    pub(crate) started_at: Instant,
    pub(crate) details: T,
}

/// Logins in progress, oldest first.
pub(crate) struct StartedLogins<T>(VecDeque<StartedLogin<T>>);

impl<T> StartedLogins<T> {
    pub(crate) fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn add(&mut self, login: StartedLogin<T>) {
        self.0.retain(|other| login.started_at < other.started_at + AGE_MAX);
        let is_same_address = |other: &StartedLogin<T>| other.peer == login.peer;
        if self.0.iter().filter(|other| is_same_address(other)).count() >= LOGINS_PER_ADDRESS_MAX {
            self.0.iter().position(is_same_address).and_then(|oldest| self.0.remove(oldest));
        } else if self.0.len() >= LOGINS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(login);
    }

    /// Removes the login with this `state`. Returns it only if this browser started it and it has
    /// not expired.
    pub(crate) fn take(&mut self, state: &str, browser_id: &str, now: Instant) -> Option<T> {
        let same = |one: &str, other: &str| bool::from(one.as_bytes().ct_eq(other.as_bytes()));
        let index = self.0.iter().position(|login| same(&login.state, state))?;
        let login = self.0.remove(index)?;
        (same(&login.browser_id, browser_id) && now < login.started_at + AGE_MAX)
            .then_some(login.details)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started_login(number: usize, address: usize, started_at: Instant) -> StartedLogin<usize> {
        let peer = [10, 0, 0, u8::try_from(address).expect("the value fits")].into();
        StartedLogin {
            state: number.to_string(),
            browser_id: "own".to_owned(),
            peer,
            started_at,
            details: number,
        }
    }

    #[test]
    fn a_login_is_returned_once_to_its_own_browser_in_time() {
        let mut pending = StartedLogins::new();
        let now = Instant::now();
        (0..3).for_each(|number| pending.add(started_login(number, 1, now)));
        assert_eq!(pending.take("0", "own", now), Some(0));
        assert_eq!(pending.take("0", "own", now), None);
        assert_eq!(pending.take("1", "other", now), None);
        assert_eq!(pending.take("2", "own", now + AGE_MAX), None);
    }

    #[test]
    fn many_logins_from_one_address_end_only_its_own() {
        let mut pending = StartedLogins::new();
        let now = Instant::now();
        pending.add(started_login(0, 1, now));
        (1..=LOGINS_MAX).for_each(|number| pending.add(started_login(number, 2, now)));
        assert_eq!(pending.0.len(), LOGINS_PER_ADDRESS_MAX + 1);
        assert_eq!(pending.take("0", "own", now), Some(0));
        (0..LOGINS_MAX).for_each(|number| pending.add(started_login(number, number % 100, now)));
        assert_eq!(pending.0.len(), LOGINS_MAX);
    }
}
