//! Decodes Avro binary data to JSON.

use ottla_registry::json::{Json, Members};
use ottla_registry::schema::avro::binary::{InvalidData, Reader};
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, TypeId};
use serde_json::Number;

use super::{Form, branch};
use crate::error::Error;

/// Decodes a single value, which must consume all of `bytes`.
///
/// # Errors
/// Fails if the bytes are not valid for `schema`.
pub fn decode(schema: &AvroSchema, bytes: &[u8], form: Form) -> Result<Json, Error> {
    let mut decoder = Decoder { schema, reader: Reader::new(bytes), form };
    let value = decoder.value(schema.root()).map_err(|error| Error::data(error.to_string()))?;
    match decoder.reader.rest() {
        [] => Ok(value),
        rest => Err(Error::data(format!("{} bytes follow the Avro data", rest.len()))),
    }
}

struct Decoder<'a> {
    schema: &'a AvroSchema,
    reader: Reader<'a>,
    form: Form,
}

impl Decoder<'_> {
    fn value(&mut self, id: TypeId) -> Result<Json, InvalidData> {
        match self.schema.kind(id) {
            Kind::Union(_) => self.reader.enter_union()?,
            _ => self.reader.enter()?,
        }
        let value = self.value_of(id);
        self.reader.leave();
        value
    }

    fn value_of(&mut self, id: TypeId) -> Result<Json, InvalidData> {
        let schema = self.schema;
        Ok(match schema.kind(id) {
            Kind::Primitive(primitive) => self.primitive(*primitive)?,
            Kind::Array(items) => {
                let mut values = Vec::new();
                while let Some(count) = self.reader.block()? {
                    for _ in 0..count {
                        values.push(self.value(*items)?);
                    }
                }
                Json::Array(values)
            }
            Kind::Map(items) => {
                let mut members = Members::new();
                while let Some(count) = self.reader.block()? {
                    for _ in 0..count {
                        let name = self.text()?;
                        members.insert(name, self.value(*items)?);
                    }
                }
                Json::Object(members)
            }
            Kind::Union(branches) => {
                let id = *self.reader.one_of(branches)?;
                let value = self.value(id)?;
                match (self.form, schema.kind(id)) {
                    (Form::Plain, _) | (_, Kind::Primitive(Primitive::Null)) => value,
                    (Form::Tagged, kind) => {
                        let tag = branch::tag(kind);
                        self.reader.copy(&tag)?;
                        self.reader.budget().spend_values(1)?;
                        Json::Object([(tag, value)].into_iter().collect())
                    }
                }
            }
            Kind::Fixed(_, size) => {
                let bytes = self.reader.fixed(*size)?;
                self.bytes(bytes)
            }
            Kind::Enum(_, symbols) => Json::from(self.reader.symbol(&symbols.symbols)?),
            Kind::Record(_, record) => {
                let mut members = Members::with_capacity(record.fields.len());
                for field in &record.fields {
                    let name = self.reader.copy(&field.name)?.to_owned();
                    members.insert(name, self.value(field.schema)?);
                }
                Json::Object(members)
            }
        })
    }

    fn primitive(&mut self, primitive: Primitive) -> Result<Json, InvalidData> {
        Ok(match primitive {
            Primitive::Null => Json::Null,
            Primitive::Boolean => match self.reader.array()? {
                [0] => Json::Bool(false),
                [1] => Json::Bool(true),
                _ => return Err(InvalidData::Part("boolean")),
            },
            Primitive::Int => {
                let number =
                    i32::try_from(self.reader.number()?).map_err(|_| InvalidData::Part("int"))?;
                Json::Number(number.into())
            }
            Primitive::Long => Json::Number(self.reader.number()?.into()),
            Primitive::Float => {
                let number = f32::from_le_bytes(self.reader.array()?);
                // Use the shortest decimal form of the `f32`. Widening it to `f64` would add
                // spurious digits.
                float(number.to_string().parse().unwrap_or(f64::from(number)))
            }
            Primitive::Double => float(f64::from_le_bytes(self.reader.array()?)),
            Primitive::Bytes => {
                let bytes = self.reader.sized()?;
                self.bytes(bytes)
            }
            Primitive::String => Json::Text(self.text()?),
        })
    }

    fn bytes(&self, bytes: &[u8]) -> Json {
        match self.form {
            Form::Tagged => Json::Text(bytes.iter().copied().map(char::from).collect()),
            Form::Plain => {
                Json::Array(bytes.iter().map(|byte| Json::Number((*byte).into())).collect())
            }
        }
    }

    fn text(&mut self) -> Result<String, InvalidData> {
        let text = std::str::from_utf8(self.reader.sized()?);
        text.map(str::to_owned).map_err(|_| InvalidData::Part("string"))
    }
}

fn float(number: f64) -> Json {
    let text = if number.is_nan() {
        "NaN"
    } else if number > 0.0 {
        "Infinity"
    } else {
        "-Infinity"
    };
    Number::from_f64(number).map_or_else(|| Json::from(text), Json::Number)
}
