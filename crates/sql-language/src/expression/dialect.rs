//! The wrappers that give an operation the rules of its dialect.
//!
//! An operation itself follows standard SQL: NULL is a value, and a failure is an error. ksqlDB's
//! rules wrap its operands so that NULL is an error, and its result so that a comparison is never
//! NULL. The rules of release 0.4.0 wrap the operation so that only its own result is lost when it
//! fails.

use std::cell::Cell;
use std::sync::Arc;

use super::memory::TOO_LARGE;
use super::supervisor::CANCELED;
use super::{Compiler, Form, Scope, TypedExpr};
use crate::datum::Datum;
use crate::types::SqlType;

impl Compiler<'_> {
    pub(super) fn is_standard(&self) -> bool {
        self.rules.is_standard()
    }

    /// Wraps an operand. Under ksqlDB's rules, NULL fails with `message`.
    pub(super) fn operand(&self, inner: TypedExpr, message: &'static str) -> TypedExpr {
        if self.is_standard() || inner.as_literal().is_some_and(|value| !value.is_null()) {
            return inner;
        }
        let form = Form::Required(inner.clone(), message);
        TypedExpr::with_form(inner.kind.clone(), form, move |scope| match (inner.eval)(scope)? {
            Datum::Null => Err(message.to_owned()),
            value => Ok(value),
        })
    }

    /// Wraps a comparison. Under ksqlDB's rules, it is false instead of NULL.
    pub(super) fn predicate(&self, inner: TypedExpr) -> TypedExpr {
        if self.is_standard() {
            return inner;
        }
        TypedExpr::with_form(SqlType::Boolean, Form::IsTrue(inner.clone()), move |scope| {
            Ok(Datum::Boolean(matches!((inner.eval)(scope)?, Datum::Boolean(true))))
        })
    }

    /// Wraps an operation that can fail. Under the standard rules, it is computed at once if its
    /// operands are constants and it succeeds.
    pub(super) fn fallible(&self, inner: TypedExpr, is_constant: bool) -> TypedExpr {
        if !self.is_standard() {
            return inner;
        }
        // A value of another type could be large, and a query is compiled more than once.
        let has_fixed_size = inner.kind.as_ref().is_some_and(|kind| {
            !kind.is_nested()
                && !matches!(kind, SqlType::String | SqlType::Char(_) | SqlType::Bytes)
        });
        match (is_constant && has_fixed_size).then(|| constant_value(&inner)).flatten() {
            Some(value) => TypedExpr::literal(inner.kind, value),
            None => self.null_on_error(inner),
        }
    }

    /// Makes an operation NULL where it fails, unless the rules make its row fail. An exceeded limit
    /// still ends the whole expression.
    pub(super) fn null_on_error(&self, inner: TypedExpr) -> TypedExpr {
        if self.rules.fails_rows() {
            return inner;
        }
        let fallible = inner.eval.clone();
        let eval = move |scope: Scope<'_>| match fallible(scope) {
            Err(error) if !error.starts_with(TOO_LARGE) && error != CANCELED => {
                scope.on_error.inspect(|report| report(&error));
                Ok(Datum::Null)
            }
            result => result,
        };
        TypedExpr { eval: Arc::new(eval), ..inner }
    }
}

/// Evaluates an expression that reads no columns. Returns `None` if anything in it fails.
fn constant_value(expression: &TypedExpr) -> Option<Datum> {
    let has_failed = Cell::new(false);
    let on_error = |_: &str| has_failed.set(true);
    let held_bytes = Cell::new(0);
    let scope = Scope { on_error: Some(&on_error), ..Scope::new([][..].into(), &held_bytes) };
    (expression.eval)(scope).ok().filter(|_| !has_failed.get())
}
