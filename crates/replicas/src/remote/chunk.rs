//! Pure. The batches of one remote read, which serve any fetch from an offset among them.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_log::{AbortedTransaction, ReadOptions};
use ottla_remote_log::RemoteRecords;
use ottla_wire::records::BatchViews;

/// Whole batches, at least one.
#[derive(Debug)]
pub(super) struct Chunk {
    records: Bytes,
    /// The offset and the position behind each batch.
    ends: Vec<(i64, usize)>,
    /// Each with the offset of its marker; the largest offset if that comes after the chunk.
    aborted: Vec<(AbortedTransaction, i64)>,
}

/// The part of a chunk for one fetch.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Part {
    pub records: Bytes,
    pub aborted: Vec<AbortedTransaction>,
    /// True when it reaches the end of the chunk.
    pub(super) is_last: bool,
}

impl Chunk {
    /// `None` without a batch.
    pub fn new(RemoteRecords { records, aborted_transactions }: RemoteRecords) -> Option<Self> {
        let (mut ends, mut markers, mut position) = (Vec::new(), BTreeSet::new(), 0);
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

    /// The offset after its last batch.
    pub fn next_offset(&self) -> i64 {
        self.ends.last().map_or(-1, |(offset, _)| *offset)
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> usize {
        self.records.len() + size_of_val(self.ends.as_slice())
    }

    /// The whole batches that a read of the log would find.
    pub fn part(&self, options: &ReadOptions) -> Part {
        let first = self.ends.partition_point(|(offset, _)| *offset <= options.start_offset);
        let start = first.checked_sub(1).map_or(0, |before| self.ends[before].1);
        let ends = &self.ends[first..];
        let fitting = ends.partition_point(|(_, end)| end - start <= options.max_bytes);
        let taken = ends.get(..fitting.max(usize::from(options.min_one_batch)));
        let Some(&[.., (next_offset, end)]) = taken else { return Part::default() };
        // A consumer that is told of a transaction whose marker it has passed would skip the producer's next one.
        let aborted = self.aborted.iter().filter(|(aborted, marker)| {
            *marker >= options.start_offset && aborted.first_offset < next_offset
        });
        Part {
            records: self.records.slice(start..end),
            aborted: aborted.map(|(aborted, _)| *aborted).collect(),
            is_last: next_offset == self.next_offset(),
        }
    }
}
