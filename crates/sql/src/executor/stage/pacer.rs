//! Decides when a task of a view commits before the end of the commit interval.
//!
//! A change waits for a commit at each shuffle and at the result. A task therefore commits as soon
//! as it has processed its input. During a backfill, long transactions are cheaper, because they
//! combine more changes.

use std::sync::Arc;

use ottla_streams_core::task::batch::BatchContext;

use crate::batch::ROWS_MAX;
use crate::executor::shuffle::Demand;

/// The minimum time between two early commits.
const SPACING_MS: u64 = 40;
/// A backfill has ended when no source task in the process has had a backlog for this long.
const BACKFILL_END_MS: u64 = 200;

pub(in crate::executor) struct CommitPacer {
    demand: Arc<Demand>,
    committed_at: i64,
    has_uncommitted_input: bool,
    has_barrier: bool,
}

impl CommitPacer {
    pub fn new(demand: Arc<Demand>) -> Self {
        Self { demand, committed_at: i64::MIN, has_uncommitted_input: false, has_barrier: false }
    }

    /// Notes source records, which `backlog` more records follow.
    pub fn on_records(&mut self, backlog: Option<i64>, now: i64) {
        self.has_uncommitted_input = true;
        if backlog > Some(ROWS_MAX as i64) {
            self.demand.set_backlog(now);
        }
    }

    /// Notes a barrier, for whose commit a query may be waiting.
    pub fn on_barrier(&mut self) {
        self.has_uncommitted_input = true;
        self.has_barrier = true;
    }

    pub fn on_commit(&mut self, now: i64) {
        self.committed_at = now;
        self.has_uncommitted_input = false;
        self.has_barrier = false;
    }

    pub fn has_uncommitted_input(&self) -> bool {
        self.has_uncommitted_input
    }

    pub fn is_due(&self, context: &BatchContext<'_>) -> bool {
        let now = context.now();
        // A transaction's marker counts as a record.
        let is_drained = (0..context.input_count()).all(|input| context.backlog(input) <= Some(1));
        self.has_barrier
            || is_drained
                && now.abs_diff(self.committed_at) >= SPACING_MS
                && self.demand.ms_since_backlog(now) >= BACKFILL_END_MS
    }
}
