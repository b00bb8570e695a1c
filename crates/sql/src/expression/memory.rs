//! Limits the memory of the values that an expression computes for one row.
//!
//! [`Scope::held_bytes`] counts the computed values that may still be in use. An operation's result
//! replaces its operands in that count. Shared values count once per use, as they do when they are
//! serialized. A function that can multiply the size of its arguments is also checked before it runs.

use std::sync::Arc;

use super::{Scope, TypedExpr};
use crate::datum::Datum;
use crate::types::SqlType;

/// The size of an element or field. Results depend on it, so it must not vary with the platform.
pub(crate) const ELEMENT_BYTES: usize = 40;
/// A deeper value counts as too large. Only `REDUCE` can nest a value more deeply than its type.
const DEPTH_MAX: usize = 1000;

/// The maximum size of an expression's values, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct MemoryLimit(pub usize);

impl MemoryLimit {
    pub const STANDARD: Self = Self(64 << 20);
    /// ksqlDB is limited only by its heap, so this is high enough not to affect working statements.
    pub const KSQLDB: Self = Self(1 << 30);

    /// Returns the sum of both sizes, or fails if it exceeds the limit.
    pub fn add(self, held: usize, more: usize) -> Result<usize, String> {
        let total = held.saturating_add(more);
        if total > self.0 {
            return Err(format!(
                "The computed values are larger than the limit of {} MiB. Check for functions that \
                 enlarge a string or an array.",
                self.0 >> 20
            ));
        }
        Ok(total)
    }

    /// Counts a value that stays in use while more values are computed.
    pub(super) fn hold(self, scope: Scope<'_>, value: &Datum) -> Result<(), String> {
        scope.held_bytes.set(self.add(scope.held_bytes.get(), heap_bytes(value))?);
        Ok(())
    }

    /// Makes an expression count its result, unless its type has a fixed size.
    pub(super) fn apply_to(self, inner: TypedExpr) -> TypedExpr {
        let can_grow =
            |kind: &SqlType| kind.is_nested() || matches!(kind, SqlType::String | SqlType::Bytes);
        if !inner.kind.as_ref().is_none_or(can_grow) {
            return inner;
        }
        let unlimited = inner.eval;
        let eval = move |scope: Scope<'_>| {
            let held = scope.held_bytes.get();
            let value = unlimited(scope);
            scope.held_bytes.set(held);
            value.and_then(|value| self.hold(scope, &value).map(|()| value))
        };
        TypedExpr { eval: Arc::new(eval), ..inner }
    }
}

/// Estimates the heap memory of a value.
pub(crate) fn heap_bytes(value: &Datum) -> usize {
    measure(value, 0)
}

fn measure(value: &Datum, depth: usize) -> usize {
    let add = |sum: usize, part: &Datum| {
        sum.saturating_add(ELEMENT_BYTES).saturating_add(measure(part, depth + 1))
    };
    match value {
        Datum::String(text) => text.len(),
        Datum::Bytes(bytes) => bytes.len(),
        _ if depth > DEPTH_MAX => usize::MAX,
        Datum::Array(elements) => elements.iter().fold(0, add),
        Datum::Map(entries) => entries.keys().chain(entries.values()).fold(0, add),
        Datum::Struct(fields) => fields.iter().map(|(_, value)| value).fold(0, add),
        _ => 0,
    }
}
