//! Compiles each kind of expression into a function of a row.

use std::sync::Arc;

use super::coerce::decimal_type;
use super::interval::misplaced_interval;
use super::like::Pattern;
use super::operators::{arithmetic, cast_to, compare, evaluate_comparison};
use super::{Call, Compiler, Form, Scope, TypedExpr, cast, is_enabled};
use crate::datum::Datum;
use crate::error::{Error, Result, refuse};
use crate::functions::growth::growth;
use crate::functions::{CallResult, HIGHER_ORDER_FUNCTIONS, split_part};
use crate::parser::syntax::{Arithmetic, Comparison, Expr};
use crate::time;
use crate::types::SqlType;

const NO_TEXT: &str = "an operand of LIKE is not a string";
/// Number of nesting levels between checks of the remaining stack space. Few expressions are this
/// deep.
const STACK_CHECK_INTERVAL: usize = 32;

/// Returns the type of a literal, or `None` for null.
fn literal_type(value: &Datum) -> Option<SqlType> {
    Some(match value {
        Datum::Boolean(_) => SqlType::Boolean,
        Datum::Integer(_) => SqlType::Integer,
        Datum::Bigint(_) => SqlType::Bigint,
        Datum::Double(_) => SqlType::Double,
        Datum::Decimal(number) => decimal_type(number),
        Datum::String(_) => SqlType::String,
        Datum::Bytes(_) => SqlType::Bytes,
        Datum::Date(_) => SqlType::Date,
        Datum::Time(_) => SqlType::Time,
        Datum::Timestamp(_) => SqlType::Timestamp,
        Datum::Null | Datum::Array(_) | Datum::Map(_) | Datum::Struct(_) => return None,
    })
}

fn to_boolean(value: CallResult) -> std::result::Result<bool, String> {
    match value? {
        Datum::Boolean(value) => Ok(value),
        _ => Err("a condition is null".to_owned()),
    }
}

/// Returns true for the system columns of a source or join that hold a timestamp as a number.
fn is_time_column(expression: &Expr) -> bool {
    let Expr::Column(_, name, _) = expression else { return false };
    ["ROWTIME", "WINDOWSTART", "WINDOWEND"].iter().any(|column| {
        name.strip_suffix(column).is_some_and(|before| before.is_empty() || before.ends_with('_'))
    })
}

impl Compiler<'_> {
    pub(super) fn compile_expression(&mut self, expression: &Expr) -> Result<TypedExpr> {
        self.depth += 1;
        let is_deep = self.depth.is_multiple_of(STACK_CHECK_INTERVAL);
        let typed = self.subexpression(|compiler| compiler.compile_node(expression));
        self.depth -= 1;
        Ok(if is_deep { typed?.with_stack_growth() } else { typed? })
    }

    fn compile_node(&mut self, expression: &Expr) -> Result<TypedExpr> {
        match expression {
            Expr::Literal(value) => Ok(TypedExpr::literal(literal_type(value), value.clone())),
            Expr::Unit(unit) => Ok(TypedExpr::literal(None, Datum::string(unit))),
            Expr::Column(_, name, _) => {
                let Some(index) = self.columns.iter().position(|(column, _)| column == name) else {
                    refuse!("Unknown column {name}.");
                };
                let kind = self.columns[index].1.clone();
                self.used_columns.insert(index);
                Ok(TypedExpr::column(kind, index))
            }
            Expr::Variable(name) => {
                let Some(index) = self.variables.iter().rposition(|(variable, _)| variable == name)
                else {
                    refuse!("Unknown variable {name}.");
                };
                let kind = self.variables[index].1.clone();
                Ok(TypedExpr::new(kind, move |scope| {
                    Ok(scope.variables.get(index).cloned().unwrap_or_default())
                }))
            }
            Expr::Field(inner, name) => self.field(inner, name),
            Expr::Subscript(inner, index) => self.subscript(inner, index),
            Expr::Call(name, arguments) if HIGHER_ORDER_FUNCTIONS.contains(&&name[..]) => {
                Ok(self.memory_limit.apply_to(self.higher_order(name, arguments)?))
            }
            Expr::Call(name, arguments) => self.call(name, arguments),
            Expr::Aggregate(_) | Expr::Over(_) | Expr::Subquery(_) | Expr::Resolved(_) => {
                refuse!("{expression} cannot be used here.")
            }
            Expr::Lambda(..) => refuse!("A lambda must be an argument of a function: {expression}"),
            Expr::Negate(inner) => self.negation(expression, inner),
            Expr::Plus(inner) => self.compile_expression(inner),
            Expr::Interval(_, location) => Err(misplaced_interval(*location)),
            Expr::Arithmetic(operator, time, interval)
            | Expr::Arithmetic(operator @ Arithmetic::Add, interval, time)
                if let Expr::Interval(length_ms, location) = **interval =>
            {
                self.shift_time(time, *operator, length_ms, location)
            }
            Expr::Arithmetic(operator, left, right) => {
                let left = self.compile_expression(left)?;
                let right = self.compile_expression(right)?;
                Ok(self.memory_limit.apply_to(arithmetic(expression, *operator, left, right)?))
            }
            Expr::Compare(operator, left, right) => self.comparison(*operator, left, right),
            Expr::Between(value, low, high) => {
                let low = self.comparison(Comparison::GreaterOrEqual, value, low)?;
                let high = self.comparison(Comparison::LessOrEqual, value, high)?;
                Ok(and(low, high))
            }
            Expr::And(left, right) => {
                let left = self.condition(left)?;
                let right = self.condition(right)?;
                Ok(and(left, right))
            }
            Expr::Or(left, right) => {
                let left = self.condition(left)?;
                let right = self.condition(right)?;
                let form = Form::Or(left.clone(), right.clone());
                Ok(TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
                    let holds = to_boolean((left.eval)(scope))? || to_boolean((right.eval)(scope))?;
                    Ok(Datum::Boolean(holds))
                }))
            }
            Expr::Not(inner) => {
                let inner = self.condition(inner)?;
                let form = Form::Not(inner.clone());
                Ok(TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
                    Ok(Datum::Boolean(!to_boolean((inner.eval)(scope))?))
                }))
            }
            Expr::In(value, items) => self.in_list(value, items),
            Expr::Like(value, pattern, escape)
                if let Expr::Literal(Datum::String(pattern)) = &**pattern =>
            {
                let value = self.compile_expression(value)?;
                let pattern = Pattern::new(pattern, *escape);
                let matches = move |value: &Datum| match value.as_str() {
                    Some(text) => Ok(Datum::Boolean(pattern.matches(text))),
                    None => Err(NO_TEXT.to_owned()),
                };
                Ok(TypedExpr::new(SqlType::Boolean, move |scope| {
                    value.with_value(scope, &matches)?
                }))
            }
            Expr::Like(value, pattern, escape) => {
                let value = self.compile_expression(value)?;
                let pattern = self.compile_expression(pattern)?;
                let escape = *escape;
                Ok(TypedExpr::new(SqlType::Boolean, move |scope| {
                    let value = (value.eval)(scope)?;
                    let pattern = (pattern.eval)(scope)?;
                    match (value.as_str(), pattern.as_str()) {
                        (Some(text), Some(pattern)) => {
                            Ok(Datum::Boolean(Pattern::new(pattern, escape).matches(text)))
                        }
                        _ => Err(NO_TEXT.to_owned()),
                    }
                }))
            }
            Expr::IsNull(inner) | Expr::IsNotNull(inner) => {
                let expected = matches!(expression, Expr::IsNull(_));
                let inner = self.compile_expression(inner)?;
                let form = Form::IsNull { inner: inner.clone(), expected };
                Ok(TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
                    inner.with_value(scope, |value| Datum::Boolean(value.is_null() == expected))
                }))
            }
            Expr::Case(whens, otherwise) => self.case(whens, otherwise.as_deref()),
            Expr::SimpleCase(value, whens, otherwise) => {
                let when = |(when, then): &(Expr, Expr)| {
                    let value = value.clone();
                    let when = Box::new(when.clone());
                    (Expr::Compare(Comparison::Equal, value, when), then.clone())
                };
                let whens: Vec<_> = whens.iter().map(when).collect();
                self.case(&whens, otherwise.as_deref())
            }
            Expr::Cast(inner, kind) => {
                let inner = self.compile_expression(inner)?;
                if let Some(from) =
                    inner.kind.as_ref().filter(|from| !cast::is_supported(from, kind))
                {
                    refuse!("Cast of {from} to {kind} is not supported");
                }
                Ok(null_on_error(self.memory_limit.apply_to(cast_to(inner, kind.clone()))))
            }
            Expr::Array(items) => self.array(items),
            Expr::Map(entries) => self.map(entries),
            Expr::Struct(fields) => self.structure(fields),
        }
    }

    fn condition(&mut self, expression: &Expr) -> Result<TypedExpr> {
        let typed = self.compile_expression(expression)?;
        match &typed.kind {
            Some(SqlType::Boolean) | None => Ok(typed),
            Some(kind) => refuse!("Expected a condition, but {expression} is of type {kind}"),
        }
    }

    fn comparison(&mut self, operator: Comparison, left: &Expr, right: &Expr) -> Result<TypedExpr> {
        let instant = |column: &Expr, text: &Expr| match text {
            Expr::Literal(Datum::String(text)) if is_time_column(column) => {
                let instant = time::parse_timestamp(text);
                let message = || Error::new(format!("Failed to parse timestamp '{text}'"));
                instant
                    .map(|instant| Expr::Literal(Datum::Bigint(instant)))
                    .ok_or_else(message)
                    .map(Some)
            }
            _ => Ok(None),
        };
        let new_right = instant(left, right)?;
        let new_left = instant(right, left)?;
        let left = new_left.as_ref().unwrap_or(left);
        let right = new_right.as_ref().unwrap_or(right);
        let typed = (self.compile_expression(left)?, self.compile_expression(right)?);
        compare(operator, left, typed.0, right, typed.1)
    }

    fn field(&mut self, inner: &Expr, name: &str) -> Result<TypedExpr> {
        let typed = self.compile_expression(inner)?;
        let Some(SqlType::Struct(fields)) = &typed.kind else {
            refuse!(
                "Expected STRUCT type, got: {}",
                typed.kind.map_or("null".to_owned(), |kind| kind.to_string())
            );
        };
        let Some(index) = fields.iter().position(|(field, _)| field == name) else {
            let known = fields.iter().map(|(field, _)| &field[..]);
            let hint = ottla_java::similar::nearest(name, known)
                .map(|suggestion| format!(" Did you mean {suggestion}?"));
            refuse!("Could not find field '{name}' in '{inner}'.{}", hint.unwrap_or_default());
        };
        let kind = fields[index].1.clone();
        Ok(TypedExpr::new(kind, move |scope| match (typed.eval)(scope)? {
            Datum::Struct(fields) => {
                Ok(fields.get(index).map(|(_, value)| value.clone()).unwrap_or_default())
            }
            _ => Ok(Datum::Null),
        }))
    }

    fn subscript(&mut self, inner: &Expr, index: &Expr) -> Result<TypedExpr> {
        let typed = self.compile_expression(inner)?;
        let index = self.compile_expression(index)?;
        // A single part of a string is found without building the array.
        if matches!(inner, Expr::Call(name, _) if name == "SPLIT")
            && typed.kind == Some(SqlType::array(SqlType::String))
            && let Form::Call(split) = &*typed.form
            && let Form::Literal(Datum::Integer(position @ 1..)) = *index.form
        {
            let body = Arc::new(move |arguments: &[Datum]| {
                Ok(split_part(arguments, position as usize - 1))
            });
            return Ok(
                Call { body, growth: None, ..split.clone() }.into_expression(Some(SqlType::String))
            );
        }
        match &typed.kind {
            Some(SqlType::Array(element)) => {
                let element = (**element).clone();
                Ok(TypedExpr::new(element, move |scope| {
                    let Datum::Array(elements) = (typed.eval)(scope)? else {
                        return Ok(Datum::Null);
                    };
                    let index = (index.eval)(scope)?.as_i64().ok_or("an index is null")?;
                    let count = i64::try_from(elements.len()).unwrap_or(i64::MAX);
                    let position = if index < 0 { count + index } else { index - 1 };
                    let position = usize::try_from(position).ok();
                    Ok(position
                        .and_then(|position| elements.get(position))
                        .cloned()
                        .unwrap_or_default())
                }))
            }
            Some(SqlType::Map(key, value)) => {
                let key = (**key).clone();
                let value = (**value).clone();
                Ok(TypedExpr::new(value, move |scope| {
                    let Datum::Map(entries) = (typed.eval)(scope)? else { return Ok(Datum::Null) };
                    let expected = cast::convert(&(index.eval)(scope)?, &key)?;
                    Ok(entries.get(&expected).cloned().unwrap_or_default())
                }))
            }
            kind => {
                let kind = kind.as_ref().map_or("null".to_owned(), SqlType::to_string);
                refuse!("Subscript expression ({inner}) do not apply to {kind}.")
            }
        }
    }

    fn negation(&mut self, expression: &Expr, inner: &Expr) -> Result<TypedExpr> {
        let inner = self.compile_expression(inner)?;
        if !inner.kind.as_ref().is_some_and(SqlType::is_numeric) {
            let kind = inner.kind.map_or("NULL", |kind| kind.base_type_name());
            refuse!(
                "Error processing expression: {expression}. Unsupported arithmetic types. {kind}"
            );
        }
        let kind = inner.kind.clone();
        Ok(TypedExpr::new(kind, move |scope| {
            Ok(match (inner.eval)(scope)? {
                Datum::Integer(number) => {
                    Datum::from_integer(-i128::from(number), &SqlType::Integer)?
                }
                Datum::Bigint(number) => {
                    Datum::from_integer(-i128::from(number), &SqlType::Bigint)?
                }
                Datum::Double(number) => Datum::Double(-number),
                Datum::Decimal(number) => Datum::Decimal(number.negated()),
                _ => return Err("an operand is null".to_owned()),
            })
        }))
    }

    fn call(&mut self, name: &str, arguments: &[Expr]) -> Result<TypedExpr> {
        let typed = arguments
            .iter()
            .map(|argument| self.compile_expression(argument))
            .collect::<Result<Vec<_>>>()?;
        let kinds: Vec<_> = typed.iter().map(|argument| argument.kind.clone()).collect();
        if self.functions.is_aggregate(name) || self.functions.is_table_function(name) {
            refuse!("Function {name} cannot be used here.");
        }
        let function = self.functions.resolve(name, &kinds)?;
        let arguments: Vec<_> = typed
            .into_iter()
            .zip(function.arguments)
            .map(|(argument, kind)| match kind {
                Some(kind) if argument.kind.is_some() => cast_to(argument, kind),
                _ => argument,
            })
            .collect();
        let call = Call {
            arguments,
            is_strict: function.is_strict,
            body: function.body,
            growth: growth(name),
            memory_limit: self.memory_limit,
        };
        Ok(call.into_expression(function.result))
    }

    fn in_list(&mut self, value: &Expr, items: &[Expr]) -> Result<TypedExpr> {
        let all: Vec<_> = std::iter::once(value).chain(items).collect();
        let mut typed = self.coerce_to_common_type(&all)?.1;
        let value = typed.remove(0);
        let form = Form::In(value.clone(), typed.clone());
        Ok(TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
            let expected = (value.eval)(scope)?;
            for item in &typed {
                if evaluate_comparison(Comparison::Equal, &expected, &(item.eval)(scope)?) {
                    return Ok(Datum::Boolean(true));
                }
            }
            Ok(Datum::Boolean(false))
        }))
    }

    fn case(&mut self, whens: &[(Expr, Expr)], otherwise: Option<&Expr>) -> Result<TypedExpr> {
        let mut branches = Vec::new();
        let mut kind: Option<SqlType> = None;
        for (when, then) in whens {
            let condition = self.compile_expression(when)?;
            if condition.kind != Some(SqlType::Boolean) {
                let found = condition.kind.map_or("null".to_owned(), |kind| kind.to_string());
                refuse!("WHEN operand type should be boolean.\nType for '{when}' is {found}");
            }
            let result = self.compile_expression(then)?;
            match (&kind, &result.kind) {
                (Some(kind), Some(found)) if kind != found => refuse!(
                    "Invalid Case expression. Type for all 'THEN' clauses should be the same.\nTHEN expression \
                     'WHEN {when} THEN {then}' has type: {found}.\nPrevious THEN expression(s) type: {kind}."
                ),
                (None, found) => kind = found.clone(),
                _ => {}
            }
            branches.push((condition, result));
        }
        let otherwise =
            otherwise.map(|otherwise| self.compile_expression(otherwise)).transpose()?;
        if let Some(found) = otherwise.as_ref().and_then(|otherwise| otherwise.kind.as_ref()) {
            match &kind {
                Some(kind) if kind != found => refuse!(
                    "Invalid Case expression. Type for the default clause should be the same as for 'THEN' clauses.\n\
                     THEN type: {kind}.\nDEFAULT type: {found}."
                ),
                _ => kind = Some(found.clone()),
            }
        }
        let Some(kind) = kind else {
            refuse!("Invalid Case expression. All case branches have a NULL type");
        };
        Ok(case(Some(kind), branches, otherwise))
    }

    fn array(&mut self, items: &[Expr]) -> Result<TypedExpr> {
        if items.is_empty() {
            refuse!(
                "Array constructor cannot be empty. Please supply at least one element (see \
                 https://github.com/confluentinc/ksql/issues/4239)."
            );
        }
        let (kind, typed) = self.coerce_to_common_type(&items.iter().collect::<Vec<_>>())?;
        let Some(kind) = kind else {
            refuse!(
                "Cannot construct an array with all NULL elements (see \
                 https://github.com/confluentinc/ksql/issues/4239). As a workaround, you may cast a NULL value to the \
                 desired type."
            );
        };
        Ok(self.build_array(SqlType::array(kind), typed))
    }

    /// Wraps an element of an array, map or struct so that, by default, an error sets only that
    /// element to null.
    fn element(&self, part: TypedExpr) -> TypedExpr {
        if is_enabled(self.settings, "ksql.nested.error.set.null") {
            null_on_error(part)
        } else {
            part
        }
    }

    pub(super) fn build_array(&self, kind: SqlType, items: Vec<TypedExpr>) -> TypedExpr {
        let items: Vec<_> = items.into_iter().map(|item| self.element(item)).collect();
        self.memory_limit.apply_to(TypedExpr::new(kind, move |scope| {
            let values = items.iter().map(|item| (item.eval)(scope));
            Ok(Datum::Array(values.collect::<std::result::Result<Arc<[Datum]>, _>>()?))
        }))
    }

    fn map(&mut self, entries: &[(Expr, Expr)]) -> Result<TypedExpr> {
        if entries.is_empty() {
            refuse!(
                "Map constructor cannot be empty. Please supply at least one key value pair (see \
                 https://github.com/confluentinc/ksql/issues/4239)."
            );
        }
        let (key, keys) =
            self.coerce_to_common_type(&entries.iter().map(|(key, _)| key).collect::<Vec<_>>())?;
        let (value, values) = self
            .coerce_to_common_type(&entries.iter().map(|(_, value)| value).collect::<Vec<_>>())?;
        let (Some(key), Some(value)) = (key, value) else {
            refuse!(
                "Cannot construct a map with all NULL values (see https://github.com/confluentinc/ksql/issues/4239). As \
                 a workaround, you may cast a NULL value to the desired type."
            );
        };
        Ok(self.build_map(SqlType::map(key, value), keys.into_iter().zip(values).collect()))
    }

    pub(super) fn build_map(
        &self,
        kind: SqlType,
        entries: Vec<(TypedExpr, TypedExpr)>,
    ) -> TypedExpr {
        let entries: Vec<_> = entries
            .into_iter()
            .map(|(key, value)| (self.element(key), self.element(value)))
            .collect();
        self.memory_limit.apply_to(TypedExpr::new(kind, move |scope: Scope<'_>| {
            let mut values = Vec::with_capacity(entries.len());
            for (key, value) in &entries {
                values.push(((key.eval)(scope)?, (value.eval)(scope)?));
            }
            Ok(Datum::map(values))
        }))
    }

    fn structure(&mut self, fields: &[(String, Expr)]) -> Result<TypedExpr> {
        let mut parts: Vec<(String, TypedExpr)> = Vec::new();
        let mut kinds = Vec::new();
        for (name, value) in fields {
            if parts.iter().any(|(other, _)| other == name) {
                refuse!("Duplicate field names found in STRUCT: '{value} AS {name}'");
            }
            let typed = self.compile_expression(value)?;
            let Some(kind) = &typed.kind else {
                refuse!(
                    "The field {name} of a STRUCT has no type. As a workaround, you may cast a NULL value to the desired type."
                );
            };
            kinds.push((name.clone(), kind.clone()));
            parts.push((name.clone(), typed));
        }
        Ok(self.build_struct(SqlType::Struct(kinds), parts))
    }

    pub(super) fn build_struct(
        &self,
        kind: SqlType,
        fields: Vec<(String, TypedExpr)>,
    ) -> TypedExpr {
        let fields: Vec<(Arc<str>, TypedExpr)> =
            fields.into_iter().map(|(name, value)| (name.into(), self.element(value))).collect();
        self.memory_limit.apply_to(TypedExpr::new(kind, move |scope| {
            let values =
                fields.iter().map(|(name, value)| Ok((name.clone(), (value.eval)(scope)?)));
            Ok(Datum::Struct(values.collect::<std::result::Result<Arc<[_]>, String>>()?))
        }))
    }
}

/// Builds a `CASE` expression from its conditions and results.
pub(super) fn case(
    kind: Option<SqlType>,
    branches: Vec<(TypedExpr, TypedExpr)>,
    otherwise: Option<TypedExpr>,
) -> TypedExpr {
    let otherwise = otherwise.unwrap_or_else(|| TypedExpr::literal(None, Datum::Null));
    let form = Form::Case(branches.clone(), otherwise.clone());
    TypedExpr::with_form(kind, form, move |scope| {
        for (condition, then) in &branches {
            if to_boolean((condition.eval)(scope))? {
                return (then.eval)(scope);
            }
        }
        (otherwise.eval)(scope)
    })
}

fn and(left: TypedExpr, right: TypedExpr) -> TypedExpr {
    let form = Form::And(left.clone(), right.clone());
    TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
        Ok(Datum::Boolean(to_boolean((left.eval)(scope))? && to_boolean((right.eval)(scope))?))
    })
}

fn null_on_error(inner: TypedExpr) -> TypedExpr {
    let fallible = inner.eval.clone();
    let eval = move |scope: Scope<'_>| {
        Ok(fallible(scope).unwrap_or_else(|error| {
            scope.on_error.inspect(|report| report(&error));
            Datum::Null
        }))
    };
    TypedExpr { eval: Arc::new(eval), ..inner }
}
