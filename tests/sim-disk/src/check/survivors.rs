//! Checks the surviving records, their order and their offsets.
use ottla_log::Log;

use super::{Evidence, Guarantees};
use crate::batches::Batch;
use crate::history::{History, SentBatch};

/// Compares the batches in the log with the batches that were sent. Returns the base offsets of
/// batches that are missing from the middle of the log but were not guaranteed to be durable. As in
/// Kafka, a compacted log cannot distinguish gaps left by a crash from gaps left by compaction.
pub fn check(
    log: &Log,
    history: &History,
    found: &[Batch],
    guarantees: Guarantees,
) -> Result<Vec<i64>, String> {
    let start = log.log_start_offset();
    let end = log.log_end_offset();
    check_bounds(history, start, end, guarantees)?;
    let mut lost = Vec::new();
    let may_have_holes = log.config().cleanup_policy.compact && !guarantees.is_alive;
    let evidence = Evidence::new(history, log.config().delete_retention_ms);
    let mut found_batches = found.iter().peekable();
    for sent in history.sent.iter().filter(|sent| sent.batch.last_offset >= start) {
        let batch = &sent.batch;
        if batch.base_offset >= end || start == end {
            break;
        }
        let here = found_batches.next_if(|found| found.base_offset == batch.base_offset);
        if here == Some(batch) && sent.removed.is_empty() {
            continue;
        }
        let is_guaranteed = batch.base_offset < guarantees.end && !sent.may_be_lost;
        if may_have_holes && here.is_none() && !is_guaranteed {
            lost.push(batch.base_offset);
            continue;
        }
        if batch.base_offset >= evidence.seen_to {
            return Err(format!("where {batch:?} was sent there is {here:?}"));
        }
        evidence.check_batch(sent, here)?;
    }
    if let Some(unknown) = found_batches.next() {
        return Err(format!("nobody sent {unknown:?} so"));
    }
    Ok(lost)
}

fn check_bounds(
    history: &History,
    start: i64,
    end: i64,
    guarantees: Guarantees,
) -> Result<(), String> {
    if guarantees.is_alive && (start, end) != (history.log_start, history.end) {
        let expected = (history.log_start, history.end);
        return Err(format!("the log goes from {start} to {end} instead of {expected:?}"));
    }
    if start == end && history.full_truncation_offset == Some(start) {
        return Ok(());
    }
    let guaranteed = history.boundary(guarantees.end);
    if end < guaranteed {
        return Err(format!("the log ends at {end}, but {guaranteed} was promised"));
    }
    if end > history.end {
        return Err(format!("the log ends at {end}, but no more than {} was sent", history.end));
    }
    let holds_end =
        |sent: &SentBatch| (sent.batch.base_offset + 1..=sent.batch.last_offset).contains(&end);
    if end > start && history.sent.iter().any(holds_end) {
        return Err(format!("the log ends at {end}, within a batch"));
    }
    if start < history.durable_log_start {
        return Err(format!("the log starts at {start}, before {}", history.durable_log_start));
    }
    // If directory operations are unordered, a crash can lose the first segment's directory entry
    // and keep the second's.
    let may_start_late = !guarantees.ordered_directory_ops && guaranteed <= start;
    if start > history.log_start && !may_start_late {
        return Err(format!("the log starts at {start}, after {}", history.log_start));
    }
    Ok(())
}
