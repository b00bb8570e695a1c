//! Converts Protobuf schemas to Connect schemas.

use std::collections::BTreeSet;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::instants::{MICRO_TIME, MICRO_TIMESTAMP, ZONED_TIMESTAMP};
use ottla_connect_api::data::repeated::STRUCT_ID;
use ottla_connect_api::data::{Field, NAME_REQUIRED, Schema, SchemaType as Type, logical};
use ottla_registry::model::{LogicalType, Meaning, Vocabulary, field_parameter, nullable_field};
use ottla_registry::schema::protobuf::ProtobufSchema;
use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor};

use super::{
    ENUM, KIND, NAME, PRECISION, Presence, Protobuf, TAG, UNION, WRAPPER, entry_of, wrapped,
};
use crate::converter::STRUCTS_MAX;
use crate::struct_cache::StructCache;
use crate::zoned;

/// Derives a map's name from the name of its entry message: `stock` for `StockEntry`.
fn map_name(entry: &str) -> String {
    let (scope, name) = match entry.rsplit_once('.') {
        Some((scope, name)) => (format!("{scope}."), name),
        None => (String::new(), entry),
    };
    let Some(name) = name.strip_suffix("Entry") else { return entry.to_owned() };
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !words.is_empty() {
            words.push('_');
        }
        words.push(letter.to_ascii_lowercase());
    }
    scope + &words
}

/// Conversion state, including the full names of the messages that enclose the current field.
struct ConversionState<'a> {
    schema: &'a ProtobufSchema,
    messages: Vec<String>,
    /// Recursive messages.
    repeated: BTreeSet<String>,
    cache: StructCache<String>,
    /// Number of messages expanded so far.
    count: usize,
}

impl Protobuf {
    /// Returns the Connect schema for a message, or for the wrapped value if the message is a
    /// wrapper.
    pub(super) fn message(
        &self,
        schema: &ProtobufSchema,
        message: &MessageDescriptor,
    ) -> Result<Schema, ConnectError> {
        if let Some(kind) = wrapped(message) {
            return Ok(Schema::new(kind));
        }
        let mut open = ConversionState {
            schema,
            messages: Vec::new(),
            repeated: BTreeSet::new(),
            cache: StructCache::default(),
            count: 0,
        };
        self.structure(message, &mut open)
    }

    fn structure(
        &self,
        message: &MessageDescriptor,
        open: &mut ConversionState<'_>,
    ) -> Result<Schema, ConnectError> {
        let full = message.full_name().to_owned();
        let name = if self.is_enhanced { message.full_name() } else { message.name() };
        if let Some(depth) = open.messages.iter().position(|open| *open == full) {
            open.repeated.insert(full.clone());
            open.cache.record_reference(depth);
            return Ok(Schema::repeated(full).named(name));
        }
        if let Some(known) = open.cache.get(&full) {
            return Ok(known);
        }
        open.count += 1;
        if open.count > STRUCTS_MAX && !open.repeated.is_empty() {
            let message =
                format!("Unsupported schema: too many mutually recursive messages at {full}");
            return Err(ConnectError::data(message));
        }
        let outer = open.cache.enter();
        open.messages.push(full.clone());
        let mut fields = Vec::new();
        for (index, one_of) in
            message.oneofs().enumerate().filter(|(_, one_of)| !one_of.is_synthetic())
        {
            let mut branches = Vec::new();
            for field in one_of.fields() {
                branches.push(Field::new(field.name(), self.field(&field, open)?));
            }
            let name = if self.is_enhanced { one_of.full_name() } else { one_of.name() };
            let union = Schema::structure(branches).named(&format!("{UNION}.{name}"));
            let union = Schema { optional: true, ..union };
            fields.push(Field::new(format!("{}_{index}", one_of.name()), union));
        }
        for field in message.fields().filter(|field| !is_in_union(field)) {
            fields.push(Field::new(field.name(), self.field(&field, open)?));
        }
        open.messages.pop();
        let mut schema = Schema::structure(fields).named(name);
        if open.repeated.contains(&full) {
            schema.parameters.push((STRUCT_ID.to_owned(), full.clone()));
        }
        open.cache.leave(outer, open.messages.len(), full, &schema);
        Ok(schema)
    }

    fn field(
        &self,
        field: &FieldDescriptor,
        open: &mut ConversionState<'_>,
    ) -> Result<Schema, ConnectError> {
        let entry = entry_of(field);
        let mut schema = match (&entry, field.kind()) {
            (Some([key, value]), Kind::Message(entry)) => {
                let key = self.field(key, open)?;
                let map = Schema::map(key.into(), self.field(value, open)?.into());
                map.named(&map_name(if self.is_enhanced {
                    entry.full_name()
                } else {
                    entry.name()
                }))
            }
            (_, kind) => self.single(field, kind, open)?,
        };
        if matches!(schema.kind, Type::Int64 | Type::String)
            && schema.name.is_none()
            && let Some(name) = field_parameter(field, Some(open.schema), NAME)
        {
            schema = schema.named(&name);
            schema.parameters.push((NAME_REQUIRED.to_owned(), "true".to_owned()));
        }
        if field.is_list() && entry.is_none() {
            schema = Schema::array(Schema { optional: true, ..schema }.into());
        }
        let is_message = matches!(field.kind(), Kind::Message(_) | Kind::Enum(_));
        let is_marked = match (self.presence == Presence::Declared, self.wraps_optional) {
            // This also covers proto2, where a field is either required or optional.
            (true, _) => !field.is_list() && field.supports_presence() && !is_required(field),
            (false, wraps) => !wraps,
        };
        schema.optional = is_marked || is_message || field.is_list() || is_in_union(field);
        if let Kind::Message(message) = field.kind()
            && self.wraps_optional
            && is_in_union(field)
            && wrapped(&message).is_some()
        {
            schema.parameters.push((WRAPPER.to_owned(), "true".to_owned()));
        }
        schema.parameters.push((TAG.to_owned(), field.number().to_string()));
        Ok(schema)
    }

    fn single(
        &self,
        field: &FieldDescriptor,
        kind: Kind,
        open: &mut ConversionState<'_>,
    ) -> Result<Schema, ConnectError> {
        // Types that Connect lacks are recorded in a parameter.
        let own_kind = match kind {
            Kind::Sint32 => Some("sint32"),
            Kind::Sfixed32 => Some("sfixed32"),
            Kind::Uint32 => Some("uint32"),
            Kind::Fixed32 => Some("fixed32"),
            Kind::Uint64 => Some("uint64"),
            Kind::Sint64 => Some("sint64"),
            Kind::Fixed64 => Some("fixed64"),
            Kind::Sfixed64 => Some("sfixed64"),
            _ => None,
        };
        let number = |kind| {
            let parameters = own_kind.map(|own| (KIND.to_owned(), own.to_owned()));
            Schema { parameters: parameters.into_iter().collect(), ..Schema::new(kind) }
        };
        Ok(match kind {
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => {
                match field_parameter(field, Some(open.schema), "connect.type").as_deref() {
                    Some("int8") => Schema::new(Type::Int8),
                    Some("int16") => Schema::new(Type::Int16),
                    _ => number(Type::Int32),
                }
            }
            Kind::Uint32
            | Kind::Fixed32
            | Kind::Int64
            | Kind::Uint64
            | Kind::Sint64
            | Kind::Fixed64
            | Kind::Sfixed64 => number(Type::Int64),
            Kind::Float => Schema::new(Type::Float32),
            Kind::Double => Schema::new(Type::Float64),
            Kind::Bool => Schema::new(Type::Boolean),
            Kind::String => Schema::new(Type::String),
            Kind::Bytes => Schema::new(Type::Bytes),
            Kind::Enum(enum_type) => {
                let name = if self.is_enhanced { enum_type.full_name() } else { enum_type.name() };
                let symbol = |value: prost_reflect::EnumValueDescriptor| {
                    (format!("{ENUM}.{}", value.name()), value.number().to_string())
                };
                let own = [(ENUM.to_owned(), enum_type.name().to_owned())].into_iter();
                let parameters = own.chain(enum_type.values().map(symbol)).collect();
                Schema { parameters, ..Schema::new(Type::String).named(name) }
            }
            Kind::Message(message) if let Some(content) = nullable_field(&message) => {
                let mut schema = self.field(&content, open)?;
                schema.parameters.retain(|(name, _)| name != TAG);
                schema
            }
            Kind::Message(message) => match logical_schema(field, open.schema) {
                Some(schema) => schema,
                None => match wrapped(&message) {
                    Some(kind) => Schema::new(kind),
                    None => self.structure(&message, open)?,
                },
            },
        })
    }
}

fn is_required(field: &FieldDescriptor) -> bool {
    field.cardinality() == Cardinality::Required
}

fn is_in_union(field: &FieldDescriptor) -> bool {
    field.containing_oneof().is_some_and(|one_of| !one_of.is_synthetic())
}

/// Returns the schema of a field whose message is one of the logical types that Confluent's converter recognizes.
/// A time has only milliseconds, unless the field's options name one of Debezium's types.
fn logical_schema(field: &FieldDescriptor, file: &ProtobufSchema) -> Option<Schema> {
    let found = LogicalType::from_field(field, Some(file));
    let is_named = |name| field_parameter(field, Some(file), NAME).as_deref() == Some(name);
    match found.filter(|found| found.vocabulary == Vocabulary::Protobuf)?.meaning {
        Meaning::LocalTimestamp(_) => Some(Schema::new(Type::Int64).named(MICRO_TIMESTAMP)),
        Meaning::Timestamp(_) if is_named(ZONED_TIMESTAMP) => Some(zoned::schema()),
        Meaning::Time(_) if is_named(MICRO_TIME) => {
            Some(Schema::new(Type::Int64).named(MICRO_TIME))
        }
        Meaning::Timestamp(_) => Some(Schema::logical(logical::TIMESTAMP, 0)),
        Meaning::Date => Some(Schema::logical(logical::DATE, 0)),
        Meaning::Time(_) => Some(Schema::logical(logical::TIME, 0)),
        Meaning::Decimal { precision, scale } => {
            let mut schema = Schema::logical(logical::DECIMAL, scale.unwrap_or(0));
            let precision =
                precision.map(|precision| (PRECISION.to_owned(), precision.to_string()));
            schema.parameters.extend(precision);
            Some(schema)
        }
        Meaning::ZonedTimestamp | Meaning::Json => None,
    }
}
