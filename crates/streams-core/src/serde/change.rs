//! Serde for table updates that pass through a repartition topic.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Serde, SerdeRef};
use crate::error::{Error, ErrorKind, Result};
use crate::value::{Change, Value};

const OLD_ONLY: u8 = 0;
const NEW_ONLY: u8 = 1;
const BOTH: u8 = 2;

struct ChangeSerde(SerdeRef);

/// Wraps a value serde to serialize updates: the new and old values, then a byte that indicates
/// which are present.
pub(crate) fn change_serde(value: SerdeRef) -> SerdeRef {
    Arc::new(ChangeSerde(value))
}

impl Serde for ChangeSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        let Change { new, old, .. } = value.cast::<Change>()?;
        let write = |value: &Option<Value>| {
            value.as_ref().map(|value| self.0.serialize(topic, value)).transpose()
        };
        let mut bytes = BytesMut::new();
        match (write(new)?, write(old)?) {
            (Some(new), Some(old)) => {
                put_varint(&mut bytes, new.len());
                bytes.put_slice(&new);
                bytes.put_slice(&old);
                bytes.put_u8(BOTH);
            }
            (Some(new), None) => {
                bytes.put_slice(&new);
                bytes.put_u8(NEW_ONLY);
            }
            (None, Some(old)) => {
                bytes.put_slice(&old);
                bytes.put_u8(OLD_ONLY);
            }
            (None, None) => {
                return Err(Error::streams(
                    "Both old and new values are null in ChangeSerializer, which is not allowed.",
                ));
            }
        }
        Ok(bytes.freeze())
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        let invalid = || Error::new(ErrorKind::Serialization, "invalid encoding of a table update");
        let (kind, rest) = bytes.split_last().ok_or_else(invalid)?;
        let rest = bytes.slice(..rest.len());
        let read = |bytes: Bytes| self.0.deserialize(topic, &bytes).map(Some);
        let (new, old) = match *kind {
            OLD_ONLY => (None, read(rest)?),
            NEW_ONLY => (read(rest)?, None),
            BOTH => {
                let (length, index) = get_varint(&rest).ok_or_else(invalid)?;
                let end = index
                    .checked_add(length)
                    .filter(|end| *end <= rest.len())
                    .ok_or_else(invalid)?;
                (read(rest.slice(index..end))?, read(rest.slice(end..))?)
            }
            _ => return Err(invalid()),
        };
        Ok(Value::new(Change::latest(new, old)))
    }
}

/// Writes a length as a zigzag varint.
fn put_varint(bytes: &mut BytesMut, length: usize) {
    let mut rest = length << 1;
    while rest > 0x7f {
        bytes.put_u8((rest & 0x7f) as u8 | 0x80);
        rest >>= 7;
    }
    bytes.put_u8(rest as u8);
}

/// Reads a zigzag varint length. Returns the length and the number of bytes consumed.
fn get_varint(bytes: &[u8]) -> Option<(usize, usize)> {
    let mut number = 0_usize;
    for (index, byte) in bytes.iter().enumerate().take(5) {
        number |= usize::from(byte & 0x7f) << (7 * index);
        if byte & 0x80 == 0 {
            return Some((number >> 1, index + 1));
        }
    }
    None
}
