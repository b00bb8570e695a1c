//! Handles one fetch request in the context of its session. This module performs no I/O.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_wire::ErrorCode;
use parking_lot::Mutex;

use super::cache::FetchSessions;
use super::session::{PartitionKey, ReportedState, Session, TopicKey};
use super::{FINAL_EPOCH, INITIAL_EPOCH, NO_SESSION, next_epoch};
use crate::partition::PartitionRequest;

/// The session fields and partitions of a fetch request.
#[derive(Debug)]
pub struct SessionRequest {
    pub session_id: i32,
    pub epoch: i32,
    /// True if topics are identified by ID (version 13 and later).
    pub uses_topic_ids: bool,
    pub is_from_follower: bool,
    pub partitions: Vec<(PartitionKey, PartitionRequest)>,
    pub forgotten: Vec<PartitionKey>,
}

/// A partition to read. The topic name is set if the topic exists or existed earlier in the
/// session.
#[derive(Clone, Debug)]
pub struct PartitionToRead {
    pub key: PartitionKey,
    pub topic: Option<Arc<str>>,
    pub request: PartitionRequest,
}

#[derive(Debug)]
enum RequestKind {
    /// No session, and none requested.
    Sessionless,
    /// A new session, created once the response is known.
    Full {
        uses_topic_ids: bool,
        is_from_follower: bool,
    },
    Incremental {
        id: i32,
        expected_epoch: i32,
        session: Arc<Mutex<Session>>,
    },
}

/// A request in progress: the partitions to read, and the session state needed to filter the
/// response.
#[derive(Debug)]
pub struct Opened {
    kind: RequestKind,
    /// The partitions in the order in which they are served.
    pub asked: Vec<PartitionToRead>,
}

impl Opened {
    /// Takes the partitions to read. For a full request they are cloned, because `close` still
    /// needs them.
    #[must_use]
    pub fn take_partitions_to_read(&mut self) -> Vec<PartitionToRead> {
        match self.kind {
            RequestKind::Full { .. } => self.asked.clone(),
            RequestKind::Sessionless | RequestKind::Incremental { .. } => {
                std::mem::take(&mut self.asked)
            }
        }
    }
}

impl Opened {
    /// Finishes a request whose records are withheld, and returns the session ID for the response.
    /// An existing session is left unchanged, and no new session is created.
    ///
    /// # Errors
    /// The same as for [`FetchSessions::close`].
    pub fn hold_back(self) -> Result<i32, (ErrorCode, i32)> {
        match self.kind {
            RequestKind::Sessionless | RequestKind::Full { .. } => Ok(NO_SESSION),
            RequestKind::Incremental { id, expected_epoch, session } => {
                if session.lock().epoch == expected_epoch {
                    Ok(id)
                } else {
                    Err((ErrorCode::InvalidFetchSessionEpoch, id))
                }
            }
        }
    }
}

impl FetchSessions {
    /// Applies a request to its session and determines the partitions to read.
    ///
    /// # Errors
    /// Returns `FETCH_SESSION_ID_NOT_FOUND`, `INVALID_FETCH_SESSION_EPOCH` or
    /// `FETCH_SESSION_TOPIC_ID_ERROR`.
    pub fn open(
        &self,
        request: SessionRequest,
        now_ms: i64,
        resolve: impl Fn(&TopicKey) -> Option<Arc<str>>,
    ) -> Result<Opened, ErrorCode> {
        let SessionRequest { session_id, epoch, uses_topic_ids, is_from_follower, .. } = request;
        if epoch == INITIAL_EPOCH || epoch == FINAL_EPOCH {
            if session_id != NO_SESSION {
                self.slots.lock().remove(session_id);
            }
            let kind = if epoch == FINAL_EPOCH {
                RequestKind::Sessionless
            } else {
                RequestKind::Full { uses_topic_ids, is_from_follower }
            };
            return Ok(Opened { kind, asked: listed(request.partitions, resolve) });
        }
        let mut slots = self.slots.lock();
        let session = slots.get(session_id).ok_or(ErrorCode::FetchSessionIdNotFound)?;
        let mut locked = session.lock();
        if locked.epoch != epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if locked.uses_topic_ids != uses_topic_ids {
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        for (key, wanted) in &request.partitions {
            locked.set(key, resolve(&key.topic).as_ref(), wanted.clone());
        }
        for key in &request.forgotten {
            locked.forget(key);
        }
        if locked.is_empty() {
            drop(locked);
            slots.remove(session_id);
            let asked = listed(request.partitions, resolve);
            return Ok(Opened { kind: RequestKind::Sessionless, asked });
        }
        slots.touch(session_id, locked.len(), now_ms);
        drop(slots);
        let expected_epoch = next_epoch(epoch);
        locked.epoch = expected_epoch;
        let mut asked = Vec::with_capacity(locked.len());
        locked.visit(resolve, |key, topic, request| {
            let key = key.clone();
            let topic = topic.cloned();
            let request = request.clone();
            asked.push(PartitionToRead { key, topic, request });
        });
        drop(locked);
        Ok(Opened {
            kind: RequestKind::Incremental { id: session_id, expected_epoch, session },
            asked,
        })
    }

    /// Finishes a request by removing unchanged partitions from `responses`. Returns the session ID
    /// for the response.
    ///
    /// # Errors
    /// Returns `INVALID_FETCH_SESSION_EPOCH` and the session ID if another request has used the
    /// session in the meantime.
    pub fn close<Answer>(
        &self,
        opened: Opened,
        responses: &mut Vec<(PartitionKey, Answer)>,
        state_of: impl Fn(&Answer) -> ReportedState,
        now_ms: i64,
        random: impl FnMut() -> u64,
    ) -> Result<i32, (ErrorCode, i32)> {
        match opened.kind {
            RequestKind::Sessionless => Ok(NO_SESSION),
            RequestKind::Full { uses_topic_ids, is_from_follower } => {
                let mut session = Session::new(uses_topic_ids);
                let mut asked: HashMap<_, _> =
                    opened.asked.into_iter().map(|asked| (asked.key.clone(), asked)).collect();
                for (key, answer) in responses.iter() {
                    if let Some(PartitionToRead { topic, request, .. }) = asked.remove(key) {
                        session.set(key, topic.as_ref(), request);
                        session.remember(key, &state_of(answer));
                    }
                }
                Ok(self.insert(session, is_from_follower, now_ms, random))
            }
            RequestKind::Incremental { id, expected_epoch, session } => {
                let mut session = session.lock();
                if session.epoch != expected_epoch {
                    return Err((ErrorCode::InvalidFetchSessionEpoch, id));
                }
                responses.retain(|(key, answer)| session.update(key, &state_of(answer)));
                Ok(id)
            }
        }
    }
}

/// Lists the partitions of a full or sessionless request. If a partition appears more than once,
/// its last entry wins.
fn listed(
    partitions: Vec<(PartitionKey, PartitionRequest)>,
    resolve: impl Fn(&TopicKey) -> Option<Arc<str>>,
) -> Vec<PartitionToRead> {
    let mut places: HashMap<PartitionKey, usize> = HashMap::with_capacity(partitions.len());
    let mut asked: Vec<PartitionToRead> = Vec::with_capacity(partitions.len());
    for (key, request) in partitions {
        match places.get(&key) {
            Some(&index) => asked[index].request = request,
            None => {
                places.insert(key.clone(), asked.len());
                asked.push(PartitionToRead { topic: resolve(&key.topic), key, request });
            }
        }
    }
    asked
}
