//! Collects the rows that a topic still has, in bounded memory. Performs no I/O.
//!
//! If the rows do not fit, the collection keeps only the keys with the lowest hashes, and the topic
//! is read again for the others.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::ops::RangeInclusive;

use bytes::Bytes;
use ottla_connect_api::data::{Schema, SchemaAndValue, Value, long_decimal};
use ottla_java::date_pattern;

use super::delete_events::members;

/// Estimated memory for a key or a row, in addition to the serialized key.
const ENTRY_BYTES: usize = 256;
const MILLISECOND_NS: i128 = 1_000_000;

/// A key as the topic stores it. One row can have several, if the key's schema or the number of
/// partitions has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredKey {
    pub bytes: Bytes,
    pub partition: i32,
}

/// The keys that have one hash.
type Entry<T> = Vec<(StoredKey, T)>;

/// The rows whose keys have a [`row_hash`] in a range. `T` describes a key's latest record.
pub struct LiveRows<T> {
    hashes: RangeInclusive<u64>,
    entries: BTreeMap<u64, Entry<T>>,
    bytes: usize,
    bytes_max: usize,
}

impl<T> LiveRows<T> {
    /// Creates a collection for the hashes from `first_hash` on.
    pub fn new(first_hash: u64, bytes_max: usize) -> Self {
        Self { hashes: first_hash..=u64::MAX, entries: BTreeMap::new(), bytes: 0, bytes_max }
    }

    /// Applies the next record of a key. `row` is `None` if nothing needs to be known about the key.
    pub fn set(&mut self, hash: u64, key: &StoredKey, row: Option<T>) {
        if !self.hashes.contains(&hash) {
            return;
        }
        let mut entry = self.entries.remove(&hash).unwrap_or_default();
        self.bytes -= size(&entry);
        entry.retain(|(known, _)| known != key);
        if let Some(row) = row {
            // A consumed key shares its memory with a whole fetch response.
            let bytes = Bytes::copy_from_slice(&key.bytes);
            entry.reserve_exact(1);
            entry.push((StoredKey { bytes, partition: key.partition }, row));
        }
        if !entry.is_empty() {
            self.bytes += size(&entry);
            self.entries.insert(hash, entry);
        }
        while self.bytes > self.bytes_max && self.entries.len() > 1 {
            let (last, entry) = self.entries.pop_last().expect("there are entries");
            self.bytes -= size(&entry);
            self.hashes = *self.hashes.start()..=last - 1;
        }
    }

    /// Returns the first hash that did not fit.
    pub fn next_hash(&self) -> Option<u64> {
        self.hashes.end().checked_add(1)
    }

    /// Returns the keys, grouped by their hash.
    pub fn into_rows(self) -> impl Iterator<Item = Entry<T>> {
        self.entries.into_values()
    }
}

fn size<T>(entry: &Entry<T>) -> usize {
    entry.iter().map(|(key, _)| ENTRY_BYTES + key.bytes.len()).sum()
}

/// Hashes a key so that the hash also survives a new type of number or time, and the loss of
/// trailing spaces.
pub fn row_hash(key: &SchemaAndValue) -> u64 {
    key_hash(&without_unit(&key.value, key.schema.as_deref()))
}

fn without_unit(value: &Value, schema: Option<&Schema>) -> Value {
    let nanoseconds = |count: i128, unit_ns: i128| Value::String((count * unit_ns).to_string());
    let unit_ns = match schema.and_then(|schema| schema.name.as_deref()) {
        Some("io.debezium.time.Date") => 86_400_000 * MILLISECOND_NS,
        Some("io.debezium.time.Time" | "io.debezium.time.Timestamp") => MILLISECOND_NS,
        Some("io.debezium.time.MicroTime" | "io.debezium.time.MicroTimestamp") => 1000,
        _ => 1,
    };
    if let Some(number) = long_decimal::variable(value)
        .and_then(|(bytes, scale)| long_decimal::from_bytes(bytes, scale))
    {
        return number;
    }
    let is_zoned = schema.is_some_and(|schema| schema.is("io.debezium.time.ZonedTimestamp"));
    match value {
        Value::String(text) if is_zoned => {
            utc_nanoseconds(text).map_or_else(|| value.clone(), |count| nanoseconds(count, 1))
        }
        Value::Float64(number) => Value::String(number.to_string()),
        Value::Struct(_) | Value::Map(_) => {
            let field = |(name, value)| {
                let own = schema.and_then(|schema| schema.field(name));
                without_unit(value, own.map(|(_, own)| &**own))
            };
            Value::Array(members(value).into_iter().map(field).collect())
        }
        Value::String(text) => Value::String(text.trim_end_matches(' ').to_owned()),
        Value::Date(ms) => nanoseconds((*ms).into(), MILLISECOND_NS),
        Value::Int32(count) => nanoseconds((*count).into(), unit_ns),
        Value::Int64(count) => nanoseconds((*count).into(), unit_ns),
        other => other.clone(),
    }
}

/// Parses a time such as `2026-01-01T00:00:00.5Z`.
fn utc_nanoseconds(text: &str) -> Option<i128> {
    let text = text.strip_suffix('Z')?;
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let ms = date_pattern::parse(seconds, "yyyy-MM-dd'T'HH:mm:ss")?;
    Some(i128::from(ms) * MILLISECOND_NS + format!("{fraction:0<9}").parse::<i128>().ok()?)
}

/// Hashes the values of a key. As in a sink, the hash does not depend on the names of the fields,
/// the width of an integer or the scale of a decimal.
pub fn key_hash(key: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    add(key, &mut hasher);
    hasher.finish()
}

fn add(value: &Value, hasher: &mut DefaultHasher) {
    match value {
        Value::Struct(row) => row.values.iter().for_each(|value| add(value, hasher)),
        Value::Array(items) => items.iter().for_each(|item| add(item, hasher)),
        Value::Map(entries) => entries.iter().for_each(|(_, value)| add(value, hasher)),
        Value::Bytes(bytes) => bytes.hash(hasher),
        Value::String(text) => text.hash(hasher),
        Value::Date(ms) => ms.to_string().hash(hasher),
        Value::Decimal(number) => {
            let mut number = *number;
            while number.scale > 0 && number.unscaled % 10 == 0 {
                number.unscaled /= 10;
                number.scale -= 1;
            }
            number.to_string().hash(hasher);
        }
        other => other.to_string().hash(hasher),
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::Decimal;

    use super::*;

    #[test]
    fn several_passes_find_each_remaining_row_once() {
        let mut found = Vec::new();
        let mut passes = 0;
        let mut next = Some(0);
        while let Some(first) = next {
            let mut rows = LiveRows::new(first, 20 * ENTRY_BYTES);
            let key = |id: i32| StoredKey { bytes: id.to_string().into(), partition: 0 };
            let hash = |id| key_hash(&Value::Int32(id));
            (0..300).for_each(|id| rows.set(hash(id), &key(id), Some(id)));
            (1..300).step_by(3).for_each(|id| rows.set(hash(id), &key(id), None));
            next = rows.next_hash();
            found.extend(rows.into_rows().flatten().map(|(_, id)| id));
            passes += 1;
        }
        found.sort_unstable();
        assert_eq!(found, (0..300).filter(|id| id % 3 != 1).collect::<Vec<_>>());
        assert!(passes > 5);
    }

    #[test]
    fn a_widened_key_keeps_its_hash() {
        let decimal = Value::Decimal(Decimal { unscaled: 700, scale: 2 });
        assert_eq!(key_hash(&Value::Int32(7)), key_hash(&Value::Int64(7)));
        assert_eq!(key_hash(&Value::Int32(7)), key_hash(&decimal));
    }
}
