//! Downloads remote records into a local log. It needs no catalog, so a restore can use it too.
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_log::{EpochStart, RemotePart};
use ottla_object_store::ObjectStore;
use ottla_wire::records::BatchViews;

use crate::discovery::{FoundSegments, unreadable};
use crate::error::Result;
use crate::lineage::{Lineage, SegmentRange};
use crate::metadata::{PartitionId, RemoteSegment};
use crate::objects::{Manifest, SegmentKeys};
use crate::reader::read_records;
use crate::storage::request;

/// The remote records of a log, of which the newest are to become local.
#[derive(Debug)]
pub struct DownloadRequest<'a> {
    pub leader_epochs: &'a [EpochStart],
    pub log_start: i64,
    /// The offsets to download.
    pub offsets: Range<i64>,
    /// Segments whose manifests need not be read to find their offsets.
    pub known: &'a [RemoteSegment],
}

/// Reads consecutive remote segments in offset order.
#[derive(Debug)]
pub struct Download<'a> {
    store: &'a dyn ObjectStore,
    partition: &'a PartitionId,
    /// The state of the log before the first batch.
    before: RemotePart,
    ranges: VecDeque<SegmentRange>,
    /// The progress in the first of `ranges`.
    current: Option<OpenSegment>,
}

#[derive(Debug)]
struct OpenSegment {
    manifest: Arc<Manifest>,
    position: u64,
    /// The start of the batch that continues at `position`.
    buffer: BytesMut,
}

impl<'a> Download<'a> {
    /// Finds the segments in the bucket. The download starts at a segment boundary before the
    /// requested offsets, or after the last of them that no segment has.
    ///
    /// # Errors
    /// Fails if object storage fails or an index is corrupt.
    pub async fn plan(
        store: &'a dyn ObjectStore,
        partition: &'a PartitionId,
        wanted: DownloadRequest<'_>,
    ) -> Result<Self> {
        let DownloadRequest { leader_epochs, log_start, offsets, known } = wanted;
        let prefix = partition.key_prefix();
        let found = request(store, &prefix, FoundSegments::list(store, partition, known)).await?;
        let segments: Vec<_> = found.complete.into_iter().map(|it| Arc::new(it.segment)).collect();
        let epochs = leader_epochs.to_vec();
        let lineage = Lineage { epochs, log_start, local_start: offsets.end, log_end: offsets.end };

        // Producer state is known only at the end of a segment.
        let preceding = (segments.iter())
            .filter(|segment| lineage.shared_end(segment) == segment.next_offset())
            .filter(|segment| (log_start..offsets.start).contains(&segment.end_offset))
            .max_by_key(|segment| segment.end_offset);
        let first = preceding.map_or(log_start, |segment| segment.next_offset());
        let ranges = last_ranges(&lineage, &segments, first..offsets.end);
        let start = ranges.front().map_or(offsets.end, |range| range.offsets.start);
        let before = match preceding.filter(|_| start == first) {
            Some(segment) => segment.download_remote_part(store, partition, log_start).await?,
            None => RemotePart {
                log_start: start,
                local_start: start,
                leader_epochs: Vec::new(),
                producer_snapshot: Bytes::new(),
            },
        };
        Ok(Self { store, partition, before, ranges, current: None })
    }

    /// Returns the initial state of a log that receives the batches.
    #[must_use]
    pub fn remote_part(&self) -> &RemotePart {
        &self.before
    }

    /// Skips the segments that end at or before `offset`.
    pub fn skip_to(&mut self, offset: i64) {
        self.ranges.retain(|range| range.offsets.end > offset);
        self.current = None;
    }

    /// Reads about `bytes_max` bytes, and returns the batches that are now complete, or `None` at
    /// the end. Segments are read from their start, so the caller may already have some batches.
    ///
    /// # Errors
    /// Fails if object storage fails or a segment is corrupt.
    pub async fn next_batches(&mut self, bytes_max: usize) -> Result<Option<Bytes>> {
        let store = self.store;
        let Some(SegmentRange { segment, offsets }) = self.ranges.front() else { return Ok(None) };
        let keys = SegmentKeys::new(self.partition, segment);
        let mut open = match self.current.take() {
            Some(open) => open,
            None => {
                let manifest = Arc::new(Manifest::download(store, &keys).await?);
                OpenSegment { manifest, position: 0, buffer: BytesMut::new() }
            }
        };
        let range = open.position..segment.bytes.min(open.position + bytes_max as u64);
        if !range.is_empty() {
            let bytes = read_records(store, &keys.records, &open.manifest, range).await?;
            open.position += bytes.len() as u64;
            open.buffer.extend_from_slice(&bytes);
        }

        let damaged = |detail: &str| unreadable(store, &keys.records, detail);
        let mut complete_bytes = 0;
        let mut is_past_end = false;
        for batch in BatchViews::new(&open.buffer) {
            let batch = batch.map_err(|error| damaged(&error.to_string()))?;
            if batch.base_offset >= offsets.end {
                is_past_end = true;
                break;
            }
            batch.check_crc().map_err(|error| damaged(&error.to_string()))?;
            complete_bytes += batch.size();
        }
        let batches = open.buffer.split_to(complete_bytes).freeze();
        if !is_past_end && open.position < segment.bytes {
            self.current = Some(open);
        } else if is_past_end || open.buffer.is_empty() {
            self.ranges.pop_front();
        } else {
            return Err(damaged("its last batch is truncated"));
        }
        Ok(Some(batches))
    }
}

/// Covers as much of `offsets` as possible, without a gap and up to their end. `segments` are
/// sorted by start offset.
fn last_ranges(
    lineage: &Lineage,
    segments: &[Arc<RemoteSegment>],
    offsets: Range<i64>,
) -> VecDeque<SegmentRange> {
    let mut ranges = VecDeque::new();
    let mut end = offsets.end;
    for segment in segments.iter().rev() {
        let start = segment.start_offset.max(offsets.start);
        if start < end && lineage.shared_end(segment) >= end {
            ranges.push_front(SegmentRange { segment: Arc::clone(segment), offsets: start..end });
            end = start;
        }
    }
    ranges
}
