//! Expands the record batches in a response into trees. Compressed bytes may differ between
//! servers, but the records must not.
//!
//! Coordinator records are decoded individually, because some of their fields inherently differ,
//! and because batch boundaries depend on timing.

use bytes::Bytes;
use ottla_wire::codec::{DecodeError, Tree};
use ottla_wire::messages::{
    GroupRecordKey, GroupRecordValue, TransactionRecordKey, TransactionRecordValue,
};
use ottla_wire::records::{Batches, CompressionType, Record};

const RECORDS_BYTES_MAX: usize = 16 << 20;

/// Field name for the records in a coordinator's topic, which are matched by key.
pub const WRITTEN: &str = "written";

/// A record's key and value.
type DecodedRecord = (Tree, Tree);

/// Replaces every records field with a tree of its batches.
pub fn decode_records(tree: Tree) -> Tree {
    decode_records_field("", "", tree)
}

fn decode_records_field(topic: &str, name: &str, tree: Tree) -> Tree {
    match tree {
        Tree::Struct(fields) => {
            let named = fields.iter().find_map(|(name, field)| match field {
                Tree::Text(topic) if *name == "topic" => Some(topic.clone()),
                _ => None,
            });
            let topic = named.as_deref().unwrap_or(topic);
            let unfolded = |(name, field)| match field {
                Tree::Bytes(bytes) if name == "records" && is_coordinator_topic(topic) => {
                    (WRITTEN, written(topic, bytes))
                }
                field => (name, decode_records_field(topic, name, field)),
            };
            Tree::Struct(fields.into_iter().map(unfolded).collect())
        }
        Tree::List(elements) => {
            let unfolded = |element| decode_records_field(topic, name, element);
            Tree::List(elements.into_iter().map(unfolded).collect())
        }
        Tree::Bytes(bytes) if name == "records" => batches(bytes),
        leaf => leaf,
    }
}

fn is_coordinator_topic(topic: &str) -> bool {
    matches!(topic, "__consumer_offsets" | "__transaction_state")
}

fn written(topic: &str, bytes: Bytes) -> Tree {
    let mut found = Vec::new();
    let mut batches = Batches::new(bytes);
    while let Some(Ok(batch)) = batches.next() {
        let view = batch.view();
        let header = view.header();
        let is_control = header.attributes.is_control();
        let Ok(records) = batch.records(RECORDS_BYTES_MAX) else { continue };
        for record in records.iter().filter_map(Result::ok) {
            let (key, value) = decode_key_and_value(topic, is_control, &record);
            found.push(Tree::Struct(vec![
                ("key", key),
                ("value", value),
                ("attributes", Tree::from(header.attributes.0)),
                ("producerId", Tree::from(header.producer_id)),
                ("producerEpoch", Tree::from(header.producer_epoch)),
                ("baseSequence", Tree::from(header.base_sequence)),
            ]));
        }
    }
    Tree::List(found)
}

fn batches(bytes: Bytes) -> Tree {
    let mut found = Vec::new();
    let mut batches = Batches::new(bytes);
    while let Some(Ok(batch)) = batches.next() {
        let view = batch.view();
        let header = view.header();
        let mut fields = vec![
            ("baseOffset", Tree::from(header.base_offset)),
            ("partitionLeaderEpoch", Tree::from(header.partition_leader_epoch)),
            ("attributes", Tree::from(header.attributes.0)),
            ("lastOffsetDelta", Tree::from(header.last_offset_delta)),
            ("baseTimestamp", Tree::from(header.base_timestamp)),
            ("maxTimestamp", Tree::from(header.max_timestamp)),
            ("producerId", Tree::from(header.producer_id)),
            ("producerEpoch", Tree::from(header.producer_epoch)),
            ("baseSequence", Tree::from(header.base_sequence)),
            ("count", Tree::from(header.count)),
            ("crcHolds", Tree::from(batch.check_crc().is_ok())),
        ];
        if header.attributes.compression() == Ok(CompressionType::None) {
            fields.push(("length", Tree::from(header.length)));
        }
        let records = match batch.records(RECORDS_BYTES_MAX) {
            Ok(records) => Tree::List(
                records
                    .iter()
                    .map(|found| match found {
                        Ok(found) => record(&found),
                        Err(error) => Tree::Text(error.to_string()),
                    })
                    .collect(),
            ),
            Err(error) => Tree::Text(error.to_string()),
        };
        fields.push(("records", records));
        found.push(Tree::Struct(fields));
    }
    if !batches.rest().is_empty() {
        // The fetch limit truncated this batch. Only its length is compared, because its header
        // contains timestamps and a checksum over them.
        found.push(Tree::Struct(vec![("cut", Tree::from(batches.rest().len() as i64))]));
    }
    Tree::List(found)
}

/// Decodes a record's key and value in its topic's format, or leaves them as bytes if the format is
/// unknown.
fn decode_key_and_value(topic: &str, is_control: bool, record: &Record) -> DecodedRecord {
    let found = match topic {
        _ if is_control => None,
        "__consumer_offsets" => group_record(record),
        "__transaction_state" => transaction_record(record),
        _ => None,
    };
    found.and_then(Result::ok).unwrap_or_else(|| (bytes(&record.key), bytes(&record.value)))
}

fn group_record(record: &Record) -> Option<Result<DecodedRecord, DecodeError>> {
    let open = |key| {
        let key = GroupRecordKey::decode(key)?;
        let decode = |value| GroupRecordValue::decode(key.record_type(), value);
        let value = record.value.as_ref().map(decode).transpose()?;
        let value = value.map(|(value, version)| (version, value.tree(version)));
        Ok((numbered(key.record_type(), key.tree()), versioned(value)))
    };
    record.key.as_ref().map(open)
}

fn transaction_record(record: &Record) -> Option<Result<DecodedRecord, DecodeError>> {
    let open = |key| {
        let key = TransactionRecordKey::decode(key)?;
        let decode = |value| TransactionRecordValue::decode(key.record_type(), value);
        let value = record.value.as_ref().map(decode).transpose()?;
        let value = value.map(|(value, version)| (version, value.tree(version)));
        Ok((numbered(key.record_type(), key.tree()), versioned(value)))
    };
    record.key.as_ref().map(open)
}

fn numbered(number: i16, tree: Tree) -> Tree {
    Tree::Struct(vec![("type", Tree::from(number)), ("data", tree)])
}

fn versioned(value: Option<(i16, Tree)>) -> Tree {
    value.map_or(Tree::Null, |(version, tree)| {
        Tree::Struct(vec![("version", Tree::from(version)), ("data", tree)])
    })
}

fn bytes(bytes: &Option<Bytes>) -> Tree {
    Tree::nullable(bytes.as_ref(), |bytes| Tree::from(bytes))
}

fn record(record: &Record) -> Tree {
    Tree::Struct(vec![
        ("offset", Tree::from(record.offset)),
        ("timestamp", Tree::from(record.timestamp)),
        ("key", bytes(&record.key)),
        ("value", bytes(&record.value)),
        (
            "headers",
            Tree::list(&record.headers, |header| {
                Tree::Struct(vec![
                    ("key", Tree::from(&header.key)),
                    ("value", bytes(&header.value)),
                ])
            }),
        ),
    ])
}
