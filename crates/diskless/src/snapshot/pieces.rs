//! Uploads a manifest's pieces.
use ottla_wire::TopicIdPartition;
use ottla_wire::records::crc32c;

use super::Piece;
use crate::batches::{BatchReader, Chunk};
use crate::error::Result;
use crate::keys::{PieceId, piece_key};
use crate::storage::LogStore;

/// Uploads pieces for one manifest number and remembers them, so that a retry does not upload them
/// again.
#[derive(Debug)]
pub(crate) struct PieceWriter {
    partition: TopicIdPartition,
    number: u64,
    written: Vec<Piece>,
    /// The number of bytes uploaded.
    pub(crate) bytes: u64,
}

impl PieceWriter {
    pub(crate) fn new(partition: TopicIdPartition, number: u64) -> Self {
        Self { partition, number, written: Vec::new(), bytes: 0 }
    }

    /// Switches to manifest `number`. Earlier uploads cannot be reused, because a sweep deletes
    /// unlisted pieces once their number is taken.
    pub(crate) fn set_manifest_number(&mut self, number: u64) {
        if number != self.number {
            *self = Self::new(self.partition, number);
        }
    }

    /// Returns the pieces for a plan. Old pieces that still match the log are reused, and new
    /// pieces are uploaded for everything else.
    pub(crate) async fn write_all(
        &mut self,
        store: &LogStore,
        reused: Vec<(Piece, Option<BatchReader>)>,
        rest: BatchReader,
    ) -> Result<Vec<Piece>> {
        let mut are_stale = Vec::with_capacity(reused.len());
        for (piece, batches) in &reused {
            are_stale.push(match batches {
                Some(batches) => !is_equal(store, piece, batches.clone()).await?,
                None => false,
            });
        }
        // Compaction shrinks pieces, so merge a stale piece with its small neighbors.
        let is_small = |index: usize| reused[index].0.bytes < store.object_bytes / 4;
        for index in 1..reused.len() {
            are_stale[index] |= are_stale[index - 1] && is_small(index);
        }
        for index in (1..reused.len()).rev() {
            are_stale[index - 1] |= are_stale[index] && is_small(index - 1);
        }
        let mut pieces = Vec::new();
        let mut run = None;
        for ((piece, batches), is_stale) in reused.into_iter().zip(are_stale) {
            match batches.filter(|_| is_stale) {
                Some(batches) => run = Some(joined(run, batches)),
                None => {
                    if let Some(run) = run.take() {
                        self.write_run(store, run, &mut pieces).await?;
                    }
                    pieces.push(piece);
                }
            }
        }
        self.write_run(store, joined(run, rest), &mut pieces).await?;
        Ok(pieces)
    }

    async fn write_run(
        &mut self,
        store: &LogStore,
        mut run: BatchReader,
        pieces: &mut Vec<Piece>,
    ) -> Result<()> {
        let bytes_max = store.object_bytes;
        while !run.is_done() {
            let _memory = store.reserve(run.bytes().min(bytes_max)).await?;
            let chunk;
            (chunk, run) = store.blocking(move || Ok((run.read(bytes_max)?, run))).await?;
            pieces.push(self.write(store, chunk).await?);
        }
        Ok(())
    }

    pub(crate) async fn write(&mut self, store: &LogStore, chunk: Chunk) -> Result<Piece> {
        let Chunk { offsets, compacted_to, bytes } = chunk;
        let id = PieceId { number: self.number, random: store.parts.random.next_u64() };
        let piece = Piece { id, offsets, compacted_to, bytes: bytes.len(), crc: crc32c(&bytes) };
        let is_same = |other: &&Piece| **other == Piece { id: other.id, ..piece.clone() };
        if let Some(written) = self.written.iter().find(is_same) {
            return Ok(written.clone());
        }
        if !bytes.is_empty() {
            store.put(&piece_key(self.partition, id), bytes).await?;
            self.bytes += piece.bytes as u64;
            self.written.push(piece.clone());
        }
        Ok(piece)
    }
}

fn joined(before: Option<BatchReader>, batches: BatchReader) -> BatchReader {
    let Some(mut all) = before else { return batches };
    all.extend(batches);
    all
}

/// Compares a piece with the log by checksum. Equal sizes prove nothing, because compaction may
/// have removed different records of the same size on two replicas.
async fn is_equal(store: &LogStore, piece: &Piece, mut batches: BatchReader) -> Result<bool> {
    let Piece { bytes, crc, .. } = *piece;
    if batches.bytes() != bytes {
        return Ok(false);
    }
    let _memory = store.reserve(bytes).await?;
    store.blocking(move || Ok(crc32c(&batches.read(bytes)?.bytes) == crc)).await
}
