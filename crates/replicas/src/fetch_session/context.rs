//! Handles a fetch request in the context of its session. This module performs no I/O.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;
use parking_lot::Mutex;

use super::cache::FetchSessions;
use super::session::{PartitionKey, Session, SessionResponse, TopicKey};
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
    /// A hash of everything outside a partition that decides the result of reading it, such as the
    /// isolation level and the ACLs. When it changes, every partition is read again.
    pub scope: u64,
    pub received_at: MonotonicTime,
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
        scope: u64,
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
pub struct FetchContext {
    kind: RequestKind,
    /// The partitions, in serving order.
    pub to_read: Vec<PartitionToRead>,
}

impl FetchContext {
    /// Takes the partitions to read. For a full request they are cloned, because `close` still
    /// needs them.
    #[must_use]
    pub fn take_partitions_to_read(&mut self) -> Vec<PartitionToRead> {
        match self.kind {
            RequestKind::Full { .. } => self.to_read.clone(),
            RequestKind::Sessionless | RequestKind::Incremental { .. } => {
                std::mem::take(&mut self.to_read)
            }
        }
    }

    /// Returns true if the session has partitions that are read only after they change.
    #[must_use]
    pub fn has_parked(&self) -> bool {
        matches!(&self.kind, RequestKind::Incremental { session, .. } if session.lock().has_parked())
    }

    /// Waits until parked partitions change, and returns them to be read. Returns `None` if a later
    /// request has taken over the session.
    pub async fn changed(&self) -> Option<Vec<PartitionToRead>> {
        let RequestKind::Incremental { expected_epoch, session, .. } = &self.kind else {
            return std::future::pending().await;
        };
        let changes = Arc::clone(&session.lock().changes);
        changes.changed().await;
        let mut session = session.lock();
        (session.epoch == *expected_epoch).then(|| session.take_changed())
    }

    /// Finishes a request whose records are withheld, and returns the session ID for the response.
    /// An existing session is left unchanged, and no new session is created.
    ///
    /// # Errors
    /// The same as for [`FetchSessions::close`].
    pub fn finish_throttled(self) -> Result<i32, (ErrorCode, i32)> {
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
    ) -> Result<FetchContext, ErrorCode> {
        let SessionRequest { session_id, epoch, uses_topic_ids, is_from_follower, .. } = request;
        if epoch == INITIAL_EPOCH || epoch == FINAL_EPOCH {
            if session_id != NO_SESSION {
                self.slots.lock().remove(session_id);
            }
            let kind = if epoch == FINAL_EPOCH {
                RequestKind::Sessionless
            } else {
                RequestKind::Full { uses_topic_ids, is_from_follower, scope: request.scope }
            };
            return Ok(FetchContext { kind, to_read: deduplicate(request.partitions, resolve) });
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
        for (key, partition_request) in &request.partitions {
            locked.set(key, resolve(&key.topic).as_ref(), partition_request.clone());
        }
        for key in &request.forgotten {
            locked.forget(key);
        }
        if locked.is_empty() {
            drop(locked);
            slots.remove(session_id);
            let to_read = deduplicate(request.partitions, resolve);
            return Ok(FetchContext { kind: RequestKind::Sessionless, to_read });
        }
        slots.touch(session_id, locked.len(), now_ms);
        drop(slots);
        let expected_epoch = next_epoch(epoch);
        locked.epoch = expected_epoch;
        locked.set_scope(request.scope);
        let to_read = locked.list_active(resolve);
        // This request counts as a fetch of the partitions that are still parked.
        locked.changes.renew(request.received_at);
        drop(locked);
        Ok(FetchContext {
            kind: RequestKind::Incremental { id: session_id, expected_epoch, session },
            to_read,
        })
    }

    /// Finishes a request by removing unchanged partitions from `responses`. Returns the session ID
    /// for the response.
    ///
    /// # Errors
    /// Returns `INVALID_FETCH_SESSION_EPOCH` and the session ID if another request has used the
    /// session in the meantime.
    pub fn close(
        &self,
        context: FetchContext,
        responses: &mut Vec<(PartitionKey, impl SessionResponse)>,
        now_ms: i64,
        random: impl FnMut() -> u64,
    ) -> Result<i32, (ErrorCode, i32)> {
        match context.kind {
            RequestKind::Sessionless => Ok(NO_SESSION),
            RequestKind::Full { uses_topic_ids, is_from_follower, scope } => {
                let mut session = Session::new(uses_topic_ids);
                session.set_scope(scope);
                let mut to_read: HashMap<_, _> = context
                    .to_read
                    .into_iter()
                    .map(|to_read| (to_read.key.clone(), to_read))
                    .collect();
                for (key, response) in responses.iter() {
                    if let Some(PartitionToRead { topic, request, .. }) = to_read.remove(key) {
                        session.set(key, topic.as_ref(), request);
                        if let Some(state) = response.reported_state() {
                            session.remember(key, &state);
                        }
                        session.park_if_idle(key, response);
                    }
                }
                Ok(self.insert(session, is_from_follower, now_ms, random))
            }
            RequestKind::Incremental { id, expected_epoch, session } => {
                let mut session = session.lock();
                if session.epoch != expected_epoch {
                    return Err((ErrorCode::InvalidFetchSessionEpoch, id));
                }
                responses.retain(|(key, response)| {
                    let state = response.reported_state();
                    let must_include = state.is_some_and(|state| session.update(key, &state));
                    session.park_if_idle(key, response);
                    must_include
                });
                Ok(id)
            }
        }
    }
}

/// Lists the partitions of a full or sessionless request. If a partition appears more than once,
/// its last entry wins.
fn deduplicate(
    partitions: Vec<(PartitionKey, PartitionRequest)>,
    resolve: impl Fn(&TopicKey) -> Option<Arc<str>>,
) -> Vec<PartitionToRead> {
    let mut positions: HashMap<PartitionKey, usize> = HashMap::with_capacity(partitions.len());
    let mut to_read: Vec<PartitionToRead> = Vec::with_capacity(partitions.len());
    for (key, request) in partitions {
        match positions.get(&key) {
            Some(&index) => to_read[index].request = request,
            None => {
                positions.insert(key.clone(), to_read.len());
                to_read.push(PartitionToRead { topic: resolve(&key.topic), key, request });
            }
        }
    }
    to_read
}
