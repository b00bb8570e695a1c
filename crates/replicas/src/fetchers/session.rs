//! The follower's side of an incremental fetch session (KIP-227). This module performs no I/O.
//!
//! The first request lists every partition. Later requests list only the partitions whose position
//! has changed.

use std::collections::BTreeMap;

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;

use crate::fetch_session::{INITIAL_EPOCH, NO_SESSION, next_epoch};
use crate::partition::FollowPosition;

/// A partition's fetch parameters in a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RequestedPartition {
    pub leader_epoch: LeaderEpoch,
    pub position: FollowPosition,
    pub bytes_max: i32,
}

/// The request fields determined by the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SessionRequest {
    pub id: i32,
    pub epoch: i32,
    pub to_send: Vec<(TopicIdPartition, RequestedPartition)>,
    /// Partitions to remove from the session.
    pub forgotten: Vec<TopicIdPartition>,
}

/// The state of a fetch session with a leader, which may not be established yet.
#[derive(Debug, Default)]
pub(super) struct FetchSession {
    id: i32,
    epoch: i32,
    /// The partitions as cached by the leader.
    sent: BTreeMap<TopicIdPartition, RequestedPartition>,
}

impl FetchSession {
    /// Returns true if requests are incremental.
    pub(super) fn is_established(&self) -> bool {
        self.epoch != INITIAL_EPOCH
    }

    /// Builds the next request for the given partitions.
    pub(super) fn request(
        &mut self,
        requested: BTreeMap<TopicIdPartition, RequestedPartition>,
    ) -> SessionRequest {
        let is_new = !self.is_established();
        let has_changed = |(id, partition): &(&TopicIdPartition, &RequestedPartition)| {
            is_new || self.sent.get(*id) != Some(*partition)
        };
        let to_send = requested.iter().filter(has_changed).map(|(id, partition)| (*id, *partition));
        let forgotten = self.sent.keys().filter(|id| !is_new && !requested.contains_key(*id));
        let request = SessionRequest {
            id: self.id,
            epoch: self.epoch,
            to_send: to_send.collect(),
            forgotten: forgotten.copied().collect(),
        };
        self.sent = requested;
        request
    }

    /// Records the session ID from a successful response. A leader whose cache is full returns no
    /// session.
    pub(super) fn on_response(&mut self, id: i32) {
        self.epoch = match id {
            NO_SESSION => INITIAL_EPOCH,
            _ => next_epoch(self.epoch),
        };
        self.id = id;
    }

    /// Resets the session after an error. The next request closes the old session if the leader
    /// still has it.
    pub(super) fn on_failure(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::Uuid;

    use super::*;

    fn partitions(ends: &[(i32, i64)]) -> BTreeMap<TopicIdPartition, RequestedPartition> {
        let partition = |fetch_offset| RequestedPartition {
            leader_epoch: LeaderEpoch(1),
            bytes_max: 1,
            position: FollowPosition {
                fetch_offset,
                log_start_offset: 0,
                last_fetched_epoch: LeaderEpoch(1),
            },
        };
        ends.iter()
            .map(|(index, end)| (TopicIdPartition::new(Uuid::ONE, *index), partition(*end)))
            .collect()
    }

    fn names(request: &SessionRequest) -> (Vec<i32>, Vec<i32>) {
        let forgotten = request.forgotten.iter().map(|id| id.partition);
        (request.to_send.iter().map(|(id, _)| id.partition).collect(), forgotten.collect())
    }

    #[test]
    fn later_requests_name_only_changes() {
        let mut session = FetchSession::default();
        let first = session.request(partitions(&[(0, 5), (1, 5)]));
        assert_eq!((first.id, first.epoch, names(&first)), (0, 0, (vec![0, 1], vec![])));
        session.on_response(77);
        let second = session.request(partitions(&[(0, 5), (1, 6), (2, 0)]));
        assert_eq!((second.id, second.epoch, names(&second)), (77, 1, (vec![1, 2], vec![])));
        session.on_response(77);
        let third = session.request(partitions(&[(1, 6)]));
        assert_eq!((third.epoch, names(&third)), (2, (vec![], vec![0, 2])));
        session.on_failure();
        let after_reset = session.request(partitions(&[(1, 6)]));
        assert_eq!(
            (after_reset.id, after_reset.epoch, names(&after_reset)),
            (77, 0, (vec![1], vec![]))
        );
    }

    #[test]
    fn leader_without_sessions_gets_every_partition_each_time() {
        let mut session = FetchSession::default();
        for _ in 0..2 {
            let request = session.request(partitions(&[(0, 5)]));
            assert_eq!((request.id, request.epoch, names(&request).0), (0, 0, vec![0]));
            session.on_response(NO_SESSION);
        }
    }
}
