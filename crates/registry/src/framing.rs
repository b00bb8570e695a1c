//! Confluent's wire format for schema IDs. The ID is either a prefix of the payload or a record
//! header. For Protobuf, the message indexes follow the ID.

use std::fmt;

use crate::state::content::Guid;

/// The header that carries the key's schema ID.
pub const KEY_HEADER: &str = "__key_schema_id";
/// The header that carries the value's schema ID.
pub const VALUE_HEADER: &str = "__value_schema_id";

/// Magic byte that precedes a numeric ID.
const ID: u8 = 0;
/// Magic byte that precedes a GUID.
const GUID: u8 = 1;

/// Maximum number of message indexes, one per level of nesting.
const INDEXES_MAX: usize = 100;

/// Identifies a record's schema, either by a registry-specific ID or by a GUID that is the same in
/// every registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaId {
    Id(i32),
    Guid(Guid),
}

impl fmt::Display for SchemaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Guid(guid) => guid.fmt(f),
        }
    }
}

impl SchemaId {
    /// Appends the magic byte and the ID.
    pub fn write(self, out: &mut Vec<u8>) {
        match self {
            Self::Id(id) => {
                out.push(ID);
                out.extend_from_slice(&id.to_be_bytes());
            }
            Self::Guid(guid) => {
                out.push(GUID);
                out.extend_from_slice(guid.bytes());
            }
        }
    }

    /// Splits `bytes` into an ID and the remainder. Returns `None` if they do not start with an ID.
    #[must_use]
    #[inline]
    pub fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        match bytes.split_first()? {
            (&ID, rest) => {
                let (id, rest) = rest.split_first_chunk()?;
                Some((Self::Id(i32::from_be_bytes(*id)), rest))
            }
            (&GUID, rest) => {
                let (guid, rest) = rest.split_first_chunk::<16>()?;
                Some((Self::Guid(Guid::from(*guid)), rest))
            }
            _ => None,
        }
    }
}

/// A serialized key or value, split into its schema ID and payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Framed<'a> {
    pub id: SchemaId,
    /// The bytes that follow the ID, if the ID is stored outside the payload.
    after_id: Option<&'a [u8]>,
    data: &'a [u8],
}

impl<'a> Framed<'a> {
    /// Reads the ID from `header` if there is one, and otherwise from the start of `bytes`. Returns
    /// `None` if the ID is missing or invalid.
    #[must_use]
    pub fn read(header: Option<&'a [u8]>, bytes: &'a [u8]) -> Option<Self> {
        let (id, rest) = SchemaId::split(header.unwrap_or(bytes))?;
        Some(match header {
            Some(_) => Self { id, after_id: Some(rest), data: bytes },
            None => Self { id, after_id: None, data: rest },
        })
    }

    /// Wraps a payload whose schema ID and encoded Protobuf message indexes are supplied
    /// separately.
    #[must_use]
    pub fn known(id: SchemaId, indexes: &'a [u8], data: &'a [u8]) -> Self {
        Self { id, after_id: Some(indexes), data }
    }

    /// Returns the Avro or JSON payload.
    #[must_use]
    pub fn data(self) -> &'a [u8] {
        self.data
    }

    /// Returns the Protobuf message indexes and the encoded message, or `None` if the indexes are
    /// invalid.
    #[must_use]
    pub fn message(self) -> Option<(Vec<usize>, &'a [u8])> {
        match self.after_id {
            Some(indexes) => read_indexes(indexes).map(|(indexes, _)| (indexes, self.data)),
            None => read_indexes(self.data),
        }
    }
}

/// Appends Protobuf message indexes: the index of the top-level message in the file, then the index
/// at each level of nesting.
pub fn write_indexes(indexes: &[usize], out: &mut Vec<u8>) {
    // The first message, which is the common case, is encoded as a single byte.
    if indexes == [0] {
        out.push(0);
        return;
    }
    write_number(indexes.len() as i64, out);
    indexes.iter().for_each(|index| write_number(*index as i64, out));
}

/// Splits `bytes` into the message indexes and the payload. Returns `None` if the indexes are
/// invalid.
#[must_use]
pub fn read_indexes(mut bytes: &[u8]) -> Option<(Vec<usize>, &[u8])> {
    let count = usize::try_from(read_number(&mut bytes)?).ok()?;
    if count > INDEXES_MAX {
        return None;
    }
    if count == 0 {
        return Some((vec![0], bytes));
    }
    let mut indexes = Vec::with_capacity(count);
    for _ in 0..count {
        indexes.push(usize::try_from(read_number(&mut bytes)?).ok()?);
    }
    Some((indexes, bytes))
}

/// Appends a zigzag-encoded varint.
pub fn write_number(number: i64, out: &mut Vec<u8>) {
    let mut rest = ((number << 1) ^ (number >> 63)).cast_unsigned();
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

/// Reads a zigzag-encoded varint and advances `bytes`. Returns `None` if the varint is truncated or
/// too long.
#[inline]
pub fn read_number(bytes: &mut &[u8]) -> Option<i64> {
    let mut number = 0_u64;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some((number >> 1).cast_signed() ^ -(number & 1).cast_signed());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_read_from_the_prefix_or_a_header() {
        let guid = Guid::from([7; 16]);
        for (id, size) in [(SchemaId::Id(258), 5), (SchemaId::Guid(guid), 17)] {
            let mut header = Vec::new();
            id.write(&mut header);
            assert_eq!(header.len(), size);
            let bytes = [&header[..], b"data"].concat();
            let in_front = Framed::read(None, &bytes).expect("an id");
            assert_eq!((in_front.id, in_front.data()), (id, &b"data"[..]));
            // The header takes precedence over anything at the start of the payload.
            let in_header = Framed::read(Some(&header), &[0, 0, 0, 0, 9]).expect("an id");
            assert_eq!((in_header.id, in_header.data()), (id, &[0, 0, 0, 0, 9][..]));
            write_indexes(&[1, 0], &mut header);
            let message = Framed::read(Some(&header), b"m").and_then(Framed::message);
            assert_eq!(message, Some((vec![1, 0], &b"m"[..])));
        }
        for broken in [&b""[..], &[2, 0, 0, 0, 0], &[0, 1, 2, 3], &[1, 0, 0, 0, 1], b"{\"a\":1}"] {
            assert_eq!(Framed::read(None, broken), None);
            assert_eq!(Framed::read(Some(broken), &[0, 0, 0, 0, 1]), None);
        }
    }

    #[test]
    fn numbers_round_trip() {
        for number in [0, -1, 1, 63, 64, -65, i64::MAX, i64::MIN] {
            let mut out = Vec::new();
            write_number(number, &mut out);
            assert_eq!(read_number(&mut &*out), Some(number));
        }
        assert_eq!(read_number(&mut &[0xff; 11][..]), None);
    }
}
