//! Aborts timed-out transactions and removes expired transactional IDs.

use ottla_state_machine::{Decision, Millis, Token};
use ottla_time::MonotonicMillis;

use super::coordinator::{SoftChange, SoftStateUpdate, TransactionCoordinator};
use super::record::Record;
use super::request::Response;
use super::state::{Transaction, TxnState};

/// Maximum number of records per decision, so that requests are served in between. Any remaining
/// work is due immediately.
const RECORDS_MAX: usize = 1_000;

/// The timeout value for transactions that never time out (KIP-939).
const NO_TIMEOUT: i32 = i32::MAX;

impl TransactionCoordinator {
    pub(super) fn expire_due(&self, now: MonotonicMillis) -> Decision<Self> {
        let Some(next_abort_check) = self.next_abort_check else {
            let aborts =
                SoftStateUpdate(SoftChange::CheckAbortsAt(self.config.next_abort_check(now)));
            let expiry =
                SoftStateUpdate(SoftChange::CheckExpiryAt(self.config.next_expiry_check(now)));
            return Decision { touches: vec![aborts, expiry], ..Decision::nothing() };
        };
        if next_abort_check <= now {
            return self.abort_timed_out(now);
        }
        if self.next_expiry_check <= now {
            return self.remove_expired_ids(now);
        }
        Decision::nothing()
    }

    /// Runs both periodic checks ahead of schedule.
    pub(super) fn expire_now(&self, token: Token, now: MonotonicMillis) -> Decision<Self> {
        // The checks select different transactions, because an ongoing transaction never expires.
        let mut decision = self.abort_timed_out(now);
        decision.extend(self.remove_expired_ids(now));
        let has_more = !decision.records.is_empty();
        decision.and_answer(token, Response::Expired { has_more })
    }

    /// Aborts timed-out transactions and fences their producers.
    fn abort_timed_out(&self, now: MonotonicMillis) -> Decision<Self> {
        let mut decision = Decision::nothing();
        let wall_time = self.wall_time(now);
        let timed_out = self.transactions.iter().filter(|(_, open)| is_timed_out(open, wall_time));
        for (transactional_id, transaction) in timed_out.take(RECORDS_MAX) {
            let next = transaction.fenced(self.transaction_version, wall_time);
            decision.extend(self.write(transactional_id, &next));
        }
        let has_more = decision.records.len() >= RECORDS_MAX;
        let next = if has_more { now } else { self.config.next_abort_check(now) };
        decision.touches.push(SoftStateUpdate(SoftChange::CheckAbortsAt(next)));
        decision
    }

    fn remove_expired_ids(&self, now: MonotonicMillis) -> Decision<Self> {
        let expiration_ms = Millis::from(self.config.id_expiration_ms);
        let unused_since = self.wall_time(now).saturating_sub(expiration_ms);
        let unused = self.transactions.iter().filter(|(_, transaction)| {
            transaction.state.may_expire() && transaction.updated_at <= unused_since
        });
        let tombstones = unused.map(|(transactional_id, _)| Record::tombstone(transactional_id));
        let records: Vec<Record> = tombstones.take(RECORDS_MAX).collect();
        let has_more = records.len() >= RECORDS_MAX;
        let next = if has_more { now } else { self.config.next_expiry_check(now) };
        let updates = vec![SoftStateUpdate(SoftChange::CheckExpiryAt(next))];
        Decision { records, touches: updates, ..Decision::nothing() }
    }
}

fn is_timed_out(transaction: &Transaction, now: Millis) -> bool {
    let ends_at = transaction.started_at.saturating_add(Millis::from(transaction.timeout_ms));
    transaction.state == TxnState::Ongoing && transaction.timeout_ms != NO_TIMEOUT && ends_at < now
}
