//! InitProducerId for transactional producers. It assigns a producer ID or bumps the epoch, which
//! fences the previous producer.
//!
//! KIP-360: a producer that is recovering from an error sends its current ID and epoch. Any open
//! transaction is aborted first. The producer gets `CONCURRENT_TRANSACTIONS`, retries, and then
//! receives an epoch higher than the abort's.
//!
//! KIP-939: a producer that asks to keep a prepared transaction receives the transaction's ID and
//! epoch, plus a separate ID and epoch for itself that fence the previous producer. After another
//! restart, it can take over the transaction again.

use ottla_ids::ProducerEpoch;
use ottla_state_machine::{Decision, Millis, Token};
use ottla_wire::ErrorCode;
use ottla_wire::records::ProducerIdAndEpoch;

use super::EPOCH_PER_TRANSACTION;
use super::coordinator::TransactionCoordinator;
use super::request::{InitProducerId, Response};
use super::state::{MAX_EPOCH, Transaction, TxnState, checked_next, is_exhausted};

/// Result of checking the request.
enum InitStep {
    /// Initialize the producer with this state's ID and epoch.
    Begin(Transaction),
    /// Leave the transaction open for the producer to commit or abort.
    Keep(Transaction),
    /// Abort the open transaction; the producer retries.
    Abort(Transaction),
    NeedsProducerId,
}

impl TransactionCoordinator {
    pub(super) fn init_producer_id(
        &self,
        token: Token,
        request: &InitProducerId,
        fresh_producer_id: Option<i64>,
        now: Millis,
    ) -> Decision<Self> {
        let reject = |code| Decision::answer(token, Response::Producer(Err(code)));
        let id = &request.transactional_id;
        match self.init_step(request, fresh_producer_id, now) {
            Err(code) => reject(code),
            Ok(InitStep::NeedsProducerId) => Decision::answer(token, Response::NeedsProducerId),
            Ok(InitStep::Begin(next)) => {
                let response = Response::Producer(Ok(next.producer()));
                self.write(id, &next).and_answer(token, response)
            }
            Ok(InitStep::Keep(next)) => {
                let producer = next.client();
                let ongoing = next.producer();
                self.write(id, &next)
                    .and_answer(token, Response::KeptPrepared { producer, ongoing })
            }
            Ok(InitStep::Abort(next)) => {
                let response = Response::Producer(Err(ErrorCode::ConcurrentTransactions));
                self.write(id, &next).and_answer(token, response)
            }
        }
    }

    fn init_step(
        &self,
        request: &InitProducerId,
        fresh: Option<i64>,
        now: Millis,
    ) -> Result<InitStep, ErrorCode> {
        // Two-phase commit transactions never time out.
        let timeout_ms =
            if request.enable_two_phase_commit { i32::MAX } else { request.timeout_ms };
        let Some(transaction) = self.find(&request.transactional_id) else {
            let Some(producer_id) = fresh else { return Ok(InitStep::NeedsProducerId) };
            let new = Transaction::new(producer_id);
            return begin(&new, request.expected, timeout_ms, now).map(InitStep::Begin);
        };
        // The producer ID may be about to change, so it cannot be used for fencing yet.
        if transaction.state.is_preparing() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        if !request.expected.is_none_or(|expected| is_known(transaction, expected)) {
            return Err(ErrorCode::ProducerFenced);
        }
        // A previous owner of the prepared transaction must not abort it.
        let client = transaction.client();
        if transaction.is_kept() && request.expected.is_some_and(|expected| expected != client) {
            return Err(ErrorCode::ProducerFenced);
        }
        if transaction.state == TxnState::Ongoing && request.keep_prepared {
            return Ok(keep(transaction, timeout_ms, fresh, now));
        }
        if transaction.state == TxnState::Ongoing {
            return Ok(self.abort(transaction, fresh, now));
        }
        // Accept the current epoch, or the previous epoch if the coordinator's abort used the
        // maximum epoch.
        let is_own = |expected: ProducerIdAndEpoch| {
            let epoch = ProducerEpoch(expected.producer_epoch);
            let current = transaction.producer_epoch;
            epoch == current || current == MAX_EPOCH && epoch == transaction.last_epoch
        };
        if transaction.is_exhausted() && request.expected.is_none_or(is_own) {
            let Some(producer_id) = fresh else { return Ok(InitStep::NeedsProducerId) };
            let last_epoch = request
                .expected
                .map_or(ProducerEpoch::NONE, |own| ProducerEpoch(own.producer_epoch));
            return Ok(InitStep::Begin(transaction.rotated(
                producer_id,
                last_epoch,
                timeout_ms,
                now,
            )));
        }
        begin(transaction, request.expected, timeout_ms, now).map(InitStep::Begin)
    }

    /// Aborts the previous producer's open transaction. With `transaction.version` 2, an abort
    /// bumps the epoch. If the epochs are exhausted, the transaction completes with a new producer
    /// ID, just as it would after EndTxn.
    fn abort(&self, transaction: &Transaction, fresh: Option<i64>, now: Millis) -> InitStep {
        let next = transaction.fenced(self.transaction_version, now);
        let rotates =
            self.transaction_version >= EPOCH_PER_TRANSACTION && transaction.is_exhausted();
        match (rotates, fresh) {
            (false, _) => InitStep::Abort(next),
            (true, None) => InitStep::NeedsProducerId,
            (true, Some(next_producer_id)) => InitStep::Abort(Transaction {
                next_producer_id,
                next_producer_epoch: ProducerEpoch::NONE,
                ..next
            }),
        }
    }
}

/// Hands the open transaction to a producer with the next epoch, or with a new ID if the epochs are
/// exhausted.
fn keep(transaction: &Transaction, timeout_ms: i32, fresh: Option<i64>, now: Millis) -> InitStep {
    let ProducerIdAndEpoch { producer_id, producer_epoch } = transaction.client();
    let client = match (transaction.is_exhausted(), fresh) {
        (true, None) => return InitStep::NeedsProducerId,
        (true, Some(producer_id)) => ProducerIdAndEpoch { producer_id, producer_epoch: 0 },
        (false, _) => ProducerIdAndEpoch { producer_id, producer_epoch: producer_epoch + 1 },
    };
    InitStep::Keep(transaction.kept(client, timeout_ms, now))
}

/// Returns true if the request's producer ID and epoch belong to this transactional ID.
fn is_known(transaction: &Transaction, expected: ProducerIdAndEpoch) -> bool {
    let ProducerIdAndEpoch { producer_id, producer_epoch } = expected;
    // This is a retry if the ID was rotated because of epoch exhaustion and the response was lost.
    let is_retry = producer_id == transaction.previous_producer_id
        && is_exhausted(ProducerEpoch(producer_epoch));
    let is_client = producer_id == transaction.client().producer_id;
    transaction.producer_epoch == ProducerEpoch::NONE || is_client || is_retry
}

/// Assigns the next epoch, or the current epoch again for a retry.
fn begin(
    transaction: &Transaction,
    expected: Option<ProducerIdAndEpoch>,
    timeout_ms: i32,
    now: Millis,
) -> Result<Transaction, ErrorCode> {
    let current = transaction.producer_epoch;
    let expected = expected.map(|expected| ProducerEpoch(expected.producer_epoch));
    let (epoch, last_epoch) = match expected {
        None => (checked_next(current), ProducerEpoch::NONE),
        Some(epoch) if current == ProducerEpoch::NONE || epoch == current => {
            (checked_next(current), current)
        }
        Some(epoch) if epoch == transaction.last_epoch => (Some(current), epoch),
        Some(_) => return Err(ErrorCode::ProducerFenced),
    };
    let epoch = epoch.ok_or(ErrorCode::UnknownServerError)?;
    Ok(transaction.initialized(epoch, last_epoch, timeout_ms, now))
}
