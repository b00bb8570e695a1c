//! AddPartitionsToTxn, which adds partitions to a transaction or verifies that they have been
//! added.
//!
//! A partition must be added before the transaction writes to it, because only added partitions get
//! markers. Brokers add partitions on behalf of `transaction.version` 2 clients. For older clients,
//! they verify that the client has added them.

use ottla_state_machine::{Decision, Millis, Token};
use ottla_wire::ErrorCode;

use super::coordinator::TransactionCoordinator;
use super::request::{Partitions, Producer, Response};
use super::state::{Transaction, TxnState};

impl TransactionCoordinator {
    pub(super) fn add_partitions(
        &self,
        token: Token,
        producer: &Producer,
        partitions: Partitions,
        client_version: i16,
        now: Millis,
    ) -> Decision<Self> {
        match self.writable(producer) {
            Err(code) => Decision::answer(token, Response::Added(code)),
            Ok(open)
                if open.state == TxnState::Ongoing && is_subset(&partitions, &open.partitions) =>
            {
                Decision::answer(token, Response::Added(ErrorCode::None))
            }
            Ok(transaction) => {
                let next = transaction.with_partitions(partitions, client_version, now);
                let decision = self.write(&producer.transactional_id, &next);
                decision.and_answer(token, Response::Added(ErrorCode::None))
            }
        }
    }

    fn writable(&self, producer: &Producer) -> Result<&Transaction, ErrorCode> {
        let transaction = self.require_transaction(&producer.transactional_id)?;
        // Check this first, because the producer may already be using the ID that takes effect on
        // completion.
        if transaction.state.is_preparing() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        check_producer(transaction, producer)?;
        // KIP-939: a prepared transaction can only be committed or aborted.
        if transaction.is_kept() { Err(ErrorCode::InvalidTxnState) } else { Ok(transaction) }
    }

    pub(super) fn verify_partitions(
        &self,
        token: Token,
        producer: &Producer,
        partitions: Partitions,
    ) -> Decision<Self> {
        let found = self.require_transaction(&producer.transactional_id).and_then(|transaction| {
            check_producer(transaction, producer)?;
            if transaction.state.is_preparing() {
                Err(ErrorCode::ConcurrentTransactions)
            } else {
                Ok(transaction)
            }
        });
        let code = |topic: &str, partition: i32| match found {
            Err(code) => code,
            Ok(transaction) if contains(&transaction.partitions, topic, partition) => {
                ErrorCode::None
            }
            Ok(_) => ErrorCode::TransactionAbortable,
        };
        let verified = partitions.into_iter().map(|(topic, partitions)| {
            let codes = partitions.into_iter().map(|index| (index, code(&topic, index))).collect();
            (topic, codes)
        });
        Decision::answer(token, Response::Verified(verified.collect()))
    }
}

/// Checks that the producer currently owns the transactional ID.
pub(super) fn check_producer(
    transaction: &Transaction,
    producer: &Producer,
) -> Result<(), ErrorCode> {
    let client = transaction.client();
    if client.producer_id != producer.producer_id {
        // Another producer has taken over the prepared transaction with a new producer ID.
        return if transaction.is_kept() && transaction.producer_id == producer.producer_id {
            Err(ErrorCode::ProducerFenced)
        } else {
            Err(ErrorCode::InvalidProducerIdMapping)
        };
    }
    if transaction.client_epoch() == producer.producer_epoch {
        Ok(())
    } else {
        Err(ErrorCode::ProducerFenced)
    }
}

fn contains(partitions: &Partitions, topic: &str, partition: i32) -> bool {
    partitions.get(topic).is_some_and(|known| known.contains(&partition))
}

pub(super) fn is_subset(subset: &Partitions, superset: &Partitions) -> bool {
    subset.iter().all(|(topic, subset)| {
        superset.get(topic).is_some_and(|superset| subset.is_subset(superset))
    })
}
