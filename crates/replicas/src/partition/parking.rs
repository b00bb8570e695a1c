//! Decides whether a fetch session may stop reading a partition until it changes.

use std::sync::Arc;

use ottla_ids::NodeId;

use super::{Partition, PartitionRequest};
use crate::watches::{ChangeList, Version, WatchGuard};

impl Partition {
    /// Returns a value that changes whenever a fetch may have a different result.
    #[must_use]
    pub fn version(&self) -> Version {
        self.waiters.watchers().version()
    }

    /// Adds the partition to `list` at its next change.
    pub(crate) fn watch(&self, list: &Arc<ChangeList>) -> WatchGuard {
        self.waiters.watchers().watch(self.key(), list)
    }

    fn watch_if_unchanged(&self, seen: Version, list: &Arc<ChangeList>) -> Option<WatchGuard> {
        let guard = self.watch(list);
        (self.version() == seen).then_some(guard)
    }

    /// Starts a watch for a consumer that has read everything.
    pub(crate) fn park_consumer(
        &self,
        seen: Version,
        list: &Arc<ChangeList>,
    ) -> Option<WatchGuard> {
        // While the broker is cut off, the passing of time alone can make this leader stand down.
        if !self.cluster.lease.successors.load().is_empty() {
            return None;
        }
        self.watch_if_unchanged(seen, list)
    }

    /// Starts a watch for a follower that has read everything. Until the watch ends, each request in
    /// the follower's session counts as a repetition of `request`.
    ///
    /// Returns `None` if a repetition could add the follower to the ISR or advance the high
    /// watermark, or if a request from another session has replaced the follower's progress.
    pub(crate) fn park_follower(
        &self,
        replica: NodeId,
        request: &PartitionRequest,
        seen: Version,
        list: &Arc<ChangeList>,
    ) -> Option<WatchGuard> {
        let guard = self.watch_if_unchanged(seen, list)?;
        let mut state = self.state.lock_unless_stuck()?;
        let offsets = state.log().ok()?.offsets();
        if offsets.high_watermark < offsets.log_end || !state.leadership.is_in_sync(replica) {
            return None;
        }
        let (leader_state, _) = state.leadership.leader_state_mut()?;
        leader_state.park(replica, request, &guard.watch).then_some(guard)
    }
}
