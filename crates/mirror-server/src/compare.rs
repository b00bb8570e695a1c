//! Compares a partition's records with the source's, in one bounded step per request.
//!
//! This module reads the two logs. `comparison` compares their batches, and `last_values` compares the
//! result of compaction.

mod comparison;
mod last_values;
mod source_log;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_log::{Isolation, Log, ReadOptions};
use ottla_mirror::protocol::{Finding, Response};
use ottla_mirror::state::{Notice, Phase};
use ottla_replicas::timestamp;
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::time::Instant;

use self::comparison::{Comparison, Side};
use self::last_values::LastValues;
use self::source_log::SourceLog;
use crate::copying::{PartitionCopy, blocking};
use crate::link::Link;
use crate::schemas::uses;
use crate::source::MirrorError;

/// The size of one read from either log.
const READ_BYTES: usize = 2 << 20;

/// A request ends after reading this much from the two logs together, or after this time.
const STEP_BYTES: usize = 64 << 20;
const STEP_TIME: Duration = Duration::from_secs(3);

/// The number of compacted partitions whose keys are kept between requests.
const SUSPENDED_MAX: usize = 8;

/// The keys of unfinished comparisons, oldest first.
#[derive(Default)]
pub(crate) struct Suspended(Mutex<VecDeque<(Position, LastValues)>>);

/// Where a comparison continues, and between which offsets it runs.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Position {
    partition: TopicIdPartition,
    start: i64,
    next: i64,
    end: i64,
}

/// Compares the records from offset `from` on. Records that have yet to be copied are not reported.
pub(crate) async fn records(
    link: &Link,
    topic: &str,
    partition: i32,
    from: i64,
) -> Result<Response, MirrorError> {
    let topic_id = link.host.image().topics.id_of(topic).ok_or_else(not_leader)?;
    let partition = TopicIdPartition::new(topic_id, partition);
    let copy = link.copies.all().get(&partition).cloned().ok_or_else(not_leader)?;
    let name = copy.name();
    let source = SourceLog::open(&link.source, &copy).await?;

    // The destination follows the source's offsets, so its own are read first.
    let local = with_log(&copy, Log::offsets)?;
    let source_start = source.offset(timestamp::EARLIEST).await?;
    let source_end = source.offset(timestamp::LATEST).await?;
    let end = source_end.min(mirrored_end(&copy, local.high_watermark)?);
    let start = source_start.max(local.log_start);
    let position = Position { partition, start, next: from.max(start), end };

    let mut findings = Vec::new();
    let deleted = from.max(source_start)..local.log_start.min(end);
    if !deleted.is_empty() {
        let text = format!(
            "The destination lacks the offsets {} to {} of {name}, which the source still has.",
            deleted.start,
            deleted.end - 1
        );
        // Before the way back, each cluster has applied its retention on its own.
        let is_unsafe = copy.stored.reversed_start.is_none();
        findings.push(Finding { is_unsafe, ..Finding::note(text) });
    }
    let is_sampled = from == 0 && start < end && !uses::has_query_state(topic);
    if is_sampled && !uses::are_copied(link, &link.host.image()) {
        let sampled = Arc::clone(&copy);
        // The last offset can be a transaction marker.
        let offsets = [start, start.max(end - 2)];
        let samples = move || {
            offsets.map(|offset| read_local(&sampled, offset).is_ok_and(uses::has_schema_id))
        };
        if blocking(samples).await?.contains(&true) {
            findings.push(uses::missing(link, topic).await?);
        }
    }

    let is_compacted =
        with_log(&copy, |log| log.config().cleanup_policy.compact || log.cleaned_to() > 0)?;
    let mut comparison = Comparison::new(position.next..end, is_compacted);
    if is_compacted {
        comparison.last_values = link.comparisons.resume(position);
    }
    let mut comparison = run(comparison, &source, &copy).await?;
    // A record after `end` may have replaced any key on one side.
    if comparison.last_values.is_some()
        && (source.offset(timestamp::LATEST).await? != end
            || with_log(&copy, Log::high_watermark)? != end)
    {
        comparison.last_values = None;
    }
    findings.extend(comparison.findings(&name));
    let is_exhaustive = comparison.last_values.as_ref().is_some_and(LastValues::is_exhaustive);
    if !is_exhaustive
        && copy.stored.notices.iter().any(|notice| matches!(notice, Notice::Compacted { .. }))
    {
        findings.push(Finding::difference(format!(
            "{name} may lack tombstones, and not all of its keys could be compared. To accept that, \
             use --recover."
    )));
    }
    let next = comparison.next_offset();
    if let Some((next, last_values)) = next.zip(comparison.last_values) {
        link.comparisons.suspend(Position { next, ..position }, last_values);
    }
    let findings = findings.into_iter().map(|finding| finding.about(topic)).collect();
    Ok(Response::Compared { findings, next })
}

impl Suspended {
    /// Returns the keys before a position, if they are known.
    fn resume(&self, position: Position) -> Option<LastValues> {
        if position.next == position.start {
            return Some(LastValues::default());
        }
        let mut all = self.0.lock();
        let index = all.iter().position(|(stored, _)| {
            stored.partition == position.partition && stored.next == position.next
        })?;
        let (stored, last_values) = all.remove(index)?;
        (stored == position).then_some(last_values)
    }

    fn suspend(&self, position: Position, last_values: LastValues) {
        let mut all = self.0.lock();
        if all.len() == SUSPENDED_MAX {
            all.pop_front();
        }
        all.push_back((position, last_values));
    }
}

/// Advances a comparison by at least one offset, and until the limits of a step are reached.
async fn run(
    mut comparison: Comparison,
    source: &SourceLog<'_>,
    copy: &Arc<PartitionCopy>,
) -> Result<Comparison, MirrorError> {
    let deadline = Instant::now() + STEP_TIME;
    let first = comparison.next_offset();
    let mut bytes = 0;
    while let Some(offset) = comparison.next_offset() {
        let has_advanced = Some(offset) != first;
        if has_advanced && (bytes >= STEP_BYTES || Instant::now() >= deadline) {
            break;
        }
        let side = comparison.next_side();
        let read = match side {
            Side::Source => source.read(offset).await,
            Side::Destination => {
                let copy = Arc::clone(copy);
                blocking(move || read_local(&copy, offset)).await?
            }
        };
        let records = match read {
            Ok(records) => records,
            // The next request looks up the leader and the log start offsets again.
            Err(_) if has_advanced => break,
            Err(error) => return Err(error),
        };
        bytes += records.len();
        let added = blocking(move || comparison.add(side, records).map(|()| comparison));
        comparison = added.await?.map_err(MirrorError::Failed)?;
    }
    Ok(comparison)
}

fn mirrored_end(copy: &PartitionCopy, high_watermark: i64) -> Result<i64, MirrorError> {
    match copy.stored.phase {
        Phase::Mirroring => Ok(high_watermark),
        Phase::Stopped(handover) => Ok(handover.offset),
        Phase::Aligning(_) | Phase::Truncating { .. } | Phase::Stopping { .. } => {
            Err(MirrorError::Failed("The partition is being aligned or stopped.".to_owned()))
        }
    }
}

fn read_local(copy: &PartitionCopy, start_offset: i64) -> Result<Bytes, MirrorError> {
    let options = ReadOptions {
        start_offset,
        max_bytes: READ_BYTES,
        min_one_batch: true,
        isolation: Isolation::LogEnd,
    };
    let slice = with_log(copy, |log| log.read(options))?.map_err(unreadable)?.slice;
    let records = slice.read().map_err(unreadable)?;
    if slice.is_stale() { Err(not_leader()) } else { Ok(records) }
}

fn with_log<T>(copy: &PartitionCopy, read: impl FnOnce(&Log) -> T) -> Result<T, MirrorError> {
    copy.partition.with_log(|log| read(log)).ok_or_else(not_leader)
}

fn unreadable(error: impl Display) -> MirrorError {
    MirrorError::Failed(format!("The destination's log cannot be read: {error}."))
}

fn not_leader() -> MirrorError {
    MirrorError::Unavailable("The broker does not lead this partition of the mirror.".to_owned())
}
