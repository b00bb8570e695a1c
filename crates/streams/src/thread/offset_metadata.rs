//! Offset commit metadata, in the same format as Kafka Streams. It lets a task recover its
//! partition and processor times after a restart or migration.
//!
//! The times of the task's operators and stores follow Kafka's fields. Kafka Streams ignores them.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bytes::{Buf, BufMut as _, Bytes};
use ottla_streams_core::task::ObservedTimes;

/// Current format version, which adds processor times.
const VERSION: u8 = 2;
/// Original format version, which has only the partition time.
const FIRST_VERSION: u8 = 1;
/// Format version of the observed times.
const OBSERVED_VERSION: u8 = 1;
/// The size that fits the default `offset.metadata.max.bytes` of 4,096 after Base64 encoding.
const BYTES_MAX: usize = 3072;

/// Timestamps committed along with a partition's offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct OffsetMetadata {
    /// Highest record timestamp seen in the partition, or -1 if unknown.
    pub partition_time: i64,
    /// The task's processor times, by store name.
    pub processors: BTreeMap<String, i64>,
    pub observed: ObservedTimes,
}

impl OffsetMetadata {
    /// Encodes the metadata string for an offset commit.
    pub fn encode(&self) -> String {
        let mut bytes = vec![VERSION];
        bytes.put_i64(self.partition_time);
        if !self.processors.is_empty() || !self.observed.is_empty() {
            put_length(&mut bytes, self.processors.len());
            for (store, time) in &self.processors {
                put_length(&mut bytes, store.len());
                bytes.put_slice(store.as_bytes());
                bytes.put_i64(*time);
            }
        }
        if !self.observed.is_empty() && bytes.len() < BYTES_MAX {
            bytes.put_u8(OBSERVED_VERSION);
            // Operators whose times do not fit recover them from their stores.
            let room = (BYTES_MAX - bytes.len()) / (size_of::<u32>() + size_of::<i64>());
            for (key, time) in self.observed.iter().take(room) {
                bytes.put_u32(*key);
                bytes.put_i64(*time);
            }
        }
        BASE64_STANDARD.encode(bytes)
    }

    /// Decodes a metadata string. Missing or invalid parts are treated as unknown, because another
    /// client may have committed the offset.
    pub fn decode(text: &str) -> Self {
        let mut bytes = Bytes::from(BASE64_STANDARD.decode(text).unwrap_or_default());
        let version = bytes.try_get_u8().unwrap_or_default();
        let time = match version {
            FIRST_VERSION | VERSION => bytes.try_get_i64().ok(),
            _ => None,
        };
        let processors = match version {
            VERSION => read_processors(&mut bytes),
            _ => None,
        };
        let mut observed = ObservedTimes::new();
        if processors.is_some() && bytes.try_get_u8().ok() == Some(OBSERVED_VERSION) {
            while let (Ok(key), Ok(time)) = (bytes.try_get_u32(), bytes.try_get_i64()) {
                observed.insert(key, time);
            }
        }
        let processors = processors.unwrap_or_default();
        Self { partition_time: time.unwrap_or(-1), processors, observed }
    }
}

fn put_length(bytes: &mut Vec<u8>, length: usize) {
    bytes.put_i32(i32::try_from(length).unwrap_or(i32::MAX));
}

fn read_processors(bytes: &mut Bytes) -> Option<BTreeMap<String, i64>> {
    let mut processors = BTreeMap::new();
    for _ in 0..bytes.try_get_i32().ok()? {
        let length = usize::try_from(bytes.try_get_i32().ok()?).ok()?;
        if length > bytes.len() {
            return None;
        }
        let store = String::from_utf8(bytes.split_to(length).to_vec()).ok()?;
        processors.insert(store, bytes.try_get_i64().ok()?);
    }
    Some(processors)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_committed_in_the_bytes_of_kafka_streams() {
        let time = |processors: &[(&str, i64)]| OffsetMetadata {
            partition_time: 1_700_000_000_000,
            processors: processors
                .iter()
                .map(|(store, time)| ((*store).to_owned(), *time))
                .collect(),
            observed: ObservedTimes::new(),
        };
        let cases = [
            (time(&[]), "AgAAAYvP5WgA"),
            (time(&[("a", 5)]), "AgAAAYvP5WgAAAAAAQAAAAFhAAAAAAAAAAU="),
        ];
        for (metadata, text) in cases {
            assert_eq!(metadata.encode(), text);
            assert_eq!(OffsetMetadata::decode(text), metadata);
        }
    }

    #[test]
    fn observed_times_follow_the_bytes_of_kafka_streams_and_fit_the_brokers_limit() {
        let mut metadata = OffsetMetadata::decode("AgAAAYvP5WgA");
        metadata.observed.insert(3, 5);
        let text = metadata.encode();
        let bytes = BASE64_STANDARD.decode(&text).expect("Base64");
        // No processor times, the version, the key and the time.
        assert_eq!(bytes[9..], [0, 0, 0, 0, 1, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 5]);
        assert_eq!(OffsetMetadata::decode(&text), metadata);
        metadata.observed.extend((0..1000).map(|key| (key, 5)));
        assert!(metadata.encode().len() <= 4096);
    }

    #[test]
    fn foreign_metadata_has_no_times() {
        let unknown = OffsetMetadata {
            partition_time: -1,
            processors: BTreeMap::new(),
            observed: ObservedTimes::new(),
        };
        // Empty, free text, an unknown version, and a store name length that exceeds the input.
        for text in ["", "committed by hand", "CQAAAYvP5WgA"] {
            assert_eq!(OffsetMetadata::decode(text), unknown, "{text}");
        }
        let cut = OffsetMetadata::decode("AgAAAYvP5WgAAAAAAQAAAAlhAAAAAAAAAAU=");
        assert_eq!(cut, OffsetMetadata { partition_time: 1_700_000_000_000, ..unknown.clone() });
        // Version 1 has only the partition time.
        let first = OffsetMetadata::decode("AQAAAYvP5WgA");
        assert_eq!(first, OffsetMetadata { partition_time: 1_700_000_000_000, ..unknown });
    }
}
