//! Arithmetic and comparison operators.

use std::cmp::Ordering;

use ottla_java::decimal::{Decimal, Rounding};

use super::cast::fit_decimal;
use super::{Form, Scope, TypedExpr};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::functions::CallResult;
use crate::functions::signature::widens;
use crate::parser::syntax::{Arithmetic, Comparison, Expr};
use crate::types::SqlType;

fn type_name(kind: Option<&SqlType>) -> &'static str {
    kind.map_or("NULL", SqlType::base_type_name)
}

fn name_or_null(kind: &Option<SqlType>) -> String {
    kind.as_ref().map_or("null".to_owned(), SqlType::to_string)
}

/// Returns the result type of an arithmetic operation, or `None` if the operand types are not
/// supported.
fn arithmetic_type(operator: Arithmetic, left: &SqlType, right: &SqlType) -> Option<SqlType> {
    if operator == Arithmetic::Add && *left == SqlType::String && *right == SqlType::String {
        return Some(SqlType::String);
    }
    if !left.is_numeric() || !right.is_numeric() {
        return None;
    }
    if *left == SqlType::Double || *right == SqlType::Double {
        return Some(SqlType::Double);
    }
    if !matches!(left, SqlType::Decimal(..)) && !matches!(right, SqlType::Decimal(..)) {
        let is_wide = *left == SqlType::Bigint || *right == SqlType::Bigint;
        return Some(if is_wide { SqlType::Bigint } else { SqlType::Integer });
    }
    let (p1, s1) = left.precision_and_scale()?;
    let (p2, s2) = right.precision_and_scale()?;
    let scale = s1.max(s2);
    let (precision, scale) = match operator {
        Arithmetic::Add | Arithmetic::Subtract => (scale + (p1 - s1).max(p2 - s2) + 1, scale),
        Arithmetic::Multiply => (p1 + p2 + 1, s1 + s2),
        Arithmetic::Divide => {
            let scale = (s1 + p2 + 1).max(6);
            (p1 - s1 + s2 + scale, scale)
        }
        Arithmetic::Modulo => ((p1 - s1).min(p2 - s2) + scale, scale),
    };
    Some(SqlType::Decimal(precision, scale))
}

/// Compiles an arithmetic operation or a string concatenation with `+`.
pub(super) fn arithmetic(
    expression: &Expr,
    operator: Arithmetic,
    left: TypedExpr,
    right: TypedExpr,
) -> Result<TypedExpr> {
    let (Some(a), Some(b)) = (&left.kind, &right.kind) else {
        refuse!(
            "Error processing expression: {expression}. Arithmetic on types {} and {} are not supported.",
            name_or_null(&left.kind),
            name_or_null(&right.kind)
        );
    };
    let kind = arithmetic_type(operator, a, b);
    let Some(kind) = kind else {
        refuse!(
            "Error processing expression: {expression}. Unsupported arithmetic types. {} {}",
            type_name(left.kind.as_ref()),
            type_name(right.kind.as_ref())
        );
    };
    let result = kind.clone();
    let form = Form::Arithmetic(operator, left.clone(), right.clone());
    let eval = move |scope: Scope<'_>| {
        left.with_value(scope, |a| {
            right.with_value(scope, |b| calculate(operator, a, b, &result))?
        })?
    };
    Ok(TypedExpr::with_form(kind, form, eval))
}

/// Computes the result of an arithmetic operation, which has the type `kind`.
pub(crate) fn calculate(operator: Arithmetic, a: &Datum, b: &Datum, kind: &SqlType) -> CallResult {
    if a.is_null() || b.is_null() {
        return Err("an operand is null".to_owned());
    }
    let by_zero = || "/ by zero".to_owned();
    match kind {
        SqlType::String => {
            let texts = [a, b].map(|operand| operand.as_str().unwrap_or_default());
            Ok(Datum::string(texts.concat()))
        }
        SqlType::Double => {
            let a = a.as_f64().unwrap_or(f64::NAN);
            let b = b.as_f64().unwrap_or(f64::NAN);
            Ok(Datum::Double(calculate_double(operator, a, b)))
        }
        SqlType::Decimal(precision, scale) => {
            let (Some(a), Some(b)) = (a.as_decimal(), b.as_decimal()) else {
                return Err("an operand is not a number".to_owned());
            };
            calculate_decimal(operator, &a, &b, *precision, *scale)
        }
        _ => {
            let a = i128::from(a.as_i64().unwrap_or_default());
            let b = i128::from(b.as_i64().unwrap_or_default());
            let result = match operator {
                Arithmetic::Add => a + b,
                Arithmetic::Subtract => a - b,
                Arithmetic::Multiply => a * b,
                Arithmetic::Divide => a.checked_div(b).ok_or_else(by_zero)?,
                Arithmetic::Modulo => a.checked_rem(b).ok_or_else(by_zero)?,
            };
            Datum::from_integer(result, kind)
        }
    }
}

#[inline]
pub(crate) fn calculate_double(operator: Arithmetic, a: f64, b: f64) -> f64 {
    match operator {
        Arithmetic::Add => a + b,
        Arithmetic::Subtract => a - b,
        Arithmetic::Multiply => a * b,
        Arithmetic::Divide => a / b,
        Arithmetic::Modulo => a % b,
    }
}

fn calculate_decimal(
    operator: Arithmetic,
    a: &Decimal,
    b: &Decimal,
    precision: u32,
    scale: u32,
) -> CallResult {
    let by_zero = || "Division by zero".to_owned();
    let digits = i32::try_from(scale).unwrap_or(i32::MAX);
    let result = match operator {
        Arithmetic::Add => a.plus(b),
        Arithmetic::Subtract => a.minus(b),
        Arithmetic::Multiply => a.times(b),
        Arithmetic::Divide => a.divided_by(b, digits).ok_or_else(by_zero)?,
        Arithmetic::Modulo => a.remainder(b).ok_or_else(by_zero)?,
    };
    fit_decimal(&result.with_scale(digits, Rounding::HalfUp), precision, scale)
}

/// Returns true if the operator can compare values of the two types.
fn is_comparable(operator: Comparison, left: &SqlType, right: &SqlType) -> bool {
    let is_equality = matches!(
        operator,
        Comparison::Equal | Comparison::NotEqual | Comparison::Distinct | Comparison::NotDistinct
    );
    match (left, right) {
        (SqlType::Boolean, SqlType::Boolean) => is_equality,
        (SqlType::Array(_), SqlType::Array(_))
        | (SqlType::Map(..), SqlType::Map(..))
        | (SqlType::Struct(_), SqlType::Struct(_)) => is_equality && left == right,
        (SqlType::Date, SqlType::Timestamp) | (SqlType::Timestamp, SqlType::Date) => true,
        (SqlType::String, other) | (other, SqlType::String) if other.is_temporal() => true,
        _ => left == right || left.is_numeric() && right.is_numeric(),
    }
}

/// Compiles a comparison. Null is not equal to, less than or greater than any value.
pub(super) fn compare(
    operator: Comparison,
    left: &Expr,
    first: TypedExpr,
    right: &Expr,
    second: TypedExpr,
) -> Result<TypedExpr> {
    match (&first.kind, &second.kind) {
        (Some(a), Some(b)) if !is_comparable(operator, a, b) => {
            refuse!("Cannot compare {left} ({a}) to {right} ({b}) with {}.", operator.name());
        }
        (Some(_), Some(_)) => {}
        _ if matches!(operator, Comparison::Distinct | Comparison::NotDistinct) => {}
        (a, b) => refuse!(
            "Comparison with NULL not supported: {} {operator} {}\nUse 'IS NULL' or 'IS NOT NULL' instead.",
            type_name(a.as_ref()),
            type_name(b.as_ref())
        ),
    }
    let (first, second) = coerce_temporal(first, second);
    let form = Form::Compare(operator, first.clone(), second.clone());
    let eval = move |scope: Scope<'_>| {
        first.with_value(scope, |a| {
            second.with_value(scope, |b| Datum::Boolean(evaluate_comparison(operator, a, b)))
        })?
    };
    Ok(TypedExpr::with_form(SqlType::Boolean, form, eval))
}

/// Converts a string operand to the other operand's temporal type, and a date to a timestamp where
/// necessary.
fn coerce_temporal(left: TypedExpr, right: TypedExpr) -> (TypedExpr, TypedExpr) {
    let (Some(a), Some(b)) = (&left.kind, &right.kind) else { return (left, right) };
    let as_date =
        |kind: &SqlType| if *kind == SqlType::Date { SqlType::Timestamp } else { kind.clone() };
    if widens(a, b) && *a == SqlType::String || (a, b) == (&SqlType::Date, &SqlType::Timestamp) {
        let kind = as_date(b);
        let from = kind.clone();
        let to = b.clone();
        let right = if from == to { right } else { cast_to(right, from.clone()) };
        return (cast_to(left, kind), right);
    }
    if widens(b, a) && *b == SqlType::String || (a, b) == (&SqlType::Timestamp, &SqlType::Date) {
        let (right, left) = coerce_temporal(right, left);
        return (left, right);
    }
    (left, right)
}

/// Wraps an expression in a conversion to `kind`.
pub(super) fn cast_to(inner: TypedExpr, kind: SqlType) -> TypedExpr {
    let to = kind.clone();
    let form = Form::Cast(inner.clone());
    TypedExpr::with_form(kind, form, move |scope| super::cast::convert(&(inner.eval)(scope)?, &to))
}

/// Compares two values. Returns `None` if either is NaN.
fn compare_values(a: &Datum, b: &Datum) -> Option<Ordering> {
    match (a, b) {
        (Datum::Double(_), _) | (_, Datum::Double(_)) => a.as_f64()?.partial_cmp(&b.as_f64()?),
        _ => Some(a.cmp(b)),
    }
}

/// Returns the result of a comparison.
pub(crate) fn evaluate_comparison(operator: Comparison, a: &Datum, b: &Datum) -> bool {
    if a.is_null() || b.is_null() {
        return match operator {
            Comparison::Distinct => a.is_null() != b.is_null(),
            Comparison::NotDistinct => a.is_null() == b.is_null(),
            _ => false,
        };
    }
    match compare_values(a, b) {
        Some(ordering) => satisfies(operator, ordering),
        None => matches!(operator, Comparison::NotEqual | Comparison::Distinct),
    }
}

/// Returns the result of a comparison whose operands have this order.
#[inline]
pub(crate) fn satisfies(operator: Comparison, ordering: Ordering) -> bool {
    match operator {
        Comparison::Equal | Comparison::NotDistinct => ordering.is_eq(),
        Comparison::NotEqual | Comparison::Distinct => ordering.is_ne(),
        Comparison::Less => ordering.is_lt(),
        Comparison::LessOrEqual => ordering.is_le(),
        Comparison::Greater => ordering.is_gt(),
        Comparison::GreaterOrEqual => ordering.is_ge(),
    }
}
