//! The state of one partition in a search (a `PartitionScan`): its remaining offsets and a bounded record
//! buffer. No I/O.
//!
//! Fetches only go forward, so a newest-first search reads windows of offsets, each preceding the
//! previous window. The window size grows as long as the records fit in the buffer, which also gets
//! it across gaps left by compaction and transactions.
//!
//! A record larger than the buffer is oversized, and a lane holds at most one such record. If the
//! search has no room for it, the lane defers it: the lane keeps only the offset and timestamp, and
//! fetches the record again when it is needed.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use ottla_client::{ConsumerRecord, RecordHeader};

/// Number of offsets in the first window.
const FIRST_WINDOW: i64 = 128;

/// A partition being searched.
pub(super) struct PartitionScan {
    is_backward: bool,
    /// Offsets that have been neither buffered nor returned.
    unread: Range<i64>,
    /// The offsets being fetched. No record may be taken from the buffer until the window is
    /// complete.
    window: Option<Range<i64>>,
    window_length: i64,
    /// Records in offset order.
    buffer: VecDeque<ConsumerRecord>,
    bytes: usize,
    /// Limit on `bytes`, which may be exceeded by at most one record.
    bytes_max: usize,
    /// The size of the last record in the buffer, if that record is deferred. It still counts in `bytes`.
    deferred_bytes: Option<usize>,
    /// Whether the window is refetching a deferred record.
    is_reloading: bool,
}

impl PartitionScan {
    pub(super) fn new(unread: Range<i64>, is_backward: bool, bytes_max: usize) -> Self {
        let buffer = VecDeque::new();
        Self {
            is_backward,
            unread,
            window: None,
            window_length: FIRST_WINDOW,
            buffer,
            bytes: 0,
            bytes_max,
            deferred_bytes: None,
            is_reloading: false,
        }
    }

    /// Begins the next window if the buffer is empty, and returns the offset from which to read.
    pub(super) fn open_window(&mut self) -> Option<i64> {
        if self.window.is_some() || !self.buffer.is_empty() || self.unread.is_empty() {
            return None;
        }
        let Range { start, end } = self.unread;
        let start = if self.is_backward {
            start.max(end.saturating_sub(self.window_length))
        } else {
            start
        };
        self.window = Some(start..end);
        self.window_length = self.window_length.saturating_mul(4);
        Some(start)
    }

    /// Adds a fetched record. If the window overflows the buffer, keeps the part that is needed
    /// first. An oversized record larger than `available_bytes` is deferred.
    pub(super) fn add(&mut self, mut record: ConsumerRecord, available_bytes: usize) {
        let Some(window) = self.window.as_mut().filter(|window| window.contains(&record.offset))
        else {
            return;
        };
        // The consumer may rewind after a log truncation.
        if self.buffer.back().is_some_and(|last| last.offset >= record.offset) {
            return;
        }
        if !self.is_backward && self.bytes >= self.bytes_max {
            window.end = record.offset;
            return;
        }
        let record_bytes = size(&record);
        self.bytes += record_bytes;
        while self.is_backward
            && self.bytes > self.bytes_max
            && let Some(dropped) = self.buffer.pop_front()
        {
            // In a backward search, a deferred record is the only record in the buffer.
            self.bytes -= self.deferred_bytes.take().unwrap_or_else(|| size(&dropped));
            window.start = dropped.offset + 1;
            self.window_length = window.end - window.start;
        }
        if record_bytes > self.bytes_max.max(available_bytes) && !self.is_reloading {
            record.key = None;
            record.value = None;
            record.headers = Vec::new();
            self.deferred_bytes = Some(record_bytes);
        }
        self.buffer.push_back(detached(record));
    }

    /// Returns the size of the records held in memory.
    pub(super) fn buffered_bytes(&self) -> usize {
        self.bytes - self.deferred_bytes.unwrap_or(0)
    }

    /// If the next record is deferred, opens a window for just that record and returns its offset.
    pub(super) fn reload(&mut self) -> Option<i64> {
        if self.deferred_bytes.is_none() || self.buffer.len() > 1 {
            return None;
        }
        let offset = self.next()?.offset;
        self.unread = self.remaining();
        self.buffer.clear();
        self.bytes = 0;
        self.deferred_bytes = None;
        self.is_reloading = true;
        self.window = Some(offset..offset + 1);
        Some(offset)
    }

    /// Notes that everything before `offset` was fetched. Returns true if that completes the
    /// window.
    pub(super) fn advance_to(&mut self, offset: i64) -> bool {
        // A forward search can return buffered records without waiting for the rest of the window.
        let is_enough =
            !self.is_backward && self.bytes >= self.bytes_max / 2 && !self.buffer.is_empty();
        let Some(window) = self.window.take_if(|window| offset >= window.end || is_enough) else {
            return false;
        };
        if self.is_backward {
            self.unread.end = window.start;
        } else {
            self.unread.start = window.end.min(offset);
        }
        self.is_reloading = false;
        true
    }

    /// Returns the next record's timestamp, or `None` if the record has not been fetched yet or the
    /// lane is exhausted.
    pub(super) fn next_timestamp(&self) -> Option<i64> {
        self.next().map(|record| record.timestamp)
    }

    /// Removes the next record. Call [`PartitionScan::reload`] first, because a deferred record has no content.
    pub(super) fn take(&mut self) -> Option<ConsumerRecord> {
        self.next()?;
        let record =
            if self.is_backward { self.buffer.pop_back() } else { self.buffer.pop_front() }?;
        self.bytes -= size(&record);
        Some(record)
    }

    /// Returns the offsets that have not been taken yet.
    pub(super) fn remaining(&self) -> Range<i64> {
        match self.next() {
            Some(next) if self.is_backward => self.unread.start..next.offset + 1,
            Some(next) => next.offset..self.unread.end,
            None => self.unread.clone(),
        }
    }

    /// Returns the offset at which a later search resumes.
    pub(super) fn cursor(&self) -> i64 {
        if self.is_backward { self.remaining().end } else { self.remaining().start }
    }

    fn next(&self) -> Option<&ConsumerRecord> {
        let next = if self.is_backward { self.buffer.back() } else { self.buffer.front() };
        next.filter(|_| self.window.is_none())
    }
}

fn size(record: &ConsumerRecord) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let headers = record
        .headers
        .iter()
        .map(|header| size_of::<RecordHeader>() + header.key.len() + length(&header.value));
    size_of::<ConsumerRecord>()
        + length(&record.key)
        + length(&record.value)
        + headers.sum::<usize>()
}

/// Copies a record's bytes, so that it does not keep the whole fetch response in memory.
fn detached(mut record: ConsumerRecord) -> ConsumerRecord {
    let headers =
        record.headers.iter_mut().flat_map(|header| [Some(&mut header.key), header.value.as_mut()]);
    for bytes in headers.chain([record.key.as_mut(), record.value.as_mut()]).flatten() {
        *bytes = Bytes::copy_from_slice(bytes);
    }
    record
}

#[cfg(test)]
mod tests {
    use ottla_client::TimestampType;

    use super::*;

    fn record(offset: i64) -> ConsumerRecord {
        ConsumerRecord {
            topic: "t".into(),
            partition: 0,
            offset,
            timestamp: offset,
            timestamp_type: TimestampType::CreateTime,
            leader_epoch: None,
            key: None,
            value: Some(vec![0; if offset % 97 == 0 { 9000 } else { 10 }].into()),
            headers: Vec::new(),
        }
    }

    /// Reads a log seven records per poll, starting a new lane from the cursor after every `page`
    /// records.
    fn read(log: &[i64], all: Range<i64>, is_backward: bool, page: usize) -> (Vec<i64>, usize) {
        let mut scan = PartitionScan::new(all.clone(), is_backward, 4000);
        let mut taken = Vec::new();
        let mut windows = 0;
        while !scan.remaining().is_empty() {
            if let Some(start) = scan.open_window().or_else(|| scan.reload()) {
                windows += 1;
                let mut polls = log[log.partition_point(|offset| *offset < start)..].chunks(7);
                let is_closed = polls.any(|poll| {
                    poll.iter().for_each(|offset| scan.add(record(*offset), 0));
                    assert!(scan.bytes < 4000 + 10_000);
                    scan.advance_to(poll[poll.len() - 1] + 1)
                });
                assert!(is_closed || scan.advance_to(all.end));
            }
            if scan.deferred_bytes.is_some() && scan.buffer.len() == 1 {
                continue;
            }
            let Some(next) = scan.take() else { continue };
            assert_eq!(next.value, record(next.offset).value);
            taken.push(next.offset);
            if taken.len().is_multiple_of(page) {
                let left =
                    if is_backward { all.start..scan.cursor() } else { scan.cursor()..all.end };
                scan = PartitionScan::new(left, is_backward, 4000);
            }
        }
        (taken, windows)
    }

    #[test]
    fn each_record_is_returned_once_across_gaps_and_pages() {
        let log: Vec<i64> = (5..400).chain((1_000_000_000..1_000_000_900).step_by(3)).collect();
        for (is_backward, page) in [(false, 1000), (true, 1000), (false, 13), (true, 13)] {
            let (mut taken, windows) = read(&log, 0..2_000_000_000, is_backward, page);
            if is_backward {
                taken.reverse();
            }
            assert_eq!(taken, log, "{is_backward} {page}");
            assert!(windows < 200, "{windows} windows");
        }
    }

    #[test]
    fn oversized_record_without_room_is_deferred_and_read_again() {
        for is_backward in [false, true] {
            let mut scan = PartitionScan::new(97..98, is_backward, 4000);
            assert_eq!(scan.open_window(), Some(97));
            scan.add(record(97), 5000);
            assert!(scan.advance_to(98));
            assert_eq!(scan.buffered_bytes(), 0);
            assert_eq!(scan.next_timestamp(), Some(97));

            assert_eq!(scan.reload(), Some(97));
            assert_eq!(scan.remaining(), 97..98);
            scan.add(record(97), 0);
            assert!(scan.advance_to(98));
            assert_eq!(scan.reload(), None);
            assert_eq!(scan.take(), Some(record(97)));
            assert!(scan.remaining().is_empty());
        }
    }
}
