//! Tracks whether recently streamed commits are visible to queries.
//!
//! A commit reaches the WAL, and therefore the stream, shortly before queries can see it. With a
//! synchronous standby, it stays invisible until the standby has acknowledged it.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::catalog;
use crate::connection::Connection;
use crate::error::PgError;

/// Number of recent transactions whose visibility is checked.
const TRANSACTIONS_MAX: usize = 1024;
/// Maximum time to wait for visibility. The standby that a commit is waiting for may be this
/// connector.
const VISIBILITY_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The most recently streamed transactions.
#[derive(Default)]
pub struct Commits {
    transactions: VecDeque<u32>,
    /// Whether the latest transaction has already been waited for.
    is_awaited: bool,
}

impl Commits {
    /// Records a streamed transaction.
    pub fn streamed(&mut self, transaction: u32) {
        if self.transactions.len() == TRANSACTIONS_MAX {
            self.transactions.pop_front();
        }
        self.transactions.push_back(transaction);
        self.is_awaited = false;
    }

    /// Returns true if all recorded transactions are visible in a snapshot given as
    /// `XMIN:XMAX:RUNNING,RUNNING`.
    pub fn are_visible(&self, snapshot: &str) -> bool {
        // The stream has only the low 32 bits of transaction IDs, which wrap around.
        let numbers: Vec<u32> = snapshot
            .split([':', ','])
            .filter_map(|number| number.parse::<u64>().ok())
            .map(|number| number as u32)
            .collect();
        let [_, next, running @ ..] = numbers.as_slice() else { return true };
        let is_visible = |id: &u32| (id.wrapping_sub(*next) as i32) < 0 && !running.contains(id);
        self.transactions.iter().all(is_visible)
    }

    /// Waits until the recorded transactions are visible to queries, at most once per transaction.
    pub async fn wait_until_visible(&mut self, queries: &mut Connection) -> Result<(), PgError> {
        let deadline = Instant::now() + VISIBILITY_TIMEOUT;
        while !self.is_awaited
            && !self.are_visible(&catalog::value(queries, "SELECT txid_current_snapshot()").await?)
        {
            if Instant::now() >= deadline {
                ottla_connect_warnings::skipped(
                    "invisible commit",
                    "a streamed commit is still not visible to queries, so rows whose key it \
                     changed lack their large values; hint: check synchronous_standby_names, \
                     or give the table REPLICA IDENTITY FULL",
                );
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        self.is_awaited = true;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commits_that_only_the_stream_has_seen_are_not_visible() {
        let mut commits = Commits::default();
        commits.streamed(u32::MAX);
        commits.streamed(5);
        let later = |number: u64| number + (1 << 32);
        assert!(commits.are_visible(&format!("{0}:{1}:{0}", later(4), later(6))));
        assert!(!commits.are_visible(&format!("{0}:{1}:{0},{2}", later(4), later(7), later(5))));
        assert!(!commits.are_visible(&format!("{0}:{0}:", later(5))));
    }
}
