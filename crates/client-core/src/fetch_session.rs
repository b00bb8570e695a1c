//! Incremental fetch sessions (KIP-227). After one full request, each request carries only the
//! changes. Performs no I/O.

use std::collections::BTreeMap;

use ottla_wire::messages::fetch_request::ForgottenTopic;
use ottla_wire::{ErrorCode, Uuid};

use crate::TopicPartition;

/// Fetch parameters for a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionFetch {
    /// The topic's ID, or zero if it is not known.
    pub topic_id: Uuid,
    /// The offset of the first record to return.
    pub offset: i64,
    /// The size limit for this partition.
    pub bytes_max: i32,
    /// The leader's current epoch, or -1.
    pub leader_epoch: i32,
    /// The leader epoch of the last fetched record, or -1.
    pub last_fetched_epoch: i32,
}

/// A fetch session with a broker.
#[derive(Debug, Default)]
pub struct FetchSession {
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
pub struct SessionRequest {
    /// The session's ID, or 0.
    pub session_id: i32,
    /// 0 begins a session, and -1 closes it.
    pub session_epoch: i32,
    /// The partitions that are new or have changed.
    pub partitions: Vec<(TopicPartition, PartitionFetch)>,
    /// The partitions to remove from the session, with their topic IDs.
    pub forgotten: Vec<(TopicPartition, Uuid)>,
}

impl SessionRequest {
    /// Returns the partitions to remove, in the form of a Fetch request.
    pub fn forgotten_topics(&self) -> Vec<ForgottenTopic> {
        let mut forgotten: BTreeMap<(&str, Uuid), Vec<i32>> = BTreeMap::new();
        for (key, id) in &self.forgotten {
            forgotten.entry((&key.topic, *id)).or_default().push(key.partition);
        }
        let topics = forgotten.into_iter().map(|((topic, topic_id), partitions)| ForgottenTopic {
            topic: topic.to_owned(),
            topic_id,
            partitions,
            ..ForgottenTopic::default()
        });
        topics.collect()
    }
}

impl FetchSession {
    /// Builds the request that makes the session fetch exactly `requested`.
    pub fn request(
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
    pub fn set_end_offset(&mut self, partition: TopicPartition, end: i64) {
        self.ends.insert(partition, end);
    }

    /// Returns the end offset of a partition in the session, if known.
    pub fn end(&self, partition: &TopicPartition) -> Option<i64> {
        self.ends.get(partition).copied().filter(|_| self.partitions.contains_key(partition))
    }

    /// Returns the request that closes the session, or `None` if no session is open.
    pub fn close(&self) -> Option<SessionRequest> {
        (self.id != 0).then_some(SessionRequest {
            session_id: self.id,
            session_epoch: -1,
            partitions: Vec::new(),
            forgotten: Vec::new(),
        })
    }

    /// Updates the session from a response's error code and session ID.
    pub fn handle_response(&mut self, code: ErrorCode, session_id: i32) {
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
    pub fn handle_error(&mut self) {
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
