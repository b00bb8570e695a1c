//! Types of rows.

use std::collections::BTreeSet;

use crate::Error;

/// Deepest nesting of fields; it bounds every recursion over schemas and rows.
pub(super) const DEPTH_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schema {
    /// Name of the message, which readers ignore.
    pub name: String,
    pub fields: Vec<Field>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field {
    pub name: String,
    pub id: Option<i32>,
    pub is_optional: bool,
    pub kind: Type,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Type {
    Primitive(Primitive),
    /// At least one field, and no name twice.
    Struct(Vec<Field>),
    /// Readers expect the name `element`.
    List(Box<Field>),
    /// Key and value. Readers expect the names `key` and `value`; a key is required.
    Map(Box<Field>, Box<Field>),
}

/// Each names the [`Value`](super::Value) that it takes, unless that has the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Primitive {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    String,
    Bytes,
    /// `Bytes` of this length.
    Fixed(u32),
    /// `Bytes`, sixteen of them.
    Uuid,
    /// Stored as an int up to 9 digits, a long up to 18, the fewest fixed bytes up to 38, and as bytes beyond.
    Decimal {
        precision: u32,
        scale: u32,
    },
    /// `Int`: days since 1970.
    Date,
    /// Since midnight: `Int` in milliseconds, `Long` in microseconds.
    Time {
        unit: TimeUnit,
        is_utc: bool,
    },
    /// `Long`, since 1970: an instant if `is_utc`, otherwise what a clock without a zone shows.
    Timestamp {
        unit: TimeUnit,
        is_utc: bool,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeUnit {
    Milliseconds,
    Microseconds,
}

impl From<Primitive> for Type {
    fn from(primitive: Primitive) -> Self {
        Self::Primitive(primitive)
    }
}

impl Schema {
    /// Says whether Parquet can hold the schema. The error is an [`Error::Schema`].
    pub fn check(&self) -> Result<(), Error> {
        if self.fields.is_empty() {
            return Err(refused("it has no fields").within(&self.name));
        }
        check_fields(&self.fields, 0)
    }
}

impl Field {
    pub fn required(name: impl Into<String>, kind: impl Into<Type>) -> Self {
        Self { name: name.into(), id: None, is_optional: false, kind: kind.into() }
    }

    pub fn optional(name: impl Into<String>, kind: impl Into<Type>) -> Self {
        Self { is_optional: true, ..Self::required(name, kind) }
    }

    #[must_use]
    pub fn with_id(self, id: i32) -> Self {
        Self { id: Some(id), ..self }
    }

    /// Visits the primitive fields, in the order of the file's columns.
    pub(super) fn each_leaf(&self, visit: &mut impl FnMut(&Self, Primitive)) {
        match &self.kind {
            Type::Primitive(primitive) => visit(self, *primitive),
            Type::Struct(fields) => fields.iter().for_each(|field| field.each_leaf(visit)),
            Type::List(element) => element.each_leaf(visit),
            Type::Map(key, value) => {
                key.each_leaf(visit);
                value.each_leaf(visit);
            }
        }
    }
}

fn check_fields(fields: &[Field], depth: usize) -> Result<(), Error> {
    let mut names = BTreeSet::new();
    for field in fields {
        if !names.insert(&field.name) {
            return Err(refused("its name is there twice").within(&field.name));
        }
        check_field(field, depth)?;
    }
    Ok(())
}

fn check_field(field: &Field, depth: usize) -> Result<(), Error> {
    let checked = match &field.kind {
        _ if depth >= DEPTH_MAX => Err(refused("it is nested too deeply")),
        Type::Primitive(Primitive::Fixed(length)) if !(1..1 << 31).contains(length) => {
            Err(refused("its length is out of range"))
        }
        Type::Primitive(Primitive::Decimal { precision, scale })
            if !(1..1 << 31).contains(precision) || scale > precision =>
        {
            Err(refused("its precision is out of range or less than its scale"))
        }
        Type::Primitive(_) => Ok(()),
        Type::Struct(fields) if fields.is_empty() => Err(refused("it has no fields")),
        Type::Struct(fields) => check_fields(fields, depth + 1),
        Type::List(element) => check_field(element, depth + 1),
        Type::Map(key, _) if key.is_optional => Err(refused("its key is optional")),
        Type::Map(key, value) => {
            check_field(key, depth + 1).and_then(|()| check_field(value, depth + 1))
        }
    };
    checked.map_err(|error| error.within(&field.name))
}

fn refused(reason: &'static str) -> Error {
    Error::Schema { path: String::new(), reason }
}
