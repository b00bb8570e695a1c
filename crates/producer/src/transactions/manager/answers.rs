//! Applies coordinator responses to the transaction state machine. Performs no I/O.

use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::{ApiError, Error, TopicPartition};
use ottla_wire::ErrorCode;

use super::{TransactionManager, producer_failed, transaction_failed};
use crate::sequences::Identity;
use crate::transactions::call::Call;
use crate::transactions::consequence::{self, Consequence};
use crate::transactions::request::{Answer, Answered, OffsetsOfGroup, Request};
use crate::transactions::state::State;

/// Maximum backoff before retrying a transaction's first AddPartitionsToTxn. It is short because
/// the coordinator only needs to finish the previous transaction.
const FIRST_PARTITION_PAUSE: Duration = Duration::from_millis(20);

impl TransactionManager {
    /// Handles the result of the in-flight request.
    pub(crate) fn answered(&mut self, answered: Answered) {
        let Answered { request, call, outcome, versions } = answered;
        self.is_in_flight = false;
        if let Some(versions) = versions
            && self.versions.is_none_or(|known| known.features_epoch <= versions.features_epoch)
        {
            self.versions = Some(versions);
        }
        if let Some(error) = self.fatal_error() {
            call.settle(Err(producer_failed(error)));
            return;
        }
        match (request, outcome) {
            (request, Err(error)) => self.refused(request, call, error),
            (_, Ok(Answer::Identified(identity))) => self.identified(identity, &call),
            (Request::AddPartitions { .. }, Ok(Answer::Partitions(results))) => {
                self.partitions_added(results, call);
            }
            (Request::CommitOffsets { commit }, Ok(Answer::Partitions(results))) => {
                self.offsets_committed(commit, results, call);
            }
            (Request::AddOffsets { commit }, Ok(_)) => {
                self.has_begun = true;
                self.enqueue(Request::CommitOffsets { commit }, call, None);
            }
            (_, Ok(Answer::Ended(next))) => {
                if next.is_some() {
                    self.identity = next;
                    self.needs_new_epoch = false;
                }
                self.transaction_ended(call);
            }
            (request, Ok(_)) => {
                self.refused(request, call, ErrorCode::UnknownServerError.into());
            }
        }
    }

    fn identified(&mut self, identity: Identity, call: &Call) {
        tracing::debug!(
            transactional_id = %self.transactional_id,
            producer_id = identity.producer_id,
            epoch = identity.epoch,
            "producer id assigned"
        );
        self.identity = Some(identity);
        self.is_implicit = self.uses_implicit();
        self.state = State::Ready;
        self.cause = None;
        call.settle(Ok(()));
    }

    fn partitions_added(&mut self, results: Vec<(TopicPartition, ErrorCode)>, call: Arc<Call>) {
        let partitions: Vec<TopicPartition> = results.iter().map(|(key, _)| key.clone()).collect();
        let request = Request::AddPartitions { partitions };
        let refused = || results.iter().filter(|(_, code)| code.is_error());
        // Errors that concern the whole transaction take precedence over per-partition errors.
        let decisive = refused().find(|(_, code)| {
            consequence::of_code(&request, *code) != Consequence::Abortable
                || *code == ErrorCode::TransactionAbortable
        });
        if let Some((_, code)) = decisive {
            self.refused(request, call, (*code).into());
            return;
        }
        let mut unauthorized: Vec<&str> = refused()
            .filter(|(_, code)| *code == ErrorCode::TopicAuthorizationFailed)
            .map(|(key, _)| &*key.topic)
            .collect();
        unauthorized.dedup();
        let error = if !unauthorized.is_empty() {
            let topics = unauthorized.join(", ");
            let message = format!("Not authorized to access topics: [{topics}]");
            ApiError { code: ErrorCode::TopicAuthorizationFailed, message: Some(message) }
        } else if let Some((_, code)) = refused().next() {
            let errors: Vec<String> =
                results.iter().map(|(key, code)| format!("{key}={code}")).collect();
            let errors = errors.join(", ");
            let message =
                format!("Could not add partitions to transaction due to errors: {{{errors}}}");
            ApiError { code: *code, message: Some(message) }
        } else {
            self.has_begun = true;
            self.added_partitions.extend(results.into_iter().map(|(key, _)| key));
            call.settle(Ok(()));
            return;
        };
        self.refused(request, call, error.into());
    }

    fn offsets_committed(
        &mut self,
        mut commit: OffsetsOfGroup,
        results: Vec<(TopicPartition, ErrorCode)>,
        call: Arc<Call>,
    ) {
        let mut last = None;
        for (key, code) in results {
            if !code.is_error() {
                commit.offsets.retain(|(other, _)| *other != key);
                continue;
            }
            let request = Request::CommitOffsets { commit: commit.clone() };
            if consequence::of_code(&request, code) != Consequence::Retry {
                self.refused(request, call, code.into());
                return;
            }
            last = Some(code);
        }
        if commit.offsets.is_empty() {
            call.settle(Ok(()));
            return;
        }
        let error = last.unwrap_or(ErrorCode::UnknownServerError).into();
        self.retry(Request::CommitOffsets { commit }, call, error);
    }

    pub(super) fn transaction_ended(&mut self, call: Arc<Call>) {
        let is_implicit = self.uses_implicit();
        // Bump the epoch when upgrading to version 2. With the old epoch, a partition from the
        // previous transaction could appear to have been added to the next.
        self.needs_new_epoch |= is_implicit && !self.is_implicit;
        self.is_implicit = is_implicit;
        self.has_begun = false;
        self.partitions.clear();
        self.added_partitions.clear();
        self.new_partitions.clear();
        self.cause = None;
        let needs_new_epoch = std::mem::take(&mut self.needs_new_epoch);
        if needs_new_epoch && self.identity.is_some() {
            self.state = State::Initializing;
            let current = self.identity;
            self.enqueue(Request::Identify { current }, call, None);
        } else {
            self.state = State::Ready;
            call.settle(Ok(()));
        }
    }

    fn refused(&mut self, request: Request, call: Arc<Call>, error: Error) {
        tracing::debug!(
            transactional_id = %self.transactional_id, request = request.name(), %error, "refused"
        );
        let consequence = consequence::of_error(&request, &error);
        let error = consequence::explained(&request, error);
        match consequence {
            Consequence::Retry => return self.retry(request, call, error),
            Consequence::Abortable => self.fail_transaction(error.clone(), false),
            Consequence::AbortableWithNewEpoch => self.fail_transaction(error.clone(), true),
            Consequence::Fatal => {
                let name = request.name();
                if !matches!(error, Error::Closed) {
                    tracing::warn!(transactional_id = %self.transactional_id, request = name, %error, "a transactional request failed with a fatal error");
                }
                self.fail(error.clone());
            }
            Consequence::Uninitialized => {
                self.state = State::Uninitialized;
                call.settle(Err(error));
                return;
            }
        }
        let is_fatal = self.state == State::FatalError;
        call.settle(Err(if is_fatal { producer_failed(error) } else { transaction_failed(error) }));
    }

    fn retry(&mut self, request: Request, call: Arc<Call>, error: Error) {
        tracing::debug!(transactional_id = %self.transactional_id, %error, "trying again");
        let is_first = matches!(request, Request::AddPartitions { .. }) && !self.has_begun;
        let is_concurrent = error.code() == Some(ErrorCode::ConcurrentTransactions);
        let pause = if is_first && is_concurrent {
            self.retry_pause.min(FIRST_PARTITION_PAUSE)
        } else {
            self.retry_pause
        };
        self.last_failure = Some(error);
        self.enqueue(request, call, Some(pause));
    }
}
