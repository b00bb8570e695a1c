//! Tracks a table's columns during writing, and builds rows in column order. Every row starts with
//! the `kafka` struct.

use ottla_file_formats::parquet::Value;
use ottla_registry::decoding::Budget;
use serde_json::json;

use super::bounds::FIELDS_MAX;
use super::error::{RowError, SchemaError};
use super::evolve;
use super::placement::Placement;
use crate::metadata::{Field, Primitive, Schema, Type};
use crate::record::{Mode, Record};

pub const KAFKA: &str = "kafka";
pub const VALUE: &str = "value";
pub const DEFAULT_PLACEHOLDER: &str = "__debezium_unavailable_value";
pub const ERROR: &str = "kafka_error";

/// A table's columns, including uncommitted ones.
#[derive(Debug)]
pub struct Columns {
    pub fields: Vec<Field>,
    pub last_id: i32,
    /// The highest ID of the [legacy](super::legacy) columns.
    pub last_legacy_id: i32,
    /// Incremented whenever the columns change.
    pub version: u64,
    /// The string that stands in for an unchanged value in change events.
    pub placeholder: String,
    /// The indexes of the columns covered by the most recent row's schema.
    pub written: Vec<usize>,
}

/// The fields of one kind of row, and their cached mapping to a version of the columns.
#[derive(Debug)]
pub struct Layout {
    fields: Vec<Field>,
    /// False for built-in layouts, which must accept any record regardless of the limits.
    is_bounded: bool,
    cached_placement: Option<(u64, Result<Placement, SchemaError>)>,
}

/// Returns the schema of a new table and its highest field ID.
pub fn initial_schema(mode: Mode) -> (Schema, i32) {
    let mut fields = vec![kafka_field()];
    if mode == Mode::Raw {
        fields.push(Field { id: 10, ..value_field() });
    }
    let schema = Schema::new(fields);
    let last_id = schema.highest_field_id();
    (schema, last_id)
}

fn kafka_field() -> Field {
    let header = json!({"type": "struct", "fields": [
        {"id": 8, "name": "key", "required": true, "type": "string"},
        {"id": 9, "name": "value", "required": false, "type": "binary"},
    ]});
    let headers =
        json!({"type": "list", "element-id": 7, "element-required": true, "element": header});
    let kafka = json!({"type": "struct", "fields": [
        {"id": 2, "name": "partition", "required": true, "type": "int"},
        {"id": 3, "name": "offset", "required": true, "type": "long"},
        {"id": 4, "name": "timestamp", "required": false, "type": "timestamptz"},
        {"id": 5, "name": "key", "required": false, "type": "binary"},
        {"id": 6, "name": "headers", "required": true, "type": headers},
    ]});
    let field = json!({"id": 1, "name": KAFKA, "required": true, "type": kafka});
    serde_json::from_value(field).expect("the literal is a valid field")
}

fn kafka_value(record: &Record<'_>) -> Value {
    let bytes =
        |bytes: Option<&[u8]>| bytes.map_or(Value::Null, |bytes| Value::Bytes(bytes.to_vec()));
    let headers = record.headers.iter().map(|(key, value)| {
        Value::Struct(vec![Value::String(String::from_utf8_lossy(key).into_owned()), bytes(*value)])
    });
    let micros = record.timestamp_ms.checked_mul(1000).filter(|micros| *micros >= 0);
    Value::Struct(vec![
        Value::Int(record.partition),
        Value::Long(record.offset),
        micros.map_or(Value::Null, Value::Long),
        bytes(record.key),
        Value::List(headers.collect()),
    ])
}

pub fn value_field() -> Field {
    Field::optional(VALUE, Primitive::Binary)
}

/// Returns the error column, which is added to a table with its first bad record.
pub fn error_field() -> Field {
    let fields = vec![Field::optional("reason", Primitive::String), value_field()];
    Field::optional(ERROR, Type::Struct { fields })
}

impl Layout {
    pub fn built_in(field: Option<Field>) -> Self {
        let fields = std::iter::once(kafka_field()).chain(field).collect();
        Self { fields, is_bounded: false, cached_placement: None }
    }

    /// Creates the layout for the fields of a writer schema.
    pub fn for_writer_schema(mut fields: Vec<Field>) -> Self {
        // Reserve the name of the error column. `kafka` needs no such handling, because every row
        // already uses it.
        for field in fields.iter_mut().filter(|field| field.name.eq_ignore_ascii_case(ERROR)) {
            field.name.push_str("__2");
        }
        fields.insert(0, kafka_field());
        Self { fields, is_bounded: true, cached_placement: None }
    }
}

impl Columns {
    pub fn new(fields: Vec<Field>, last_id: i32, last_legacy_id: i32) -> Self {
        Self {
            fields,
            last_id,
            last_legacy_id,
            version: 0,
            placeholder: DEFAULT_PLACEHOLDER.to_owned(),
            written: Vec::new(),
        }
    }

    /// Builds a record's row from `values`, which are in layout order. Adds any missing columns,
    /// and fails if there would be too many.
    pub fn row(
        &mut self,
        layout: &mut Layout,
        record: &Record<'_>,
        mut values: Vec<Value>,
    ) -> Result<Vec<Value>, RowError> {
        let placement = match layout.cached_placement.take() {
            Some((version, placement)) if version == self.version => placement,
            _ => self.extend(layout),
        };
        let (_, placement) = layout.cached_placement.insert((self.version, placement));
        let length = record.value.map_or(0, <[u8]>::len);
        let budget =
            if layout.is_bounded { Budget::for_input(length) } else { Budget::unlimited() };
        values.insert(0, kafka_value(record));
        let placement = placement.as_ref().map_err(SchemaError::clone)?;
        self.written.clear();
        if let Placement::Struct { positions: indexes, copies, .. } = placement {
            self.written.extend(indexes.iter().flatten().map(|(index, _)| *index));
            self.written.extend(copies.iter().map(|copy| copy.to));
        }
        placement.map_row_with_placeholder(values, budget, &self.placeholder)
    }

    /// Builds a row for a [built-in](Layout::built_in) layout, which cannot fail.
    pub fn built_in_row(
        &mut self,
        layout: &mut Layout,
        record: &Record<'_>,
        value: Option<Value>,
    ) -> Vec<Value> {
        self.row(layout, record, Vec::from_iter(value)).expect("built-in layouts have no limits")
    }

    fn extend(&mut self, layout: &Layout) -> Result<Placement, SchemaError> {
        let mut fields = self.fields.clone();
        let mut last_id = self.last_id;
        let placement =
            evolve::extend(&mut fields, &layout.fields, &mut last_id, self.last_legacy_id);
        if layout.is_bounded && last_id > self.last_id && last_id as usize > FIELDS_MAX {
            return Err(SchemaError::TooManyColumns);
        }
        self.replace(fields, last_id);
        Ok(placement)
    }

    pub fn replace(&mut self, fields: Vec<Field>, last_id: i32) {
        self.version += u64::from(fields != self.fields);
        self.fields = fields;
        self.last_id = last_id;
    }
}
