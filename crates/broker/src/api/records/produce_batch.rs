//! Parses the batch header fields that are needed before the append validates the full batch.
//!
//! Lengths are interpreted as in Kafka's batch iterator: a truncated batch is treated as absent,
//! and an invalid length or magic as corrupt.

use ottla_wire::records::{CompressionType, ProducerIdAndEpoch};

/// Size of the base offset and length fields, which start a batch in every format version.
const OVERHEAD_BYTES: usize = 12;
/// Size of the smallest magic 0 message, excluding the offset and length fields.
const LENGTH_MIN: i32 = 14;
const MAGIC_OFFSET: usize = 16;
const ATTRIBUTES_OFFSET: usize = 21;
const PRODUCER_OFFSET: usize = 43;
const PRODUCER_END: usize = 57;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BatchHeader {
    pub magic: i8,
    /// Size in bytes, including the base offset and length fields.
    pub len: usize,
    /// `None` for an unknown codec, which validation rejects later.
    pub compression: Option<CompressionType>,
    pub is_transactional: bool,
    /// `None` unless the producer is idempotent.
    pub sender: Option<Sender>,
}

impl BatchHeader {
    /// Returns the producer of a transactional batch, if it has one.
    pub(super) fn transaction(&self) -> Option<Sender> {
        self.sender.filter(|_| self.is_transactional)
    }
}

/// The producer of an idempotent batch, and the batch's first sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sender {
    pub producer: ProducerIdAndEpoch,
    pub base_sequence: i32,
}

impl Sender {
    fn read(batch: &[u8]) -> Option<Self> {
        let fields = batch.get(PRODUCER_OFFSET..PRODUCER_END)?;
        let (producer_id, rest) = fields.split_first_chunk::<8>()?;
        let (producer_epoch, rest) = rest.split_first_chunk::<2>()?;
        let base_sequence = rest.first_chunk::<4>()?;
        let producer = ProducerIdAndEpoch {
            producer_id: i64::from_be_bytes(*producer_id),
            producer_epoch: i16::from_be_bytes(*producer_epoch),
        };
        let base_sequence = i32::from_be_bytes(*base_sequence);
        (producer.producer_id >= 0).then_some(Self { producer, base_sequence })
    }
}

/// Parses the header of the first batch. Returns `None` if the batch is truncated.
///
/// # Errors
/// Returns Kafka's error message if the length or magic is invalid.
pub(super) fn first_header(records: &[u8]) -> Result<Option<BatchHeader>, String> {
    let Some(length) = records.get(8..OVERHEAD_BYTES) else { return Ok(None) };
    let length = i32::from_be_bytes(length.try_into().expect("four bytes"));
    if length < LENGTH_MIN {
        return Err(format!(
            "Record size {length} is less than the minimum record overhead ({LENGTH_MIN})"
        ));
    }
    let Some(magic) = records.get(MAGIC_OFFSET).map(|byte| byte.cast_signed()) else {
        return Ok(None);
    };
    if !(0..=2).contains(&magic) {
        return Err(format!("Invalid magic found in record: {magic}"));
    }
    let len = OVERHEAD_BYTES + usize::try_from(length).expect("not negative");
    if records.len() < len {
        return Ok(None);
    }
    let attributes =
        if magic == 2 { records.get(ATTRIBUTES_OFFSET..ATTRIBUTES_OFFSET + 2) } else { None };
    let attributes = attributes.map_or(0, |pair| i16::from_be_bytes([pair[0], pair[1]]));
    let is_transactional = attributes & 0x10 != 0;
    Ok(Some(BatchHeader {
        magic,
        len,
        compression: CompressionType::from_id((attributes & 0x07) as u8),
        is_transactional,
        sender: (magic == 2).then(|| Sender::read(&records[..len])).flatten(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(length: i32, magic: i8, attributes: i16, total: usize) -> Vec<u8> {
        let mut bytes = vec![0; total.max(23)];
        bytes[8..12].copy_from_slice(&length.to_be_bytes());
        bytes[16] = magic.cast_unsigned();
        bytes[21..23].copy_from_slice(&attributes.to_be_bytes());
        bytes.truncate(total);
        bytes
    }

    #[test]
    fn headers_with_impossible_lengths_or_magics_are_corrupt() {
        let producer = ProducerIdAndEpoch { producer_id: 0, producer_epoch: 0 };
        let whole = BatchHeader {
            magic: 2,
            len: 61,
            compression: Some(CompressionType::None),
            is_transactional: false,
            sender: Some(Sender { producer, base_sequence: 0 }),
        };
        let transactional = BatchHeader { is_transactional: true, ..whole };
        let cases = [
            (batch(49, 2, 0, 61), Ok(Some(whole))),
            (batch(49, 2, 0x10, 61), Ok(Some(transactional))),
            (
                batch(49, 2, 4, 61),
                Ok(Some(BatchHeader { compression: Some(CompressionType::Zstd), ..whole })),
            ),
            (batch(49, 2, 7, 61), Ok(Some(BatchHeader { compression: None, ..whole }))),
            (batch(49, 1, 0x10, 61), Ok(Some(BatchHeader { magic: 1, sender: None, ..whole }))),
            (batch(49, 2, 0, 60), Ok(None)),
            (batch(49, 2, 0, 16), Ok(None)),
            (Vec::new(), Ok(None)),
            (
                batch(13, 2, 0, 61),
                Err("Record size 13 is less than the minimum record overhead (14)".to_owned()),
            ),
            (
                batch(i32::MIN, 2, 0, 61),
                Err("Record size -2147483648 is less than the minimum record overhead (14)"
                    .to_owned()),
            ),
            (batch(49, 3, 0, 61), Err("Invalid magic found in record: 3".to_owned())),
            (batch(49, -1, 0, 61), Err("Invalid magic found in record: -1".to_owned())),
            (batch(i32::MAX, 2, 0, 61), Ok(None)),
        ];
        for (number, (bytes, expected)) in cases.into_iter().enumerate() {
            assert_eq!(first_header(&bytes), expected, "case {number}");
        }
    }
}
