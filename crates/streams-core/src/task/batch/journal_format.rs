//! The stored encoding of the records in a journal (version 1).
//!
//! A number is an unsigned LEB128 varint. An optional number is 0 for none, and otherwise the number
//! plus 1. A byte string is its optional length followed by its content. Each record consists of:
//!
//! 1. The index of its topic, in order of first use. The first use is followed by the topic's name.
//! 2. The optional partition and the optional timestamp.
//! 3. The bytes to partition by, the key and the value.
//! 4. The number of headers, and each header's key and value.

use std::sync::Arc;

use bytes::{Buf, Bytes};

use crate::record::Header;
use crate::task::ProducerRecord;

/// A borrowed [`ProducerRecord`].
pub(crate) struct RecordView<'a> {
    pub topic: &'a Arc<str>,
    pub partition: Option<i32>,
    pub partition_by: Option<&'a [u8]>,
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    pub timestamp: Option<i64>,
    pub headers: &'a [Header],
}

impl<'a> From<&'a ProducerRecord> for RecordView<'a> {
    fn from(record: &'a ProducerRecord) -> Self {
        Self {
            topic: &record.topic,
            partition: record.partition,
            partition_by: record.partition_by.as_deref(),
            key: record.key.as_deref(),
            value: record.value.as_deref(),
            timestamp: record.timestamp,
            headers: &record.headers,
        }
    }
}

#[derive(Default)]
pub(super) struct Encoder {
    topics: Vec<Arc<str>>,
    bytes: Vec<u8>,
}

impl Encoder {
    pub fn push(&mut self, record: &RecordView<'_>) {
        let known = self.topics.iter().position(|topic| Arc::ptr_eq(topic, record.topic));
        self.write_number(known.unwrap_or(self.topics.len()) as u64);
        if known.is_none() {
            self.topics.push(Arc::clone(record.topic));
            self.write_bytes(Some(record.topic.as_bytes()));
        }
        self.write_optional(record.partition.and_then(|partition| partition.try_into().ok()));
        self.write_optional(record.timestamp.and_then(|timestamp| timestamp.try_into().ok()));
        self.write_bytes(record.partition_by);
        self.write_bytes(record.key);
        self.write_bytes(record.value);
        self.write_number(record.headers.len() as u64);
        for (key, value) in record.headers {
            self.write_bytes(Some(key.as_bytes()));
            self.write_bytes(value.as_deref());
        }
    }

    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    pub fn finish(self) -> Bytes {
        self.bytes.into()
    }

    fn write_number(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.push(number as u8);
    }

    fn write_optional(&mut self, number: Option<u64>) {
        self.write_number(number.map_or(0, |number| number + 1));
    }

    fn write_bytes(&mut self, bytes: Option<&[u8]>) {
        self.write_optional(bytes.map(|bytes| bytes.len() as u64));
        self.bytes.extend_from_slice(bytes.unwrap_or_default());
    }
}

/// Reads encoded records. Its methods return `None` if the input is malformed.
pub(super) struct Decoder {
    topics: Vec<Arc<str>>,
    bytes: Bytes,
}

impl Decoder {
    pub fn new(bytes: Bytes) -> Self {
        Self { topics: Vec::new(), bytes }
    }

    pub fn is_finished(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Reads up to `limit` records.
    pub fn read(&mut self, limit: usize) -> Option<Vec<ProducerRecord>> {
        let mut records = Vec::new();
        while !self.is_finished() && records.len() < limit {
            records.push(self.read_record()?);
        }
        Some(records)
    }

    fn read_record(&mut self) -> Option<ProducerRecord> {
        let topic = usize::try_from(self.read_number()?).ok()?;
        if topic == self.topics.len() {
            let name = self.read_text()?;
            self.topics.push(name.into());
        }
        Some(ProducerRecord {
            topic: Arc::clone(self.topics.get(topic)?),
            partition: self.read_optional()?,
            timestamp: self.read_optional()?,
            partition_by: self.read_bytes()?,
            key: self.read_bytes()?,
            value: self.read_bytes()?,
            headers: (0..self.read_number()?)
                .map(|_| Some((self.read_text()?, self.read_bytes()?)))
                .collect::<Option<_>>()?,
        })
    }

    fn read_number(&mut self) -> Option<u64> {
        let mut number = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.bytes.try_get_u8().ok()?;
            number |= u64::from(byte & 0x7F) << shift;
            if byte < 0x80 {
                return Some(number);
            }
        }
        None
    }

    fn read_optional<T: TryFrom<u64>>(&mut self) -> Option<Option<T>> {
        self.read_number()?.checked_sub(1).map(T::try_from).transpose().ok()
    }

    fn read_bytes(&mut self) -> Option<Option<Bytes>> {
        let Some(length) = self.read_optional::<usize>()? else { return Some(None) };
        (length <= self.bytes.len()).then(|| Some(self.bytes.split_to(length)))
    }

    fn read_text(&mut self) -> Option<String> {
        String::from_utf8(self.read_bytes()??.to_vec()).ok()
    }
}
