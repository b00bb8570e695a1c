//! The record formats of MirrorMaker's internal topics, byte-compatible with Apache Kafka's
//! MirrorMaker.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_client::{TopicPartition, Uuid};

/// The format version at the start of heartbeat and checkpoint values.
const VERSION: i16 = 0;

/// The header of an offset sync that holds the topic ID's 16 bytes. Apache's MirrorMaker ignores it.
pub const TOPIC_ID_HEADER: &str = "topicId";

/// A record's offsets on both clusters. `partition` uses the source topic name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetSync {
    pub partition: TopicPartition,
    /// The ID of the source topic, or zero if it is unknown.
    pub topic_id: Uuid,
    pub upstream: i64,
    pub downstream: i64,
}

/// A group's committed offset and its translation. `partition` uses the target topic name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    pub group: String,
    pub partition: TopicPartition,
    pub upstream: i64,
    pub downstream: i64,
    pub metadata: String,
}

impl OffsetSync {
    /// Encodes the record's key and value.
    pub fn encode(&self) -> (Bytes, Bytes) {
        let mut key = BytesMut::new();
        put_string(&mut key, &self.partition.topic);
        key.put_i32(self.partition.partition);
        let mut value = BytesMut::new();
        value.put_i64(self.upstream);
        value.put_i64(self.downstream);
        (key.freeze(), value.freeze())
    }

    /// Decodes a record. Returns `None` if it is not a valid offset sync.
    pub fn decode(mut key: &[u8], mut value: &[u8], topic_id: Option<&[u8]>) -> Option<OffsetSync> {
        let topic_id =
            topic_id.and_then(|id| id.try_into().ok()).map_or(Uuid::ZERO, Uuid::from_bytes);
        let topic = take_string(&mut key)?;
        let partition = key.try_get_i32().ok()?;
        let upstream = value.try_get_i64().ok()?;
        let downstream = value.try_get_i64().ok()?;
        Some(OffsetSync {
            partition: TopicPartition::new(topic, partition),
            topic_id,
            upstream,
            downstream,
        })
    }
}

impl Checkpoint {
    /// Encodes the record's key and value.
    pub fn encode(&self) -> (Bytes, Bytes) {
        let mut key = BytesMut::new();
        put_string(&mut key, &self.group);
        put_string(&mut key, &self.partition.topic);
        key.put_i32(self.partition.partition);
        let mut value = BytesMut::new();
        value.put_i16(VERSION);
        value.put_i64(self.upstream);
        value.put_i64(self.downstream);
        put_string(&mut value, &self.metadata);
        (key.freeze(), value.freeze())
    }

    /// Decodes a record. Returns `None` if it is not a valid checkpoint.
    pub fn decode(mut key: &[u8], mut value: &[u8]) -> Option<Checkpoint> {
        let group = take_string(&mut key)?;
        let topic = take_string(&mut key)?;
        let partition = TopicPartition::new(topic, key.try_get_i32().ok()?);
        if value.try_get_i16().ok()? != VERSION {
            return None;
        }
        let upstream = value.try_get_i64().ok()?;
        let downstream = value.try_get_i64().ok()?;
        let metadata = take_string(&mut value)?;
        Some(Checkpoint { group, partition, upstream, downstream, metadata })
    }
}

/// Encodes a heartbeat's key and value.
pub fn heartbeat(source: &str, target: &str, now_ms: i64) -> (Bytes, Bytes) {
    let mut key = BytesMut::new();
    put_string(&mut key, source);
    put_string(&mut key, target);
    let mut value = BytesMut::new();
    value.put_i16(VERSION);
    value.put_i64(now_ms);
    (key.freeze(), value.freeze())
}

/// Writes a string, truncated to the Kafka protocol's limit of 32,767 bytes.
fn put_string(out: &mut BytesMut, text: &str) {
    let mut len = text.len().min(i16::MAX as usize);
    while !text.is_char_boundary(len) {
        len -= 1;
    }
    out.put_i16(len as i16);
    out.put_slice(&text.as_bytes()[..len]);
}

fn take_string(from: &mut &[u8]) -> Option<String> {
    let len = usize::try_from(from.try_get_i16().ok()?).ok()?;
    let (text, rest) = from.split_at_checked(len)?;
    *from = rest;
    String::from_utf8(text.to_vec()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_match_apache_kafkas_encoding() {
        let sync = OffsetSync {
            partition: TopicPartition::new("t", 1),
            topic_id: Uuid::ZERO,
            upstream: 5,
            downstream: 3,
        };
        let (key, value) = sync.encode();
        assert_eq!(&key[..], b"\x00\x01t\x00\x00\x00\x01");
        assert_eq!(&value[..], b"\x00\x00\x00\x00\x00\x00\x00\x05\x00\x00\x00\x00\x00\x00\x00\x03");
        assert_eq!(OffsetSync::decode(&key, &value, None), Some(sync));

        let checkpoint = Checkpoint {
            group: "g".to_owned(),
            partition: TopicPartition::new("a.t", 0),
            upstream: 1,
            downstream: 2,
            metadata: "m".to_owned(),
        };
        let (key, value) = checkpoint.encode();
        assert_eq!(&key[..], b"\x00\x01g\x00\x03a.t\x00\x00\x00\x00");
        assert_eq!(value.len(), 2 + 8 + 8 + 3);
        assert_eq!(Checkpoint::decode(&key, &value), Some(checkpoint));

        let (key, value) = heartbeat("a", "b", 258);
        assert_eq!(&key[..], b"\x00\x01a\x00\x01b");
        assert_eq!(&value[..], b"\x00\x00\x00\x00\x00\x00\x00\x00\x01\x02");
    }

    #[test]
    fn truncated_records_are_rejected() {
        let sync = OffsetSync {
            partition: TopicPartition::new("topic", 1),
            topic_id: Uuid::ZERO,
            upstream: 5,
            downstream: 3,
        };
        let (key, value) = sync.encode();
        for len in 0..key.len() {
            assert_eq!(OffsetSync::decode(&key[..len], &value, None), None);
            assert_eq!(Checkpoint::decode(&key[..len], &value), None);
        }
        assert_eq!(OffsetSync::decode(&key, &value[..15], None), None);
    }
}
