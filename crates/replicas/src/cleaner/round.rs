//! Selects the logs for one round of compactions.
//!
//! A round scans the partitions once and asks each other broker once, however many logs it cleans.
//! A quiet partition costs one check in memory.

use std::sync::Arc;

use ottla_log::{Clearance, DirtyStats};

use super::peers::{PeerProgress, UnknownProgress};
use super::schedule::ScanSummary;
use super::threads::Shared;
use crate::partition::Partition;

/// A log that may be compacted in this round.
#[derive(Debug)]
pub(super) struct Candidate {
    pub partition: Arc<Partition>,
    pub clearance: Clearance,
    /// The dirty ratio, or `None` if the log only has tombstones that wait for other replicas.
    dirty_ratio: Option<f64>,
    unknown: Option<UnknownProgress>,
}

impl Candidate {
    pub(super) fn new(partition: Arc<Partition>, dirty_ratio: Option<f64>) -> Self {
        Self { partition, clearance: Clearance::NONE, dirty_ratio, unknown: None }
    }

    /// Returns true if the tombstones that the last compaction had to keep can now be removed.
    pub(super) fn is_released(&self) -> bool {
        self.partition.deletion_hold().is_released_by(self.clearance)
    }
}

/// Finds the logs that are due, and queues them in the schedule.
pub(super) async fn begin_round(shared: &Shared) {
    let (mut candidates, mut summary) = scan(shared);
    obtain_clearances(shared, &mut candidates).await;
    let held = || {
        let candidates = candidates.iter();
        candidates.filter(|log| log.partition.holds_deletions() && !log.is_released())
    };
    summary.holding_deletions = held().count();
    shared.hold_job.finish_round(held().filter_map(|log| match log.unknown.as_ref()? {
        UnknownProgress::CatchingUp(_) => None,
        cause => Some((log.partition.name(), cause)),
    }));
    candidates.retain(|log| log.dirty_ratio.is_some() || log.is_released());
    let ratio = |log: &Candidate| log.dirty_ratio.unwrap_or(0.0);
    candidates.sort_by(|left, right| ratio(left).total_cmp(&ratio(right)));
    shared.schedule.set_round(candidates, summary);
}

fn scan(shared: &Shared) -> (Vec<Candidate>, ScanSummary) {
    let Shared { schedule, partitions, .. } = shared;
    let now_ms = shared.clock.now_ms();
    schedule.forget_obsolete_failures(partitions);
    let mut summary = ScanSummary { at_ms: Some(now_ms), ..ScanSummary::default() };
    let mut candidates = Vec::new();
    for partition in partitions.all() {
        if !partition.may_need_cleaning() || schedule.is_suspended(&partition, now_ms) {
            continue;
        }
        let need = schedule.dirty_stats(&partition, now_ms);
        if let Some(need) = need {
            summary.dirty_ratio_max = summary.dirty_ratio_max.max(need.ratio());
            summary.delay_ms_max = summary.delay_ms_max.max(need.delay_ms);
        }
        let dirty_ratio = need.filter(DirtyStats::is_eligible).map(|need| need.ratio());
        if dirty_ratio.is_some() || partition.holds_deletions() {
            candidates.push(Candidate::new(partition, dirty_ratio));
        }
    }
    (candidates, summary)
}

/// Determines which tombstones and markers each candidate may remove.
pub(super) async fn obtain_clearances(shared: &Shared, candidates: &mut [Candidate]) {
    let now_ms = shared.clock.now_ms();
    let (views, candidates): (Vec<_>, Vec<_>) =
        candidates.iter_mut().filter_map(|log| Some((log.partition.cleaning_view()?, log))).unzip();
    let peers = PeerProgress::collect(&shared.partitions, shared.runtime.as_ref(), &views).await;
    for (view, log) in views.iter().zip(candidates) {
        match peers.slowest(view) {
            Ok(others) => {
                let own = view.progress.offset;
                log.clearance = log.partition.deletion_hold().update(own, others, now_ms);
            }
            Err(cause) => log.unknown = Some(cause),
        }
    }
}
