//! Incremental fetch sessions (KIP-227). After one full request, each request carries only the
//! changes. Performs no I/O.

use std::collections::BTreeMap;

use ottla_client_core::TopicPartition;
use ottla_wire::{ErrorCode, Uuid};

/// Fetch parameters for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartitionFetch {
    pub(super) topic_id: Uuid,
    pub(super) offset: i64,
    pub(super) bytes_max: i32,
    pub(super) leader_epoch: i32,
    pub(super) last_fetched_epoch: i32,
}

/// A fetch session with a broker.
#[derive(Debug, Default)]
pub(super) struct FetchSession {
    id: i32,
    /// Epoch of the next request; 0 begins a new session.
    epoch: i32,
    /// Partitions that the broker fetches for this session.
    partitions: BTreeMap<TopicPartition, PartitionFetch>,
    /// The last end offset that the broker reported for each partition. The broker omits unchanged
    /// partitions, even if the consumer has since lost and regained them.
    ends: BTreeMap<TopicPartition, i64>,
}

/// A fetch request's session fields and partitions.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SessionRequest {
    pub(super) session_id: i32,
    pub(super) session_epoch: i32,
    pub(super) partitions: Vec<(TopicPartition, PartitionFetch)>,
    pub(super) forgotten: Vec<(TopicPartition, Uuid)>,
}

impl FetchSession {
    /// Builds the request that makes the session fetch exactly `requested`.
    pub(super) fn request(
        &mut self,
        requested: BTreeMap<TopicPartition, PartitionFetch>,
    ) -> SessionRequest {
        if self.epoch == 0 {
            let partitions = requested.iter().map(|(key, fetch)| (key.clone(), *fetch)).collect();
            self.partitions = requested;
            let session_id = self.id;
            let session_epoch = 0;
            return SessionRequest { session_id, session_epoch, partitions, forgotten: Vec::new() };
        }
        let before = std::mem::replace(&mut self.partitions, requested);
        let changed = self.partitions.iter().filter(|(key, fetch)| before.get(key) != Some(fetch));
        let partitions = changed.map(|(key, fetch)| (key.clone(), *fetch)).collect();
        // A topic that is deleted and recreated keeps its name but gets a new ID.
        let gone = before.iter().filter(|(key, old)| {
            self.partitions.get(key).is_none_or(|new| new.topic_id != old.topic_id)
        });
        let forgotten: Vec<_> = gone.map(|(key, old)| (key.clone(), old.topic_id)).collect();
        for (key, _) in &forgotten {
            self.ends.remove(key);
        }
        SessionRequest { session_id: self.id, session_epoch: self.epoch, partitions, forgotten }
    }

    /// Records a partition's end offset.
    pub(super) fn set_end_offset(&mut self, partition: TopicPartition, end: i64) {
        self.ends.insert(partition, end);
    }

    /// Returns the end offset of a partition in the session, if known.
    pub(super) fn end(&self, partition: &TopicPartition) -> Option<i64> {
        self.ends.get(partition).copied().filter(|_| self.partitions.contains_key(partition))
    }

    /// Returns the request that closes the session, or `None` if no session is open.
    pub(super) fn close(&self) -> Option<SessionRequest> {
        (self.id != 0).then_some(SessionRequest {
            session_id: self.id,
            session_epoch: -1,
            partitions: Vec::new(),
            forgotten: Vec::new(),
        })
    }

    /// Updates the session from a response's error code and session ID.
    pub(super) fn handle_response(&mut self, code: ErrorCode, session_id: i32) {
        match code {
            ErrorCode::None if session_id == 0 => *self = Self::default(),
            ErrorCode::None if self.epoch == 0 => {
                self.id = session_id;
                self.epoch = 1;
            }
            ErrorCode::None => self.epoch = if self.epoch == i32::MAX { 1 } else { self.epoch + 1 },
            ErrorCode::FetchSessionIdNotFound => *self = Self::default(),
            _ => self.handle_error(),
        }
    }

    /// Handles a lost request. The next request replaces the session, which the broker may still
    /// have.
    pub(super) fn handle_error(&mut self) {
        self.epoch = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetch_partitions(offsets: &[(i32, i64)]) -> BTreeMap<TopicPartition, PartitionFetch> {
        let fetch = |offset| PartitionFetch {
            topic_id: Uuid::ZERO,
            offset,
            bytes_max: 1,
            leader_epoch: 0,
            last_fetched_epoch: -1,
        };
        let entries = offsets.iter();
        entries.map(|(index, offset)| (TopicPartition::new("t", *index), fetch(*offset))).collect()
    }

    /// Returns the next request's session ID, epoch, partitions and forgotten partitions.
    fn next(session: &mut FetchSession, offsets: &[(i32, i64)]) -> (i32, i32, Vec<i32>, Vec<i32>) {
        let request = session.request(fetch_partitions(offsets));
        (
            request.session_id,
            request.session_epoch,
            request.partitions.iter().map(|(key, _)| key.partition).collect(),
            request.forgotten.iter().map(|(key, _)| key.partition).collect(),
        )
    }

    #[test]
    fn requests_carry_only_changes_until_the_session_is_lost() {
        let mut session = FetchSession::default();
        assert_eq!(next(&mut session, &[(0, 0), (1, 0)]), (0, 0, vec![0, 1], vec![]));
        session.handle_response(ErrorCode::None, 7);
        assert_eq!(next(&mut session, &[(0, 5), (1, 0)]), (7, 1, vec![0], vec![]));
        session.handle_response(ErrorCode::None, 7);
        assert_eq!(next(&mut session, &[(0, 5), (2, 0)]), (7, 2, vec![2], vec![1]));
        session.handle_error();
        assert_eq!(next(&mut session, &[(0, 5)]), (7, 0, vec![0], vec![]));
        session.handle_response(ErrorCode::FetchSessionIdNotFound, 0);
        assert_eq!(next(&mut session, &[(0, 5)]), (0, 0, vec![0], vec![]));
        session.handle_response(ErrorCode::None, 0);
        let expected = (0, 0, vec![0], vec![]);
        assert_eq!(next(&mut session, &[(0, 5)]), expected, "the broker has no room for a session");
    }
}
