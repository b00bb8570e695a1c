//! Counts the rows that this server's running queries drop, by query and reason.
//!
//! The counts are kept in memory. They also limit how many drops are logged.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_sql::dropped_rows::{DropReason, DroppedRows};
use ottla_sql::engine::VIEW_QUERY_PREFIX;
use ottla_sql::processing_errors::ProcessingError;
use parking_lot::Mutex;
use tokio::sync::watch;

/// Number of log entries per query and reason that are written without a limit.
const UNLIMITED_ENTRIES: u64 = 1000;
/// Minimum time between further log entries.
const ENTRY_INTERVAL_MS: u64 = 1000;

/// The counters of all queries, by query ID. Clones share their state.
#[derive(Clone, Default)]
pub(crate) struct DropCounters {
    drops: Arc<Mutex<BTreeMap<String, QueryDrops>>>,
    /// Signals that a view has dropped rows.
    pub changes: watch::Sender<()>,
    /// For each view's query, the first error that has made it incomplete.
    pub omissions: watch::Sender<BTreeMap<String, String>>,
}

pub(crate) type QueryDrops = BTreeMap<DropReason, DropCounter>;

/// The rows that a query has dropped for one reason.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DropCounter {
    pub rows: i64,
    /// When the last row was dropped, in milliseconds since the Unix epoch.
    pub last_drop_ms: i64,
    log_entries: u64,
    last_entry_ms: i64,
}

/// Keeps a query's counters until it is dropped.
pub(crate) struct CounterGuard {
    counters: DropCounters,
    query: String,
}

impl DropCounters {
    /// Starts counting a query's dropped rows from zero.
    pub fn register(&self, query: &str) -> CounterGuard {
        self.drops.lock().insert(query.to_owned(), QueryDrops::new());
        CounterGuard { counters: self.clone(), query: query.to_owned() }
    }

    /// Counts dropped rows if their query is registered. Returns false if they must not be logged,
    /// because the query drops too many.
    pub fn count(&self, query: &str, dropped: DroppedRows, now_ms: i64) -> bool {
        let mut queries = self.drops.lock();
        let Some(drops) = queries.get_mut(query) else { return true };
        let counter = drops.entry(dropped.reason).or_default();
        counter.rows = counter.rows.saturating_add(dropped.count);
        counter.last_drop_ms = now_ms;
        if query.starts_with(VIEW_QUERY_PREFIX) {
            self.changes.send_replace(());
        }
        let is_logged = counter.log_entries < UNLIMITED_ENTRIES
            || now_ms.abs_diff(counter.last_entry_ms) >= ENTRY_INTERVAL_MS;
        if is_logged {
            counter.log_entries += 1;
            counter.last_entry_ms = now_ms;
        }
        is_logged
    }

    /// Keeps an error if it is the first one to make a view incomplete.
    pub fn check_omission(&self, error: &ProcessingError) {
        if error.query.starts_with(VIEW_QUERY_PREFIX) && error.makes_view_incomplete() {
            self.omissions.send_if_modified(|omissions| {
                let is_first = !omissions.contains_key(&error.query);
                if is_first {
                    omissions.insert(error.query.clone(), error.message.clone());
                }
                is_first
            });
        }
    }

    /// Returns a query's counters. A reason for which it has dropped nothing has no counter.
    pub fn for_query(&self, query: &str) -> QueryDrops {
        self.drops.lock().get(query).cloned().unwrap_or_default()
    }

    /// Returns the counters of all queries, by query ID.
    pub fn all(&self) -> BTreeMap<String, QueryDrops> {
        self.drops.lock().clone()
    }
}

impl Drop for CounterGuard {
    fn drop(&mut self) {
        self.counters.drops.lock().remove(&self.query);
        self.counters.omissions.send_if_modified(|all| all.remove(&self.query).is_some());
    }
}
