//! A cleaner thread, which cleans the next log, writes the checkpoint, and backs off when there is
//! no work.

use std::time::Duration;

use ottla_log::{Error, Pace};

use super::metrics::Run;
use super::threads::Shared;
use crate::partition::CleaningGuard;
use crate::partition::Partition;

/// How often a throttled thread checks whether it should stop.
const STEP: Duration = Duration::from_millis(100);

/// Cleans logs until the thread is stopped.
pub(super) fn run(shared: &Shared, number: usize) {
    while !shared.is_superfluous(number) {
        if !clean_next(shared, &|| shared.is_superfluous(number), number) {
            rest(shared, number);
        }
    }
}

/// Waits for `log.cleaner.backoff.ms`, or until settings change.
fn rest(shared: &Shared, number: usize) {
    let mut control = shared.control.lock();
    if number < control.threads {
        let backoff = control.settings.backoff;
        let _ = shared.changed.wait_for(&mut control, backoff);
    }
}

/// Cleans one log. Returns false if no log needs cleaning.
pub(super) fn clean_next(shared: &Shared, is_stopped: &dyn Fn() -> bool, number: usize) -> bool {
    let now_ms = shared.clock.now_ms();
    let Some(partition) = shared.schedule.next(&shared.partitions, now_ms) else { return false };
    // Another thread claimed the log first, so select again.
    let Some(turn) = partition.begin_cleaning() else { return true };
    let pace = RunControl { shared, turn: &turn, is_stopped };
    clean(&pace, &partition, number, now_ms);
    true
}

fn clean(run_control: &RunControl<'_>, partition: &Partition, number: usize, now_ms: i64) {
    let RunControl { shared, turn, .. } = *run_control;
    let Some(plan) = shared.schedule.plan(partition, turn, now_ms) else { return };
    let topic = partition.topic();
    let index = partition.index();
    let begun = shared.clock.monotonic_time();
    let cleaned = match plan.run(&shared.settings().memory(), now_ms, run_control) {
        Ok(cleaned) => cleaned,
        Err(Error::Stopped { .. }) => return,
        // The partition was deleted with its files.
        Err(_) if turn.is_over() => return,
        Err(error) => {
            partition.report(&error);
            return shared.schedule.failed(partition, &error, now_ms);
        }
    };
    let stats = cleaned.stats();
    let to = cleaned.cleaned_to();
    if partition.with_log(|log| log.is_journaled()) == Some(true) {
        // Crash recovery treats gaps after the recovery point as lost records and refills them from
        // the WAL.
        shared.partitions.checkpoint_recovery_points();
    }
    match partition.with_log(|log| log.install_compaction(cleaned, now_ms)) {
        Some(Ok(true)) => {}
        Some(Ok(false)) | None => {
            tracing::debug!(%topic, partition = index, "the log was truncated during compaction, will retry");
            return;
        }
        Some(Err(error)) => {
            partition.report(&error);
            return shared.schedule.failed(partition, &error, now_ms);
        }
    }
    let took = shared.clock.monotonic_time().duration_since(begun);
    shared.metrics.ran(number, Run { took, stats });
    if to <= plan.first_dirty() {
        return shared.schedule.give_up(partition, &MapTooSmall);
    }
    shared.schedule.cleaned(&shared.partitions, partition, to);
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
    turn: &'a CleaningGuard<'a>,
    is_stopped: &'a dyn Fn() -> bool,
}

impl Pace for RunControl<'_> {
    fn spend(&self, bytes: u64) -> bool {
        let most = self.shared.settings().bytes_per_second_max;
        let now = self.shared.clock.monotonic_time();
        let mut rest = self.shared.throttle.lock().spend(bytes, most, now);
        loop {
            if (self.is_stopped)() || self.turn.is_over() {
                return false;
            }
            if rest.is_zero() {
                return true;
            }
            let step = rest.min(STEP);
            let mut control = self.shared.control.lock();
            let _ = self.shared.changed.wait_for(&mut control, step);
            rest -= step;
        }
    }
}
