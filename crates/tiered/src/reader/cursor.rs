//! Iterates over a remote segment's batches using ranged reads.
use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use ottla_object_store::ObjectStore;
use ottla_wire::records::{BatchHeader, HEADER_BYTES};

use crate::discovery::unreadable;
use crate::error::{Error, Result};
use crate::lineage::SegmentRange;
use crate::metadata::PartitionId;
use crate::objects::{Manifest, SegmentKeys};
use crate::storage::{RemoteStorage, blocking, request};

/// Extra bytes read to cover the distance from an index entry to the target batch. This is four
/// times the default `index.interval.bytes`.
const SEEK_SLACK_BYTES: usize = 16 << 10;

/// A cursor over the batches in a piece.
pub(super) struct Cursor<'a> {
    storage: &'a RemoteStorage,
    keys: SegmentKeys,
    manifest: Arc<Manifest>,
    base_offset: i64,
    segment_bytes: u64,
    offsets: Range<i64>,
    position: u64,
    /// The bytes already read, starting at `position`.
    buffer: Bytes,
    /// Minimum size of a ranged read.
    request_bytes: usize,
}

impl<'a> Cursor<'a> {
    /// Creates a cursor before the first batch of a piece. `expected_bytes` is roughly how much the
    /// caller will read.
    pub(super) async fn new(
        storage: &'a RemoteStorage,
        partition: &PartitionId,
        segment_range: &SegmentRange,
        expected_bytes: usize,
    ) -> Result<Self> {
        let keys = SegmentKeys::new(partition, &segment_range.segment);
        Ok(Self {
            storage,
            manifest: storage.manifest(&segment_range.segment, &keys).await?,
            keys,
            base_offset: segment_range.segment.start_offset,
            segment_bytes: segment_range.segment.bytes,
            offsets: segment_range.offsets.clone(),
            position: 0,
            buffer: Bytes::new(),
            request_bytes: expected_bytes.saturating_add(SEEK_SLACK_BYTES),
        })
    }

    /// Uses the time index to skip leading records older than `timestamp`.
    pub(super) fn skip_to_time(&mut self, timestamp: i64) {
        let offset = self.manifest.indexes.offset_before(self.base_offset, timestamp);
        self.offsets.start = self.offsets.start.max(offset);
    }

    /// Moves to the first batch of the piece.
    pub(super) async fn seek(&mut self) -> Result<()> {
        let offset = self.offsets.start;
        self.position = self.manifest.indexes.position_before(self.base_offset, offset);
        let is_right = match self.any_header().await {
            Ok(header) => header
                .is_some_and(|header| (self.base_offset..=offset).contains(&header.base_offset)),
            Err(Error::Unreadable { .. }) => false,
            Err(error) => return Err(error),
        };
        // The index is only a hint. If it is wrong, scan from the start of the segment.
        if !is_right && self.position > 0 {
            self.position = 0;
            self.buffer = Bytes::new();
        }
        while let Some(header) = self.any_header().await?
            && header.last_offset() < offset
        {
            self.skip(header.size());
        }
        Ok(())
    }

    /// Returns the batch header at the cursor, or `None` at the end of the piece.
    pub(super) async fn header(&mut self) -> Result<Option<BatchHeader>> {
        Ok(self.any_header().await?.filter(|header| header.base_offset < self.offsets.end))
    }

    /// Returns at least `bytes` bytes from the cursor, unless the segment ends first.
    pub(super) async fn peek(&mut self, bytes: usize) -> Result<Bytes> {
        let target_end = self.segment_bytes.min(self.position.saturating_add(bytes as u64));
        let mut end = self.position + self.buffer.len() as u64;
        let mut ranges = vec![self.buffer.clone()];
        while end < target_end {
            let range = self
                .read(end..target_end.max(end.saturating_add(self.request_bytes as u64)))
                .await?;
            end += range.len() as u64;
            ranges.push(range);
        }
        ranges.retain(|range| !range.is_empty());
        self.buffer = if ranges.len() == 1 { ranges.remove(0) } else { ranges.concat().into() };
        Ok(self.buffer.clone())
    }

    pub(super) fn skip(&mut self, bytes: usize) {
        self.position += bytes as u64;
        self.buffer.advance(bytes.min(self.buffer.len()));
    }

    pub(super) fn damaged(&self, detail: impl std::fmt::Display) -> Error {
        self.storage.unreadable(&self.keys.records, format!("batch at {}: {detail}", self.position))
    }

    async fn any_header(&mut self) -> Result<Option<BatchHeader>> {
        if self.position >= self.segment_bytes {
            return Ok(None);
        }
        let bytes = self.peek(HEADER_BYTES).await?;
        let header = BatchHeader::read(&bytes).map_err(|error| self.damaged(error))?;
        if self.position + header.size() as u64 > self.segment_bytes {
            return Err(self.damaged("it ends beyond the segment"));
        }
        Ok(Some(header))
    }

    async fn read(&self, range: Range<u64>) -> Result<Bytes> {
        let range = range.start..range.end.min(self.segment_bytes);
        let store = self.storage.parts.store.as_ref();
        read_records(store, &self.keys.records, &self.manifest, range).await
    }
}

/// Reads from the start of a range in a segment: the whole range or, if the segment is compressed,
/// the rest of one chunk.
pub(crate) async fn read_records(
    store: &dyn ObjectStore,
    key: &str,
    manifest: &Arc<Manifest>,
    range: Range<u64>,
) -> Result<Bytes> {
    let start = range.start;
    let damaged = |detail: &str| unreadable(store, key, &format!("position {start}: {detail}"));
    let stored = match &manifest.chunks {
        None => range,
        Some(chunks) => chunks.stored_range(start).ok_or_else(|| damaged("no chunk holds it"))?,
    };
    let mut bytes = request(store, key, store.get_range(key, stored)).await?;
    if manifest.chunks.is_some() {
        let manifest = Arc::clone(manifest);
        let unpack = move || manifest.chunks.as_ref().expect("checked above").unpack(&bytes, start);
        bytes = blocking(unpack).await?.map_err(|detail| damaged(&detail))?;
    }
    if bytes.is_empty() { Err(damaged("the object ends too early")) } else { Ok(bytes) }
}
