//! The framing of manifests, segment lists and journal indexes. This module performs no I/O.
//!
//! A frame consists of a 4-byte magic string, a 16-bit version, the 32-bit length of the body, the
//! body, and a CRC32C of all preceding bytes. Integers are big-endian. Lists and byte strings are
//! prefixed with a 32-bit length.
use bytes::{BufMut, Bytes};
use ottla_wire::codec::{DecodeError, Reader};
use ottla_wire::records::crc32c;

const VERSION: i16 = 1;
const HEADER_BYTES: usize = 10;
const CRC_BYTES: usize = 4;

/// The reason that an object cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum FormatError {
    Corrupt(String),
    UnsupportedVersion(i16),
}

impl From<DecodeError> for FormatError {
    fn from(error: DecodeError) -> Self {
        Self::Corrupt(error.to_string())
    }
}

pub(crate) fn frame(magic: &[u8; 4], body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(HEADER_BYTES + body.len() + CRC_BYTES);
    bytes.put_slice(magic);
    bytes.put_i16(VERSION);
    put_bytes(&mut bytes, body);
    bytes.put_u32(crc32c(&bytes));
    bytes
}

/// Returns the total length of the frame that starts at `bytes`, or `None` if its header is
/// incomplete.
pub(crate) fn frame_bytes(bytes: &[u8]) -> Option<usize> {
    let length = bytes.get(HEADER_BYTES - 4..)?.first_chunk()?;
    Some(HEADER_BYTES + u32::from_be_bytes(*length) as usize + CRC_BYTES)
}

/// Validates the frame at the start of `bytes` and returns its body.
pub(crate) fn body(magic: &[u8; 4], bytes: &Bytes) -> Result<Bytes, FormatError> {
    let whole = frame_bytes(bytes).and_then(|length| bytes.get(..length));
    let (checked, crc) = (whole.filter(|whole| whole.starts_with(magic)))
        .and_then(<[u8]>::split_last_chunk::<CRC_BYTES>)
        .ok_or_else(|| FormatError::Corrupt("it is truncated or has the wrong type".to_owned()))?;
    if crc32c(checked) != u32::from_be_bytes(*crc) {
        return Err(FormatError::Corrupt("its checksum does not match".to_owned()));
    }
    match i16::from_be_bytes([checked[4], checked[5]]) {
        VERSION => Ok(bytes.slice(HEADER_BYTES..checked.len())),
        version => Err(FormatError::UnsupportedVersion(version)),
    }
}

pub(crate) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_u32(bytes.len() as u32);
    out.put_slice(bytes);
}

pub(crate) fn put_list<T>(out: &mut Vec<u8>, items: &[T], put: impl Fn(&T, &mut Vec<u8>)) {
    out.put_u32(items.len() as u32);
    for item in items {
        put(item, out);
    }
}

pub(crate) fn list<T>(
    reader: &mut Reader<'_>,
    read: impl Fn(&mut Reader<'_>) -> Result<T, FormatError>,
) -> Result<Vec<T>, FormatError> {
    (0..reader.i32()?).map(|_| read(reader)).collect()
}
