//! A partition's fetched batches, decoded lazily as polls consume records. Performs no I/O.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use ottla_client_core::{Error, TopicPartition};
use ottla_wire::Uuid;
use ottla_wire::records::{
    Batch, BatchError, Batches, CompressionType, EndTransactionMarker, Record, RecordHeader,
    RecordReader,
};

use super::positions::Position;
use super::record::ConsumerRecord;

/// A poll returns after decompressing this many bytes, even with fewer than `max.poll.records`
/// records. The fetch size limits apply only to compressed bytes.
const POLL_BYTES_MAX: usize = 4 << 20;

/// Options for reading batches.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadOptions {
    pub(super) check_crcs: bool,
    /// Whether to skip records from aborted transactions (`read_committed`).
    pub(super) committed_only: bool,
    /// Maximum decompressed size of a record in a compressed batch.
    pub(super) record_bytes_max: usize,
}

/// The remaining capacity of a poll's result.
#[derive(Clone, Copy, Debug)]
pub(super) struct PollBudget {
    records: usize,
    decompressed_bytes: usize,
}

impl PollBudget {
    pub(super) fn new(records: usize) -> Self {
        Self { records, decompressed_bytes: POLL_BYTES_MAX }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.records == 0 || self.decompressed_bytes == 0
    }

    pub(super) fn spend(&mut self, batch: &Batch, record: &Record) {
        self.records -= 1;
        if batch.attributes.compression() != Ok(CompressionType::None) {
            self.decompressed_bytes = self.decompressed_bytes.saturating_sub(memory_size(record));
        }
    }
}

/// A partition's buffered batches.
pub(super) struct CompletedFetch {
    pub(super) partition: TopicPartition,
    /// The position version that the batches were fetched for.
    pub(super) version: u64,
    batches: Batches,
    /// The current batch and its remaining records.
    current: Option<(Batch, RecordReader)>,
    /// The position after the records taken so far.
    next: Position,
    /// The producer ID and first offset of each aborted transaction that begins after the current
    /// batch, sorted by offset.
    aborted: VecDeque<(i64, i64)>,
    /// Producer IDs whose current transaction was aborted.
    aborting: HashSet<i64>,
    /// Whether compaction has removed a record from the batches that were opened.
    pub(super) is_compacted: bool,
    options: ReadOptions,
}

impl CompletedFetch {
    pub(super) fn new(
        partition: TopicPartition,
        version: u64,
        bytes: Bytes,
        position: Position,
        mut aborted: Vec<(i64, i64)>,
        options: ReadOptions,
    ) -> Self {
        aborted.sort_by_key(|(_, first_offset)| *first_offset);
        Self {
            partition,
            version,
            batches: Batches::new(bytes),
            current: None,
            next: position,
            aborted: aborted.into(),
            aborting: HashSet::new(),
            is_compacted: false,
            options,
        }
    }

    /// Moves records into `records` until the budget is spent. Returns the position after them, and
    /// whether the buffer is exhausted.
    pub(super) fn take(
        &mut self,
        budget: &mut PollBudget,
        records: &mut Vec<ConsumerRecord>,
    ) -> Result<(Position, bool), Error> {
        loop {
            if let Err(error) = self.take_from_current(budget, records) {
                // Compaction may have left a gap between the position and an oversized record.
                let oversized =
                    self.current.as_mut().and_then(|(_, reader)| reader.skip_oversized());
                return Err(Error::Unreadable {
                    partition: self.partition.clone(),
                    offset: oversized.unwrap_or(self.next.offset),
                    detail: error.to_string(),
                });
            }
            if budget.is_exhausted() {
                return Ok((self.next, false));
            }
            match self.batches.next() {
                None => return Ok((self.next, true)),
                Some(Err(error)) => return Err(self.unreadable(&error.to_string())),
                Some(Ok(batch)) => self.open(batch)?,
            }
        }
    }

    pub(super) fn topic_id(&self) -> Uuid {
        self.next.topic_id
    }

    /// Returns whether the data begins with an incomplete batch.
    pub(super) fn is_truncated_at_start(&self) -> bool {
        let rest = self.batches.rest();
        !rest.is_empty() && Batch::first(rest).is_err()
    }

    fn take_from_current(
        &mut self,
        budget: &mut PollBudget,
        records: &mut Vec<ConsumerRecord>,
    ) -> Result<(), BatchError> {
        let Some((batch, reader)) = &mut self.current else { return Ok(()) };
        while !budget.is_exhausted()
            && let Some(record) = reader.next()
        {
            let record = record?;
            budget.spend(batch, &record);
            self.next.offset = record.offset + 1;
            self.next.leader_epoch = leader_epoch(batch);
            records.push(consumer_record(&self.partition, batch, record));
        }
        if reader.is_finished() {
            self.next = position_after(batch, self.next.topic_id);
            self.current = None;
        }
        Ok(())
    }

    fn open(&mut self, batch: Batch) -> Result<(), Error> {
        let after = position_after(&batch, self.next.topic_id);
        // The first batch may begin before the position and, after compaction, may even end before
        // it.
        if after.offset <= self.next.offset {
            return Ok(());
        }
        self.is_compacted |=
            batch.base_offset > self.next.offset || batch.count <= batch.last_offset_delta;
        if self.options.check_crcs {
            batch.check_crc().map_err(|error| self.unreadable(&error.to_string()))?;
        }
        if self.is_filtered(&batch)? {
            self.next = after;
            return Ok(());
        }
        let reader = batch.reader().map_err(|error| self.unreadable(&error.to_string()))?;
        let reader =
            reader.starting_at(self.next.offset).with_record_limit(self.options.record_bytes_max);
        self.current = Some((batch, reader));
        Ok(())
    }

    fn is_filtered(&mut self, batch: &Batch) -> Result<bool, Error> {
        if self.options.committed_only && batch.has_producer_id() {
            while self.aborted.front().is_some_and(|(_, first)| *first <= batch.last_offset()) {
                self.aborting.extend(self.aborted.pop_front().map(|(producer, _)| producer));
            }
        }
        if batch.is_control() {
            if self.options.committed_only && self.is_abort_marker(batch)? {
                self.aborting.remove(&batch.producer_id);
            }
            return Ok(true);
        }
        Ok(self.options.committed_only
            && batch.is_transactional()
            && self.aborting.contains(&batch.producer_id))
    }

    fn is_abort_marker(&self, batch: &Batch) -> Result<bool, Error> {
        let mut records = batch.reader().map_err(|error| self.unreadable(&error.to_string()))?;
        let Some(Ok(marker)) = records.next_view() else { return Ok(false) };
        // Other kinds of control records are unrelated to transactions.
        let marker = EndTransactionMarker::read(marker.key, marker.value);
        Ok(marker.is_ok_and(|marker| !marker.is_commit))
    }

    fn unreadable(&self, detail: &str) -> Error {
        Error::Unreadable {
            partition: self.partition.clone(),
            offset: self.next.offset,
            detail: detail.to_owned(),
        }
    }
}

/// Builds a `ConsumerRecord` from a record and the metadata of its partition and batch.
pub(super) fn consumer_record(
    partition: &TopicPartition,
    batch: &Batch,
    record: Record,
) -> ConsumerRecord {
    ConsumerRecord {
        topic: Arc::clone(&partition.topic),
        partition: partition.partition,
        offset: record.offset,
        timestamp: record.timestamp,
        timestamp_type: batch.timestamp_type(),
        leader_epoch: leader_epoch(batch),
        key: record.key,
        value: record.value,
        headers: record.headers,
    }
}

fn memory_size(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record
        .headers
        .iter()
        .map(|header| size_of::<RecordHeader>() + header.key.len() + length(&header.value));
    length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

fn position_after(batch: &Batch, topic_id: Uuid) -> Position {
    Position { offset: batch.next_offset(), leader_epoch: leader_epoch(batch), topic_id }
}

fn leader_epoch(batch: &Batch) -> Option<i32> {
    Some(batch.partition_leader_epoch).filter(|epoch| *epoch >= 0)
}

#[cfg(test)]
pub(crate) mod samples;

#[cfg(test)]
mod tests {
    use ottla_wire::records::{BatchBuilder, BatchOptions, Compression};

    use super::samples::{batch, compressed, marker};
    use super::*;

    fn fetched(
        parts: &[Vec<u8>],
        offset: i64,
        aborted: &[(i64, i64)],
        committed: bool,
    ) -> CompletedFetch {
        let position = Position::new(Uuid::ZERO, offset);
        let options =
            ReadOptions { check_crcs: true, committed_only: committed, record_bytes_max: 2 << 20 };
        let key = TopicPartition::new("t", 0);
        CompletedFetch::new(key, 0, parts.concat().into(), position, aborted.to_vec(), options)
    }

    fn offsets(fetched: &mut CompletedFetch, max: usize) -> (Vec<i64>, i64, bool) {
        let mut records = Vec::new();
        let (position, done) =
            fetched.take(&mut PollBudget::new(max), &mut records).expect("readable");
        (records.iter().map(|record| record.offset).collect(), position.offset, done)
    }

    #[test]
    fn take_returns_records_from_the_position_on() {
        let mut fetched = fetched(&[batch(10, 5, -1), batch(20, 2, -1)], 12, &[], false);
        assert_eq!(offsets(&mut fetched, 2), (vec![12, 13], 14, false));
        assert_eq!(offsets(&mut fetched, 2), (vec![14, 20], 21, false));
        assert_eq!(offsets(&mut fetched, 5), (vec![21], 22, true));
    }

    #[test]
    fn old_message_formats_are_read_from_within_a_wrapper() {
        let segment = include_bytes!("../../../tests/golden/legacy/00000000000000000000.log");
        let mut fetched = fetched(&[segment.to_vec()], 10, &[], true);
        assert_eq!(offsets(&mut fetched, 7), ((10..17).collect(), 17, false));
        assert_eq!(offsets(&mut fetched, 99).1, 35);
    }

    #[test]
    fn large_compressed_batch_is_spread_over_several_polls() {
        let mut fetched = fetched(&[compressed(&[POLL_BYTES_MAX / 4; 10])], 1, &[], false);
        assert_eq!(offsets(&mut fetched, 500), (vec![1, 2, 3, 4], 5, false));
        assert_eq!(offsets(&mut fetched, 500), (vec![5, 6, 7, 8], 9, false));
        assert_eq!(offsets(&mut fetched, 500), (vec![9], 10, true));
    }

    #[test]
    fn record_above_the_limit_fails_at_its_offset_and_can_be_skipped() {
        let parts = [compressed(&[1, 3 << 20, 1])];
        let mut records = Vec::new();
        let taken = fetched(&parts, 0, &[], false).take(&mut PollBudget::new(9), &mut records);
        assert!(matches!(taken, Err(Error::Unreadable { offset: 1, .. })), "{taken:?}");
        assert_eq!(records.len(), 1);
        assert_eq!(offsets(&mut fetched(&parts, 2, &[], false), 9), (vec![2], 3, true));
    }

    #[test]
    fn read_committed_skips_aborted_transactions() {
        let parts = [
            batch(0, 2, 7),
            batch(2, 1, 8),
            marker(3, 7, false),
            batch(4, 1, 7),
            marker(5, 7, true),
            batch(6, 1, -1),
        ];
        let aborted = [(7, 0)];
        let mut committed = fetched(&parts, 0, &aborted, true);
        assert_eq!(offsets(&mut committed, 9), (vec![2, 4, 6], 7, true));
        let mut all = fetched(&parts, 0, &aborted, false);
        assert_eq!(offsets(&mut all, 9), (vec![0, 1, 2, 4, 6], 7, true));
    }

    #[test]
    fn read_committed_skips_a_transaction_that_started_first_and_aborted_last() {
        let parts = [
            batch(0, 1, 7),
            batch(1, 1, 8),
            marker(2, 8, false),
            marker(3, 7, false),
            batch(4, 1, -1),
        ];
        // The broker lists aborted transactions in the order of their markers.
        let mut committed = fetched(&parts, 0, &[(8, 1), (7, 0)], true);
        assert_eq!(offsets(&mut committed, 9), (vec![4], 5, true));
    }

    #[test]
    fn corrupt_and_incomplete_batches_are_detected() {
        let mut bytes = batch(10, 1, -1);
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        let mut records = Vec::new();
        let error = fetched(&[bytes], 10, &[], false)
            .take(&mut PollBudget::new(1), &mut records)
            .expect_err("corrupt data should be rejected");
        assert!(matches!(error, Error::Unreadable { offset: 10, .. }), "{error}");
        let cut = batch(10, 1, -1)[..30].to_vec();
        assert!(fetched(&[cut], 10, &[], false).is_truncated_at_start());
        assert!(!fetched(&[batch(10, 1, -1)], 10, &[], false).is_truncated_at_start());
    }

    #[test]
    fn record_above_the_limit_after_a_gap_fails_at_its_own_offset() {
        let compression = Compression::new(CompressionType::Zstd);
        let options = BatchOptions { base_offset: 1000, compression, ..BatchOptions::default() };
        let mut builder = BatchBuilder::new(options);
        let value = vec![0; 3 << 20];
        builder.append_at(5000, 1, None, Some(&value), &[]).expect("a valid record");
        let parts = [builder.build().expect("a valid batch").to_vec()];
        let taken = fetched(&parts, 1, &[], false).take(&mut PollBudget::new(9), &mut Vec::new());
        assert!(matches!(taken, Err(Error::Unreadable { offset: 5000, .. })), "{taken:?}");
    }
}
