//! The list of remote segments in a snapshot. Each is encoded as the `__remote_log_metadata` record
//! that adds it.
use std::collections::BTreeSet;
use std::ops::Range;

use bytes::Bytes;
use ottla_ids::NodeId;
use ottla_tiered::{PartitionId, RemoteSegment, SegmentChange, SegmentEvent, SegmentState};
use ottla_wire::TopicIdPartition;
use ottla_wire::codec::Reader;
use ottla_wire::records::crc32c;

use super::{Manifest, Piece, PieceWriter, RemoteSegments};
use crate::batches::Chunk;
use crate::error::{Error, Result};
use crate::format::{FormatError, body, frame, list, put_bytes, put_list};
use crate::rebuild::BatchLocation;
use crate::storage::LogStore;

const MAGIC: &[u8; 4] = b"OTSR";

impl LogStore {
    /// Returns the remote segments in the latest snapshot, excluding any that have since expired.
    ///
    /// # Errors
    /// Fails if an object storage request fails or an object is corrupt.
    pub async fn remote_segments(&self, partition: &PartitionId) -> Result<Vec<RemoteSegment>> {
        let key = partition.key();
        let manifest = self.latest_snapshot(key).await?;
        let Some(remote) = manifest.as_ref().and_then(|manifest| manifest.remote.as_ref()) else {
            return Ok(Vec::new());
        };
        let mut segments = self.listed_segments(key, remote).await?;
        let listed = self.list(&partition.key_prefix()).await?;
        let present: BTreeSet<String> = listed.into_iter().map(|object| object.key).collect();
        segments.retain(|it| partition.object_keys(it).iter().all(|key| present.contains(key)));
        Ok(segments)
    }

    /// Downloads a snapshot's list of remote segments.
    pub(crate) async fn listed_segments(
        &self,
        key: TopicIdPartition,
        remote: &RemoteSegments,
    ) -> Result<Vec<RemoteSegment>> {
        let source = BatchLocation::from_piece(key, &remote.segments);
        let bytes = self.download(&source).await?;
        decode(&bytes).map_err(|cause| self.format_error(&source.key, cause))
    }

    /// Returns the piece that lists the segments covering `offsets`, uploading it unless the
    /// previous manifest already has it.
    pub(crate) async fn segment_list(
        &self,
        partition: &PartitionId,
        offsets: Range<i64>,
        previous: Option<&Manifest>,
        writer: &mut PieceWriter,
    ) -> Result<Piece> {
        let before = previous.and_then(|it| Some(&it.remote.as_ref()?.segments));
        let catalog = self.parts.catalog.as_ref().filter(|it| it.is_loaded(partition));
        let known = catalog.map(|catalog| catalog.segments(partition)).unwrap_or_default();
        let segments: Vec<RemoteSegment> = (known.into_iter())
            .filter(|(_, state)| *state == SegmentState::CopyFinished)
            .map(|(segment, _)| segment)
            .filter(|it| it.start_offset < offsets.end && it.end_offset >= offsets.start)
            .collect();
        // A new leader's catalog may lag behind the previous leader's.
        let is_lagging = segments.iter().all(|segment| segment.next_offset() < offsets.end);
        match before.filter(|before| is_lagging && before.offsets.end == offsets.end) {
            Some(before) => return Ok(before.clone()),
            None if catalog.is_none() => return Err(Error::NotLoaded),
            None => {}
        }
        let bytes = encode(partition, segments)?;
        match before.filter(|it| it.bytes == bytes.len() && it.crc == crc32c(&bytes)) {
            Some(before) => Ok(Piece { offsets, ..before.clone() }),
            None => writer.write(self, Chunk { compacted_to: offsets.start, offsets, bytes }).await,
        }
    }
}

fn encode(partition: &PartitionId, segments: Vec<RemoteSegment>) -> Result<Bytes> {
    let record = |segment| {
        let partition = partition.clone();
        let change = SegmentChange::Added(segment);
        let event = SegmentEvent {
            partition,
            broker_id: NodeId::NONE,
            timestamp_ms: -1,
            change,
            writer: None,
        };
        event.encode().map_err(|error| Error::Batch { detail: error.to_string() })
    };
    let records: Vec<Bytes> = segments.into_iter().map(record).collect::<Result<_>>()?;
    let mut out = Vec::new();
    put_list(&mut out, &records, |record, out| put_bytes(out, record));
    Ok(frame(MAGIC, &out).into())
}

fn decode(bytes: &Bytes) -> std::result::Result<Vec<RemoteSegment>, FormatError> {
    list(&mut Reader::new(&body(MAGIC, bytes)?), |reader| {
        match SegmentEvent::decode(&reader.bytes(false)?).map_err(FormatError::Corrupt)? {
            Some(SegmentEvent { change: SegmentChange::Added(segment), .. }) => Ok(segment),
            _ => Err(FormatError::Corrupt(
                "it contains a record that does not add a segment".to_owned(),
            )),
        }
    })
}
