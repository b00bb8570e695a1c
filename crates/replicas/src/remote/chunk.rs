//! The batches from a remote read, which can serve a fetch at any of their offsets. This module
//! performs no I/O.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_log::{AbortedTransaction, ReadOptions};
use ottla_tiered::RemoteRecords;
use ottla_wire::records::BatchViews;

/// One or more complete batches.
#[derive(Debug)]
pub(super) struct Chunk {
    records: Bytes,
    /// The offset and byte position after each batch.
    ends: Vec<(i64, usize)>,
    /// Aborted transactions and the offsets of their markers, or `i64::MAX` if the marker is after
    /// the chunk.
    aborted: Vec<(AbortedTransaction, i64)>,
}

/// The part of a chunk returned to a fetch.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ChunkSlice {
    pub records: Bytes,
    pub aborted: Vec<AbortedTransaction>,
    /// True if this part extends to the end of the chunk.
    pub(super) is_last: bool,
}

impl Chunk {
    /// Indexes the batches from a read. Returns `None` if there are none.
    pub fn new(RemoteRecords { records, aborted_transactions }: RemoteRecords) -> Option<Self> {
        let mut ends = Vec::new();
        let mut markers = BTreeSet::new();
        let mut position = 0;
        for batch in BatchViews::new(&records).map_while(Result::ok) {
            let header = batch.header();
            position += header.size();
            ends.push((header.next_offset(), position));
            if header.is_control() {
                markers.insert((header.producer_id, header.base_offset));
            }
        }
        let with_marker = |aborted: AbortedTransaction| {
            let AbortedTransaction { producer_id, first_offset } = aborted;
            let mut later = markers.range((producer_id, first_offset)..=(producer_id, i64::MAX));
            (aborted, later.next().map_or(i64::MAX, |(_, offset)| *offset))
        };
        let aborted = aborted_transactions.into_iter().flatten().map(with_marker).collect();
        (!ends.is_empty()).then_some(Self { records, ends, aborted })
    }

    /// Returns the offset after the last batch.
    pub fn next_offset(&self) -> i64 {
        self.ends.last().map_or(-1, |(offset, _)| *offset)
    }

    /// Returns the chunk's memory usage.
    pub fn bytes(&self) -> usize {
        self.records.len() + size_of_val(self.ends.as_slice())
    }

    /// Returns the complete batches that a log read with `options` would return.
    pub fn part(&self, options: &ReadOptions) -> ChunkSlice {
        let first = self.ends.partition_point(|(offset, _)| *offset <= options.start_offset);
        let start = first.checked_sub(1).map_or(0, |before| self.ends[before].1);
        let ends = &self.ends[first..];
        let fitting = ends.partition_point(|(_, end)| end - start <= options.max_bytes);
        let taken = ends.get(..fitting.max(usize::from(options.min_one_batch)));
        let Some(&[.., (next_offset, end)]) = taken else { return ChunkSlice::default() };
        // Omit transactions whose marker the consumer has passed, or it would skip the producer's
        // next transaction.
        let aborted = self.aborted.iter().filter(|(aborted, marker)| {
            *marker >= options.start_offset && aborted.first_offset < next_offset
        });
        ChunkSlice {
            records: self.records.slice(start..end),
            aborted: aborted.map(|(aborted, _)| *aborted).collect(),
            is_last: next_offset == self.next_offset(),
        }
    }
}
