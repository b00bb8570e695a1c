//! A cleaner thread, which cleans the next log and backs off when there is no work.

use std::time::Duration;

use ottla_log::{Compaction, Error, IoThrottle, Log};
use ottla_world::worker::{timeout, yield_point};

use super::metrics::CleanerRun;
use super::round::{Candidate, begin_round, obtain_clearances};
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
    let mut next = shared.schedule.next();
    if next.is_none() {
        let changed = shared.changed.notified();
        tokio::select! {
            biased;
            () = begin_round(shared) => next = shared.schedule.next(),
            // A thread that has to stop must not wait for other brokers.
            () = changed => return true,
        }
    }
    let Some(candidate) = next else { return false };
    // Another thread claimed the log first, so select again.
    let Some(cleaning_guard) = candidate.partition.begin_cleaning() else { return true };
    let plan =
        if candidate.is_released() { Log::plan_repeated_compaction } else { Log::plan_compaction };
    let run_control = RunControl { shared, cleaning_guard: &cleaning_guard, is_stopped };
    clean(&run_control, &candidate, plan, number).await;
    true
}

/// Cleans every compacted log once, regardless of its dirty ratio.
pub(super) async fn clean_all(shared: &Shared) {
    let partitions = shared.partitions.all().into_iter();
    let compacted = partitions.filter(|partition| partition.settings().log.cleanup_policy.compact);
    let mut candidates: Vec<_> =
        compacted.map(|partition| Candidate::new(partition, None)).collect();
    obtain_clearances(shared, &mut candidates).await;
    for candidate in &candidates {
        let Some(cleaning_guard) = candidate.partition.wait_to_begin_cleaning().await else {
            continue;
        };
        let run_control =
            RunControl { shared, cleaning_guard: &cleaning_guard, is_stopped: &|| false };
        clean(&run_control, candidate, Log::plan_full_compaction, 0).await;
    }
}

/// Plans and runs a compaction, and then any retention that had to wait for it.
async fn clean(
    run_control: &RunControl<'_>,
    candidate: &Candidate,
    plan: fn(&mut Log, i64) -> Result<Option<Compaction>, Error>,
    number: usize,
) {
    let shared = run_control.shared;
    let partition = &candidate.partition;
    let now_ms = shared.clock.now_ms();
    partition.read_back_producers();
    match partition.with_recovered_log(|log| plan(log, now_ms)) {
        Some(Ok(Some(mut plan))) => {
            plan.restrict_to(candidate.clearance);
            compact(run_control, partition, plan, number, now_ms).await;
            shared.partitions.run_deferred_retention(partition, shared.clock.now_ms());
        }
        Some(Err(error)) => shared.schedule.on_failure(partition, &error, now_ms),
        // The segments with the held tombstones are gone.
        Some(Ok(None)) | None if candidate.is_released() => {
            partition.deletion_hold().held_to = None
        }
        Some(Ok(None)) | None => {}
    }
}

async fn compact(
    run_control: &RunControl<'_>,
    partition: &Partition,
    plan: Compaction,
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
    let dirty = plan.dirty_range();
    let memory = shared.settings().memory();
    let stats =
        match plan.run_throttled(&mut partition.log_lock(), &memory, now_ms, run_control).await {
            Ok(stats) => stats,
            // The partition was deleted along with its files.
            Err(_) if cleaning_guard.is_cancelled() => return,
            Err(Error::Stopped { .. }) if (run_control.is_stopped)() => return,
            Err(Error::Stopped { .. }) => return shared.schedule.on_discarded(partition),
            Err(error) => return shared.schedule.on_failure(partition, &error, now_ms),
        };
    partition.deletion_hold().held_to = stats.held_to;
    let took = shared.clock.monotonic_time().duration_since(started_at);
    shared.metrics.record_run(number, CleanerRun { took, stats });
    if !dirty.is_empty() && stats.cleaned_to <= dirty.start {
        return shared.schedule.mark_uncleanable(partition, &MapTooSmall);
    }
    shared.schedule.on_cleaned(partition);
    tracing::info!(
        %topic, partition = index, cleaned_to = stats.cleaned_to, deletions_held_to = stats.held_to, ?took,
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
            if delay.is_zero() || self.shared.settings().bytes_per_second_max > limit {
                return true;
            }
            let step = delay.min(STOP_CHECK_INTERVAL);
            timeout(step, self.shared.changed.notified()).await;
            delay -= step;
        }
    }
}
