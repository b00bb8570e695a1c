//! The `.rsm-manifest` object, a JSON document that describes how the records are chunked and where
//! each index is in `.indexes`.
use bytes::Bytes;
use ottla_ids::NodeId;
use ottla_java::json::Json;
use ottla_log::{EpochStart, SegmentIndexes};
use ottla_wire::Uuid;

use super::Chunks;
use crate::metadata::{PartitionId, RemoteSegment};

/// The chunk size that Aiven's plugin uses to read a segment written by Ottla.
const CHUNK_BYTES: u64 = 4 << 20;

/// The indexes, in the order they appear in `.indexes`. The last one may be null.
const INDEX_NAMES: [&str; 5] =
    ["offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"];

/// A manifest, with the indexes that it points to.
#[derive(Debug)]
pub(crate) struct Manifest {
    pub(crate) indexes: SegmentIndexes,
    /// `None` if the `.log` object is an unmodified copy of the segment file.
    pub(crate) chunks: Option<Chunks>,
}

impl Manifest {
    /// Parses the `.rsm-manifest` and `.indexes` objects, or returns the reason why they are
    /// unreadable.
    pub(crate) fn parse(manifest: &[u8], indexes: &Bytes) -> Result<Self, String> {
        let manifest = Json::parse(manifest)?;
        if manifest.get("version").and_then(Json::as_str) != Some("1") {
            return Err("only manifest version 1 is supported".to_owned());
        }
        if manifest.get("encryption").is_some_and(|encryption| !encryption.is_null()) {
            return Err("the segment is encrypted (rsm.config.encryption.enabled), which Ottla does not read".to_owned());
        }
        let locations = member(&manifest, "segmentIndexes")?;
        let [offset, time, producer_snapshot, leader_epochs, transaction] =
            INDEX_NAMES.map(|name| {
                let location = member(locations, name)?;
                if location.is_null() {
                    return Ok(Bytes::new());
                }
                let position = number(location, "position")? as usize;
                let size = number(location, "size")? as usize;
                let index =
                    indexes.get(position..position + size).map(|index| indexes.slice_ref(index));
                index.ok_or_else(|| format!("the index {name} ends beyond its object"))
            });
        let indexes = SegmentIndexes {
            offset: offset?,
            time: time?,
            producer_snapshot: producer_snapshot?,
            leader_epochs: leader_epochs?,
            transaction: transaction?,
        };
        let chunks = match member(&manifest, "compression")? {
            Json::Boolean(false) => None,
            _ => Some(Chunks::parse(member(&manifest, "chunkIndex")?)?),
        };
        Ok(Self { indexes, chunks })
    }
}

/// Builds the `.indexes` and `.rsm-manifest` objects for a segment that is stored unmodified.
pub(crate) fn pack(
    partition: &PartitionId,
    segment: &RemoteSegment,
    indexes: &SegmentIndexes,
    broker_id: NodeId,
    now_ms: i64,
) -> (Bytes, Bytes) {
    let SegmentIndexes { offset, time, producer_snapshot, leader_epochs, transaction } = indexes;
    let all = [
        Some(offset),
        Some(time),
        Some(producer_snapshot),
        Some(leader_epochs),
        Some(transaction).filter(|index| !index.is_empty()),
    ];
    let mut joined = Vec::with_capacity(indexes.bytes());
    let locations = Json::object(INDEX_NAMES.into_iter().zip(all).map(|(name, index)| {
        let Some(index) = index else { return (name, Json::Null) };
        let location = [("position", joined.len()), ("size", index.len())];
        joined.extend_from_slice(index);
        (name, Json::object(location.map(|(name, value)| (name, Json::Integer(value as i64)))))
    }));
    let final_bytes = segment.bytes.checked_sub(1).map_or(0, |last| last % CHUNK_BYTES + 1);
    let chunks = Json::object([
        ("type", Json::from("fixed")),
        ("originalChunkSize", Json::Integer(CHUNK_BYTES as i64)),
        ("originalFileSize", Json::Integer(segment.bytes as i64)),
        ("transformedChunkSize", Json::Integer(CHUNK_BYTES as i64)),
        ("finalTransformedChunkSize", Json::Integer(final_bytes as i64)),
    ]);
    let manifest = Json::object([
        ("version", Json::from("1")),
        ("chunkIndex", chunks),
        ("segmentIndexes", locations),
        ("compression", Json::Boolean(false)),
        ("remoteLogSegmentMetadata", describe(partition, segment, broker_id, now_ms)),
    ]);
    (joined.into(), manifest.to_string().into())
}

/// Parses the segment metadata in a manifest. `id` comes from the object key.
pub(crate) fn parse_segment_metadata(manifest: &[u8], id: Uuid) -> Result<RemoteSegment, String> {
    let manifest = Json::parse(manifest)?;
    let segment = member(&manifest, "remoteLogSegmentMetadata")?;
    let long = |name| member(segment, name)?.as_i64().ok_or(format!("its {name} is not a number"));
    let epochs = member(segment, "segmentLeaderEpochs")?.members().iter().map(|(epoch, start)| {
        Some(EpochStart { leader_epoch: epoch.parse().ok()?, start_offset: start.as_i64()? })
    });
    let mut leader_epochs: Vec<EpochStart> =
        epochs.collect::<Option<_>>().ok_or("its leader epochs are not numbers")?;
    leader_epochs.sort_by_key(|epoch| epoch.leader_epoch);
    let start_offset = long("startOffset")?;
    let end_offset = long("endOffset")?;
    if start_offset < 0 || end_offset < start_offset {
        return Err(format!("it has invalid offsets {start_offset} to {end_offset}"));
    }
    let transactions = member(&manifest, "segmentIndexes")?.get("transaction");
    Ok(RemoteSegment {
        id,
        start_offset,
        end_offset,
        max_timestamp_ms: long("maxTimestampMs")?,
        leader_epochs,
        bytes: number(member(&manifest, "chunkIndex")?, "originalFileSize")?,
        is_transaction_index_empty: transactions.is_none_or(Json::is_null),
    })
}

/// Builds the segment metadata, which the plugin writes but never reads.
fn describe(
    partition: &PartitionId,
    segment: &RemoteSegment,
    broker_id: NodeId,
    now_ms: i64,
) -> Json {
    let name = Json::object([
        ("topic", Json::from(partition.topic.as_str())),
        ("partition", Json::Integer(partition.partition.into())),
    ]);
    let partition = Json::object([
        ("topicId", Json::from(partition.topic_id.to_string())),
        ("topicPartition", name),
    ]);
    let id =
        Json::object([("topicIdPartition", partition), ("id", Json::from(segment.id.to_string()))]);
    let epochs = (segment.leader_epochs.iter())
        .map(|epoch| (epoch.leader_epoch.to_string(), Json::Integer(epoch.start_offset)));
    Json::object([
        ("remoteLogSegmentId", id),
        ("startOffset", Json::Integer(segment.start_offset)),
        ("endOffset", Json::Integer(segment.end_offset)),
        ("maxTimestampMs", Json::Integer(segment.max_timestamp_ms)),
        ("brokerId", Json::Integer(broker_id.0.into())),
        ("eventTimestampMs", Json::Integer(now_ms)),
        ("segmentLeaderEpochs", Json::object(epochs)),
    ])
}

pub(super) fn member<'a>(object: &'a Json, name: &str) -> Result<&'a Json, String> {
    object.get(name).ok_or_else(|| format!("it lacks {name}"))
}

/// Reads a size or position, which must be a non-negative Java `int`.
pub(super) fn number(object: &Json, name: &str) -> Result<u64, String> {
    let value =
        member(object, name)?.as_i64().filter(|value| (0..=i64::from(i32::MAX)).contains(value));
    value.map(i64::unsigned_abs).ok_or_else(|| format!("its {name} is not a valid size"))
}
