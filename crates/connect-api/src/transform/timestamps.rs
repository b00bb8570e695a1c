//! The TimestampConverter transform, which converts among strings, Unix times and the logical
//! types.

use super::side::{
    Side, copy_basics, entry, field_value, put, require_map, require_struct, struct_value,
};
use super::{REPLACE_NULL, Transform, replace_null};
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use crate::data::calendar::{self, DAY_MS};
use crate::data::instants::{MS_NS, epoch_ns};
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Value, logical};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

const TYPES: [&str; 5] = ["string", "unix", "Date", "Time", "Timestamp"];
const PRECISIONS: [&str; 4] = ["nanoseconds", "microseconds", "milliseconds", "seconds"];

pub fn config() -> ConfigDef {
    ConfigDef::new([
        ConfigKey::new(
            "field",
            ConfigType::String,
            "Field that contains the timestamp, or empty to convert the entire value.",
        )
        .or("")
        .importance(Importance::High),
        ConfigKey::new(
            "target.type",
            ConfigType::String,
            "Type to convert to: string, unix, Date, Time or Timestamp.",
        )
        .importance(Importance::High)
        .check(|name, value| checks::one_of(name, value, &TYPES)),
        ConfigKey::new(
            "format",
            ConfigType::String,
            "Java SimpleDateFormat pattern for string timestamps, in UTC.",
        )
        .or(""),
        ConfigKey::new("unix.precision", ConfigType::String, "Unit of Unix timestamps.")
            .or("milliseconds")
            .importance(Importance::Low)
            .check(|name, value| checks::one_of(name, value, &PRECISIONS)),
        replace_null(),
    ])
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TimestampType {
    Text,
    Unix,
    Date,
    Time,
    Timestamp,
}

struct TimestampConverter {
    side: Side,
    field: String,
    to: TimestampType,
    format: String,
    precision: String,
    replace_null: bool,
}

pub fn create(side: Side, properties: &Properties) -> Result<Box<dyn Transform>, ConnectError> {
    let settings = config().parse(properties)?;
    let to = match settings.string("target.type").as_str() {
        "string" => TimestampType::Text,
        "unix" => TimestampType::Unix,
        "Date" => TimestampType::Date,
        "Time" => TimestampType::Time,
        _ => TimestampType::Timestamp,
    };
    let format = settings.string("format");
    if to == TimestampType::Text && format.trim().is_empty() {
        return Err(ConnectError::config(
            "TimestampConverter requires format option to be specified when using string timestamps",
        ));
    }
    if let Err(error) = calendar::format(0, &format) {
        return Err(ConnectError::config(format!(
            "Invalid value java.lang.IllegalArgumentException: {error} for configuration TimestampConverter requires \
             a SimpleDateFormat-compatible pattern for string timestamps: {format}"
        )));
    }
    Ok(Box::new(TimestampConverter {
        side,
        field: settings.string("field"),
        to,
        format,
        precision: settings.string("unix.precision"),
        replace_null: settings.flag(REPLACE_NULL),
    }))
}

const CONVERTING: &str = "converting timestamp formats";

impl TimestampConverter {
    fn schema(&self, optional: bool) -> Schema {
        let schema = match self.to {
            TimestampType::Text => Schema::new(SchemaType::String),
            TimestampType::Unix => Schema::new(SchemaType::Int64),
            TimestampType::Date => Schema::logical(logical::DATE, 0),
            TimestampType::Time => Schema::logical(logical::TIME, 0),
            TimestampType::Timestamp => Schema::logical(logical::TIMESTAMP, 0),
        };
        Schema { optional, ..schema }
    }

    fn convert(&self, value: &Value, schema: Option<&Schema>) -> Result<Value, ConnectError> {
        // Debezium's types state their unit or format, so the settings apply only to the output.
        if let Some(ns) = schema.and_then(|schema| epoch_ns(schema, value)) {
            return self.write(ns);
        }
        let from = match (schema.map(timestamp_type).transpose()?, value) {
            (_, Value::Null) => return Ok(Value::Null),
            (Some(from), _) => from,
            (None, Value::Date(_)) => TimestampType::Timestamp,
            (None, Value::Int64(_)) => TimestampType::Unix,
            (None, Value::String(_)) => TimestampType::Text,
            (None, other) => {
                let class = other.java_class();
                return Err(ConnectError::data(format!(
                    "TimestampConverter does not support {class} objects as timestamps"
                )));
            }
        };
        self.write(i128::from(self.read(value, from)?) * MS_NS)
    }

    fn write(&self, ns: i128) -> Result<Value, ConnectError> {
        let narrow = |time: i128| i64::try_from(time).map_err(|_| overflow());
        let ms = narrow(ns.div_euclid(MS_NS))?;
        Ok(match self.to {
            TimestampType::Text => {
                Value::String(calendar::format(ms, &self.format).map_err(ConnectError::data)?)
            }
            TimestampType::Unix => Value::Int64(match self.precision.as_str() {
                "nanoseconds" => narrow(ns)?,
                "microseconds" => narrow(ns.div_euclid(1000))?,
                "seconds" => ms / 1000,
                _ => ms,
            }),
            TimestampType::Date => Value::Date(ms - ms.rem_euclid(DAY_MS)),
            TimestampType::Time => Value::Date(ms.rem_euclid(DAY_MS)),
            TimestampType::Timestamp => Value::Date(ms),
        })
    }

    fn read(&self, value: &Value, from: TimestampType) -> Result<i64, ConnectError> {
        match (from, value) {
            (TimestampType::Text, Value::String(text)) => {
                let parsed =
                    calendar::parse(text, &self.format).filter(|_| !self.format.is_empty());
                parsed.ok_or_else(|| {
                    let message = |value: &str| {
                        let pattern = &self.format;
                        format!(
                            "Could not parse timestamp: {value} does not match pattern ({pattern})"
                        )
                    };
                    ConnectError::data(message("value"))
                        .with_sensitive_message(message(&format!("value ({text})")))
                })
            }
            (TimestampType::Unix, Value::Int64(number)) => Ok(match self.precision.as_str() {
                "nanoseconds" => number / 1_000_000,
                "microseconds" => number / 1000,
                "seconds" => number.checked_mul(1000).ok_or_else(overflow)?,
                _ => *number,
            }),
            (
                TimestampType::Date | TimestampType::Time | TimestampType::Timestamp,
                Value::Date(ms),
            ) => Ok(*ms),
            (_, other) => Err(ConnectError::data(format!(
                "TimestampConverter does not support {} objects as timestamps",
                other.java_class()
            ))),
        }
    }
}

fn overflow() -> ConnectError {
    ConnectError::data("The timestamp is out of range for unix.precision")
}

fn timestamp_type(schema: &Schema) -> Result<TimestampType, ConnectError> {
    match (schema.name.as_deref(), schema.kind) {
        (Some(logical::TIMESTAMP), _) => Ok(TimestampType::Timestamp),
        (Some(logical::DATE), _) => Ok(TimestampType::Date),
        (Some(logical::TIME), _) => Ok(TimestampType::Time),
        (_, SchemaType::String) => Ok(TimestampType::Text),
        (_, SchemaType::Int64) => Ok(TimestampType::Unix),
        (_, kind) => Err(ConnectError::connect(format!(
            "Schema Schema{{{}}} does not correspond to a known timestamp type format",
            schema.name.as_deref().unwrap_or(kind.name())
        ))),
    }
}

impl Transform for TimestampConverter {
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let SchemaAndValue { schema, value } = self.side.of(&record);
        let converted = match schema {
            None if self.field.is_empty() || value.is_null() => {
                SchemaAndValue { schema: None, value: self.convert(value, None)? }
            }
            None => {
                let mut entries = require_map(value, CONVERTING)?.clone();
                let changed = self.convert(&entry(&entries, &self.field), None)?;
                put(&mut entries, &self.field, changed);
                SchemaAndValue { schema: None, value: Value::Map(entries) }
            }
            Some(schema) if self.field.is_empty() => {
                let value = self.convert(value, Some(schema))?;
                SchemaAndValue::new(self.schema(schema.optional), value)
            }
            Some(schema) => {
                let old = match value {
                    Value::Null => return Ok(Some(record)),
                    other => require_struct(other, CONVERTING)?,
                };
                let mut fields = Vec::new();
                let mut values = Vec::new();
                for (field, value) in old.fields() {
                    let value = field_value(&field.schema, value, self.replace_null);
                    if field.name == self.field {
                        values.push(self.convert(&value, Some(&field.schema))?);
                        fields.push(Field::new(&field.name, self.schema(field.schema.optional)));
                    } else {
                        values.push(value);
                        fields.push(field.clone());
                    }
                }
                let optional = schema.optional;
                struct_value(
                    Schema { fields, optional, ..copy_basics(schema, SchemaType::Struct) },
                    values,
                )?
            }
        };
        Ok(Some(self.side.replace(record, converted)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::instants::{MICRO_TIMESTAMP, ZONED_TIMESTAMP};

    #[test]
    fn debezium_timestamps_are_read_in_their_own_unit() {
        let us = 1_709_210_096_123_456;
        let text = |text: &str| Value::String(text.to_owned());
        let zoned = text("2024-02-29T12:34:56.123456Z");
        for (name, input) in [(MICRO_TIMESTAMP, Value::Int64(us)), (ZONED_TIMESTAMP, zoned)] {
            for (target, setting, expected) in [
                ("Timestamp", ("format", ""), Value::Date(us / 1000)),
                ("string", ("format", "yyyy-MM-dd HH:mm"), text("2024-02-29 12:34")),
                ("unix", ("unix.precision", "microseconds"), Value::Int64(us)),
                ("unix", ("unix.precision", "seconds"), Value::Int64(us / 1_000_000)),
            ] {
                let pairs = [("target.type", target), setting];
                let properties = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
                let transform = create(Side::Value, &properties.into()).unwrap();
                let schema = Schema::new(input.kind().unwrap()).named(name);
                let record = ConnectRecord::new("t", SchemaAndValue::new(schema, input.clone()));
                assert_eq!(transform.apply(record).unwrap().unwrap().value.value, expected);
            }
        }
    }
}
