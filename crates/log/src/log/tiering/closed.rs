//! A closed segment and all the data that is copied with it to remote storage.
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_wire::records::BatchView;
use ottla_world::File;
use ottla_world::disk::read_exact_at;

use crate::epochs::{EPOCHS_FILE, EpochStart, contradicting_epoch, epochs_within};
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::replay::replay;
use crate::producers::Producers;
use crate::segment::{Scan, Segment};

/// Offsets and size of a closed segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentSummary {
    /// Base offset of the segment.
    pub base_offset: i64,
    /// Base offset of the next segment.
    pub next_offset: i64,
    /// Size of the `.log` file in bytes.
    pub bytes: u64,
}

/// The five files that accompany a remote segment, in Kafka's formats.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SegmentIndexes {
    /// `.index`.
    pub offset: Bytes,
    /// `.timeindex`.
    pub time: Bytes,
    /// `.snapshot` at the base offset of the next segment.
    pub producer_snapshot: Bytes,
    /// `leader-epoch-checkpoint` from the log start to the end of the segment.
    pub leader_epochs: Bytes,
    /// `.txnindex`; empty when no transaction was aborted.
    pub transaction: Bytes,
}

/// A closed segment that can be read without the log's lock. Its contents match the log unless the
/// log has been truncated in the meantime.
#[derive(Debug)]
pub struct ClosedSegment {
    summary: SegmentSummary,
    max_timestamp: i64,
    /// Leader epochs from the log start offset to the end of the segment.
    epochs: Vec<EpochStart>,
    transaction_index: Bytes,
    records: Arc<dyn File>,
    /// All segments up to and including this segment, used to rebuild a missing producer snapshot.
    segments: Vec<Segment>,
    /// An empty producer state to start from.
    producers: Producers,
}

impl Log {
    /// Returns the closed segments that contain `offset` or higher offsets, oldest first.
    pub fn closed_segments(&self, offset: i64) -> impl Iterator<Item = SegmentSummary> {
        let segments = self.segments.range(self.floor_base(offset)..);
        segments.clone().zip(segments.skip(1)).map(|((base_offset, segment), (next_offset, _))| {
            SegmentSummary {
                base_offset: *base_offset,
                next_offset: *next_offset,
                bytes: segment.bytes(),
            }
        })
    }

    /// Opens the first of [`Log::closed_segments`].
    pub fn closed_segment(&self, offset: i64) -> Result<Option<ClosedSegment>> {
        let Some(summary) = self.closed_segments(offset).next() else { return Ok(None) };
        let segment = &self.segments[&summary.base_offset];
        segment.check_complete(summary.next_offset)?;
        let segments = self.segments.range(..=summary.base_offset);
        Ok(Some(ClosedSegment {
            summary,
            max_timestamp: segment.retention_timestamp()?,
            epochs: epochs_within(self.epochs.entries(), 0..summary.next_offset),
            transaction_index: segment.transaction_index_bytes()?,
            records: segment.records().handle()?,
            segments: segments
                .map(|(_, segment)| segment.duplicate(&self.location, &self.config))
                .collect(),
            producers: self.producers.empty_at(0),
        }))
    }
}

impl ClosedSegment {
    /// Returns the segment's offsets and size.
    pub fn summary(&self) -> SegmentSummary {
        self.summary
    }

    /// Returns the maximum timestamp, or the file's modification time if no record has a timestamp.
    pub fn max_timestamp(&self) -> i64 {
        self.max_timestamp
    }

    /// Returns the segment's leader epochs, with start offsets clamped to its base offset.
    pub fn leader_epochs(&self) -> Vec<EpochStart> {
        epochs_within(&self.epochs, self.summary.base_offset..self.summary.next_offset)
    }

    /// Returns true if the segment contains an abort marker.
    pub fn has_aborted(&self) -> bool {
        !self.transaction_index.is_empty()
    }

    /// Reads a byte range of the `.log` file. Blocks on disk I/O.
    pub fn read(&self, range: Range<u64>) -> Result<Bytes> {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        read_exact_at(self.records.as_ref(), &mut bytes, range.start)
            .map_err(self.segment().records().name().io_error("read"))?;
        Ok(bytes.into())
    }

    /// Checks the checksum, offsets and leader epoch of every batch. Blocks on disk I/O.
    pub fn verify(&self) -> Result<()> {
        let file = self.segment().records();
        let mut scan = Scan::batches(file, 0, self.summary.bytes).below(self.summary.next_offset);
        while let Some(located) = scan.next()? {
            let position = located.position;
            BatchView::first(scan.borrow(&located)?)
                .and_then(|batch| batch.check_crc())
                .map_err(|error| Error::batch(&file.path(), position, error))?;
            if let Some(listed) = contradicting_epoch(&self.epochs, &located.header) {
                let detail =
                    format!("batch at {position}: {EPOCHS_FILE} has epoch {listed} for it");
                return Err(Error::corrupt(&file.path(), detail));
            }
        }
        Ok(())
    }

    /// Reads the indexes. Blocks on disk I/O.
    pub fn read_indexes(&self) -> Result<SegmentIndexes> {
        let (offset, time) = self.segment().search_index_bytes()?;
        Ok(SegmentIndexes {
            offset,
            time,
            producer_snapshot: self.producer_snapshot()?,
            leader_epochs: EpochStart::checkpoint_text(&self.epochs).into(),
            transaction: self.transaction_index.clone(),
        })
    }

    fn segment(&self) -> &Segment {
        self.segments.last().expect("the list includes this segment")
    }

    /// Builds the producer snapshot for the end of the segment by replaying batches on top of the
    /// latest valid snapshot.
    fn producer_snapshot(&self) -> Result<Bytes> {
        let end = self.summary.next_offset;
        let mut producers = self.producers.empty_at(0);
        for offset in [end].into_iter().chain(self.segments.iter().rev().map(Segment::base_offset))
        {
            if producers.read_snapshot_at(offset)? {
                break;
            }
        }
        let start = producers.end_offset();
        for segment in self.segments.iter().filter(|segment| segment.base_offset() >= start) {
            replay(&mut producers, segment, end)?;
        }
        producers.snapshot_bytes()
    }
}
