//! Decodes Protobuf messages to column values.

use ottla_file_formats::parquet::Value;
use ottla_registry::decoding::decode_message;
use ottla_registry::model::{Model, wrapped_field};
use ottla_registry::schema::protobuf::ProtobufSchema;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, MessageDescriptor, ReflectMessage as _, SerializeOptions,
    Value as Written,
};

use super::error::{RowError, SchemaError};
use super::legacy::LegacyColumns;
use crate::metadata::{Primitive, Type};

/// Returns the column type for a message. Fails if the message has too many fields.
pub fn plan(schema: &ProtobufSchema, message: &MessageDescriptor) -> Result<Type, SchemaError> {
    super::plan::plan(&Model::from_protobuf(message, Some(schema)), LegacyColumns::default())
        .map(|(kind, _)| kind)
}

/// Reads a message whose type is `kind`.
pub fn read(message: &MessageDescriptor, kind: &Type, bytes: &[u8]) -> Result<Value, RowError> {
    read_message(&decode_message(message.clone(), bytes).map_err(RowError::InvalidProtobuf)?, kind)
}

/// Returns the key and value fields of a map field.
fn entry(field: &FieldDescriptor) -> Option<(FieldDescriptor, FieldDescriptor)> {
    let kind = field.is_map().then(|| field.kind())?;
    let entry = kind.as_message()?;
    Some((entry.get_field(1)?, entry.get_field(2)?))
}

fn read_message(message: &DynamicMessage, kind: &Type) -> Result<Value, RowError> {
    let descriptor = message.descriptor();
    if let Some(field) = wrapped_field(&descriptor) {
        return read_field(message, &field, kind);
    }
    match kind {
        Type::Struct { fields } => {
            let columns = descriptor.fields().zip(fields);
            let values = columns.map(|(field, column)| read_field(message, &field, &column.kind));
            values.collect::<Result<_, _>>().map(Value::Struct)
        }
        Type::Primitive(Primitive::Timestamp | Primitive::Timestamptz) => {
            micros(message).map(Value::Long).ok_or(RowError::TimestampOutOfRange)
        }
        _ => {
            let options = SerializeOptions::new().use_proto_field_name(true);
            let mut text = Vec::new();
            let mut serializer = serde_json::Serializer::new(&mut text);
            let written = message.serialize_with_options(&mut serializer, &options);
            written?;
            Ok(Value::String(String::from_utf8_lossy(&text).into_owned()))
        }
    }
}

fn read_field(
    message: &DynamicMessage,
    field: &FieldDescriptor,
    kind: &Type,
) -> Result<Value, RowError> {
    if field.supports_presence() && !message.has_field(field) {
        return Ok(Value::Null);
    }
    read_value(&message.get_field(field), field, kind)
}

fn read_value(written: &Written, field: &FieldDescriptor, kind: &Type) -> Result<Value, RowError> {
    let mismatch = || RowError::WrongFieldType { name: field.name().to_owned() };
    Ok(match written {
        Written::Bool(flag) => Value::Boolean(*flag),
        Written::I32(number) => Value::Int(*number),
        Written::I64(number) => Value::Long(*number),
        Written::U32(number) => Value::Long((*number).into()),
        Written::U64(number) => Value::Decimal((*number).into()),
        Written::F32(number) => Value::Float(*number),
        Written::F64(number) => Value::Double(*number),
        Written::String(text) => Value::String(text.clone()),
        Written::Bytes(bytes) => Value::Bytes(bytes.to_vec()),
        Written::EnumNumber(number) => {
            let symbol = field.kind().as_enum().and_then(|symbols| symbols.get_value(*number));
            Value::String(
                symbol.map_or_else(|| number.to_string(), |symbol| symbol.name().to_owned()),
            )
        }
        Written::Message(message) => read_message(message, kind)?,
        Written::List(items) => {
            let Type::List { element, .. } = kind else { return Err(mismatch()) };
            let items = items.iter().map(|item| read_value(item, field, element));
            Value::List(items.collect::<Result<_, _>>()?)
        }
        Written::Map(entries) => {
            let (Type::Map { key, value, .. }, Some((key_field, value_field))) =
                (kind, entry(field))
            else {
                return Err(mismatch());
            };
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_unstable_by_key(|(name, _)| *name);
            let entries = entries.into_iter().map(|(name, item)| {
                let name = read_value(&name.clone().into(), &key_field, key)?;
                Ok((name, read_value(item, &value_field, value)?))
            });
            Value::Map(entries.collect::<Result<_, RowError>>()?)
        }
    })
}

fn micros(timestamp: &DynamicMessage) -> Option<i64> {
    let seconds = timestamp.get_field_by_name("seconds")?.as_i64()?;
    let nanos = timestamp.get_field_by_name("nanos")?.as_i32()?;
    (i128::from(seconds) * 1_000_000 + i128::from(nanos / 1000)).try_into().ok()
}
