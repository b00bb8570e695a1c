//! Legacy columns: those that a table had before its first commit with the property [`LAST_LEGACY_ID`].
//!
//! Their writer did not convert logical types or mark its columns, so a legacy string column may hold plain strings, Base64 or
//! JSON. A field continues to write to such a column in the same form. The type and the `doc` of any later column say what it
//! holds, so it accepts only that form.

use crate::metadata::TableMetadata;

/// The table property with the highest field ID of the legacy columns.
pub const LAST_LEGACY_ID: &str = "ottla.last-legacy-column-id";

/// Returns the highest field ID of the legacy columns. Every commit of a writer stores it, so it never changes.
pub fn last_legacy_id(table: &TableMetadata) -> i32 {
    table.property(LAST_LEGACY_ID).unwrap_or(table.last_column_id)
}
