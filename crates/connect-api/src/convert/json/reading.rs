//! State for reading a JSON value, including the limit on its decoded size.
//!
//! The limit matches the one in `ottla_registry::decoding`, which this crate must not depend on.

use std::cell::Cell;

use ottla_java::json::count_values;

use crate::data::{Schema, Value};
use crate::error::ConnectError;

const BASE_BYTES: usize = 64 << 20;
const BYTES_PER_INPUT_BYTE: usize = 4;
const BYTES_MAX: usize = 256 << 20;

/// Bytes charged for each value, in addition to its string or binary content.
pub const VALUE_BYTES: usize = 32;

/// The values that are replaced with their schema's default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Defaults {
    /// `replace.null.with.default=true`: every null and every absent field.
    Always,
    /// Absent fields, and nulls that their schema does not allow.
    UnlessNullable,
    /// `replace.null.with.default=false`
    Never,
}

impl Defaults {
    /// Returns the default that replaces an explicit null, if any.
    pub fn for_null(self, schema: &Schema) -> Option<&Value> {
        let applies = self == Self::Always || self == Self::UnlessNullable && !schema.optional;
        schema.default.as_ref().filter(|default| applies && !default.is_null())
    }
}

pub struct Reading {
    pub defaults: Defaults,
    /// Whether a number that must be exact may have lost digits in parsing.
    pub needs_digits: Cell<bool>,
    limit: usize,
    spent: Cell<usize>,
}

impl Reading {
    /// Starts reading an input of `length` bytes, if the length is known.
    pub fn new(defaults: Defaults, length: Option<usize>) -> Self {
        let scaled = length.unwrap_or(usize::MAX).saturating_mul(BYTES_PER_INPUT_BYTE);
        let limit = scaled.saturating_add(BASE_BYTES).min(BYTES_MAX);
        Self { defaults, needs_digits: Cell::new(false), limit, spent: Cell::new(0) }
    }

    pub fn spend(&self, bytes: usize) -> Result<(), ConnectError> {
        self.spent.set(self.spent.get().saturating_add(bytes));
        if self.spent.get() > self.limit {
            let limit_mib = self.limit >> 20;
            return Err(ConnectError::data(format!(
                "the data decodes to more than {limit_mib} MiB; split it into smaller records"
            )));
        }
        Ok(())
    }
}

/// Checks that JSON text can be parsed within the decoding limit.
///
/// # Errors
/// Fails if the text has too many values.
pub fn check_json_size(text: &[u8]) -> Result<(), ConnectError> {
    let parsing = Reading::new(Defaults::Never, Some(text.len()));
    // A value takes at least two bytes with its separator, so short inputs cannot exceed the limit.
    if text.len().saturating_mul(VALUE_BYTES / 2 + 1) <= parsing.limit {
        return Ok(());
    }
    parsing.spend(text.len())?;
    parsing.spend(count_values(text).saturating_mul(VALUE_BYTES))
}

/// Returns the bytes charged against the decoding limit for copying a value's content.
pub fn content_bytes(value: &Value) -> usize {
    let nested = |value: &Value| VALUE_BYTES + content_bytes(value);
    match value {
        Value::String(text) => text.len(),
        Value::Array(values) => values.iter().map(nested).sum(),
        Value::Struct(record) => record.values.iter().map(nested).sum(),
        Value::Map(entries) => entries.iter().map(|(key, value)| nested(key) + nested(value)).sum(),
        _ => 0,
    }
}
