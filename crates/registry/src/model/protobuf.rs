//! Builds the type model of a Protobuf message.

use std::collections::{HashMap, VecDeque};

use ottla_java::json::Json;
use protox::prost_reflect::{
    Cardinality, FieldDescriptor, Kind as FieldKind, MapKey, MessageDescriptor,
};

use super::{Field, Kind, LogicalType, Meaning, Model, Presence, Record, Type, TypeId};
use crate::schema::SchemaType;
use crate::schema::protobuf::ProtobufSchema;

impl Model {
    /// Builds the model for a message. If `schema` is given, field options are found even if they
    /// were not compiled.
    #[must_use]
    pub fn from_protobuf(message: &MessageDescriptor, schema: Option<&ProtobufSchema>) -> Self {
        let mut builder =
            Builder { schema, types: Vec::new(), named: HashMap::new(), pending: VecDeque::new() };
        let root = builder.message(message, LogicalType::from_message(message));
        while let Some((id, message)) = builder.pending.pop_front() {
            builder.types[id.index()].kind = builder.record(&message);
        }
        Self { format: SchemaType::Protobuf, types: builder.types, root }
    }
}

/// Name prefix for a message whose presence tells an array from NULL. A number follows it.
pub const ARRAY_WRAPPER: &str = "OttlaArray";
/// Like [`ARRAY_WRAPPER`], for a map.
pub const MAP_WRAPPER: &str = "OttlaMap";
/// Name prefix for a message that holds an element of an array or a map, or nothing for NULL.
pub const ELEMENT_WRAPPER: &str = "OttlaElement";

/// Returns the only field of a wrapper message such as `google.protobuf.StringValue`, or of a
/// wrapper that [`nullable_field`] accepts.
#[must_use]
pub fn wrapped_field(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let is_wrapper = message.package_name() == "google.protobuf"
        && message.name().ends_with("Value")
        && message.fields().len() == 1;
    let field = is_wrapper.then(|| message.get_field_by_name("value")).flatten();
    let field = field.filter(|field| field.kind().as_message().is_none() && !field.is_list());
    field.or_else(|| nullable_field(message))
}

/// Returns the only field of a message with which a materialized view keeps a NULL that a repeated
/// field cannot hold. The message stands for that field's value, which is NULL if it is absent.
#[must_use]
pub fn nullable_field(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    if !has_wrapper_name(message) || message.fields().len() != 1 {
        return None;
    }
    let field = message.get_field_by_name("value")?;
    let content = match field.kind() {
        FieldKind::Message(entry) if field.is_map() => entry.map_entry_value_field().kind(),
        kind => kind,
    };
    // A wrapper that contains only its own nested wrappers cannot be recursive.
    let is_finite = content.as_message().is_none_or(|inner| {
        !has_wrapper_name(inner) || inner.parent_message().as_ref() == Some(message)
    });
    (is_finite && message.parent_message().is_some()).then_some(field)
}

fn has_wrapper_name(message: &MessageDescriptor) -> bool {
    let prefix = message.name().trim_end_matches(|last: char| last.is_ascii_digit());
    [ARRAY_WRAPPER, MAP_WRAPPER, ELEMENT_WRAPPER].contains(&prefix)
}

/// Returns a parameter that Connect's converter recorded in a field's options.
#[must_use]
pub fn field_parameter(
    field: &FieldDescriptor,
    schema: Option<&ProtobufSchema>,
    name: &str,
) -> Option<String> {
    let in_source = schema.and_then(|schema| {
        let parameters = schema.field_params(field.parent_message().full_name(), field.name());
        parameters.into_iter().find(|(known, _)| known == name).map(|(_, value)| value)
    });
    in_source.or_else(|| {
        let extension = field.parent_pool().get_extension_by_name("confluent.field_meta")?;
        let options = field.options();
        let meta = options.get_extension(&extension);
        let parameters = meta.as_message()?.get_field_by_name("params")?.into_owned();
        let value = parameters.as_map()?.get(&MapKey::String(name.to_owned()))?;
        value.as_str().map(str::to_owned)
    })
}

struct Builder<'a> {
    schema: Option<&'a ProtobufSchema>,
    types: Vec<Type>,
    /// Messages and enums by their full names.
    named: HashMap<String, TypeId>,
    /// Messages whose fields have not been added yet.
    pending: VecDeque<(TypeId, MessageDescriptor)>,
}

impl Builder<'_> {
    fn add(&mut self, kind: Kind) -> TypeId {
        self.types.push(Type::new(kind));
        TypeId::new(self.types.len() - 1)
    }

    fn message(&mut self, message: &MessageDescriptor, logical: Option<LogicalType>) -> TypeId {
        // A decimal's digits, and whether a timestamp is local, vary from field to field.
        let is_refined = logical.is_some_and(|logical| {
            matches!(
                logical.meaning,
                Meaning::Decimal { scale: Some(_), .. } | Meaning::LocalTimestamp(_)
            )
        });
        if !is_refined && let Some(id) = self.named.get(message.full_name()) {
            return *id;
        }
        if let Some(field) = wrapped_field(message) {
            let branches = vec![self.add(Kind::Null), self.field(&field).id];
            return self.add(Kind::union(branches));
        }
        let id = self.add(Kind::Any);
        self.types[id.index()].name = Some(message.full_name().to_owned());
        self.types[id.index()].logical = logical;
        self.pending.push_back((id, message.clone()));
        if is_refined {
            let origin = self.message(message, LogicalType::from_message(message));
            self.types[id.index()].origin = Some(origin);
        } else {
            self.named.insert(message.full_name().to_owned(), id);
        }
        id
    }

    fn record(&mut self, message: &MessageDescriptor) -> Kind {
        // Copies of a refined message share the first one's fields, which keeps the number of
        // copies finite.
        if let Some(origin) = self.named.get(message.full_name())
            && let Kind::Record(record) = &self.types[origin.index()].kind
        {
            return Kind::Record(record.clone());
        }
        let fields = message.fields().map(|field| self.field(&field)).collect();
        Kind::Record(Record { fields, has_additional_members: false })
    }

    fn field(&mut self, field: &FieldDescriptor) -> Field {
        let id = match field.kind() {
            FieldKind::Message(entry) if field.is_map() => {
                let key = self.element(&entry.map_entry_key_field());
                let value = self.element(&entry.map_entry_value_field());
                self.add(Kind::Map { key, value })
            }
            _ if field.is_list() => {
                let item = self.element(field);
                self.add(Kind::Array(item))
            }
            _ => self.element(field),
        };
        let is_optional = field.supports_presence() && field.cardinality() != Cardinality::Required;
        let presence = if is_optional { Presence::Optional } else { Presence::Required };
        let oneof = field.containing_oneof().filter(|oneof| !oneof.is_synthetic()).map(|oneof| {
            let index = field.parent_message().oneofs().position(|other| other == oneof);
            (
                index.expect("a oneof belongs to the same message as its fields"),
                oneof.name().to_owned(),
            )
        });
        Field { oneof, number: Some(field.number()), ..Field::new(field.name(), id, presence) }
    }

    /// Returns the type of a field's value, or of each element if the field is repeated.
    fn element(&mut self, field: &FieldDescriptor) -> TypeId {
        let kind = match field.kind() {
            FieldKind::Message(message) => {
                return self.message(&message, LogicalType::from_field(field, self.schema));
            }
            FieldKind::Enum(symbols) => {
                if let Some(id) = self.named.get(symbols.full_name()) {
                    return *id;
                }
                let names = symbols.values().map(|symbol| Json::from(symbol.name()));
                let id = self.add(Kind::Enum(names.collect()));
                self.named.insert(symbols.full_name().to_owned(), id);
                return id;
            }
            FieldKind::Bool => Kind::Boolean,
            FieldKind::Int32 | FieldKind::Sint32 | FieldKind::Sfixed32 => Kind::Int32,
            FieldKind::Int64 | FieldKind::Sint64 | FieldKind::Sfixed64 => Kind::Int64,
            FieldKind::Uint32 | FieldKind::Fixed32 => Kind::UInt32,
            FieldKind::Uint64 | FieldKind::Fixed64 => Kind::UInt64,
            FieldKind::Float => Kind::Float32,
            FieldKind::Double => Kind::Float64,
            FieldKind::String => Kind::String,
            FieldKind::Bytes => Kind::Bytes,
        };
        self.add(kind)
    }
}
