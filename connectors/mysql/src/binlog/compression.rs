//! MariaDB's compressed events (`log_bin_compress`) and MySQL's compressed transactions (`binlog_transaction_compression`).

use std::io::{self, Read};

use bytes::Bytes;
use flate2::bufread::ZlibDecoder;

use super::decoder::HEADER_BYTES;
use crate::client::cursor::{Cursor, Malformed};
use crate::client::packets::PACKET_BYTES_MAX;

/// IDs of the header fields that precede a transaction's events.
const LAST_FIELD: u64 = 0;
const ALGORITHM: u64 = 2;
/// Compression algorithm IDs.
const ZSTD: u64 = 0;
const NONE: u64 = 255;

/// Decompresses the statement or rows of a compressed event.
pub fn inflate(bytes: &[u8]) -> Result<Bytes, Malformed> {
    let mut cursor = Cursor(bytes);
    let size = match cursor.u8()? {
        head @ 0x81..=0x84 => cursor.big_endian(usize::from(head & 7))?,
        _ => return Err(Malformed),
    };
    let mut plain = Vec::new();
    append(&mut ZlibDecoder::new(cursor.0), size as usize, &mut plain)?;
    Ok(plain.into())
}

/// The events of a compressed transaction, decompressed one at a time regardless of the
/// transaction's size.
pub struct Payload(Box<dyn Read + Send + Sync>);

impl Payload {
    pub fn open(body: &Bytes) -> Result<Payload, Malformed> {
        let mut cursor = Cursor(body);
        let mut algorithm = NONE;
        loop {
            match cursor.packed()? {
                LAST_FIELD => break,
                ALGORITHM => algorithm = Cursor(cursor.string()?).packed()?,
                _ => _ = cursor.string()?,
            }
        }
        let packed = io::Cursor::new(body.slice_ref(cursor.0));
        match algorithm {
            NONE => Ok(Payload(Box::new(packed))),
            ZSTD => {
                let reader = zstd::stream::read::Decoder::with_buffer(packed);
                Ok(Payload(Box::new(reader.map_err(|_| Malformed)?)))
            }
            _ => Err(Malformed),
        }
    }

    /// Returns the next event, which has no checksum.
    pub fn event(&mut self) -> Result<Option<Bytes>, Malformed> {
        let mut event = Vec::new();
        let mut header = self.0.by_ref().take(HEADER_BYTES as u64);
        if header.read_to_end(&mut event).map_err(|_| Malformed)? == 0 {
            return Ok(None);
        }
        let size = Cursor(event.get(9..).ok_or(Malformed)?).u32()? as usize;
        append(&mut self.0, size.checked_sub(HEADER_BYTES).ok_or(Malformed)?, &mut event)?;
        Ok(Some(event.into()))
    }
}

/// Reads exactly `size` bytes. Memory is allocated as data arrives, not according to the declared
/// size.
fn append(reader: &mut impl Read, size: usize, bytes: &mut Vec<u8>) -> Result<(), Malformed> {
    if size > PACKET_BYTES_MAX {
        return Err(Malformed);
    }
    match reader.take(size as u64).read_to_end(bytes) {
        Ok(count) if count == size => Ok(()),
        _ => Err(Malformed),
    }
}
