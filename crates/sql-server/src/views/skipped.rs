//! Keeps the number of records that a view has skipped without counting them as failed rows.
//!
//! Each run of the view's query on a server counts in memory, and stores its count in a note of its own.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

use ottla_sql::dropped_rows::DropReason;
use parking_lot::Mutex;

use super::progress::{self, Note};
use super::{RunningView, with_retries};
use crate::server::Server;

/// The minimum time between two notes of a run.
const STORE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct SkippedRows {
    /// The name of this server's run.
    run: OnceLock<String>,
    /// The stored count of each run.
    pub stored: Mutex<BTreeMap<String, i64>>,
}

impl RunningView {
    /// Returns the count of all runs. Those of other servers are as old as the view's notes.
    pub fn skipped_rows(&self, server: &Server) -> i64 {
        let SkippedRows { run, stored } = &self.query.view.skipped;
        let stored = stored.lock();
        let others = stored.iter().filter(|(name, _)| Some(*name) != run.get());
        others.map(|(_, rows)| *rows).fold(self.skipped_here(server), i64::saturating_add)
    }

    fn skipped_here(&self, server: &Server) -> i64 {
        let query = &self.query.query;
        let is_counted_elsewhere = |reason: &DropReason| match reason {
            DropReason::Late => true,
            DropReason::Unreadable | DropReason::Failed => query.monitor.failure_topic.is_some(),
            _ => false,
        };
        let drops = server.drop_counters.for_query(&query.id);
        let skipped = drops.iter().filter(|(reason, _)| !is_counted_elsewhere(reason));
        skipped.map(|(_, counter)| counter.rows).fold(0, i64::saturating_add)
    }
}

/// Stores this run's count whenever it has changed.
pub(super) async fn store_changes(server: &Server, view: &RunningView) {
    let address = server.config.setting("application.server");
    let name = || format!("{address} {}", server.admin.cluster().now_ms());
    let run = view.query.view.skipped.run.get_or_init(name);
    let mut changes = server.drop_counters.changes.subscribe();
    let mut stored = 0;
    loop {
        let rows = view.skipped_here(server);
        if rows > stored {
            with_retries(view, || progress::store(server, view, Note::Skipped(run, rows))).await;
            stored = rows;
        }
        tokio::time::sleep(STORE_INTERVAL).await;
        changes.changed().await.expect("the server holds the sender");
    }
}
