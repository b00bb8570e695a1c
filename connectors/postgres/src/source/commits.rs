//! Tracks whether recently streamed commits are visible to queries.
//!
//! A commit reaches the WAL, and therefore the stream, shortly before queries can see it. With a
//! synchronous standby, it stays invisible until the standby has acknowledged it.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use tokio::time::{Instant, sleep};

use super::catalog;
use crate::connection::Connection;
use crate::error::failed;

/// Number of recent transactions whose visibility is checked.
const TRANSACTIONS_MAX: usize = 1024;
/// Maximum time to wait for visibility without reading the stream.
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
        are_visible(self.transactions.iter(), snapshot)
    }

    /// Waits until the latest transaction is visible to queries. It holds its locks until then, so
    /// every earlier change to the same rows and definitions is visible too.
    ///
    /// # Errors
    /// The error is retriable if the commit is still waiting for a standby.
    pub async fn wait_until_visible(
        &mut self,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        if self.is_awaited {
            return Ok(());
        }
        let error = || failed("cannot check whether a commit is visible");
        let deadline = Instant::now() + VISIBILITY_TIMEOUT;
        loop {
            let snapshot = catalog::value(queries, "SELECT txid_current_snapshot()").await;
            if are_visible(self.transactions.back(), &snapshot.map_err(error())?) {
                break;
            }
            if Instant::now() >= deadline {
                let standbys = catalog::value(queries, "SHOW synchronous_standby_names").await;
                give_up(&standbys.map_err(error())?)?;
                break;
            }
            sleep(POLL_INTERVAL).await;
        }
        self.is_awaited = true;
        Ok(())
    }
}

fn are_visible<'a>(transactions: impl IntoIterator<Item = &'a u32>, snapshot: &str) -> bool {
    // The stream has only the low 32 bits of transaction IDs, which wrap around.
    let numbers: Vec<u32> = snapshot
        .split([':', ','])
        .filter_map(|number| number.parse::<u64>().ok())
        .map(|number| number as u32)
        .collect();
    let [_, next, running @ ..] = numbers.as_slice() else { return true };
    let is_visible = |id: &u32| (id.wrapping_sub(*next) as i32) < 0 && !running.contains(id);
    transactions.into_iter().all(is_visible)
}

/// Returns true if a value of `synchronous_standby_names` matches the connector's application name.
pub fn may_wait_for_connector(standbys: &str) -> bool {
    let mut names = standbys.split([',', '(', ')', '"', ' ']);
    names.any(|name| name == "*" || name.eq_ignore_ascii_case("ottla"))
}

/// Continues after an invisible commit only if the standby that it waits for may be this connector.
fn give_up(standbys: &str) -> Result<(), ConnectError> {
    if !may_wait_for_connector(standbys) {
        return Err(ConnectError::retriable("a commit is waiting for a synchronous standby"));
    }
    ottla_connect_warnings::skipped(
        "invisible commit",
        "a streamed commit is still not visible to queries, so events may lack the constraints and \
         defaults of its new columns, and the unchanged large values of its rows; hint: \
         list the standbys in synchronous_standby_names, so that it excludes the connector",
    );
    Ok(())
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

    #[test]
    fn a_commit_is_awaited_unless_it_may_wait_for_the_connector() {
        assert!(give_up("FIRST 1 (a, b)").is_err_and(|error| error.is_retriable()));
        assert!(give_up("ANY 1 (*)").is_ok());
    }
}
