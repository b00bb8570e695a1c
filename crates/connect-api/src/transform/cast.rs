//! The Cast transform, which changes the type of fields or of the entire key or value.

use ottla_java::decimal::{Decimal as BigDecimal, Rounding};

use super::side::{
    NO_STRUCT, Side, copy_basics, entry, field_value, put, require_map, require_struct,
    struct_value,
};
use super::{REPLACE_NULL, Transform, replace_null};
use crate::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, Properties, invalid,
};
use crate::data::calendar::DAY_MS;
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Value, logical, long_number, text};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

/// The supported target types. Bytes are also supported, but only as input.
const TARGETS: [SchemaType; 8] = [
    SchemaType::Int8,
    SchemaType::Int16,
    SchemaType::Int32,
    SchemaType::Int64,
    SchemaType::Float32,
    SchemaType::Float64,
    SchemaType::Boolean,
    SchemaType::String,
];

const NO_TARGET: &str = "Must specify at least one field to cast.";

pub fn config() -> ConfigDef {
    ConfigDef::new([
        ConfigKey::new(
            "spec",
            ConfigType::List,
            "Fields and their target types, such as a:int32, or a single type to cast the \
             entire value.",
        )
        .importance(Importance::High)
        .check(|_, value| match value {
            ConfigValue::List(items) => spec(items).map(drop).map_err(|error| error.message),
            _ => Err(NO_TARGET.to_owned()),
        }),
        replace_null(),
    ])
}

/// A field and its target type. Without a field, the cast applies to the entire value.
type Target = (Option<String>, SchemaType);

fn spec(items: &[String]) -> Result<Vec<Target>, ConnectError> {
    let target = |item: &String| {
        if item.split(':').count() > 2 {
            let reason = format!("Invalid rename mapping: {item}");
            let items = format!("[{}]", items.join(", "));
            return Err(ConnectError::config(invalid("renames", &items, &reason)));
        }
        let (field, name) = match item.split_once(':') {
            Some((field, name)) => (Some(field.trim().to_owned()), name.trim()),
            None => (None, item.as_str()),
        };
        let kind = SchemaType::from_name(&name.to_uppercase()).ok_or_else(|| {
            ConnectError::config(format!(
                "Invalid value java.lang.IllegalArgumentException: No enum constant \
                 org.apache.kafka.connect.data.Schema.Type.{} for configuration Invalid type found in casting \
                 spec: {}",
                name.to_uppercase(),
                name
            ))
        })?;
        if !TARGETS.contains(&kind) {
            let message = format!(
                "Cast transformation does not support casting to {}; supported types are [INT8, INT16, INT32, \
                 INT64, FLOAT32, FLOAT64, BOOLEAN, STRING]",
                kind.name()
            );
            return Err(ConnectError::config(message));
        }
        Ok((field, kind))
    };
    if items.is_empty() {
        return Err(ConnectError::config(NO_TARGET));
    }
    let targets: Vec<Target> = items.iter().map(target).collect::<Result<_, _>>()?;
    if targets.iter().any(|(field, _)| field.is_none()) && targets.len() > 1 {
        return Err(ConnectError::config(
            "Cast transformations that specify a type to cast the entire value to may only specify a single cast in their spec",
        ));
    }
    Ok(targets)
}

struct Cast {
    side: Side,
    targets: Vec<Target>,
    replace_null: bool,
}

pub fn create(side: Side, properties: &Properties) -> Result<Box<dyn Transform>, ConnectError> {
    let settings = config().parse(properties)?;
    let targets = spec(settings.list("spec"))?;
    Ok(Box::new(Cast { side, targets, replace_null: settings.flag(REPLACE_NULL) }))
}

const CASTING: &str = "cast types";

impl Transform for Cast {
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let SchemaAndValue { schema, value } = self.side.of(&record);
        if value.is_null() {
            return Ok(Some(record));
        }
        let cast = match (schema, self.targets.as_slice()) {
            (None, [(None, kind)]) => {
                SchemaAndValue { schema: None, value: to_type(None, value, *kind)? }
            }
            (Some(schema), [(None, kind)]) => {
                let value = to_type(Some(schema), value, *kind)?;
                SchemaAndValue::new(cast_schema(schema, copy_basics(schema, *kind)), value)
            }
            (None, targets) => {
                let mut entries = require_map(value, CASTING)?.clone();
                for (field, kind) in targets {
                    let name = field.as_deref().unwrap_or_default();
                    let value = to_type(None, &entry(&entries, name), *kind)?;
                    put(&mut entries, name, value);
                }
                SchemaAndValue { schema: None, value: Value::Map(entries) }
            }
            (Some(schema), _) => self.fields(schema, value)?,
        };
        Ok(Some(self.side.replace(record, cast)))
    }
}

impl Cast {
    fn fields(&self, schema: &Schema, value: &Value) -> Result<SchemaAndValue, ConnectError> {
        if schema.kind != SchemaType::Struct {
            return Err(ConnectError::data(NO_STRUCT));
        }
        let old = require_struct(value, CASTING)?;
        let mut fields = Vec::new();
        let mut values = Vec::new();
        for (field, value) in old.fields() {
            let value = field_value(&field.schema, value, self.replace_null);
            let target = self.targets.iter().find(|(name, _)| name.as_deref() == Some(&field.name));
            match target {
                Some((_, kind)) => {
                    let schema = cast_schema(&field.schema, Schema::new(*kind));
                    fields.push(Field::new(&field.name, schema));
                    values.push(to_type(Some(&field.schema), &value, *kind)?);
                }
                None => {
                    fields.push(field.clone());
                    values.push(value);
                }
            }
        }
        let optional = schema.optional;
        struct_value(Schema { fields, optional, ..copy_basics(schema, SchemaType::Struct) }, values)
    }
}

/// Returns `to` with the default value and optionality of `from`. A default that cannot be cast is
/// omitted, so that only the records which have that value fail.
fn cast_schema(from: &Schema, to: Schema) -> Schema {
    let default = from.default.as_ref().and_then(|value| to_type(Some(from), value, to.kind).ok());
    Schema { optional: from.optional, default, ..to }
}

fn to_type(schema: Option<&Schema>, value: &Value, to: SchemaType) -> Result<Value, ConnectError> {
    if value.is_null() {
        return Ok(Value::Null);
    }
    if let Some(digits) = long_number::text(value) {
        let digits = match to {
            // Zero is never a long number.
            SchemaType::Boolean => return Ok(Value::Boolean(true)),
            SchemaType::String | SchemaType::Float32 | SchemaType::Float64 => digits.to_owned(),
            _ => BigDecimal::parse(digits).map_or_else(
                || digits.to_owned(),
                |number| number.with_scale(0, Rounding::Down).plain(),
            ),
        };
        return to_type(None, &Value::String(digits), to);
    }
    // Schemaless JSON has a decimal for a number that no other type can hold.
    let own =
        if matches!(value, Value::Decimal(_)) { Some(SchemaType::Bytes) } else { value.kind() };
    let from = schema.map(|schema| schema.kind).or(own).ok_or_else(|| {
        let class = value.java_class();
        ConnectError::data(format!(
            "Cast transformation was passed a value of type {class} which is not supported by Connect's data API"
        ))
    })?;
    if !TARGETS.contains(&from) && from != SchemaType::Bytes {
        let name = from.name();
        return Err(ConnectError::data(format!(
            "Cast transformation does not support casting from {name}; supported types are {}",
            "[INT8, INT16, INT32, INT64, FLOAT32, FLOAT64, BOOLEAN, STRING, BYTES]"
        )));
    }
    if to == SchemaType::String {
        return Ok(Value::String(match value {
            Value::Date(ms) => text::date_text(*ms),
            Value::Bytes(_) => text::to_text(value),
            other => other.to_string(),
        }));
    }
    let plain = match (value, schema) {
        (Value::Date(ms), Some(schema)) if schema.is(logical::DATE) => {
            Value::Int32((ms / DAY_MS) as i32)
        }
        (Value::Date(ms), Some(schema)) if schema.is(logical::TIME) => Value::Int32(*ms as i32),
        (Value::Date(ms), _) => Value::Int64(*ms),
        (other, _) => other.clone(),
    };
    if matches!(plain, Value::Bytes(_)) {
        let class = plain.java_class();
        return Err(ConnectError::data(format!("Unexpected type in Cast transformation: {class}")));
    }
    number(&plain, to).ok_or_else(|| {
        ConnectError::data(format!("Value was out of range for requested data type {}", to.name()))
            .with_sensitive_message(format!(
                "Value ({plain}) was out of range for requested data type"
            ))
    })
}

/// Casts to a number or boolean. Returns `None` if the value cannot be converted, which unlike in
/// Kafka includes an overflow. A cast to an integer discards the fraction.
fn number(value: &Value, to: SchemaType) -> Option<Value> {
    let (whole, double) = match value {
        Value::String(text) if to == SchemaType::Boolean => return boolean(text),
        Value::String(text) if to == SchemaType::Float32 => {
            return float(text.trim().parse().ok()?, parse_double(text)?);
        }
        Value::String(text) => (text.parse().ok(), parse_double(text)?),
        Value::Int8(number) => (Some(i64::from(*number)), f64::from(*number)),
        Value::Int16(number) => (Some(i64::from(*number)), f64::from(*number)),
        Value::Int32(number) => (Some(i64::from(*number)), f64::from(*number)),
        Value::Int64(number) => (Some(*number), *number as f64),
        Value::Boolean(flag) => (Some(i64::from(*flag)), f64::from(u8::from(*flag))),
        Value::Decimal(decimal) => (decimal.to_i64(), decimal.to_f64()),
        Value::Float32(number) => (integer_part(f64::from(*number)), f64::from(*number)),
        Value::Float64(number) => (integer_part(*number), *number),
        _ => return None,
    };
    match to {
        SchemaType::Int8 => whole?.try_into().ok().map(Value::Int8),
        SchemaType::Int16 => whole?.try_into().ok().map(Value::Int16),
        SchemaType::Int32 => whole?.try_into().ok().map(Value::Int32),
        SchemaType::Int64 => whole.map(Value::Int64),
        SchemaType::Float32 => float(double as f32, double),
        SchemaType::Float64 => Some(Value::Float64(double)),
        _ => (!double.is_nan()).then_some(Value::Boolean(double != 0.0)),
    }
}

fn integer_part(number: f64) -> Option<i64> {
    (i64::MIN as f64..i64::MAX as f64).contains(&number).then_some(number as i64)
}

/// Parses a double, which may be infinite only if the text says so.
fn parse_double(text: &str) -> Option<f64> {
    let has_digits = text.bytes().any(|byte| byte.is_ascii_digit());
    text.trim().parse().ok().filter(|number: &f64| number.is_finite() || !has_digits)
}

/// Returns `narrow`, unless it is an overflow of `double`.
fn float(narrow: f32, double: f64) -> Option<Value> {
    (narrow.is_finite() == double.is_finite()).then_some(Value::Float32(narrow))
}

fn boolean(text: &str) -> Option<Value> {
    match text.trim().to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Some(Value::Boolean(true)),
        "false" | "f" | "no" | "n" | "off" | "0" => Some(Value::Boolean(false)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cast_fails_instead_of_producing_another_value() {
        let text = |text: &str| Value::String(text.to_owned());
        for (value, to, expected) in [
            (Value::Int64(3_000_000_000), SchemaType::Int32, None),
            (Value::Float64(19.99), SchemaType::Int8, Some(Value::Int8(19))),
            (Value::Float64(i64::MAX as f64), SchemaType::Int64, None),
            (Value::Float64(f64::NAN), SchemaType::Int64, None),
            (Value::Float64(1e39), SchemaType::Float32, None),
            (Value::Float64(0.5), SchemaType::Boolean, Some(Value::Boolean(true))),
            (
                Value::Decimal("0.50".parse().unwrap()),
                SchemaType::Float64,
                Some(Value::Float64(0.5)),
            ),
            (text("1e999"), SchemaType::Float64, None),
            (text("Yes"), SchemaType::Boolean, Some(Value::Boolean(true))),
            (text("0"), SchemaType::Boolean, Some(Value::Boolean(false))),
            (text("xyzzy"), SchemaType::Boolean, None),
        ] {
            let cast = to_type(None, &value, to);
            assert_eq!(cast.clone().ok(), expected, "{value}");
            assert!(!cast.is_err_and(|error| error.trace().contains(&value.to_string())));
        }
    }
}
