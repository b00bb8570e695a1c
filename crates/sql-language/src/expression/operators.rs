//! Arithmetic and comparison operators.

use std::cmp::Ordering;

use ottla_java::decimal::{Decimal, Rounding};

use super::cast::fit_decimal;
use super::{Compiler, Form, Scope, TypedExpr, postgresql_cast};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::functions::CallResult;
use crate::interval::{Interval, in_range};
use crate::numeric::{self, DIVISION_BY_ZERO};
use crate::parser::syntax::{Arithmetic, Comparison, Expr};
use crate::rules::Rules;
use crate::types::SqlType;

const NULL_OPERAND: &str = "an operand is null";
/// A result with more digits is a `NUMERIC` in PostgreSQL's language.
const FIXED_PRECISION_MAX: u32 = 900;

pub(super) fn type_name(kind: Option<&SqlType>) -> &'static str {
    kind.map_or("NULL", SqlType::base_type_name)
}

fn name_or_null(kind: &Option<SqlType>) -> String {
    kind.as_ref().map_or("null".to_owned(), SqlType::to_string)
}

/// Returns the result type of an arithmetic operation, or `None` if the operand types are not
/// supported.
fn arithmetic_type(
    operator: Arithmetic,
    left: &SqlType,
    right: &SqlType,
    rules: Rules,
) -> Option<SqlType> {
    if operator == Arithmetic::Add && *left == SqlType::String && *right == SqlType::String {
        return Some(SqlType::String);
    }
    if !left.is_numeric() || !right.is_numeric() {
        return None;
    }
    if left == right && matches!(left, SqlType::Smallint | SqlType::Real) {
        return Some(left.clone());
    }
    if left.is_floating() || right.is_floating() {
        return Some(SqlType::Double);
    }
    if !left.is_decimal() && !right.is_decimal() {
        let is_wide = *left == SqlType::Bigint || *right == SqlType::Bigint;
        return Some(if is_wide { SqlType::Bigint } else { SqlType::Integer });
    }
    let (Some((p1, s1)), Some((p2, s2))) =
        (left.precision_and_scale(), right.precision_and_scale())
    else {
        return Some(SqlType::Numeric);
    };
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
    // The other operators give PostgreSQL's scale.
    let is_unconstrained = operator == Arithmetic::Divide || precision > FIXED_PRECISION_MAX;
    Some(if is_unconstrained && rules == Rules::Postgresql {
        SqlType::Numeric
    } else {
        SqlType::Decimal(precision, scale)
    })
}

impl Compiler<'_> {
    /// Compiles an arithmetic operation or a string concatenation with `+`.
    pub(super) fn arithmetic(
        &mut self,
        expression: &Expr,
        operator: Arithmetic,
        left: &Expr,
        right: &Expr,
    ) -> Result<TypedExpr> {
        let left = self.compile_expression(left)?;
        let right = self.compile_expression(right)?;
        if operator == Arithmetic::Subtract && left.kind == Some(SqlType::Jsonb) {
            return self.typed_call("-", &[], vec![left, right]);
        }
        let left = self.as_instant_beside(self.as_number(left, &right)?, &right);
        let mut right = self.as_instant_beside(self.as_number(right, &left)?, &left);
        if let Some(typed) = self.temporal_arithmetic(operator, &left, &right)? {
            return Ok(typed);
        }
        let (Some(a), Some(b)) = (&left.kind, &right.kind) else {
            if self.is_standard() {
                return Ok(TypedExpr::literal(left.kind.or(right.kind), Datum::Null));
            }
            refuse!(
                "Error processing expression: {expression}. Arithmetic on types {} and {} are not supported.",
                name_or_null(&left.kind),
                name_or_null(&right.kind)
            );
        };
        let Some(kind) = arithmetic_type(operator, a, b, self.rules) else {
            refuse!(
                "Error processing expression: {expression}. Unsupported arithmetic types. {} {}",
                a.base_type_name(),
                b.base_type_name()
            );
        };
        let divides = matches!(operator, Arithmetic::Divide | Arithmetic::Modulo);
        if divides && kind == SqlType::Double && self.rules == Rules::Standard {
            right = self.strict_call(b.clone(), vec![right.clone()], |values| match &values[0] {
                zero if zero.as_f64() == Some(0.0) => Err("Division by zero".to_owned()),
                divisor => Ok(divisor.clone()),
            });
        }
        let is_constant = left.as_literal().is_some() && right.as_literal().is_some();
        let left = self.operand(left, NULL_OPERAND);
        let right = self.operand(right, NULL_OPERAND);
        let result = kind.clone();
        let form = Form::Arithmetic(operator, left.clone(), right.clone());
        let allows_overflow = kind == SqlType::Double && self.rules != Rules::Postgresql;
        let unchecked = move |a: &Datum, b: &Datum| match (a.as_f64(), b.as_f64()) {
            (Some(a), Some(b)) => Ok(Datum::Double(calculate_double(operator, a, b))),
            _ => Ok(Datum::Null),
        };
        let eval = move |scope: Scope<'_>| {
            left.with_value(scope, |a| {
                right.with_value(scope, |b| {
                    if allows_overflow {
                        unchecked(a, b)
                    } else {
                        calculate(operator, a, b, &result)
                    }
                })?
            })?
        };
        let typed = self.memory_limit.apply_to(TypedExpr::with_form(kind, form, eval));
        Ok(self.fallible(typed, is_constant))
    }

    /// Reads a string literal as a number if the other operand is one, as PostgreSQL does.
    fn as_number(&self, operand: TypedExpr, other: &TypedExpr) -> Result<TypedExpr> {
        match (operand.as_literal(), &other.kind) {
            (Some(Datum::String(_)), Some(kind))
                if kind.is_numeric() && self.rules == Rules::Postgresql =>
            {
                self.convert(
                    operand,
                    if kind.is_decimal() { SqlType::Numeric } else { kind.clone() },
                )
            }
            _ => Ok(operand),
        }
    }

    pub(super) fn negation(&mut self, expression: &Expr, inner: &Expr) -> Result<TypedExpr> {
        let inner = self.compile_expression(inner)?;
        match &inner.kind {
            None if self.is_standard() => return Ok(inner),
            Some(kind) if kind.is_numeric() || *kind == SqlType::Interval => {}
            kind => refuse!(
                "Error processing expression: {expression}. Unsupported arithmetic types. {}",
                type_name(kind.as_ref())
            ),
        }
        let is_constant = inner.as_literal().is_some();
        let inner = self.operand(inner, NULL_OPERAND);
        let kind = inner.kind.clone().expect("the operand has a type");
        let typed = TypedExpr::new(kind.clone(), move |scope| {
            Ok(match (inner.eval)(scope)? {
                Datum::Integer(number) => Datum::from_integer(-i128::from(number), &kind)?,
                Datum::Real(number) => Datum::Real(-number),
                Datum::Bigint(number) => {
                    Datum::from_integer(-i128::from(number), &SqlType::Bigint)?
                }
                Datum::Double(number) => Datum::Double(-number),
                Datum::Decimal(number) => Datum::Decimal(number.negated()),
                Datum::Interval(length) => {
                    Datum::Interval(in_range(Interval::default().minus(length))?)
                }
                _ => Datum::Null,
            })
        });
        Ok(self.fallible(typed, is_constant))
    }
}

/// Computes the result of an arithmetic operation, which has the type `kind`. For doubles, it has
/// the errors of PostgreSQL's language, which the other rules do not raise.
pub fn calculate(operator: Arithmetic, a: &Datum, b: &Datum, kind: &SqlType) -> CallResult {
    if a.is_null() || b.is_null() {
        return Ok(Datum::Null);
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
            checked_double(operator, a, b).map(Datum::Double).map_err(str::to_owned)
        }
        // A double has enough digits for the rounding to be that of a single operation.
        SqlType::Real => {
            let [a, b] = [a, b].map(|operand| operand.as_f64().unwrap_or(f64::NAN));
            postgresql_cast::real(checked_double(operator, a, b)?)
        }
        SqlType::Numeric => {
            let (Some(a), Some(b)) = (a.as_decimal(), b.as_decimal()) else {
                return Err("an operand is not a number".to_owned());
            };
            let result = match operator {
                Arithmetic::Add => numeric::checked(a.plus(&b)),
                Arithmetic::Subtract => numeric::checked(a.minus(&b)),
                Arithmetic::Multiply => numeric::multiply(&a, &b),
                Arithmetic::Divide => numeric::divide(&a, &b),
                Arithmetic::Modulo => numeric::checked(a.remainder(&b).ok_or(DIVISION_BY_ZERO)?),
            };
            result.map(Datum::Decimal)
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

/// Fails on division by zero, if finite operands give an infinite result, and if a product or a
/// quotient is lost in zero.
#[inline]
pub fn checked_double(
    operator: Arithmetic,
    a: f64,
    b: f64,
) -> std::result::Result<f64, &'static str> {
    let result = calculate_double(operator, a, b);
    let scales = matches!(operator, Arithmetic::Multiply | Arithmetic::Divide);
    if result.is_normal() {
        Ok(result)
    } else if b == 0.0 && !a.is_nan() && matches!(operator, Arithmetic::Divide | Arithmetic::Modulo)
    {
        Err(DIVISION_BY_ZERO)
    } else if !a.is_finite() || !b.is_finite() {
        Ok(result)
    } else if result.is_infinite() {
        Err("Value out of range: overflow")
    } else if scales && result == 0.0 && a != 0.0 && b != 0.0 {
        Err("Value out of range: underflow")
    } else {
        Ok(result)
    }
}

#[inline]
fn calculate_double(operator: Arithmetic, a: f64, b: f64) -> f64 {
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
pub(super) fn is_comparable(
    operator: Comparison,
    left: &SqlType,
    right: &SqlType,
    rules: Rules,
) -> bool {
    let is_equality = matches!(
        operator,
        Comparison::Equal | Comparison::NotEqual | Comparison::Distinct | Comparison::NotDistinct
    );
    match (left, right) {
        (SqlType::Boolean, SqlType::Boolean) => is_equality || rules.is_standard(),
        (SqlType::Json, _) => false,
        (SqlType::Array(left), SqlType::Array(right)) if rules == Rules::Postgresql => {
            let are_alike = left == right || left.is_numeric() && right.is_numeric();
            are_alike && is_comparable(operator, left, right, rules)
        }
        (SqlType::Array(_), SqlType::Array(_))
        | (SqlType::Map(..), SqlType::Map(..))
        | (SqlType::Struct(_), SqlType::Struct(_)) => is_equality && left == right,
        _ if left.has_date() && right.has_date() || left.is_string() && right.is_string() => true,
        (SqlType::String, other) | (other, SqlType::String) if other.is_temporal() => true,
        _ => left == right || left.is_numeric() && right.is_numeric(),
    }
}

/// Compares two values. Under ksqlDB's rules, NaN has no order. Under the standard rules, it equals
/// itself and exceeds every other number.
fn compare_values(a: &Datum, b: &Datum, rules: Rules) -> Option<Ordering> {
    if let (Datum::Array(a), Datum::Array(b), Rules::Postgresql) = (a, b, rules) {
        // NULL equals itself here, and exceeds every other element.
        let mut orderings = a.iter().zip(b.iter()).map(|pair| match pair {
            (Datum::Null, _) | (_, Datum::Null) => Some(pair.0.is_null().cmp(&pair.1.is_null())),
            (a, b) => compare_values(a, b, rules),
        });
        let difference = orderings.find(|ordering| *ordering != Some(Ordering::Equal));
        return difference.unwrap_or_else(|| Some(a.len().cmp(&b.len())));
    }
    if !a.is_floating() && !b.is_floating() {
        return Some(rules.collation().compare(a, b));
    }
    let a = a.as_f64()?;
    let b = b.as_f64()?;
    a.partial_cmp(&b).or_else(|| rules.is_standard().then(|| a.is_nan().cmp(&b.is_nan())))
}

/// Returns the result of a comparison, which is `None` if it is unknown.
pub fn evaluate_comparison(
    operator: Comparison,
    a: &Datum,
    b: &Datum,
    rules: Rules,
) -> Option<bool> {
    if a.is_null() || b.is_null() {
        return match operator {
            Comparison::Distinct => Some(a.is_null() != b.is_null()),
            Comparison::NotDistinct => Some(a.is_null() == b.is_null()),
            _ => None,
        };
    }
    Some(match compare_values(a, b, rules) {
        Some(ordering) => satisfies(operator, ordering),
        None => matches!(operator, Comparison::NotEqual | Comparison::Distinct),
    })
}

/// Returns the result of a comparison whose operands have this order.
#[inline]
pub fn satisfies(operator: Comparison, ordering: Ordering) -> bool {
    match operator {
        Comparison::Equal | Comparison::NotDistinct => ordering.is_eq(),
        Comparison::NotEqual | Comparison::Distinct => ordering.is_ne(),
        Comparison::Less => ordering.is_lt(),
        Comparison::LessOrEqual => ordering.is_le(),
        Comparison::Greater => ordering.is_gt(),
        Comparison::GreaterOrEqual => ordering.is_ge(),
    }
}
