//! Schedules a table's commits and maintenance.

use std::time::Duration;

use tokio::time::Instant;

/// How long a previously idle table collects records before it commits.
const LINGER: Duration = Duration::from_secs(1);
/// Maintenance runs after this many commits or after this interval, whichever comes first.
const MAINTENANCE_COMMITS: u32 = 16;
const MAINTENANCE_INTERVAL: Duration = Duration::from_mins(10);
/// Interval between orphan file scans, which list all of a table's files.
const ORPHANS_INTERVAL: Duration = Duration::from_hours(24);

pub(super) struct Schedule {
    pending_since: Option<Instant>,
    committed_at: Option<Instant>,
    /// The number of commits since the last maintenance round.
    commits: u32,
    maintenance_at: Instant,
    orphans_at: Instant,
}

impl Schedule {
    pub fn new() -> Self {
        let soon = Instant::now() + MAINTENANCE_INTERVAL;
        Self {
            pending_since: None,
            committed_at: None,
            commits: 0,
            maintenance_at: soon,
            orphans_at: soon,
        }
    }

    /// Marks the table as having uncommitted records.
    pub fn mark_pending(&mut self) {
        self.pending_since.get_or_insert_with(Instant::now);
    }

    /// Returns the time until the next commit. No record waits longer than `interval`, and commits
    /// start at least `interval` apart.
    pub fn until_commit(&self, interval: Duration) -> Duration {
        let Some(since) = self.pending_since else { return Duration::MAX };
        let linger_left = interval.min(LINGER).saturating_sub(since.elapsed());
        let interval_left = self.committed_at.map(|at| interval.saturating_sub(at.elapsed()));
        linger_left.max(interval_left.unwrap_or_default())
    }

    pub fn begin_commit(&mut self) {
        self.pending_since = None;
        self.committed_at = Some(Instant::now());
        self.commits += 1;
    }

    /// Returns true if maintenance is due, and if so schedules the next round.
    pub fn begin_maintenance(&mut self) -> bool {
        let is_due = self.commits >= MAINTENANCE_COMMITS || Instant::now() >= self.maintenance_at;
        if is_due {
            self.commits = 0;
            self.maintenance_at = Instant::now() + MAINTENANCE_INTERVAL;
        }
        is_due
    }

    pub fn is_orphan_search_due(&self) -> bool {
        Instant::now() >= self.orphans_at
    }

    pub fn end_orphan_search(&mut self, has_succeeded: bool) {
        let delay = if has_succeeded { ORPHANS_INTERVAL } else { MAINTENANCE_INTERVAL };
        self.orphans_at = Instant::now() + delay;
    }
}
