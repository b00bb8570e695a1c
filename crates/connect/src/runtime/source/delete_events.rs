//! Builds the delete event for a row of a topic, and sample events that show what the transforms do
//! with a table's records. Performs no I/O.

use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::convert::{JsonConverter, value_of_json};
use ottla_connect_api::data::{
    Decimal, Field, Schema, SchemaAndValue, SchemaType, Struct, Value, logical,
};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::removal::OtherTable;

/// The fields of `source` that identify a table.
pub const IDENTITY: [&str; 4] = ["name", "db", "schema", "table"];

/// The values of a row's key columns, by field name.
pub type KeyValues = Vec<(String, Value)>;

/// A table's delete event in Debezium's format, without the values of a row.
#[derive(Clone)]
pub struct Template {
    event: ConnectRecord,
    row: Arc<Schema>,
}

impl Template {
    /// Returns `None` if the event does not have Debezium's format.
    pub fn new(event: &ConnectRecord) -> Option<Template> {
        let row = Arc::clone(event.value.schema.as_ref()?.field("before")?.1);
        Some(Template { event: event.clone(), row })
    }

    /// Returns false if the source no longer knows the table's columns.
    pub fn has_columns(&self) -> bool {
        !self.row.fields.is_empty()
    }

    /// Returns true if the table's events have this column.
    pub fn has_column(&self, name: &str) -> bool {
        self.row.field(name).is_some()
    }

    /// Adds a key without fields, so that transforms add the fields that identify the table.
    pub fn with_empty_key(&self) -> Template {
        let name = self.row.name.as_deref().and_then(|name| name.strip_suffix("Value"));
        let schema = Schema::structure(Vec::new()).named(&format!("{}Key", name.unwrap_or("")));
        let mut template = self.clone();
        template.event.key.schema = Some(Arc::new(schema));
        template
    }

    /// Returns the schema of the row in a record of the topic. Without a schema, the key's fields
    /// stand for the row.
    pub fn stored_row(&self, stored: &ConnectRecord, key: &KeyValues) -> Arc<Schema> {
        let schema = stored.value.schema.as_ref().filter(|schema| !schema.fields.is_empty());
        let after = schema.and_then(|schema| schema.field("after")).map(|(_, after)| after);
        let mut fields: Vec<Field> = match after.filter(|row| !row.fields.is_empty()).or(schema) {
            Some(row) => row.fields.clone(),
            None => key
                .iter()
                .filter(|(_, value)| members(value).is_empty())
                .filter_map(|(name, value)| Some(Field::new(name, Schema::optional(value.kind()?))))
                .collect(),
        };
        // The transforms add their fields to a flattened row again.
        fields.retain(|field| after.is_some() || !field.name.starts_with("__"));
        Arc::new(Schema { fields, ..(*self.row).clone() })
    }

    /// Returns the template for rows with this schema.
    pub fn with_row(&self, row: &Arc<Schema>) -> Template {
        let mut event = self.event.clone();
        if let Value::Struct(envelope) = &mut event.value.value {
            let fields = Arc::make_mut(&mut envelope.schema).fields.iter_mut();
            for field in fields.filter(|field| field.name == "before" || field.name == "after") {
                field.schema = Arc::clone(row);
            }
            event.value.schema = Some(Arc::clone(&envelope.schema));
        }
        Template { event, row: Arc::clone(row) }
    }

    /// Returns true if the template is for rows with this schema.
    pub fn has_row(&self, row: &Arc<Schema>) -> bool {
        self.row == *row
    }

    /// Finds the values of the key columns in a record of the topic. Returns no values if the
    /// transforms or the converters have hidden one of them.
    pub fn key_values(&self, stored: &ConnectRecord) -> KeyValues {
        let key = &stored.key.value;
        let owned = |(name, value): (&str, &Value)| (name.to_owned(), value.clone());
        let fields = self.key_fields();
        if fields.is_empty() {
            return members(key).into_iter().map(owned).collect();
        }
        let row = row_of(stored);
        let find = |field: &Field| {
            let name = field.name.as_str();
            let is_whole_key = fields.len() == 1 && members(key).is_empty();
            let value = member(key, name).or_else(|| member(row, name));
            value.or(is_whole_key.then_some(key)).map(|value| owned((name, value)))
        };
        fields.iter().map(find).collect::<Option<_>>().unwrap_or_default()
    }

    /// Returns the values of a stored key whose columns have been renamed, by their current names.
    pub fn renamed_key_values(&self, key: &Value) -> KeyValues {
        let pairs = self.key_fields().iter().zip(members(key));
        pairs.map(|(field, (_, value))| (field.name.clone(), value.clone())).collect()
    }

    /// Returns the values that a record has for the columns of its own key and of the current key.
    pub fn values_of_both_keys(&self, stored: &ConnectRecord) -> KeyValues {
        let key = &stored.key.value;
        let own = members(key).into_iter().map(|(name, _)| name);
        let names = own.chain(self.key_fields().iter().map(|field| field.name.as_str()));
        let find = |name: &str| {
            let value = member(row_of(stored), name).or_else(|| member(key, name))?;
            (!value.is_null()).then(|| (name.to_owned(), value.clone()))
        };
        names.filter_map(find).collect()
    }

    /// Returns the delete event for a row. As in an ordinary delete, placeholders stand for the
    /// required columns outside the key. If the key is unknown, the event has no `before`.
    pub fn delete(&self, key: &KeyValues) -> ConnectRecord {
        let filled = |schema: &Arc<Schema>| {
            let value = |field: &Field| match key.iter().find(|(name, _)| *name == field.name) {
                Some((_, value)) => convert(value, &field.schema),
                None => Some(self.placeholder(field)),
            };
            let values = schema.fields.iter().map(value).collect::<Option<_>>()?;
            let row = Value::Struct(Struct { schema: Arc::clone(schema), values });
            (!key.is_empty()).then_some(row)
        };
        let mut event = self.event.clone();
        if let Some(schema) = &event.key.schema {
            event.key.value = filled(schema).unwrap_or_else(|| Filler::REQUIRED.row(schema));
        }
        set(&mut event.value.value, "before", filled(&self.row).unwrap_or(Value::Null));
        event
    }

    /// Returns the delete event for a row of placeholders.
    pub fn sample_delete(&self) -> ConnectRecord {
        let mut event = self.delete(&KeyValues::new());
        let values = self.row.fields.iter().map(|field| self.placeholder(field)).collect();
        let row = Struct { schema: Arc::clone(&self.row), values };
        set(&mut event.value.value, "before", Value::Struct(row));
        event
    }

    /// Returns an event that adds a row. The samples of two fillers have only the table in common.
    pub fn sample(&self, filler: Filler) -> ConnectRecord {
        let mut event = self.event.clone();
        if let Some(schema) = &event.key.schema {
            event.key.value = filler.row(schema);
        }
        let envelope = &mut event.value.value;
        set(envelope, "before", Value::Null);
        set(envelope, "after", filler.row(&self.row));
        set(envelope, "op", Value::String(if filler.number == 0 { "c" } else { "r" }.to_owned()));
        if let Some(Value::Struct(Struct { schema, values })) = member_mut(envelope, "source") {
            for (field, value) in schema.fields.iter().zip(values) {
                if value.as_str().is_some() && !IDENTITY.contains(&field.name.as_str()) {
                    *value = filler.value(&field.schema);
                }
            }
        }
        event
    }

    /// Returns the template of another table that has the same columns.
    pub fn for_table(&self, table: &OtherTable) -> Template {
        let mut template = self.clone();
        template.event.topic.clone_from(&table.topic);
        if let Some(source) = member_mut(&mut template.event.value.value, "source") {
            let schema = if member(source, "schema").is_some() { "schema" } else { "db" };
            set(source, schema, Value::String(table.schema.clone()));
            set(source, "table", Value::String(table.name.clone()));
        }
        template
    }

    /// Returns the value of a column that a delete lacks. The source's own value is preferred,
    /// because consumers parse some strings.
    fn placeholder(&self, field: &Field) -> Value {
        let before = member(&self.event.value.value, "before");
        let own = before.and_then(|row| member(row, &field.name)).filter(|own| !own.is_null());
        own.cloned().unwrap_or_else(|| Filler::REQUIRED.value(&field.schema))
    }

    fn key_fields(&self) -> &[Field] {
        self.event.key.schema.as_ref().map_or(&[], |schema| &schema.fields)
    }
}

/// Makes up values for columns.
#[derive(Clone, Copy)]
pub struct Filler {
    /// 0 or 1.
    pub number: i8,
    /// Whether optional columns get a value instead of null.
    pub fills_optional: bool,
}

impl Filler {
    const REQUIRED: Filler = Filler { number: 0, fills_optional: false };

    fn row(self, schema: &Arc<Schema>) -> Value {
        let values = schema.fields.iter().map(|field| self.value(&field.schema)).collect();
        Value::Struct(Struct { schema: Arc::clone(schema), values })
    }

    fn value(self, schema: &Arc<Schema>) -> Value {
        let number = self.number;
        match schema.kind {
            _ if schema.optional && !self.fills_optional => Value::Null,
            _ if is_date(schema) => Value::Date(0),
            _ if schema.is(logical::DECIMAL) => {
                let scale = schema.scale().unwrap_or(0);
                Value::Decimal(Decimal { unscaled: number.into(), scale })
            }
            _ if schema.is("io.debezium.time.ZonedTimestamp") => {
                Value::String(format!("1970-01-01T00:00:0{number}Z"))
            }
            _ if schema.is("io.debezium.time.ZonedTime") => {
                Value::String(format!("00:00:0{number}Z"))
            }
            SchemaType::Int8 => Value::Int8(number),
            SchemaType::Int16 => Value::Int16(number.into()),
            SchemaType::Int32 => Value::Int32(number.into()),
            SchemaType::Int64 => Value::Int64(number.into()),
            SchemaType::Float32 => Value::Float32(number.into()),
            SchemaType::Float64 => Value::Float64(number.into()),
            SchemaType::Boolean => Value::Boolean(number != 0),
            SchemaType::String => Value::String(if number == 0 { "" } else { "1" }.to_owned()),
            // A decimal of variable scale needs at least one byte.
            SchemaType::Bytes => Value::Bytes(Bytes::from(vec![number.unsigned_abs()])),
            SchemaType::Array => Value::Array(Vec::new()),
            SchemaType::Map => Value::Map(Vec::new()),
            SchemaType::Struct => self.row(schema),
        }
    }
}

/// Returns the tombstone that follows a delete event.
pub fn tombstone(event: &ConnectRecord) -> ConnectRecord {
    ConnectRecord {
        key: event.key.clone(),
        ..ConnectRecord::new(&event.topic, SchemaAndValue::NULL)
    }
}

/// Returns the fields of a struct, or the entries of a map that stands for one.
pub fn members(value: &Value) -> Vec<(&str, &Value)> {
    match value {
        Value::Struct(row) => {
            row.fields().map(|(field, value)| (field.name.as_str(), value)).collect()
        }
        Value::Map(entries) => {
            entries.iter().filter_map(|(name, value)| Some((name.as_str()?, value))).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns one of the [`members`].
pub fn member<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    match value {
        Value::Struct(row) => row.get(name),
        _ => value.entry(name),
    }
}

/// Returns the row of a change event, or the value of a flattened one.
pub fn row_of(stored: &ConnectRecord) -> &Value {
    member(&stored.value.value, "after").unwrap_or(&stored.value.value)
}

fn member_mut<'a>(value: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    let Value::Struct(row) = value else { return None };
    row.values.get_mut(row.schema.field(name)?.0)
}

fn set(row: &mut Value, name: &str, value: Value) {
    if let Some(field) = member_mut(row, name) {
        *field = value;
    }
}

fn is_date(schema: &Schema) -> bool {
    [logical::DATE, logical::TIME, logical::TIMESTAMP].into_iter().any(|name| schema.is(name))
}

/// Restores the type of a value that a converter has read, possibly without a schema.
fn convert(value: &Value, schema: &Arc<Schema>) -> Option<Value> {
    match value {
        Value::Decimal(number) => (schema.scale() == Some(number.scale)).then(|| value.clone()),
        Value::Date(_) => is_date(schema).then(|| value.clone()),
        _ => {
            let json = JsonConverter::without_schemas(false).to_json(None, value).ok()?;
            value_of_json(Some(schema), &json).ok().or_else(|| {
                let number = Json::parse(value.as_str()?.as_bytes()).ok()?;
                value_of_json(Some(schema), &number).ok()
            })
        }
    }
}
