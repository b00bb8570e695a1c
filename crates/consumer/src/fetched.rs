//! Batches of one partition from a fetch response, decoded as polls take records. Pure.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use ottla_client_core::{Error, TopicPartition};
use ottla_wire::records::{Batch, Batches, EndTransactionMarker, RECORDS_BYTES_MAX};

use super::positions::Position;
use super::record::ConsumerRecord;

/// Options for reading batches.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReadOptions {
    pub(super) check_crcs: bool,
    /// Whether to skip records of aborted transactions (`read_committed`).
    pub(super) committed_only: bool,
}

/// Batches of one partition that wait to be read.
pub(super) struct Fetched {
    pub(super) partition: TopicPartition,
    /// Version of the position that they were fetched for.
    pub(super) version: u64,
    batches: Batches,
    /// Decoded records of the current batch.
    ready: VecDeque<ConsumerRecord>,
    /// Position after the records in `ready`.
    next: Position,
    /// Producer id and first offset of aborted transactions that begin after the current batch, by offset.
    aborted: VecDeque<(i64, i64)>,
    /// Producer ids whose current transaction was aborted.
    aborting: HashSet<i64>,
    options: ReadOptions,
}

impl Fetched {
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
            ready: VecDeque::new(),
            next: position,
            aborted: aborted.into(),
            aborting: HashSet::new(),
            options,
        }
    }

    /// Moves up to `max` records into `records`. Returns the position after them, and whether none are left.
    pub(super) fn take(
        &mut self,
        max: usize,
        records: &mut Vec<ConsumerRecord>,
    ) -> Result<(Position, bool), Error> {
        let mut left = max;
        loop {
            let count = left.min(self.ready.len());
            let mut last = None;
            records.reserve(count);
            for record in self.ready.drain(..count) {
                last =
                    Some(Position { offset: record.offset + 1, leader_epoch: record.leader_epoch });
                records.push(record);
            }
            left -= count;
            if left == 0 && !self.ready.is_empty() {
                return Ok((last.unwrap_or(self.next), false));
            }
            if left == 0 {
                return Ok((self.next, false));
            }
            match self.batches.next() {
                None => return Ok((self.next, true)),
                Some(Err(error)) => return Err(self.unreadable(&error.to_string())),
                Some(Ok(batch)) => self.open(&batch)?,
            }
        }
    }

    /// Whether the data begins with an incomplete batch.
    pub(super) fn is_truncated_at_start(&self) -> bool {
        let rest = self.batches.rest();
        !rest.is_empty() && Batch::first(rest).is_err()
    }

    fn open(&mut self, batch: &Batch) -> Result<(), Error> {
        let after = Position { offset: batch.next_offset(), leader_epoch: leader_epoch(batch) };
        // The first batch may begin before the position, and compaction may leave one that ends before it.
        if after.offset <= self.next.offset {
            return Ok(());
        }
        if self.options.check_crcs {
            batch.check_crc().map_err(|error| self.unreadable(&error.to_string()))?;
        }
        if !self.is_filtered(batch)? {
            self.unpack(batch)?;
        }
        self.next = after;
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
        let records = batch
            .records(RECORDS_BYTES_MAX)
            .map_err(|error| self.unreadable(&error.to_string()))?;
        let Some(Ok(marker)) = records.views().next() else { return Ok(false) };
        // Other kinds of control records do not concern transactions.
        let marker = EndTransactionMarker::read(marker.key, marker.value);
        Ok(marker.is_ok_and(|marker| !marker.is_commit))
    }

    fn unpack(&mut self, batch: &Batch) -> Result<(), Error> {
        let read = read_records(&self.partition, batch, self.next.offset, &mut self.ready);
        read.map_err(|detail| self.unreadable(&detail))
    }

    fn unreadable(&self, detail: &str) -> Error {
        Error::Unreadable {
            partition: self.partition.clone(),
            offset: self.next.offset,
            detail: detail.to_owned(),
        }
    }
}

/// Appends the records of `batch` from `first_offset` on to `into`. The error says why the rest can't be read.
pub(super) fn read_records(
    partition: &TopicPartition,
    batch: &Batch,
    first_offset: i64,
    into: &mut VecDeque<ConsumerRecord>,
) -> Result<(), String> {
    let records = batch.records(RECORDS_BYTES_MAX).map_err(|error| error.to_string())?;
    let leader_epoch = leader_epoch(batch);
    for record in records.iter() {
        let record = record.map_err(|error| error.to_string())?;
        if record.offset < first_offset {
            continue;
        }
        into.push_back(ConsumerRecord {
            topic: Arc::clone(&partition.topic),
            partition: partition.partition,
            offset: record.offset,
            timestamp: record.timestamp,
            timestamp_type: batch.timestamp_type(),
            leader_epoch,
            key: record.key,
            value: record.value,
            headers: record.headers,
        });
    }
    Ok(())
}

fn leader_epoch(batch: &Batch) -> Option<i32> {
    Some(batch.partition_leader_epoch).filter(|epoch| *epoch >= 0)
}

#[cfg(test)]
pub(crate) mod samples;

#[cfg(test)]
mod tests {
    use super::samples::{batch, marker};
    use super::*;

    fn fetched(parts: &[Vec<u8>], offset: i64, aborted: &[(i64, i64)], committed: bool) -> Fetched {
        let position = Position { offset, leader_epoch: None };
        let options = ReadOptions { check_crcs: true, committed_only: committed };
        let key = TopicPartition::new("t", 0);
        Fetched::new(key, 0, parts.concat().into(), position, aborted.to_vec(), options)
    }

    fn offsets(fetched: &mut Fetched, max: usize) -> (Vec<i64>, i64, bool) {
        let mut records = Vec::new();
        let (position, done) = fetched.take(max, &mut records).expect("readable");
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
    fn corrupt_and_incomplete_batches_are_detected() {
        let mut bytes = batch(10, 1, -1);
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        let mut records = Vec::new();
        let error = fetched(&[bytes], 10, &[], false).take(1, &mut records).expect_err("corrupt");
        assert!(matches!(error, Error::Unreadable { offset: 10, .. }), "{error}");
        let cut = batch(10, 1, -1)[..30].to_vec();
        assert!(fetched(&[cut], 10, &[], false).is_truncated_at_start());
        assert!(!fetched(&[batch(10, 1, -1)], 10, &[], false).is_truncated_at_start());
    }
}
