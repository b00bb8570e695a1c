//! A list of keys and values in one buffer.
//!
//! The buffer is also the stored encoding. Each pair consists of the key's length and the value's
//! length, as big-endian 4-byte integers, followed by the key and the value.

use std::cmp::Ordering;
use std::ops::Range;

use bytes::Buf;
use ottla_streams_core::Result;

use super::entries::Entry;
use super::operator::State;

const HEADER_BYTES: usize = 8;

/// A key and its value.
pub(crate) type Pair<'a> = (&'a [u8], &'a [u8]);

/// A list of pairs. Searching it takes linear time.
#[derive(Default)]
pub(crate) struct Page {
    bytes: Vec<u8>,
    len: usize,
}

impl Page {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub fn iter(&self) -> impl Iterator<Item = Pair<'_>> {
        let mut rest = self.as_bytes();
        std::iter::from_fn(move || read_pair(&mut rest))
    }

    pub fn get(&self, key: &[u8]) -> Option<&[u8]> {
        self.iter().find(|pair| compare(pair.0, key).is_eq()).map(|pair| pair.1)
    }

    pub fn get_mut(&mut self, key: &[u8]) -> Option<&mut [u8]> {
        let range = self.find(key)?;
        Some(&mut self.bytes[range][HEADER_BYTES + key.len()..])
    }

    /// Appends a pair.
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        self.bytes.reserve(encoded_len((key, value)));
        self.bytes.extend_from_slice(&header(key, value));
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.len += 1;
    }

    /// Inserts or replaces a pair in a page that is sorted by key.
    pub fn insert_sorted(&mut self, key: &[u8], value: &[u8]) {
        let old = self.search(key);
        self.len += usize::from(old.is_empty());
        let size = encoded_len((key, value));
        if size != old.len() {
            let old_total = self.bytes.len();
            let new_total = old_total - old.len() + size;
            if new_total > self.bytes.capacity() {
                // Sorted pages fill the cache, and doubling would leave much of it unused.
                self.bytes.reserve_exact(new_total - old_total + old_total / 2);
            }
            self.bytes.resize(old_total.max(new_total), 0);
            self.bytes.copy_within(old.end..old_total, old.start + size);
            self.bytes.truncate(new_total);
        }
        let (lengths, content) = self.bytes[old.start..][..size].split_at_mut(HEADER_BYTES);
        lengths.copy_from_slice(&header(key, value));
        content[..key.len()].copy_from_slice(key);
        content[key.len()..].copy_from_slice(value);
    }

    /// Removes the pair with this key, if there is one.
    pub fn remove(&mut self, key: &[u8]) {
        if let Some(range) = self.find(key) {
            self.bytes.drain(range);
            self.len -= 1;
        }
    }

    pub fn clear(&mut self) {
        self.bytes.clear();
        self.len = 0;
    }

    /// Returns the bytes of a key's pair.
    fn find(&self, key: &[u8]) -> Option<Range<usize>> {
        let start =
            self.iter().take_while(|pair| compare(pair.0, key).is_ne()).map(encoded_len).sum();
        read_pair(&mut &self.bytes[start..]).map(|pair| start..start + encoded_len(pair))
    }

    /// Returns the bytes of a key's pair in a sorted page, or the empty range where it belongs.
    fn search(&self, key: &[u8]) -> Range<usize> {
        let mut start = 0;
        for pair in self.iter() {
            match compare(pair.0, key) {
                Ordering::Less => start += encoded_len(pair),
                Ordering::Equal => return start..start + encoded_len(pair),
                Ordering::Greater => break,
            }
        }
        start..start
    }
}

impl Entry for Page {
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes;
        let mut len = 0;
        while !rest.is_empty() {
            read_pair(&mut rest)?;
            len += 1;
        }
        // A page is often read in order to add a pair.
        let mut buffer = Vec::with_capacity(bytes.len() + bytes.len() / len.max(4));
        buffer.extend_from_slice(bytes);
        Some(Self { bytes: buffer, len })
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        self.bytes.save(state, key)
    }

    fn is_empty(&self) -> bool {
        self.len == 0
    }

    fn heap_bytes(&self) -> usize {
        self.bytes.heap_bytes()
    }
}

/// Returns the number of bytes that a pair occupies in a page.
pub(crate) fn encoded_len((key, value): Pair<'_>) -> usize {
    HEADER_BYTES + key.len() + value.len()
}

/// Compares two keys. For short keys, this is faster than a call of `memcmp`.
#[inline]
fn compare(mut left: &[u8], mut right: &[u8]) -> Ordering {
    while let Some((left_word, left_rest)) = left.split_first_chunk()
        && let Some((right_word, right_rest)) = right.split_first_chunk()
    {
        if left_word != right_word {
            return u64::from_be_bytes(*left_word).cmp(&u64::from_be_bytes(*right_word));
        }
        left = left_rest;
        right = right_rest;
    }
    left.iter().cmp(right)
}

fn header(key: &[u8], value: &[u8]) -> [u8; HEADER_BYTES] {
    (((key.len() as u64) << 32) | value.len() as u64).to_be_bytes()
}

fn read_pair<'a>(bytes: &mut &'a [u8]) -> Option<Pair<'a>> {
    let key_len = bytes.try_get_u32().ok()? as usize;
    let value_len = bytes.try_get_u32().ok()? as usize;
    Some((bytes.split_off(..key_len)?, bytes.split_off(..value_len)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_compare_like_slices() {
        let ends: [&[u8]; 5] = [&[], &[0], &[0, 255], &[255, 0], &[255; 9]];
        let keys = (0..18).flat_map(|length| ends.map(|end| [&vec![7; length], end].concat()));
        for left in keys.clone() {
            for right in keys.clone() {
                assert_eq!(compare(&left, &right), left.cmp(&right), "{left:?}, {right:?}");
            }
        }
    }
}
