//! Row schemas and their validation.

use std::collections::BTreeSet;

use crate::Error;

/// Maximum nesting depth of fields. It bounds all recursion over schemas and rows.
pub(super) const DEPTH_MAX: usize = 64;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schema {
    /// The message name, which readers ignore.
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
    /// Must have at least one field, and field names must be unique.
    Struct(Vec<Field>),
    /// Readers expect the field to be named `element`.
    List(Box<Field>),
    /// The key and value fields, which readers expect to be named `key` and `value`. The key must
    /// not be optional.
    Map(Box<Field>, Box<Field>),
}

/// A primitive type. It takes the [`Value`](super::Value) variant of the same name, unless
/// documented otherwise.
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
    /// `Bytes` of length 16.
    Uuid,
    /// Stored as `INT32` up to 9 digits, as `INT64` up to 18, as the smallest fixed-length byte
    /// array up to 38, and as a variable-length byte array above that.
    Decimal {
        precision: u32,
        scale: u32,
    },
    /// `Int`: days since 1970.
    Date,
    /// Time since midnight: `Int` for milliseconds, `Long` for microseconds.
    Time {
        unit: TimeUnit,
        is_utc: bool,
    },
    /// `Long`: time since the Unix epoch. An instant if `is_utc` is set, and otherwise a local time
    /// without a time zone.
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
    /// Checks that Parquet can represent the schema. Fails with [`Error::Schema`].
    pub fn check(&self) -> Result<(), Error> {
        if self.fields.is_empty() {
            return Err(schema_error("it has no fields").within(&self.name));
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

    /// Visits the primitive fields in column order.
    pub(super) fn for_each_leaf(&self, visit: &mut impl FnMut(&Self, Primitive)) {
        match &self.kind {
            Type::Primitive(primitive) => visit(self, *primitive),
            Type::Struct(fields) => fields.iter().for_each(|field| field.for_each_leaf(visit)),
            Type::List(element) => element.for_each_leaf(visit),
            Type::Map(key, value) => {
                key.for_each_leaf(visit);
                value.for_each_leaf(visit);
            }
        }
    }
}

fn check_fields(fields: &[Field], depth: usize) -> Result<(), Error> {
    let mut names = BTreeSet::new();
    for field in fields {
        if !names.insert(&field.name) {
            return Err(schema_error("its name is not unique").within(&field.name));
        }
        check_field(field, depth)?;
    }
    Ok(())
}

fn check_field(field: &Field, depth: usize) -> Result<(), Error> {
    let checked = match &field.kind {
        _ if depth >= DEPTH_MAX => Err(schema_error("it is nested too deeply")),
        Type::Primitive(Primitive::Fixed(length)) if !(1..1 << 31).contains(length) => {
            Err(schema_error("its length is out of range"))
        }
        Type::Primitive(Primitive::Decimal { precision, scale })
            if !(1..1 << 31).contains(precision) || scale > precision =>
        {
            Err(schema_error("its precision is out of range or less than its scale"))
        }
        Type::Primitive(_) => Ok(()),
        Type::Struct(fields) if fields.is_empty() => Err(schema_error("it has no fields")),
        Type::Struct(fields) => check_fields(fields, depth + 1),
        Type::List(element) => check_field(element, depth + 1),
        Type::Map(key, _) if key.is_optional => Err(schema_error("its key is optional")),
        Type::Map(key, value) => {
            check_field(key, depth + 1).and_then(|()| check_field(value, depth + 1))
        }
    };
    checked.map_err(|error| error.within(&field.name))
}

fn schema_error(reason: &'static str) -> Error {
    Error::Schema { path: String::new(), reason }
}
