//! Decides which records compaction is allowed to remove, following Kafka's rules.
//!
//! A record may be missing if the cleaner has processed both it and a later record with the same
//! key, if it is a tombstone that was retained for `delete.retention.ms`, or if its transaction was
//! aborted. An empty batch may be removed, or kept to preserve its producer's state.
use std::collections::BTreeMap;

use crate::batches::{Batch, Record};
use crate::history::{CleanerRun, History, SentBatch, TransactionRange};

/// Facts about the compactions of a log.
pub struct Evidence<'a> {
    /// The highest offset up to which the log has been compacted.
    pub cleaned_to: i64,
    /// The end offset of all segments that the cleaner has read.
    pub seen_to: i64,
    cleaner_runs: &'a [CleanerRun],
    aborted: Vec<TransactionRange>,
    /// For each key, the offset of the latest record that the cleaner may have seen.
    last_by_key: BTreeMap<&'a [u8], i64>,
    delete_retention_ms: i64,
}

impl<'a> Evidence<'a> {
    /// Collects the evidence from a log's history.
    pub fn new(history: &'a History, delete_retention_ms: i64) -> Evidence<'a> {
        let cleaned_to = history.cleaned_to();
        let aborted = history.aborted();
        let seen_to =
            history.cleaner_runs.iter().map(|cleaning| cleaning.seen_to).max().unwrap_or(0);
        let mut last_by_key = BTreeMap::new();
        let is_data =
            |batch: &Batch| batch.commits.is_none() && !is_in_transactions(batch, &aborted);
        for SentBatch { batch, .. } in history.sent.iter().filter(|sent| is_data(&sent.batch)) {
            for record in batch.records.iter().filter(|record| record.offset < seen_to) {
                last_by_key.insert(record.key.as_deref().unwrap_or_default(), record.offset);
            }
        }
        let cleaner_runs = &history.cleaner_runs;
        Evidence { cleaned_to, seen_to, cleaner_runs, aborted, last_by_key, delete_retention_ms }
    }

    /// Compares what remains of a batch, if anything, with the batch that was sent.
    pub fn check_batch(&self, sent: &SentBatch, found: Option<&Batch>) -> Result<(), String> {
        let SentBatch { batch, removed, .. } = sent;
        let left: &[Record] = found.map_or(&[], |found| &found.records);
        if let Some(found) = found {
            // A marker's type is lost when its record is removed.
            let commits = if left.is_empty() { found.commits } else { batch.commits };
            let as_sent = Batch { records: found.records.clone(), commits, ..batch.clone() };
            if *found != as_sent {
                return Err(format!("{batch:?} became {found:?}"));
            }
            let mut originals = batch.records.iter();
            for record in left {
                if !originals.any(|original| original == record) {
                    return Err(format!("{record:?} is not among {batch:?}"));
                }
                if removed.contains(&record.offset) {
                    return Err(format!("{record:?} is back, which the cleaner took"));
                }
            }
        }
        let lacks = |record: &&Record| !left.contains(record) && !removed.contains(&record.offset);
        for record in batch.records.iter().filter(lacks) {
            if !self.may_be_gone(batch, record) {
                return Err(format!(
                    "{record:?} of the batch at {} is gone, cleaned to {}",
                    batch.base_offset, self.cleaned_to
                ));
            }
        }
        Ok(())
    }

    fn may_be_gone(&self, batch: &Batch, record: &Record) -> bool {
        if record.offset < self.seen_to
            && (batch.commits.is_some() || is_in_transactions(batch, &self.aborted))
        {
            return true;
        }
        if record.offset >= self.cleaned_to {
            return false;
        }
        // The cleaner removes records without a key.
        if record.key.is_none() {
            return true;
        }
        let last = self.last_by_key.get(record.key.as_deref().unwrap_or_default());
        let is_superseded = last.is_some_and(|last| *last > record.offset);
        is_superseded || (record.value.is_none() && self.horizon_has_passed(record.offset))
    }

    /// Returns whether a tombstone's delete horizon has passed, which takes a second cleaner run
    /// `delete.retention.ms` after the first. The first run reads whole segments, so it can set the
    /// horizon beyond the offset that it cleaned to.
    fn horizon_has_passed(&self, offset: i64) -> bool {
        let Some((first, later)) = self.cleaner_runs.split_first() else { return false };
        let horizon = first.now_ms.saturating_add(self.delete_retention_ms);
        later.iter().any(|later| later.to > offset && later.now_ms >= horizon)
    }
}

/// Returns whether the batch belongs to an aborted transaction.
pub fn is_in_transactions(batch: &Batch, aborted: &[TransactionRange]) -> bool {
    let Some(producer) = batch.producer.filter(|_| batch.is_transactional) else { return false };
    aborted.iter().any(|range| {
        range.producer_id == producer.id
            && (range.first_offset..=range.marker_offset).contains(&batch.base_offset)
    })
}

/// Checks that each key appears at most once before `cleaned_to` after a cleaner run. Deleted
/// records that a crash has restored are ignored.
pub fn last_write_per_key(
    history: &History,
    found: &[Batch],
    cleaned_to: i64,
) -> Result<(), String> {
    let aborted = history.aborted();
    let mut seen: BTreeMap<&[u8], i64> = BTreeMap::new();
    let data = found
        .iter()
        .filter(|batch| batch.commits.is_none() && !is_in_transactions(batch, &aborted));
    for batch in data {
        let cleaned = history.log_start_max..cleaned_to;
        for record in batch.records.iter().filter(|record| cleaned.contains(&record.offset)) {
            let key = record.key.as_deref().unwrap_or_default();
            if let Some(earlier) = seen.insert(key, record.offset) {
                return Err(format!(
                    "the cleaner went to {cleaned_to} and left {key:?} at {earlier} and {}",
                    record.offset
                ));
            }
        }
    }
    Ok(())
}
