//! Followers that consumers may read from (KIP-392).

use std::time::Duration;

use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::Offsets;
use ottla_wire::ErrorCode;

use super::Partition;

/// An in-sync follower that has the records requested by a consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadableFollower {
    pub broker: NodeId,
    pub log_end: i64,
    /// Time since the follower was last caught up.
    pub lag: Duration,
}

impl Partition {
    /// Returns the leader's offsets and the followers that can serve a consumer at `offset`. The
    /// list is empty on a follower, and while the partition's lock is stuck.
    ///
    /// # Errors
    /// Returns `FENCED_LEADER_EPOCH`, `UNKNOWN_LEADER_EPOCH`, `NOT_LEADER_OR_FOLLOWER` or
    /// `KAFKA_STORAGE_ERROR`.
    pub fn readable_followers(
        &self,
        offset: i64,
        current_leader_epoch: Option<LeaderEpoch>,
    ) -> Result<(Offsets, Vec<ReadableFollower>), ErrorCode> {
        let Some(state) = self.state.lock_unless_stuck() else {
            return Ok((self.summary().offsets?, Vec::new()));
        };
        let log = state.readable_log(current_leader_epoch, false, self.identity.broker_id)?;
        let followers = state.leadership.followers_in_sync(self.cluster.now());
        let found = followers
            .into_iter()
            .filter(|(log_start, follower)| (*log_start..=follower.log_end).contains(&offset));
        Ok((log.offsets(), found.map(|(_, follower)| follower).collect()))
    }
}
