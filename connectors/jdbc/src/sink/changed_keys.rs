//! Reads the earlier key of a row whose key has changed. Performs no I/O.
//!
//! A change data capture source reports such a change as a delete, and as an insert with the earlier
//! key in a header. A sink that applies no deletes still has the earlier row, with which the insert
//! collides if the key has only changed its case, or if the row has another unique value. Both
//! records describe one row, so the sink changes that row's key.

use ottla_connect_api::data::{Schema, SchemaType, Value};
use ottla_connect_api::record::{ConnectRecord, Header};

use super::config::{KeyMode, SinkConfig};
use super::fields;

/// Returns true for the header that holds the earlier key.
pub fn is_old_key(header: &Header) -> bool {
    header.key == "__debezium.oldkey"
}

/// Returns the earlier values of the key columns, unless the sink removes that row with a delete.
pub fn old_key(config: &SinkConfig, table: &str, record: &ConnectRecord) -> Option<Vec<Value>> {
    if config.deletes || !matches!(config.key_mode, KeyMode::RecordKey | KeyMode::RecordValue) {
        return None;
    }
    let key = &record.headers.iter().rfind(|header| is_old_key(header))?.value.value;
    let member = |name: &str| match key {
        Value::Struct(key) => key.get(name),
        other => other.entry(name),
    };
    let columns = fields::keys(config, table, record).ok()?;
    let old = columns.iter().map(|column| typed(member(&column.name)?, &column.schema));
    old.collect::<Option<_>>().filter(|old| *old != fields::key_values(config, table, record))
}

/// Gives a value the type of its field. The default header converter preserves only strings and
/// integers.
fn typed(value: &Value, schema: &Schema) -> Option<Value> {
    let number = match *value {
        Value::String(_) if schema.kind == SchemaType::String => return Some(value.clone()),
        Value::Int8(number) => number.into(),
        Value::Int16(number) => number.into(),
        Value::Int32(number) => number.into(),
        Value::Int64(number) => number,
        _ => return None,
    };
    match schema.kind {
        SchemaType::Int8 => number.try_into().ok().map(Value::Int8),
        SchemaType::Int16 => number.try_into().ok().map(Value::Int16),
        SchemaType::Int32 => number.try_into().ok().map(Value::Int32),
        SchemaType::Int64 => Some(Value::Int64(number)),
        _ => None,
    }
}
