//! The last commits of the stream. A commit is in the log, and so in the stream, a moment before queries see it; with a
//! synchronous standby, until that has answered.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::catalog;
use crate::postgres::connection::Connection;
use crate::postgres::error::PgError;

/// Transactions that a query makes sure to see: the last ones.
const TRANSACTIONS_MAX: usize = 1024;
/// Longest wait for them. The standby that a commit waits for may be this connector.
const PATIENCE: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(5);

/// Transactions that the stream has brought.
#[derive(Default)]
pub struct Commits {
    transactions: VecDeque<u32>,
    /// The last one was waited for.
    is_awaited: bool,
}

impl Commits {
    /// Takes note of a transaction in the stream.
    pub fn streamed(&mut self, transaction: u32) {
        if self.transactions.len() == TRANSACTIONS_MAX {
            self.transactions.pop_front();
        }
        self.transactions.push_back(transaction);
        self.is_awaited = false;
    }

    /// True if a snapshot, written as `XMIN:XMAX:RUNNING,RUNNING`, sees all of those transactions.
    pub fn are_visible(&self, snapshot: &str) -> bool {
        // The stream has the lower halves of their numbers, which wrap around.
        let numbers = snapshot.split([':', ',']).filter_map(|number| number.parse::<u64>().ok());
        let numbers: Vec<u32> = numbers.map(|number| number as u32).collect();
        let [_, next, running @ ..] = numbers.as_slice() else { return true };
        let is_visible = |id: &u32| (id.wrapping_sub(*next) as i32) < 0 && !running.contains(id);
        self.transactions.iter().all(is_visible)
    }

    /// Waits until queries see them, once for each transaction.
    pub async fn until_visible(&mut self, queries: &mut Connection) -> Result<(), PgError> {
        let deadline = Instant::now() + PATIENCE;
        while !self.is_awaited
            && !self.are_visible(&catalog::value(queries, "SELECT txid_current_snapshot()").await?)
        {
            if Instant::now() >= deadline {
                tracing::warn!(
                    transaction = self.transactions.back(),
                    "queries do not see a commit of the stream, so rows whose key it has changed lack their large values; \
                     hint: check synchronous_standby_names, or give the table REPLICA IDENTITY FULL"
                );
                break;
            }
            sleep(PAUSE).await;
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
