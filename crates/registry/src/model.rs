//! A common type model for Avro, JSON Schema and Protobuf.
//!
//! A [`Model`] is a graph of types in which references are resolved, combined JSON Schemas are
//! merged, and logical types are recognized. SQL, Iceberg tables and Connect's converters derive
//! their own types from it. The model depends on none of them.
//!
//! A type can be recursive, and a small model can expand to a very large tree. Code that walks a
//! model must therefore track the enclosing types and limit the size of its output.

mod avro;
mod branches;
mod json;
mod logical;
mod protobuf;

use ottla_java::json::Json;

pub use self::branches::{JsonShape, JsonTarget, merge_branch, select_branches};
pub use self::logical::{LogicalType, Meaning, PREFERRED_CONNECT_NAME, TimeUnit, Vocabulary};
pub use self::protobuf::{
    ARRAY_WRAPPER, ELEMENT_WRAPPER, MAP_WRAPPER, field_parameter, nullable_field, wrapped_field,
};
use crate::schema::SchemaType;
pub use crate::schema::avro::TypeId;

/// A schema's types. For Avro, the model uses the same IDs as the schema.
#[derive(Clone, Debug)]
pub struct Model {
    format: SchemaType,
    types: Vec<Type>,
    root: TypeId,
}

/// A type in a [`Model`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Type {
    pub kind: Kind,
    pub logical: Option<LogicalType>,
    /// The name of an Avro type without its namespace, the full name of a Protobuf message, or the title of a JSON Schema.
    pub name: Option<String>,
    /// True if a JSON Schema only implies the kind, as `minLength` implies a string, or if it
    /// allows an object without declaring its members. The kind then does not describe every valid
    /// value.
    pub is_loose: bool,
    /// The type that this one annotates or refines, if any. Recursion is recognized by comparing origins.
    pub origin: Option<TypeId>,
    pub annotations: Annotations,
}

/// JSON Schema keywords that do not affect the type.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Annotations {
    pub description: Option<String>,
    pub default: Option<Json>,
    /// The value of `connect.version`.
    pub version: Option<i32>,
    /// The members of `connect.parameters`.
    pub parameters: Vec<(String, String)>,
}

/// The structure of a type.
#[derive(Clone, Debug)]
pub enum Kind {
    /// Any JSON value. Tuples and arrays without a schema for their items have this kind too.
    Any,
    Null,
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    UInt32,
    UInt64,
    Float32,
    Float64,
    /// A JSON number with exact digits, which is how Connect writes a decimal with
    /// `decimal.format=NUMERIC`.
    ExactNumber,
    String,
    /// Bytes, encoded as a Base64 string in JSON.
    Bytes,
    Fixed(u64),
    /// One of these values. Only JSON Schema allows values other than strings.
    Enum(Vec<Json>),
    Array(TypeId),
    /// A map that Connect encodes as an array of records with `key` and `value` fields. Holds the
    /// record's type ID.
    Entries(TypeId),
    Map {
        key: TypeId,
        value: TypeId,
    },
    Record(Record),
    /// Alternatives in schema order, including null.
    Union {
        branches: Vec<TypeId>,
        /// The type that a JSON Schema declares for all branches, unless it is an object.
        common: Option<TypeId>,
    },
}

/// A record, a message or an object.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Record {
    pub fields: Vec<Field>,
    /// True if a JSON Schema declares further members without naming them, as `patternProperties` does.
    pub has_additional_members: bool,
}

/// A field of a [`Record`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Field {
    pub name: String,
    pub id: TypeId,
    /// The type of the first declaration, if a JSON Schema declares the member several times. Otherwise it equals `id`.
    pub first_declared: TypeId,
    pub presence: Presence,
    /// True if only conditional subschemas of a JSON Schema declare the member, even if it is
    /// required. A valid value can then have a type other than `id`.
    pub has_conditional_type: bool,
    /// The index and name of the Protobuf `oneof` that contains the field.
    pub oneof: Option<(usize, String)>,
    /// The number of a Protobuf field.
    pub number: Option<u32>,
    /// The earlier names of an Avro field.
    pub aliases: Vec<String>,
}

/// Whether a value must contain a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    Required,
    Optional,
    /// Only some alternatives of a JSON Schema declare the member.
    Conditional,
}

impl Model {
    #[must_use]
    pub fn format(&self) -> SchemaType {
        self.format
    }

    #[must_use]
    pub fn root(&self) -> TypeId {
        self.root
    }

    #[must_use]
    pub fn get(&self, id: TypeId) -> &Type {
        &self.types[id.index()]
    }

    #[must_use]
    pub fn kind(&self, id: TypeId) -> &Kind {
        &self.get(id).kind
    }

    /// Returns all types, in no particular order.
    pub fn types(&self) -> impl Iterator<Item = &Type> {
        self.types.iter()
    }

    /// Returns the ID that identifies a type when detecting recursion.
    #[must_use]
    pub fn origin(&self, id: TypeId) -> TypeId {
        self.get(id).origin.unwrap_or(id)
    }

    #[must_use]
    pub fn is_null(&self, id: TypeId) -> bool {
        matches!(self.kind(id), Kind::Null)
    }

    /// Returns a union's non-null branches. Other types have no branches.
    #[must_use]
    pub fn branches(&self, id: TypeId) -> Vec<TypeId> {
        let Kind::Union { branches, .. } = self.kind(id) else { return Vec::new() };
        branches.iter().copied().filter(|branch| !self.is_null(*branch)).collect()
    }

    /// Unwraps unions that have a single non-null branch. Returns the inner type, and whether any
    /// of the unions allows null.
    #[must_use]
    pub fn unwrap_nullable(&self, mut id: TypeId) -> (TypeId, bool) {
        let mut is_nullable = false;
        while let Kind::Union { branches, .. } = self.kind(id) {
            is_nullable |= branches.iter().any(|branch| self.is_null(*branch));
            let mut others = branches.iter().filter(|branch| !self.is_null(**branch));
            match (others.next(), others.next()) {
                (Some(only), None) => id = *only,
                _ => break,
            }
        }
        (id, is_nullable)
    }
}

impl Type {
    fn new(kind: Kind) -> Self {
        Self {
            kind,
            logical: None,
            name: None,
            is_loose: false,
            origin: None,
            annotations: Annotations::default(),
        }
    }

    #[must_use]
    pub fn meaning(&self) -> Option<Meaning> {
        self.logical.map(|logical| logical.meaning)
    }
}

impl Kind {
    fn union(branches: Vec<TypeId>) -> Self {
        Self::Union { branches, common: None }
    }
}

impl Field {
    fn new(name: &str, id: TypeId, presence: Presence) -> Self {
        Self {
            name: name.to_owned(),
            id,
            first_declared: id,
            presence,
            has_conditional_type: false,
            oneof: None,
            number: None,
            aliases: Vec::new(),
        }
    }
}
