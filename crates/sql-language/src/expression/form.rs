//! The structure of a compiled expression, which lets a batch evaluate it one operation at a time.

use std::sync::Arc;

use super::memory::MemoryLimit;
use super::{Pattern, Scope, TypedExpr};
use crate::datum::Datum;
use crate::functions::growth::Growth;
use crate::functions::{CallResult, FunctionBody};
use crate::parser::syntax::{Arithmetic, Comparison};
use crate::rules::Rules;
use crate::types::SqlType;

/// A call with up to this many arguments needs no allocation.
const INLINE_ARGUMENTS_MAX: usize = 3;

/// An expression's operation, for the rows in which no operation fails.
///
/// Forms are never deeply nested, because an expression that grows the stack is [`Form::Other`].
pub enum Form {
    Column(usize),
    Literal(Datum),
    Arithmetic(Arithmetic, TypedExpr, TypedExpr),
    Compare(Comparison, TypedExpr, TypedExpr, Rules),
    In(TypedExpr, Vec<TypedExpr>, Rules),
    Like(TypedExpr, Arc<Pattern>),
    /// Fails with the message if the value is NULL.
    Required(TypedExpr, &'static str),
    /// False if the condition is NULL.
    IsTrue(TypedExpr),
    And(TypedExpr, TypedExpr),
    Or(TypedExpr, TypedExpr),
    Not(TypedExpr),
    /// `IS NULL`, or `IS NOT NULL` if `expected` is false.
    IsNull {
        inner: TypedExpr,
        expected: bool,
    },
    /// Conditions with their results, and the default result.
    Case(Vec<(TypedExpr, TypedExpr)>, TypedExpr),
    /// A conversion to the expression's type.
    Cast(TypedExpr, Rules),
    Call(Call),
    /// Only the closure can evaluate the expression.
    Other,
}

/// A call to a scalar function.
#[derive(Clone)]
pub struct Call {
    pub arguments: Vec<TypedExpr>,
    /// Whether the result is null if any argument is null.
    pub is_strict: bool,
    /// Whether a failed call fails the enclosing expression, instead of being null.
    pub can_fail: bool,
    pub body: FunctionBody,
    pub growth: Option<Growth>,
    pub memory_limit: MemoryLimit,
    /// The constants of a long `IN` list, if the call searches them for its argument.
    pub members: Option<Arc<[Datum]>>,
}

impl Call {
    /// Returns an expression that makes the call.
    pub(super) fn into_expression(self, kind: Option<SqlType>) -> TypedExpr {
        let limit = self.memory_limit;
        let form = Form::Call(self.clone());
        limit.apply_to(TypedExpr::with_form(kind, form, move |scope| self.evaluate(scope)))
    }

    /// Evaluates the arguments for a row and calls the function.
    fn evaluate(&self, scope: Scope<'_>) -> CallResult {
        match &self.arguments[..] {
            [argument] => argument.with_value(scope, |value| {
                self.apply(std::slice::from_ref(value), scope.on_error)
            })?,
            arguments if arguments.len() <= INLINE_ARGUMENTS_MAX => {
                let mut values = [const { Datum::Null }; INLINE_ARGUMENTS_MAX];
                self.evaluate_with(scope, &mut values[..arguments.len()])
            }
            arguments => self.evaluate_with(scope, &mut vec![Datum::Null; arguments.len()]),
        }
    }

    /// Calls the function. Unless it [`can_fail`](Self::can_fail), a failed call is null and goes to
    /// `on_error`, and only a call that would exceed the memory limit is an error.
    #[inline]
    pub fn apply(&self, values: &[Datum], on_error: Option<&dyn Fn(&str)>) -> CallResult {
        if self.is_strict && values.iter().any(Datum::is_null) {
            return Ok(Datum::Null);
        }
        if let Some(growth) = self.growth {
            self.memory_limit.add(0, growth(values))?;
        }
        match (self.body)(values) {
            Err(error) if !self.can_fail => {
                on_error.inspect(|report| report(&error));
                Ok(Datum::Null)
            }
            result => result,
        }
    }

    fn evaluate_with(&self, scope: Scope<'_>, values: &mut [Datum]) -> CallResult {
        for (value, argument) in values.iter_mut().zip(&self.arguments) {
            *value = (argument.eval)(scope)?;
            if self.is_strict && !self.can_fail && value.is_null() {
                return Ok(Datum::Null);
            }
        }
        self.apply(values, scope.on_error)
    }
}
