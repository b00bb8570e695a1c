//! Converts Debezium's types to types that query engines can read: `VariableScaleDecimal` to its
//! digits, and in Parquet, dates and timestamps to columns of those types.
//!
//! An engine reads all of a topic's objects with one schema, so an existing archive must keep its
//! column types. The types are converted only if the topic has an empty *marker* object. A task
//! stores the marker if its first record finds the topic's directory empty. It does so whatever the
//! record's types are, because a later schema may add a field that needs the conversion.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_connect_api::data::instants::{
    DATE, MICRO_TIMESTAMP, MILLI_TIMESTAMP, ZONED_TIMESTAMP, epoch_ns,
};
use ottla_connect_api::data::{
    Schema, SchemaAndValue, SchemaType, Struct, UNDECLARED, Value, long_decimal,
};
use ottla_connect_api::record::ConnectRecord;
use ottla_connectors_common::time::timestamp_us;
use ottla_object_store::{ObjectStore, StoreError};

use crate::config::SinkConfig;
use crate::existing::find;
use crate::format::Format;
use crate::shape::Part;

/// Schema names of the integers that count time since 1970. A local timestamp has no time zone.
pub const DAYS: &str = "ottla.connect.s3.date";
pub const INSTANT_US: &str = "ottla.connect.s3.timestamp-micros";
pub const LOCAL_MS: &str = "ottla.connect.s3.local-timestamp-millis";
pub const LOCAL_US: &str = "ottla.connect.s3.local-timestamp-micros";

/// Whether each topic has the marker.
#[derive(Default)]
pub struct NativeTypes(HashMap<String, bool>);

impl NativeTypes {
    /// Returns a record with the types of its topic's archive.
    pub async fn convert<'a>(
        &mut self,
        store: &dyn ObjectStore,
        config: &SinkConfig,
        record: &'a ConnectRecord,
    ) -> Result<Cow<'a, ConnectRecord>, StoreError> {
        let mut converted = Cow::Borrowed(record);
        if !self.is_marked(store, config, record).await? {
            return Ok(converted);
        }
        for (part, format) in &config.parts {
            let original = match part {
                Part::Value => &record.value,
                Part::Key => &record.key,
                Part::Headers => continue,
            };
            let Some(schema) = original.schema.as_ref() else { continue };
            if needs_conversion(schema, format) {
                let value = native_value(&original.value, schema, format);
                let native = SchemaAndValue::new(native_schema(schema, format), value);
                let record = converted.to_mut();
                *(if *part == Part::Key { &mut record.key } else { &mut record.value }) = native;
            }
        }
        Ok(converted)
    }

    async fn is_marked(
        &mut self,
        store: &dyn ObjectStore,
        config: &SinkConfig,
        record: &ConnectRecord,
    ) -> Result<bool, StoreError> {
        if let Some(is_marked) = self.0.get(&record.topic) {
            return Ok(*is_marked);
        }
        let marker = config.partitioner.native_types_marker(&record.topic);
        // Another task stores the marker before its first object, so the marker is looked up last.
        let directory = config.partitioner.topic_directory(&record.topic);
        let is_empty = match store.list(&directory, None).await {
            // The user may list only the directories of the objects.
            Err(StoreError::Rejected { .. }) => false,
            objects => objects?.is_empty(),
        };
        if is_empty {
            match store.put(&marker, Bytes::new()).await {
                // The user may write only to the topic's directory.
                Err(StoreError::Rejected { .. }) => {}
                stored => stored?,
            }
        }
        let is_marked = match find(store, &marker).await {
            Err(StoreError::Rejected { .. }) => false,
            found => found?.is_some(),
        };
        self.0.insert(record.topic.clone(), is_marked);
        Ok(is_marked)
    }
}

/// Returns the type and the name that a date or timestamp gets, or `None` if it is unchanged.
fn time_type(schema: &Schema, format: &Format) -> Option<(SchemaType, &'static str)> {
    Some(match (schema.kind, schema.name.as_deref().filter(|_| format.is_parquet())?) {
        (SchemaType::Int32, DATE) => (SchemaType::Int32, DAYS),
        (SchemaType::Int64, MILLI_TIMESTAMP) => (SchemaType::Int64, LOCAL_MS),
        (SchemaType::Int64, MICRO_TIMESTAMP) => (SchemaType::Int64, LOCAL_US),
        (SchemaType::String, ZONED_TIMESTAMP) => (SchemaType::Int64, INSTANT_US),
        _ => return None,
    })
}

fn needs_conversion(schema: &Schema, format: &Format) -> bool {
    let mut nested = schema.fields.iter().map(|field| &field.schema).chain(&schema.element);
    long_decimal::is_variable(schema)
        || time_type(schema, format).is_some()
        || nested.any(|inner| needs_conversion(inner, format))
}

fn native_schema(schema: &Arc<Schema>, format: &Format) -> Arc<Schema> {
    if !needs_conversion(schema, format) {
        return Arc::clone(schema);
    }
    let mut native = if long_decimal::is_variable(schema) {
        // A decimal column has one scale, so the digits are a string. JSON embeds them as a number.
        let embedded = format.is_json().then(|| (UNDECLARED.to_owned(), "true".to_owned()));
        Schema { parameters: Vec::from_iter(embedded), ..Schema::new(SchemaType::String) }
    } else if let Some((kind, name)) = time_type(schema, format) {
        Schema::new(kind).named(name)
    } else {
        Schema::clone(schema)
    };
    native.optional = schema.optional;
    native.default = schema.default.as_ref().map(|value| native_value(value, schema, format));
    for inner in native.fields.iter_mut().map(|field| &mut field.schema).chain(&mut native.element)
    {
        *inner = native_schema(inner, format);
    }
    Arc::new(native)
}

fn native_value(value: &Value, schema: &Schema, format: &Format) -> Value {
    if let Some((unscaled, scale)) = long_decimal::variable(value) {
        return Value::String(long_decimal::text(unscaled, scale));
    }
    match (value, &schema.element) {
        (Value::String(text), _) if time_type(schema, format).is_some() => {
            let us = epoch_ns(schema, value).and_then(|ns| ns.div_euclid(1000).try_into().ok());
            let infinity = || text.ends_with("infinity").then(|| timestamp_us(text)).flatten();
            // The encoder rejects any other string.
            us.or_else(infinity).map_or_else(|| value.clone(), Value::Int64)
        }
        (Value::Struct(row), _) => {
            let values = row.fields().map(|(field, one)| native_value(one, &field.schema, format));
            let schema = native_schema(&row.schema, format);
            Value::Struct(Struct { schema, values: values.collect() })
        }
        (Value::Array(items), Some(element)) => {
            Value::Array(items.iter().map(|item| native_value(item, element, format)).collect())
        }
        (Value::Map(entries), Some(element)) => {
            let entry =
                |(key, one): &(Value, Value)| (key.clone(), native_value(one, element, format));
            Value::Map(entries.iter().map(entry).collect())
        }
        _ => value.clone(),
    }
}
