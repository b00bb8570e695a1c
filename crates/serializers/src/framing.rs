//! The wire format of schema IDs. An ID is either a prefix of the payload or a record header, and
//! starts with a magic byte that identifies the kind of ID. For Protobuf, the message indexes
//! follow the ID.

use bytes::Bytes;
pub use ottla_registry::framing::{Framed, SchemaId};
use ottla_wire::records::RecordHeader;

use crate::error::Error;

/// Appends the magic byte 0 and the schema ID.
pub fn write_id(id: i32, out: &mut Vec<u8>) {
    SchemaId::Id(id).write(out);
}

/// Splits serialized bytes into the schema ID and the payload.
///
/// # Errors
/// Fails if the bytes are not in the schema registry wire format, or have a GUID instead of a
/// numeric ID.
pub fn read_id(bytes: &[u8]) -> Result<(i32, &[u8]), Error> {
    match SchemaId::split(bytes) {
        Some((SchemaId::Id(id), rest)) => Ok((id, rest)),
        _ => Err(unframed()),
    }
}

pub(crate) fn unframed() -> Error {
    Error::data("Unknown magic byte!")
}

/// Appends Protobuf message indexes: the index of the top-level message in the file, then the index
/// at each level of nesting.
pub fn write_indexes(indexes: &[usize], out: &mut Vec<u8>) {
    ottla_registry::framing::write_indexes(indexes, out);
}

/// Splits `bytes` into the Protobuf message indexes and the payload.
///
/// # Errors
/// Fails if the indexes are missing or invalid.
pub fn read_indexes(bytes: &[u8]) -> Result<(Vec<usize>, &[u8]), Error> {
    ottla_registry::framing::read_indexes(bytes).ok_or_else(no_message)
}

/// Returns the Protobuf message indexes and the encoded message.
///
/// # Errors
/// Fails if the indexes are missing or invalid.
pub fn message(framed: Framed<'_>) -> Result<(Vec<usize>, &[u8]), Error> {
    framed.message().ok_or_else(no_message)
}

fn no_message() -> Error {
    Error::data("invalid message indexes in front of the Protobuf data")
}

/// Returns the value of the last header named `name`.
pub(crate) fn header<'a>(headers: &'a [RecordHeader], name: &str) -> Option<&'a [u8]> {
    let found = headers.iter().rev().find(|header| *header.key == *name.as_bytes());
    found.and_then(|header| header.value.as_deref())
}

/// Replaces all headers named `name` with a single header, or removes them if `value` is `None`.
pub(crate) fn set_header(
    headers: &mut Vec<RecordHeader>,
    name: &'static str,
    value: Option<Bytes>,
) {
    headers.retain(|header| *header.key != *name.as_bytes());
    let key = Bytes::from_static(name.as_bytes());
    headers.extend(value.map(|value| RecordHeader { key, value: Some(value) }));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_match_confluents_serializers() {
        let mut out = Vec::new();
        write_id(258, &mut out);
        assert_eq!(out, [0, 0, 0, 1, 2]);
        assert_eq!(read_id(&out).expect("an id"), (258, &[][..]));
        assert!(read_id(b"{\"a\":1}").is_err());
        for (indexes, bytes) in
            [(&[0][..], &[0][..]), (&[1], &[2, 2]), (&[1, 0, 70], &[6, 2, 0, 0x8c, 1])]
        {
            let mut out = Vec::new();
            write_indexes(indexes, &mut out);
            assert_eq!(out, bytes);
            out.push(9);
            assert_eq!(read_indexes(&out).expect("indexes"), (indexes.to_vec(), &[9][..]));
        }
        assert!(read_indexes(&[1]).is_err());
        assert!(read_indexes(&[0xfe, 0xff, 0xff, 0x7f]).is_err());
    }
}
