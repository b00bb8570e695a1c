//! The format of a journal object: a framed index followed by the concatenated batches of its
//! entries. This module performs no I/O.
use std::ops::Range;

use bytes::{BufMut, Bytes};
use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;
use ottla_wire::codec::Reader;

use crate::format::{FormatError, body, frame, list, put_list};
use crate::snapshot::FencingToken;

pub(crate) const MAGIC: &[u8; 4] = b"OTWL";

/// The index at the start of an object. An object either has entries or is a fence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ObjectIndex {
    pub(super) time_ms: i64,
    /// Sorted by partition.
    pub(super) entries: Vec<IndexEntry>,
    /// Fenced partitions and the ranks of their new leaders. Claims of lower-ranked leaders end at
    /// this object.
    pub(super) fenced: Vec<(TopicIdPartition, FencingToken)>,
}

/// Describes one partition's batches. An entry has no batches if only the log start offset changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct IndexEntry {
    pub(super) partition: TopicIdPartition,
    /// The claim's leader epoch.
    pub(super) leader_epoch: LeaderEpoch,
    pub(super) log_start: i64,
    pub(super) offsets: Range<i64>,
    /// Byte position relative to the end of the index.
    pub(super) position: u64,
    pub(super) bytes: usize,
    pub(super) crc: u32,
}

impl ObjectIndex {
    pub(super) fn entry(
        &self,
        partition: TopicIdPartition,
        leader_epoch: LeaderEpoch,
    ) -> Option<&IndexEntry> {
        let index = self.entries.binary_search_by_key(&partition, |entry| entry.partition).ok()?;
        self.entries.get(index).filter(|entry| entry.leader_epoch == leader_epoch)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_i64(self.time_ms);
        put_list(&mut out, &self.entries, |entry, out| {
            put_partition(out, entry.partition);
            out.put_i32(entry.leader_epoch.0);
            for offset in [entry.log_start, entry.offsets.start, entry.offsets.end] {
                out.put_i64(offset);
            }
            out.put_u64(entry.position);
            out.put_u32(entry.bytes as u32);
            out.put_u32(entry.crc);
        });
        put_list(&mut out, &self.fenced, |(partition, fencing_token), out| {
            put_partition(out, *partition);
            fencing_token.put(out);
        });
        frame(MAGIC, &out)
    }

    /// Reads the index at the front of `bytes`.
    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, FormatError> {
        let body = body(MAGIC, bytes)?;
        let reader = &mut Reader::new(&body);
        Ok(Self {
            time_ms: reader.i64()?,
            entries: list(reader, |reader| {
                Ok(IndexEntry {
                    partition: partition(reader)?,
                    leader_epoch: LeaderEpoch(reader.i32()?),
                    log_start: reader.i64()?,
                    offsets: reader.i64()?..reader.i64()?,
                    position: position(reader)?,
                    bytes: reader.i32()? as u32 as usize,
                    crc: reader.i32()? as u32,
                })
            })?,
            fenced: list(reader, |reader| Ok((partition(reader)?, FencingToken::read(reader)?)))?,
        })
    }
}

/// Reads a position. Limiting it to `i64::MAX` ensures that adding a length cannot overflow.
fn position(reader: &mut Reader<'_>) -> Result<u64, FormatError> {
    u64::try_from(reader.i64()?)
        .map_err(|_| FormatError::Corrupt("a position is negative".to_owned()))
}

fn put_partition(out: &mut Vec<u8>, partition: TopicIdPartition) {
    out.put_slice(partition.topic_id.as_bytes());
    out.put_i32(partition.partition);
}

fn partition(reader: &mut Reader<'_>) -> Result<TopicIdPartition, FormatError> {
    Ok(TopicIdPartition { topic_id: reader.uuid()?, partition: reader.i32()? })
}
