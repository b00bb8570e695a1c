//! A hash map with byte keys that knows its own size in memory.

use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use hashbrown::HashTable;

/// Keys up to this length need no allocation.
const INLINE_BYTES: usize = 38;

/// Returns the memory that an allocation occupies, including the allocator's header and padding.
pub(crate) fn allocated_bytes(capacity: usize) -> usize {
    if capacity == 0 { 0 } else { (capacity + 8).next_multiple_of(16).max(32) }
}

/// A map whose entries are also addressed by a slot number, which is valid until their removal.
///
/// Iteration is in slot order, which does not depend on the hash function. It is the order of
/// insertion, except that the slots of removed entries are reused.
pub(crate) struct ByteMap<V> {
    /// Each entry's hash and slot.
    table: HashTable<(u32, u32)>,
    hasher: RandomState,
    slots: Vec<Option<(Key, V)>>,
    free: Vec<u32>,
    key_bytes: usize,
}

impl<V> Default for ByteMap<V> {
    fn default() -> Self {
        Self {
            table: HashTable::new(),
            hasher: RandomState::default(),
            slots: Vec::new(),
            free: Vec::new(),
            key_bytes: 0,
        }
    }
}

impl<V> ByteMap<V> {
    pub fn len(&self) -> usize {
        self.table.len()
    }

    pub fn is_empty(&self) -> bool {
        self.table.is_empty()
    }

    /// Returns a key's slot.
    pub fn find(&self, key: &[u8]) -> Option<usize> {
        let hash = self.hash(key);
        let is_match = |entry: &(u32, u32)| entry.0 == hash && self.key(entry.1 as usize) == key;
        self.table.find(widen(hash), is_match).map(|entry| entry.1 as usize)
    }

    /// Adds a key that is not in the map, and returns its slot.
    pub fn insert(&mut self, key: &[u8], value: V) -> usize {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            u32::try_from(self.slots.len() - 1).expect("memory limits bound the number of entries")
        });
        let hash = self.hash(key);
        self.table.insert_unique(widen(hash), (hash, slot), |entry| widen(entry.0));
        let key = Key::new(key);
        self.key_bytes += key.heap_bytes();
        self.slots[slot as usize] = Some((key, value));
        slot as usize
    }

    pub fn remove(&mut self, slot: usize) -> V {
        let (key, value) = self.slots[slot].take().expect("the slot is occupied");
        let hash = widen(self.hash(key.as_slice()));
        let entry = self.table.find_entry(hash, |entry| entry.1 as usize == slot);
        entry.expect("every occupied slot is in the table").remove();
        self.key_bytes -= key.heap_bytes();
        self.free.push(slot as u32);
        value
    }

    pub fn key(&self, slot: usize) -> &[u8] {
        self.slots[slot].as_ref().expect("the slot is occupied").0.as_slice()
    }

    pub fn value(&self, slot: usize) -> &V {
        &self.slots[slot].as_ref().expect("the slot is occupied").1
    }

    pub fn value_mut(&mut self, slot: usize) -> &mut V {
        &mut self.slots[slot].as_mut().expect("the slot is occupied").1
    }

    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &V)> {
        self.slots.iter().flatten().map(|(key, value)| (key.as_slice(), value))
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.slots.iter_mut().flatten().map(|(_, value)| value)
    }

    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.slots.into_iter().flatten().map(|(_, value)| value)
    }

    /// Returns the map's heap memory, without any allocations that the values own.
    pub fn memory_bytes(&self) -> usize {
        self.table.allocation_size()
            + self.slots.capacity() * size_of::<Option<(Key, V)>>()
            + self.free.capacity() * size_of::<u32>()
            + self.key_bytes
    }

    fn hash(&self, key: &[u8]) -> u32 {
        let hash = self.hasher.hash_one(key);
        (hash ^ (hash >> 32)) as u32
    }
}

/// The table uses both the lowest and the highest bits of a hash.
fn widen(hash: u32) -> u64 {
    (u64::from(hash) << 32) | u64::from(hash)
}

enum Key {
    Inline(u8, [u8; INLINE_BYTES]),
    Heap(Box<[u8]>),
}

impl Key {
    fn new(key: &[u8]) -> Self {
        if key.len() > INLINE_BYTES {
            return Self::Heap(key.into());
        }
        let mut bytes = [0; INLINE_BYTES];
        bytes[..key.len()].copy_from_slice(key);
        Self::Inline(key.len() as u8, bytes)
    }

    fn as_slice(&self) -> &[u8] {
        match self {
            Self::Inline(length, bytes) => &bytes[..usize::from(*length)],
            Self::Heap(bytes) => bytes,
        }
    }

    fn heap_bytes(&self) -> usize {
        match self {
            Self::Inline(..) => 0,
            Self::Heap(bytes) => allocated_bytes(bytes.len()),
        }
    }
}
