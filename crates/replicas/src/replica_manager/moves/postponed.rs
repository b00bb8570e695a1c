//! Postpones moves whose destination has no space for the log.
//!
//! Retention does not apply to a future log, so one that fills its volume would block the other
//! replicas there. It is deleted, and the move starts again once the whole log fits.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_time::MonotonicTime;

use crate::partition::{FutureUsage, Partition};
use crate::replica_manager::ReplicaManager;

/// Limits the attempts if the free space does not show why a copy failed, as with a user's quota.
const RETRY_BACKOFF: Duration = Duration::from_secs(30);

/// A move that waits for space in its destination.
#[derive(Debug)]
pub(super) struct PostponedMove {
    partition: Weak<Partition>,
    destination: usize,
    retry_at: MonotonicTime,
}

impl ReplicaManager {
    /// Returns the progress of a replica's move. A postponed move appears as an empty future log,
    /// so that tools can list and cancel it.
    #[must_use]
    pub fn move_progress(&self, partition: &Partition) -> Option<FutureUsage> {
        partition.future_usage().or_else(|| {
            let directory = self.moves.postponed.lock().get(&partition.name())?.destination;
            let offset_lag = partition.log_offsets().ok()?.log_end;
            Some(FutureUsage { directory, bytes: 0, offset_lag })
        })
    }

    /// Returns true if `destination` has space for the log, and 5% more for indexes and growth.
    pub(super) fn has_space_for_copy(&self, partition: &Partition, destination: usize) -> bool {
        let bytes = partition.with_log(|log| log.size()).unwrap_or(0);
        !self.lacks_space_for(destination, bytes + bytes / 20)
    }

    /// The caller holds the state change lock, and has reported the failure.
    pub(super) fn postpone_move(&self, partition: &Arc<Partition>, destination: usize) {
        let postponed = PostponedMove {
            partition: Arc::downgrade(partition),
            destination,
            retry_at: self.environment.clock.monotonic_time().saturating_add(RETRY_BACKOFF),
        };
        self.moves.postponed.lock().insert(partition.name(), postponed);
    }

    /// Deletes a future log that has filled `destination`, and postpones its move.
    pub(super) fn on_destination_full(&self, partition: &Arc<Partition>, destination: usize) {
        let _state_change_guard = self.state_change_lock.lock();
        match partition.take_future(|known| known == destination) {
            Some((copy, _)) => {
                self.postpone_move(partition, destination);
                self.delete_log(destination, copy, self.environment.clock.now_ms());
            }
            // The move has been canceled in the meantime.
            None => self.jobs.moves.succeeded(partition.name()),
        }
    }

    /// Starts the postponed moves that fit. Their failures are cleared only when they complete.
    pub(in crate::replica_manager) fn restart_postponed_moves(&self, now_ms: i64) {
        if self.moves.postponed.lock().is_empty() {
            return;
        }
        let _state_change_guard = self.state_change_lock.lock();
        let now = self.environment.clock.monotonic_time();
        // Copies that fit only one at a time would fill the volume again together.
        let mut busy: Vec<usize> =
            self.all().iter().filter_map(|partition| partition.future_directory()).collect();
        self.moves.postponed.lock().retain(|name, postponed| {
            let destination = postponed.destination;
            let partition = postponed.partition.upgrade();
            let Some(partition) = partition.filter(|it| it.with_log(|_| ()).is_some()) else {
                return false;
            };
            let can_start = postponed.retry_at <= now
                && !busy.contains(&destination)
                && self.offline_directory_count() == 0
                && !self.states.is_cordoned(destination)
                && self.has_space_for_copy(&partition, destination);
            if !can_start {
                return true;
            }
            busy.push(destination);
            postponed.retry_at = now.saturating_add(RETRY_BACKOFF);
            self.begin_move(&partition, name, destination, now_ms).is_err()
        });
    }
}
