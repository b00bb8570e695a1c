//! The manifest format. Fields are encoded in declaration order. This module performs no I/O.
use std::ops::Range;

use bytes::{BufMut, Bytes};
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_log::EpochStart;
use ottla_wire::codec::Reader;

use crate::format::{FormatError, body, frame, list, put_bytes, put_list};
use crate::keys::{JournalId, PieceId};
use crate::lineage::Lineage;

pub(crate) const MAGIC: &[u8; 4] = b"OTSM";

/// Orders a partition's leaders. The broker epoch breaks ties, because a restarted broker may lead
/// in the same leader epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FencingToken {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) broker_epoch: BrokerEpoch,
}

/// Describes a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// Position in the chain, starting at 1.
    pub(crate) number: u64,
    pub(crate) cluster_id: String,
    /// Offset of a metadata image in which the topic has snapshots enabled.
    pub(crate) metadata_offset: i64,
    pub(crate) time_ms: i64,
    pub(crate) fencing_token: FencingToken,
    /// False for a placeholder manifest, which only occupies its number in the chain.
    pub(crate) has_log: bool,
    pub(crate) log_start: i64,
    /// First offset provided by the pieces: the log start offset, or the end of the remote
    /// segments.
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) epochs: Vec<EpochStart>,
    /// Producer state at `end`, in the `.snapshot` file format.
    pub(crate) producers: Bytes,
    /// Contiguous pieces in offset order. The first may begin before `start`.
    pub(crate) pieces: Vec<Piece>,
    pub(crate) remote: Option<RemoteSegments>,
    pub(crate) claim: Option<Claim>,
}

/// An object that contains batches in log format. Empty pieces are not uploaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Piece {
    pub(crate) id: PieceId,
    pub(crate) offsets: Range<i64>,
    /// The offset after the last compaction gap, or the start offset if there are no gaps.
    pub(crate) compacted_to: i64,
    pub(crate) bytes: usize,
    pub(crate) crc: u32,
}

/// The part of a tiered log before the pieces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RemoteSegments {
    /// Producer state at the manifest's `start`.
    pub(crate) producers: Bytes,
    /// An object that lists the remote segments. It has no batches, so its `compacted_to` holds
    /// [`RemoteSegments::local_start`].
    pub(crate) segments: Piece,
}

/// The journal that has the records after a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Claim {
    pub(crate) journal: JournalId,
    /// The first journal sequence number that may contain records not covered by the manifest.
    pub(crate) first: u64,
    /// Records after the snapshot, moved out of the journal when the partition had no leader.
    pub(crate) moved: Vec<Piece>,
    /// The log start offset as of the moved records.
    pub(crate) log_start: i64,
}

impl Manifest {
    /// Returns a placeholder manifest from the same leader.
    pub(crate) fn placeholder(&self, number: u64) -> Self {
        let Self { metadata_offset, time_ms, fencing_token, .. } = *self;
        let cluster_id = self.cluster_id.clone();
        Self { number, cluster_id, metadata_offset, time_ms, fencing_token, ..Self::default() }
    }

    pub(crate) fn lineage(&self) -> Lineage {
        Lineage::up_to(&self.epochs, self.end)
    }

    /// Returns the offset after the last compaction gap, or -1 if there are no gaps.
    pub(crate) fn compacted_to(&self) -> i64 {
        self.pieces.iter().rfind(|piece| piece.has_gaps()).map_or(-1, |piece| piece.compacted_to)
    }

    /// Returns all objects that the manifest references.
    pub(crate) fn objects(&self) -> impl Iterator<Item = PieceId> {
        let segments = self.remote.iter().map(|remote| &remote.segments);
        let moved = self.claim.iter().flat_map(|claim| &claim.moved);
        let all = self.pieces.iter().chain(segments).chain(moved);
        all.filter(|piece| piece.bytes > 0).map(|piece| piece.id)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        out.put_u64(self.number);
        put_bytes(&mut out, self.cluster_id.as_bytes());
        out.put_i64(self.metadata_offset);
        out.put_i64(self.time_ms);
        self.fencing_token.put(&mut out);
        out.put_u8(self.has_log.into());
        for offset in [self.log_start, self.start, self.end] {
            out.put_i64(offset);
        }
        put_list(&mut out, &self.epochs, |epoch, out| {
            out.put_i32(epoch.leader_epoch.0);
            out.put_i64(epoch.start_offset);
        });
        put_bytes(&mut out, &self.producers);
        put_list(&mut out, &self.pieces, Piece::put);
        put_list(&mut out, self.remote.as_slice(), |remote, out| {
            put_bytes(out, &remote.producers);
            remote.segments.put(out);
        });
        put_list(&mut out, self.claim.as_slice(), Claim::put);
        frame(MAGIC, &out).into()
    }

    pub(crate) fn decode(bytes: &Bytes) -> Result<Self, FormatError> {
        let body = body(MAGIC, bytes)?;
        let reader = &mut Reader::new(&body);
        Ok(Self {
            number: reader.i64()? as u64,
            cluster_id: String::from_utf8_lossy(&reader.bytes(false)?).into_owned(),
            metadata_offset: reader.i64()?,
            time_ms: reader.i64()?,
            fencing_token: FencingToken::read(reader)?,
            has_log: reader.bool()?,
            log_start: reader.i64()?,
            start: reader.i64()?,
            end: reader.i64()?,
            epochs: list(reader, |reader| {
                Ok(EpochStart {
                    leader_epoch: LeaderEpoch(reader.i32()?),
                    start_offset: reader.i64()?,
                })
            })?,
            producers: reader.bytes(false)?,
            pieces: list(reader, Piece::read)?,
            remote: list(reader, |reader| {
                Ok(RemoteSegments {
                    producers: reader.bytes(false)?,
                    segments: Piece::read(reader)?,
                })
            })?
            .pop(),
            claim: list(reader, Claim::read)?.pop(),
        })
    }
}

impl RemoteSegments {
    /// Returns the writer's local log start offset. Releases before 0.4.0 wrote a log start offset,
    /// which is a lower bound.
    pub(crate) fn local_start(&self) -> i64 {
        self.segments.compacted_to
    }

    pub(crate) fn with_local_start(mut self, local_start: i64) -> Self {
        self.segments.compacted_to = local_start;
        self
    }
}

impl FencingToken {
    pub(crate) fn put(&self, out: &mut Vec<u8>) {
        out.put_i32(self.leader_epoch.0);
        out.put_i64(self.broker_epoch.0);
    }

    pub(crate) fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(Self {
            leader_epoch: LeaderEpoch(reader.i32()?),
            broker_epoch: BrokerEpoch(reader.i64()?),
        })
    }
}

impl Piece {
    pub(crate) fn has_gaps(&self) -> bool {
        self.compacted_to > self.offsets.start
    }

    fn put(&self, out: &mut Vec<u8>) {
        out.put_u64(self.id.number);
        out.put_u64(self.id.random);
        for offset in [self.offsets.start, self.offsets.end, self.compacted_to] {
            out.put_i64(offset);
        }
        out.put_u32(self.bytes as u32);
        out.put_u32(self.crc);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(Self {
            id: PieceId { number: reader.i64()? as u64, random: reader.i64()? as u64 },
            offsets: reader.i64()?..reader.i64()?,
            compacted_to: reader.i64()?,
            bytes: reader.i32()? as u32 as usize,
            crc: reader.i32()? as u32,
        })
    }
}

impl Claim {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_i32(self.journal.node_id.0);
        out.put_i64(self.journal.broker_epoch.0);
        out.put_u64(self.first);
        put_list(out, &self.moved, Piece::put);
        out.put_i64(self.log_start);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, FormatError> {
        Ok(Self {
            journal: JournalId {
                node_id: NodeId(reader.i32()?),
                broker_epoch: BrokerEpoch(reader.i64()?),
            },
            first: reader.i64()? as u64,
            moved: list(reader, Piece::read)?,
            log_start: reader.i64()?,
        })
    }
}
