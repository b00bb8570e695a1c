//! The first rows of each partition, and which rows have entered or left since the last flush.
//!
//! # Stored encoding
//!
//! Each partition is a group of [`SortedMaps`]. The empty key holds the partition's [`Counts`]. A
//! row's key is its position with all bits inverted, so the last row, with which every new row is
//! compared, comes first. The value is a [`RankedRow`]. Integers have 8 bytes and are big-endian.

use bytes::BufMut;
use ottla_streams_core::Result;

use crate::executor::byte_map::{ByteMap, allocated_bytes};
use crate::executor::entries::read_integers;
use crate::executor::operator::State;
use crate::executor::page::Pair;
use crate::executor::sorted_maps::SortedMaps;

pub(super) const COUNTS_KEY: &[u8] = &[];
/// The lowest key after [`COUNTS_KEY`].
const ROWS_START: &[u8] = &[0];

/// The counters of a partition, stored in this order.
#[derive(Clone, Copy)]
pub(crate) struct Counts {
    /// The number of rows in the top.
    pub rows: i64,
    /// The next arrival number.
    pub arrivals: i64,
}

/// A row of a partition, stored in this order.
#[derive(Clone, Copy)]
pub(crate) struct RankedRow<'a> {
    pub time: i64,
    /// The row number that was last emitted for this row, or 0.
    pub number: i64,
    pub values: &'a [u8],
}

impl<'a> RankedRow<'a> {
    pub fn decode(bytes: &'a [u8]) -> Result<Self> {
        let ([time, number], values) = read_integers(bytes)?;
        Ok(Self { time, number, values })
    }

    /// Replaces `out` with the row's encoding.
    pub fn encode(self, out: &mut Vec<u8>) {
        out.clear();
        out.put_i64(self.time);
        out.put_i64(self.number);
        out.extend_from_slice(self.values);
    }
}

/// A row that has entered or left the top.
pub(super) struct Move {
    pub partition_len: usize,
    /// The time of the change that caused the move.
    pub time: i64,
    /// The encoded [`RankedRow`] if the row has left, and `None` if it has entered.
    pub removed: Option<Box<[u8]>>,
}

pub(crate) struct Top {
    rows: SortedMaps,
    tracks_moves: bool,
    /// By partition and key. Two moves of the same row cancel out.
    moves: ByteMap<Move>,
    removed_bytes: usize,
    /// The first arrival number of an empty partition. A partition that has just become empty must
    /// not reuse the positions of its moves.
    first_arrival: i64,
    /// The current row's partition and key.
    path: Vec<u8>,
    /// The value of the row that is being removed.
    value: Vec<u8>,
}

impl Top {
    pub fn new(prefix: u8) -> Self {
        Self {
            rows: SortedMaps::new(prefix),
            tracks_moves: true,
            moves: ByteMap::default(),
            removed_bytes: 0,
            first_arrival: 0,
            path: Vec::new(),
            value: Vec::new(),
        }
    }

    /// Creates a top for an operator that emits only final rows.
    pub fn without_moves(prefix: u8) -> Self {
        Self { tracks_moves: false, ..Self::new(prefix) }
    }

    pub fn counts(&mut self, state: &mut dyn State, partition: &[u8]) -> Result<Counts> {
        let Some(value) = self.rows.value(state, partition, COUNTS_KEY)? else {
            return Ok(Counts { rows: 0, arrivals: self.first_arrival });
        };
        let ([rows, arrivals], _) = read_integers(value)?;
        Ok(Counts { rows, arrivals })
    }

    pub fn set_counts(
        &mut self,
        state: &mut dyn State,
        partition: &[u8],
        counts: Counts,
    ) -> Result<()> {
        if counts.rows <= 0 {
            self.first_arrival = self.first_arrival.max(counts.arrivals);
        }
        let value = [counts.rows, counts.arrivals].map(i64::to_be_bytes);
        self.rows.put(
            state,
            partition,
            COUNTS_KEY,
            (counts.rows > 0).then_some(value.as_flattened()),
        )
    }

    /// Returns true if a position is before that of the partition's last row.
    pub fn precedes_last(
        &mut self,
        state: &mut dyn State,
        partition: &[u8],
        position: &[u8],
    ) -> Result<bool> {
        let last = self.rows.first(state, partition, ROWS_START)?;
        Ok(last.is_none_or(|(key, _)| position.iter().copied().lt(inverted(key))))
    }

    pub fn insert(
        &mut self,
        state: &mut dyn State,
        partition: &[u8],
        position: &[u8],
        value: &[u8],
        time: i64,
    ) -> Result<()> {
        self.set_path(partition, position);
        if self.tracks_moves && !self.cancel_move() {
            self.moves
                .insert(&self.path, Move { partition_len: partition.len(), time, removed: None });
        }
        self.rows.put(state, partition, &self.path[partition.len()..], Some(value))
    }

    /// Removes the row at a position. Returns false if that row is not in the top.
    pub fn remove(
        &mut self,
        state: &mut dyn State,
        partition: &[u8],
        position: &[u8],
        time: i64,
    ) -> Result<bool> {
        self.set_path(partition, position);
        let Some(value) = self.rows.value(state, partition, &self.path[partition.len()..])? else {
            return Ok(false);
        };
        value.clone_into(&mut self.value);
        self.remove_current(state, partition, time)?;
        Ok(true)
    }

    /// Removes a partition's last row, and returns its position and value.
    pub fn remove_last(
        &mut self,
        state: &mut dyn State,
        partition: &[u8],
        time: i64,
    ) -> Result<Option<Pair<'_>>> {
        let Some((key, value)) = self.rows.first(state, partition, ROWS_START)? else {
            return Ok(None);
        };
        partition.clone_into(&mut self.path);
        self.path.extend_from_slice(key);
        value.clone_into(&mut self.value);
        self.remove_current(state, partition, time)?;
        let position = &mut self.path[partition.len()..];
        position.iter_mut().for_each(|byte| *byte = !*byte);
        Ok(Some((position, &self.value)))
    }

    pub fn has_moves(&self) -> bool {
        !self.moves.is_empty()
    }

    /// Returns the moves since the last call, and the rows for renumbering.
    pub(super) fn take_moves(&mut self) -> (ByteMap<Move>, &mut SortedMaps) {
        self.removed_bytes = 0;
        (std::mem::take(&mut self.moves), &mut self.rows)
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.rows.save(state)
    }

    pub fn evict(&mut self) {
        self.rows.evict();
        self.moves = ByteMap::default();
    }

    pub fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes() + self.moves.memory_bytes() + self.removed_bytes
    }

    fn set_path(&mut self, partition: &[u8], position: &[u8]) {
        partition.clone_into(&mut self.path);
        self.path.extend(inverted(position));
    }

    fn remove_current(&mut self, state: &mut dyn State, partition: &[u8], time: i64) -> Result<()> {
        if self.tracks_moves && !self.cancel_move() {
            self.removed_bytes += allocated_bytes(self.value.len());
            let removed = Some(self.value.as_slice().into());
            self.moves.insert(&self.path, Move { partition_len: partition.len(), time, removed });
        }
        self.rows.put(state, partition, &self.path[partition.len()..], None)
    }

    /// Forgets an earlier move of the current row. Returns false if there is none.
    fn cancel_move(&mut self) -> bool {
        let Some(slot) = self.moves.find(&self.path) else { return false };
        let removed = self.moves.remove(slot).removed;
        self.removed_bytes -= removed.map_or(0, |value| allocated_bytes(value.len()));
        true
    }
}

/// Inverting reverses the order of positions, because no position is a prefix of another.
fn inverted(bytes: &[u8]) -> impl Iterator<Item = u8> {
    bytes.iter().map(|byte| !byte)
}
