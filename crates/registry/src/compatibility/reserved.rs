//! Checks the names that a schema's metadata reserves. They must stay reserved, and no field may
//! use them.

use std::collections::BTreeSet;

use super::change::{Change, Differences};
use crate::schema::{ParsedSchema, SchemaType};

const REMOVED: &str = "{path}: reserved by the {writer} schema, and not by the {reader} schema";
const CONFLICT: &str = "{path}: reserved, but used as a field of the {reader} schema";

const FIELD_REMOVED: Change = Change::incompatible("RESERVED_FIELD_REMOVED", REMOVED);
const FIELD_CONFLICT: Change =
    Change::incompatible("FIELD_CONFLICTS_WITH_RESERVED_FIELD", CONFLICT);
const PROPERTY_REMOVED: Change = Change::incompatible("RESERVED_PROPERTY_REMOVED", REMOVED);
const PROPERTY_CONFLICT: Change =
    Change::incompatible("RESERVED_PROPERTY_CONFLICTS_WITH_PROPERTY", CONFLICT);

/// Compares two comma-separated lists of reserved names, and checks the updated list against the
/// fields of `schema`.
#[must_use]
pub fn differences(original: &str, update: &str, schema: &ParsedSchema) -> Differences {
    let (removed, conflict) = match schema.schema_type() {
        SchemaType::Json => (PROPERTY_REMOVED, PROPERTY_CONFLICT),
        SchemaType::Avro | SchemaType::Protobuf => (FIELD_REMOVED, FIELD_CONFLICT),
    };
    let names = |list: &str| -> BTreeSet<String> {
        let names = list.split(',').map(str::trim).filter(|name| !name.is_empty());
        names.map(str::to_owned).collect()
    };
    let before = names(original);
    let now = names(update);
    let mut found = Differences::default();
    for name in before.difference(&now) {
        found.add(removed, format!("/{name}"));
    }
    for name in now.iter().filter(|name| schema.has_top_level_field(name)) {
        found.add(conflict, format!("/{name}"));
    }
    found
}
