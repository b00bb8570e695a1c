//! A single-partition produce request that is patched instead of re-encoded.
//!
//! The first eight bytes of every record's value hold the request's scheduled send time, in
//! nanoseconds since the Unix epoch, so that consumers can compute the end-to-end latency.

use crate::peer::encoded;
use anyhow::{Context, Result};
use bytes::Bytes;
use clap::ValueEnum;
use ottla_wire::Records;
use ottla_wire::messages::ProduceRequest;
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::records::{
    BatchBuilder, BatchOptions, Compression, CompressionType, HEADER_BYTES, crc32c,
};
use std::time::{SystemTime, UNIX_EPOCH};

/// The latest version that identifies topics by name. It includes leader hints.
pub const PRODUCE_VERSION: i16 = 12;

const CORRELATION_ID_OFFSET: usize = 8;
const CRC_OFFSET: usize = 17;
const CHECKSUM_START: usize = 21;
const STAMP_BYTES: usize = 8;
/// Placeholder for the scheduled send time. This byte sequence occurs nowhere else in the frame.
const STAMP: [u8; STAMP_BYTES] = *b"\0\x01due\x02\x03\0";

/// Shape of the records.
#[derive(Clone, Debug, clap::Args)]
pub struct RecordOptions {
    /// Record value size in bytes
    #[arg(long, default_value_t = 1024)]
    pub record_bytes: usize,
    /// Records per batch
    #[arg(long, default_value_t = 1)]
    pub batch_records: usize,
    /// Batch compression codec
    #[arg(long, value_enum, default_value = "none")]
    pub codec: Codec,
    /// The producer's acks setting
    #[arg(long, default_value_t = 1, allow_negative_numbers = true)]
    pub acks: i16,
}

/// The compression codec of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Codec {
    None,
    Lz4,
    Zstd,
}

impl Codec {
    fn compression(self) -> Compression {
        Compression::new(match self {
            Codec::None => CompressionType::None,
            Codec::Lz4 => CompressionType::Lz4,
            Codec::Zstd => CompressionType::Zstd,
        })
    }
}

/// A frame whose correlation ID, partition and scheduled send time can be patched.
#[derive(Clone, Debug)]
pub struct Template {
    frame: Vec<u8>,
    batch_at: usize,
    partition_at: usize,
    stamps: Vec<usize>,
}

impl Template {
    /// Builds the frame.
    pub fn new(topic: &str, shape: &RecordOptions) -> Result<Template> {
        let batch = batch(shape)?;
        let length_bytes = varint_bytes(batch.len() + 1);
        let request = produce_request(topic, 0, shape.acks, batch.clone());
        let frame = encoded(&request, PRODUCE_VERSION, 0)?;
        let batch_at = find(&frame, &batch, 0).context("cannot find the batch in the frame")?;
        let mut stamps = Vec::new();
        let mut from = batch_at;
        while let Some(position) = find(&frame, &STAMP, from) {
            stamps.push(position);
            from = position + STAMP_BYTES;
        }
        Ok(Template { batch_at, partition_at: batch_at - length_bytes - 4, stamps, frame })
    }

    /// Patches the frame for one request and returns it.
    pub fn patched(&mut self, correlation_id: i32, partition: i32, due_ns: u64) -> &[u8] {
        let length = u32::from_be_bytes(
            self.frame[self.batch_at + 8..self.batch_at + 12].try_into().unwrap_or_default(),
        );
        self.put(CORRELATION_ID_OFFSET, &correlation_id.to_be_bytes());
        self.put(self.partition_at, &partition.to_be_bytes());
        if !self.stamps.is_empty() {
            for index in 0..self.stamps.len() {
                self.put(self.stamps[index], &due_ns.to_be_bytes());
            }
            let end = self.batch_at + 12 + length as usize;
            let crc = crc32c(&self.frame[self.batch_at + CHECKSUM_START..end]);
            self.put(self.batch_at + CRC_OFFSET, &crc.to_be_bytes());
        }
        &self.frame
    }

    fn put(&mut self, position: usize, value: &[u8]) {
        self.frame[position..position + value.len()].copy_from_slice(value);
    }
}

/// Builds a request with one batch for one partition.
pub fn produce_request(topic: &str, index: i32, acks: i16, batch: Bytes) -> ProduceRequest {
    ProduceRequest {
        acks,
        timeout_ms: 30_000,
        topic_data: vec![TopicProduceData {
            name: topic.to_owned(),
            partition_data: vec![PartitionProduceData {
                index,
                records: Some(Records::Bytes(batch)),
                ..PartitionProduceData::default()
            }],
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    }
}

/// Builds a batch of records whose values are random letters.
pub fn batch(shape: &RecordOptions) -> Result<Bytes> {
    let options =
        BatchOptions { compression: shape.codec.compression(), ..BatchOptions::default() };
    let now_ms = i64::try_from(now_ns() / 1_000_000)?;
    let mut builder = BatchBuilder::with_capacity(options, HEADER_BYTES);
    let mut letters = Letters(0x9e37_79b9_7f4a_7c15);
    for _ in 0..shape.batch_records {
        let mut value: Vec<u8> = Vec::with_capacity(shape.record_bytes);
        value.extend_from_slice(&STAMP);
        value.resize_with(shape.record_bytes.max(STAMP_BYTES), || letters.next());
        builder.append(now_ms, None, Some(&value), &[])?;
    }
    Ok(builder.build()?.freeze())
}

/// Returns the time in nanoseconds since the Unix epoch.
pub fn now_ns() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_nanos()).unwrap_or(u64::MAX)
}

/// Generates random letters like Kafka's performance tool, with the same sequence in every run.
struct Letters(u64);

impl Letters {
    fn next(&mut self) -> u8 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        b'A' + u8::try_from(self.0 % 26).unwrap_or(0)
    }
}

fn varint_bytes(value: usize) -> usize {
    let bits = usize::BITS - value.max(1).leading_zeros();
    bits.div_ceil(7) as usize
}

fn find(haystack: &[u8], needle: &[u8], from: usize) -> Option<usize> {
    let found = haystack.get(from..)?.windows(needle.len()).position(|window| window == needle)?;
    Some(from + found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_wire::header::decode_request_header;
    use ottla_wire::records::BatchView;
    use ottla_wire::{Message, Reader};

    #[test]
    fn patched_frame_decodes_to_the_patched_values() {
        for (batch_records, codec) in [(1, Codec::None), (20, Codec::None), (20, Codec::Lz4)] {
            let shape = RecordOptions { record_bytes: 1000, batch_records, codec, acks: 1 };
            let mut template = Template::new("topic", &shape).expect("builds");
            let frame = template.patched(77, 13, 0x0102_0304_0506_0708).to_vec();
            let length = u32::from_be_bytes(frame[..4].try_into().expect("four bytes"));
            assert_eq!(length as usize + 4, frame.len());
            let frame = Bytes::from(frame).slice(4..);
            let mut reader = Reader::new(&frame);
            let start = decode_request_header(&mut reader).expect("a header");
            assert_eq!(start.header.correlation_id, 77);
            let request = ProduceRequest::decode(&mut reader, PRODUCE_VERSION).expect("a request");
            let data = &request.topic_data[0].partition_data[0];
            assert_eq!(data.index, 13);
            let records = data.records.as_ref().and_then(|records| records.bytes()).expect("bytes");
            let batch = BatchView::first(records).expect("a batch");
            batch.check_crc().expect("the checksum should be valid after patching");
            assert_eq!(batch.count as usize, batch_records);
            if codec == Codec::None {
                let mut views =
                    batch.plain_records().expect("readable records").expect("uncompressed records");
                let first = views.next().expect("a record").expect("a complete record");
                assert_eq!(first.value.expect("a value")[..8], [1, 2, 3, 4, 5, 6, 7, 8]);
            }
        }
    }
}
