//! Removes the records that a mirror's source does not have, before a leader epoch begins on any
//! replica. No leader then serves offsets below those that an earlier leader has skipped to.
//!
//! The metadata update only gives the replica the role `Truncating`, in which it neither serves nor
//! fetches. The directory's background thread truncates the log in steps, and then starts the role
//! from the latest assignment. A leader counts a follower's first fetch as the end of its truncation,
//! so the mirror's phase lasts until all replicas are done, and a restart repeats the truncation.

use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_log::{Error, LogSteps};

use super::Partition;
use super::leadership::Role;
use super::state::PartitionState;
use super::steps::LogWhile;

/// A change that the log of a mirrored partition needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MirrorTruncation {
    /// Removes the records from this offset on.
    To(i64),
    /// Restarts the log at the start of the source's log.
    StartAt(i64),
}

impl PartitionState {
    /// Returns the truncation in progress.
    pub(super) fn mirror_truncation(&self) -> Option<MirrorTruncation> {
        match self.leadership.role {
            Role::Truncating(truncation) if self.log.is_some() => Some(truncation),
            _ => None,
        }
    }

    /// Enters the role `Truncating` if a new leader epoch needs that. Otherwise, a truncation from
    /// an earlier epoch continues.
    pub(super) fn begin_mirror_truncation(&mut self) {
        let (Some(mirror), Some(log)) = (&self.leadership.assignment.mirror, &self.log) else {
            return;
        };
        if let Some(truncation) = mirror.truncation(log.log_end_offset()) {
            self.leadership.role = Role::Truncating(truncation);
            self.stored.leadership_ended(NodeId::NONE, false, false);
        }
    }
}

impl Partition {
    /// Runs the truncation in progress, blocking on the disk. After a failure, the replica keeps its
    /// role until its log resumes or the node restarts.
    pub(super) fn truncate_for_mirror(self: &Arc<Self>, now_ms: i64) {
        loop {
            let Some(truncation) = self.state.lock().mirror_truncation() else { return };
            let is_due = |state: &PartitionState| state.mirror_truncation() == Some(truncation);
            let mut log = LogWhile(self, is_due);
            let outcome = match truncation {
                MirrorTruncation::To(offset) => {
                    LogSteps::new(&mut log).truncate_as_follower(offset, now_ms)
                }
                MirrorTruncation::StartAt(offset) => {
                    match LogSteps::new(&mut log).truncate_fully_and_start_at(offset, now_ms) {
                        // A leader skips before its next append, and a follower when it fetches.
                        Err(error) if error.is_disk_full() => Ok(()),
                        outcome => outcome,
                    }
                }
            };
            match outcome {
                Ok(()) => self.finish_mirror_truncation(truncation),
                // The truncation has changed, or the log has moved to another directory.
                Err(Error::Stopped { .. }) => {}
                Err(error) => return self.on_failure(&error),
            }
        }
    }

    fn finish_mirror_truncation(self: &Arc<Self>, truncation: MirrorTruncation) {
        let mut state = self.state.lock();
        if state.mirror_truncation() != Some(truncation) {
            return;
        }
        state.leadership.role = Role::Follower;
        if let Err(error) = self.start_role(state, true, false) {
            return self.on_failure(&error);
        }
        self.wake_follower_fetches(&self.state.lock());
        self.cluster.reconcile_storage_tasks();
    }
}
