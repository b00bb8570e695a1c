//! Verifies a partition with the transaction coordinator before a transaction first writes to it
//! (KIP-890).
//!
//! The coordinator writes markers only to partitions that it knows are in the transaction. A batch
//! written to any other partition, or a delayed batch that arrives after the marker, would open a
//! hanging transaction that holds back the last stable offset indefinitely.
//!
//! Verification has three steps:
//! 1. The broker takes a verification guard from the partition's log. If the producer's transaction
//!    is already open in that log, there is no guard and nothing to verify.
//! 2. The broker calls the coordinator. For `transaction.version` 2 clients it adds the partition
//!    to the transaction. For older clients it checks that the client has added the partition,
//!    unless verification is disabled.
//! 3. The append presents the guard, and the log checks that the guard is still current.
//!
//! The guard closes the race between steps 2 and 3. If the transaction ends in between, its marker
//! clears the guard and the append is rejected.
//!
//! When the broker adds the partition, it may have to wait for the previous transaction to
//! complete, and the guard may be cleared during that wait. The broker therefore takes the guard
//! again after step 2. This is safe because under `transaction.version` 2 every marker bumps the
//! producer epoch, so a batch from a transaction that has ended is fenced by its epoch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_log::{Verification, VerificationGuard, VerificationRequest};
use ottla_replicas::Partition;
use ottla_transaction_coordinator::{
    Body, EPOCH_PER_TRANSACTION, Partitions, Producer, Request, Response,
};
use ottla_wire::ErrorCode;
use tokio::time::Instant;

use super::remote_coordinator::{PartitionAction, remote_coordinator};
use crate::broker::Broker;
use crate::internal_topics::TRANSACTIONS_TOPIC;

/// The level of KIP-890 support in a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClientSupport {
    /// No support. The client gets `INVALID_TXN_STATE` instead of `TRANSACTION_ABORTABLE`.
    None,
    /// The client understands `TRANSACTION_ABORTABLE`.
    AbortableError,
    /// Partitions join a transaction when records are produced to them.
    ImplicitPartitions,
}

/// A partition that a transaction is about to write to.
pub(crate) struct VerificationTarget<'a> {
    pub partition: &'a Arc<Partition>,
    pub base_sequence: i32,
}

/// A partition's verification guard, or `None` if its transaction is already open.
type GuardResult = Result<Option<VerificationGuard>, ErrorCode>;

/// Waits while a partition's disk hangs, so that the client learns of the failover.
async fn ready_for_appends(targets: &[VerificationTarget<'_>]) {
    for target in targets {
        if target.partition.delays_appends() {
            target.partition.ready_for_append().await;
        }
    }
}

/// Verifies the partitions. Returns the evidence to pass to each append, or an error, in the order
/// of `targets`.
pub(crate) async fn verify(
    broker: &Broker,
    producer: &Producer,
    targets: &[VerificationTarget<'_>],
    support: ClientSupport,
) -> Vec<Result<Verification, ErrorCode>> {
    let adds = support == ClientSupport::ImplicitPartitions;
    if !adds && !broker.settings().transactions.verifies_partitions {
        return targets.iter().map(|_| Ok(Verification::NotRequired)).collect();
    }
    let guards = || -> Vec<GuardResult> {
        let now_ms = broker.clock.now_ms();
        let guard = |target: &VerificationTarget<'_>| {
            if target.partition.is_replaced() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            let verifying = VerificationRequest {
                producer_id: producer.producer_id,
                producer_epoch: producer.producer_epoch,
                base_sequence: target.base_sequence,
                starts_at_zero: adds,
            };
            target.partition.verify(verifying, now_ms)
        };
        targets.iter().map(guard).collect()
    };
    ready_for_appends(targets).await;
    let mut guard_results = guards();
    let mut unverified = Partitions::new();
    for (target, guard) in targets.iter().zip(&guard_results) {
        if let Ok(Some(_)) = guard {
            let topic = unverified.entry(target.partition.topic().to_string()).or_default();
            topic.insert(target.partition.index());
        }
    }
    let started_at = broker.clock.monotonic_time();
    let needs_coordinator = !unverified.is_empty();
    let is_missing = broker.image().topics.by_name(TRANSACTIONS_TOPIC).is_none();
    let response = match (unverified.is_empty(), adds) {
        (true, _) => CoordinatorResult::All(ErrorCode::None),
        (false, _) if is_missing => CoordinatorResult::All(ErrorCode::CoordinatorNotAvailable),
        (false, true) => {
            let response = add(broker, producer, unverified).await;
            ready_for_appends(targets).await;
            // The previous transaction's marker may have cleared the guards in the meantime, so
            // take them again. A marker for the current transaction would have bumped the producer
            // epoch, which fences the append.
            for (before, now) in guard_results.iter_mut().zip(guards()) {
                if let Ok(Some(_)) = before {
                    *before = now;
                }
            }
            response
        }
        (false, false) => confirm(broker, producer, unverified).await,
    };
    if needs_coordinator {
        let is_rejected = |(target, guard): &(&VerificationTarget<'_>, &GuardResult)| {
            matches!(guard, Ok(Some(_))) && response.code_for(target.partition) != ErrorCode::None
        };
        let rejected = targets.iter().zip(&guard_results).filter(is_rejected).count();
        let elapsed = broker.clock.monotonic_time().duration_since(started_at);
        broker.transactions.markers().metrics().record_verification(elapsed, rejected);
    }
    let resolve = |(target, guard): (&VerificationTarget<'_>, GuardResult)| {
        let Some(guard) = guard? else { return Ok(Verification::Required(None)) };
        match response.code_for(target.partition) {
            ErrorCode::None => Ok(Verification::Required(Some(guard))),
            code => Err(to_append_error(code, support)),
        }
    };
    targets.iter().zip(guard_results).map(resolve).collect()
}

/// The coordinator's result, either for all partitions or per partition.
pub(crate) enum CoordinatorResult {
    All(ErrorCode),
    PerPartition(BTreeMap<String, BTreeMap<i32, ErrorCode>>),
}

impl CoordinatorResult {
    pub(super) fn contains(&self, expected: ErrorCode) -> bool {
        match self {
            Self::All(code) => *code == expected,
            Self::PerPartition(codes) => {
                codes.values().flat_map(BTreeMap::values).any(|code| *code == expected)
            }
        }
    }

    fn code_for(&self, partition: &Partition) -> ErrorCode {
        match self {
            Self::All(code) => *code,
            Self::PerPartition(codes) => codes
                .get(&**partition.topic())
                .and_then(|codes| codes.get(&partition.index()))
                .copied()
                .unwrap_or(ErrorCode::UnknownServerError),
        }
    }
}

/// Adds the partitions to the transaction, retrying while the previous transaction completes. A
/// short wait is cheaper than making the producer resend its records.
async fn add(broker: &Broker, producer: &Producer, partitions: Partitions) -> CoordinatorResult {
    let (backoff, timeout) = {
        let settings = broker.settings();
        (settings.transactions.add_retry_ms, settings.transactions.add_retry_max_ms)
    };
    let deadline = Instant::now() + Duration::from_millis(timeout);
    loop {
        let response = match remote_coordinator(broker, &producer.transactional_id) {
            Some(coordinator) => {
                coordinator.send(producer, &partitions, PartitionAction::Add).await
            }
            None => {
                let body = Body::AddPartitions {
                    producer: producer.clone(),
                    partitions: partitions.clone(),
                    client_version: EPOCH_PER_TRANSACTION,
                };
                match broker.transactions.call(&producer.transactional_id, body.into()).await {
                    Ok(Response::Added(code)) | Err(code) => CoordinatorResult::All(code),
                    Ok(other) => {
                        unreachable!("unexpected coordinator response: {other:?}")
                    }
                }
            }
        };
        if !response.contains(ErrorCode::ConcurrentTransactions) || Instant::now() >= deadline {
            return response;
        }
        tokio::time::sleep(Duration::from_millis(backoff)).await;
    }
}

async fn confirm(
    broker: &Broker,
    producer: &Producer,
    partitions: Partitions,
) -> CoordinatorResult {
    if let Some(coordinator) = remote_coordinator(broker, &producer.transactional_id) {
        return coordinator.send(producer, &partitions, PartitionAction::Verify).await;
    }
    let body = Body::VerifyPartitions { producer: producer.clone(), partitions };
    let request = Request::from(body);
    match broker.transactions.call(&producer.transactional_id, request).await {
        Ok(Response::Verified(codes)) => CoordinatorResult::PerPartition(codes),
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => CoordinatorResult::All(code),
    }
}

/// Maps a coordinator error to the equivalent append error.
fn to_append_error(code: ErrorCode, support: ClientSupport) -> ErrorCode {
    match code {
        ErrorCode::ProducerFenced => ErrorCode::InvalidProducerEpoch,
        ErrorCode::TransactionAbortable if support == ClientSupport::None => {
            ErrorCode::InvalidTxnState
        }
        code => code,
    }
}
