//! Avro schemas, parsed and printed the same way as in Apache Avro's Java library.
//!
//! Clients compare schema strings, so the output must match that library exactly: attributes appear
//! in the same order, inherited namespaces are omitted, and unknown attributes are preserved.

pub mod binary;
mod defaults;
mod parse;
mod print;
mod tags;

use std::collections::HashMap;
use std::sync::OnceLock;

use self::binary::Layout;
use super::{Dependency, InvalidSchema};
use crate::json::{Json, Members};

/// The index of a type within its schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TypeId(usize);

impl TypeId {
    pub(crate) fn new(index: usize) -> Self {
        Self(index)
    }

    /// Returns a number that identifies the type within its schema.
    #[must_use]
    #[inline]
    pub fn index(self) -> usize {
        self.0
    }
}

/// An Avro schema with all names resolved.
#[derive(Clone, Debug)]
pub struct AvroSchema {
    types: Vec<AvroType>,
    root: TypeId,
    /// The number of types from referenced schemas. These types are printed by name only.
    referenced: usize,
    /// Built when the first value is read.
    layout: OnceLock<Layout>,
}

/// A type and its custom attributes.
#[derive(Clone, Debug)]
pub struct AvroType {
    pub kind: Kind,
    pub attributes: Members,
}

#[derive(Clone, Debug)]
pub enum Kind {
    Primitive(Primitive),
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Fixed(Named, u64),
    Enum(Named, Symbols),
    Record(Named, Record),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Primitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

impl Primitive {
    const ALL: [Self; 8] = [
        Self::Null,
        Self::Boolean,
        Self::Int,
        Self::Long,
        Self::Float,
        Self::Double,
        Self::Bytes,
        Self::String,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
        }
    }

    fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|primitive| primitive.name() == name)
    }
}

/// A name with an optional namespace.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    pub simple: String,
    pub namespace: Option<String>,
}

impl Name {
    /// Splits a dotted name into its namespace and simple name. An unqualified name takes
    /// `namespace`.
    fn new(name: &str, namespace: Option<&str>) -> Self {
        let (namespace, simple) = name
            .rsplit_once('.')
            .map_or((namespace, name), |(space, simple)| (Some(space), simple));
        Self {
            simple: simple.to_owned(),
            namespace: namespace.filter(|space| !space.is_empty()).map(str::to_owned),
        }
    }

    /// Returns the fully qualified name.
    #[must_use]
    pub fn full(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{namespace}.{}", self.simple),
            None => self.simple.clone(),
        }
    }

    /// Returns the name as it is written inside the enclosing `namespace`.
    fn within(&self, namespace: Option<&str>) -> String {
        // A type that shares its name with a primitive must stay qualified, or it would be read as
        // the primitive.
        if self.namespace.as_deref() == namespace && Primitive::named(&self.simple).is_none() {
            self.simple.clone()
        } else {
            self.full()
        }
    }
}

#[derive(Clone, Debug)]
pub struct Named {
    pub name: Name,
    pub documentation: Option<String>,
    pub aliases: Vec<Name>,
}

#[derive(Clone, Debug)]
pub struct Symbols {
    pub symbols: Vec<String>,
    pub default: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Record {
    pub is_error: bool,
    pub fields: Vec<Field>,
}

#[derive(Clone, Debug)]
pub struct Field {
    pub name: String,
    pub documentation: Option<String>,
    pub schema: TypeId,
    pub default: Option<Json>,
    /// The sort order, or `None` for ascending.
    pub order: Option<&'static str>,
    pub aliases: Vec<String>,
    pub attributes: Members,
}

impl AvroSchema {
    /// Parses `text`, which may refer to types in `dependencies`. Names and default values are
    /// validated only if `new` is set.
    ///
    /// # Errors
    /// Fails if Apache Avro would reject the schema.
    pub fn parse(
        text: &str,
        dependencies: &[Dependency],
        new: bool,
    ) -> Result<Self, InvalidSchema> {
        let mut parser = parse::Parser::default();
        for dependency in dependencies {
            parser.document(&dependency.schema, false)?;
        }
        let referenced = parser.len();
        let root = parser.document(text, new)?;
        let schema = Self { types: parser.finish()?, root, referenced, layout: OnceLock::new() };
        if new {
            if !print::is_readable(&schema) {
                return Err(InvalidSchema::new("The types are nested too deeply"));
            }
            schema.check_defaults()?;
        }
        Ok(schema)
    }

    #[must_use]
    pub fn root(&self) -> TypeId {
        self.root
    }

    #[must_use]
    pub fn kind(&self, id: TypeId) -> &Kind {
        &self.types[id.0].kind
    }

    /// Returns the form of the schema that a [`Reader`](binary::Reader) takes.
    #[must_use]
    pub fn layout(&self) -> &Layout {
        self.layout.get_or_init(|| Layout::new(self))
    }

    /// Returns true if the whole schema is `bytes`. See [`binary::TopLevelBytes`].
    #[must_use]
    pub fn is_bytes(&self) -> bool {
        matches!(self.kind(self.root), Kind::Primitive(Primitive::Bytes))
    }

    /// Returns the custom attributes of a type, including `logicalType`.
    #[must_use]
    pub fn attributes(&self, id: TypeId) -> &Members {
        &self.types[id.0].attributes
    }

    pub(crate) fn type_count(&self) -> usize {
        self.types.len()
    }

    /// Returns true for a record that Connect's converter marks as a map entry.
    #[must_use]
    pub fn is_map_entry(&self, id: TypeId) -> bool {
        let marker = self.attributes(id).get("connect.internal.type");
        marker.and_then(Json::as_text) == Some("MapEntry")
    }

    #[must_use]
    pub fn canonical_text(&self) -> String {
        print::text(self, false)
    }

    /// Returns the text with custom attributes and aliases sorted by name.
    #[must_use]
    pub fn normalized_text(&self) -> String {
        print::text(self, true)
    }

    /// Returns the canonical text with referenced types inlined.
    #[must_use]
    pub fn resolved_text(&self) -> String {
        print::text(&Self { referenced: 0, ..self.clone() }, false)
    }

    #[must_use]
    pub fn has_top_level_field(&self, name: &str) -> bool {
        matches!(self.kind(self.root), Kind::Record(_, record) if record.fields.iter().any(|field| field.name == name))
    }
}

impl Kind {
    /// Returns the name of a record, enum or fixed type, and `None` for other types.
    #[must_use]
    pub fn named(&self) -> Option<&Named> {
        match self {
            Self::Fixed(named, _) | Self::Enum(named, _) | Self::Record(named, _) => Some(named),
            _ => None,
        }
    }

    /// Returns the unqualified name of a named type, or the type keyword of an unnamed type.
    #[must_use]
    pub fn simple_name(&self) -> &str {
        self.named().map_or(self.word(), |named| named.name.simple.as_str())
    }

    /// Returns the full name of a named type, or the type keyword of an unnamed type. This is the
    /// tag of a union branch in Avro's JSON encoding.
    #[must_use]
    pub fn full_name(&self) -> String {
        self.named().map_or_else(|| self.word().to_owned(), |named| named.name.full())
    }

    #[must_use]
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Primitive(Primitive::Null))
    }

    /// Returns the type keyword, such as `record` or `string`.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Self::Primitive(primitive) => primitive.name(),
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Fixed(..) => "fixed",
            Self::Enum(..) => "enum",
            Self::Record(..) => "record",
        }
    }
}

/// Types by their full names.
type Names = HashMap<String, TypeId>;
