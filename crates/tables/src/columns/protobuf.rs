//! Messages of Protobuf as columns, and as their values.

use ottla_data_files::parquet::Value;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage as _,
    SerializeOptions, Value as Written,
};

use super::bounds::{Budget, DEPTH_MAX};
use crate::metadata::{Field, Primitive, Type};

const TIMESTAMP: &str = "google.protobuf.Timestamp";

/// Messages that stand for JSON.
const JSON: [&str; 3] =
    ["google.protobuf.Struct", "google.protobuf.Value", "google.protobuf.ListValue"];

/// Fails if the message has too many fields.
pub fn plan(message: &MessageDescriptor) -> Result<Type, String> {
    Planner { around: Vec::new(), budget: Budget::of_schema() }.message(message)
}

/// Reads a message whose type is `kind`.
pub fn read(message: &MessageDescriptor, kind: &Type, bytes: &[u8]) -> Result<Value, String> {
    let message = DynamicMessage::decode(message.clone(), bytes);
    read_message(&message.map_err(|error| error.to_string())?, kind, &mut Budget::of_row())
}

struct Planner {
    /// Messages that the present one is inside of.
    around: Vec<MessageDescriptor>,
    budget: Budget,
}

impl Planner {
    fn message(&mut self, message: &MessageDescriptor) -> Result<Type, String> {
        if message.full_name() == TIMESTAMP {
            return Ok(Primitive::Timestamptz.into());
        }
        if let Some(field) = wrapped(message) {
            return self.single(&field);
        }
        let is_empty = message.fields().len() == 0 && !self.around.is_empty();
        let is_deep = self.around.contains(message) || self.around.len() >= DEPTH_MAX;
        if is_empty || is_deep || JSON.contains(&message.full_name()) {
            return Ok(Primitive::String.into());
        }
        self.budget.spend(message.fields().len())?;
        self.around.push(message.clone());
        let fields =
            message.fields().map(|field| Ok(Field::optional(field.name(), self.field(&field)?)));
        let fields = fields.collect::<Result<_, String>>()?;
        self.around.pop();
        Ok(Type::Struct { fields })
    }

    fn field(&mut self, field: &FieldDescriptor) -> Result<Type, String> {
        match entry(field) {
            Some((key, value)) => Ok(Type::map(self.single(&key)?, self.single(&value)?)),
            None if field.is_list() => self.single(field).map(Type::list),
            None => self.single(field),
        }
    }

    fn single(&mut self, field: &FieldDescriptor) -> Result<Type, String> {
        Ok(Type::Primitive(match field.kind() {
            Kind::Message(message) => return self.message(&message),
            Kind::Bool => Primitive::Boolean,
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Primitive::Int,
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint32 | Kind::Fixed32 => {
                Primitive::Long
            }
            Kind::Uint64 | Kind::Fixed64 => Primitive::Decimal { precision: 20, scale: 0 },
            Kind::Float => Primitive::Float,
            Kind::Double => Primitive::Double,
            Kind::String | Kind::Enum(_) => Primitive::String,
            Kind::Bytes => Primitive::Binary,
        }))
    }
}

/// The only field of a message such as `StringValue`.
fn wrapped(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let is_wrapper = message.package_name() == "google.protobuf"
        && message.name().ends_with("Value")
        && message.fields().len() == 1;
    let field = is_wrapper.then(|| message.get_field_by_name("value")).flatten();
    field.filter(|field| field.kind().as_message().is_none() && !field.is_list())
}

/// Key and value of a map.
fn entry(field: &FieldDescriptor) -> Option<(FieldDescriptor, FieldDescriptor)> {
    let kind = field.is_map().then(|| field.kind())?;
    let entry = kind.as_message()?;
    Some((entry.get_field(1)?, entry.get_field(2)?))
}

fn read_message(
    message: &DynamicMessage,
    kind: &Type,
    budget: &mut Budget,
) -> Result<Value, String> {
    let descriptor = message.descriptor();
    if let Some(field) = wrapped(&descriptor) {
        return read_value(&message.get_field(&field), &field, kind, budget);
    }
    match kind {
        Type::Struct { fields } => {
            budget.spend(fields.len())?;
            let values = descriptor.fields().zip(fields).map(|(field, column)| {
                if field.supports_presence() && !message.has_field(&field) {
                    return Ok(Value::Null);
                }
                read_value(&message.get_field(&field), &field, &column.kind, budget)
            });
            values.collect::<Result<_, _>>().map(Value::Struct)
        }
        Type::Primitive(Primitive::Timestamptz) => {
            micros(message).map(Value::Long).ok_or_else(|| "a timestamp is out of range".to_owned())
        }
        _ => {
            let options = SerializeOptions::new().use_proto_field_name(true);
            let mut text = Vec::new();
            let mut serializer = serde_json::Serializer::new(&mut text);
            let written = message.serialize_with_options(&mut serializer, &options);
            written.map_err(|error| error.to_string())?;
            Ok(Value::String(String::from_utf8_lossy(&text).into_owned()))
        }
    }
}

fn read_value(
    written: &Written,
    field: &FieldDescriptor,
    kind: &Type,
    budget: &mut Budget,
) -> Result<Value, String> {
    let unplanned = || format!("field {} is not of its type", field.name());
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
        Written::Message(message) => read_message(message, kind, budget)?,
        Written::List(items) => {
            let Type::List { element, .. } = kind else { return Err(unplanned()) };
            let items = items.iter().map(|item| read_value(item, field, element, budget));
            Value::List(items.collect::<Result<_, _>>()?)
        }
        Written::Map(entries) => {
            let (Type::Map { key, value, .. }, Some((of_key, of_value))) = (kind, entry(field))
            else {
                return Err(unplanned());
            };
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_unstable_by_key(|(name, _)| *name);
            let entries = entries.into_iter().map(|(name, item)| {
                let name = read_value(&name.clone().into(), &of_key, key, budget)?;
                Ok((name, read_value(item, &of_value, value, budget)?))
            });
            Value::Map(entries.collect::<Result<_, String>>()?)
        }
    })
}

fn micros(timestamp: &DynamicMessage) -> Option<i64> {
    let seconds = timestamp.get_field_by_name("seconds")?.as_i64()?;
    let nanos = timestamp.get_field_by_name("nanos")?.as_i32()?;
    seconds.checked_mul(1_000_000)?.checked_add((nanos / 1000).into())
}
