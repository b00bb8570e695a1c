//! Transforms that insert, wrap, filter and mask fields.

use super::side::{
    Side, copy_basics, entry, field_value, put, require_map, require_struct, struct_value,
};
use super::{REPLACE_NULL, Transform, change_rows, replace_null};
use crate::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, Properties, checks, invalid,
};
use crate::data::{
    Decimal, Field, Schema, SchemaAndValue, SchemaType, Value, logical, long_number,
};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

type CreateResult = Result<Box<dyn Transform>, ConnectError>;

pub fn insert_config() -> ConfigDef {
    let field =
        |name, documentation| ConfigKey::new(name, ConfigType::String, documentation).or_null();
    ConfigDef::new([
        field("topic.field", "Field for the topic name. Append `!` to make the field required."),
        field("partition.field", "Field for the partition."),
        field("offset.field", "Field for the offset (sink connectors only)."),
        field("timestamp.field", "Field for the record's timestamp."),
        field("static.field", "Name of the field that receives static.value."),
        field("static.value", "Constant string to insert into static.field."),
        replace_null(),
    ])
}

/// A field to insert. A `!` suffix in the setting makes it required, and `?` optional.
struct NewField {
    name: String,
    is_optional: bool,
}

struct InsertField {
    side: Side,
    topic: Option<NewField>,
    partition: Option<NewField>,
    offset: Option<NewField>,
    timestamp: Option<NewField>,
    constant: Option<(NewField, String)>,
    replace_null: bool,
}

pub fn create_insert(side: Side, properties: &Properties) -> CreateResult {
    let settings = insert_config().parse(properties)?;
    let field = |key: &str| {
        settings.text(key).map(|name| match name.strip_suffix('!') {
            Some(name) => NewField { name: name.to_owned(), is_optional: false },
            None => NewField { name: name.trim_end_matches('?').to_owned(), is_optional: true },
        })
    };
    let transform = InsertField {
        side,
        topic: field("topic.field"),
        partition: field("partition.field"),
        offset: field("offset.field"),
        timestamp: field("timestamp.field"),
        constant: field("static.field").zip(settings.text("static.value").map(str::to_owned)),
        replace_null: settings.flag(REPLACE_NULL),
    };
    if transform.topic.is_none()
        && transform.partition.is_none()
        && transform.offset.is_none()
        && transform.timestamp.is_none()
        && field("static.field").is_none()
    {
        return Err(ConnectError::config("No field insertion configured"));
    }
    if field("static.field").is_some() && transform.constant.is_none() {
        return Err(ConnectError::config(
            "Invalid value null for configuration static.value: No value specified for static field",
        ));
    }
    Ok(Box::new(transform))
}

impl InsertField {
    /// Returns the fields to insert with their schemas and values, in Kafka's order.
    fn additions(
        &self,
        record: &ConnectRecord,
    ) -> Result<Vec<(&NewField, Schema, Value)>, ConnectError> {
        let mut added = Vec::new();
        if let Some(field) = &self.topic {
            added.push((
                field,
                Schema::new(SchemaType::String),
                Value::String(record.topic.clone()),
            ));
        }
        if let Some(field) = &self.partition {
            let partition = record.partition.map_or(Value::Null, Value::Int32);
            added.push((field, Schema::new(SchemaType::Int32), partition));
        }
        if let Some(field) = &self.offset {
            let offset = record.offset.ok_or_else(|| {
                ConnectError::data(
                    "Only SinkRecord supported for [field insertion], found: org.apache.kafka.connect.source.SourceRecord",
                )
            })?;
            added.push((field, Schema::new(SchemaType::Int64), Value::Int64(offset)));
        }
        if let Some(field) = &self.timestamp {
            let timestamp = record.timestamp.map_or(Value::Null, Value::Date);
            added.push((field, Schema::logical(logical::TIMESTAMP, 0), timestamp));
        }
        if let Some((field, text)) = &self.constant {
            added.push((field, Schema::new(SchemaType::String), Value::String(text.clone())));
        }
        Ok(added)
    }
}

const INSERTION: &str = "field insertion";

impl Transform for InsertField {
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let SchemaAndValue { schema, value } = self.side.of(&record);
        if value.is_null() {
            return Ok(Some(record));
        }
        let changed = match schema {
            None => {
                let mut entries = require_map(value, INSERTION)?.clone();
                for (field, _, value) in self.additions(&record)? {
                    let value = match value {
                        // Without a schema the field is left out.
                        Value::Null => continue,
                        Value::Date(ms) => Value::Int64(ms),
                        other => other,
                    };
                    put(&mut entries, &field.name, value);
                }
                SchemaAndValue { schema: None, value: Value::Map(entries) }
            }
            Some(_) => {
                let old = require_struct(value, INSERTION)?;
                let mut schema = copy_basics(&old.schema, SchemaType::Struct);
                schema.fields.clone_from(&old.schema.fields);
                let mut values: Vec<Value> = old
                    .fields()
                    .map(|(field, value)| field_value(&field.schema, value, self.replace_null))
                    .collect();
                for (field, field_schema, value) in self.additions(&record)? {
                    let field_schema = Schema { optional: field.is_optional, ..field_schema };
                    schema.fields.push(Field::new(&field.name, field_schema));
                    values.push(value);
                }
                struct_value(schema, values)?
            }
        };
        Ok(Some(self.side.replace(record, changed)))
    }
}

pub fn hoist_config() -> ConfigDef {
    ConfigDef::new([ConfigKey::new(
        "field",
        ConfigType::String,
        "Name of the field that wraps the original value.",
    )])
}

struct HoistField {
    side: Side,
    field: String,
}

pub fn create_hoist(side: Side, properties: &Properties) -> CreateResult {
    let field = hoist_config().parse(properties)?.string("field");
    Ok(Box::new(HoistField { side, field }))
}

impl Transform for HoistField {
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let old = self.side.of(&record).clone();
        let hoisted = match old.schema {
            None => {
                let entries = vec![(Value::String(self.field.clone()), old.value)];
                SchemaAndValue { schema: None, value: Value::Map(entries) }
            }
            Some(schema) => {
                let schema = Schema::structure(vec![Field::new(&self.field, schema)]);
                struct_value(schema, vec![old.value])?
            }
        };
        Ok(Some(self.side.replace(record, hoisted)))
    }
}

pub fn replace_config() -> ConfigDef {
    let list = |name, documentation| ConfigKey::new(name, ConfigType::List, documentation).or("");
    ConfigDef::new([
        list("exclude", "Fields to exclude. Takes precedence over include.")
            .check(checks::distinct),
        list("include", "Fields to include. If set, all other fields are dropped.")
            .check(checks::distinct),
        list("renames", "Fields to rename, as old:new.").check(|name, value| {
            let ConfigValue::List(items) = value else { return Ok(()) };
            let broken = items.iter().find(|item| item.split(':').count() != 2);
            broken.map_or(Ok(()), |item| {
                let reason = format!("Invalid rename mapping: {item}");
                Err(invalid(name, &value.to_string(), &reason))
            })
        }),
        replace_null(),
    ])
}

struct ReplaceField {
    side: Side,
    exclude: Vec<String>,
    include: Vec<String>,
    renames: Vec<(String, String)>,
    replace_null: bool,
}

pub fn create_replace(side: Side, properties: &Properties) -> CreateResult {
    let mut properties = properties.clone();
    // Kafka 4 ignores the former names, and thereby publishes the fields that they hide.
    for (former, name) in [("blacklist", "exclude"), ("whitelist", "include")] {
        if let Some(fields) = properties.remove(former) {
            properties.entry(name.to_owned()).or_insert(fields);
        }
    }
    let settings = replace_config().parse(&properties)?;
    let renames = settings.list("renames").iter().filter_map(|item| item.split_once(':'));
    Ok(Box::new(ReplaceField {
        side,
        exclude: settings.list("exclude").to_vec(),
        include: settings.list("include").to_vec(),
        renames: renames.map(|(old, new)| (old.to_owned(), new.to_owned())).collect(),
        replace_null: settings.flag(REPLACE_NULL),
    }))
}

impl ReplaceField {
    /// Returns the output name of a field, or `None` if the field is dropped.
    fn renamed<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        let is_named = |names: &[String]| names.iter().any(|one| one == name);
        if is_named(&self.exclude) || !(self.include.is_empty() || is_named(&self.include)) {
            return None;
        }
        let renamed = self.renames.iter().find(|(old, _)| old == name);
        Some(renamed.map_or(name, |(_, new)| new))
    }
}

const REPLACEMENT: &str = "field replacement";

impl Transform for ReplaceField {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        change_rows::remove(self.side.of_mut(&mut record), &self.exclude)?;
        let SchemaAndValue { schema, value } = self.side.of(&record);
        if value.is_null() {
            return Ok(Some(record));
        }
        let changed = match schema {
            None => {
                let mut entries = Vec::new();
                for (key, value) in require_map(value, REPLACEMENT)? {
                    let key = key.to_string();
                    if let Some(name) = self.renamed(&key) {
                        put(&mut entries, name, value.clone());
                    }
                }
                SchemaAndValue { schema: None, value: Value::Map(entries) }
            }
            Some(_) => {
                let old = require_struct(value, REPLACEMENT)?;
                let mut schema = copy_basics(&old.schema, SchemaType::Struct);
                let mut values = Vec::new();
                for (field, value) in old.fields() {
                    if let Some(name) = self.renamed(&field.name) {
                        schema.fields.push(Field::new(name, std::sync::Arc::clone(&field.schema)));
                        values.push(field_value(&field.schema, value, self.replace_null));
                    }
                }
                struct_value(schema, values)?
            }
        };
        Ok(Some(self.side.replace(record, changed)))
    }
}

pub fn mask_config() -> ConfigDef {
    ConfigDef::new([
        ConfigKey::new("fields", ConfigType::List, "Fields to mask.")
            .importance(Importance::High)
            .check(checks::non_empty_list),
        ConfigKey::new(
            "replacement",
            ConfigType::String,
            "String or number that replaces the value. Defaults to the empty value of the \
             field's type.",
        )
        .or_null()
        .importance(Importance::Low)
        .check(checks::non_empty),
        replace_null(),
    ])
}

struct MaskField {
    side: Side,
    fields: Vec<String>,
    replacement: Option<String>,
    replace_null: bool,
}

pub fn create_mask(side: Side, properties: &Properties) -> CreateResult {
    let settings = mask_config().parse(properties)?;
    Ok(Box::new(MaskField {
        side,
        fields: settings.list("fields").to_vec(),
        replacement: settings.text("replacement").map(str::to_owned),
        replace_null: settings.flag(REPLACE_NULL),
    }))
}

impl MaskField {
    fn masked(&self, value: &Value) -> Result<Value, ConnectError> {
        match &self.replacement {
            _ if value.is_null() => Ok(Value::Null),
            _ if long_number::text(value).is_some() => {
                self.masked(&Value::Decimal(Decimal { unscaled: 0, scale: 0 }))
            }
            Some(replacement) => replaced(value, replacement),
            None => Ok(match value {
                Value::Int8(_) => Value::Int8(0),
                Value::Int16(_) => Value::Int16(0),
                Value::Int32(_) => Value::Int32(0),
                Value::Int64(_) => Value::Int64(0),
                Value::Float32(_) => Value::Float32(0.0),
                Value::Float64(_) => Value::Float64(0.0),
                Value::Boolean(_) => Value::Boolean(false),
                Value::String(_) => Value::String(String::new()),
                Value::Decimal(decimal) => Value::Decimal(Decimal { unscaled: 0, ..*decimal }),
                Value::Date(_) => Value::Date(0),
                Value::Array(_) => Value::Array(Vec::new()),
                Value::Map(_) => Value::Map(Vec::new()),
                other => {
                    let class = other.java_class();
                    return Err(ConnectError::data(format!("Cannot mask value of type: {class}")));
                }
            }),
        }
    }
}

fn replaced(value: &Value, text: &str) -> Result<Value, ConnectError> {
    let number = match value {
        Value::Int8(_) => text.parse().ok().map(Value::Int8),
        Value::Int16(_) => text.parse().ok().map(Value::Int16),
        Value::Int32(_) => text.parse().ok().map(Value::Int32),
        Value::Int64(_) => text.parse().ok().map(Value::Int64),
        Value::Float32(_) => text.parse().ok().map(Value::Float32),
        Value::Float64(_) => text.parse().ok().map(Value::Float64),
        Value::Decimal(_) => text.parse().ok().map(Value::Decimal),
        Value::String(_) => Some(Value::String(text.to_owned())),
        other => {
            return Err(ConnectError::data(format!(
                "Cannot mask value of type {} with custom replacement.",
                other.java_class()
            )));
        }
    };
    number.ok_or_else(|| {
        ConnectError::data(format!("Unable to convert {text} (class java.lang.String) to a number"))
    })
}

const MASKING: &str = "mask fields";

impl Transform for MaskField {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let event = &mut self.side.of_mut(&mut record).value;
        change_rows::mask(event, &self.fields, |value| self.masked(value))?;
        let SchemaAndValue { schema, value } = self.side.of(&record);
        let changed = match schema {
            None => {
                let mut entries = require_map(value, MASKING)?.clone();
                for name in &self.fields {
                    let masked = self.masked(&entry(&entries, name))?;
                    put(&mut entries, name, masked);
                }
                SchemaAndValue { schema: None, value: Value::Map(entries) }
            }
            Some(_) => {
                let old = require_struct(value, MASKING)?;
                let values = old.fields().map(|(field, value)| {
                    let value = field_value(&field.schema, value, self.replace_null);
                    if self.fields.contains(&field.name) { self.masked(&value) } else { Ok(value) }
                });
                struct_value(Schema::clone(&old.schema), values.collect::<Result<_, _>>()?)?
            }
        };
        Ok(Some(self.side.replace(record, changed)))
    }
}
