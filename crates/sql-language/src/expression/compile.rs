//! Compiles each kind of expression into a function of a row.

use std::sync::Arc;

use super::MISSING_FIELD;
use super::coerce::decimal_type;
use super::conditions::{connective, not};
use super::{Call, Compiler, Form, TypedExpr, cast};
use crate::datetime::Zone;
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::functions::{HIGHER_ORDER_FUNCTIONS, split_part};
use crate::names;
use crate::parser::Names;
use crate::parser::syntax::{Expr, IN_ZONE, LIST, PADDED, TYPE_LIMIT, UNLIMITED, WITH_DETAILS};
use crate::rules::Rules;
use crate::types::SqlType;

/// Number of nesting levels between checks of the remaining stack space. Few expressions are this
/// deep.
const STACK_CHECK_INTERVAL: usize = 32;

/// Returns the type of a literal, or `None` for null.
fn literal_type(value: &Datum) -> Option<SqlType> {
    Some(match value {
        Datum::Boolean(_) => SqlType::Boolean,
        Datum::Integer(_) => SqlType::Integer,
        Datum::Bigint(_) => SqlType::Bigint,
        Datum::Real(_) => SqlType::Real,
        Datum::Char(_) => SqlType::Char(0),
        Datum::LocalTime(_) => SqlType::LocalTime,
        Datum::LocalTimestamp(_) => SqlType::LocalTimestamp,
        Datum::Timestamptz(_) => SqlType::Timestamptz,
        Datum::Double(_) => SqlType::Double,
        Datum::Decimal(number) => decimal_type(number),
        Datum::String(_) => SqlType::String,
        Datum::Bytes(_) => SqlType::Bytes,
        Datum::Date(_) => SqlType::Date,
        Datum::Time(_) => SqlType::Time,
        Datum::Timestamp(_) => SqlType::Timestamp,
        Datum::Interval(_) => SqlType::Interval,
        Datum::Json(_) => SqlType::Json,
        Datum::Jsonb(_) => SqlType::Jsonb,
        Datum::Null | Datum::Array(_) | Datum::Map(_) | Datum::Struct(_) => return None,
    })
}

impl Names for Compiler<'_> {
    fn has_column(&self, name: &str) -> bool {
        self.columns.iter().any(|(column, _)| column == name)
    }

    /// The planners have already checked the qualifiers.
    fn has_source(&self, _alias: &str) -> bool {
        true
    }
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
        self.infer_placeholders(expression)?;
        match expression {
            Expr::Placeholder(placeholder) => {
                Ok(TypedExpr::literal(placeholder.kind().cloned(), Datum::Null))
            }
            Expr::Call(name, arguments)
                if name == IN_ZONE
                    && let [value, Expr::Literal(Datum::String(zone))] = &arguments[..] =>
            {
                let zone = Zone::from_setting(zone).map_err(crate::row_error::operation_error)?;
                let outer = self.view_zone.replace(zone);
                let typed = self.compile_expression(value);
                self.view_zone = outer;
                typed
            }
            Expr::Cast(_, kind) if let Some(value) = expression.as_typed_constant() => {
                Ok(TypedExpr::literal(Some(kind.clone()), value.clone()))
            }
            Expr::Literal(value) => {
                let literal = TypedExpr::literal(literal_type(value), value.clone());
                self.with_own_type(TypedExpr {
                    is_untyped: matches!(value, Datum::String(_)),
                    ..literal
                })
            }
            Expr::Unit(unit) => Ok(TypedExpr::literal(None, Datum::string(unit))),
            Expr::Column(_, name, _) => {
                let Some(index) = self.columns.iter().position(|(column, _)| column == name) else {
                    return match expression.reinterpreted(self) {
                        Some(call) => self.compile_node(&call),
                        None => refuse!("Unknown column {name}."),
                    };
                };
                let kind = self.columns[index].1.clone();
                self.used_columns.insert(index);
                self.with_own_type(TypedExpr::column(kind, index))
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
            Expr::Field(inner, name) => {
                let typed = self.compile_expression(inner)?;
                self.field(typed, inner, name)
            }
            Expr::Subscript(inner, index) => self.subscripts(inner, index),
            Expr::Call(name, items) if name == LIST => {
                let (element, items) = self.array_items(items)?;
                Ok(self.build_array(SqlType::array(element), items))
            }
            Expr::Call(name, arguments) if name == PADDED => {
                let text = self.compile_expression(&arguments[0])?;
                self.with_padding(text)
            }
            Expr::Call(name, arguments)
                if name == WITH_DETAILS
                    || name == TYPE_LIMIT
                        && arguments[1] == Expr::Literal(Datum::Integer(UNLIMITED as i32)) =>
            {
                Ok(TypedExpr { is_untyped: false, ..self.compile_expression(&arguments[0])? })
            }
            Expr::Call(name, arguments) if name == "COALESCE" => {
                self.in_branch(|compiler| compiler.call(name, arguments))
            }
            Expr::Call(name, arguments) if HIGHER_ORDER_FUNCTIONS.contains(&&name[..]) => {
                Ok(self.memory_limit.apply_to(self.higher_order(name, arguments)?))
            }
            Expr::Call(name, arguments) => self.call(name, arguments),
            Expr::Aggregate(_)
            | Expr::Over(_)
            | Expr::Subquery(_)
            | Expr::Resolved(_)
            | Expr::Outer(_) => {
                refuse!("{expression} cannot be used here.")
            }
            Expr::Lambda(..) => refuse!("A lambda must be an argument of a function: {expression}"),
            Expr::Negate(inner) => self.negation(expression, inner),
            Expr::Plus(inner) => self.compile_expression(inner),
            Expr::Interval(length, _) => {
                Ok(TypedExpr::literal(Some(SqlType::Interval), Datum::Interval(*length)))
            }
            Expr::Arithmetic(operator, left, right) => {
                self.arithmetic(expression, *operator, left, right)
            }
            Expr::Compare(operator, left, right) => {
                let first = self.compile_expression(left)?;
                self.comparison(*operator, left, first, right)
            }
            Expr::Between(value, low, high) => self.between(value, low, high),
            Expr::And(left, right) | Expr::Or(left, right) => {
                let left = self.condition(left)?;
                // Only a constant keeps PostgreSQL from evaluating the constants after it.
                let right = if left.used_columns.is_empty() {
                    self.in_branch(|compiler| compiler.condition(right))?
                } else {
                    self.condition(right)?
                };
                Ok(connective(left, right, matches!(expression, Expr::Or(..))))
            }
            Expr::Not(inner) => Ok(not(self.condition(inner)?)),
            Expr::In(value, items) => self.in_list(value, items),
            Expr::Like(value, pattern, escape) => {
                let default = (self.rules == Rules::Postgresql).then_some('\\');
                self.like(value, pattern, escape.or(default))
            }
            Expr::IsNull(inner) | Expr::IsNotNull(inner) => {
                let expected = matches!(expression, Expr::IsNull(_));
                let inner = self.compile_expression(inner)?;
                let form = Form::IsNull { inner: inner.clone(), expected };
                Ok(TypedExpr::with_form(SqlType::Boolean, form, move |scope| {
                    inner.with_value(scope, |value| Datum::Boolean(value.is_null() == expected))
                }))
            }
            Expr::Case(whens, otherwise) => self.searched_case(whens, otherwise.as_deref()),
            Expr::SimpleCase(value, whens, otherwise) => {
                self.simple_case(value, whens, otherwise.as_deref())
            }
            Expr::Cast(inner, kind @ SqlType::Array(_))
                if self.rules == Rules::Postgresql
                    && !kind.dimensions().1.is_nested()
                    && let Expr::Array(items) = &**inner =>
            {
                self.cast_array(items, kind)
            }
            Expr::Cast(inner, kind) => {
                let inner = self.compile_expression(inner)?;
                self.cast(inner, kind)
            }
            Expr::Array(items) => {
                let (element, items) = self.array_items(items)?;
                Ok(self.array_constructor(element, items))
            }
            Expr::Map(entries) => self.map(entries),
            Expr::Struct(fields) => self.structure(fields),
        }
    }

    pub(super) fn cast(&self, value: TypedExpr, kind: &SqlType) -> Result<TypedExpr> {
        let value = if kind.is_temporal() { self.as_instant(value) } else { value };
        self.check_cast(&value, kind)?;
        let converted = self.convert(value, kind.clone())?;
        Ok(self.null_on_error(self.memory_limit.apply_to(converted)))
    }

    pub(super) fn check_cast(&self, value: &TypedExpr, kind: &SqlType) -> Result<()> {
        match &value.kind {
            Some(from) if !cast::is_supported(from, kind, self.rules) => {
                refuse!(FeatureNotSupported, "Cast of {from} to {kind} is not supported")
            }
            _ => Ok(()),
        }
    }

    /// Compiles the access to a field of `inner`, which is already compiled.
    pub(super) fn field(&self, typed: TypedExpr, inner: &Expr, name: &str) -> Result<TypedExpr> {
        if let Some(kind) = typed.kind.as_ref().filter(|kind| kind.is_json()) {
            let name = name.to_lowercase();
            refuse!(
                UndefinedFunction,
                "{inner} is of type {kind}. Write ->'{name}' for a key, or ->({name}) for the key \
                 in a column."
            );
        }
        let Some(SqlType::Struct(fields)) = &typed.kind else {
            refuse!(
                "Expected STRUCT type, got: {}",
                typed.kind.map_or("null".to_owned(), |kind| kind.to_string())
            );
        };
        let index = names::find(name, fields.iter().map(|(field, _)| &field[..])).filter(|index| {
            // In ksqlDB's language, a name with a lowercase letter had quotes.
            self.rules == Rules::Postgresql
                || fields[*index].0 == name
                || !name.contains(char::is_lowercase)
        });
        let Some(index) = index else {
            let known = fields.iter().map(|(field, _)| &field[..]);
            let hint = ottla_java::similar::nearest(name, known)
                .map(|suggestion| format!(" Did you mean {suggestion}?"));
            refuse!(
                UndefinedColumn,
                "{MISSING_FIELD} '{name}' in '{inner}'.{}",
                hint.unwrap_or_default()
            );
        };
        let kind = fields[index].1.clone();
        let used_columns = Arc::clone(&typed.used_columns);
        let field = TypedExpr::new(kind, move |scope| match (typed.eval)(scope)? {
            Datum::Struct(fields) => {
                Ok(fields.get(index).map(|(_, value)| value.clone()).unwrap_or_default())
            }
            _ => Ok(Datum::Null),
        });
        Ok(TypedExpr { used_columns, ..field })
    }

    /// Compiles one subscript of `inner`, which is already compiled.
    pub(super) fn subscript(
        &mut self,
        typed: TypedExpr,
        inner: &Expr,
        index: &Expr,
    ) -> Result<TypedExpr> {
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
                let is_integer = index.kind.as_ref().is_none_or(SqlType::is_integer);
                let index = if self.is_standard() && !is_integer {
                    self.convert(index, SqlType::Bigint)?
                } else {
                    index
                };
                let index = self.operand(index, "an index is null");
                let counts_back = self.rules != Rules::Postgresql;
                Ok(TypedExpr::new(element, move |scope| {
                    let Datum::Array(elements) = (typed.eval)(scope)? else {
                        return Ok(Datum::Null);
                    };
                    let index = match (index.eval)(scope)? {
                        Datum::Null => return Ok(Datum::Null),
                        index => index.as_i64().ok_or("an index is not an integer")?,
                    };
                    let count = i64::try_from(elements.len()).unwrap_or(i64::MAX);
                    let position = if index < 0 && counts_back {
                        count + index
                    } else {
                        index.saturating_sub(1)
                    };
                    let position = usize::try_from(position).ok();
                    Ok(position
                        .and_then(|position| elements.get(position))
                        .cloned()
                        .unwrap_or_default())
                }))
            }
            Some(SqlType::Jsonb) => self.jsonb_subscript(typed, index),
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
}
