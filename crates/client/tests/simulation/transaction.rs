//! The simulated transaction coordinator, which tracks the records of a single transactional ID.

use std::collections::BTreeSet;

use ottla_wire::ErrorCode;
use ottla_wire::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use ottla_wire::messages::*;
use ottla_wire::records::BatchView;

use crate::cluster::SimulatedCluster;
use crate::coordinator::coordinator_error;

const PRODUCER_ID: i64 = 77;

/// Transactional ID state.
#[derive(Default)]
pub struct Transaction {
    /// `transaction.version`.
    pub version: i16,
    epoch: i16,
    partitions: BTreeSet<i32>,
    /// The epoch and result of the last EndTxn request, which the client may retry.
    ended: Option<(i16, bool)>,
    /// Values written in the open transaction.
    open: Vec<String>,
    /// Values from committed transactions.
    pub committed: Vec<String>,
}

impl Transaction {
    fn check(&self, producer_id: i64, epoch: i16) -> Result<(), ErrorCode> {
        let is_current = (producer_id, epoch) == (PRODUCER_ID, self.epoch);
        if is_current { Ok(()) } else { Err(ErrorCode::ProducerFenced) }
    }

    /// Checks that a batch belongs to the open transaction.
    pub fn admit(&mut self, partition: i32, batch: &BatchView<'_>) -> Result<(), ErrorCode> {
        if self.check(batch.producer_id, batch.producer_epoch).is_err() {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if self.version >= 2 {
            self.partitions.insert(partition);
        }
        if self.partitions.contains(&partition) { Ok(()) } else { Err(ErrorCode::InvalidTxnState) }
    }

    pub fn record_write(&mut self, values: &[String]) {
        self.open.extend_from_slice(values);
    }

    fn end(&mut self, request: &EndTxnRequest) -> Result<(), ErrorCode> {
        let end = (request.producer_epoch, request.committed);
        if self.partitions.is_empty() && self.ended == Some(end) {
            return Ok(());
        }
        self.check(request.producer_id, request.producer_epoch)?;
        if self.partitions.is_empty() && (request.committed || self.version < 2) {
            return Err(ErrorCode::InvalidTxnState);
        }
        self.partitions.clear();
        self.ended = Some(end);
        let values = std::mem::take(&mut self.open);
        if request.committed {
            self.committed.extend(values);
        }
        if self.version >= 2 {
            self.epoch += 1;
        }
        Ok(())
    }
}

pub fn init_producer_id(
    simulated: &SimulatedCluster,
    node: i32,
    request: &InitProducerIdRequest,
) -> InitProducerIdResponse {
    let rejected = coordinator_error(simulated, node);
    let transaction = &mut simulated.state.lock().transaction;
    let is_old = request.producer_id >= 0 && request.producer_epoch > transaction.epoch;
    let code = rejected.or_else(|| is_old.then_some(ErrorCode::ProducerFenced));
    if let Some(code) = code {
        return InitProducerIdResponse { error_code: code.code(), ..Default::default() };
    }
    transaction.partitions.clear();
    transaction.open.clear();
    transaction.epoch += 1;
    InitProducerIdResponse {
        producer_id: PRODUCER_ID,
        producer_epoch: transaction.epoch,
        ..InitProducerIdResponse::default()
    }
}

pub fn add_partitions(
    simulated: &SimulatedCluster,
    node: i32,
    request: &AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    let rejected = coordinator_error(simulated, node);
    let busy = simulated.rng.chance_per_mille(100).then_some(ErrorCode::ConcurrentTransactions);
    let transaction = &mut simulated.state.lock().transaction;
    let fenced = transaction
        .check(request.v3_and_below_producer_id, request.v3_and_below_producer_epoch)
        .err();
    let code = rejected.or(busy).or(fenced).unwrap_or(ErrorCode::None);
    let topics = request.v3_and_below_topics.iter().map(|topic| AddPartitionsToTxnTopicResult {
        name: topic.name.clone(),
        results_by_partition: topic
            .partitions
            .iter()
            .map(|partition| {
                if code == ErrorCode::None {
                    transaction.partitions.insert(*partition);
                }
                AddPartitionsToTxnPartitionResult {
                    partition_index: *partition,
                    partition_error_code: code.code(),
                    ..AddPartitionsToTxnPartitionResult::default()
                }
            })
            .collect(),
        ..AddPartitionsToTxnTopicResult::default()
    });
    AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: topics.collect(),
        ..AddPartitionsToTxnResponse::default()
    }
}

pub fn end(simulated: &SimulatedCluster, node: i32, request: &EndTxnRequest) -> EndTxnResponse {
    let rejected = coordinator_error(simulated, node);
    let transaction = &mut simulated.state.lock().transaction;
    let result = rejected.map_or_else(|| transaction.end(request), Err);
    let (producer_id, producer_epoch) = match result {
        Ok(()) if transaction.version >= 2 => (PRODUCER_ID, transaction.epoch),
        _ => (-1, -1),
    };
    let error_code = result.err().unwrap_or(ErrorCode::None).code();
    EndTxnResponse { error_code, producer_id, producer_epoch, ..EndTxnResponse::default() }
}
