//! The model of a partition: the batches that were sent, and which of them must survive.
use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_log::Log;

use crate::batches::{Batch, Record};

/// A batch as it was sent, with its assigned offset.
#[derive(Clone, Debug)]
pub struct SentBatch {
    /// The batch as a reader should find it.
    pub batch: Batch,
    /// Whether the log has acknowledged the batch.
    pub acked: bool,
    /// Whether a crash may have lost the batch while it was hidden below the log start offset.
    pub may_be_lost: bool,
    /// Offsets of the records that the cleaner has permanently removed.
    pub removed: BTreeSet<i64>,
}

/// A producer's state after its batches have been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerState {
    /// Epoch of the last batch or marker.
    pub epoch: ProducerEpoch,
    /// The next sequence number.
    pub next_sequence: i32,
    /// First offset of the open transaction.
    pub open: Option<i64>,
    /// Base offset of the last data batch in this epoch.
    pub last: Option<i64>,
    /// Timestamp of the producer's last batch.
    pub last_timestamp_ms: i64,
}

impl ProducerState {
    /// A new producer.
    pub const UNKNOWN: ProducerState = ProducerState {
        epoch: ProducerEpoch(0),
        next_sequence: 0,
        open: None,
        last: None,
        last_timestamp_ms: 0,
    };

    /// Returns whether the log may have expired this producer. There is some slack, because the
    /// cleaner may have removed the producer's latest records, which are a few milliseconds newer
    /// than the rest of their batch.
    pub fn has_expired(&self, now_ms: i64, expiration_ms: i64) -> bool {
        const SLACK_MS: i64 = 10;
        self.open.is_none()
            && now_ms.saturating_sub(self.last_timestamp_ms)
                >= expiration_ms.saturating_sub(SLACK_MS)
    }
}

/// A transaction's offset range.
#[derive(Clone, Copy, Debug)]
pub struct TransactionRange {
    /// Producer ID.
    pub producer_id: i64,
    /// First offset.
    pub first_offset: i64,
    /// Offset of the marker.
    pub marker_offset: i64,
}

/// A cleaner run that took effect, or may have.
#[derive(Clone, Copy, Debug)]
pub struct CleanerRun {
    /// End offset of the compacted range.
    pub to: i64,
    /// The cleaner may have seen keys up to this offset, and removed the records that they
    /// supersede.
    pub seen_to: i64,
    /// Time of the run.
    pub now_ms: i64,
}

/// Batches sent to a partition and not truncated.
#[derive(Debug, Default)]
pub struct History {
    /// The batches, in offset order.
    pub sent: Vec<SentBatch>,
    /// Batches that were rejected because the disk was full. A power loss can restore them until
    /// the log accepts writes again.
    pub failed: Vec<Batch>,
    /// The next offset. It is past the end of the last batch if the log was truncated inside a gap
    /// in the leader's offsets. A restart resets it.
    pub end: i64,
    /// The new start offset while a full truncation is in progress.
    pub full_truncation_offset: Option<i64>,
    /// The log start offset. Earlier records were deleted.
    pub log_start: i64,
    /// The highest log start offset so far. As in Kafka, earlier epochs are forgotten, even if a
    /// crash restores their records.
    pub log_start_max: i64,
    /// The durable log start offset, which a crash cannot undo.
    pub durable_log_start: i64,
    /// End offset of the committed records, which are never truncated.
    pub committed: i64,
    /// End offset of the records that are durable on disk.
    pub synced: i64,
    /// The cleaner runs.
    pub cleaner_runs: Vec<CleanerRun>,
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// Whether a crash has left a gap that looks like compaction. The cleanup policy must not
    /// change after that.
    pub has_holes: bool,
    /// The coordinator's decisions, by producer ID and first offset. `true` means commit.
    pub decided: BTreeMap<(i64, i64), bool>,
    /// Counter that makes record values unique.
    pub values: u64,
}

impl History {
    /// Records the offset up to which the log is durable.
    pub fn became_durable(&mut self, log: &Log) {
        let durable = if log.syncs() { log.durable_end() } else { log.recovery_point() };
        self.synced = self.synced.max(durable);
    }

    /// Appends a batch to the history.
    pub fn push(&mut self, batch: Batch, acked: bool) {
        self.end = batch.last_offset + 1;
        self.sent.push(SentBatch { batch, acked, may_be_lost: false, removed: BTreeSet::new() });
    }

    /// Adds the batches that failed on a full disk but reappeared after a power loss.
    pub fn restore_failed(&mut self, found: &[Batch]) {
        let failed = std::mem::take(&mut self.failed);
        for batch in found {
            if batch.base_offset >= self.end && failed.contains(batch) {
                self.push(batch.clone(), false);
            }
        }
    }

    /// Returns the end offset of the last batch that is entirely before `offset`.
    pub fn boundary(&self, offset: i64) -> i64 {
        let before = self.sent.iter().rfind(|sent| sent.batch.last_offset < offset);
        before.map_or(0, |sent| sent.batch.last_offset + 1)
    }

    /// Returns the offset after the last acknowledged batch.
    pub fn acked_end(&self) -> i64 {
        let acked = self.sent.iter().rfind(|sent| sent.acked);
        acked.map_or(0, |sent| sent.batch.last_offset + 1).max(self.durable_log_start)
    }

    /// Truncates the history to `offset`.
    pub fn truncate(&mut self, offset: i64) {
        self.sent.retain(|sent| sent.batch.last_offset < offset);
        self.end = self.end.min(offset);
        self.synced = self.synced.min(offset);
        self.committed = self.committed.min(offset);
        self.log_start = self.log_start.min(offset);
        self.durable_log_start = self.durable_log_start.min(offset);
        self.log_start_max = self.log_start_max.min(offset);
    }

    /// Marks the records before `offset` as deleted.
    pub fn delete_before(&mut self, offset: i64) {
        self.log_start = self.log_start.max(offset);
        self.log_start_max = self.log_start_max.max(offset);
    }

    /// Adopts the log's start and end offsets after a restart.
    pub fn adopt_offsets(&mut self, start: i64, end: i64) {
        let full_truncation_offset = self.full_truncation_offset.take();
        // A full truncation is atomic. The log can also be empty at another offset, if all its
        // remaining records were deleted.
        if start == end && full_truncation_offset == Some(start) {
            self.truncate_fully(start);
        }
        self.truncate(end);
        self.end = end;
        self.log_start = start;
        self.log_start_max = self.log_start_max.max(start);
        self.sent.iter_mut().for_each(|sent| sent.acked = true);
    }

    /// Marks the batches below the log start offset that a crash may have lost.
    pub fn mark_hidden_as_uncertain(&mut self, guaranteed_end: i64) {
        let log_start = self.log_start;
        let is_hidden =
            |sent: &&mut SentBatch| (guaranteed_end..log_start).contains(&sent.batch.last_offset);
        self.sent.iter_mut().filter(is_hidden).for_each(|sent| sent.may_be_lost = true);
    }

    /// Marks the records that compaction has removed.
    pub fn mark_compacted(&mut self, found: &[Batch]) {
        let seen_to = self.cleaner_runs.iter().map(|cleaning| cleaning.seen_to).max().unwrap_or(0);
        let found: BTreeMap<i64, &Batch> =
            found.iter().map(|batch| (batch.base_offset, batch)).collect();
        let log_start = self.log_start;
        let cleaned = |sent: &&mut SentBatch| {
            sent.batch.base_offset < seen_to && sent.batch.last_offset >= log_start
        };
        for SentBatch { batch, removed, .. } in self.sent.iter_mut().filter(cleaned) {
            let left = found.get(&batch.base_offset);
            let is_left = |record: &&Record| left.is_some_and(|left| left.records.contains(record));
            removed.extend(
                batch.records.iter().filter(|record| !is_left(record)).map(|record| record.offset),
            );
        }
    }

    /// Empties the history; the log continues at `offset`.
    pub fn truncate_fully(&mut self, offset: i64) {
        self.sent.clear();
        self.end = offset;
        self.full_truncation_offset = None;
        self.log_start = offset;
        self.durable_log_start = offset;
        self.synced = offset;
        self.log_start_max = offset;
        self.committed = offset;
        self.cleaner_runs.clear();
        self.decided.clear();
    }

    /// Returns the highest offset up to which the log has been compacted.
    pub fn cleaned_to(&self) -> i64 {
        self.cleaner_runs.iter().map(|cleaning| cleaning.to).max().unwrap_or(0)
    }

    /// Returns the batch that starts at `base_offset`.
    pub fn batch_at(&self, base_offset: i64) -> Option<&SentBatch> {
        let index = self.sent.binary_search_by_key(&base_offset, |sent| sent.batch.base_offset);
        index.ok().map(|index| &self.sent[index])
    }

    /// Returns the producer state that results from the batches at or after `from`.
    pub fn clients(&self, from: i64) -> BTreeMap<i64, ProducerState> {
        let mut clients: BTreeMap<i64, ProducerState> = BTreeMap::new();
        for sent in self.sent.iter().filter(|sent| sent.batch.last_offset >= from) {
            let batch = &sent.batch;
            let Some(producer) = batch.producer else { continue };
            let client = clients.entry(producer.id).or_insert(ProducerState {
                epoch: producer.epoch,
                next_sequence: 0,
                open: None,
                last: None,
                last_timestamp_ms: 0,
            });
            let times = batch.records.iter().map(|record| record.timestamp);
            client.last_timestamp_ms = times.max().unwrap_or(client.last_timestamp_ms);
            if client.epoch != producer.epoch {
                client.epoch = producer.epoch;
                client.next_sequence = 0;
                client.last = None;
            }
            if batch.commits.is_some() {
                client.open = None;
                continue;
            }
            client.next_sequence = producer.base_sequence + batch.offsets() as i32;
            client.last = Some(batch.base_offset);
            if batch.is_transactional && client.open.is_none() {
                client.open = Some(batch.base_offset);
            }
        }
        clients
    }

    /// Returns all aborted transactions.
    pub fn aborted(&self) -> Vec<TransactionRange> {
        self.ranges(|commits| commits == Some(false))
    }

    /// Returns all transactions. An open transaction ends at `i64::MAX`.
    pub fn transactions(&self) -> Vec<TransactionRange> {
        self.ranges(|_| true)
    }

    fn ranges(&self, is_match: impl Fn(Option<bool>) -> bool) -> Vec<TransactionRange> {
        let mut open: BTreeMap<i64, i64> = BTreeMap::new();
        let mut ranges = Vec::new();
        for SentBatch { batch, .. } in &self.sent {
            let Some(producer) = batch.producer.filter(|_| batch.is_transactional) else {
                continue;
            };
            if batch.commits.is_none() {
                open.entry(producer.id).or_insert(batch.base_offset);
            } else if let Some(first_offset) = open.remove(&producer.id)
                && is_match(batch.commits)
            {
                let producer_id = producer.id;
                let marker_offset = batch.base_offset;
                ranges.push(TransactionRange { producer_id, first_offset, marker_offset });
            }
        }
        if is_match(None) {
            ranges.extend(open.into_iter().map(|(producer_id, first_offset)| TransactionRange {
                producer_id,
                first_offset,
                marker_offset: i64::MAX,
            }));
        }
        ranges
    }
}
