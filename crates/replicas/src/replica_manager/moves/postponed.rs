//! Postpones moves whose destination has no space for the log.
//!
//! Retention does not apply to a future log, so one that fills its volume would block the other
//! replicas there. It is deleted, and the move starts again once the whole log fits.

use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_time::MonotonicTime;

use crate::partition::{CopyError, FutureUsage, Partition};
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

    /// Returns true if `destination` has space for the log, besides the copies in progress.
    pub(super) fn has_space_for_copy(&self, partition: &Partition, destination: usize) -> bool {
        self.fits_beside(&self.moves.copying.lock(), partition, destination)
    }

    /// Counts the rest of a copy against its destination until [`ReplicaManager::release_space`].
    pub(super) fn claim_space(&self, partition: &Arc<Partition>) -> Result<(), CopyError> {
        let mut copying = self.moves.copying.lock();
        if let Some(directory) = partition.future_directory()
            && !self.fits_beside(&copying, partition, directory)
        {
            return Err(CopyError::NoSpace { directory });
        }
        copying.push(Arc::clone(partition));
        Ok(())
    }

    pub(super) fn release_space(&self, partition: &Arc<Partition>) {
        self.moves.copying.lock().retain(|other| !Arc::ptr_eq(other, partition));
    }

    /// Allows 5% for indexes and growth.
    fn fits_beside(
        &self,
        copying: &[Arc<Partition>],
        partition: &Partition,
        destination: usize,
    ) -> bool {
        let others = copying.iter().filter(|other| other.future_directory() == Some(destination));
        let bytes: u64 = others.map(Arc::as_ref).chain([partition]).map(bytes_to_copy).sum();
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

    /// Postpones a move that has failed for lack of space, and deletes its future log.
    pub(super) fn postpone_if_full(&self, partition: &Arc<Partition>, failure: &CopyError) {
        let _state_change_guard = self.state_change_lock.lock();
        match *failure {
            CopyError::NoSpace { directory } => {
                let Some((copy, _)) = partition.take_future(|known| known == directory) else {
                    // The move has been canceled in the meantime.
                    return self.jobs.moves.succeeded(partition.name());
                };
                self.postpone_move(partition, directory);
                self.delete_log(directory, copy, self.environment.clock.now_ms());
            }
            CopyError::NoSpaceToPromote { directory } if partition.future_directory().is_none() => {
                self.postpone_move(partition, directory);
            }
            _ => {}
        }
    }

    /// Starts the postponed moves that fit. Their failures are cleared only when they complete.
    pub fn restart_postponed_moves(&self, now_ms: i64) {
        if self.moves.postponed.lock().is_empty() {
            return;
        }
        let _state_change_guard = self.state_change_lock.lock();
        let now = self.environment.clock.monotonic_time();
        self.moves.postponed.lock().retain(|name, postponed| {
            let destination = postponed.destination;
            let partition = postponed.partition.upgrade();
            let Some(partition) = partition.filter(|it| it.with_log(|_| ()).is_some()) else {
                return false;
            };
            let can_start = postponed.retry_at <= now
                && self.offline_directory_count() == 0
                && !self.states.is_cordoned(destination)
                && self.has_space_for_copy(&partition, destination);
            if !can_start {
                return true;
            }
            self.jobs.moves.failed(name, "the move has waited for space, and is being retried");
            postponed.retry_at = now.saturating_add(RETRY_BACKOFF);
            self.begin_move(&partition, name, destination, now_ms).is_err()
        });
    }
}

fn bytes_to_copy(partition: &Partition) -> u64 {
    let copied = partition.future_usage().map_or(0, |copy| copy.bytes);
    partition.with_log(|log| log.size()).unwrap_or(0).saturating_sub(copied)
}
