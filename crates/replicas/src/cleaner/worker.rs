//! A cleaner thread, which cleans the next log and backs off when there is no work.

use std::time::Duration;

use ottla_log::{Compaction, Error, IoThrottle};
use ottla_world::worker::{timeout, yield_point};

use super::metrics::CleanerRun;
use super::threads::Shared;
use crate::partition::CleaningGuard;
use crate::partition::Partition;

/// How often a throttled thread checks whether it should stop.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// Keeps an idle thread from spinning if `log.cleaner.backoff.ms` is zero.
const BACKOFF_MIN: Duration = Duration::from_millis(1);

/// Cleans logs until the thread is stopped.
pub(super) async fn run(shared: &Shared, number: usize) {
    while !shared.should_exit(number) {
        if !clean_next(shared, &|| shared.should_exit(number), number).await {
            back_off(shared, number).await;
        }
    }
}

/// Waits for `log.cleaner.backoff.ms`, or until settings change.
async fn back_off(shared: &Shared, number: usize) {
    let changed = shared.changed.notified();
    if !shared.should_exit(number) {
        timeout(shared.settings().backoff.max(BACKOFF_MIN), changed).await;
    }
}

/// Cleans one log. Returns false if no log needs cleaning.
pub(super) async fn clean_next(
    shared: &Shared,
    is_stopped: &(dyn Fn() -> bool + Sync),
    number: usize,
) -> bool {
    let now_ms = shared.clock.now_ms();
    let Some(partition) = shared.schedule.next(&shared.partitions, now_ms) else { return false };
    // Another thread claimed the log first, so select again.
    let Some(cleaning_guard) = partition.begin_cleaning() else { return true };
    if let Some(plan) = shared.schedule.plan(&partition, &cleaning_guard, now_ms) {
        let run_control = RunControl { shared, cleaning_guard: &cleaning_guard, is_stopped };
        clean(&run_control, &partition, plan, number, now_ms).await;
    }
    true
}

/// Cleans every compacted log once, regardless of its dirty ratio.
pub(super) async fn clean_all(shared: &Shared) {
    for partition in shared.partitions.all() {
        let Some(cleaning_guard) = partition.wait_to_begin_cleaning().await else { continue };
        let now_ms = shared.clock.now_ms();
        match partition.with_recovered_log(|log| log.plan_full_compaction(now_ms)) {
            Some(Ok(Some(plan))) => {
                let run_control =
                    RunControl { shared, cleaning_guard: &cleaning_guard, is_stopped: &|| false };
                clean(&run_control, &partition, plan, 0, now_ms).await;
            }
            Some(Err(error)) => shared.schedule.on_failure(&partition, &error, now_ms),
            Some(Ok(None)) | None => {}
        }
    }
}

/// Runs a compaction, and then any retention that had to wait for it.
async fn clean(
    run_control: &RunControl<'_>,
    partition: &Partition,
    plan: Compaction,
    number: usize,
    now_ms: i64,
) {
    compact(run_control, partition, &plan, number, now_ms).await;
    drop(plan);
    let shared = run_control.shared;
    shared.partitions.run_deferred_retention(partition, shared.clock.now_ms());
}

async fn compact(
    run_control: &RunControl<'_>,
    partition: &Partition,
    plan: &Compaction,
    number: usize,
    now_ms: i64,
) {
    let RunControl { shared, cleaning_guard, .. } = *run_control;
    let topic = partition.topic();
    let index = partition.index();
    let started_at = shared.clock.monotonic_time();
    // Crash recovery can mistake a gap after the checkpointed recovery point for lost records. It
    // would then truncate the log there, or refill the gap from the WAL.
    if !shared.partitions.checkpoint_recovery_points_in(partition.directory()) {
        let reason = "the recovery point could not be checkpointed";
        return shared.schedule.defer(partition, &reason, now_ms);
    }
    yield_point().await;
    let cleaned = match plan.run_throttled(&shared.settings().memory(), now_ms, run_control).await {
        Ok(cleaned) => cleaned,
        Err(Error::Stopped { .. }) if plan.is_revoked() => {
            return shared.schedule.on_discarded(partition);
        }
        Err(Error::Stopped { .. }) => return,
        // The partition was deleted along with its files.
        Err(_) if cleaning_guard.is_cancelled() => return,
        Err(error) => return shared.schedule.on_failure(partition, &error, now_ms),
    };
    let stats = cleaned.stats();
    let to = cleaned.cleaned_to();
    yield_point().await;
    match partition.with_log(|log| log.install_compaction(cleaned, now_ms)) {
        Some(Ok(true)) => {}
        Some(Ok(false)) => return shared.schedule.on_discarded(partition),
        None => return,
        Some(Err(error)) => return shared.schedule.on_failure(partition, &error, now_ms),
    }
    let took = shared.clock.monotonic_time().duration_since(started_at);
    shared.metrics.record_run(number, CleanerRun { took, stats });
    if to <= plan.first_dirty() {
        return shared.schedule.mark_uncleanable(partition, &MapTooSmall);
    }
    shared.schedule.on_cleaned(partition);
    tracing::info!(
        %topic, partition = index, cleaned_to = to, ?took,
        bytes_before = stats.bytes_read, bytes_after = stats.bytes_written, "cleaned"
    );
}

/// The offset map is too small for the keys of a single batch.
#[derive(Debug, thiserror::Error)]
#[error(
    "the keys of one batch do not fit into the cleaner's memory; increase \
     log.cleaner.dedupe.buffer.size or decrease log.cleaner.threads"
)]
struct MapTooSmall;

/// Throttles a compaction, and aborts it when its thread or partition is stopped.
struct RunControl<'a> {
    shared: &'a Shared,
    cleaning_guard: &'a CleaningGuard<'a>,
    is_stopped: &'a (dyn Fn() -> bool + Sync),
}

impl IoThrottle for RunControl<'_> {
    async fn acquire(&self, bytes: u64) -> bool {
        let limit = self.shared.settings().bytes_per_second_max;
        let now = self.shared.clock.monotonic_time();
        let mut delay = self.shared.throttle.lock().record_bytes(bytes, limit, now);
        loop {
            if (self.is_stopped)() || self.cleaning_guard.is_cancelled() {
                return false;
            }
            if delay.is_zero() {
                return true;
            }
            let step = delay.min(STOP_CHECK_INTERVAL);
            timeout(step, self.shared.changed.notified()).await;
            delay -= step;
        }
    }
}
