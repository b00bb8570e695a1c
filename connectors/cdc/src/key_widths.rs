//! Keeps a row's record key when an integer column of the key gets another width. Performs no I/O.
//!
//! A key's bytes usually contain its schema or the schema's ID. With a new schema, the row would
//! move to another partition, and compaction would keep its earlier record. The offsets therefore
//! list the widths that each table's key has had, and a key gets the first that its values fit.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::data::{Schema, SchemaType, Struct, Value};
use ottla_connect_api::json::Json;
use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

/// Offset field that holds the widths, as in `HASH:4-,8-;HASH:2`.
const FIELD: &str = "key_widths";
/// Maximum number of remembered keys, which must fit in an offset record.
const KEYS_MAX: usize = 16_000;
/// The stored code of each integer type.
const CODES: [(char, SchemaType); 4] = [
    ('1', SchemaType::Int8),
    ('2', SchemaType::Int16),
    ('4', SchemaType::Int32),
    ('8', SchemaType::Int64),
];
/// The code of a field that is not a plain integer.
const OTHER: char = '-';

/// The widths that the tables' keys have had, oldest first, with one code per field. They are
/// listed by a hash of the key's name and its fields' names, and shared by a reader and its task.
#[derive(Clone, Default)]
pub struct KeyWidths(Arc<Mutex<BTreeMap<String, Vec<String>>>>);

impl KeyWidths {
    /// Reads the widths in a stored offset.
    pub fn resume(offset: Option<&Json>) -> KeyWidths {
        let text = offset.and_then(|offset| offset.get(FIELD)?.as_str()).unwrap_or_default();
        let entries = text.split(';').filter_map(|entry| {
            let (hash, history) = entry.split_once(':')?;
            Some((hash.to_owned(), history.split(',').map(str::to_owned).collect()))
        });
        KeyWidths(Arc::new(Mutex::new(entries.collect())))
    }

    /// Returns the field that each stored offset must have.
    pub fn offset_field(&self) -> Option<(String, Json)> {
        let keys = self.0.lock();
        let entries: Vec<_> =
            keys.iter().map(|(hash, history)| format!("{hash}:{}", history.join(","))).collect();
        (!entries.is_empty()).then(|| (FIELD.to_owned(), entries.join(";").into()))
    }

    /// Notes a table's key schema, and returns the schemas that take precedence over it.
    pub fn record(&self, key: &Schema) -> Vec<Arc<Schema>> {
        let current: String = key.fields.iter().map(|field| code(&field.schema)).collect();
        let hash = hash(key);
        let mut keys = self.0.lock();
        let is_full = keys.len() >= KEYS_MAX && !keys.contains_key(&hash);
        if is_full || current.chars().all(|code| code == OTHER) {
            return Vec::new();
        }
        let history = keys.entry(hash).or_default();
        if !history.contains(&current) {
            history.push(current.clone());
        }
        let earlier = history.iter().take_while(|widths| **widths != current);
        earlier.filter_map(|widths| with_widths(key, widths)).collect()
    }
}

/// Converts a key's values to an earlier schema. Returns `None` if they do not fit.
pub fn fit(values: &[Value], schema: &Arc<Schema>) -> Option<Struct> {
    let values = values.iter().zip(&schema.fields);
    let values = values.map(|(value, field)| resize(value, field.schema.kind));
    Some(Struct { schema: Arc::clone(schema), values: values.collect::<Option<_>>()? })
}

/// The hashes are stored, so the function must never change.
fn hash(key: &Schema) -> String {
    let names = key.name.iter().chain(key.fields.iter().map(|field| &field.name));
    let digest = Sha256::digest(names.map(String::as_str).collect::<Vec<_>>().join("\0"));
    let number = digest.iter().take(6).fold(0, |number, byte| (number << 8) | u64::from(*byte));
    format!("{number:x}")
}

fn code(schema: &Schema) -> char {
    let known = CODES.iter().find(|(_, kind)| *kind == schema.kind && schema.name.is_none());
    known.map_or(OTHER, |(code, _)| *code)
}

/// Returns `None` if a field has changed in more than its width.
fn with_widths(key: &Schema, widths: &str) -> Option<Arc<Schema>> {
    let mut key = key.clone();
    for (field, width) in key.fields.iter_mut().zip(widths.chars()) {
        match code(&field.schema) {
            current if current == width => {}
            OTHER => return None,
            _ => {
                let (_, kind) = *CODES.iter().find(|(code, _)| *code == width)?;
                let schema = Arc::make_mut(&mut field.schema);
                schema.kind = kind;
                schema.default = schema.default.as_ref().and_then(|value| resize(value, kind));
            }
        }
    }
    Some(Arc::new(key))
}

fn resize(value: &Value, kind: SchemaType) -> Option<Value> {
    let number: i64 = match *value {
        Value::Int8(number) => number.into(),
        Value::Int16(number) => number.into(),
        Value::Int32(number) => number.into(),
        Value::Int64(number) => number,
        _ => return Some(value.clone()),
    };
    match kind {
        SchemaType::Int8 => number.try_into().ok().map(Value::Int8),
        SchemaType::Int16 => number.try_into().ok().map(Value::Int16),
        SchemaType::Int32 => number.try_into().ok().map(Value::Int32),
        _ => Some(Value::Int64(number)),
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::Field;

    use super::*;

    fn key(kind: SchemaType) -> Schema {
        let id = Schema { default: resize(&Value::Int8(0), kind), ..Schema::new(kind) };
        Schema::structure(vec![Field::new("id", Arc::new(id))]).named("t.Key")
    }

    #[test]
    fn a_key_has_the_first_width_that_it_fits_also_after_a_restart() {
        let widths = KeyWidths::default();
        assert!(widths.record(&key(SchemaType::Int16)).is_empty());
        widths.record(&key(SchemaType::Int32));
        let offset = Json::Object(widths.offset_field().into_iter().collect());
        let widths = KeyWidths::resume(Some(&offset));
        let earlier = widths.record(&key(SchemaType::Int64));
        let written = |id| {
            let key = earlier.iter().find_map(|schema| fit(&[Value::Int64(id)], schema))?;
            Some(((*key.schema).clone(), key.values))
        };
        assert_eq!(written(-7), Some((key(SchemaType::Int16), vec![Value::Int16(-7)])));
        assert_eq!(written(1 << 15), Some((key(SchemaType::Int32), vec![Value::Int32(1 << 15)])));
        assert_eq!(written(1 << 31), None);
        assert!(widths.record(&key(SchemaType::Int64).named("other.Key")).is_empty());
    }

    #[test]
    fn a_narrowed_key_keeps_its_width_but_another_type_does_not() {
        let widths = KeyWidths::default();
        widths.record(&key(SchemaType::Int64));
        assert_eq!(widths.record(&key(SchemaType::Int32)), [Arc::new(key(SchemaType::Int64))]);
        let mut date = key(SchemaType::Int32);
        Arc::make_mut(&mut date.fields[0].schema).name = Some("io.debezium.time.Date".to_owned());
        assert!(widths.record(&date).is_empty());
    }
}
