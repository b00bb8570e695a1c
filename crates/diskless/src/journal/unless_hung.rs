//! The journal's access to a member's log.
use ottla_log::Log;
use ottla_tiered::LockedLog;

use crate::traits::LeaderLog;

/// A log that appears to be closed while its disk hangs.
pub(super) struct UnlessHung<'a, L>(pub &'a L);

impl<L: LeaderLog> LockedLog for UnlessHung<'_, L> {
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.0.with_log_unless_hung(work)
    }
}
