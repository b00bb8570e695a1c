//! The contents and the order of one partition.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::TopicPartition;

use crate::model::{Log, Model};
use crate::{Exemption, Violation};

pub(super) fn one_value_per_offset(partition: &TopicPartition, log: &Log) -> Result<(), Violation> {
    for ((offset, value), (next_offset, other)) in
        log.records.iter().zip(log.records.iter().skip(1))
    {
        if offset == next_offset {
            let detail = format!("{partition} had {value:?} and {other:?} at offset {offset}");
            return Err(Violation::new("one value per offset", detail));
        }
    }
    Ok(())
}

pub(super) fn log_start_offset(
    model: &Model,
    partition: &TopicPartition,
    log: &Log,
) -> Result<(), Violation> {
    let limit = model.deletable_before(partition);
    if log.highest_start_offset > limit {
        let detail = format!(
            "{partition} started at offset {}, but deletion was requested only before {limit}",
            log.highest_start_offset
        );
        return Err(Violation::new("no unrequested deletion", detail));
    }
    log.scan.as_ref().map_or(Ok(()), |scan| no_lost_deletion(model, partition, scan.offsets.start))
}

/// No leader starts below an offset up to which every replica has acknowledged DeleteRecords.
pub fn no_lost_deletion(
    model: &Model,
    partition: &TopicPartition,
    start: i64,
) -> Result<(), Violation> {
    let deleted_before = model.logs.get(partition).map_or(0, |log| log.deleted_before);
    if start < deleted_before && !model.may_lose_records(partition) {
        let detail = format!(
            "{partition} starts at offset {start}, but the records before {deleted_before} were deleted"
        );
        return Err(Violation::new("no lost deletion", detail));
    }
    Ok(())
}

/// A producer whose retry is not recognized bumps its epoch, and also repeats the later batches.
pub(super) fn no_duplicate(
    model: &Model,
    partition: &TopicPartition,
    log: &Log,
) -> Result<(), Violation> {
    let deletable_before = model.deletable_before(partition);
    let follows_repeated_send = |first, value| {
        let session = model.writes[&value].session;
        log.records_from(first)
            .any(|(_, other)| other < value && model.writes[&other].session == session)
    };
    let may_be_forgotten = |value| {
        deletable_before > 0 || !model.topic(partition).is_current_for(model.writes[&value].session)
    };
    let mut offsets = BTreeMap::new();
    for (offset, value) in log.records_from(deletable_before) {
        if let Some(first) = offsets.insert(value, offset)
            && model.writes[&value].is_idempotent
            && !model.exempts(
                Exemption::DuplicateAfterDeletion,
                may_be_forgotten(value) && follows_repeated_send(first, value),
            )
        {
            let detail = format!("{partition} has {value:?} at offsets {first} and {offset}");
            return Err(Violation::new("no duplicate", detail));
        }
    }
    Ok(())
}

pub(super) fn producer_order(
    model: &Model,
    partition: &TopicPartition,
    log: &Log,
) -> Result<(), Violation> {
    let mut last_offsets = BTreeMap::new();
    for (value, &offset) in &log.acknowledged {
        let write = &model.writes[value];
        if write.is_idempotent
            && let Some(last) = last_offsets.insert(write.session.id, offset)
            && offset < last
        {
            let detail =
                format!("{partition} has {value:?} at {offset}, and an earlier send at {last}");
            return Err(Violation::new("producer order", detail));
        }
    }
    Ok(())
}

/// A producer bumps its epoch after it gives up on a batch, or when a leader rejects its next
/// sequence number. A leader may do so only if some of the producer's batches were removed.
pub fn justified_epoch_bump(model: &Model, topic: &str) -> Result<(), Violation> {
    let mut writes = model.writes.iter().filter(|(_, write)| {
        *write.partition.topic == *topic && write.is_idempotent && write.transaction.is_none()
    });
    let may_have_gap = writes.any(|(value, write)| {
        let partition = &write.partition;
        model.may_lose_records(partition)
            || model.deletable_before(partition) > 0
            || model.logs.get(partition).is_none_or(|log| !log.acknowledged.contains_key(value))
    });
    if may_have_gap {
        return Ok(());
    }
    let detail = format!("a producer of {topic} bumped its epoch, although no send failed");
    Err(Violation::new("no spurious sequence error", detail))
}

/// A consumer neither goes back nor skips a record, unless its position may have been deleted.
pub(super) fn consecutive_polls(
    model: &Model,
    partition: &TopicPartition,
    log: &Log,
) -> Result<(), Violation> {
    let deletable_before = model.deletable_before(partition);
    let is_compacted = model.topic(partition).is_compacted;
    for read in &log.reads {
        let Some(position) = read.position.filter(|position| *position != read.offset) else {
            continue;
        };
        if read.offset < position && position >= deletable_before {
            return Err(Violation::new("poll order", format!("a consumer went back: {read:?}")));
        }
        let skipped = log
            .records_from(position.max(deletable_before))
            .take_while(|(offset, _)| *offset < read.offset)
            .find(|(_, value)| !read.reads_committed || model.is_committed(*value));
        if !is_compacted && let Some((offset, value)) = skipped {
            let detail = format!("a consumer skipped {value:?} at offset {offset}: {read:?}");
            return Err(Violation::new("no lost write", detail));
        }
    }
    Ok(())
}

/// A scan finds every committed record whose offset is unknown, unless records may have been removed.
pub(super) fn confirmed_in_scan(
    model: &Model,
    partition: &TopicPartition,
    log: &Log,
) -> Result<(), Violation> {
    let is_complete = log.scan.as_ref().is_some_and(|scan| scan.offsets.start == 0);
    if log.confirmed.is_empty() || !is_complete || model.topic(partition).is_compacted {
        return Ok(());
    }
    let found: BTreeSet<_> = log.scanned().map(|read| read.value).collect();
    let mut missing =
        log.confirmed.iter().filter(|value| !found.contains(value) && model.is_committed(**value));
    let Some(first) = missing.next() else { return Ok(()) };
    let detail = format!("{partition} lacks {first:?} and {} more", missing.count());
    Err(Violation::new("no unseen write", detail))
}

/// A scan finds every committed record, or in a compacted topic a later record with the same key.
/// Once a tombstone has expired, the scan finds no earlier record with its key.
pub(super) fn complete_scan(
    model: &Model,
    partition: &TopicPartition,
    log: &Log,
) -> Result<(), Violation> {
    let Some(scan) = &log.scan else { return Ok(()) };
    let is_compacted = model.topic(partition).is_compacted;
    let found: BTreeSet<_> = log.scanned().map(|read| read.offset).collect();
    let is_superseded = model.superseded_in_scan(partition);
    for (offset, value) in log.records_from(scan.offsets.start) {
        if found.contains(&offset) || is_superseded(offset, value) || !model.is_committed(value) {
            continue;
        }
        let may_be_deleted = model.may_be_deleted(partition, offset, value);
        if may_be_deleted && log.scanned().all(|read| read.value.key() != value.key()) {
            continue;
        }
        let mut reads = log.reads.iter().filter(|read| read.value == value);
        let may_be_late = offset >= scan.offsets.end
            && !log.acknowledged.contains_key(&value)
            && reads.all(|read| read.session.started_at > scan.session.started_at);
        if model.exempts(Exemption::WriteAfterProducerClosed, may_be_late) {
            continue;
        }
        let property = match model.transaction_of(value) {
            _ if may_be_deleted => "deleted key stays deleted",
            Some(transaction) if transaction.was_read => "no torn transaction",
            _ if is_compacted => "latest value per key",
            _ => "no unseen write",
        };
        let detail = format!("{partition} lacks {value:?} at offset {offset}: {scan:?}");
        return Err(Violation::new(property, detail));
    }
    Ok(())
}
