//! The progress of consumer groups, share groups and copiers.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::TopicPartition;

use crate::model::{Log, Model};
use crate::{Commit, Exemption, GroupId, Outcome, Read, Source, Value, Violation};

/// A fetched offset comes from a commit that no acknowledged commit has definitely replaced.
pub(super) fn no_lost_commit(
    model: &Model,
    partition: &TopicPartition,
    log: &Log,
) -> Result<(), Violation> {
    let is_recreated = model.topic(partition).is_recreated;
    let limit = log.restored_end().unwrap_or(i64::MAX);
    for &(fetched_at, group, offset) in &log.fetched_offsets {
        let commits = || log.commits.iter().filter(|commit| commit.group == group);
        let latest = commits()
            .filter(|commit| commit.outcome == Outcome::Ok && commit.interval.end <= fetched_at)
            .max_by_key(|commit| commit.interval.start);
        let may_be_current = |commit: &Commit| match commit.outcome {
            Outcome::Ok => latest.is_none_or(|latest| commit.interval.end > latest.interval.start),
            Outcome::Failed => false,
            Outcome::Unknown => true,
        };
        let is_valid = match offset {
            Some(offset) => {
                commits().any(|commit| commit.offset.min(limit) == offset && may_be_current(commit))
            }
            None => latest.is_none(),
        };
        if !is_valid && !model.exempts(Exemption::OffsetsOfRecreatedTopic, is_recreated) {
            let detail = format!("{group} has offset {offset:?} for {partition} after {latest:?}");
            return Err(Violation::new("no lost commit", detail));
        }
    }
    Ok(())
}

/// No share consumer acquires a record after its acceptance was confirmed.
///
/// A deposed leader may still deliver the record, but cannot confirm a second acceptance. Only
/// deliveries that end in a confirmation therefore count.
pub(super) fn no_redelivery(
    model: &Model,
    partition: &TopicPartition,
    log: &Log,
) -> Result<(), Violation> {
    let deletable_before = model.deletable_before(partition);
    let mut confirmations = BTreeMap::new();
    for accept in log.accepts.iter().filter(|accept| accept.read.offset >= deletable_before) {
        let read = &accept.read;
        let first = *confirmations.entry((read.group, read.offset)).or_insert(accept.confirmed_at);
        if first < accept.acquired_after {
            let detail = format!("the record was already accepted at {first:?}: {read:?}");
            return Err(Violation::new("no redelivery after accept", detail));
        }
    }
    Ok(())
}

pub(super) fn no_repeated_copy(model: &Model) -> Result<(), Violation> {
    let mut committed = BTreeMap::new();
    for (value, source) in copies(model).filter(|(value, _)| model.is_committed(*value)) {
        if let Some(first) = committed.insert(source, value)
            && !model.topic(&source.partition).is_recreated
            && source.offset >= model.deletable_before(&source.partition)
        {
            let detail = format!("{first:?} and {value:?} are both copies of {source:?}");
            return Err(Violation::new("exactly-once copy", detail));
        }
    }
    Ok(())
}

/// The group has received every record that the scan of the topic found.
pub fn all_delivered(model: &Model, group: GroupId, topic: &str) -> Result<(), Violation> {
    let reads = model.reads.iter().filter(|(_, read)| read.group == Some(group));
    let delivered: BTreeSet<_> = reads.map(|(_, read)| read.value).collect();
    for read in retained_records(model, topic) {
        let Read { partition, offset, value, .. } = read;
        if !delivered.contains(value)
            && !model.exempts(Exemption::CompactionBeforeLoss, has_lost_successor(model, read))
        {
            let detail = format!("{group} did not receive {value:?} at {offset} of {partition}");
            return Err(Violation::new("every record delivered", detail));
        }
    }
    Ok(())
}

/// Returns true if a client saw a later record with the key of a retained record. Some replicas may
/// have compacted the log before they lost that later record.
fn has_lost_successor(model: &Model, read: &Read) -> bool {
    let mut seen = model.logs[&read.partition].records.iter();
    model.is_loss_permitted
        && model.topic(&read.partition).is_compacted
        && seen.any(|(offset, value)| *offset > read.offset && value.key() == read.value.key())
}

/// Every record that is not itself a copy has a copy.
pub fn all_copied(model: &Model, group: GroupId, topic: &str) -> Result<(), Violation> {
    let copies = copies(model).filter(|(value, _)| may_be_committed(model, *value));
    let copied: BTreeSet<_> = copies.map(|(_, source)| source).collect();
    for read in retained_records(model, topic) {
        let source = Source { group, partition: read.partition.clone(), offset: read.offset };
        if model.writes[&read.value].source.is_none() && !copied.contains(&source) {
            return Err(Violation::new("exactly-once copy", format!("{source:?} has no copy")));
        }
    }
    Ok(())
}

fn copies(model: &Model) -> impl Iterator<Item = (Value, &Source)> {
    model.writes.iter().filter_map(|(value, write)| Some((*value, write.source.as_ref()?)))
}

/// The scans reveal the outcome of every transaction, unless its records may have been removed.
fn may_be_committed(model: &Model, value: Value) -> bool {
    let partition = &model.writes[&value].partition;
    let topic = model.topic(partition);
    let may_be_removed =
        topic.is_compacted || topic.is_recreated || model.deletable_before(partition) > 0;
    let is_unknown = model
        .transaction_of(value)
        .is_some_and(|transaction| transaction.outcome == Outcome::Unknown);
    model.is_committed(value) || (is_unknown && may_be_removed)
}

/// Returns the scanned records that no replica was ever allowed to delete or compact.
fn retained_records<'a>(model: &'a Model, topic: &str) -> impl Iterator<Item = &'a Read> {
    let logs = model.logs.iter().filter(move |(partition, _)| *partition.topic == *topic);
    logs.flat_map(move |(partition, log)| {
        let deletable_before = model.deletable_before(partition);
        let is_superseded = model.superseded_in_scan(partition);
        log.scanned().filter(move |read| {
            read.offset >= deletable_before
                && !is_superseded(read.offset, read.value)
                && !(read.value.is_tombstone()
                    && model.may_be_deleted(partition, read.offset, read.value))
        })
    })
}
