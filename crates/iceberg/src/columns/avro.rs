//! Decodes Avro data to column values.
//!
//! # Layout
//! - `text`: JSON encoding of values that have no column type

mod text;

use std::collections::BTreeMap;

use ottla_file_formats::parquet::Value;
use ottla_registry::model::Model;
use ottla_registry::schema::avro::binary::{InvalidData, Reader};
use ottla_registry::schema::avro::{AvroSchema, Primitive};

use super::legacy::LegacyColumns;
pub use super::plan::DecodeStep;
use super::plan::temporal_value;
use crate::metadata::Type;

/// Returns the column type and the decoding plan for a schema. Fails if the schema has too many
/// fields.
pub fn plan(schema: &AvroSchema) -> Result<(Type, DecodeStep), String> {
    super::plan::plan(&Model::from_avro(schema), LegacyColumns::default())
}

/// Decodes one value from the start of `bytes`, and returns it with the remaining bytes.
pub fn read<'a>(
    schema: &AvroSchema,
    step: &DecodeStep,
    bytes: &'a [u8],
) -> Result<(Value, &'a [u8]), String> {
    let mut decoder = Decoder { schema, reader: Reader::new(bytes) };
    let value = decoder.value(step).map_err(|DecodeError(reason)| reason)?;
    Ok((value, decoder.reader.rest()))
}

struct DecodeError(String);

impl<E: ToString> From<E> for DecodeError {
    fn from(reason: E) -> Self {
        Self(reason.to_string())
    }
}

struct Decoder<'a, 's> {
    schema: &'s AvroSchema,
    reader: Reader<'a>,
}

impl Decoder<'_, '_> {
    fn value(&mut self, step: &DecodeStep) -> Result<Value, DecodeError> {
        // An optional value counts once, as its branch.
        self.reader.budget().spend_values(usize::from(!matches!(step, DecodeStep::Optional(_))))?;
        Ok(match step {
            DecodeStep::Null => Value::Null,
            DecodeStep::Boolean => self.primitive(Primitive::Boolean)?,
            DecodeStep::Int => self.primitive(Primitive::Int)?,
            DecodeStep::Long => self.primitive(Primitive::Long)?,
            DecodeStep::Float => self.primitive(Primitive::Float)?,
            DecodeStep::Double => self.primitive(Primitive::Double)?,
            DecodeStep::String | DecodeStep::Digits => self.primitive(Primitive::String)?,
            DecodeStep::Bytes => self.primitive(Primitive::Bytes)?,
            DecodeStep::Date | DecodeStep::Time(_) | DecodeStep::Timestamp(_) => {
                temporal_value(step, self.reader.number()?)?
            }
            DecodeStep::Decimal { size, precision } => {
                let bytes = match size {
                    Some(size) => self.reader.fixed(*size)?,
                    None => self.reader.sized()?,
                };
                let too_long = || format!("a decimal has more than {precision} digits");
                Value::Decimal(unscaled(bytes, *precision).ok_or_else(too_long)?)
            }
            DecodeStep::Fixed(size) => Value::Bytes(self.reader.fixed(*size)?.to_vec()),
            DecodeStep::Enum(symbols) => Value::String(self.reader.symbol(symbols)?.to_owned()),
            DecodeStep::Record { fields, .. } => {
                let mut values = Vec::with_capacity(fields.len());
                for step in fields.values() {
                    values.push(self.value(step)?);
                }
                Value::Struct(values)
            }
            DecodeStep::Wrapped(step) => Value::Struct(vec![self.value(step)?]),
            DecodeStep::Conditional(step) | DecodeStep::Convertible(_, step) => self.value(step)?,
            DecodeStep::Array(step) => Value::List(self.items(|decoder| decoder.value(step))?),
            DecodeStep::Map(step) => {
                let entries = self.items(|decoder| Ok((decoder.text()?, decoder.value(step)?)))?;
                // A duplicate key would make every query of the column fail.
                let unique = BTreeMap::from_iter(entries).into_iter();
                Value::Map(unique.map(|(key, value)| (Value::String(key), value)).collect())
            }
            DecodeStep::Optional(branches) => {
                let step = self.reader.one_of(branches)?;
                self.value(step)?
            }
            DecodeStep::Union { width, branches } => {
                let Some((index, step)) = self.reader.one_of(branches)? else {
                    return Ok(Value::Null);
                };
                self.reader.budget().spend_values(*width)?;
                let mut fields = vec![Value::Null; *width];
                fields[*index] = self.value(step)?;
                Value::Struct(fields)
            }
            DecodeStep::Json(id) => Value::String(self.json(*id)?.to_string()),
        })
    }

    fn primitive(&mut self, primitive: Primitive) -> Result<Value, DecodeError> {
        Ok(match primitive {
            Primitive::Null => Value::Null,
            Primitive::Boolean => match self.reader.array()? {
                [byte @ (0 | 1)] => Value::Boolean(byte == 1),
                _ => return Err(InvalidData::Part("boolean").into()),
            },
            Primitive::Int => {
                Value::Int(self.reader.number()?.try_into().or(Err(InvalidData::Part("int")))?)
            }
            Primitive::Long => Value::Long(self.reader.number()?),
            Primitive::Float => Value::Float(f32::from_le_bytes(self.reader.array()?)),
            Primitive::Double => Value::Double(f64::from_le_bytes(self.reader.array()?)),
            Primitive::Bytes => Value::Bytes(self.reader.sized()?.to_vec()),
            Primitive::String => Value::String(self.text()?),
        })
    }

    fn text(&mut self) -> Result<String, InvalidData> {
        let text = std::str::from_utf8(self.reader.sized()?);
        text.map(str::to_owned).or(Err(InvalidData::Part("string")))
    }

    /// Reads the items of an array or a map.
    fn items<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, DecodeError> {
        let mut items = Vec::new();
        while let Some(count) = self.reader.block()? {
            for _ in 0..count {
                items.push(item(self)?);
            }
        }
        Ok(items)
    }
}

/// Decodes a big-endian two's complement integer. Returns `None` if it has more than `precision`
/// digits.
fn unscaled(bytes: &[u8], precision: u8) -> Option<i128> {
    let sign = -i128::from(bytes.first().is_some_and(|first| *first >= 0x80));
    let add = |sum: i128, byte: &u8| sum.checked_mul(256)?.checked_add((*byte).into());
    let number = bytes.iter().try_fold(sign, add)?;
    (number.unsigned_abs() < 10_u128.pow(precision.into())).then_some(number)
}
