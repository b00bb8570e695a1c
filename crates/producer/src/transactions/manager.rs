//! The state machine of a transactional producer. Performs no I/O.
//!
//! Its inputs are application calls, batch failures and coordinator responses.
//! [`next_request`](TransactionManager::next_request) returns the requests to send, one at a time.
//! Behavior and error messages follow the Java client.
//!
//! This file handles calls, state transitions and requests. [`responses`] handles coordinator
//! responses.

mod responses;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::admin::TopicOffset;
use ottla_client_core::members::GroupMetadata;
use ottla_client_core::{ApiError, Error, TopicPartition};
use ottla_wire::ErrorCode;

use super::call::TransactionalCall;
use super::request::{CoordinatorVersions, GroupOffsets, OutgoingRequest, Request};
use super::state::TransactionState;
use crate::sequences::ProducerIdentity;

/// The first `transaction.version` at which brokers add partitions implicitly and every transaction
/// has its own epoch.
const IMPLICIT_MIN_VERSION: i16 = 2;

/// A producer's transaction state.
#[derive(Debug)]
pub(crate) struct TransactionManager {
    transactional_id: Arc<str>,
    retry_backoff: Duration,
    state: TransactionState,
    /// The cause of an error state.
    cause: Option<Error>,
    identity: Option<ProducerIdentity>,
    versions: Option<CoordinatorVersions>,
    /// The open transaction uses `transaction.version` 2.
    is_implicit: bool,
    /// Sequences have a gap, so the next transaction needs a new epoch.
    needs_new_epoch: bool,
    /// The coordinator knows about the open transaction.
    has_started: bool,
    /// A group coordinator has accepted an offset in the open transaction.
    has_offsets: bool,
    /// Partitions with records in the open transaction.
    partitions: BTreeSet<TopicPartition>,
    /// The subset of `partitions` that may be written to.
    added_partitions: BTreeSet<TopicPartition>,
    /// The subset of `partitions` not yet included in an AddPartitionsToTxn request.
    new_partitions: Vec<TopicPartition>,
    queue: Vec<QueuedRequest>,
    is_in_flight: bool,
    last_call: Option<StateCall>,
    /// The error that caused the last retry.
    last_failure: Option<Error>,
}

#[derive(Debug)]
struct QueuedRequest {
    request: Request,
    call: Arc<TransactionalCall>,
    /// The backoff before a retry, or `None` for the first attempt.
    backoff: Option<Duration>,
}

/// A call that changes the state. If it times out, it must be retried before any other call.
#[derive(Debug)]
struct StateCall {
    operation: &'static str,
    call: Arc<TransactionalCall>,
}

const INIT: &str = "initTransactions";
const COMMIT: &str = "commitTransaction";
const ABORT: &str = "abortTransaction";

impl TransactionManager {
    pub(crate) fn new(transactional_id: Arc<str>, retry_backoff: Duration) -> Self {
        Self {
            transactional_id,
            retry_backoff,
            state: TransactionState::Uninitialized,
            cause: None,
            identity: None,
            versions: None,
            is_implicit: false,
            needs_new_epoch: false,
            has_started: false,
            has_offsets: false,
            partitions: BTreeSet::new(),
            added_partitions: BTreeSet::new(),
            new_partitions: Vec::new(),
            queue: Vec::new(),
            is_in_flight: false,
            last_call: None,
            last_failure: None,
        }
    }

    /// `init_transactions`: requests a producer ID, which fences other producers with the same
    /// transactional ID.
    pub(crate) fn init(&mut self) -> Result<Arc<TransactionalCall>, Error> {
        self.check_state()?;
        if let Some(call) = self.retried_call(INIT)? {
            return Ok(call);
        }
        self.transition_to(TransactionState::Initializing)?;
        Ok(self.request(INIT, Request::InitProducerId { current: None }))
    }

    /// `begin_transaction`: opens a transaction locally.
    pub(crate) fn begin(&mut self) -> Result<(), Error> {
        self.check_no_call("beginTransaction")?;
        self.check_state()?;
        self.transition_to(TransactionState::InTransaction)
    }

    /// `commit_transaction`: ends the transaction once all its batches are written.
    pub(crate) fn commit(&mut self) -> Result<Arc<TransactionalCall>, Error> {
        if let Some(call) = self.retried_call(COMMIT)? {
            return Ok(call);
        }
        self.check_state()?;
        self.transition_to(TransactionState::Committing)?;
        Ok(self.request(COMMIT, Request::End { committed: true }))
    }

    /// `abort_transaction`: ends the transaction once no batch is in flight.
    pub(crate) fn abort(&mut self) -> Result<Arc<TransactionalCall>, Error> {
        if let Some(call) = self.retried_call(ABORT)? {
            return Ok(call);
        }
        if self.state != TransactionState::AbortableError {
            self.check_state()?;
        }
        self.transition_to(TransactionState::Aborting)?;
        self.cause = None;
        self.new_partitions.clear();
        Ok(self.request(ABORT, Request::End { committed: false }))
    }

    /// Ends the open transaction because the producer is closing. Returns `None` if no transaction
    /// is open.
    pub(crate) fn close(&mut self) -> Option<Arc<TransactionalCall>> {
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
        offsets: &[TopicOffset],
        group: &GroupMetadata,
    ) -> Result<Arc<TransactionalCall>, Error> {
        self.check_no_call("sendOffsetsToTransaction")?;
        self.check_state()?;
        if self.state != TransactionState::InTransaction {
            return Err(misuse(format!(
                "Cannot send offsets if a transaction is not in progress (currentState= {})",
                self.state.name()
            )));
        }
        let commit = GroupOffsets { group: Arc::new(group.clone()), offsets: offsets.to_vec() };
        let request = if self.is_implicit {
            self.has_started = true;
            Request::CommitOffsets { commit }
        } else {
            Request::AddOffsets { commit }
        };
        let call = Arc::new(TransactionalCall::default());
        self.enqueue(request, Arc::clone(&call), None);
        Ok(call)
    }

    /// Fails unless a record may be sent to `partition`.
    pub(crate) fn check_send(&self, partition: &TopicPartition) -> Result<(), Error> {
        self.check_state()?;
        if let Some(open) = self.pending_call() {
            return Err(pending_call_error("send", open.operation));
        }
        if self.identity.is_none() {
            return Err(misuse(format!(
                "Cannot add partition {partition} to transaction before completing a call to initTransactions"
            )));
        }
        if self.state != TransactionState::InTransaction {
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
            self.has_started = true;
            self.added_partitions.insert(partition.clone());
            return false;
        }
        self.new_partitions.push(partition.clone());
        true
    }

    /// Returns true if batches for `partition` may be sent to its leader.
    pub(crate) fn may_write(&self, partition: &TopicPartition) -> bool {
        self.state != TransactionState::FatalError && self.added_partitions.contains(partition)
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
        if self.needs_new_epoch
            || matches!(before, TransactionState::AbortableError | TransactionState::FatalError)
        {
            return false;
        }
        let lost = "The client hasn't received acknowledgment for some previously sent messages and can no longer \
                    retry them. It is safe to abort the transaction and continue.";
        let code = ErrorCode::OutOfOrderSequenceNumber;
        self.fail_transaction(ApiError { code, message: Some(lost.to_owned()) }.into(), true);
        self.state != before
    }

    /// Returns the producer ID and epoch to use for batches.
    pub(crate) fn identity(&self) -> Option<ProducerIdentity> {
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
        matches!(self.state, TransactionState::Committing | TransactionState::Aborting)
    }

    /// Returns true from `begin_transaction` until the coordinator has ended the transaction.
    pub(crate) fn is_open(&self) -> bool {
        self.is_ending()
            || matches!(
                self.state,
                TransactionState::InTransaction | TransactionState::AbortableError
            )
    }

    /// Returns true while a request is queued or in flight.
    pub(crate) fn is_busy(&self) -> bool {
        self.is_in_flight || !self.queue.is_empty()
    }

    /// Returns the error with which to fail unsent batches, if they must no longer be written.
    pub(crate) fn unsent_batch_error(&self) -> Option<Error> {
        match self.state {
            TransactionState::AbortableError => self.cause.clone(),
            TransactionState::Aborting => Some(Error::TransactionAborted),
            _ => None,
        }
    }

    /// Returns the fatal error, if any.
    pub(crate) fn fatal_error(&self) -> Option<Error> {
        if self.state == TransactionState::FatalError { self.cause.clone() } else { None }
    }

    /// Returns the error that caused the last retry.
    pub(crate) fn last_failure(&self) -> Option<Error> {
        self.last_failure.clone()
    }

    /// Takes the next request, unless one is in flight. EndTxn is held back while `has_batches` is
    /// true.
    pub(crate) fn next_request(&mut self, has_batches: bool) -> Option<OutgoingRequest> {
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
            let QueuedRequest { mut request, call, backoff } = self.queue.remove(first);
            if let Some(error) = self.error_cause() {
                // An earlier attempt may have started the transaction on the coordinator. An epoch
                // bump aborts it.
                self.needs_new_epoch |= backoff.is_some() && !self.is_implicit;
                call.complete(Err(error));
            } else if is_end && !self.has_started {
                self.handle_end_txn(call);
            } else {
                // If all offsets were skipped and there are no records, the transaction may not
                // exist on the coordinator, which then accepts only an abort.
                if is_end && self.is_implicit && !self.has_offsets && self.partitions.is_empty() {
                    request = Request::End { committed: false };
                }
                self.is_in_flight = true;
                return Some(OutgoingRequest {
                    request,
                    call,
                    backoff: backoff.unwrap_or_default(),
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
        if self.state.can_transition_to(TransactionState::AbortableError) {
            tracing::debug!(transactional_id = %self.transactional_id, %error, "the transaction has to be aborted");
            self.state = TransactionState::AbortableError;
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
        self.state = TransactionState::FatalError;
        self.cause = Some(error.clone());
        for queued in self.queue.drain(..) {
            queued.call.complete(Err(producer_failed(error.clone())));
        }
        if let Some(open) = &self.last_call {
            open.call.complete(Err(producer_failed(error)));
        }
    }

    fn request(&mut self, operation: &'static str, request: Request) -> Arc<TransactionalCall> {
        let call = Arc::new(TransactionalCall::default());
        self.last_failure = None;
        self.last_call = Some(StateCall { operation, call: Arc::clone(&call) });
        self.enqueue(request, Arc::clone(&call), None);
        call
    }

    fn enqueue(
        &mut self,
        request: Request,
        call: Arc<TransactionalCall>,
        backoff: Option<Duration>,
    ) {
        self.queue.push(QueuedRequest { request, call, backoff });
    }

    fn uses_implicit(&self) -> bool {
        self.versions.is_some_and(|versions| versions.transaction_version >= IMPLICIT_MIN_VERSION)
    }

    /// Returns the call that timed out and has not been retried yet.
    fn pending_call(&self) -> Option<&StateCall> {
        self.last_call.as_ref().filter(|last| !last.call.is_acknowledged())
    }

    fn check_no_call(&self, operation: &str) -> Result<(), Error> {
        match self.pending_call() {
            Some(open) => Err(pending_call_error(operation, open.operation)),
            None => Ok(()),
        }
    }

    /// Returns the timed-out call that `operation` retries. Fails if a different call is pending.
    fn retried_call(
        &self,
        operation: &'static str,
    ) -> Result<Option<Arc<TransactionalCall>>, Error> {
        match self.pending_call() {
            Some(open) if open.operation == operation => Ok(Some(Arc::clone(&open.call))),
            Some(open) => Err(pending_call_error(operation, open.operation)),
            None => Ok(None),
        }
    }

    fn check_state(&self) -> Result<(), Error> {
        self.state_error().map_or(Ok(()), Err)
    }

    /// Returns the error with which every call fails in an error state.
    fn state_error(&self) -> Option<Error> {
        let is_fatal = match self.state {
            TransactionState::FatalError => true,
            TransactionState::AbortableError => false,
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
    fn error_cause(&self) -> Option<Error> {
        let cause = self.cause.clone()?;
        match self.state {
            TransactionState::AbortableError => Some(transaction_failed(cause)),
            TransactionState::FatalError => Some(producer_failed(cause)),
            _ => None,
        }
    }

    fn transition_to(&mut self, next: TransactionState) -> Result<(), Error> {
        if !self.state.can_transition_to(next) {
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

fn pending_call_error(operation: &str, earlier: &str) -> Error {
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
