//! The state machine of a transactional producer. Performs no I/O.
//!
//! Its inputs are application calls, batch failures and coordinator responses.
//! [`next_request`](TransactionManager::next_request) returns the requests to send, one at a time.
//! Behavior and error messages follow the Java client.
//!
//! # Layout
//! This file handles calls, state transitions and requests. [`answers`] handles coordinator
//! responses.

mod answers;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::admin::OffsetAndMetadata;
use ottla_client_core::members::GroupMetadata;
use ottla_client_core::{ApiError, Error, TopicPartition};
use ottla_wire::ErrorCode;

use super::call::Call;
use super::request::{CoordinatorVersions, OffsetsOfGroup, Outgoing, Request};
use super::state::State;
use crate::sequences::Identity;

/// The first `transaction.version` at which brokers add partitions implicitly and every transaction
/// has its own epoch.
const IMPLICIT_FROM: i16 = 2;

/// Transactions of one producer.
#[derive(Debug)]
pub(crate) struct TransactionManager {
    transactional_id: Arc<str>,
    retry_pause: Duration,
    state: State,
    /// The cause of an error state.
    cause: Option<Error>,
    identity: Option<Identity>,
    versions: Option<CoordinatorVersions>,
    /// The open transaction uses `transaction.version` 2.
    is_implicit: bool,
    /// Sequences have a gap, so the next transaction needs a new epoch.
    needs_new_epoch: bool,
    /// The coordinator knows of the open transaction.
    has_begun: bool,
    /// Partitions with records of the open transaction.
    partitions: BTreeSet<TopicPartition>,
    /// The subset of `partitions` that may be written to.
    added_partitions: BTreeSet<TopicPartition>,
    /// The subset of `partitions` not yet included in an AddPartitionsToTxn request.
    new_partitions: Vec<TopicPartition>,
    queue: Vec<Queued>,
    is_in_flight: bool,
    last_call: Option<StateCall>,
    /// The error that caused the last retry.
    last_failure: Option<Error>,
}

#[derive(Debug)]
struct Queued {
    request: Request,
    call: Arc<Call>,
    /// The backoff before a retry, or `None` for the first attempt.
    pause: Option<Duration>,
}

/// A call that changes the state. If it times out, it must be retried before any other call.
#[derive(Debug)]
struct StateCall {
    operation: &'static str,
    call: Arc<Call>,
}

const INIT: &str = "initTransactions";
const COMMIT: &str = "commitTransaction";
const ABORT: &str = "abortTransaction";

impl TransactionManager {
    pub(crate) fn new(transactional_id: Arc<str>, retry_pause: Duration) -> Self {
        Self {
            transactional_id,
            retry_pause,
            state: State::Uninitialized,
            cause: None,
            identity: None,
            versions: None,
            is_implicit: false,
            needs_new_epoch: false,
            has_begun: false,
            partitions: BTreeSet::new(),
            added_partitions: BTreeSet::new(),
            new_partitions: Vec::new(),
            queue: Vec::new(),
            is_in_flight: false,
            last_call: None,
            last_failure: None,
        }
    }

    /// `init_transactions`: asks for a producer id, which fences producers with the same transactional id.
    pub(crate) fn init(&mut self) -> Result<Arc<Call>, Error> {
        self.check_state()?;
        if let Some(call) = self.repeated_call(INIT)? {
            return Ok(call);
        }
        self.become_state(State::Initializing)?;
        Ok(self.request(INIT, Request::Identify { current: None }))
    }

    /// `begin_transaction`: opens a transaction locally.
    pub(crate) fn begin(&mut self) -> Result<(), Error> {
        self.check_no_call("beginTransaction")?;
        self.check_state()?;
        self.become_state(State::InTransaction)
    }

    /// `commit_transaction`: ends the transaction once all its batches are written.
    pub(crate) fn commit(&mut self) -> Result<Arc<Call>, Error> {
        if let Some(call) = self.repeated_call(COMMIT)? {
            return Ok(call);
        }
        self.check_state()?;
        self.become_state(State::Committing)?;
        Ok(self.request(COMMIT, Request::End { committed: true }))
    }

    /// `abort_transaction`: ends the transaction once no batch is in flight.
    pub(crate) fn abort(&mut self) -> Result<Arc<Call>, Error> {
        if let Some(call) = self.repeated_call(ABORT)? {
            return Ok(call);
        }
        if self.state != State::AbortableError {
            self.check_state()?;
        }
        self.become_state(State::Aborting)?;
        self.cause = None;
        self.new_partitions.clear();
        Ok(self.request(ABORT, Request::End { committed: false }))
    }

    /// Ends the open transaction because the producer is closing. Returns `None` if no transaction
    /// is open.
    pub(crate) fn close(&mut self) -> Option<Arc<Call>> {
        if self.is_ending() {
            self.last_call.as_ref().map(|last| Arc::clone(&last.call))
        } else if self.is_open() {
            self.abort().ok()
        } else {
            None
        }
    }

    /// `send_offsets_to_transaction`: queues a transactional offset commit.
    pub(crate) fn send_offsets(
        &mut self,
        offsets: &[(TopicPartition, OffsetAndMetadata)],
        group: &GroupMetadata,
    ) -> Result<Arc<Call>, Error> {
        self.check_no_call("sendOffsetsToTransaction")?;
        self.check_state()?;
        if self.state != State::InTransaction {
            return Err(misuse(format!(
                "Cannot send offsets if a transaction is not in progress (currentState= {})",
                self.state.name()
            )));
        }
        let commit = OffsetsOfGroup { group: Arc::new(group.clone()), offsets: offsets.to_vec() };
        let request = if self.is_implicit {
            self.has_begun = true;
            Request::CommitOffsets { commit }
        } else {
            Request::AddOffsets { commit }
        };
        let call = Arc::new(Call::default());
        self.enqueue(request, Arc::clone(&call), None);
        Ok(call)
    }

    /// Fails unless a record may be sent to `partition`.
    pub(crate) fn check_send(&self, partition: &TopicPartition) -> Result<(), Error> {
        self.check_state()?;
        if let Some(open) = self.open_call() {
            return Err(must_be_repeated("send", open.operation));
        }
        if self.identity.is_none() {
            return Err(misuse(format!(
                "Cannot add partition {partition} to transaction before completing a call to initTransactions"
            )));
        }
        if self.state != State::InTransaction {
            return Err(misuse(format!(
                "Cannot add partition {partition} to transaction while in state  {}",
                self.state.name()
            )));
        }
        Ok(())
    }

    /// Adds `partition` to the transaction after a record was appended. Returns whether an
    /// AddPartitionsToTxn request is needed.
    pub(crate) fn add_partition(&mut self, partition: &TopicPartition) -> bool {
        if self.partitions.contains(partition) {
            return false;
        }
        self.partitions.insert(partition.clone());
        if self.is_implicit {
            self.has_begun = true;
            self.added_partitions.insert(partition.clone());
            return false;
        }
        self.new_partitions.push(partition.clone());
        true
    }

    /// Returns true if batches of `partition` may go to its leader.
    pub(crate) fn may_write(&self, partition: &TopicPartition) -> bool {
        self.state != State::FatalError && self.added_partitions.contains(partition)
    }

    /// Handles the permanent failure of a record or batch, after which the transaction cannot be
    /// committed.
    pub(crate) fn send_failed(&mut self, error: &Error) {
        use ErrorCode::*;
        if !self.is_open() {
            return;
        }
        match error.code() {
            Some(
                ClusterAuthorizationFailed
                | TransactionalIdAuthorizationFailed
                | ProducerFenced
                | UnsupportedVersion
                | InvalidProducerIdMapping,
            ) => self.fail(error.clone()),
            _ => self.fail_transaction(error.clone(), true),
        }
    }

    /// Handles a sequence gap that no other batch can fill. Returns whether the state changed.
    pub(crate) fn sequences_lost(&mut self) -> bool {
        let before = self.state;
        if self.needs_new_epoch || matches!(before, State::AbortableError | State::FatalError) {
            return false;
        }
        let lost = "The client hasn't received acknowledgment for some previously sent messages and can no longer \
                    retry them. It is safe to abort the transaction and continue.";
        let code = ErrorCode::OutOfOrderSequenceNumber;
        self.fail_transaction(ApiError { code, message: Some(lost.to_owned()) }.into(), true);
        self.state != before
    }

    /// Returns the producer ID and epoch to use for batches.
    pub(crate) fn identity(&self) -> Option<Identity> {
        self.identity
    }

    pub(crate) fn transactional_id(&self) -> &Arc<str> {
        &self.transactional_id
    }

    /// Returns true if brokers add partitions to the transaction themselves.
    pub(crate) fn is_implicit(&self) -> bool {
        self.is_implicit
    }

    /// Returns whether the transaction is committing or aborting, in which case batches must not
    /// linger.
    pub(crate) fn is_ending(&self) -> bool {
        matches!(self.state, State::Committing | State::Aborting)
    }

    /// Returns true from `begin_transaction` until the coordinator has ended the transaction.
    pub(crate) fn is_open(&self) -> bool {
        self.is_ending() || matches!(self.state, State::InTransaction | State::AbortableError)
    }

    /// Returns true while a request is queued or in flight.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_in_flight || !self.queue.is_empty()
    }

    /// Returns the error with which to fail unsent batches, if they must no longer be written.
    pub(crate) fn error_of_waiting_batches(&self) -> Option<Error> {
        match self.state {
            State::AbortableError => self.cause.clone(),
            State::Aborting => Some(Error::TransactionAborted),
            _ => None,
        }
    }

    /// Returns the fatal error, if any.
    pub(crate) fn fatal_error(&self) -> Option<Error> {
        if self.state == State::FatalError { self.cause.clone() } else { None }
    }

    /// Returns the error that caused the last retry.
    pub(crate) fn last_failure(&self) -> Option<Error> {
        self.last_failure.clone()
    }

    /// Takes the next request, unless one is in flight. EndTxn is held back while `has_batches` is
    /// true.
    pub(crate) fn next_request(&mut self, has_batches: bool) -> Option<Outgoing> {
        if self.is_in_flight {
            return None;
        }
        if !self.new_partitions.is_empty() {
            let partitions = std::mem::take(&mut self.new_partitions);
            self.enqueue(Request::AddPartitions { partitions }, Arc::default(), None);
        }
        loop {
            let waiting = self.queue.iter().enumerate();
            let (first, queued) = waiting.min_by_key(|(_, queued)| queued.request.priority())?;
            let is_end = matches!(queued.request, Request::End { .. });
            if is_end && has_batches {
                return None;
            }
            let Queued { request, call, pause } = self.queue.remove(first);
            if let Some(error) = self.cause_of_state() {
                // An earlier attempt may have started the transaction on the coordinator. An epoch
                // bump aborts it.
                self.needs_new_epoch |= pause.is_some() && !self.is_implicit;
                call.settle(Err(error));
            } else if is_end && !self.has_begun {
                self.transaction_ended(call);
            } else {
                self.is_in_flight = true;
                return Some(Outgoing {
                    request,
                    call,
                    pause: pause.unwrap_or_default(),
                    transactional_id: Arc::clone(&self.transactional_id),
                    identity: self.identity,
                    is_implicit: self.is_implicit,
                });
            }
        }
    }

    /// Handles an abortable error.
    fn fail_transaction(&mut self, error: Error, has_gap: bool) {
        if has_gap && !self.is_implicit {
            if self.versions.is_some_and(|versions| !versions.bumps_epochs) {
                return self.fail(error);
            }
            self.needs_new_epoch |= self.is_open();
        }
        // Keep the state if the transaction is already being aborted, or if there is no transaction
        // to abort.
        if self.state.may_become(State::AbortableError) {
            tracing::debug!(transactional_id = %self.transactional_id, %error, "the transaction has to be aborted");
            self.state = State::AbortableError;
            self.cause = Some(error);
        }
    }

    /// Enters the fatal error state, in which the producer can only be closed.
    fn fail(&mut self, error: Error) {
        if !matches!(error, Error::Closed) {
            tracing::error!(
                transactional_id = %self.transactional_id,
                "the transactional producer hit a fatal error and must be closed: {error}"
            );
        }
        self.state = State::FatalError;
        self.cause = Some(error.clone());
        for queued in self.queue.drain(..) {
            queued.call.settle(Err(producer_failed(error.clone())));
        }
        if let Some(open) = &self.last_call {
            open.call.settle(Err(producer_failed(error)));
        }
    }

    fn request(&mut self, operation: &'static str, request: Request) -> Arc<Call> {
        let call = Arc::new(Call::default());
        self.last_failure = None;
        self.last_call = Some(StateCall { operation, call: Arc::clone(&call) });
        self.enqueue(request, Arc::clone(&call), None);
        call
    }

    fn enqueue(&mut self, request: Request, call: Arc<Call>, pause: Option<Duration>) {
        self.queue.push(Queued { request, call, pause });
    }

    fn uses_implicit(&self) -> bool {
        self.versions.is_some_and(|versions| versions.transaction_version >= IMPLICIT_FROM)
    }

    /// Returns the call that timed out and has not been retried yet.
    fn open_call(&self) -> Option<&StateCall> {
        self.last_call.as_ref().filter(|last| !last.call.is_acknowledged())
    }

    fn check_no_call(&self, operation: &str) -> Result<(), Error> {
        match self.open_call() {
            Some(open) => Err(must_be_repeated(operation, open.operation)),
            None => Ok(()),
        }
    }

    /// Returns the timed-out call that `operation` retries. Fails if a different call is pending.
    fn repeated_call(&self, operation: &'static str) -> Result<Option<Arc<Call>>, Error> {
        match self.open_call() {
            Some(open) if open.operation == operation => Ok(Some(Arc::clone(&open.call))),
            Some(open) => Err(must_be_repeated(operation, open.operation)),
            None => Ok(None),
        }
    }

    fn check_state(&self) -> Result<(), Error> {
        self.state_error().map_or(Ok(()), Err)
    }

    /// Returns the error with which every call fails in an error state.
    fn state_error(&self) -> Option<Error> {
        let is_fatal = match self.state {
            State::FatalError => true,
            State::AbortableError => false,
            _ => return None,
        };
        let cause = self.cause.clone().unwrap_or(Error::Closed);
        let producer = || {
            let (id, epoch) = self.identity.map_or((-1, -1), |one| (one.producer_id, one.epoch));
            let name = &self.transactional_id;
            format!("Producer with transactionalId '{name}' and (producerId={id}, epoch={epoch})")
        };
        let detail = match cause.code() {
            Some(ErrorCode::ProducerFenced) => format!(
                "{} has been fenced by another producer with the same transactionalId",
                producer()
            ),
            Some(ErrorCode::InvalidProducerEpoch) => {
                format!("{} attempted to produce with an old epoch", producer())
            }
            _ => format!(
                "Cannot execute transactional method because we are in an error state: {cause}"
            ),
        };
        let cause = Box::new(cause);
        Some(if is_fatal {
            Error::ProducerFailed { detail, cause }
        } else {
            Error::TransactionFailed { detail, cause }
        })
    }

    /// Returns the cause of the current error state, for failing a request that will not be sent.
    fn cause_of_state(&self) -> Option<Error> {
        let cause = self.cause.clone()?;
        match self.state {
            State::AbortableError => Some(transaction_failed(cause)),
            State::FatalError => Some(producer_failed(cause)),
            _ => None,
        }
    }

    fn become_state(&mut self, next: State) -> Result<(), Error> {
        if !self.state.may_become(next) {
            return Err(misuse(format!(
                "TransactionalId {}: Invalid transition attempted from state {} to state {}",
                self.transactional_id,
                self.state.name(),
                next.name()
            )));
        }
        self.state = next;
        Ok(())
    }
}

fn misuse(detail: String) -> Error {
    Error::Misuse { detail }
}

fn must_be_repeated(operation: &str, earlier: &str) -> Error {
    misuse(format!(
        "Cannot attempt operation `{operation}` because the previous call to `{earlier}` timed out and must be retried"
    ))
}

fn transaction_failed(cause: Error) -> Error {
    Error::TransactionFailed { detail: cause.to_string(), cause: Box::new(cause) }
}

fn producer_failed(cause: Error) -> Error {
    Error::ProducerFailed { detail: cause.to_string(), cause: Box::new(cause) }
}

#[cfg(test)]
mod tests;
