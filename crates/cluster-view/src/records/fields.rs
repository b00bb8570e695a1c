//! The top-level fields of a schema, as columns of a table. Performs no I/O.

use std::collections::BTreeMap;

use ottla_registry::model::{Field, Kind, Meaning, Model, Presence, Type};
use ottla_registry::schema::{ParsedSchema, SchemaType};
use ottla_serializers::protobuf;

/// The requirements of a schema for a column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FieldType {
    pub kind: FieldKind,
    pub empty: EmptyField,
}

/// The kind of value that a field holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FieldKind {
    String,
    Boolean,
    Number,
    /// A date or a timestamp.
    Time,
    /// A nested value, or a value that can have several kinds.
    #[default]
    Other,
}

/// The representation of an empty cell in a field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EmptyField {
    #[default]
    Null,
    EmptyString,
    Absent,
}

/// The types of fields by their names.
pub type FieldTypes = BTreeMap<String, FieldType>;

/// Returns the fields of a schema that describes a record. Other schemas have none.
pub(super) fn field_types(schema: &ParsedSchema) -> FieldTypes {
    let model = match schema {
        ParsedSchema::Avro(schema) => Some(Model::from_avro(schema)),
        ParsedSchema::Json(schema) => schema.model().ok().cloned(),
        ParsedSchema::Protobuf(schema) => protobuf::message_at(schema, &[0])
            .ok()
            .map(|message| Model::from_protobuf(&message, Some(schema))),
    };
    let Some(model) = model else { return FieldTypes::new() };
    let (root, _) = model.unwrap_nullable(model.root());
    let Kind::Record(record) = model.kind(root) else { return FieldTypes::new() };
    record.fields.iter().map(|field| (field.name.clone(), field_type(&model, field))).collect()
}

fn field_type(model: &Model, field: &Field) -> FieldType {
    let (id, is_nullable) = model.unwrap_nullable(field.id);
    let kind = field_kind(model.get(id), model.format());
    let empty = match model.format() {
        _ if is_nullable => EmptyField::Null,
        SchemaType::Protobuf => EmptyField::Null,
        SchemaType::Json if field.presence != Presence::Required => EmptyField::Absent,
        _ if matches!(model.kind(id), Kind::String) => EmptyField::EmptyString,
        _ => EmptyField::Null,
    };
    FieldType { kind, empty }
}

fn field_kind(field: &Type, format: SchemaType) -> FieldKind {
    match (field.meaning(), &field.kind) {
        _ if field.is_loose => FieldKind::Other,
        (Some(Meaning::Date | Meaning::Timestamp(_) | Meaning::LocalTimestamp(_)), _) => {
            FieldKind::Time
        }
        (Some(Meaning::Decimal { .. }), _) => FieldKind::Number,
        (_, Kind::String) => FieldKind::String,
        // Protobuf accepts a symbol or its number.
        (_, Kind::Enum(_)) if format == SchemaType::Protobuf => FieldKind::Other,
        (_, Kind::Enum(values)) if values.iter().all(|value| value.as_str().is_some()) => {
            FieldKind::String
        }
        (_, Kind::Boolean) => FieldKind::Boolean,
        (
            _,
            Kind::Int8
            | Kind::Int16
            | Kind::Int32
            | Kind::Int64
            | Kind::UInt32
            | Kind::UInt64
            | Kind::Float32
            | Kind::Float64
            | Kind::ExactNumber,
        ) => FieldKind::Number,
        _ => FieldKind::Other,
    }
}
