//! Legacy columns: those that a table had before its first commit with the property [`LAST_LEGACY_ID`].
//!
//! Their writer did not convert logical types or mark its columns, so a legacy string column may
//! hold plain strings, Base64 or JSON. A field is still written to such a column in the same form.
//! For any later column, the type and `doc` identify what it holds, so it accepts only that form.

use super::evolve::column_name;
use super::layout::{Columns, KAFKA, VALUE};
use crate::metadata::{Field, Primitive, TableMetadata, Type};

/// The table property that stores the highest field ID among the legacy columns.
pub const LAST_LEGACY_ID: &str = "ottla.last-legacy-column-id";

/// Returns the highest field ID among the legacy columns. Writers store it with every commit, so it
/// never changes.
pub fn last_legacy_id(table: &TableMetadata) -> i32 {
    table.property(LAST_LEGACY_ID).unwrap_or(table.last_column_id)
}

/// The table property that stores whether a value of the Avro schema `"bytes"` has a length. It is
/// set when a table is created and with every commit.
pub const LEGACY_AVRO_BYTES: &str = "ottla.avro.legacy.bytes";

/// Returns the value of [`LEGACY_AVRO_BYTES`]. A table without the property comes from an earlier
/// release if it has Ottla's own column, and otherwise was created by another program.
pub fn has_legacy_avro_bytes(table: &TableMetadata, columns: &[Field]) -> bool {
    table
        .property(LEGACY_AVRO_BYTES)
        .unwrap_or_else(|| columns.iter().any(|column| column.name == KAFKA))
}

/// One level of the path from a record's value to a value inside it.
#[derive(Debug)]
pub enum Segment {
    Member(String),
    Element,
    MapValue,
}

/// A table's legacy columns, looked up by writer schema path.
#[derive(Clone, Copy, Debug, Default)]
pub struct LegacyColumns<'a> {
    fields: &'a [Field],
    last_id: i32,
    /// True if the row is the value's `after` member.
    is_envelope: bool,
}

impl<'a> LegacyColumns<'a> {
    pub fn new(columns: &'a Columns, is_envelope: bool) -> Self {
        Self { fields: &columns.fields, last_id: columns.last_legacy_id, is_envelope }
    }

    /// Returns true if the value at this path has a legacy string column.
    pub fn has_string(self, path: &[Segment]) -> bool {
        let path = match path {
            _ if !self.is_envelope => path,
            [Segment::Member(name), rest @ ..] if name == "after" => rest,
            _ => return false,
        };
        match path {
            [Segment::Member(name), rest @ ..] => self.is_in_field(self.fields, name, rest),
            _ => self.is_in_field(self.fields, VALUE, path),
        }
    }

    fn is_in_field(self, columns: &[Field], name: &str, rest: &[Segment]) -> bool {
        let name = column_name(name);
        columns.iter().any(|column| {
            column.id <= self.last_id
                && is_named_after(&column.name, &name)
                && self.is_in_type(&column.kind, rest)
        })
    }

    fn is_in_type(self, kind: &Type, path: &[Segment]) -> bool {
        match (kind, path) {
            (Type::Primitive(Primitive::String), []) => true,
            (Type::Struct { fields }, [Segment::Member(name), rest @ ..]) => {
                self.is_in_field(fields, name, rest)
            }
            (Type::List { element, .. }, [Segment::Element, rest @ ..]) => {
                self.is_in_type(element, rest)
            }
            (Type::Map { value, .. }, [Segment::MapValue, rest @ ..]) => {
                self.is_in_type(value, rest)
            }
            _ => false,
        }
    }
}

/// Returns true if a column is called `name`, `name__2`, `name__3` and so on.
fn is_named_after(column: &str, name: &str) -> bool {
    let Some(suffix) = column.strip_prefix(name) else { return false };
    suffix.is_empty() || suffix.strip_prefix("__").is_some_and(|count| count.parse::<u32>().is_ok())
}
