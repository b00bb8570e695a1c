//! Key encodings for window and session stores. They sort in the order in which Kafka's stores
//! iterate.
//!
//! Every key starts with its segment ID. A segment is a time span whose entries expire together.

use bytes::{BufMut, Bytes, BytesMut};

use crate::error::Result;

/// Order of a windowed store's entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyLayout {
    /// By segment, then by key. The default for persistent stores.
    KeyFirst { segment: i64 },
    /// By segment, then by time. For persistent stores that emit on window close.
    TimeFirst { segment: i64 },
    /// By time, then by key.
    Memory,
}

/// A decoded entry key. For a window, `time` is the start and `second` is a sequence number for
/// duplicates. For a session, they are the end and the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EntryKey {
    pub key: Bytes,
    pub time: i64,
    pub second: i64,
}

impl EntryKey {
    /// Creates the key for a session entry. In-memory stores invert the start so that later starts
    /// sort first.
    pub fn for_session(layout: KeyLayout, key: Bytes, start: i64, end: i64) -> Self {
        let second = if layout == KeyLayout::Memory { i64::MAX.wrapping_sub(start) } else { start };
        Self { key, time: end, second }
    }
}

/// An `EntryKey` that borrows from the encoded bytes.
pub(crate) struct EntryRef<'a> {
    pub key: &'a [u8],
    pub time: i64,
    pub second: i64,
}

impl KeyLayout {
    pub fn segment(self, time: i64) -> i64 {
        match self {
            Self::KeyFirst { segment } | Self::TimeFirst { segment } => time / segment,
            Self::Memory => time,
        }
    }

    /// Encodes an entry key.
    pub fn encode(self, entry: &EntryKey) -> Bytes {
        let mut bytes = BytesMut::with_capacity(entry.key.len() + 24);
        let key = |bytes: &mut BytesMut| {
            bytes.put_slice(&entry.key);
            Ok(())
        };
        let written = self.write(&mut bytes, entry.time, entry.second, key);
        debug_assert!(written.is_ok(), "the key is already serialized");
        bytes.freeze()
    }

    /// Appends an encoded entry key to `bytes`. The `key` callback appends the record key.
    pub fn write(
        self,
        bytes: &mut BytesMut,
        time: i64,
        second: i64,
        key: impl FnOnce(&mut BytesMut) -> Result<()>,
    ) -> Result<()> {
        bytes.put_i64(self.segment(time));
        match self {
            Self::KeyFirst { .. } => {
                key(bytes)?;
                bytes.put_i64(time);
            }
            Self::TimeFirst { .. } | Self::Memory => {
                bytes.put_i64(time);
                key(bytes)?;
            }
        }
        bytes.put_i64(second);
        Ok(())
    }

    /// Decodes an entry key.
    pub fn decode(self, bytes: &Bytes) -> EntryKey {
        let EntryRef { key, time, second } = self.read(bytes);
        EntryKey { key: bytes.slice_ref(key), time, second }
    }

    /// Decodes an entry key, borrowing from `bytes`.
    pub fn read(self, bytes: &[u8]) -> EntryRef<'_> {
        let number = |index: usize| {
            let mut number = [0; 8];
            number.copy_from_slice(&bytes[index..index + 8]);
            i64::from_be_bytes(number)
        };
        let end = bytes.len() - 8;
        let (key, time) = match self {
            Self::KeyFirst { .. } => (&bytes[8..end - 8], number(end - 8)),
            Self::TimeFirst { .. } | Self::Memory => (&bytes[16..end], number(8)),
        };
        EntryRef { key, time, second: number(end) }
    }

    /// Returns a lower bound for the keys of entries at or after `time`.
    pub fn lower_bound(self, time: i64) -> Bytes {
        let time = time.max(0);
        let mut bytes = BytesMut::with_capacity(16);
        bytes.put_i64(self.segment(time));
        if !matches!(self, Self::KeyFirst { .. }) {
            bytes.put_i64(time);
        }
        bytes.freeze()
    }

    /// Returns the key prefix of the next segment, or `None` on overflow.
    pub fn after_segment(segment: i64) -> Option<Bytes> {
        let next = segment.checked_add(1)?;
        Some(Bytes::copy_from_slice(&next.to_be_bytes()))
    }

    /// Returns the segment ID of an encoded key.
    pub fn segment_of(bytes: &Bytes) -> i64 {
        let mut number = [0; 8];
        number.copy_from_slice(&bytes[..8]);
        i64::from_be_bytes(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_survive_every_layout() {
        for layout in [
            KeyLayout::KeyFirst { segment: 60_000 },
            KeyLayout::TimeFirst { segment: 60_000 },
            KeyLayout::Memory,
        ] {
            let entry = EntryKey { key: Bytes::from_static(b"abc"), time: 123_456, second: 7 };
            assert_eq!(layout.decode(&layout.encode(&entry)), entry);
        }
    }
}
