//! Limits the memory of the values that an expression computes for one row.
//!
//! [`Scope::held_bytes`] counts the computed values that may still be in use. An operation's result
//! replaces its operands in that count. Shared values count once per use, as they do when they are
//! serialized. A function that can multiply the size of its arguments is also checked before it runs.

use std::sync::Arc;

use super::supervisor::{fail_query, reserve_values};
use super::{Scope, TypedExpr};
use crate::datum::{Datum, heap_bytes};
use crate::types::SqlType;

/// The start of the error for an expression that has exceeded its limit.
pub(super) const TOO_LARGE: &str = "The computed values are larger than the limit";

/// The maximum size of an expression's values, in bytes.
#[derive(Clone, Copy)]
pub struct MemoryLimit(pub usize);

impl MemoryLimit {
    pub const STANDARD: Self = Self(64 << 20);
    /// ksqlDB is limited only by its heap, so this is high enough not to affect working statements.
    pub const KSQLDB: Self = Self(1 << 30);

    /// Returns the sum of both sizes, or fails if it exceeds the limit.
    pub fn add(self, held: usize, more: usize) -> Result<usize, String> {
        let total = held.saturating_add(more);
        if total > self.0 {
            return Err(format!(
                "{TOO_LARGE} of {} MiB. Check for functions that enlarge a string or an array.",
                self.0 >> 20
            ));
        }
        reserve_values(total)?;
        Ok(total)
    }

    /// Counts a value that stays in use while more values are computed.
    pub(super) fn hold(self, scope: Scope<'_>, value: &Datum) -> Result<(), String> {
        scope.held_bytes.set(self.add(scope.held_bytes.get(), heap_bytes(value))?);
        Ok(())
    }

    /// Makes an expression count its result, unless its type has a fixed size.
    pub(super) fn apply_to(self, inner: TypedExpr) -> TypedExpr {
        let can_grow = |kind: &SqlType| {
            kind.is_nested()
                || kind.is_json()
                || matches!(kind, SqlType::String | SqlType::Char(_) | SqlType::Bytes)
        };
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

/// Makes an expression fail its client's query, instead of one value, if it exceeds its limit.
pub fn failing_if_too_large(inner: &TypedExpr) -> TypedExpr {
    if inner.as_column().is_some() {
        return inner.clone();
    }
    let eval = inner.eval.clone();
    inner.with_eval(move |scope: Scope<'_>| {
        eval(scope).inspect_err(|error| {
            if error.starts_with(TOO_LARGE) {
                fail_query(error);
            }
        })
    })
}
