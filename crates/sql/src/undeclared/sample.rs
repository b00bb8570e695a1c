//! Summarizes sampled records. The records themselves are not kept, so the size of a sample has a
//! fixed limit.

use std::collections::{BTreeMap, BTreeSet};

use ottla_registry::decoding::Budget;
use ottla_registry::framing::{Framed, KEY_HEADER, SchemaId, VALUE_HEADER};
use ottla_streams_core::task::InputRecord;

use super::shape::ObjectShapes;
use crate::json::Json;
use crate::rules::Language;
use crate::types::{Columns, SqlType};

/// Maximum number of distinct schema IDs that are counted.
const SCHEMA_IDS_MAX: usize = 64;
/// Maximum number of distinct Protobuf messages that are kept for each schema.
const MESSAGES_MAX: usize = 64;

/// The common structure of some of a topic's records.
#[derive(Default)]
pub struct Sample {
    pub(super) keys: Payloads,
    pub(super) values: Payloads,
    /// Number of values that are JSON objects.
    object_count: usize,
    objects: ObjectShapes,
}

/// A summary of the keys or the values that are not null.
#[derive(Default)]
pub(super) struct Payloads {
    pub count: usize,
    text_count: usize,
    four_byte_count: usize,
    eight_byte_count: usize,
    /// Number of payloads that seem to have a schema ID.
    framed_count: usize,
    schemas: BTreeMap<SchemaId, SchemaUse>,
}

/// How the sampled payloads use one schema.
#[derive(Default)]
pub(super) struct SchemaUse {
    count: usize,
    /// The payloads' message indexes. They are meaningful only if the schema is Protobuf.
    pub messages: BTreeSet<Vec<usize>>,
}

impl Sample {
    /// Adds a record.
    pub fn add(&mut self, record: &InputRecord) {
        let header = |name: &str| {
            let found = record.headers.iter().rev().find(|(header, _)| header == name);
            found.and_then(|(_, id)| id.as_deref())
        };
        if let Some(key) = &record.key {
            self.keys.add(key, header(KEY_HEADER));
        }
        let Some(value) = &record.value else { return };
        self.values.add(value, header(VALUE_HEADER));
        if value.trim_ascii_start().starts_with(b"{")
            && Budget::for_json(value).is_ok()
            && let Ok(object) = Json::parse_exact(value)
        {
            self.object_count += 1;
            self.objects.add(object.members(), record.partition, record.offset);
        }
    }

    /// Returns true if no record had a key or a value.
    pub fn is_empty(&self) -> bool {
        self.keys.count == 0 && self.values.count == 0
    }

    /// Returns the columns of the JSON objects, or no columns if most values are something else.
    pub(super) fn into_json_columns(self, language: Language) -> Columns {
        if self.values.is_typical(self.object_count) {
            self.objects.into_columns(language)
        } else {
            Columns::new()
        }
    }
}

impl Payloads {
    fn add(&mut self, bytes: &[u8], id_header: Option<&[u8]>) {
        self.count += 1;
        self.text_count += usize::from(!bytes.contains(&0) && str::from_utf8(bytes).is_ok());
        self.four_byte_count += usize::from(bytes.len() == 4);
        self.eight_byte_count += usize::from(bytes.len() == 8);
        // No schema has the ID 0, with which every small BIGINT seems to start.
        let framed = Framed::read(id_header, bytes).filter(|framed| framed.id != SchemaId::Id(0));
        let Some(framed) = framed else { return };
        self.framed_count += 1;
        if self.schemas.len() < SCHEMA_IDS_MAX || self.schemas.contains_key(&framed.id) {
            let usage = self.schemas.entry(framed.id).or_default();
            usage.count += 1;
            if usage.messages.len() < MESSAGES_MAX {
                usage.messages.extend(framed.message().map(|(indexes, _)| indexes));
            }
        }
    }

    /// Returns true if `count` is at least half of the payloads.
    fn is_typical(&self, count: usize) -> bool {
        count * 2 >= self.count
    }

    /// Returns true unless most payloads lack a schema ID.
    pub fn may_use_registry(&self) -> bool {
        self.is_typical(self.framed_count)
    }

    /// Returns the schemas that the payloads seem to use, the most frequent first.
    pub fn schemas(&self) -> Vec<(SchemaId, &SchemaUse)> {
        let mut schemas: Vec<_> = self.schemas.iter().map(|(id, used)| (*id, used)).collect();
        schemas.sort_by_key(|(id, used)| std::cmp::Reverse((used.count, *id)));
        schemas
    }

    /// Returns the type that holds every payload unchanged.
    pub fn plain_type(&self) -> SqlType {
        if self.text_count == self.count { SqlType::String } else { SqlType::Bytes }
    }

    /// Like `plain_type`, but recognizes the integers of Kafka's serializers, as `PRINT` does.
    pub fn key_type(&self) -> SqlType {
        match self.plain_type() {
            SqlType::Bytes if self.four_byte_count == self.count => SqlType::Integer,
            SqlType::Bytes if self.eight_byte_count == self.count => SqlType::Bigint,
            plain => plain,
        }
    }
}
