//! Compiles calls to scalar functions.

use std::sync::Arc;

use super::dimensions::concatenation;
use super::{Call, Compiler, Form, TypedExpr};
use crate::datetime::{self, Zone};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::functions::growth::growth;
use crate::functions::{CallResult, ResolvedFunction, check_constant, clock_value, postgresql};
use crate::parser::syntax::{ANY_OF, CONCATENATION, Expr};
use crate::row_error::operation_error;
use crate::rules::Rules;
use crate::text_form;
use crate::types::SqlType;

/// ksqlDB's functions that read JSON from a string. They also accept `JSON` and `JSONB`.
const JSON_TEXT_FUNCTIONS: [&str; 7] = [
    "EXTRACTJSONFIELD",
    "IS_JSON_STRING",
    "JSON_ARRAY_CONTAINS",
    "JSON_CONCAT",
    "JSON_ITEMS",
    "JSON_KEYS",
    "JSON_RECORDS",
];

impl Compiler<'_> {
    pub(super) fn call(&mut self, name: &str, arguments: &[Expr]) -> Result<TypedExpr> {
        let typed: Vec<_> = arguments
            .iter()
            .map(|argument| self.compile_expression(argument))
            .collect::<Result<_>>()?;
        if self.functions.is_aggregate(name) || self.functions.is_table_function(name) {
            refuse!("Function {name} cannot be used here.");
        }
        if let Some(member) = self.struct_member(name, arguments, &typed)? {
            return Ok(member);
        }
        match &typed[..] {
            [value] if name == "NUMERIC" && self.rules == Rules::Postgresql => {
                // An exact type with a fixed scale keeps it.
                let digits = value.kind.as_ref().and_then(SqlType::precision_and_scale);
                let kind = digits.map_or(SqlType::Numeric, |(p, s)| SqlType::Decimal(p, s));
                self.check_cast(value, &kind)?;
                self.convert_other(value.clone(), &kind)
            }
            _ => self.typed_call(name, arguments, typed),
        }
    }

    /// Compiles a call whose arguments are already compiled.
    pub(super) fn typed_call(
        &self,
        name: &str,
        arguments: &[Expr],
        mut typed: Vec<TypedExpr>,
    ) -> Result<TypedExpr> {
        if JSON_TEXT_FUNCTIONS.contains(&name) {
            let as_text = |argument: TypedExpr| match &argument.kind {
                Some(kind) if kind.is_json() => self.convert(argument, SqlType::String),
                _ => Ok(argument),
            };
            typed = typed.into_iter().map(as_text).collect::<Result<_>>()?;
        }
        let is_postgresql = self.rules == Rules::Postgresql;
        let is_padded = |argument: &TypedExpr| matches!(argument.kind, Some(SqlType::Char(_)));
        if is_postgresql && matches!(name, "CONCAT" | "CONCAT_WS")
            || name == "OCTET_LENGTH" && typed.iter().any(is_padded)
        {
            typed =
                typed.into_iter().map(|argument| self.as_text(argument)).collect::<Result<_>>()?;
        } else if matches!(name, "CONCAT" | CONCATENATION) && self.is_standard() {
            typed = self.as_strings(arguments, typed)?;
        }
        if matches!(name, "IN_ARRAY" | "NULLIF" | ANY_OF)
            && let ([left, right, ..], [first, second, ..]) = (arguments, &mut typed[..])
            && !second.is_untyped
        {
            self.align_strings([left, right], [first, second])?;
        }
        let mut kept_type = None;
        if is_postgresql
            && name == "NULLIF"
            && let [Some(first), Some(second)] = &types_of(&typed)[..]
            && first != second
        {
            kept_type = is_compared_unconverted(first, second).then(|| first.clone());
            // PostgreSQL compares a `real` with another type of number as a double.
            if first.is_numeric()
                && second.is_numeric()
                && [first, second].contains(&&SqlType::Real)
            {
                let widened = typed.into_iter().map(|value| self.convert(value, SqlType::Double));
                typed = widened.collect::<Result<_>>()?;
            }
        }
        if self.needs_instants(name, arguments, &typed) {
            typed = typed.into_iter().map(|argument| self.as_instant(argument)).collect();
        }
        let typed = self.with_local_text(name, typed)?;
        let kinds = types_of(&typed);
        let mut function = self.resolve(name, arguments, &kinds)?;
        if let Some(now) = self.statement_time.filter(|_| typed.is_empty()) {
            let value = match self.rules {
                Rules::Postgresql => datetime::clock_value(name, now, &self.zone()?),
                _ => clock_value(name, now),
            };
            if let Some(value) = value {
                return Ok(TypedExpr::literal(function.result, value));
            }
        }
        if let Some(body) = function.zoned.take()
            && let Some(zone) = self.local_zone()?
        {
            function.body = Arc::new(move |arguments| body(arguments, &zone));
        }
        let convert = |(argument, kind): (TypedExpr, _)| match kind {
            // ksqlDB's functions compute in UTC, so a local time must not move.
            Some(SqlType::Timestamp)
                if is_postgresql
                    && matches!(argument.kind, Some(SqlType::Date | SqlType::LocalTimestamp)) =>
            {
                Ok(self.fallible(argument.cast_to(SqlType::Timestamp, self.rules), false))
            }
            Some(kind) if argument.kind.is_some() => self.convert(argument, kind),
            _ => Ok(argument),
        };
        let is_multidimensional = |(expression, kind): (&Expr, &Option<SqlType>)| {
            kind.as_ref().is_some_and(|kind| {
                kind.dimensions().0 > 1 && self.details_of(expression).is_multidimensional
            })
        };
        if is_postgresql
            && matches!(name, "ARRAY_CAT" | CONCATENATION)
            && arguments.iter().zip(&kinds).any(is_multidimensional)
        {
            function.body = concatenation(&kinds);
        }
        let mut call = Call {
            members: None,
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
        if self.is_standard()
            && let Err(error) = self.check_constants(name, &constants, &kinds)
        {
            // In PostgreSQL, the call fails only for a row in which no argument is NULL. A view is
            // rejected at once, because all such rows would fail.
            let is_deferred = is_postgresql && self.statement_time.is_some() && call.is_strict;
            if is_deferred {
                call.body = Arc::new(move |_| Err(error.message.clone()));
            } else if !self.is_in_branch {
                return Err(error);
            }
        }
        if function.result == Some(SqlType::Numeric)
            && is_postgresql
            && let Some(kind) = postgresql::fixed_type(name, &constants, &kinds)
        {
            return self.convert(self.finish_call(call, function.result), kind);
        }
        if let Some(kind) = kept_type {
            return self.convert(self.finish_call(call, function.result), kind);
        }
        if name == "COALESCE" && self.is_standard() {
            return Ok(coalesce(call, function.result));
        }
        self.with_own_type(self.finish_call(call, function.result))
    }

    /// Returns true if a call means a record's time as a time, and not as a number.
    fn needs_instants(&self, name: &str, arguments: &[Expr], typed: &[TypedExpr]) -> bool {
        if !typed.iter().any(|argument| self.is_record_time(argument)) {
            return false;
        }
        match (name, arguments) {
            ("TO_CHAR", [_, Expr::Literal(Datum::String(template))]) => {
                !template.contains(['9', '0'])
            }
            _ => self.resolve(name, arguments, &types_of(typed)).is_err(),
        }
    }

    /// Replaces the instants that a function writes as text with their text in the session's zone.
    fn with_local_text(&self, name: &str, arguments: Vec<TypedExpr>) -> Result<Vec<TypedExpr>> {
        let text: fn(&Datum, &Zone) -> Option<String> = match name {
            "ARRAY_TO_STRING" | "FORMAT" => datetime::text,
            "ARRAY_TO_JSON" | "TO_JSON" | "TO_JSONB" => datetime::json_text,
            _ if name.contains("_BUILD_") => datetime::json_text,
            _ => return Ok(arguments),
        };
        let Some(zone) = self.local_zone()? else { return Ok(arguments) };
        let convert = |argument: TypedExpr| {
            let Some(kind) = argument.kind.as_ref().filter(|kind| kind.has_zone()) else {
                return argument;
            };
            let kind = kind.map_scalars(&str::to_owned, &|kind| {
                if kind.has_zone() { SqlType::String } else { kind.clone() }
            });
            let zone = zone.clone();
            self.strict_call(kind, vec![argument], move |values| {
                Ok(text_form::with_instants_as_text(&values[0], &|instant| text(instant, &zone)))
            })
        };
        Ok(arguments.into_iter().map(convert).collect())
    }

    /// Chooses an overload. In PostgreSQL's language, a string literal also fits any other type.
    fn resolve(
        &self,
        name: &str,
        arguments: &[Expr],
        kinds: &[Option<SqlType>],
    ) -> Result<ResolvedFunction> {
        let as_strings = || self.functions.resolve(name, kinds, self.rules);
        if self.rules != Rules::Postgresql || !arguments.iter().any(is_string_literal) {
            return as_strings();
        }
        let untyped_from = |first: usize| {
            let is_untyped = |index: usize| index >= first && is_string_literal(&arguments[index]);
            let kind = |index: usize| kinds[index].clone().filter(|_| !is_untyped(index));
            let kinds: Vec<_> = (0..kinds.len()).map(kind).collect();
            let function = self.functions.resolve(name, &kinds, self.rules).ok()?;
            let has_type = |index: usize| !is_untyped(index) || function.arguments[index].is_some();
            (0..kinds.len()).all(has_type).then_some(function)
        };
        // In `'a' = ANY ('{a,b}')`, only the first literal can give the other a type.
        let as_untyped = || untyped_from(0).or_else(|| untyped_from(1));
        // `array || 'text'` reads an array.
        let has_array = kinds.iter().any(|kind| matches!(kind, Some(SqlType::Array(_))));
        // These functions give a literal the type of their other arguments.
        let is_uniform = matches!(name, "COALESCE" | "GREATEST" | "LEAST" | "NULLIF");
        match (is_uniform || name == CONCATENATION && has_array).then(as_untyped).flatten() {
            Some(function) => Ok(function),
            None => as_strings().or_else(|error| as_untyped().ok_or(error)),
        }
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
            members: None,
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
    pub(super) fn as_text(&self, argument: TypedExpr) -> Result<TypedExpr> {
        if matches!(argument.kind, None | Some(SqlType::String)) {
            return Ok(argument);
        }
        let zone = self.zone()?;
        let text = move |values: &[Datum]| Ok(Datum::string(text_form::text_in(&values[0], &zone)));
        Ok(self.strict_call(SqlType::String, vec![argument], text))
    }

    /// Converts the operands of `||` to strings, unless one of them is `BYTES` or is nested, or
    /// both can be `JSONB`.
    fn as_strings(&self, expressions: &[Expr], operands: Vec<TypedExpr>) -> Result<Vec<TypedExpr>> {
        let mut kinds = operands.iter().filter_map(|operand| operand.kind.as_ref());
        let is_jsonb = |operand: &TypedExpr| operand.kind == Some(SqlType::Jsonb);
        let can_be_jsonb = |(operand, expression): (&TypedExpr, &Expr)| {
            is_jsonb(operand) || operand.kind.is_none() || is_string_literal(expression)
        };
        let are_documents =
            operands.iter().any(is_jsonb) && operands.iter().zip(expressions).all(can_be_jsonb);
        if are_documents || kinds.any(|kind| kind.is_nested() || *kind == SqlType::Bytes) {
            return Ok(operands);
        }
        operands.into_iter().map(|operand| self.convert_other(operand, &SqlType::String)).collect()
    }
}

fn types_of(arguments: &[TypedExpr]) -> Vec<Option<SqlType>> {
    arguments.iter().map(|argument| argument.kind.clone()).collect()
}

/// Returns true if PostgreSQL has an equality for these types that keeps the type of `left`.
fn is_compared_unconverted(left: &SqlType, right: &SqlType) -> bool {
    match left {
        SqlType::Real => right.is_numeric(),
        SqlType::Date | SqlType::LocalTimestamp => right.has_date(),
        _ => left.is_integer() && right.is_integer(),
    }
}

fn is_string_literal(expression: &Expr) -> bool {
    matches!(expression, Expr::Literal(Datum::String(_)))
}

/// Builds a `COALESCE` that reports no errors from the arguments that it does not need.
fn coalesce(call: Call, kind: Option<SqlType>) -> TypedExpr {
    let arguments = call.arguments.clone();
    TypedExpr::with_form(kind, Form::Call(call), move |scope| {
        let mut values = arguments.iter().map(|argument| (argument.eval)(scope));
        values.find(|value| !matches!(value, Ok(Datum::Null))).unwrap_or(Ok(Datum::Null))
    })
}
