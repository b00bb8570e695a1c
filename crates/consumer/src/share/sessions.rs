//! Tracks the share session with each broker and decides which request to send next. Performs no
//! I/O.
//!
//! A fetch with epoch 0 opens a session, and each successful request increments the epoch, so a
//! session has at most one request in flight. A request with epoch -1 closes the session and
//! releases its records.
//!
//! If a whole request fails, the client cannot know what the broker applied, so it treats the
//! session as lost and the next fetch opens a new one. Acquired records are tagged with the session
//! that they came from. Buffered records from a lost session are discarded, and acknowledgements
//! for its records fail instead of being sent in the new session. The broker redelivers
//! unacknowledged records, so losing a session can cause duplicates but not data loss.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use ottla_client_core::{ApiError, Error, TopicPartition};
use ottla_wire::{ErrorCode, TopicIdPartition};
use tokio::time::Instant;

use super::acknowledgements::{AckTrigger, Acknowledgements, MergedAcks, RecordOrigin};
use super::acquired::{DecodedRecords, Decoder};
use super::buffer::{AcquiredPartition, Lock, RecordBuffer, Records};
use super::config::{AcquireMode, ShareConsumerConfig};
use super::record::{AcknowledgeType, ShareRecord};
use crate::fetched::PollBudget;

/// Epoch of the fetch that opens a session.
const FIRST_EPOCH: i32 = 0;
/// Epoch of the request that closes a session, which releases its records.
const FINAL_EPOCH: i32 = -1;

/// Partitions with their names.
pub(super) type Partitions = BTreeMap<TopicIdPartition, TopicPartition>;

/// A ShareFetch request, or a ShareAcknowledge request if `fetch` is `None`.
#[derive(Debug)]
pub(super) struct Request {
    pub(super) node: i32,
    pub(super) epoch: i32,
    pub(super) acknowledged: MergedAcks,
    pub(super) fetch: Option<Fetch>,
}

/// The fetch parameters of a ShareFetch request.
#[derive(Debug)]
pub(super) struct Fetch {
    /// All partitions in the session.
    pub(super) partitions: Partitions,
    pub(super) added: Vec<TopicIdPartition>,
    pub(super) forgotten: Vec<TopicIdPartition>,
    pub(super) wait_max: Duration,
}

/// A response of either kind.
#[derive(Debug, Default)]
pub(super) struct Response {
    pub(super) lock_timeout: Option<Duration>,
    pub(super) acknowledged: BTreeMap<TopicIdPartition, Result<(), ApiError>>,
    pub(super) fetched: Vec<(TopicIdPartition, TopicPartition, Result<Decoder, ApiError>)>,
}

/// Acknowledgements with their result.
pub(super) type Completed = (Acknowledgements, Result<(), Error>);

/// The sessions by broker, along with results that the consumer has not yet collected.
#[derive(Debug)]
pub(super) struct ShareSessions {
    sessions: BTreeMap<i32, ShareSession>,
    buffer: RecordBuffer,
    completed: Vec<Completed>,
    /// Failed partitions, and when their backoff ends.
    failed: BTreeMap<TopicIdPartition, Instant>,
    lock_timeout: Option<Duration>,
    /// The broker last fetched from, and the number of consecutive fetches that returned no
    /// records.
    last_node: i32,
    empty_fetches: usize,
    acquire_mode: AcquireMode,
    wait_max: Duration,
    backoff: Duration,
    unsupported: Option<Error>,
}

#[derive(Debug, Default)]
struct ShareSession {
    /// Number of sessions with this broker that have ended.
    number: u64,
    /// Epoch of the next request.
    epoch: i32,
    partitions: Partitions,
    queued: VecDeque<Acknowledgements>,
    in_flight: Option<InFlight>,
    /// End of the backoff after a failure.
    resumes_at: Option<Instant>,
    is_closing: bool,
}

#[derive(Debug)]
struct InFlight {
    acknowledgements: Vec<Acknowledgements>,
    is_fetch: bool,
}

impl ShareSessions {
    pub(super) fn new(config: &ShareConsumerConfig) -> Self {
        Self {
            sessions: BTreeMap::new(),
            buffer: RecordBuffer::default(),
            completed: Vec::new(),
            failed: BTreeMap::new(),
            lock_timeout: None,
            last_node: -1,
            empty_fetches: 0,
            acquire_mode: config.acquire_mode,
            wait_max: config.fetch_wait_max,
            backoff: config.client.retry_backoff,
            unsupported: None,
        }
    }

    /// Returns the error for a codec that this build lacks. Once it is set, the consumer must stop
    /// fetching, because each fetch would count as a delivery until the broker archived the
    /// records.
    pub(super) fn unsupported(&self) -> Option<&Error> {
        self.unsupported.as_ref()
    }

    /// Queues acknowledgements for the broker that their records came from.
    pub(super) fn queue(&mut self, acknowledgements: Acknowledgements) {
        let origin = &acknowledgements.origin;
        match self.sessions.get_mut(&origin.node) {
            Some(session) if session.number == origin.session => {
                session.queued.push_back(acknowledgements);
            }
            _ => self.complete(acknowledgements, Err(ErrorCode::ShareSessionNotFound.into())),
        }
    }

    /// Prepares the buffered records for a poll. Renews aging locks and discards records that this
    /// member no longer holds a lock on, which the broker will redeliver.
    pub(super) fn refresh_buffer(&mut self, now: Instant) {
        let sessions = &self.sessions;
        self.buffer.retain(|AcquiredPartition { origin, .. }| {
            sessions.get(&origin.node).is_some_and(|session| session.number == origin.session)
        });
        let Some(lock_timeout) = self.lock_timeout else { return };
        for AcquiredPartition { origin, records, lock } in self.buffer.take_aged(lock_timeout, now)
        {
            let renewal = Acknowledgements::for_records(
                origin,
                &records,
                AcknowledgeType::Renew,
                AckTrigger::BufferRenewal(lock),
            );
            self.queue(Acknowledgements { renewed: Some(records), ..renewal });
        }
        self.buffer.retain(|acquired| now.duration_since(acquired.lock.since) < lock_timeout);
    }

    /// Takes the next buffered records.
    pub(super) fn take_acquired(&mut self) -> Option<AcquiredPartition> {
        self.buffer.pop()
    }

    /// Decodes records from [`take_acquired`](Self::take_acquired) until the budget is spent, and
    /// returns them with any corrupt batch error. Queues acknowledgements for offsets without a
    /// record, and keeps the remainder for the next poll.
    pub(super) fn decode(
        &mut self,
        AcquiredPartition { origin, records, lock }: AcquiredPartition,
        budget: &mut PollBudget,
    ) -> (Vec<ShareRecord>, Option<Error>) {
        let mut decoder = match records {
            Records::Fetched(decoder) => decoder,
            Records::Renewed(records) => return (records, None),
        };
        let DecodedRecords { records, acks, unreadable, unsupported } = decoder.take(budget);
        if self.unsupported.is_none() {
            self.unsupported = unsupported;
        }
        if !acks.is_empty() {
            let origin = origin.clone();
            self.queue(Acknowledgements {
                origin,
                acks,
                renewed: None,
                trigger: AckTrigger::Unreadable,
            });
        }
        if !records.is_empty() {
            self.empty_fetches = 0;
        }
        if !decoder.is_finished() {
            self.buffer.push_front(AcquiredPartition {
                origin,
                records: Records::Fetched(decoder),
                lock,
            });
        }
        (records, unreadable)
    }

    /// Takes the application's completed acknowledgements.
    pub(super) fn take_completed(&mut self) -> Vec<Completed> {
        std::mem::take(&mut self.completed)
    }

    /// Returns the fetches to send when a poll has no records. `leaders` maps each broker to its
    /// assigned partitions.
    pub(super) fn fetches(
        &mut self,
        mut leaders: BTreeMap<i32, Partitions>,
        now: Instant,
    ) -> Vec<Request> {
        // Renewed records will be returned again, and a long poll must not block their next
        // renewal.
        if !self.buffer.is_empty() || self.sessions.values().any(ShareSession::is_renewing) {
            return Vec::new();
        }
        self.failed.retain(|_, resumes_at| now < *resumes_at);
        let brokers = leaders.len();
        leaders.retain(|node, partitions| {
            partitions.retain(|id, _| !self.failed.contains_key(id));
            !partitions.is_empty()
                && self.sessions.entry(*node).or_default().may_fetch(partitions, now)
        });
        let mut wait_max = self.wait_max;
        if self.acquire_mode == AcquireMode::RecordLimit && !leaders.is_empty() {
            if self.sessions.values().any(ShareSession::is_fetching) {
                return Vec::new();
            }
            let next = leaders.keys().find(|node| **node > self.last_node);
            self.last_node = *next.or(leaders.keys().next()).expect("there is a leader");
            leaders.retain(|node, _| *node == self.last_node);
            // A long poll on one broker delays records from the others, so do not wait until every
            // broker has returned an empty response.
            wait_max = if brokers > 1 && self.empty_fetches < brokers {
                Duration::ZERO
            } else {
                wait_max / u32::try_from(brokers).unwrap_or(u32::MAX)
            };
        }
        let fetches = leaders.into_iter().filter_map(|(node, partitions)| {
            Some(self.sessions.get_mut(&node)?.fetch(node, partitions, wait_max))
        });
        fetches.collect()
    }

    /// Returns the ShareAcknowledge requests to send, including requests that close a session.
    pub(super) fn acknowledgements(&mut self) -> Vec<Request> {
        self.sessions.iter_mut().filter_map(|(node, session)| session.acknowledge(*node)).collect()
    }

    /// Applies the result of the request that was sent to `node` with session epoch `epoch`.
    pub(super) fn handle_response(
        &mut self,
        node: i32,
        epoch: i32,
        outcome: Result<Response, Error>,
        now: Instant,
    ) {
        let Some(session) = self.sessions.get_mut(&node) else { return };
        let Some(InFlight { acknowledgements, is_fetch }) = session.in_flight.take() else {
            return;
        };
        let number = session.number;
        let is_closing = session.is_closing;
        let mut orphans = VecDeque::new();
        match &outcome {
            Ok(_) if epoch == FINAL_EPOCH => orphans = session.end(),
            Ok(_) => session.epoch = epoch.checked_add(1).unwrap_or(1),
            // The broker is too old for renewals, so the request was never sent and the session is
            // intact.
            Err(Error::UnsupportedVersion { .. }) if !is_fetch && epoch != FINAL_EPOCH => {}
            Err(_) => {
                session.resumes_at = Some(now + self.backoff);
                orphans = session.end();
            }
        }
        for mut sent in acknowledgements {
            let result = match &outcome {
                Ok(response) => match response.acknowledged.get(&sent.origin.id()) {
                    Some(result) => result.clone().map_err(Error::from),
                    None => Err(ErrorCode::InvalidRecordState.into()),
                },
                Err(error) => Err(error.clone()),
            };
            if !is_closing {
                self.keep_renewed(&mut sent, result.is_ok(), now);
            }
            self.complete(sent, result);
        }
        for orphan in orphans {
            self.complete(orphan, Err(ErrorCode::ShareSessionNotFound.into()));
        }
        self.empty_fetches = self.empty_fetches.saturating_add(usize::from(is_fetch));
        let Ok(response) = outcome else { return };
        self.lock_timeout = response.lock_timeout.or(self.lock_timeout);
        for (id, partition, decoder) in response.fetched {
            match decoder {
                Ok(decoder) if is_closing || decoder.is_finished() => {}
                Ok(decoder) => self.buffer.push_back(AcquiredPartition {
                    origin: RecordOrigin {
                        partition,
                        topic_id: id.topic_id,
                        node,
                        session: number,
                    },
                    records: Records::Fetched(Box::new(decoder)),
                    lock: Lock { since: now, renewed_in: None },
                }),
                Err(_) => drop(self.failed.insert(id, now + self.backoff)),
            }
        }
    }

    /// Discards the buffered records and marks all sessions to be closed once their
    /// acknowledgements are sent.
    pub(super) fn close(&mut self) {
        self.buffer.clear();
        self.sessions.values_mut().for_each(|session| session.is_closing = true);
    }

    pub(super) fn is_closing(&self) -> bool {
        self.sessions.values().any(|session| session.is_closing)
    }

    /// Returns the earliest time at which a backoff ends.
    pub(super) fn resumes_at(&self, now: Instant) -> Option<Instant> {
        let session_backoffs = self.sessions.values().filter_map(|session| session.resumes_at);
        session_backoffs.chain(self.failed.values().copied()).filter(|at| now < *at).min()
    }

    /// Returns the lock duration most recently reported by a broker.
    pub(super) fn lock_timeout(&self) -> Option<Duration> {
        self.lock_timeout
    }

    /// Puts the records from a renewal back into the buffer.
    fn keep_renewed(&mut self, sent: &mut Acknowledgements, is_renewed: bool, now: Instant) {
        let Some(records) = sent.renewed.take() else { return };
        let origin = sent.origin.clone();
        match sent.trigger {
            // If the group does not allow renewals, the records stay locked until the original lock
            // expires.
            AckTrigger::BufferRenewal(lock) => {
                let lock = if is_renewed { Lock { since: now, ..lock } } else { lock };
                self.buffer.push_back(AcquiredPartition { origin, records, lock });
            }
            _ if is_renewed => {
                let lock = Lock { since: now, renewed_in: Some(self.buffer.turn()) };
                self.buffer.push_front(AcquiredPartition { origin, records, lock });
            }
            _ => {}
        }
    }

    fn complete(&mut self, acknowledgements: Acknowledgements, result: Result<(), Error>) {
        if matches!(acknowledgements.trigger, AckTrigger::Poll | AckTrigger::Commit) {
            self.completed.push((acknowledgements, result));
        }
    }
}

impl ShareSession {
    fn is_fetching(&self) -> bool {
        self.in_flight.as_ref().is_some_and(|request| request.is_fetch)
    }

    fn is_renewing(&self) -> bool {
        let sent = self.in_flight.iter().flat_map(|request| &request.acknowledgements);
        sent.chain(&self.queued).any(|acknowledgements| acknowledgements.renewed.is_some())
    }

    /// Returns whether the next request can be a fetch of `partitions`. A fetch adds every
    /// partition that it acknowledges to the session, so acknowledgements for other partitions must
    /// be sent separately first.
    fn may_fetch(&mut self, partitions: &Partitions, now: Instant) -> bool {
        let mut merged = MergedAcks::default();
        let mut may_wait = true;
        for queued in &mut self.queued {
            let fits = partitions.contains_key(&queued.origin.id()) && merged.add(queued);
            if !fits && queued.trigger == AckTrigger::Unreadable {
                queued.trigger = AckTrigger::Unassigned;
            }
            may_wait &= fits && queued.trigger != AckTrigger::Commit;
        }
        let is_idle = self.in_flight.is_none() && !self.is_closing;
        may_wait && is_idle && self.resumes_at.is_none_or(|at| at <= now)
    }

    fn fetch(&mut self, node: i32, partitions: Partitions, wait_max: Duration) -> Request {
        let before = std::mem::replace(&mut self.partitions, partitions.clone());
        let added = partitions.keys().filter(|id| !before.contains_key(id)).copied().collect();
        let forgotten = before.into_keys().filter(|id| !partitions.contains_key(id)).collect();
        self.request(node, self.epoch, Some(Fetch { partitions, added, forgotten, wait_max }))
    }

    fn acknowledge(&mut self, node: i32) -> Option<Request> {
        if self.in_flight.is_some() {
            return None;
        }
        if self
            .queued
            .iter()
            .any(|queued| self.is_closing || queued.trigger != AckTrigger::Unreadable)
        {
            return Some(self.request(node, self.epoch, None));
        }
        self.is_closing &= self.epoch != FIRST_EPOCH;
        self.is_closing.then(|| self.request(node, FINAL_EPOCH, None))
    }

    /// Builds a request with as many of the queued acknowledgements as can be combined.
    fn request(&mut self, node: i32, epoch: i32, fetch: Option<Fetch>) -> Request {
        let mut acknowledged = MergedAcks::default();
        let renews_buffered = self.queued.front().is_some_and(Acknowledgements::renews_buffered);
        let fits = |queued: &&Acknowledgements| {
            queued.renews_buffered() == renews_buffered && acknowledged.add(queued)
        };
        let count = self.queued.iter().take_while(fits).count();
        let acknowledgements = self.queued.drain(..count).collect();
        self.in_flight = Some(InFlight { acknowledgements, is_fetch: fetch.is_some() });
        Request { node, epoch, acknowledged, fetch }
    }

    /// Ends the session and returns the acknowledgements that can no longer be sent.
    fn end(&mut self) -> VecDeque<Acknowledgements> {
        self.number += 1;
        self.epoch = FIRST_EPOCH;
        self.partitions.clear();
        std::mem::take(&mut self.queued)
    }
}

#[cfg(test)]
mod tests;
