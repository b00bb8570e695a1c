//! Runs the controller state machine while this node is the active controller.
//!
//! The state machine makes decisions based on the entire log, including uncommitted records, and
//! responds only after those records are committed. It is dropped when another controller becomes
//! active. Records that were uncommitted at that point are later replayed from the log, unless they
//! have been truncated.

use std::collections::{HashMap, VecDeque};

use bytes::{Bytes, BytesMut};
use ottla_controller::{Controller, Request, RequestBody, Response, Settings};
use ottla_ids::LeaderEpoch;
use ottla_metadata::{MetadataImage, MetadataVersion, Provenance};
use ottla_raft::{AppendPosition, LogPosition};
use ottla_state_machine::{Answer, Machine as _, NotTaken, Runner, Step, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{BeginTransactionRecord, MetadataRecord};
use ottla_world::worker::simulation;
use tokio::sync::oneshot;

use super::admission::admit;
use crate::metadata_log::log::encode_batch;
use crate::metadata_log::{LogError, Now, Publisher};

/// A commit or an iteration of the quorum thread that takes longer than this counts as a stall.
pub(crate) const STALL_MS: i64 = 500;

/// Grace period after a stall during which no broker session expires, because heartbeats or their
/// responses were delayed too.
const STALL_GRACE_MS: i64 = 1_500;

/// Upper limit on the grace period across consecutive stalls. A slow disk must not let a dead
/// broker remain a leader.
const STALL_GRACE_MAX_MS: i64 = 6_000;

/// Maximum number of responses that can wait for a commit.
const PARKED_MAX: usize = 100_000;

/// The channel that receives the response to a request.
pub(crate) type Responder = oneshot::Sender<Result<Response, ErrorCode>>;

/// The active controller for an epoch.
pub(crate) struct ActiveController {
    runner: Runner<Controller>,
    epoch: LeaderEpoch,
    /// Offset of the next batch.
    end: i64,
    responders: HashMap<Token, Responder>,
    next_token: u64,
    /// Batches that are not in the log yet.
    batches: Vec<Bytes>,
    uncommitted: VecDeque<UncommittedBatch>,
    /// End offset of the activation records.
    activated_at: Option<i64>,
    stalls: Option<Stalls>,
    /// True while the metadata log has space only for essential changes.
    pub is_short_of_space: bool,
}

/// A series of stalls in quick succession, in monotonic time.
#[derive(Clone, Copy, Debug)]
struct Stalls {
    first: MonotonicMillis,
    last: MonotonicMillis,
}

impl Stalls {
    /// Extends the series with a stall at `now`, or starts a new series.
    fn extend_or_start(series: Option<Self>, now: MonotonicMillis) -> Self {
        let series = series.filter(|series| now.millis_since(series.last) <= 2 * STALL_GRACE_MS);
        Self { first: series.map_or(now, |series| series.first), last: now }
    }

    /// Returns the time before which nothing expires.
    fn grace_until(self) -> MonotonicMillis {
        (self.last + STALL_GRACE_MS).min(self.first + STALL_GRACE_MAX_MS)
    }
}

struct UncommittedBatch {
    records: Vec<MetadataRecord>,
    provenance: Provenance,
    bytes: u64,
    /// Monotonic time of the decision.
    decided_ms: MonotonicMillis,
}

impl ActiveController {
    /// Creates a controller from the committed metadata. Only Raft control records may follow that
    /// metadata in the log.
    pub fn new(
        settings: Settings,
        image: MetadataImage,
        is_in_transaction: bool,
        position: AppendPosition,
    ) -> Self {
        let mut runner = Runner::new(Controller::from_image(settings, image), PARKED_MAX);
        if is_in_transaction {
            // The open transaction's records are in the log but not in the image. The controller
            // will abort it.
            let begin = MetadataRecord::BeginTransaction(BeginTransactionRecord::default());
            runner.replay(position.offset - 1, &begin);
        }
        runner.loaded(position.offset);
        Self {
            runner,
            epoch: position.epoch,
            end: position.offset,
            responders: HashMap::new(),
            next_token: 0,
            batches: Vec::new(),
            uncommitted: VecDeque::new(),
            activated_at: None,
            stalls: None,
            is_short_of_space: false,
        }
    }

    /// Records a stall in this thread, or a disk stall on a majority of voters.
    pub fn record_stall(&mut self, now: Now) {
        self.stalls = Some(Stalls::extend_or_start(self.stalls, now.monotonic_ms));
    }

    /// Activates the controller: writes the bootstrap records if the log is empty, and gives every
    /// broker a fresh session.
    pub fn activate(&mut self, seed: [u64; 2], now: Now) -> Result<(), LogError> {
        let (responder, _) = oneshot::channel();
        self.decide(Request::activate(seed), responder, now)?;
        self.activated_at = Some(self.end);
        Ok(())
    }

    /// Returns true if [`ActiveController::activate`] has been called.
    pub fn is_activation_started(&self) -> bool {
        self.activated_at.is_some()
    }

    /// Returns true once the activation records are committed.
    pub fn is_active(&self, committed: i64) -> bool {
        self.activated_at.is_some_and(|end| end <= committed)
    }

    /// Updates the log end offset and the committed offset, which also advance when Raft appends
    /// control records.
    pub fn advance_offsets(&mut self, position: AppendPosition, committed: i64) {
        if position.offset > self.end {
            self.runner.passed_over(position.offset);
            self.end = position.offset;
        }
        self.respond_before(committed);
    }

    /// Processes a request.
    ///
    /// # Errors
    /// The records cannot be written.
    pub fn decide(
        &mut self,
        request: Request,
        responder: Responder,
        now: Now,
    ) -> Result<(), LogError> {
        let token = Token(self.next_token);
        self.next_token += 1;
        self.runner.set_wall_clock_lead(now.wall_ms - now.monotonic_ms.0);
        let is_activation = matches!(request.body, RequestBody::Activate);
        let level = self.runner.machine().image().metadata_version().unwrap_or_default();
        let admit = |records: &[MetadataRecord]| {
            if is_activation { Ok(()) } else { admit(records, level, self.is_short_of_space) }
        };
        match self.runner.submit_if(token, request, now.monotonic_ms, admit) {
            Ok(step) => {
                self.responders.insert(token, responder);
                self.apply_step(step, now)
            }
            Err(rejection) => {
                let code = match rejection {
                    NotTaken::Busy => ErrorCode::RequestTimedOut,
                    NotTaken::TurnedAway(code) => code,
                };
                // The caller may no longer be waiting.
                let _ = responder.send(Err(code));
                Ok(())
            }
        }
    }

    /// Processes expired deadlines.
    ///
    /// # Errors
    /// See [`ActiveController::decide`].
    pub fn expire(&mut self, now: Now) -> Result<(), LogError> {
        let oldest = self.uncommitted.front();
        if oldest.is_some_and(|batch| now.monotonic_ms.millis_since(batch.decided_ms) > STALL_MS) {
            self.record_stall(now);
        }
        if self.next_deadline().is_none_or(|at| at > now.monotonic_ms) {
            return Ok(());
        }
        self.runner.set_wall_clock_lead(now.wall_ms - now.monotonic_ms.0);
        let step = self.runner.tick(now.monotonic_ms);
        self.apply_step(step, now)
    }

    /// Returns the next monotonic time at which [`ActiveController::expire`] has work to do.
    pub fn next_deadline(&self) -> Option<MonotonicMillis> {
        let next = self.runner.next_deadline().filter(|_| self.is_activation_started());
        let grace_until = self.stalls.map_or(MonotonicMillis(i64::MIN), Stalls::grace_until);
        next.map(|at| at.max(grace_until))
    }

    /// Takes the batches produced since the last call, to be appended to the log.
    pub fn take_batches(&mut self) -> Option<Bytes> {
        let batches = std::mem::take(&mut self.batches);
        match batches.as_slice() {
            [] => None,
            [only] => Some(only.clone()),
            many => {
                let mut joined = BytesMut::with_capacity(many.iter().map(Bytes::len).sum());
                many.iter().for_each(|batch| joined.extend_from_slice(batch));
                Some(joined.freeze())
            }
        }
    }

    /// Publishes the batches before offset `end` and returns their size in bytes.
    ///
    /// # Errors
    /// A record cannot be applied to the image.
    pub fn publish_before(&mut self, end: i64, publisher: &mut Publisher) -> Result<u64, LogError> {
        let mut bytes = 0;
        while let Some(batch) = self.uncommitted.pop_front_if(|batch| batch.provenance.offset < end)
        {
            let UncommittedBatch { records, provenance, .. } = &batch;
            publisher.commit(records, *provenance).map_err(|error| LogError::Apply {
                offset: provenance.offset,
                detail: error.to_string(),
            })?;
            bytes += batch.bytes;
        }
        Ok(bytes)
    }

    /// Responds to the requests whose records are committed.
    pub fn respond_before(&mut self, end: i64) {
        let responses = self.runner.committed(end);
        self.respond(responses);
    }

    /// Ends the term and fails pending requests, whose outcome this controller cannot know.
    pub fn resign(self, code: ErrorCode) {
        for responder in self.responders.into_values() {
            let _ = responder.send(Err(code));
        }
    }

    fn apply_step(&mut self, step: Step<Controller>, now: Now) -> Result<(), LogError> {
        let Step { records, replies } = step;
        if !records.is_empty() {
            if simulation::is_active()
                && let Err(violation) = self.runner.machine().check_consistency()
            {
                panic!("the controller is inconsistent: {violation}");
            }
            let level = self.runner.machine().image().metadata_version();
            let level = level.unwrap_or(MetadataVersion::LATEST);
            let position = LogPosition { epoch: self.epoch, offset: self.end };
            let version = |record: &MetadataRecord| level.record_version(record);
            let batch = encode_batch(&records, version, position, now.wall_ms)?;
            self.end += i64::try_from(records.len()).unwrap_or(i64::MAX);
            self.runner.appended(self.end);
            let provenance =
                Provenance { offset: self.end - 1, epoch: self.epoch, timestamp_ms: now.wall_ms };
            let bytes = batch.len() as u64;
            self.uncommitted.push_back(UncommittedBatch {
                records,
                provenance,
                bytes,
                decided_ms: now.monotonic_ms,
            });
            self.batches.push(batch);
        }
        self.respond(replies);
        Ok(())
    }

    fn respond(&mut self, responses: Vec<Answer<Response>>) {
        for Answer { token, response } in responses {
            if let Some(responder) = self.responders.remove(&token) {
                let _ = responder.send(Ok(response));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_ids::NodeId;
    use ottla_metadata::config::ServerConfig;
    use ottla_wire::messages::create_topics_request::CreatableTopic;
    use ottla_wire::messages::{CreateTopicsRequest, ResponseBody};
    use ottla_wire::records::BatchViews;

    use super::*;

    const NOW: Now = Now { wall_ms: 5, monotonic_ms: MonotonicMillis(7) };

    fn controller(offset: i64) -> ActiveController {
        let settings = Settings::new("cluster", NodeId(1), ServerConfig::default());
        let position = AppendPosition { epoch: LeaderEpoch(4), offset };
        ActiveController::new(settings, MetadataImage::empty(), false, position)
    }

    fn offsets(batches: &Bytes) -> Vec<(i32, i64)> {
        let header = |batch: ottla_wire::records::BatchView<'_>| {
            (batch.header().partition_leader_epoch, batch.header().base_offset)
        };
        BatchViews::new(batches).map(|batch| header(batch.expect("complete, valid data"))).collect()
    }

    #[test]
    fn publication_and_response_wait_for_the_commit() {
        let mut active = controller(1);
        active.activate([1, 2], NOW).expect("encoded");
        let first = active.take_batches().expect("the bootstrap records");
        assert_eq!(offsets(&first), [(4, 1)]);
        let end = active.end;
        // Raft appends a control record for a new voter.
        active.advance_offsets(AppendPosition { epoch: LeaderEpoch(4), offset: end + 1 }, 1);
        let (responder, mut receiver) = oneshot::channel();
        let topic = CreatableTopic { name: "t".to_owned(), ..CreatableTopic::default() };
        let request = CreateTopicsRequest { topics: vec![topic], ..Default::default() };
        active.decide(Request::call(request, 7, [3, 4]), responder, NOW).expect("encoded");
        assert_eq!(active.take_batches(), None, "there is no broker for the topic");
        let mut publisher = Publisher::new(MetadataImage::empty());
        let published =
            active.publish_before(end, &mut publisher).expect("the records apply cleanly");
        assert_eq!(published, first.len() as u64);
        assert_eq!(publisher.image().provenance.offset, end - 1);
        active.respond_before(end);
        assert!(
            active.is_active(end) && receiver.try_recv().is_err(),
            "the response depends on a later record"
        );
        active.respond_before(end + 1);
        let response =
            receiver.try_recv().expect("a response").expect("the request succeeds").into_body();
        assert!(matches!(response, Some(ResponseBody::CreateTopics(_))));
    }

    #[test]
    fn nothing_expires_while_commits_are_stalled() {
        let mut active = controller(1);
        active.activate([1, 2], NOW).expect("encoded");
        let no_op = active.next_deadline().expect("a no-op record is scheduled");
        let late = Now { monotonic_ms: no_op + 10_000, ..NOW };
        active.take_batches();
        active.expire(late).expect("encoded");
        assert_eq!(active.take_batches(), None, "the first records are not committed yet");
        let grace_until = late.monotonic_ms + STALL_GRACE_MS;
        assert_eq!(active.next_deadline(), Some(grace_until));
        // Even if every commit is slow, the grace period eventually ends.
        let mut now = late;
        while active.take_batches().is_none() {
            now.monotonic_ms += STALL_MS;
            active.expire(now).expect("encoded");
        }
        assert_eq!(now.monotonic_ms, late.monotonic_ms + STALL_GRACE_MAX_MS);
    }

    #[test]
    fn pending_requests_fail_with_not_controller() {
        let mut active = controller(1);
        let (responder, mut receiver) = oneshot::channel();
        active.decide(Request::activate([1, 2]), responder, NOW).expect("encoded");
        active.resign(ErrorCode::NotController);
        assert_eq!(receiver.try_recv(), Ok(Err(ErrorCode::NotController)));
    }
}
