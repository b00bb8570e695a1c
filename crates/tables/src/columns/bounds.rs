//! Limits on the size of schemas. A few bytes of a schema can stand for very many columns.

/// Fields of a table, nested ones included.
pub const FIELDS_MAX: usize = 4000;

/// Types inside each other that are columns. Deeper ones are JSON texts.
pub const DEPTH_MAX: usize = 16;
