//! Verifies a transaction's first batch in each partition with the coordinator before it is
//! appended (KIP-890).
//!
//! From Produce version 11, clients understand `TRANSACTION_ABORTABLE`. From version 12, producing
//! to a partition implicitly adds it to the transaction.

use std::collections::BTreeSet;

use ottla_ids::ProducerEpoch;
use ottla_log::AppendRejection;
use ottla_replicas::PartitionAppendError;
use ottla_transaction_coordinator::Producer;
use ottla_wire::ErrorCode;
use ottla_wire::records::ProducerIdAndEpoch;

use super::incoming_batch::{IncomingBatch, IncomingTopic};
use crate::api::transactions::verification::{ClientSupport, VerificationTarget, verify};
use crate::broker::Broker;

const FIRST_VERSION_WITH_ABORTABLE: i16 = 11;
const FIRST_VERSION_WITH_IMPLICIT_ADD: i16 = 12;

fn client_support(version: i16) -> ClientSupport {
    match version {
        FIRST_VERSION_WITH_IMPLICIT_ADD.. => ClientSupport::ImplicitPartitions,
        FIRST_VERSION_WITH_ABORTABLE.. => ClientSupport::AbortableError,
        _ => ClientSupport::None,
    }
}

/// Verifies every transactional batch whose partition this broker leads, and stores the outcome in
/// the batch.
///
/// # Errors
/// Fails if the batches come from more than one producer. Nothing in the request is appended in
/// that case.
pub(super) async fn verify_batches(
    broker: &Broker,
    version: i16,
    transactional_id: &str,
    topics: &mut [IncomingTopic],
) -> Result<(), AppendRejection> {
    let batches = topics.iter().filter(|topic| topic.metadata.is_ok());
    let transactions = batches
        .flat_map(|topic| &topic.batches)
        .filter_map(|batch| batch.header.as_ref().ok()?.as_ref()?.transaction());
    let producers: BTreeSet<ProducerIdAndEpoch> =
        transactions.map(|entry| entry.producer).collect();
    let Some(producer) = producers.first() else { return Ok(()) };
    if producers.len() > 1 {
        return Err(AppendRejection {
            code: ErrorCode::InvalidProducerIdMapping,
            message: "Transactional records contained more than one producer ID".to_owned(),
            record_errors: Vec::new(),
        });
    }
    let producer = Producer {
        transactional_id: transactional_id.to_owned(),
        producer_id: producer.producer_id,
        producer_epoch: ProducerEpoch(producer.producer_epoch),
    };
    let mut batches: Vec<&mut IncomingBatch> = topics
        .iter_mut()
        .flat_map(|topic| &mut topic.batches)
        .filter(|batch| to_verify(batch).is_some())
        .collect();
    let targets: Vec<VerificationTarget<'_>> =
        batches.iter().filter_map(|batch| to_verify(batch)).collect();
    let outcomes = verify(broker, &producer, &targets, client_support(version)).await;
    for (batch, outcome) in batches.iter_mut().zip(outcomes) {
        batch.verification = outcome;
    }
    Ok(())
}

fn to_verify(batch: &IncomingBatch) -> Option<VerificationTarget<'_>> {
    let transaction = batch.header.as_ref().ok()?.as_ref()?.transaction()?;
    let partition = batch.partition.as_ref().ok()?;
    Some(VerificationTarget { partition, base_sequence: transaction.base_sequence })
}

/// Maps a coordinator error to an error that the producer can handle. Older producers do not expect
/// the coordinator's retriable errors in a produce response.
pub(super) fn verification_failure(version: i16, code: ErrorCode) -> PartitionAppendError {
    let knows_concurrent = client_support(version) == ClientSupport::ImplicitPartitions;
    let with_message = |code, message: String| PartitionAppendError {
        message,
        includes_message: true,
        ..PartitionAppendError::from_code(code)
    };
    match code {
        ErrorCode::InvalidTxnState => {
            with_message(code, "Partition was not added to the transaction".to_owned())
        }
        ErrorCode::ConcurrentTransactions if knows_concurrent => {
            PartitionAppendError::from_code(code)
        }
        ErrorCode::ConcurrentTransactions
        | ErrorCode::CoordinatorLoadInProgress
        | ErrorCode::CoordinatorNotAvailable
        | ErrorCode::NetworkException
        | ErrorCode::NotCoordinator => with_message(
            ErrorCode::NotEnoughReplicas,
            format!(
                "Unable to verify the partition has been added to the transaction. Underlying error: {}",
                code.name()
            ),
        ),
        code => PartitionAppendError::from_code(code),
    }
}
