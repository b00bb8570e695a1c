//! Limits on the size of schemas. A small schema can expand to a very large number of columns.

/// Maximum number of fields in a table, including nested fields.
pub const FIELDS_MAX: usize = 4000;

/// Maximum nesting depth of columns. Deeper values are stored as JSON strings.
pub const DEPTH_MAX: usize = 16;
