//! A durable priority queue that is ordered by time and then by arrival.
//!
//! An entry is either in memory or in a stored *chunk*. A save moves all entries from memory into
//! new sorted chunks, so adding an entry never reads or rewrites a chunk, and an entry that is
//! removed before the next save is never written. The chunks of different saves can overlap in
//! time. A chunk moves back into memory when its first entry is removed. The next save merges what
//! remains of such chunks, so they overlap less each time that they are read.
//!
//! # Stored encoding
//!
//! | State key | Value |
//! |---|---|
//! | prefix | the next arrival number, and the time and arrival number of the first entry |
//! | prefix, time, arrival number | the chunk that starts with this entry |
//!
//! These integers have 8 bytes and are big-endian. In a key, the time's sign bit is inverted. Each
//! entry of a chunk has three varints and the payload. The varints are the differences to the time
//! and the arrival number of the previous entry, or to zero, and the payload's length. An empty
//! queue has no state.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_streams_core::Result;

use crate::executor::byte_map::allocated_bytes;
use crate::executor::entries::{malformed_state, read_integers};
use crate::executor::operator::State;
use crate::stored::{read_varint, write_varint};

/// A chunk with a single entry may be larger.
const CHUNK_BYTES: usize = 16 << 10;
/// An entry's share of a B-tree whose nodes are half full.
const TREE_ENTRY_BYTES: usize = 64;

/// A queue of payloads, each with a time.
#[derive(Default)]
pub(crate) struct TimeQueue {
    prefix: u8,
    is_header_read: bool,
    next_arrival: i64,
    /// The first chunk that is not in memory. Scans start here, and so skip the deleted chunks.
    first_chunk: Option<Position>,
    entries: BTreeMap<Position, Box<[u8]>>,
    entry_bytes: usize,
    /// The chunks that have moved into memory, which the next save deletes.
    loaded_chunks: Vec<Position>,
    last_popped: Option<Position>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Position {
    time: i64,
    arrival: i64,
}

impl TimeQueue {
    /// Creates a queue that owns all state keys that start with `prefix`.
    pub fn new(prefix: u8) -> Self {
        Self { prefix, ..Self::default() }
    }

    /// Adds an entry after all others with the same time.
    pub fn push(&mut self, state: &mut dyn State, time: i64, payload: &[u8]) -> Result<()> {
        self.read_header(state)?;
        self.insert(Position { time, arrival: self.next_arrival }, payload);
        self.next_arrival += 1;
        Ok(())
    }

    /// Returns the lowest time in the queue.
    pub fn first_time(&mut self, state: &mut dyn State) -> Result<Option<i64>> {
        Ok(self.first(state)?.map(|first| first.time))
    }

    /// Removes the first entry if its time is below `frontier`, or if `frontier` is `i64::MAX`.
    pub fn pop_before(
        &mut self,
        state: &mut dyn State,
        frontier: i64,
    ) -> Result<Option<(i64, Bytes)>> {
        let is_due = |first: &Position| first.time < frontier || frontier == i64::MAX;
        let Some(first) = self.first(state)?.filter(is_due) else { return Ok(None) };
        if self.first_chunk == Some(first) {
            self.load_chunk(state, first)?;
        }
        let payload = self.entries.remove(&first).ok_or_else(malformed_state)?;
        self.entry_bytes -= entry_bytes(&payload);
        self.last_popped = Some(first);
        Ok(Some((first.time, payload.into())))
    }

    /// Puts unfinished work in the position of the entry that was just removed.
    pub fn put_back(&mut self, payload: &[u8]) {
        let position = self.last_popped.take().expect("an entry was just removed");
        self.insert(position, payload);
    }

    /// Moves the entries from memory to the state.
    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        if self.entries.is_empty() && self.loaded_chunks.is_empty() {
            return Ok(());
        }
        for position in std::mem::take(&mut self.loaded_chunks) {
            state.put(&self.chunk_key(position), None)?;
        }
        self.first_chunk = self.first(state)?;
        self.entry_bytes = 0;
        let mut entries = std::mem::take(&mut self.entries).into_iter().peekable();
        let mut chunk = Vec::new();
        while let Some(&(start, _)) = entries.peek() {
            chunk.clear();
            let mut previous = Position::default();
            while let Some((position, payload)) = entries
                .next_if(|(_, next)| chunk.is_empty() || chunk.len() + next.len() < CHUNK_BYTES)
            {
                write_varint(position.time.wrapping_sub(previous.time), &mut chunk);
                write_varint(position.arrival - previous.arrival, &mut chunk);
                write_varint(payload.len() as i64, &mut chunk);
                chunk.extend_from_slice(&payload);
                previous = position;
            }
            state.put(&self.chunk_key(start), Some(&chunk))?;
        }
        let Some(first) = self.first_chunk else { return state.put(&[self.prefix], None) };
        let header = [self.next_arrival, first.time, first.arrival].map(i64::to_be_bytes);
        state.put(&[self.prefix], Some(header.as_flattened()))
    }

    /// Frees all memory, and discards any unsaved changes.
    pub fn evict(&mut self) {
        *self = Self::new(self.prefix);
    }

    pub fn memory_bytes(&self) -> usize {
        self.entry_bytes + self.loaded_chunks.capacity() * size_of::<Position>()
    }

    fn first(&mut self, state: &mut dyn State) -> Result<Option<Position>> {
        self.read_header(state)?;
        let in_memory = self.entries.first_key_value().map(|(position, _)| *position);
        Ok(in_memory.into_iter().chain(self.first_chunk).min())
    }

    fn insert(&mut self, position: Position, payload: &[u8]) {
        self.entry_bytes += entry_bytes(payload);
        self.entries.insert(position, payload.into());
    }

    fn read_header(&mut self, state: &mut dyn State) -> Result<()> {
        if !self.is_header_read
            && let Some(header) = state.get(&[self.prefix])?
        {
            let ([next_arrival, time, arrival], _) = read_integers(&header)?;
            self.next_arrival = next_arrival;
            self.first_chunk = Some(Position { time, arrival });
        }
        self.is_header_read = true;
        Ok(())
    }

    /// Moves the first chunk into memory, and finds the start of the next chunk.
    fn load_chunk(&mut self, state: &mut dyn State, start: Position) -> Result<()> {
        let chunks = state.scan(&[self.prefix], &self.chunk_key(start), 2)?;
        let mut rest = &chunks.first().ok_or_else(malformed_state)?.1[..];
        let mut position = Position::default();
        while !rest.is_empty() {
            let payload = read_entry(&mut rest, &mut position).ok_or_else(malformed_state)?;
            self.insert(position, payload);
        }
        self.loaded_chunks.push(start);
        self.first_chunk = None;
        if let Some((key, _)) = chunks.get(1) {
            let ([time, arrival], _) = read_integers(&key[1..])?;
            self.first_chunk = Some(Position { time: time ^ i64::MIN, arrival });
        }
        Ok(())
    }

    fn chunk_key(&self, start: Position) -> Vec<u8> {
        let integers = [start.time ^ i64::MIN, start.arrival].map(i64::to_be_bytes);
        [&[self.prefix], integers.as_flattened()].concat()
    }
}

/// Returns the next payload of a chunk, and advances `position` to its entry.
fn read_entry<'a>(chunk: &mut &'a [u8], position: &mut Position) -> Option<&'a [u8]> {
    position.time = position.time.wrapping_add(read_varint(chunk)?);
    position.arrival = position.arrival.checked_add(read_varint(chunk)?)?;
    let len = usize::try_from(read_varint(chunk)?).ok()?;
    chunk.split_off(..len)
}

fn entry_bytes(payload: &[u8]) -> usize {
    TREE_ENTRY_BYTES + allocated_bytes(payload.len())
}

#[cfg(test)]
mod tests {
    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::*;
    use crate::executor::operators::table_testing::MeteredContext;

    #[test]
    fn entries_leave_in_order_of_time_and_arrival() -> Result<()> {
        for seed in seeds(30) {
            let _guard = SeedGuard(seed);
            let rng = SimRng::new(seed);
            let state = &mut MeteredContext::default();
            let mut queue = TimeQueue::new(7);
            let mut model = BTreeMap::new();
            for arrival in 0..600_i32 {
                let near = rng.between(-9, 9);
                let time = if rng.one_in(20) { rng.pick(&[i64::MIN, i64::MAX]) } else { near };
                let payload =
                    Bytes::from(arrival.to_be_bytes().repeat(rng.pick(&[0, 1, 900, 5000])));
                if rng.one_in(2) {
                    queue.push(state, time, &payload)?;
                    model.insert((time, arrival), payload);
                } else if let Some(popped) = queue.pop_before(state, near)? {
                    let (position, expected) = model.pop_first().expect("an entry");
                    assert!(position.0 < near && popped == (position.0, expected));
                    if rng.one_in(4) {
                        queue.put_back(&payload);
                        model.insert(position, payload);
                    }
                } else {
                    assert!(model.keys().all(|position| position.0 >= near));
                }
                if rng.one_in(10) {
                    queue.save(state)?;
                    if rng.one_in(2) {
                        queue.evict();
                    }
                }
            }
            for ((time, _), payload) in model {
                assert_eq!(queue.pop_before(state, i64::MAX)?, Some((time, payload)));
            }
            queue.save(state)?;
            assert!(state.inner.state.is_empty());
        }
        Ok(())
    }

    #[test]
    fn state_access_is_proportional_to_the_data_for_any_order_of_times() -> Result<()> {
        const ENTRIES: usize = 40_000;
        const PAYLOAD: [u8; 50] = [0; 50];
        let equal = |_| 5;
        let skewed = |index| index + index % 4 * 9000;
        let scattered = |index| index * 7919 % 10_007;
        let orders: [fn(i64) -> i64; 3] = [equal, skewed, scattered];
        for time in orders {
            let state = &mut MeteredContext::default();
            let mut queue = TimeQueue::new(0);
            for index in 0..2 * ENTRIES {
                if index < ENTRIES {
                    queue.push(state, time(index as i64), &PAYLOAD)?;
                } else {
                    assert!(queue.pop_before(state, i64::MAX)?.is_some());
                }
                if index % 1000 == 0 {
                    queue.save(state)?;
                    queue.evict();
                }
            }
            let cost = &state.cost;
            assert!(cost.gets + cost.puts + cost.scans + cost.skipped < ENTRIES / 25, "{cost:?}");
            assert!(cost.bytes < 8 * ENTRIES * PAYLOAD.len(), "{cost:?}");
        }
        Ok(())
    }
}
