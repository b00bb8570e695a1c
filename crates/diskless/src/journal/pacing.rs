//! Decides when an upload starts and when it is hedged. This module performs no I/O.
//!
//! Each hedge is repaid by the next ten uploads, whose minimum interval is a tenth longer. Over time,
//! at most one upload in ten is therefore hedged, and uploads and hedges together do not exceed one
//! write per interval.
use std::collections::VecDeque;
use std::time::Duration;

/// Number of recent uploads whose durations are kept.
const SAMPLES_MAX: usize = 256;
/// Number of uploads before the first hedge.
const SAMPLES_MIN: usize = 8;
/// The least time by which an upload must exceed the median to be hedged.
const HEDGE_MARGIN_MIN: Duration = Duration::from_millis(10);
const UPLOADS_PER_HEDGE: u32 = 10;
/// Maximum number of hedges that have not been repaid.
const HEDGE_BURST_MAX: u32 = 10;

/// The durations of recent uploads, and the budget for hedges.
#[derive(Debug, Default)]
pub(super) struct Pacing {
    durations: VecDeque<Duration>,
    median: Duration,
    p95: Duration,
    /// Number of uploads until all hedges are repaid.
    debt: u32,
}

impl Pacing {
    /// Returns the minimum time between the starts of two uploads.
    pub(super) fn interval(&self, configured: Duration) -> Duration {
        if self.debt == 0 { configured } else { configured + configured / UPLOADS_PER_HEDGE }
    }

    /// Records the start of an upload, and returns the time after which it counts as slow.
    pub(super) fn on_started(&mut self) -> Option<Duration> {
        self.debt = self.debt.saturating_sub(1);
        let margin = (self.median / 5).max(HEDGE_MARGIN_MIN);
        // The percentile keeps ordinary variation from using up the budget.
        (self.durations.len() >= SAMPLES_MIN).then(|| (self.median + margin).max(self.p95))
    }

    /// Charges a hedge to the budget. Returns false if the budget is used up.
    pub(super) fn try_hedge(&mut self) -> bool {
        let is_allowed = self.debt + UPLOADS_PER_HEDGE <= HEDGE_BURST_MAX * UPLOADS_PER_HEDGE;
        if is_allowed {
            self.debt += UPLOADS_PER_HEDGE;
        }
        is_allowed
    }

    /// Records the duration of the attempt that completed an upload.
    pub(super) fn on_completed(&mut self, duration: Duration) {
        if self.durations.len() == SAMPLES_MAX {
            self.durations.pop_front();
        }
        self.durations.push_back(duration);
        let mut durations = Vec::from(self.durations.clone());
        let last = durations.len() - 1;
        self.median = *durations.select_nth_unstable(last / 2).1;
        self.p95 = *durations.select_nth_unstable(last * 95 / 100).1;
    }
}
