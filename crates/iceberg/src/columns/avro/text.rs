//! Converts Avro values that have no column type, such as recursive records, to JSON. Bytes become
//! a string with one character per byte.

use ottla_file_formats::parquet::Value;
use ottla_registry::json::Json;
use ottla_registry::schema::avro::{Kind, TypeId};
use serde_json::Number;

use super::{DecodeError, Decoder};

impl Decoder<'_, '_> {
    pub(super) fn json(&mut self, id: TypeId) -> Result<Json, DecodeError> {
        self.reader.enter()?;
        let json = match self.schema.kind(id) {
            Kind::Primitive(primitive) => scalar(self.primitive(*primitive)?),
            Kind::Fixed(_, size) => characters(self.reader.fixed(*size)?),
            Kind::Enum(_, symbols) => Json::from(self.reader.symbol(&symbols.symbols)?),
            Kind::Array(item) => Json::Array(self.items(|decoder| decoder.json(*item))?),
            Kind::Map(item) => {
                let members = self.items(|decoder| Ok((decoder.text()?, decoder.json(*item)?)))?;
                Json::Object(members.into_iter().collect())
            }
            Kind::Union(branches) => {
                let branch = *self.reader.one_of(branches)?;
                self.json(branch)?
            }
            Kind::Record(_, record) => {
                let members = record.fields.iter().map(|field| {
                    Ok((self.reader.copy(&field.name)?.to_owned(), self.json(field.schema)?))
                });
                Json::Object(members.collect::<Result<_, DecodeError>>()?)
            }
        };
        self.reader.leave();
        Ok(json)
    }
}

fn scalar(value: Value) -> Json {
    let float = |number: f64| {
        Number::from_f64(number).map_or_else(|| Json::Text(number.to_string()), Json::Number)
    };
    match value {
        Value::Boolean(flag) => Json::Bool(flag),
        Value::Int(number) => Json::Number(number.into()),
        Value::Long(number) => Json::Number(number.into()),
        Value::Float(number) => float(number.into()),
        Value::Double(number) => float(number),
        Value::Bytes(bytes) => characters(&bytes),
        Value::String(text) => Json::Text(text),
        _ => Json::Null,
    }
}

fn characters(bytes: &[u8]) -> Json {
    Json::Text(bytes.iter().copied().map(char::from).collect())
}
