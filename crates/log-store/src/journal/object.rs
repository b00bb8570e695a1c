//! Pure. An object of a journal: an index in a frame, then the batches of its entries one after the other.
use std::ops::Range;

use bytes::{BufMut, Bytes};
use ottla_wire::codec::Reader;

use crate::format::{Flaw, body, frame, list, put_list};
use crate::keys::PartitionKey;
use crate::snapshot::Rank;

pub(crate) const MAGIC: &[u8; 4] = b"OTWL";

/// The front of an object. It has entries, or is a fence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub(super) time_ms: i64,
    /// By partition.
    pub(super) entries: Vec<Entry>,
    /// Partitions with their new leaders: the claims of earlier ones end here.
    pub(super) fenced: Vec<(PartitionKey, Rank)>,
}

/// The batches of one partition. There are none when only the log start has moved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) partition: PartitionKey,
    /// Epoch of the claim.
    pub(super) leader_epoch: i32,
    pub(super) log_start: i64,
    pub(super) offsets: Range<i64>,
    /// Counted from the end of the index.
    pub(super) position: u64,
    pub(super) bytes: usize,
    pub(super) crc: u32,
}

impl Index {
    pub(super) fn entry(&self, partition: PartitionKey, leader_epoch: i32) -> Option<&Entry> {
        let index = self.entries.binary_search_by_key(&partition, |entry| entry.partition).ok()?;
        self.entries.get(index).filter(|entry| entry.leader_epoch == leader_epoch)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_i64(self.time_ms);
        put_list(&mut out, &self.entries, |entry, out| {
            put_partition(out, entry.partition);
            out.put_i32(entry.leader_epoch);
            for offset in [entry.log_start, entry.offsets.start, entry.offsets.end] {
                out.put_i64(offset);
            }
            out.put_u64(entry.position);
            out.put_u32(entry.bytes as u32);
            out.put_u32(entry.crc);
        });
        put_list(&mut out, &self.fenced, |(partition, rank), out| {
            put_partition(out, *partition);
            rank.put(out);
        });
        frame(MAGIC, &out)
    }

    /// Reads the index at the front of `bytes`.
    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, Flaw> {
        let body = body(MAGIC, bytes)?;
        let reader = &mut Reader::new(&body);
        Ok(Self {
            time_ms: reader.i64()?,
            entries: list(reader, |reader| {
                Ok(Entry {
                    partition: partition(reader)?,
                    leader_epoch: reader.i32()?,
                    log_start: reader.i64()?,
                    offsets: reader.i64()?..reader.i64()?,
                    position: position(reader)?,
                    bytes: reader.i32()? as u32 as usize,
                    crc: reader.i32()? as u32,
                })
            })?,
            fenced: list(reader, |reader| Ok((partition(reader)?, Rank::read(reader)?)))?,
        })
    }
}

/// Readers add lengths to a position, which cannot overflow below `i64::MAX`.
fn position(reader: &mut Reader<'_>) -> Result<u64, Flaw> {
    u64::try_from(reader.i64()?).map_err(|_| Flaw::Damaged("a position is negative".to_owned()))
}

fn put_partition(out: &mut Vec<u8>, partition: PartitionKey) {
    out.put_slice(partition.topic_id.as_bytes());
    out.put_i32(partition.index);
}

fn partition(reader: &mut Reader<'_>) -> Result<PartitionKey, Flaw> {
    Ok(PartitionKey { topic_id: reader.uuid()?, index: reader.i32()? })
}
