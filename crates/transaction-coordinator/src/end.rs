//! EndTxn, which commits or aborts a transaction.
//!
//! With `transaction.version` 0 and 1, a producer keeps its epoch across transactions, so a retry
//! is indistinguishable from the original request. From version 2 (KIP-890), ending a transaction
//! bumps the epoch. A request with the previous epoch is then recognized as a retry, and a producer
//! can abort without knowing whether any of its writes arrived.

use ottla_ids::ProducerEpoch;
use ottla_state_machine::{Decision, Millis, Token};
use ottla_wire::ErrorCode;
use ottla_wire::records::ProducerIdAndEpoch;

use super::EPOCH_PER_TRANSACTION;
use super::coordinator::TransactionCoordinator;
use super::request::{Producer, Response};
use super::state::{MAX_EPOCH, MAX_USABLE_EPOCH, Transaction, TxnState, checked_next};

/// An EndTxn request.
pub(super) struct EndTxn {
    pub(super) producer: Producer,
    pub(super) is_commit: bool,
    pub(super) client_version: i16,
}

/// Result of checking the request.
enum EndStep {
    Prepare(Transaction),
    /// A retry of a request that has already completed.
    Done(ProducerIdAndEpoch),
    NeedsProducerId,
}

impl TransactionCoordinator {
    pub(super) fn end(
        &self,
        token: Token,
        end: &EndTxn,
        fresh_producer_id: Option<i64>,
        now: Millis,
    ) -> Decision<Self> {
        let step = if end.client_version >= EPOCH_PER_TRANSACTION {
            self.end_with_epoch_bump(end, fresh_producer_id, now)
        } else {
            self.end_without_epoch_bump(end, now)
        };
        match step {
            Err(code) => Decision::answer(token, Response::Producer(Err(code))),
            Ok(EndStep::NeedsProducerId) => Decision::answer(token, Response::NeedsProducerId),
            Ok(EndStep::Done(producer)) => {
                Decision::answer(token, Response::Producer(Ok(producer)))
            }
            Ok(EndStep::Prepare(next)) => {
                let producer = if end.client_version >= EPOCH_PER_TRANSACTION {
                    next.producer_once_completed()
                } else {
                    ProducerIdAndEpoch::NONE
                };
                let decision = self.write(&end.producer.transactional_id, &next);
                decision.and_answer(token, Response::Producer(Ok(producer)))
            }
        }
    }

    /// Ends a transaction under `transaction.version` 0 or 1.
    fn end_without_epoch_bump(&self, end: &EndTxn, now: Millis) -> Result<EndStep, ErrorCode> {
        let transaction = self.require_transaction(&end.producer.transactional_id)?;
        super::partitions::check_producer(transaction, &end.producer)?;
        match (transaction.state, end.is_commit) {
            (TxnState::PrepareCommit | TxnState::PrepareAbort, _) => {
                Err(ErrorCode::ConcurrentTransactions)
            }
            (TxnState::Ongoing, is_commit) => prepare(transaction.prepared(is_commit, 0, now)),
            (TxnState::CompleteCommit, true) | (TxnState::CompleteAbort, false) => {
                Ok(EndStep::Done(ProducerIdAndEpoch::NONE))
            }
            _ => Err(ErrorCode::InvalidTxnState),
        }
    }

    /// Ends a transaction under `transaction.version` 2.
    fn end_with_epoch_bump(
        &self,
        end: &EndTxn,
        fresh: Option<i64>,
        now: Millis,
    ) -> Result<EndStep, ErrorCode> {
        let transaction = self.require_transaction(&end.producer.transactional_id)?;
        // Check this first, because the producer may already be using the ID that takes effect on
        // completion.
        if transaction.state.is_preparing() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        let request_id = end.producer.producer_id;
        let request_epoch = end.producer.producer_epoch;
        let client = transaction.client();
        let is_current = request_epoch == transaction.client_epoch();
        let follows_versions = transaction.client_version >= EPOCH_PER_TRANSACTION;
        let is_retry_after_rotation = follows_versions
            && transaction.previous_producer_id == request_id
            && request_epoch == MAX_USABLE_EPOCH
            && transaction.producer_epoch == ProducerEpoch(0);
        let is_retry = is_retry_after_rotation
            || (follows_versions
                && checked_next(request_epoch) == Some(transaction.producer_epoch));
        if client.producer_id != request_id && !is_retry_after_rotation {
            // Another producer has taken over the prepared transaction with a new producer ID.
            if transaction.is_kept() && transaction.producer_id == request_id {
                return Err(ErrorCode::ProducerFenced);
            }
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        let is_complete =
            matches!(transaction.state, TxnState::CompleteCommit | TxnState::CompleteAbort);
        if !(is_current || (is_complete && is_retry)) {
            return Err(ErrorCode::ProducerFenced);
        }
        let is_done = match transaction.state {
            TxnState::CompleteCommit => is_retry && end.is_commit,
            TxnState::CompleteAbort => is_retry && !end.is_commit,
            _ => false,
        };
        if is_done && transaction.producer_epoch == MAX_EPOCH {
            // The coordinator's abort used the maximum epoch, which is never given to a producer.
            let Some(fresh) = fresh else { return Ok(EndStep::NeedsProducerId) };
            let timeout_ms = transaction.timeout_ms;
            return Ok(EndStep::Prepare(transaction.rotated(
                fresh,
                request_epoch,
                timeout_ms,
                now,
            )));
        }
        if is_done {
            return Ok(EndStep::Done(transaction.producer()));
        }
        if is_retry && is_complete || transaction.state != TxnState::Ongoing && end.is_commit {
            return Err(ErrorCode::InvalidTxnState);
        }
        let next_producer_id = match (transaction.is_exhausted(), fresh) {
            (true, None) => return Ok(EndStep::NeedsProducerId),
            (true, Some(fresh)) => Some(fresh),
            (false, _) => None,
        };
        let next = transaction.prepared(end.is_commit, end.client_version, now).map(|next| {
            match next_producer_id {
                Some(fresh) => Transaction {
                    next_producer_id: fresh,
                    next_producer_epoch: ProducerEpoch::NONE,
                    ..next
                },
                None => next,
            }
        });
        prepare(next)
    }
}

fn prepare(next: Option<Transaction>) -> Result<EndStep, ErrorCode> {
    next.map(EndStep::Prepare).ok_or(ErrorCode::UnknownServerError)
}
