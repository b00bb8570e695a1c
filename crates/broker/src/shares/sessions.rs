//! Share sessions, which track the partitions that each share group member fetches from this broker
//! (KIP-932).
//!
//! A session lasts until its member closes it or disconnects, and is never evicted. Sessions are
//! not persisted, so members open new sessions after a broker restart.

use std::collections::HashMap;
use std::sync::Arc;

use indexmap::IndexSet;
use ottla_wire::{ErrorCode, TopicIdPartition};
use tokio::time::Instant;

/// Epoch of the request that opens a session.
pub(crate) const INITIAL_EPOCH: i32 = 0;

/// Epoch of the request that closes a session.
pub(crate) const FINAL_EPOCH: i32 = -1;

/// A group member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Member {
    pub group_id: Arc<str>,
    pub member_id: Arc<str>,
}

/// The session-related fields of a fetch request.
#[derive(Debug, Default)]
pub(crate) struct SessionRequest {
    pub epoch: i32,
    pub connection: u64,
    pub added: Vec<TopicIdPartition>,
    pub forgotten: Vec<TopicIdPartition>,
    pub has_acknowledgements: bool,
}

/// A fetch request's view of its session.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct OpenedSession {
    /// The partitions to fetch, in the order to use for this request.
    pub partitions: Vec<TopicIdPartition>,
    /// Whether this request opened the session, in which case the response lists every partition.
    pub is_new: bool,
    pub opened_at: Instant,
}

#[derive(Debug)]
struct Session {
    /// Epoch of the next request.
    epoch: i32,
    connection: u64,
    opened_at: Instant,
    /// In insertion order.
    partitions: IndexSet<TopicIdPartition>,
}

/// The sessions on this broker.
#[derive(Debug, Default)]
pub(super) struct Sessions(HashMap<Member, Session>);

impl Sessions {
    /// Returns the number of sessions and the total number of partitions in them.
    pub fn counts(&self) -> (usize, usize) {
        let partitions = self.0.values().map(|session| session.partitions.len());
        (self.0.len(), partitions.sum())
    }

    pub fn has_members(&self, group_id: &str) -> bool {
        self.0.keys().any(|member| *member.group_id == *group_id)
    }

    /// Opens a new session or advances an existing session.
    pub fn fetch(
        &mut self,
        member: &Member,
        request: SessionRequest,
        sessions_max: usize,
    ) -> Result<OpenedSession, ErrorCode> {
        match request.epoch {
            INITIAL_EPOCH => self.open(member, request, sessions_max),
            FINAL_EPOCH => self.find(member).map(|session| OpenedSession {
                partitions: Vec::new(),
                is_new: false,
                opened_at: session.opened_at,
            }),
            epoch => {
                let session = self.advance(member, epoch)?;
                let SessionRequest { added, forgotten, .. } = request;
                for partition in &forgotten {
                    session.partitions.shift_remove(partition);
                }
                session.partitions.extend(added);
                // Rotate the partitions for fairness, because the first partition can fill most of
                // the response.
                let mut partitions: Vec<TopicIdPartition> =
                    session.partitions.iter().copied().collect();
                let first = epoch.unsigned_abs() as usize % partitions.len().max(1);
                partitions.rotate_left(first);
                Ok(OpenedSession { partitions, is_new: false, opened_at: session.opened_at })
            }
        }
    }

    /// Validates and advances the session epoch for a ShareAcknowledge request.
    pub fn acknowledge(&mut self, member: &Member, epoch: i32) -> Result<(), ErrorCode> {
        match epoch {
            INITIAL_EPOCH => Err(ErrorCode::InvalidShareSessionEpoch),
            FINAL_EPOCH => self.find(member).map(|_| ()),
            epoch => self.advance(member, epoch).map(|_| ()),
        }
    }

    pub fn remove(&mut self, member: &Member) -> bool {
        self.0.remove(member).is_some()
    }

    /// Removes a closed connection's sessions. A member's newer session on another connection is
    /// unaffected.
    pub fn disconnected(&mut self, connection: u64) -> Vec<Member> {
        let ended = self.0.extract_if(|_, session| session.connection == connection);
        ended.map(|(member, _)| member).collect()
    }

    fn open(
        &mut self,
        member: &Member,
        request: SessionRequest,
        sessions_max: usize,
    ) -> Result<OpenedSession, ErrorCode> {
        if request.has_acknowledgements {
            return Err(ErrorCode::InvalidRequest);
        }
        self.0.remove(member);
        if self.0.len() >= sessions_max {
            return Err(ErrorCode::ShareSessionLimitReached);
        }
        let SessionRequest { connection, added, .. } = request;
        let opened_at = Instant::now();
        let session =
            Session { epoch: 1, connection, opened_at, partitions: added.into_iter().collect() };
        let partitions = session.partitions.iter().copied().collect();
        self.0.insert(member.clone(), session);
        Ok(OpenedSession { partitions, is_new: true, opened_at })
    }

    fn find(&mut self, member: &Member) -> Result<&mut Session, ErrorCode> {
        self.0.get_mut(member).ok_or(ErrorCode::ShareSessionNotFound)
    }

    fn advance(&mut self, member: &Member, epoch: i32) -> Result<&mut Session, ErrorCode> {
        let session = self.find(member)?;
        if session.epoch != epoch {
            return Err(ErrorCode::InvalidShareSessionEpoch);
        }
        session.epoch = epoch.checked_add(1).unwrap_or(1);
        Ok(session)
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::Uuid;

    use super::*;

    fn member(member_id: &str) -> Member {
        Member { group_id: "g".into(), member_id: member_id.into() }
    }

    fn request(epoch: i32, added: &[i32], forgotten: &[i32]) -> SessionRequest {
        let ids = |indexes: &[i32]| {
            indexes.iter().map(|index| TopicIdPartition::new(Uuid::ZERO, *index)).collect()
        };
        let added = ids(added);
        let forgotten = ids(forgotten);
        SessionRequest { epoch, connection: 1, added, forgotten, has_acknowledgements: false }
    }

    #[test]
    fn sessions_count_their_requests_and_rotate_their_partitions() {
        let mut sessions = Sessions::default();
        let member = member("a");
        let mut fetch = |epoch, added: &[i32], forgotten: &[i32]| {
            let opened = sessions.fetch(&member, request(epoch, added, forgotten), 2)?;
            Ok(opened.partitions.into_iter().map(|id| id.partition).collect::<Vec<i32>>())
        };
        assert_eq!(fetch(1, &[], &[]), Err(ErrorCode::ShareSessionNotFound));
        assert_eq!(fetch(0, &[0, 1], &[]), Ok(vec![0, 1]));
        assert_eq!(fetch(2, &[], &[]), Err(ErrorCode::InvalidShareSessionEpoch));
        assert_eq!(fetch(1, &[2], &[]), Ok(vec![1, 2, 0]));
        assert_eq!(fetch(2, &[0], &[1]), Ok(vec![0, 2]));
        assert_eq!(fetch(0, &[5], &[]), Ok(vec![5]));
        assert_eq!(sessions.acknowledge(&member, 0), Err(ErrorCode::InvalidShareSessionEpoch));
        assert_eq!(sessions.acknowledge(&member, 1), Ok(()));
        assert_eq!(sessions.acknowledge(&member, -1), Ok(()));
        assert!(sessions.remove(&member) && !sessions.has_members("g"));
    }

    #[test]
    fn a_late_disconnect_leaves_the_new_session_alone() {
        let mut sessions = Sessions::default();
        let on = |connection| SessionRequest { connection, ..request(0, &[0], &[]) };
        sessions.fetch(&member("a"), on(1), 2).expect("room for a new session");
        sessions.fetch(&member("a"), on(2), 2).expect("room for a new session");
        sessions.fetch(&member("b"), on(3), 2).expect("room for a new session");
        let full = sessions.fetch(&member("c"), on(4), 2);
        assert_eq!(full, Err(ErrorCode::ShareSessionLimitReached));
        assert_eq!(sessions.disconnected(1), []);
        assert_eq!(sessions.disconnected(2), [member("a")]);
        assert_eq!(sessions.counts(), (1, 1));
    }
}
