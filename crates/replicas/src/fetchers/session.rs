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
    /// The partitions to fetch.
    wanted: BTreeMap<TopicIdPartition, RequestedPartition>,
    /// The parameters that the leader has cached for the partitions that were set since the last request.
    cached: BTreeMap<TopicIdPartition, Option<RequestedPartition>>,
}

impl FetchSession {
    /// Returns true if requests are incremental.
    pub(super) fn is_established(&self) -> bool {
        self.epoch != INITIAL_EPOCH
    }

    /// Sets a partition's fetch parameters, or removes the partition. No request may be in flight.
    pub(super) fn set(&mut self, id: TopicIdPartition, requested: Option<RequestedPartition>) {
        let previous = match requested {
            Some(requested) => self.wanted.insert(id, requested),
            None => self.wanted.remove(&id),
        };
        if previous != requested && self.is_established() {
            self.cached.entry(id).or_insert(previous);
        }
    }

    /// Builds the next request.
    pub(super) fn request(&mut self) -> SessionRequest {
        let mut request = SessionRequest {
            id: self.id,
            epoch: self.epoch,
            to_send: Vec::new(),
            forgotten: Vec::new(),
        };
        let cached = std::mem::take(&mut self.cached);
        if !self.is_established() {
            request.to_send.extend(self.wanted.iter().map(|(id, wanted)| (*id, *wanted)));
            return request;
        }
        for (id, cached) in cached {
            match self.wanted.get(&id).copied() {
                wanted if wanted == cached => {}
                Some(wanted) => request.to_send.push((id, wanted)),
                None => request.forgotten.push(id),
            }
        }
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

    fn request_for(session: &mut FetchSession, ends: &[(i32, i64)]) -> SessionRequest {
        let partition = |fetch_offset| RequestedPartition {
            leader_epoch: LeaderEpoch(1),
            bytes_max: 1,
            position: FollowPosition {
                fetch_offset,
                log_start_offset: 0,
                last_fetched_epoch: LeaderEpoch(1),
            },
        };
        for index in 0..3 {
            let end = ends.iter().find(|(wanted, _)| *wanted == index);
            session
                .set(TopicIdPartition::new(Uuid::ONE, index), end.map(|(_, end)| partition(*end)));
        }
        session.request()
    }

    fn names(request: &SessionRequest) -> (Vec<i32>, Vec<i32>) {
        let forgotten = request.forgotten.iter().map(|id| id.partition);
        (request.to_send.iter().map(|(id, _)| id.partition).collect(), forgotten.collect())
    }

    #[test]
    fn later_requests_name_only_changes() {
        let mut session = FetchSession::default();
        let first = request_for(&mut session, &[(0, 5), (1, 5)]);
        assert_eq!((first.id, first.epoch, names(&first)), (0, 0, (vec![0, 1], vec![])));
        session.on_response(77);
        let second = request_for(&mut session, &[(0, 5), (1, 6), (2, 0)]);
        assert_eq!((second.id, second.epoch, names(&second)), (77, 1, (vec![1, 2], vec![])));
        session.on_response(77);
        let third = request_for(&mut session, &[(1, 6)]);
        assert_eq!((third.epoch, names(&third)), (2, (vec![], vec![0, 2])));
        session.on_failure();
        let after_reset = request_for(&mut session, &[(1, 6)]);
        assert_eq!(
            (after_reset.id, after_reset.epoch, names(&after_reset)),
            (77, 0, (vec![1], vec![]))
        );
    }

    #[test]
    fn leader_without_sessions_gets_every_partition_each_time() {
        let mut session = FetchSession::default();
        for _ in 0..2 {
            let request = request_for(&mut session, &[(0, 5)]);
            assert_eq!((request.id, request.epoch, names(&request).0), (0, 0, vec![0]));
            session.on_response(NO_SESSION);
        }
    }
}
