//! Validates a producer's next batch against its epoch, sequence and transaction state.
use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_wire::ErrorCode;
use ottla_wire::records::BatchHeader;

use super::Marker;
use super::entry::{BatchMetadata, Producer};
use super::verification::{PendingVerification, Verification};
use crate::append::{AppendOrigin, AppendRejection};

/// A batch to be appended.
pub(crate) struct ProducerAppend<'a> {
    /// The batch header, with the offset that the batch would get.
    pub(crate) header: &'a BatchHeader,
    /// The marker, if this is a control batch.
    pub(crate) marker: Option<Marker>,
    pub(crate) origin: AppendOrigin,
    /// False if an unknown producer can start at any sequence.
    pub(crate) requires_known_producer: bool,
    /// `transaction.version` of the coordinator that writes a marker.
    pub(crate) transaction_version: i16,
    pub(crate) verification: Verification,
    /// Partition name for error messages.
    pub(crate) partition: &'a str,
}

/// The result of validating a batch.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ProducerCheck {
    /// The batch can be appended.
    Append,
    /// The batch has already been appended.
    Duplicate(BatchMetadata),
    /// The batch is rejected.
    Rejected(AppendRejection),
}

pub(super) fn check(
    known: Option<&Producer>,
    pending: Option<&PendingVerification>,
    is_verified: bool,
    append: &ProducerAppend<'_>,
) -> ProducerCheck {
    if append.origin == AppendOrigin::Client
        && let Some(batch) = known.and_then(|producer| producer.find_duplicate(append.header))
    {
        return ProducerCheck::Duplicate(batch);
    }
    let new = Producer::new(append.header.producer_id);
    let producer = known.unwrap_or(&new);
    let checked = match append.marker {
        Some(marker) => check_marker(producer, append, &marker),
        None if append.header.is_control() => Ok(()),
        None => check_open(producer, is_verified, append)
            .and_then(|()| check_data(producer, pending, append)),
    };
    match checked {
        Ok(()) => {
            let header = append.header;
            assert!(
                header.is_control() || ProducerEpoch(header.producer_epoch) >= producer.epoch,
                "accepted {header:?} from a producer that epoch {} has fenced",
                producer.epoch
            );
            ProducerCheck::Append
        }
        Err(rejection) => ProducerCheck::Rejected(rejection),
    }
}

/// Rejects an unverified batch that would open a transaction. The coordinator writes the markers,
/// so it must know every transaction in the log.
fn check_open(
    producer: &Producer,
    is_verified: bool,
    append: &ProducerAppend<'_>,
) -> Result<(), AppendRejection> {
    let header = append.header;
    let is_open = producer.transaction_start.is_some()
        && producer.epoch == ProducerEpoch(header.producer_epoch);
    if !header.is_transactional() || is_open || is_verified {
        return Ok(());
    }
    let message = "Record was not part of an ongoing transaction".to_owned();
    Err(AppendRejection::new(ErrorCode::InvalidTxnState, message))
}

fn check_data(
    producer: &Producer,
    pending: Option<&PendingVerification>,
    append: &ProducerAppend<'_>,
) -> Result<(), AppendRejection> {
    let header = append.header;
    check_epoch(producer, append, 0)?;
    if append.origin == AppendOrigin::Client {
        check_first_sequence(producer, pending, append)?;
        check_sequence(producer, append)?;
    }
    if producer.transaction_start.is_some() && !header.is_transactional() {
        return Err(AppendRejection::new(
            ErrorCode::InvalidTxnState,
            format!(
                "Expected transactional write from producer {} at offset {} in partition {}",
                header.producer_id, header.base_offset, append.partition
            ),
        ));
    }
    Ok(())
}

fn check_marker(
    producer: &Producer,
    append: &ProducerAppend<'_>,
    marker: &Marker,
) -> Result<(), AppendRejection> {
    check_epoch(producer, append, append.transaction_version)?;
    let epoch = LeaderEpoch(marker.marker.coordinator_epoch);
    if producer.coordinator_epoch > epoch {
        return Err(AppendRejection::new(
            ErrorCode::TransactionCoordinatorFenced,
            format!(
                "Invalid coordinator epoch for producerId {} at offset {} in partition {}: \
                 {epoch} (zombie), {} (current)",
                append.header.producer_id,
                append.header.base_offset,
                append.partition,
                producer.coordinator_epoch
            ),
        ));
    }
    Ok(())
}

/// Rejects stale producer epochs. With transaction version 2 (KIP-890), a marker has a higher epoch
/// than the transaction it ends, so late markers can be detected.
fn check_epoch(
    producer: &Producer,
    append: &ProducerAppend<'_>,
    transaction_version: i16,
) -> Result<(), AppendRejection> {
    let epoch = ProducerEpoch(append.header.producer_epoch);
    let current = producer.epoch;
    let strictly = transaction_version >= 2;
    let stale = if strictly { epoch <= current } else { epoch < current };
    // Allow a coordinator to retry the marker of a completed transaction.
    let repeated = strictly && epoch == current && producer.transaction_start.is_none();
    if !stale || repeated {
        return Ok(());
    }
    let comparison = if strictly { "<=" } else { "<" };
    let version = if append.marker.is_some() { transaction_version } else { -1 };
    Err(AppendRejection::new(
        ErrorCode::InvalidProducerEpoch,
        format!(
            "Epoch of producer {} at offset {} in {} is {epoch}, which is {comparison} the last seen \
             epoch {current} (TV{version})",
            append.header.producer_id, append.header.base_offset, append.partition
        ),
    ))
}

/// Ensures that, of several batches awaiting verification, the lowest sequence is appended first.
fn check_first_sequence(
    producer: &Producer,
    pending: Option<&PendingVerification>,
    append: &ProducerAppend<'_>,
) -> Result<(), AppendRejection> {
    let Some(pending) = pending else { return Ok(()) };
    let header = append.header;
    let sequence = header.base_sequence;
    let location = format_args!("offset {} in partition {}", header.base_offset, append.partition);
    if pending.starts_at_zero && sequence != 0 && producer.last().is_none() {
        return Err(out_of_order(format!(
            "Invalid sequence number for producer {} at {location}: {sequence} (incoming seq. number). \
             Expected sequence 0 for transactions v2 idempotent producer with no existing state.",
            header.producer_id
        )));
    }
    // Late batches (from an old epoch, or duplicates) also start verifications, and must not block
    // this batch.
    let is_next = producer.last().is_some() && check_sequence(producer, append).is_ok();
    if pending.epoch != ProducerEpoch(header.producer_epoch) || is_next {
        return Ok(());
    }
    if sequence > pending.lowest_sequence {
        return Err(out_of_order(format!(
            "Out of order sequence number for producer {} at {location}: {sequence} (incoming seq. number), \
             {} (earliest seen sequence)",
            header.producer_id, pending.lowest_sequence
        )));
    }
    Ok(())
}

fn check_sequence(producer: &Producer, append: &ProducerAppend<'_>) -> Result<(), AppendRejection> {
    let header = append.header;
    let sequence = header.base_sequence;
    let index = format_args!("offset {} in partition {}", header.base_offset, append.partition);
    if append.requires_known_producer && producer.epoch == ProducerEpoch::NONE {
        let message = format!("Producer {} has no batch before {index}", header.producer_id);
        return Err(AppendRejection::new(ErrorCode::UnknownProducerId, message));
    }
    if ProducerEpoch(header.producer_epoch) != producer.epoch {
        if sequence != 0 && producer.epoch != ProducerEpoch::NONE {
            return Err(out_of_order(format!(
                "Invalid sequence number for new epoch of producer {}at {index}: {} (request epoch), \
                 {sequence} (seq. number), {} (current producer epoch)",
                header.producer_id, header.producer_epoch, producer.epoch
            )));
        }
        return Ok(());
    }
    // A producer known only from a marker has last sequence -1, so its sequence restarts at 0.
    let last = producer.last_sequence();
    let follows = sequence == if last == i32::MAX { 0 } else { last + 1 };
    if producer.epoch == ProducerEpoch::NONE || follows {
        return Ok(());
    }
    Err(out_of_order(format!(
        "Out of order sequence number for producer {} at {index}: {sequence} (incoming seq. number), \
         {last} (current end sequence number)",
        header.producer_id
    )))
}

fn out_of_order(message: String) -> AppendRejection {
    AppendRejection::new(ErrorCode::OutOfOrderSequenceNumber, message)
}
