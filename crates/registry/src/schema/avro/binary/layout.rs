//! The parts of a schema that determine its binary encoding.

use crate::schema::avro::{AvroSchema, Kind, Primitive, TypeId};

/// A schema in the compact form that the reader dispatches on. See [`AvroSchema::layout`].
#[derive(Clone, Debug)]
pub struct Layout {
    /// Indexed by [`TypeId`].
    pub(super) shapes: Box<[Shape]>,
    pub(super) root: TypeId,
}

// An explicit tag is quicker to dispatch on than one that is packed into a field.
#[derive(Clone, Debug)]
#[repr(u8)]
pub(super) enum Shape {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Fixed(u64),
    Enum(Box<[Box<str>]>),
    Union(Box<[TypeId]>),
    Array(TypeId),
    Map(TypeId),
    Record(Box<[(Box<str>, TypeId)]>),
}

impl Layout {
    pub(crate) fn new(schema: &AvroSchema) -> Self {
        let kinds = (0..schema.type_count()).map(|index| schema.kind(TypeId::new(index)));
        Self { shapes: kinds.map(shape).collect(), root: schema.root() }
    }
}

fn shape(kind: &Kind) -> Shape {
    match kind {
        Kind::Primitive(Primitive::Null) => Shape::Null,
        Kind::Primitive(Primitive::Boolean) => Shape::Boolean,
        Kind::Primitive(Primitive::Int) => Shape::Int,
        Kind::Primitive(Primitive::Long) => Shape::Long,
        Kind::Primitive(Primitive::Float) => Shape::Float,
        Kind::Primitive(Primitive::Double) => Shape::Double,
        Kind::Primitive(Primitive::Bytes) => Shape::Bytes,
        Kind::Primitive(Primitive::String) => Shape::String,
        Kind::Fixed(_, size) => Shape::Fixed(*size),
        Kind::Enum(_, enumeration) => {
            Shape::Enum(enumeration.symbols.iter().map(|symbol| symbol.as_str().into()).collect())
        }
        Kind::Union(branches) => Shape::Union(branches.as_slice().into()),
        Kind::Array(item) => Shape::Array(*item),
        Kind::Map(value) => Shape::Map(*value),
        Kind::Record(_, record) => {
            let fields = record.fields.iter();
            Shape::Record(fields.map(|field| (field.name.as_str().into(), field.schema)).collect())
        }
    }
}
