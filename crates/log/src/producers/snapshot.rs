//! The `.snapshot` file format: a log's producer state, with a CRC32C to detect torn writes.
//!
//! Kafka writes one entry per producer, for its last batch. A tiered log precedes that entry with
//! entries for the other retained batches, because their records may no longer be on disk when the
//! producer retries them. When Kafka reads such a file, the last entry wins.
use std::path::Path;

use bytes::Bytes;
use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_wire::codec::{decode_numbered, encode_numbered};
use ottla_wire::messages::producer_snapshot::{ProducerEntry, ProducerSnapshot};
use ottla_wire::records::{NO_SEQUENCE, crc32c};
use ottla_world::Disk;
use ottla_world::disk::read_file;

use super::entry::{BatchMetadata, Producer};
use crate::error::{Error, Result};

const VERSION: i16 = 1;
/// Byte range of the CRC, which follows the version.
const CRC: std::ops::Range<usize> = 2..6;
/// Enough for twenty million producers, which is more than a broker can hold.
const FILE_BYTES_MAX: u64 = 1 << 30;

/// Encodes a snapshot. `path` is used only in errors.
pub(super) fn encode<'a>(
    path: &Path,
    producers: impl Iterator<Item = &'a Producer>,
    with_earlier: bool,
) -> Result<Vec<u8>> {
    let mut producer_entries = Vec::new();
    for producer in producers {
        let earlier = producer.earlier().filter(|_| with_earlier);
        producer_entries
            .extend(earlier.map(|batch| to_entry(producer, Some(batch), batch.timestamp)));
        producer_entries.push(to_entry(producer, producer.last(), producer.last_timestamp));
    }
    producer_entries.sort_unstable_by_key(|entry| (entry.producer_id, entry.last_offset));
    let snapshot = ProducerSnapshot { crc: 0, producer_entries };
    let bytes = encode_numbered(VERSION, VERSION, &snapshot);
    let mut bytes = Vec::from(bytes.map_err(|error| Error::corrupt(path, error.to_string()))?);
    let crc = crc32c(&bytes[CRC.end..]);
    bytes[CRC].copy_from_slice(&crc.to_be_bytes());
    Ok(bytes)
}

fn to_entry(producer: &Producer, batch: Option<&BatchMetadata>, timestamp: i64) -> ProducerEntry {
    ProducerEntry {
        producer_id: producer.producer_id,
        epoch: producer.epoch.0,
        last_sequence: batch.map_or(NO_SEQUENCE, |batch| batch.last_sequence),
        last_offset: batch.map_or(-1, |batch| batch.last_offset),
        offset_delta: batch.map_or(0, |batch| batch.offset_delta),
        timestamp,
        coordinator_epoch: producer.coordinator_epoch.0,
        current_txn_first_offset: producer.transaction_start.unwrap_or(-1),
    }
}

/// Reads a snapshot. Returns [`Error::Corrupt`] if it is incomplete or invalid.
pub(super) fn read(disk: &dyn Disk, path: &Path) -> Result<Vec<Producer>> {
    let bytes = read_file(disk, path, FILE_BYTES_MAX).map_err(Error::io("read", path))?.into();
    decode(path, &bytes)
}

/// Decodes a snapshot. `path` is used only in errors.
pub(super) fn decode(path: &Path, bytes: &Bytes) -> Result<Vec<Producer>> {
    let snapshot: ProducerSnapshot =
        decode_numbered(bytes).map_err(|error| Error::corrupt(path, error.to_string()))?;
    if snapshot.crc != crc32c(&bytes[CRC.end..]) {
        return Err(Error::corrupt(path, "the CRC does not match"));
    }
    let mut producers: Vec<Producer> = Vec::new();
    for mut producer in snapshot.producer_entries.into_iter().map(from_entry) {
        if let Some(earlier) = producers.pop_if(|last| last.producer_id == producer.producer_id) {
            producer.remember_earlier(&earlier);
        }
        producers.push(producer);
    }
    Ok(producers)
}

fn from_entry(entry: ProducerEntry) -> Producer {
    let ProducerEntry { last_sequence, last_offset, offset_delta, timestamp, .. } = entry;
    let mut producer = Producer::new(entry.producer_id);
    producer.epoch = ProducerEpoch(entry.epoch);
    producer.coordinator_epoch = LeaderEpoch(entry.coordinator_epoch);
    producer.last_timestamp = timestamp;
    producer.transaction_start = Some(entry.current_txn_first_offset).filter(|first| *first >= 0);
    if last_offset >= 0 {
        producer.remember(BatchMetadata { last_sequence, last_offset, offset_delta, timestamp });
    }
    producer
}
