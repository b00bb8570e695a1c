//! Compiles calls to scalar functions.

use std::sync::Arc;

use super::{Call, Compiler, Form, TypedExpr};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::functions::growth::growth;
use crate::functions::{CallResult, check_constant, clock_value, postgresql};
use crate::parser::syntax::{CONCATENATION, Expr};
use crate::row_error::operation_error;
use crate::rules::Rules;
use crate::text_form;
use crate::types::SqlType;

impl Compiler<'_> {
    pub(super) fn call(&mut self, name: &str, arguments: &[Expr]) -> Result<TypedExpr> {
        let mut typed: Vec<_> = arguments
            .iter()
            .map(|argument| self.compile_expression(argument))
            .collect::<Result<_>>()?;
        if self.functions.is_aggregate(name) || self.functions.is_table_function(name) {
            refuse!("Function {name} cannot be used here.");
        }
        if matches!(name, "CONCAT" | "CONCAT_WS") && self.rules == Rules::Postgresql {
            typed = typed.into_iter().map(|argument| self.as_text(argument)).collect();
        } else if matches!(name, "CONCAT" | CONCATENATION) && self.is_standard() {
            typed = self.as_strings(typed)?;
        }
        let kinds: Vec<_> = typed.iter().map(|argument| argument.kind.clone()).collect();
        let function = self.functions.resolve(name, &kinds, self.rules)?;
        if let Some(value) = self.statement_time.and_then(|now| clock_value(name, now)) {
            return Ok(TypedExpr::literal(function.result, value));
        }
        let convert = |(argument, kind): (TypedExpr, _)| match kind {
            Some(kind) if argument.kind.is_some() => self.convert(argument, kind),
            _ => Ok(argument),
        };
        let is_postgresql = self.rules == Rules::Postgresql;
        let call = Call {
            arguments: typed
                .into_iter()
                .zip(function.arguments)
                .map(convert)
                .collect::<Result<_>>()?,
            is_strict: function.is_strict,
            can_fail: self.rules.fails_rows(),
            body: function.body,
            growth: if is_postgresql { postgresql::growth(name) } else { growth(name) },
            memory_limit: self.memory_limit,
        };
        let constants: Vec<_> = call.arguments.iter().map(TypedExpr::as_literal).collect();
        if self.is_standard() {
            self.check_constants(name, &constants, &kinds)?;
        }
        if is_postgresql
            && let Some(kind) = postgresql::rounded_type(name, function.result.as_ref(), &constants)
        {
            return self.convert(self.finish_call(call, function.result), kind);
        }
        if name == "COALESCE" && self.is_standard() {
            return Ok(coalesce(call, function.result));
        }
        Ok(self.finish_call(call, function.result))
    }

    /// Rejects a constant pattern, time zone or unit that would fail for every row.
    fn check_constants(
        &self,
        name: &str,
        constants: &[Option<&Datum>],
        kinds: &[Option<SqlType>],
    ) -> Result<()> {
        for (index, constant) in constants.iter().enumerate() {
            let outcome = if self.rules == Rules::Postgresql {
                postgresql::check_constant(name, index, constants, kinds)
            } else {
                constant.map_or(Ok(()), |value| check_constant(name, index, value))
            };
            outcome.map_err(|error| {
                operation_error(error)
                    .context(&format!("Invalid argument {} of {name}: ", index + 1))
            })?;
        }
        Ok(())
    }

    /// Builds a call that is NULL if any argument is NULL.
    pub(super) fn strict_call(
        &self,
        result: SqlType,
        arguments: Vec<TypedExpr>,
        body: impl Fn(&[Datum]) -> CallResult + Send + Sync + 'static,
    ) -> TypedExpr {
        let call = Call {
            arguments,
            is_strict: true,
            can_fail: self.rules.fails_rows(),
            body: Arc::new(body),
            growth: None,
            memory_limit: self.memory_limit,
        };
        self.finish_call(call, Some(result))
    }

    fn finish_call(&self, call: Call, result: Option<SqlType>) -> TypedExpr {
        // Only a function without arguments can be volatile.
        let is_constant = !call.arguments.is_empty()
            && call.arguments.iter().all(|argument| argument.as_literal().is_some());
        let typed = call.into_expression(result);
        if is_constant { self.fallible(typed, true) } else { typed }
    }

    /// Converts an argument to its text form, in which a boolean is `t` or `f`.
    fn as_text(&self, argument: TypedExpr) -> TypedExpr {
        if matches!(argument.kind, None | Some(SqlType::String)) {
            return argument;
        }
        let text = |values: &[Datum]| Ok(Datum::string(text_form::text(&values[0])));
        self.strict_call(SqlType::String, vec![argument], text)
    }

    /// Converts the operands of `||` to strings, unless one of them is `BYTES` or is nested.
    fn as_strings(&self, operands: Vec<TypedExpr>) -> Result<Vec<TypedExpr>> {
        let mut kinds = operands.iter().filter_map(|operand| operand.kind.as_ref());
        if kinds.any(|kind| kind.is_nested() || *kind == SqlType::Bytes) {
            return Ok(operands);
        }
        operands.into_iter().map(|operand| self.convert_other(operand, &SqlType::String)).collect()
    }
}

/// Builds a `COALESCE` that reports no errors from the arguments that it does not need.
fn coalesce(call: Call, kind: Option<SqlType>) -> TypedExpr {
    let arguments = call.arguments.clone();
    TypedExpr::with_form(kind, Form::Call(call), move |scope| {
        let mut values = arguments.iter().map(|argument| (argument.eval)(scope));
        values.find(|value| !matches!(value, Ok(Datum::Null))).unwrap_or(Ok(Datum::Null))
    })
}
