//! Stores the values in the frame of one function and partition, as a double-ended queue.
//!
//! The newest chunk of values is part of the partition's entry, so a small frame needs no other
//! state. Each older chunk is a separate entry, so a row changes only the ends of a large frame.
//!
//! # Stored encoding
//!
//! A frame's *name* is the partition key and the function's index. An older chunk's key is that
//! name and the chunk's number. A chunk is the number of its [`Item`]s, followed by their fields.
//! A `DISTINCT` function also has a sorted map with the frame's name, from each value to the number
//! of its items. All these numbers are varints.

use std::collections::VecDeque;
use std::ops::Range;

use ottla_streams_core::Result;

use crate::datum::Datum;
use crate::executor::byte_map::allocated_bytes;
use crate::executor::entries::{Entries, Entry, malformed_state};
use crate::executor::operator::State;
use crate::executor::operators::aggregate::kernels::heap_bytes;
use crate::executor::sorted_maps::SortedMaps;
use crate::stored::{self, read_bytes, read_value, read_varint, write_bytes, write_varint};

const CHUNK_ITEMS_MAX: usize = 32;
/// A chunk is also full once its values have this much heap memory.
const CHUNK_BYTES: usize = 4096;

/// A row's argument in a frame.
pub(super) struct Item {
    /// The row's time in a `RANGE` frame, or its number in a `ROWS` frame.
    pub position: i64,
    pub weight: i64,
    pub value: Datum,
}

/// The part of a frame that is in the partition's entry. The fields are stored in this order.
#[derive(Default)]
pub(super) struct FrameState {
    /// The accumulator's state, or empty for its initial state. It is stored with a 4-byte length.
    accumulator: Vec<u8>,
    /// The numbers of the older chunks, none of which is empty.
    older: Range<i64>,
    /// Empty only if the whole frame is.
    newest: Chunk,
}

impl FrameState {
    pub fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self {
            accumulator: read_bytes(bytes)?.to_vec(),
            older: read_varint(bytes)?..read_varint(bytes)?,
            newest: Chunk::read(bytes)?,
        })
    }

    pub fn write(&self, out: &mut Vec<u8>) {
        write_bytes(&self.accumulator, out);
        write_varint(self.older.start, out);
        write_varint(self.older.end, out);
        self.newest.write(out);
    }

    pub fn heap_bytes(&self) -> usize {
        self.accumulator.heap_bytes() + self.newest.heap_bytes()
    }
}

/// The older chunks and the distinct values of all frames.
pub(super) struct FrameStore {
    chunks: Entries<Chunk>,
    distinct: SortedMaps,
    buffer: Vec<u8>,
}

impl FrameStore {
    pub fn new(chunk_prefix: u8, distinct_prefix: u8) -> Self {
        Self {
            chunks: Entries::new(chunk_prefix),
            distinct: SortedMaps::new(distinct_prefix),
            buffer: Vec::new(),
        }
    }

    pub fn open<'a>(
        &'a mut self,
        partition: &'a [u8],
        function: usize,
        frame: &'a mut FrameState,
    ) -> OpenFrame<'a> {
        OpenFrame { store: self, partition, function, frame }
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.chunks.save(state)?;
        self.distinct.save(state)
    }

    pub fn evict(&mut self) {
        self.chunks.evict();
        self.distinct.evict();
    }

    pub fn memory_bytes(&self) -> usize {
        self.chunks.memory_bytes() + self.distinct.memory_bytes()
    }
}

/// Access to all parts of one frame.
pub(super) struct OpenFrame<'a> {
    store: &'a mut FrameStore,
    partition: &'a [u8],
    function: usize,
    frame: &'a mut FrameState,
}

impl OpenFrame<'_> {
    pub fn accumulator(&mut self) -> &mut Vec<u8> {
        &mut self.frame.accumulator
    }

    pub fn front(&mut self, state: &mut dyn State) -> Result<Option<&Item>> {
        if self.frame.older.is_empty() {
            return Ok(self.frame.newest.items.front());
        }
        write_varint(self.frame.older.start, self.write_name());
        Ok(self.store.chunks.get(state, &self.store.buffer)?.items.front())
    }

    pub fn back(&self) -> Option<&Item> {
        self.frame.newest.items.back()
    }

    pub fn push_back(&mut self, state: &mut dyn State, item: Item) -> Result<()> {
        if self.frame.newest.is_full() {
            let full = std::mem::take(&mut self.frame.newest);
            *self.change_chunk(state, self.frame.older.end)? = full;
            self.frame.older.end += 1;
        }
        self.frame.newest.push(item);
        Ok(())
    }

    /// Removes the oldest item, which must exist.
    pub fn pop_front(&mut self, state: &mut dyn State) -> Result<Item> {
        if self.frame.older.is_empty() {
            return Ok(self.frame.newest.pop(VecDeque::pop_front));
        }
        let chunk = self.change_chunk(state, self.frame.older.start)?;
        let item = chunk.pop(VecDeque::pop_front);
        if chunk.is_empty() {
            self.frame.older.start += 1;
        }
        Ok(item)
    }

    /// Removes the newest item, which must exist.
    pub fn pop_back(&mut self, state: &mut dyn State) -> Result<Item> {
        let item = self.frame.newest.pop(VecDeque::pop_back);
        if self.frame.newest.is_empty()
            && let Some(number) = self.frame.older.next_back()
        {
            self.frame.newest = std::mem::take(self.change_chunk(state, number)?);
        }
        Ok(item)
    }

    /// Changes the count of a distinct value. Returns true if the value appeared or disappeared.
    pub fn count_distinct(
        &mut self,
        state: &mut dyn State,
        value: &Datum,
        change: impl FnOnce(i64) -> i64,
    ) -> Result<bool> {
        let name_end = self.write_name().len();
        let FrameStore { distinct, buffer, .. } = self.store;
        stored::write(value, buffer);
        let key = name_end..buffer.len();
        let previous = match distinct.value(state, &buffer[..name_end], &buffer[key.clone()])? {
            Some(mut count) => read_varint(&mut count).ok_or_else(malformed_state)?,
            None => 0,
        };
        let count = change(previous);
        if count != previous {
            write_varint(count, buffer);
            let entry = (count > 0).then_some(&buffer[key.end..]);
            distinct.put(state, &buffer[..name_end], &buffer[key], entry)?;
        }
        Ok((previous > 0) != (count > 0))
    }

    fn change_chunk(&mut self, state: &mut dyn State, number: i64) -> Result<&mut Chunk> {
        write_varint(number, self.write_name());
        self.store.chunks.change(state, &self.store.buffer)
    }

    /// Replaces the content of the store's buffer with the frame's name.
    fn write_name(&mut self) -> &mut Vec<u8> {
        let buffer = &mut self.store.buffer;
        self.partition.clone_into(buffer);
        write_varint(self.function as i64, buffer);
        buffer
    }
}

#[derive(Default)]
struct Chunk {
    items: VecDeque<Item>,
    value_bytes: usize,
}

impl Chunk {
    fn is_full(&self) -> bool {
        self.items.len() >= CHUNK_ITEMS_MAX || self.value_bytes >= CHUNK_BYTES
    }

    fn push(&mut self, item: Item) {
        self.value_bytes += heap_bytes(&item.value);
        self.items.push_back(item);
    }

    fn pop(&mut self, end: impl FnOnce(&mut VecDeque<Item>) -> Option<Item>) -> Item {
        let item = end(&mut self.items).expect("the caller has seen the item");
        self.value_bytes -= heap_bytes(&item.value);
        item
    }

    fn read(bytes: &mut &[u8]) -> Option<Self> {
        let mut chunk = Self::default();
        for _ in 0..read_varint(bytes)? {
            chunk.push(Item {
                position: read_varint(bytes)?,
                weight: read_varint(bytes)?,
                value: read_value(bytes)?,
            });
        }
        Some(chunk)
    }

    fn write(&self, out: &mut Vec<u8>) {
        write_varint(self.items.len() as i64, out);
        for item in &self.items {
            write_varint(item.position, out);
            write_varint(item.weight, out);
            stored::write(&item.value, out);
        }
    }
}

impl Entry for Chunk {
    fn decode(mut bytes: &[u8]) -> Option<Self> {
        Self::read(&mut bytes)
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        if self.is_empty() {
            return state.put(key, None);
        }
        let mut bytes = Vec::new();
        self.write(&mut bytes);
        state.put(key, Some(&bytes))
    }

    fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    fn heap_bytes(&self) -> usize {
        allocated_bytes(self.items.capacity() * size_of::<Item>()) + self.value_bytes
    }
}
