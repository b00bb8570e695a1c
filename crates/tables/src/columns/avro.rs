//! Avro's types as columns, and its data as their values.
//!
//! # Layout
//! - `plan`: a schema as a type and the steps that read it; `text`: values that have no column, as JSON

mod plan;
mod text;

use std::collections::BTreeMap;

use ottla_data_files::parquet::Value;
use ottla_registry::schema::avro::binary::{InvalidData, Reader};
use ottla_registry::schema::avro::{AvroSchema, Primitive, TypeId};

pub use self::plan::plan;
use super::bounds::Budget;
use super::moment::Moment;

/// The way to read a value of one type.
#[derive(Debug)]
pub enum Step {
    Primitive(Primitive),
    Moment(Moment),
    /// In bytes of this size, or else of any.
    Decimal {
        size: Option<u64>,
        precision: u8,
    },
    Fixed(u64),
    Enum(Vec<String>),
    Record(Vec<Step>),
    Array(Box<Step>),
    Map(Box<Step>),
    /// A union with at most one type beside null.
    Optional(Vec<Step>),
    /// The field of each branch but null, in a struct of `width`.
    Union {
        width: usize,
        branches: Vec<Option<(usize, Step)>>,
    },
    Json(TypeId),
}

/// Reads one value off the beginning of `bytes`, and gives the rest.
pub fn read<'a>(
    schema: &AvroSchema,
    step: &Step,
    bytes: &'a [u8],
) -> Result<(Value, &'a [u8]), String> {
    let mut decoder = Decoder { schema, reader: Reader::new(bytes), budget: Budget::of_row() };
    let value = decoder.value(step).map_err(|Invalid(reason)| reason)?;
    Ok((value, decoder.reader.rest()))
}

struct Invalid(String);

impl<E: ToString> From<E> for Invalid {
    fn from(reason: E) -> Self {
        Self(reason.to_string())
    }
}

struct Decoder<'a, 's> {
    schema: &'s AvroSchema,
    reader: Reader<'a>,
    budget: Budget,
}

impl Decoder<'_, '_> {
    fn value(&mut self, step: &Step) -> Result<Value, Invalid> {
        self.budget.spend(1)?;
        Ok(match step {
            Step::Primitive(primitive) => self.primitive(*primitive)?,
            Step::Moment(moment) => moment.value(self.reader.number()?)?,
            Step::Decimal { size, precision } => {
                let bytes = match size {
                    Some(size) => self.reader.fixed(*size)?,
                    None => self.reader.sized()?,
                };
                let too_long = || format!("a decimal has more than {precision} digits");
                Value::Decimal(unscaled(bytes, *precision).ok_or_else(too_long)?)
            }
            Step::Fixed(size) => Value::Bytes(self.reader.fixed(*size)?.to_vec()),
            Step::Enum(symbols) => Value::String(self.reader.one_of(symbols)?.clone()),
            Step::Record(steps) => {
                Value::Struct(steps.iter().map(|step| self.value(step)).collect::<Result<_, _>>()?)
            }
            Step::Array(step) => Value::List(self.items(|decoder| decoder.value(step))?),
            Step::Map(step) => {
                let entries = self.items(|decoder| Ok((decoder.text()?, decoder.value(step)?)))?;
                // A key that comes twice would fail every query of the column.
                let unique = BTreeMap::from_iter(entries).into_iter();
                Value::Map(unique.map(|(key, value)| (Value::String(key), value)).collect())
            }
            Step::Optional(branches) => {
                let step = self.reader.one_of(branches)?;
                self.value(step)?
            }
            Step::Union { width, branches } => {
                let Some((place, step)) = self.reader.one_of(branches)? else {
                    return Ok(Value::Null);
                };
                self.budget.spend(*width)?;
                let mut fields = vec![Value::Null; *width];
                fields[*place] = self.value(step)?;
                Value::Struct(fields)
            }
            Step::Json(id) => Value::String(self.json(*id)?.to_string()),
        })
    }

    fn primitive(&mut self, primitive: Primitive) -> Result<Value, Invalid> {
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

    /// The items of an array or a map.
    fn items<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, Invalid>,
    ) -> Result<Vec<T>, Invalid> {
        let mut items = Vec::new();
        while let Some(count) = self.reader.block()? {
            for _ in 0..count {
                items.push(item(self)?);
            }
        }
        Ok(items)
    }
}

/// The number in big-endian bytes of two's complement, if it has no more than so many digits.
fn unscaled(bytes: &[u8], precision: u8) -> Option<i128> {
    let sign = -i128::from(bytes.first().is_some_and(|first| *first >= 0x80));
    let add = |sum: i128, byte: &u8| sum.checked_mul(256)?.checked_add((*byte).into());
    let number = bytes.iter().try_fold(sign, add)?;
    (number.unsigned_abs() < 10_u128.pow(precision.into())).then_some(number)
}
