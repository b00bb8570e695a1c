//! Writes snapshots for share partitions that have not had one recently. A snapshot makes the
//! partition's earlier records redundant, which allows the log to be pruned.

use ottla_state_machine::{Decision, Millis};
use ottla_time::MonotonicMillis;

use super::coordinator::{ShareCoordinator, SoftChange, SoftStateUpdate};
use super::record::{Change, Record};

/// Maximum number of snapshots per operation, so that requests are served in between.
const SNAPSHOTS_MAX: usize = 500;
/// Maximum number of state batches per operation, unless a single snapshot has more.
const STATES_MAX: usize = 10_000;

/// When to check for cold partitions next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ColdCheck {
    /// The coordinator has just been loaded.
    #[default]
    Unscheduled,
    At(MonotonicMillis),
    /// The last check hit a limit and must continue immediately.
    InProgress,
}

impl ColdCheck {
    pub(super) fn due(self) -> MonotonicMillis {
        match self {
            Self::At(at) => at,
            Self::Unscheduled | Self::InProgress => MonotonicMillis(i64::MIN),
        }
    }
}

impl ShareCoordinator {
    pub(super) fn snapshot_cold_partitions(&self, now: MonotonicMillis) -> Decision<Self> {
        let mut decision = Decision::nothing();
        if self.cold_check.due() > now {
            return decision;
        }
        let mut next = ColdCheck::At(self.config.next_cold_check(now));
        if self.cold_check != ColdCheck::Unscheduled && self.is_log_growing() {
            let wall_time = self.wall_time(now);
            let interval = Millis::from(self.config.cold_snapshot_interval_ms);
            let is_cold = |at: Millis| wall_time.saturating_sub(at) >= interval;
            let mut states = 0;
            for (key, cold) in self.partitions.iter().filter(|(_, known)| is_cold(known.written_at))
            {
                states += cold.batches.iter().len();
                let count = decision.records.len();
                if count == SNAPSHOTS_MAX || (count > 0 && states > STATES_MAX) {
                    next = ColdCheck::InProgress;
                    break;
                }
                let value = cold.to_snapshot(cold.created_at, wall_time);
                decision.records.push(Record { key: key.clone(), change: Change::Snapshot(value) });
            }
        }
        decision.touches.push(SoftStateUpdate(SoftChange::ColdCheck(next)));
        decision
    }

    /// Returns false if every partition's latest snapshot is a cold snapshot. Without this check,
    /// an idle coordinator would write snapshots forever.
    fn is_log_growing(&self) -> bool {
        self.cold_check == ColdCheck::InProgress
            || self.partitions.values().any(|known| known.created_at == known.written_at)
    }
}
