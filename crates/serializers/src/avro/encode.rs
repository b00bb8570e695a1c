//! Encodes JSON as Avro binary data.

use ottla_registry::framing::write_number;
use ottla_registry::json::Json;
use ottla_registry::schema::avro::binary::{begin_block, write_count, write_sized};
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, Record, TypeId};

use super::{Form, TopLevelBytes, branch};
use crate::error::Error;

/// Appends the value to `out`, encoded as in Avro's specification. Missing record fields take their
/// default values. For a record's key or value, use [`encode_payload`].
///
/// # Errors
/// Fails if the value does not match the schema. The error includes the path of the mismatch.
pub fn encode(
    schema: &AvroSchema,
    value: &Json,
    form: Form,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    Encoder { schema, out, path: Vec::new() }.value(schema.root(), value, form)
}

/// Appends the part of a record's key or value that follows the schema ID.
///
/// # Errors
/// See [`encode`].
pub fn encode_payload(
    schema: &AvroSchema,
    value: &Json,
    form: Form,
    top_level_bytes: TopLevelBytes,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    let start = out.len();
    encode(schema, value, form, out)?;
    top_level_bytes.apply(schema, out, start);
    Ok(())
}

struct Encoder<'a> {
    schema: &'a AvroSchema,
    out: &'a mut Vec<u8>,
    /// Names and indexes from the root to the value.
    path: Vec<String>,
}

impl<'a> Encoder<'a> {
    fn value(&mut self, id: TypeId, value: &Json, form: Form) -> Result<(), Error> {
        let schema = self.schema;
        match (schema.kind(id), value) {
            (Kind::Primitive(primitive), value) => self.primitive(*primitive, value, form),
            (Kind::Array(items), Json::Array(values)) => {
                begin_block(values.len(), self.out);
                for (index, value) in values.iter().enumerate() {
                    self.nested(index.to_string(), *items, value, form)?;
                }
                self.out.push(0);
                Ok(())
            }
            (Kind::Map(items), Json::Object(members)) => {
                begin_block(members.len(), self.out);
                for (name, value) in members {
                    write_sized(name.as_bytes(), self.out);
                    self.nested(name.clone(), *items, value, form)?;
                }
                self.out.push(0);
                Ok(())
            }
            (Kind::Union(branches), value) => {
                let found = branch::find(schema, branches, value, form);
                let (index, value) = found.ok_or_else(|| self.mismatch(id, value))?;
                write_count(index, self.out);
                self.value(branches[index], value, form)
            }
            (Kind::Fixed(_, size), value) => {
                let bytes = bytes_of(value, form).filter(|bytes| bytes.len() as u64 == *size);
                self.out.extend(bytes.ok_or_else(|| self.mismatch(id, value))?);
                Ok(())
            }
            (Kind::Enum(_, symbols), Json::Text(text)) => {
                let index = symbols.symbols.iter().position(|symbol| symbol == text);
                write_count(index.ok_or_else(|| self.mismatch(id, value))?, self.out);
                Ok(())
            }
            (Kind::Record(_, record), Json::Object(_)) => self.record(record, value, form),
            _ => Err(self.mismatch(id, value)),
        }
    }

    fn record(&mut self, record: &'a Record, value: &Json, form: Form) -> Result<(), Error> {
        let members = value.as_object();
        for field in &record.fields {
            match (members.and_then(|members| members.get(&field.name)), &field.default) {
                (Some(value), _) => self.nested(field.name.clone(), field.schema, value, form)?,
                // A union's default value is not tagged.
                (None, Some(default)) => {
                    self.nested(field.name.clone(), field.schema, default, Form::Plain)?;
                }
                (None, None) => {
                    let location = self.current_path();
                    return Err(Error::data(format!(
                        "{location}: field {} is missing",
                        field.name
                    )));
                }
            }
        }
        Ok(())
    }

    fn primitive(&mut self, primitive: Primitive, value: &Json, form: Form) -> Result<(), Error> {
        let number = match value {
            Json::Number(number) => number.as_i64(),
            _ => None,
        };
        match (primitive, value) {
            (Primitive::Null, Json::Null) => {}
            (Primitive::Boolean, Json::Bool(value)) => self.out.push(u8::from(*value)),
            (Primitive::Int, _) if number.is_some_and(|number| i32::try_from(number).is_ok()) => {
                write_number(number.unwrap_or_default(), self.out);
            }
            (Primitive::Long, _) if number.is_some() => {
                write_number(number.unwrap_or_default(), self.out);
            }
            (Primitive::Float, value) if float(value).is_some() => {
                let number = float(value).unwrap_or_default() as f32;
                self.out.extend_from_slice(&number.to_le_bytes());
            }
            (Primitive::Double, value) if float(value).is_some() => {
                self.out.extend_from_slice(&float(value).unwrap_or_default().to_le_bytes());
            }
            (Primitive::String, Json::Text(text)) => write_sized(text.as_bytes(), self.out),
            (Primitive::Bytes, value) if bytes_of(value, form).is_some() => {
                write_sized(&bytes_of(value, form).unwrap_or_default(), self.out);
            }
            _ => {
                let word = Kind::Primitive(primitive).word();
                return Err(Error::data(format!(
                    "{}: {value} is not a valid {word}",
                    self.current_path()
                )));
            }
        }
        Ok(())
    }

    fn nested(&mut self, name: String, id: TypeId, value: &Json, form: Form) -> Result<(), Error> {
        self.path.push(name);
        self.value(id, value, form)?;
        self.path.pop();
        Ok(())
    }

    fn mismatch(&self, id: TypeId, value: &Json) -> Error {
        let kind = self.schema.kind(id);
        let name = kind.named().map(|named| format!(" {}", named.name.full())).unwrap_or_default();
        Error::data(format!("{}: {value} does not fit {}{name}", self.current_path(), kind.word()))
    }

    fn current_path(&self) -> String {
        format!("/{}", self.path.join("/"))
    }
}

/// Reads a number, or the string form of NaN or infinity, which JSON numbers cannot represent.
fn float(value: &Json) -> Option<f64> {
    match value {
        Json::Number(number) => number.as_f64(),
        Json::Text(text) => match text.as_str() {
            "NaN" => Some(f64::NAN),
            "Infinity" | "INF" => Some(f64::INFINITY),
            "-Infinity" | "-INF" => Some(f64::NEG_INFINITY),
            _ => None,
        },
        _ => None,
    }
}

fn bytes_of(value: &Json, form: Form) -> Option<Vec<u8>> {
    match value {
        Json::Text(text) => {
            text.chars().map(|character| u8::try_from(u32::from(character)).ok()).collect()
        }
        Json::Array(items) if form == Form::Plain => items.iter().map(branch::byte).collect(),
        _ => None,
    }
}
