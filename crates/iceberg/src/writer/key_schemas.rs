//! Decides which keys identify the same row.
//!
//! A serialized key begins with its schema ID, so the bytes of every key change when the key schema
//! does. Keys of known schemas are therefore compared by their content. All other keys are compared
//! as bytes, because a plain integer also looks like a schema ID followed by data.

use std::collections::HashMap;

use ottla_registry::decoding::Checked;
use ottla_registry::framing::{Framed, SchemaId};
use ottla_registry::schema::ParsedSchema;
use ottla_registry::schema::avro::AvroSchema;
use ottla_registry::schema::avro::binary::{Node, Reader, TopLevelBytes, Value};

use crate::files::digest;
use crate::record::Record;

/// The header with which a change data capture source deletes a key that has former column names.
const RENAMED_KEY_HEADER: (&[u8], Option<&[u8]>) = (b"__ottla.former.key", Some(b"renamed"));

/// The Avro attributes that change what a value means, such as the unit of a timestamp.
const MEANING: [&str; 3] = ["logicalType", "scale", "connect.name"];

/// The versions of a topic's key schema.
#[derive(Debug, Default)]
pub struct KeySchemas(pub HashMap<SchemaId, ParsedSchema>);

impl KeySchemas {
    /// Returns a digest that is equal for the keys of one row. It is never stored.
    pub fn digest(&self, key: &[u8]) -> u128 {
        match self.content(key) {
            // The complement keeps content apart from a plain key that has the same bytes.
            Some(content) => !digest(&content),
            None => digest(key),
        }
    }

    /// Returns true if a record deletes a former key that is equal to the row's current key, because
    /// Protobuf data has no field names. The row's records can be in another partition, so the delete
    /// could follow them.
    pub fn deletes_current_key(&self, record: &Record<'_>) -> bool {
        let has_current_numbers = || {
            let framed = Framed::read(None, record.key?)?;
            let (indexes, _) = framed.message()?;
            let numbers = |id: &SchemaId| match self.0.get(id)? {
                ParsedSchema::Protobuf(schema) => {
                    let message = schema.message_at(&indexes)?;
                    Some(Vec::from_iter(message.fields().map(|field| field.number())))
                }
                _ => None,
            };
            Some(numbers(&framed.id)? == numbers(self.0.keys().max()?)?)
        };
        record.headers.contains(&RENAMED_KEY_HEADER) && has_current_numbers() == Some(true)
    }

    fn content(&self, key: &[u8]) -> Option<Vec<u8>> {
        let framed = Framed::read(None, key)?;
        match self.0.get(&framed.id)? {
            ParsedSchema::Avro(schema) => {
                let mut reader = Reader::new(schema.layout(), framed.data(), TopLevelBytes::Raw);
                reader.read_all(|node| avro_text(schema, node)).ok().map(String::into_bytes)
            }
            // A compatible change does not alter the data in these formats.
            ParsedSchema::Json(_) => Some(framed.data().to_vec()),
            ParsedSchema::Protobuf(schema) => {
                let (indexes, data) = framed.message()?;
                Some([schema.message_at(&indexes)?.full_name().as_bytes(), b" ", data].concat())
            }
        }
    }
}

/// Formats a value unambiguously. The text stays the same if a number is widened, fields are
/// reordered or become optional, or a field is added whose value is null. Null is the empty text.
fn avro_text(schema: &AvroSchema, node: Node<'_, '_>) -> Checked<String> {
    let id = node.id();
    let member = |name: &[u8], node: Node<'_, '_>| Ok((quoted(name), avro_text(schema, node)?));
    let mut text = match node.read()? {
        Value::Null => return Ok(String::new()),
        Value::Union(branch) => return avro_text(schema, branch.node),
        Value::Record(fields) => {
            let mut fields = fields.collect(|_, name, node| member(name.as_bytes(), node))?;
            fields.retain(|(_, text)| !text.is_empty());
            return Ok(schema.kind(id).full_name() + &members_text(fields));
        }
        Value::Map(entries) => members_text(entries.collect(|key, node| member(key.0, node))?),
        Value::Array(items) => {
            format!("[{}]", items.collect(|node| Ok(avro_text(schema, node)? + ","))?.concat())
        }
        Value::Boolean(flag) => flag.to_string(),
        Value::Int(number) => number.to_string(),
        Value::Long(number) => number.to_string(),
        Value::Float(number) => f64::from(number).to_string(),
        Value::Double(number) => number.to_string(),
        Value::Bytes(bytes) => quoted(bytes),
        Value::String(text) => quoted(text.0),
        Value::Symbol(symbol) => quoted(symbol.as_bytes()),
    };
    let meaning = MEANING.iter().filter_map(|name| schema.attributes(id).get(*name));
    text.extend(meaning.map(|attribute| format!("@{attribute}")));
    Ok(text)
}

fn members_text(mut members: Vec<(String, String)>) -> String {
    members.sort();
    let members: Vec<_> = members.iter().map(|(name, text)| format!("{name}:{text}")).collect();
    format!("{{{}}}", members.join(","))
}

fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes.escape_ascii())
}
