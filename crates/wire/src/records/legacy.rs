//! Message formats 0 and 1, which Kafka wrote before 0.11. Producers can no longer send them, but
//! old segments still contain them.
//!
//! A message has an offset, a length, a CRC32, a magic byte, attributes, a timestamp (format 1
//! only), a key and a value. A compressed message is a wrapper: its value holds the compressed
//! inner messages, and its offset is that of the last inner message. The inner offsets are absolute
//! in format 0 and relative in format 1.
//!
//! Each top-level message is presented as a batch without a producer or leader epoch.

use std::borrow::Cow;
use std::io::{self, Read as _};

use bytes::{Buf as _, Bytes};

use super::compression::{self, CompressionError, CompressionType};
use super::header::{LENGTH_OVERHEAD_BYTES, MAGIC_AT};
use super::{
    Attributes, Batch, BatchBuilder, BatchError, BatchHeader, BatchOptions,
    NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, NO_SEQUENCE, NO_TIMESTAMP,
    RecordError, TimestampType,
};

/// Maximum decompressed size of a wrapper. As in Kafka, its messages are decompressed together.
pub(super) const DECOMPRESSED_BYTES_MAX: usize = 1 << 30;

/// The size of a format 1 message up to and including the length of its key.
const PREFIX_BYTES: usize = 30;

/// The attribute bits of each format: the codec, and in format 1 the timestamp type.
const ATTRIBUTE_MASKS: [u8; 2] = [0x07, 0x0f];

/// The fields of a message that precede its key.
struct Prefix {
    offset: i64,
    /// The size of the whole message.
    size: usize,
    crc: u32,
    magic: u8,
    attributes: Attributes,
    timestamp: i64,
    /// The position of the key's length field.
    key_at: usize,
}

/// A complete message.
struct Message<'a> {
    prefix: Prefix,
    key: Option<&'a [u8]>,
    value: Option<&'a [u8]>,
}

/// Describes the message at the start of `bytes` without reading its key or value. A wrapper is
/// described by its last offset alone.
pub(super) fn shallow_header(bytes: &[u8]) -> Result<BatchHeader, BatchError> {
    let prefix = Prefix::read(bytes)?;
    Ok(BatchHeader {
        base_offset: prefix.offset,
        length: (prefix.size - LENGTH_OVERHEAD_BYTES) as i32,
        partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
        crc: prefix.crc,
        attributes: prefix.attributes,
        last_offset_delta: 0,
        base_timestamp: prefix.timestamp,
        max_timestamp: prefix.timestamp,
        producer_id: NO_PRODUCER_ID,
        producer_epoch: NO_PRODUCER_EPOCH,
        base_sequence: NO_SEQUENCE,
        count: 1,
    })
}

/// Adds a wrapper's first offset and message count to its shallow header. A wrapper that cannot be
/// decompressed keeps the shallow header, and reading its records reports the error.
pub(super) fn deep_header(shallow: BatchHeader, bytes: &[u8]) -> BatchHeader {
    if shallow.attributes.compression() == Ok(CompressionType::None) {
        return shallow;
    }
    let describe = || {
        let (first, last, count) = inner_offsets(&Message::read(bytes).ok()?).ok()?;
        let last_offset_delta = i32::try_from(last.checked_sub(first)?).ok()?;
        let base_offset = shallow.base_offset.checked_sub(i64::from(last_offset_delta))?;
        (last_offset_delta >= 0).then_some(BatchHeader {
            base_offset,
            last_offset_delta,
            count,
            ..shallow
        })
    };
    describe().unwrap_or(shallow)
}

/// Computes the checksum of a complete message.
pub(super) fn compute_crc(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iso_hdlc(&bytes[MAGIC_AT..])
}

/// Converts a complete message to an uncompressed batch in the current format.
pub(super) fn upgrade(
    header: &BatchHeader,
    bytes: &[u8],
    bytes_max: usize,
) -> Result<Batch, BatchError> {
    let is_append_time = header.timestamp_type() == TimestampType::LogAppendTime;
    let mut builder = BatchBuilder::new(BatchOptions {
        base_offset: header.base_offset,
        log_append_time: is_append_time.then_some(header.max_timestamp),
        ..BatchOptions::default()
    });
    let mut first_offset = None;
    for_each_message(bytes, bytes_max, |message, _| {
        let Prefix { offset, timestamp, .. } = message.prefix;
        let delta = offset.wrapping_sub(*first_offset.get_or_insert(offset));
        let offset = header.base_offset.wrapping_add(delta);
        builder
            .append_at(offset, timestamp.max(NO_TIMESTAMP), message.key, message.value, &[])
            .map_err(super::rebuild::build_error)
    })?;
    if builder.is_empty() {
        return Err(BatchError::Count { count: 0 });
    }
    Batch::first(&Bytes::from(builder.build().map_err(super::rebuild::build_error)?))
}

/// Returns the stored checksum of each record in a complete message, and whether it is correct.
pub(super) fn checksums(bytes: &[u8]) -> Result<Vec<(u32, bool)>, BatchError> {
    let mut checksums = Vec::new();
    for_each_message(bytes, DECOMPRESSED_BYTES_MAX, |message, bytes| {
        checksums.push((message.prefix.crc, message.prefix.crc == compute_crc(bytes)));
        Ok(())
    })?;
    Ok(checksums)
}

/// Visits a wrapper's inner messages, or an uncompressed message itself, each with its bytes.
fn for_each_message(
    bytes: &[u8],
    bytes_max: usize,
    mut visit: impl FnMut(&Message<'_>, &[u8]) -> Result<(), BatchError>,
) -> Result<(), BatchError> {
    let outer = Message::read(bytes)?;
    let kind = outer.prefix.attributes.compression()?;
    if kind == CompressionType::None {
        return visit(&outer, bytes);
    }
    let decompressed = compression::decompress(kind, &outer.compressed_value(kind), bytes_max)?;
    let mut rest = &decompressed[..];
    while !rest.is_empty() {
        let inner = Message::read(rest)?;
        if inner.prefix.magic != outer.prefix.magic {
            return Err(BatchError::Magic { magic: inner.prefix.magic as i8 });
        }
        if inner.prefix.attributes.compression()? != CompressionType::None {
            return Err(RecordError::Stream.into());
        }
        let (message, later) = rest.split_at(inner.prefix.size);
        visit(&inner, message)?;
        rest = later;
    }
    Ok(())
}

/// Returns the first and last stored offsets in a wrapper and the number of its messages. The
/// messages are streamed, so memory use does not depend on their size.
fn inner_offsets(wrapper: &Message<'_>) -> Result<(i64, i64, i32), BatchError> {
    let kind = wrapper.prefix.attributes.compression()?;
    let value = wrapper.compressed_value(kind);
    let mut stream = compression::decoder(kind, &value)?.take(DECOMPRESSED_BYTES_MAX as u64);
    let mut offsets = None;
    let mut head = Vec::new();
    loop {
        head.clear();
        let mut fields = stream.by_ref().take(LENGTH_OVERHEAD_BYTES as u64);
        if fields.read_to_end(&mut head).map_err(CompressionError::from_io)? == 0 {
            return offsets.ok_or(BatchError::Count { count: 0 });
        }
        let mut fields = &head[..];
        let offset = fields.try_get_i64().map_err(|_| RecordError::PrematureEnd)?;
        let length = fields.try_get_u32().map_err(|_| RecordError::PrematureEnd)?;
        io::copy(&mut stream.by_ref().take(u64::from(length)), &mut io::sink())
            .map_err(CompressionError::from_io)?;
        let (first, _, count) = offsets.unwrap_or((offset, offset, 0));
        offsets = Some((first, offset, count + 1));
    }
}

impl Prefix {
    fn read(bytes: &[u8]) -> Result<Self, BatchError> {
        let truncated = || BatchError::Truncated { needed: PREFIX_BYTES, available: bytes.len() };
        let size = BatchHeader::batch_bytes(bytes)?.ok_or_else(truncated)?;
        let magic = bytes[MAGIC_AT];
        let mask = ATTRIBUTE_MASKS.get(usize::from(magic));
        let mask = mask.ok_or(BatchError::Magic { magic: magic as i8 })?;
        let key_at = MAGIC_AT + 2 + if magic == 1 { size_of::<i64>() } else { 0 };
        // The key and the value each have a length field.
        let overhead = key_at + 2 * size_of::<i32>();
        if size < overhead {
            return Err(BatchError::Length {
                length: (size - LENGTH_OVERHEAD_BYTES) as i32,
                minimum: (overhead - LENGTH_OVERHEAD_BYTES) as i32,
            });
        }
        let mut fields = bytes.get(..key_at + size_of::<i32>()).ok_or_else(truncated)?;
        let offset = fields.get_i64();
        let _length = fields.get_i32();
        let crc = fields.get_u32();
        let _magic = fields.get_u8();
        let attributes = Attributes(i16::from(fields.get_u8() & mask));
        let timestamp = if magic == 1 { fields.get_i64() } else { NO_TIMESTAMP };
        // This check also rejects a current batch whose magic byte is damaged.
        let length = fields.get_i32();
        let remaining = size - overhead;
        if length < -1 || i64::from(length) > remaining as i64 {
            return Err(RecordError::Field { length, remaining }.into());
        }
        Ok(Self { offset, size, crc, magic, attributes, timestamp, key_at })
    }
}

impl<'a> Message<'a> {
    fn read(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let prefix = Prefix::read(bytes)?;
        let mut fields = bytes.get(prefix.key_at..prefix.size).ok_or(RecordError::PrematureEnd)?;
        let key = read_field(&mut fields)?;
        let value = read_field(&mut fields)?;
        Ok(Self { prefix, key, value })
    }

    /// Returns a wrapper's value in the form that the decoder accepts.
    fn compressed_value(&self, kind: CompressionType) -> Cow<'a, [u8]> {
        let mut value = Cow::Borrowed(self.value.unwrap_or_default());
        // Format 0 clients computed the checksum of the LZ4 frame header incorrectly (KIP-57).
        if kind == CompressionType::Lz4 && self.prefix.magic == 0 {
            compression::repair_lz4_header_checksum(value.to_mut());
        }
        value
    }
}

/// Reads a key or value, which is null if its length is negative.
fn read_field<'a>(fields: &mut &'a [u8]) -> Result<Option<&'a [u8]>, RecordError> {
    let length = fields.try_get_i32().map_err(|_| RecordError::PrematureEnd)?;
    let Ok(size) = usize::try_from(length) else { return Ok(None) };
    let remaining = fields.len();
    fields.split_off(..size).map(Some).ok_or(RecordError::Field { length, remaining })
}

#[cfg(test)]
mod tests {
    use super::super::{BatchMut, BatchViews, Batches, check_produce_shape, retain};
    use super::*;

    const SEGMENT: &[u8] =
        include_bytes!("../../../../tests/golden/legacy/00000000000000000000.log");

    #[test]
    fn messages_written_by_kafka_are_read_as_batches() {
        let mut offsets = Vec::new();
        for batch in Batches::new(Bytes::from_static(SEGMENT)) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            let records: Vec<_> = batch.reader().unwrap().map(Result::unwrap).collect();
            assert_eq!(records.len() as i32, batch.count);
            assert_eq!(records[0].offset, batch.base_offset);
            assert_eq!(records.last().unwrap().offset, batch.last_offset());
            assert_eq!(
                BatchHeader::read(batch.bytes()).unwrap().last_offset(),
                batch.last_offset()
            );
            for record in records {
                let offset = record.offset;
                let timestamp = match offset {
                    0..12 => NO_TIMESTAMP,
                    24..27 => 1026,
                    _ => 1000 + offset,
                };
                assert_eq!(record.timestamp, timestamp);
                assert_eq!(record.key.unwrap(), format!("k{}", offset % 7));
                assert!(record.value.is_none_or(|value| value == format!("v{offset}")));
                offsets.push(offset);
            }
        }
        assert_eq!(
            offsets,
            (0..35).filter(|offset| ![28, 30].contains(offset)).collect::<Vec<_>>()
        );
    }

    #[test]
    fn producers_cannot_send_old_formats() {
        assert_eq!(check_produce_shape(SEGMENT, 9), Err(BatchError::OldMagic { magic: 0 }));
        let patched = BatchMut::first(&mut SEGMENT.to_vec()).map(drop);
        assert_eq!(patched, Err(BatchError::OldMagic { magic: 0 }));
    }

    #[test]
    fn damaged_messages_never_panic() {
        for bit in (0..SEGMENT.len() * 8).step_by(29) {
            let mut damaged = SEGMENT.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            for batch in BatchViews::new(&damaged).flatten() {
                let _ = batch.find_record(usize::MAX, |_, _| false);
                let _ = retain(&batch, None, 1 << 20, |_| false);
            }
        }
    }
}
