//! Columns and their types. A column is identified by its ID, which is stable across renames and
//! type changes.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::ExtraFields;

/// One version of a table's columns.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Schema {
    #[serde(default)]
    pub schema_id: i32,
    pub fields: Vec<Field>,
    /// Includes `"type": "struct"`.
    #[serde(flatten)]
    pub other: ExtraFields,
}

/// A column, or a field of a struct.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Field {
    pub id: i32,
    pub name: String,
    pub required: bool,
    #[serde(rename = "type")]
    pub kind: Type,
    #[serde(flatten)]
    pub other: ExtraFields,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", rename_all_fields = "kebab-case")]
pub enum Type {
    Struct {
        fields: Vec<Field>,
    },
    List {
        element_id: i32,
        element: Box<Type>,
        element_required: bool,
    },
    Map {
        key_id: i32,
        key: Box<Type>,
        value_id: i32,
        value: Box<Type>,
        value_required: bool,
    },
    #[serde(untagged)]
    Primitive(Primitive),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
#[non_exhaustive]
pub enum Primitive {
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    Date,
    Time,
    Timestamp,
    Timestamptz,
    String,
    Binary,
    /// A type that only other programs create. Ottla writes null to such columns.
    Other(String),
}

impl Schema {
    pub(crate) fn new(fields: Vec<Field>) -> Self {
        Self {
            schema_id: 0,
            fields,
            other: ExtraFields::from_iter([("type".into(), "struct".into())]),
        }
    }

    pub(crate) fn highest_field_id(&self) -> i32 {
        highest_id(&self.fields)
    }
}

fn highest_id(fields: &[Field]) -> i32 {
    fields.iter().map(|field| field.id.max(field.kind.highest_id())).max().unwrap_or_default()
}

/// Fields and types are created without IDs, which are assigned when they are added to a table.
impl Field {
    pub(crate) fn optional(name: &str, kind: impl Into<Type>) -> Self {
        let name = name.to_owned();
        let kind = kind.into();
        Self { id: 0, name, required: false, kind, other: ExtraFields::new() }
    }
}

impl Type {
    pub(crate) fn list(element: Self) -> Self {
        Self::List { element_id: 0, element: Box::new(element), element_required: false }
    }

    pub(crate) fn map(key: Self, value: Self) -> Self {
        let key = Box::new(key);
        let value = Box::new(value);
        Self::Map { key_id: 0, key, value_id: 0, value, value_required: false }
    }

    /// Returns the number of Parquet leaf columns for this type.
    pub(crate) fn leaves(&self) -> usize {
        match self {
            Self::Struct { fields } => fields.iter().map(|field| field.kind.leaves()).sum(),
            Self::List { element, .. } => element.leaves(),
            Self::Map { key, value, .. } => key.leaves() + value.leaves(),
            Self::Primitive(_) => 1,
        }
    }

    fn highest_id(&self) -> i32 {
        match self {
            Self::Struct { fields } => highest_id(fields),
            Self::List { element_id, element, .. } => element.highest_id().max(*element_id),
            Self::Map { key_id, key, value_id, value, .. } => {
                key.highest_id().max(value.highest_id()).max(*key_id).max(*value_id)
            }
            Self::Primitive(_) => 0,
        }
    }
}

impl From<Primitive> for Type {
    fn from(primitive: Primitive) -> Self {
        Self::Primitive(primitive)
    }
}

const NAMES: [(&str, Primitive); 11] = [
    ("boolean", Primitive::Boolean),
    ("int", Primitive::Int),
    ("long", Primitive::Long),
    ("float", Primitive::Float),
    ("double", Primitive::Double),
    ("date", Primitive::Date),
    ("time", Primitive::Time),
    ("timestamp", Primitive::Timestamp),
    ("timestamptz", Primitive::Timestamptz),
    ("string", Primitive::String),
    ("binary", Primitive::Binary),
];

impl From<String> for Primitive {
    fn from(name: String) -> Self {
        let decimal = || {
            let (precision, scale) =
                name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
            let precision = precision.trim().parse().ok()?;
            let scale = scale.trim().parse().ok()?;
            Some(Self::Decimal { precision, scale })
        };
        let plain = NAMES.into_iter().find(|(known, _)| *known == name).map(|(_, plain)| plain);
        plain.or_else(decimal).unwrap_or(Self::Other(name))
    }
}

impl From<Primitive> for String {
    fn from(primitive: Primitive) -> Self {
        primitive.to_string()
    }
}

impl fmt::Display for Primitive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decimal { precision, scale } => write!(f, "decimal({precision}, {scale})"),
            Self::Other(name) => f.write_str(name),
            plain => {
                let found = NAMES.into_iter().find(|(_, known)| known == plain);
                f.write_str(found.expect("every unparameterized type is in `NAMES`").0)
            }
        }
    }
}
