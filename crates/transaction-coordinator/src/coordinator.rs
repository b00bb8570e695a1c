//! The state machine for one `__transaction_state` partition and its transactional IDs.
//!
//! Durable state comes from records. Soft state (the last epoch, and which markers have been
//! written) can be lost in a restart. Kafka returns `CONCURRENT_TRANSACTIONS` while a record is
//! being written, whereas this coordinator delays the response until the record is committed.

use std::collections::BTreeMap;

use ottla_ids::ProducerEpoch;
use ottla_state_machine::{Decision, Machine, Millis, Offset, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;

use super::config::Config;
use super::record::Record;
use super::request::{Body, Partitions, Request, Response};
use super::state::{Transaction, TxnState};

/// Coordinates the transactions stored in a single `__transaction_state` partition.
#[derive(Clone, Debug)]
pub struct TransactionCoordinator {
    pub(super) config: Config,
    pub(super) transactions: BTreeMap<String, Transaction>,
    /// Transactions whose markers are being written, keyed by the offset of their prepare record.
    pub(super) preparing: BTreeMap<Offset, String>,
    /// Time of the next check for timed-out transactions. `None` until the first call to `expire`.
    pub(super) next_abort_check: Option<MonotonicMillis>,
    /// Time of the next check for expired transactional IDs.
    pub(super) next_expiry_check: MonotonicMillis,
    pub(super) transaction_version: i16,
    /// Wall-clock time minus the monotonic time used for deadlines.
    wall_clock_offset: Millis,
}

/// A change to soft state.
#[derive(Debug)]
pub struct SoftStateUpdate(pub(super) SoftChange);

#[derive(Debug)]
pub(super) enum SoftChange {
    LastEpoch { transactional_id: String, epoch: ProducerEpoch },
    MarkersWritten { transactional_id: String, partitions: Partitions },
    CheckAbortsAt(MonotonicMillis),
    CheckExpiryAt(MonotonicMillis),
    TransactionVersion(i16),
}

impl Machine for TransactionCoordinator {
    type Request = Request;
    type Response = Response;
    type Record = Record;
    type Touch = SoftStateUpdate;

    fn decide(&self, token: Token, request: Request, now: MonotonicMillis) -> Decision<Self> {
        let Request { body, fresh_producer_id } = request;
        let monotonic_now = now;
        // Start and update times are persisted, so they use the wall clock.
        let now = self.wall_time(now);
        if let Some(rejection) = body.reject_invalid(&self.config, self.transaction_version) {
            return Decision::answer(token, rejection);
        }
        match body {
            Body::InitProducerId(request) => {
                self.init_producer_id(token, &request, fresh_producer_id, now)
            }
            Body::AddPartitions { producer, partitions, client_version } => {
                self.add_partitions(token, &producer, partitions, client_version, now)
            }
            Body::VerifyPartitions { producer, partitions } => {
                self.verify_partitions(token, &producer, partitions)
            }
            Body::End { producer, is_commit, client_version } => {
                let end = super::end::EndTxn { producer, is_commit, client_version };
                self.end(token, &end, fresh_producer_id, now)
            }
            Body::MarkersWritten { transactional_id, prepared_at, partitions } => {
                self.markers_written(token, transactional_id, prepared_at, partitions, now)
            }
            Body::Describe { transactional_id } => self.describe(token, transactional_id),
            Body::List(request) => self.list(token, &request, now),
            Body::ExpireNow => self.expire_now(token, monotonic_now),
            Body::TransactionVersion(level) => Decision {
                touches: vec![SoftStateUpdate(SoftChange::TransactionVersion(level))],
                ..Decision::answer(token, Response::Done)
            },
        }
    }

    fn expire(&self, now: MonotonicMillis) -> Decision<Self> {
        self.expire_due(now)
    }

    fn next_deadline(&self) -> Option<MonotonicMillis> {
        let Some(next_abort_check) = self.next_abort_check else {
            return Some(MonotonicMillis(i64::MIN));
        };
        Some(next_abort_check.min(self.next_expiry_check))
    }

    fn apply(&mut self, offset: Offset, record: &Record) {
        let Record::Transaction { key, value, .. } = record else { return };
        if let Some(before) = self.transactions.remove(&key.transactional_id) {
            self.preparing.remove(&before.recorded_at);
        }
        let Some(value) = value else { return };
        let transaction = Transaction::from_record(offset, value);
        if transaction.state.is_preparing() {
            self.preparing.insert(offset, key.transactional_id.clone());
        }
        self.transactions.insert(key.transactional_id.clone(), transaction);
    }

    fn touch(&mut self, update: SoftStateUpdate) {
        match update.0 {
            SoftChange::LastEpoch { transactional_id, epoch } => {
                if let Some(transaction) = self.transactions.get_mut(&transactional_id) {
                    transaction.last_epoch = epoch;
                }
            }
            SoftChange::MarkersWritten { transactional_id, partitions } => {
                if let Some(transaction) = self.transactions.get_mut(&transactional_id) {
                    super::markers::remove(&mut transaction.pending_markers, &partitions);
                }
            }
            SoftChange::CheckAbortsAt(at) => self.next_abort_check = Some(at),
            SoftChange::CheckExpiryAt(at) => self.next_expiry_check = at,
            SoftChange::TransactionVersion(level) => self.transaction_version = level,
        }
    }

    fn set_wall_clock_lead(&mut self, lead: Millis) {
        self.wall_clock_offset = lead;
    }

    fn check_consistency(&self) -> Result<(), String> {
        let mut preparing = BTreeMap::new();
        for (id, transaction) in &self.transactions {
            transaction
                .check_consistency()
                .map_err(|violation| format!("transaction {id}: {violation}: {transaction:?}"))?;
            if transaction.state.is_preparing() {
                preparing.insert(transaction.recorded_at, id.clone());
            }
        }
        if self.preparing != preparing {
            return Err(format!(
                "markers are due for {:?}, expected {preparing:?}",
                self.preparing
            ));
        }
        Ok(())
    }
}

impl TransactionCoordinator {
    /// Creates an empty coordinator, ready to replay records.
    #[must_use]
    pub fn new(config: Config) -> Self {
        Self {
            transaction_version: config.transaction_version,
            config,
            transactions: BTreeMap::new(),
            preparing: BTreeMap::new(),
            next_abort_check: None,
            next_expiry_check: MonotonicMillis::MAX,
            wall_clock_offset: 0,
        }
    }

    /// Converts the monotonic time `now` to wall-clock time.
    pub(super) fn wall_time(&self, now: MonotonicMillis) -> Millis {
        now.0.saturating_add(self.wall_clock_offset)
    }

    /// Returns the number of transactional IDs in each state.
    #[must_use]
    pub fn transactions_by_state(&self) -> BTreeMap<TxnState, usize> {
        let mut counts = BTreeMap::new();
        for transaction in self.transactions.values() {
            *counts.entry(transaction.state).or_default() += 1;
        }
        counts
    }

    pub(super) fn find(&self, transactional_id: &str) -> Option<&Transaction> {
        self.transactions.get(transactional_id)
    }

    /// Returns the transaction for a transactional ID, or `INVALID_PRODUCER_ID_MAPPING` if the ID
    /// is unknown.
    pub(super) fn require_transaction(
        &self,
        transactional_id: &str,
    ) -> Result<&Transaction, ErrorCode> {
        self.find(transactional_id).ok_or(ErrorCode::InvalidProducerIdMapping)
    }

    /// Returns a decision that persists `next` as the state of a transactional ID.
    pub(super) fn write(&self, transactional_id: &str, next: &Transaction) -> Decision<Self> {
        if let Some(current) = self.find(transactional_id) {
            current.assert_transition(next);
        }
        let mut decision = Decision::nothing();
        let value = next.to_record();
        decision.records.push(Record::transaction(
            transactional_id,
            value,
            self.transaction_version,
        ));
        if next.last_epoch != ProducerEpoch::NONE {
            let transactional_id = transactional_id.to_owned();
            let update = SoftChange::LastEpoch { transactional_id, epoch: next.last_epoch };
            decision.touches.push(SoftStateUpdate(update));
        }
        decision
    }
}
