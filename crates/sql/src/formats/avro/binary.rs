//! Avro's binary encoding.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use num_bigint::BigInt;
use ottla_java::decimal::{Decimal, Rounding};
use ottla_registry::framing::write_number;
use ottla_registry::json::Json as SchemaJson;
use ottla_registry::model::{LogicalType, Meaning, TimeUnit};
use ottla_registry::schema::avro::binary::{
    InvalidData, Reader, begin_block, write_count, write_sized,
};
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, TypeId};

use super::super::registered::{decimal, member};
use super::unions::{self, Resolution};
use crate::datum::Datum;

fn meaning(schema: &AvroSchema, id: TypeId) -> Option<Meaning> {
    LogicalType::from_avro(schema.attributes(id)).map(|logical| logical.meaning)
}

/// Returns the scale if the type is a decimal.
fn decimal_scale(schema: &AvroSchema, id: TypeId) -> Option<i32> {
    match meaning(schema, id)? {
        Meaning::Decimal { scale, .. } => scale,
        _ => None,
    }
}

/// Converts a number or a numeric string to an integer.
fn to_integer(value: &Datum) -> Option<i64> {
    match value {
        Datum::String(text) => Decimal::parse(text.trim()).map(|number| number.to_bigint()),
        Datum::Decimal(number) => Some(number.to_bigint()),
        other => other.as_i64(),
    }
}

/// Serializes a value and appends it to `out`.
pub(super) fn encode(
    schema: &AvroSchema,
    id: TypeId,
    value: &Datum,
    out: &mut Vec<u8>,
) -> std::result::Result<(), String> {
    let invalid = || format!("Invalid value for type {}: {value}", schema.kind(id).word());
    match (schema.kind(id), value) {
        (Kind::Union(branches), _) => {
            if let Some((index, value)) = unions::selected_branch(schema, branches, value) {
                write_count(index, out);
                return encode(schema, branches[index], value, out);
            }
            for (number, branch) in branches.iter().enumerate() {
                let start = out.len();
                write_count(number, out);
                if encode(schema, *branch, value, out).is_ok() {
                    return Ok(());
                }
                out.truncate(start);
            }
            return Err(invalid());
        }
        (Kind::Primitive(Primitive::Null), Datum::Null) => {}
        (_, Datum::Null) => return Err(invalid()),
        (Kind::Primitive(Primitive::Boolean), Datum::Boolean(value)) => out.push(u8::from(*value)),
        (Kind::Primitive(Primitive::Int | Primitive::Long), _) => {
            write_number(to_integer(value).ok_or_else(invalid)?, out)
        }
        (Kind::Primitive(primitive @ (Primitive::Float | Primitive::Double)), _) => {
            let number = match value {
                Datum::String(text) => text.parse().ok(),
                other => other.as_f64(),
            };
            let number: f64 = number.ok_or_else(invalid)?;
            match primitive {
                #[expect(clippy::cast_possible_truncation, reason = "the schema requires a float")]
                Primitive::Float => out.extend((number as f32).to_le_bytes()),
                _ => out.extend(number.to_le_bytes()),
            }
        }
        (Kind::Primitive(Primitive::Bytes), _) if decimal_scale(schema, id).is_some() => {
            let number = match value {
                Datum::String(text) => Decimal::parse(text.trim()),
                other => other.as_decimal(),
            };
            let scale = decimal_scale(schema, id).unwrap_or(0);
            let fitted = number.ok_or_else(invalid)?.with_scale(scale, Rounding::HalfUp);
            write_sized(&fitted.unscaled.to_signed_bytes_be(), out);
        }
        (Kind::Primitive(Primitive::Bytes), Datum::Bytes(bytes)) => write_sized(bytes, out),
        (Kind::Primitive(Primitive::Bytes), Datum::String(text)) => {
            write_sized(&STANDARD.decode(&**text).map_err(|_| invalid())?, out);
        }
        (
            Kind::Primitive(Primitive::String),
            Datum::Array(_) | Datum::Map(_) | Datum::Struct(_),
        ) => return Err(invalid()),
        (Kind::Primitive(Primitive::String), _) => write_sized(value.to_string().as_bytes(), out),
        (Kind::Enum(_, symbols), Datum::String(text)) => {
            let index = symbols.symbols.iter().position(|symbol| **symbol == **text);
            write_count(index.ok_or_else(invalid)?, out);
        }
        (Kind::Array(element), Datum::Array(elements)) => {
            begin_block(elements.len(), out);
            elements.iter().try_for_each(|value| encode(schema, *element, value, out))?;
            out.push(0);
        }
        (Kind::Array(entry), Datum::Map(_) | Datum::Struct(_)) if schema.is_map_entry(*entry) => {
            let entries = map_entries(value);
            begin_block(entries.len(), out);
            for (key, value) in entries {
                let fields = [(Arc::from("key"), key), (Arc::from("value"), value)];
                encode(schema, *entry, &Datum::Struct(fields.into()), out)?;
            }
            out.push(0);
        }
        (Kind::Map(value_id), Datum::Map(_) | Datum::Struct(_)) => {
            let entries = map_entries(value);
            begin_block(entries.len(), out);
            for (key, value) in entries {
                write_sized(key.to_string().as_bytes(), out);
                encode(schema, *value_id, &value, out)?;
            }
            out.push(0);
        }
        (Kind::Record(_, record), Datum::Struct(fields)) => {
            for field in &record.fields {
                let default = || field.default.as_ref().map(default_value);
                let value =
                    member(fields, &field.name).cloned().or_else(default).unwrap_or_default();
                let start = out.len();
                let written = encode(schema, field.schema, &value, out).or_else(|error| {
                    // Write the default value if the field does not allow null.
                    out.truncate(start);
                    let default = default().filter(|_| value.is_null()).ok_or(error)?;
                    encode(schema, field.schema, &default, out)
                });
                written.map_err(|error| format!("{error} in field {}", field.name))?;
            }
        }
        _ => return Err(invalid()),
    }
    Ok(())
}

fn map_entries(value: &Datum) -> Vec<(Datum, Datum)> {
    match value {
        Datum::Map(entries) => {
            entries.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
        }
        Datum::Struct(fields) => {
            fields.iter().map(|(key, value)| (Datum::string(key), value.clone())).collect()
        }
        _ => Vec::new(),
    }
}

fn default_value(default: &SchemaJson) -> Datum {
    match default {
        SchemaJson::Null => Datum::Null,
        SchemaJson::Bool(value) => Datum::Boolean(*value),
        SchemaJson::Number(number) => {
            Decimal::parse(&number.to_string()).map_or(Datum::Null, Datum::Decimal)
        }
        SchemaJson::Text(text) => Datum::string(text),
        SchemaJson::Array(elements) => Datum::array(elements.iter().map(default_value)),
        SchemaJson::Object(members) => {
            let fields =
                members.iter().map(|(name, value)| (Arc::from(&name[..]), default_value(value)));
            Datum::Struct(fields.collect())
        }
    }
}

/// Reads a value. The resolution determines which of its parts become structs with a field per
/// branch.
pub(super) fn decode(
    schema: &AvroSchema,
    resolution: Option<&Resolution>,
    data: &[u8],
) -> Result<Datum, String> {
    let mut decoder = Decoder { schema, reader: Reader::new(data) };
    decoder.value(schema.root(), resolution).map_err(|error| error.to_string())
}

struct Decoder<'a> {
    schema: &'a AvroSchema,
    reader: Reader<'a>,
}

impl Decoder<'_> {
    fn value(&mut self, id: TypeId, resolution: Option<&Resolution>) -> Result<Datum, InvalidData> {
        match self.schema.kind(id) {
            Kind::Union(_) => self.reader.enter_union()?,
            _ => self.reader.enter()?,
        }
        let value = self.content(id, resolution);
        self.reader.leave();
        let Some(field) = resolution.and_then(|resolution| resolution.field.as_deref()) else {
            return value;
        };
        let value = value?;
        if value.is_null() {
            return Ok(value);
        }
        let name = Arc::<str>::from(self.reader.copy(field)?);
        Ok(Datum::Struct(Arc::new([(name, value)])))
    }

    fn content(
        &mut self,
        id: TypeId,
        resolution: Option<&Resolution>,
    ) -> Result<Datum, InvalidData> {
        let schema = self.schema;
        let part = |index: usize| resolution.and_then(|resolution| resolution.part(index));
        Ok(match schema.kind(id) {
            Kind::Primitive(primitive) => {
                let promoted = resolution.and_then(|resolution| resolution.decode_as);
                self.primitive(id, promoted.unwrap_or(*primitive))?
            }
            Kind::Fixed(_, size) => bytes(schema, id, self.reader.fixed(*size)?),
            Kind::Enum(_, symbols) => Datum::string(self.reader.symbol(&symbols.symbols)?),
            Kind::Union(branches) => {
                let index = usize::try_from(self.reader.number()?).ok();
                let index = index
                    .filter(|index| *index < branches.len())
                    .ok_or(InvalidData::Part("index"))?;
                self.value(branches[index], part(index))?
            }
            Kind::Array(element) => {
                let elements = self.items(|decoder| decoder.value(*element, part(0)))?;
                if !schema.is_map_entry(*element) {
                    return Ok(Datum::array(elements));
                }
                Datum::map(elements.into_iter().filter_map(|entry| match entry {
                    Datum::Struct(fields) => {
                        Some((member(&fields, "key")?.clone(), member(&fields, "value")?.clone()))
                    }
                    _ => None,
                }))
            }
            Kind::Map(value) => Datum::map(
                self.items(|decoder| Ok((decoder.text()?, decoder.value(*value, part(0))?)))?,
            ),
            Kind::Record(_, record) => {
                let mut fields = Vec::with_capacity(record.fields.len());
                for (index, field) in record.fields.iter().enumerate() {
                    let name = Arc::from(self.reader.copy(&field.name)?);
                    fields.push((name, self.value(field.schema, part(index))?));
                }
                Datum::Struct(fields.into())
            }
        })
    }

    fn primitive(&mut self, id: TypeId, primitive: Primitive) -> Result<Datum, InvalidData> {
        let reader = &mut self.reader;
        Ok(match primitive {
            Primitive::Null => Datum::Null,
            Primitive::Boolean => Datum::Boolean(reader.array()? == [1]),
            Primitive::Int => {
                let number =
                    i32::try_from(reader.number()?).map_err(|_| InvalidData::Part("int"))?;
                match meaning(self.schema, id) {
                    Some(Meaning::Date) => Datum::Date(number),
                    Some(Meaning::Time(TimeUnit::Milliseconds)) => Datum::Time(number),
                    _ => Datum::Integer(number),
                }
            }
            Primitive::Long => match meaning(self.schema, id) {
                Some(Meaning::Timestamp(TimeUnit::Milliseconds)) => {
                    Datum::Timestamp(reader.number()?)
                }
                _ => Datum::Bigint(reader.number()?),
            },
            Primitive::Float => Datum::Double(f64::from(f32::from_le_bytes(reader.array()?))),
            Primitive::Double => Datum::Double(f64::from_le_bytes(reader.array()?)),
            Primitive::Bytes => bytes(self.schema, id, reader.sized()?),
            Primitive::String => self.text()?,
        })
    }

    fn text(&mut self) -> Result<Datum, InvalidData> {
        Ok(Datum::string(String::from_utf8_lossy(self.reader.sized()?)))
    }

    /// Reads the items of an array or a map.
    fn items<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, InvalidData>,
    ) -> Result<Vec<T>, InvalidData> {
        let mut items = Vec::new();
        while let Some(count) = self.reader.block()? {
            for _ in 0..count {
                items.push(item(self)?);
            }
        }
        Ok(items)
    }
}

fn bytes(schema: &AvroSchema, id: TypeId, content: &[u8]) -> Datum {
    match decimal_scale(schema, id) {
        Some(scale) => decimal(BigInt::from_signed_bytes_be(content), scale),
        None => Datum::Bytes(Bytes::copy_from_slice(content)),
    }
}
