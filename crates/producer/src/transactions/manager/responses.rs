//! Applies coordinator responses to the transaction state machine. Performs no I/O.

use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::{ApiError, Error, TopicPartition};
use ottla_wire::ErrorCode;

use super::{TransactionManager, producer_failed, transaction_failed};
use crate::sequences::ProducerIdentity;
use crate::transactions::call::TransactionalCall;
use crate::transactions::error_action::{self, ErrorAction};
use crate::transactions::request::{CompletedRequest, CoordinatorResponse, GroupOffsets, Request};
use crate::transactions::state::TransactionState;

/// Maximum backoff before retrying a transaction's first AddPartitionsToTxn. It is short because
/// the coordinator only needs to finish the previous transaction.
const FIRST_PARTITION_BACKOFF: Duration = Duration::from_millis(20);

impl TransactionManager {
    /// Handles the result of the in-flight request.
    pub(crate) fn handle_response(&mut self, completed: CompletedRequest) {
        let CompletedRequest { request, call, result, versions } = completed;
        self.is_in_flight = false;
        if let Some(versions) = versions
            && self.versions.is_none_or(|known| known.features_epoch <= versions.features_epoch)
        {
            self.versions = Some(versions);
        }
        if let Some(error) = self.fatal_error() {
            call.complete(Err(producer_failed(error)));
            return;
        }
        match (request, result) {
            (request, Err(error)) => self.handle_error(request, call, error),
            (_, Ok(CoordinatorResponse::ProducerId(identity))) => {
                self.handle_init_producer_id(identity, &call)
            }
            (Request::AddPartitions { .. }, Ok(CoordinatorResponse::Partitions(results))) => {
                self.handle_add_partitions(results, call);
            }
            (Request::CommitOffsets { commit }, Ok(CoordinatorResponse::Partitions(results))) => {
                self.handle_offset_commit(commit, results, call);
            }
            (
                Request::CommitOffsets { mut commit },
                Ok(CoordinatorResponse::OffsetsSkipped { skipped, others }),
            ) => {
                commit.offsets.retain(|offset| !skipped.contains(&offset.partition));
                self.handle_offset_commit(commit, others, call);
            }
            (Request::AddOffsets { commit }, Ok(_)) => {
                self.has_started = true;
                self.enqueue(Request::CommitOffsets { commit }, call, None);
            }
            (_, Ok(CoordinatorResponse::Ended(next))) => {
                if next.is_some() {
                    self.identity = next;
                    self.needs_new_epoch = false;
                }
                self.handle_end_txn(call);
            }
            (request, Ok(_)) => {
                self.handle_error(request, call, ErrorCode::UnknownServerError.into());
            }
        }
    }

    fn handle_init_producer_id(&mut self, identity: ProducerIdentity, call: &TransactionalCall) {
        tracing::debug!(
            transactional_id = %self.transactional_id,
            producer_id = identity.producer_id,
            epoch = identity.epoch,
            "producer id assigned"
        );
        self.identity = Some(identity);
        self.is_implicit = self.uses_implicit();
        self.state = TransactionState::Ready;
        self.cause = None;
        call.complete(Ok(()));
    }

    fn handle_add_partitions(
        &mut self,
        results: Vec<(TopicPartition, ErrorCode)>,
        call: Arc<TransactionalCall>,
    ) {
        let partitions: Vec<TopicPartition> = results.iter().map(|(key, _)| key.clone()).collect();
        let request = Request::AddPartitions { partitions };
        let failures = || results.iter().filter(|(_, code)| code.is_error());
        // Errors that concern the whole transaction take precedence over per-partition errors.
        let decisive = failures().find(|(_, code)| {
            error_action::classify_code(&request, *code) != ErrorAction::Abortable
                || *code == ErrorCode::TransactionAbortable
        });
        if let Some((_, code)) = decisive {
            self.handle_error(request, call, (*code).into());
            return;
        }
        let mut unauthorized: Vec<&str> = failures()
            .filter(|(_, code)| *code == ErrorCode::TopicAuthorizationFailed)
            .map(|(key, _)| &*key.topic)
            .collect();
        unauthorized.dedup();
        let error = if !unauthorized.is_empty() {
            let topics = unauthorized.join(", ");
            let message = format!("Not authorized to access topics: [{topics}]");
            ApiError { code: ErrorCode::TopicAuthorizationFailed, message: Some(message) }
        } else if let Some((_, code)) = failures().next() {
            let errors: Vec<String> =
                results.iter().map(|(key, code)| format!("{key}={code}")).collect();
            let errors = errors.join(", ");
            let message =
                format!("Could not add partitions to transaction due to errors: {{{errors}}}");
            ApiError { code: *code, message: Some(message) }
        } else {
            self.has_started = true;
            self.added_partitions.extend(results.into_iter().map(|(key, _)| key));
            call.complete(Ok(()));
            return;
        };
        self.handle_error(request, call, error.into());
    }

    fn handle_offset_commit(
        &mut self,
        mut commit: GroupOffsets,
        results: Vec<(TopicPartition, ErrorCode)>,
        call: Arc<TransactionalCall>,
    ) {
        let mut last = None;
        for (key, code) in results {
            if !code.is_error() {
                self.has_offsets = true;
                commit.offsets.retain(|offset| offset.partition != key);
                continue;
            }
            let request = Request::CommitOffsets { commit: commit.clone() };
            if error_action::classify_code(&request, code) != ErrorAction::Retry {
                self.handle_error(request, call, code.into());
                return;
            }
            last = Some(code);
        }
        if commit.offsets.is_empty() {
            call.complete(Ok(()));
            return;
        }
        let error = last.unwrap_or(ErrorCode::UnknownServerError).into();
        self.retry(Request::CommitOffsets { commit }, call, error);
    }

    pub(super) fn handle_end_txn(&mut self, call: Arc<TransactionalCall>) {
        let is_implicit = self.uses_implicit();
        // Bump the epoch when upgrading to version 2. With the old epoch, a partition from the
        // previous transaction could appear to have been added to the next.
        self.needs_new_epoch |= is_implicit && !self.is_implicit;
        self.is_implicit = is_implicit;
        self.has_started = false;
        self.has_offsets = false;
        self.partitions.clear();
        self.added_partitions.clear();
        self.new_partitions.clear();
        self.cause = None;
        let needs_new_epoch = std::mem::take(&mut self.needs_new_epoch);
        if needs_new_epoch && self.identity.is_some() {
            self.state = TransactionState::Initializing;
            let current = self.identity;
            self.enqueue(Request::InitProducerId { current }, call, None);
        } else {
            self.state = TransactionState::Ready;
            call.complete(Ok(()));
        }
    }

    fn handle_error(&mut self, request: Request, call: Arc<TransactionalCall>, error: Error) {
        tracing::debug!(
            transactional_id = %self.transactional_id, request = request.name(), %error, "refused"
        );
        let consequence = error_action::classify_error(&request, &error);
        let error = error_action::with_java_message(&request, error);
        match consequence {
            ErrorAction::Retry => return self.retry(request, call, error),
            ErrorAction::Abortable => self.fail_transaction(error.clone(), false),
            ErrorAction::AbortableWithNewEpoch => self.fail_transaction(error.clone(), true),
            ErrorAction::Fatal => {
                let name = request.name();
                if !matches!(error, Error::Closed) {
                    tracing::warn!(transactional_id = %self.transactional_id, request = name, %error, "a transactional request failed with a fatal error");
                }
                self.fail(error.clone());
            }
            ErrorAction::Uninitialized => {
                self.state = TransactionState::Uninitialized;
                call.complete(Err(error));
                return;
            }
        }
        let is_fatal = self.state == TransactionState::FatalError;
        call.complete(Err(if is_fatal {
            producer_failed(error)
        } else {
            transaction_failed(error)
        }));
    }

    fn retry(&mut self, request: Request, call: Arc<TransactionalCall>, error: Error) {
        tracing::debug!(transactional_id = %self.transactional_id, %error, "trying again");
        let is_first = matches!(request, Request::AddPartitions { .. }) && !self.has_started;
        let is_concurrent = error.code() == Some(ErrorCode::ConcurrentTransactions);
        let backoff = if is_first && is_concurrent {
            self.retry_backoff.min(FIRST_PARTITION_BACKOFF)
        } else {
            self.retry_backoff
        };
        self.last_failure = Some(error);
        self.enqueue(request, call, Some(backoff));
    }
}
