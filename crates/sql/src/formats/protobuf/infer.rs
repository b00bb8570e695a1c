//! Columns for schemas.

use protox::prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

use super::oneof::{Oneofs, is_member, oneofs};
use super::{COLLECTION, find, parse};
use crate::error::{Error, Result, refuse};
use crate::schemas::RegisteredSchema;
use crate::types::SqlType;

/// Columns of a schema.
pub fn infer(
    schema: &RegisteredSchema,
    name: Option<&str>,
    form: Oneofs,
) -> Result<Vec<(String, SqlType)>> {
    let parsed = parse(schema).map_err(Error::new)?;
    let message = find(&parsed, name).map_err(Error::new)?;
    match fields_of(&message, &mut Vec::new(), form) {
        Some(fields) if !fields.is_empty() || message.fields().len() == 0 => Ok(fields),
        _ => refuse!("The message {} holds nothing but itself", message.full_name()),
    }
}

/// Fields with their types. Those that hold a message around them, whose names are in `open`, are left out.
fn fields_of(
    message: &MessageDescriptor,
    open: &mut Vec<String>,
    form: Oneofs,
) -> Option<Vec<(String, SqlType)>> {
    if open.iter().any(|name| name == message.full_name()) {
        return None;
    }
    open.push(message.full_name().to_owned());
    let mut column =
        |field: FieldDescriptor| Some((field.name().to_owned(), field_type(&field, open, form)?));
    let mut fields = Vec::new();
    if form == Oneofs::Struct {
        for (name, oneof) in oneofs(message) {
            let members: Vec<_> = oneof.fields().filter_map(&mut column).collect();
            if !members.is_empty() {
                fields.push((name, SqlType::Struct(members)));
            }
        }
    }
    let others = message.fields().filter(|field| form == Oneofs::Flat || !is_member(field));
    fields.extend(others.filter_map(column));
    open.pop();
    Some(fields)
}

fn field_type(field: &FieldDescriptor, open: &mut Vec<String>, form: Oneofs) -> Option<SqlType> {
    if let (true, Kind::Message(entry)) = (field.is_map(), field.kind()) {
        let value = entry.map_entry_value_field();
        let key = entry.map_entry_key_field();
        return Some(SqlType::map(
            kind_type(&key.kind(), open, form)?,
            kind_type(&value.kind(), open, form)?,
        ));
    }
    let kind = kind_type(&field.kind(), open, form)?;
    Some(if field.is_list() { SqlType::array(kind) } else { kind })
}

fn kind_type(kind: &Kind, open: &mut Vec<String>, form: Oneofs) -> Option<SqlType> {
    Some(match kind {
        Kind::Double | Kind::Float => SqlType::Double,
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => SqlType::Integer,
        Kind::Int64
        | Kind::Sint64
        | Kind::Sfixed64
        | Kind::Uint32
        | Kind::Uint64
        | Kind::Fixed32
        | Kind::Fixed64 => SqlType::Bigint,
        Kind::Bool => SqlType::Boolean,
        Kind::String | Kind::Enum(_) => SqlType::String,
        Kind::Bytes => SqlType::Bytes,
        Kind::Message(message) => match message.full_name() {
            "google.protobuf.Timestamp" => SqlType::Timestamp,
            "google.type.Date" => SqlType::Date,
            "google.type.TimeOfDay" => SqlType::Time,
            "confluent.type.Decimal" => SqlType::Decimal(64, 0),
            name if is_wrapper(name) => kind_type(&message.fields().next()?.kind(), open, form)?,
            name => match collection(message) {
                Some(_) if open.iter().any(|known| known == name) => return None,
                Some(field) => {
                    open.push(name.to_owned());
                    let kind = field_type(&field, open, form);
                    open.pop();
                    kind?
                }
                None => SqlType::Struct(fields_of(message, open, form)?),
            },
        },
    })
}

/// Field of a message that only stands around a list or a map.
pub(super) fn collection(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let mut fields = message.fields();
    let field = fields.next().filter(|field| field.is_list() || field.is_map())?;
    let is_alone = fields.next().is_none() && message.name().starts_with(COLLECTION);
    is_alone.then_some(field)
}

pub(super) fn is_wrapper(name: &str) -> bool {
    name.strip_prefix("google.protobuf.")
        .is_some_and(|name| name.ends_with("Value") && name != "Value")
}
