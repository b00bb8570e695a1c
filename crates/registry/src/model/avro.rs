//! Builds the type model of an Avro schema.

use ottla_java::json::Json;

use super::{Field, Kind, LogicalType, Model, Presence, Record, Type, TypeId};
use crate::schema::SchemaType;
use crate::schema::avro::{self, AvroSchema, Primitive};

impl Model {
    /// Builds the model of an Avro schema.
    #[must_use]
    pub fn from_avro(schema: &AvroSchema) -> Self {
        // Map keys have no type in the schema, so a string type is appended after the schema's own
        // types.
        let key = TypeId::new(schema.type_count());
        let ids = (0..schema.type_count()).map(TypeId::new);
        let mut types: Vec<Type> = ids.map(|id| type_of(schema, id, key)).collect();
        types.push(Type::new(Kind::String));
        Self { format: SchemaType::Avro, types, root: schema.root() }
    }
}

fn type_of(schema: &AvroSchema, id: TypeId, key: TypeId) -> Type {
    let declared = schema.kind(id);
    let kind = match declared {
        avro::Kind::Primitive(primitive) => primitive_kind(*primitive),
        avro::Kind::Fixed(_, size) => Kind::Fixed(*size),
        avro::Kind::Enum(_, symbols) => {
            Kind::Enum(symbols.symbols.iter().cloned().map(Json::String).collect())
        }
        avro::Kind::Array(item) if schema.is_map_entry(*item) => Kind::Entries(*item),
        avro::Kind::Array(item) => Kind::Array(*item),
        avro::Kind::Map(value) => Kind::Map { key, value: *value },
        avro::Kind::Union(branches) => Kind::union(branches.clone()),
        avro::Kind::Record(_, record) => {
            let field = |field: &avro::Field| Field {
                aliases: field.aliases.clone(),
                ..Field::new(&field.name, field.schema, Presence::Required)
            };
            let fields = record.fields.iter().map(field).collect();
            Kind::Record(Record { fields, has_additional_members: false })
        }
    };
    let attributes = schema.attributes(id);
    let logical = LogicalType::from_avro(attributes)
        .or_else(|| LogicalType::from_avro_connect_name(attributes));
    Type { logical, name: Some(declared.simple_name().to_owned()), ..Type::new(kind) }
}

fn primitive_kind(primitive: Primitive) -> Kind {
    match primitive {
        Primitive::Null => Kind::Null,
        Primitive::Boolean => Kind::Boolean,
        Primitive::Int => Kind::Int32,
        Primitive::Long => Kind::Int64,
        Primitive::Float => Kind::Float32,
        Primitive::Double => Kind::Float64,
        Primitive::Bytes => Kind::Bytes,
        Primitive::String => Kind::String,
    }
}
