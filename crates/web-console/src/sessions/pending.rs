//! OpenID Connect logins in progress. Any visitor can start a login, so their number and age are
//! limited. No I/O.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use subtle::ConstantTimeEq as _;

/// Time allowed for logging in at the provider.
const AGE_MAX: Duration = Duration::from_mins(10);
/// Maximum logins in progress, in total and per IP address. At the limit, the oldest login is
/// evicted.
const LOGINS_MAX: usize = 2000;
const LOGINS_OF_ADDRESS_MAX: usize = 200;

/// A login in progress.
pub(crate) struct StartedLogin<T> {
    pub(crate) state: String,
    pub(crate) browser_id: String,
    pub(crate) peer: IpAddr,
    pub(crate) at: Instant,
    pub(crate) details: T,
}

/// Logins in progress, oldest first.
pub(crate) struct Pending<T>(VecDeque<StartedLogin<T>>);

impl<T> Pending<T> {
    pub(crate) fn new() -> Self {
        Self(VecDeque::new())
    }

    pub(crate) fn add(&mut self, begun: StartedLogin<T>) {
        self.0.retain(|other| begun.at < other.at + AGE_MAX);
        let is_of_address = |other: &StartedLogin<T>| other.peer == begun.peer;
        if self.0.iter().filter(|other| is_of_address(other)).count() >= LOGINS_OF_ADDRESS_MAX {
            self.0.iter().position(is_of_address).and_then(|oldest| self.0.remove(oldest));
        } else if self.0.len() >= LOGINS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(begun);
    }

    /// Removes the login with this `state`. Returns it only if this browser started it and it has
    /// not expired.
    pub(crate) fn take(&mut self, state: &str, browser_id: &str, now: Instant) -> Option<T> {
        let same = |one: &str, other: &str| bool::from(one.as_bytes().ct_eq(other.as_bytes()));
        let index = self.0.iter().position(|begun| same(&begun.state, state))?;
        let begun = self.0.remove(index)?;
        (same(&begun.browser_id, browser_id) && now < begun.at + AGE_MAX).then_some(begun.details)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begun(number: usize, address: usize, at: Instant) -> StartedLogin<usize> {
        let peer = [10, 0, 0, u8::try_from(address).expect("small")].into();
        StartedLogin {
            state: number.to_string(),
            browser_id: "own".to_owned(),
            peer,
            at,
            details: number,
        }
    }

    #[test]
    fn a_login_is_returned_once_to_its_own_browser_in_time() {
        let mut pending = Pending::new();
        let now = Instant::now();
        (0..3).for_each(|number| pending.add(begun(number, 1, now)));
        assert_eq!(pending.take("0", "own", now), Some(0));
        assert_eq!(pending.take("0", "own", now), None);
        assert_eq!(pending.take("1", "other", now), None);
        assert_eq!(pending.take("2", "own", now + AGE_MAX), None);
    }

    #[test]
    fn many_logins_from_one_address_end_only_its_own() {
        let mut pending = Pending::new();
        let now = Instant::now();
        pending.add(begun(0, 1, now));
        (1..=LOGINS_MAX).for_each(|number| pending.add(begun(number, 2, now)));
        assert_eq!(pending.0.len(), LOGINS_OF_ADDRESS_MAX + 1);
        assert_eq!(pending.take("0", "own", now), Some(0));
        (0..LOGINS_MAX).for_each(|number| pending.add(begun(number, number % 100, now)));
        assert_eq!(pending.0.len(), LOGINS_MAX);
    }
}
