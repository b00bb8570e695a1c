//! Arithmetic and comparisons on borrowed values. Any case that is not plain goes to the functions
//! that rows use.

use super::{IntegerKind, SmallDecimal, ValueRef};
use crate::expression::operators::{checked_double, evaluate_comparison, satisfies};
use crate::parser::syntax::{Arithmetic, Comparison};
use crate::rules::Rules;
use crate::time::DAY;
use crate::types::SqlType;

/// Computes a result of type `kind`. Returns `None` for errors, and for results that need rounding
/// or an allocation.
#[inline(always)]
pub(super) fn calculate(
    operator: Arithmetic,
    left: ValueRef<'_>,
    right: ValueRef<'_>,
    kind: &SqlType,
) -> Option<ValueRef<'static>> {
    Some(match (kind, left, right) {
        (SqlType::Bigint, ValueRef::Integer(_, left), ValueRef::Integer(_, right)) => {
            ValueRef::Integer(IntegerKind::Bigint, calculate_integer(operator, left, right)?)
        }
        (SqlType::Integer, ValueRef::Integer(_, left), ValueRef::Integer(_, right)) => {
            let result = i32::try_from(calculate_integer(operator, left, right)?).ok()?;
            ValueRef::Integer(IntegerKind::Integer, result.into())
        }
        (SqlType::Double, ..) => {
            ValueRef::Double(checked_double(operator, as_double(left)?, as_double(right)?).ok()?)
        }
        (SqlType::Numeric, ..) => {
            ValueRef::Decimal(calculate_decimal(operator, as_decimal(left)?, as_decimal(right)?)?)
        }
        (SqlType::Decimal(precision, scale), ..) => {
            let result = calculate_decimal(operator, as_decimal(left)?, as_decimal(right)?)?;
            ValueRef::Decimal(result.fit(*precision, *scale)?)
        }
        _ => return None,
    })
}

/// Converts a value to a wider type. Returns `None` for any other conversion.
#[inline]
pub(super) fn convert(value: ValueRef<'_>, kind: &SqlType) -> Option<ValueRef<'static>> {
    use IntegerKind::{Bigint, Date, Integer, Timestamp};
    let is_exact_number =
        matches!(value, ValueRef::Integer(Integer | Bigint, _) | ValueRef::Decimal(_));
    Some(match (value, kind) {
        (ValueRef::Null, _) => ValueRef::Null,
        (ValueRef::Integer(Integer, number), SqlType::Bigint) => ValueRef::Integer(Bigint, number),
        (ValueRef::Integer(Date, days), SqlType::Timestamp) => {
            ValueRef::Integer(Timestamp, days * DAY)
        }
        (ValueRef::Integer(Date, days), SqlType::LocalTimestamp) if days.abs() < 1_000_000 => {
            IntegerKind::LocalTimestamp.at_ms(days * DAY)
        }
        (_, SqlType::Double) if is_exact_number => ValueRef::Double(as_double(value)?),
        (_, SqlType::Numeric) if is_exact_number => ValueRef::Decimal(as_decimal(value)?),
        (_, SqlType::Decimal(precision, scale)) if is_exact_number => {
            ValueRef::Decimal(as_decimal(value)?.fit(*precision, *scale)?)
        }
        _ => return None,
    })
}

/// Returns the result of a comparison, or `None` if it is unknown.
#[inline]
pub(super) fn compare(
    operator: Comparison,
    left: ValueRef<'_>,
    right: ValueRef<'_>,
    rules: Rules,
) -> Option<bool> {
    let ordering = match (left, right) {
        (ValueRef::Integer(_, left), ValueRef::Integer(_, right)) => Some(left.cmp(&right)),
        (ValueRef::String(left), ValueRef::String(right)) => {
            Some(rules.collation().compare_strings(left, right))
        }
        (ValueRef::Double(_), _) | (_, ValueRef::Double(_)) => {
            as_double(left).zip(as_double(right)).and_then(|(left, right)| left.partial_cmp(&right))
        }
        _ => as_decimal(left)
            .zip(as_decimal(right))
            .and_then(|(left, right)| left.checked_cmp(right)),
    };
    match ordering {
        Some(ordering) => Some(satisfies(operator, ordering)),
        None => evaluate_comparison(operator, &left.to_datum(), &right.to_datum(), rules),
    }
}

#[inline]
fn calculate_integer(operator: Arithmetic, left: i64, right: i64) -> Option<i64> {
    match operator {
        Arithmetic::Add => left.checked_add(right),
        Arithmetic::Subtract => left.checked_sub(right),
        Arithmetic::Multiply => left.checked_mul(right),
        Arithmetic::Divide => left.checked_div(right),
        Arithmetic::Modulo => left.checked_rem(right),
    }
}

fn calculate_decimal(
    operator: Arithmetic,
    left: SmallDecimal,
    right: SmallDecimal,
) -> Option<SmallDecimal> {
    match operator {
        Arithmetic::Divide => None,
        Arithmetic::Multiply => Some(SmallDecimal {
            unscaled: left.unscaled.checked_mul(right.unscaled)?,
            scale: left.scale.checked_add(right.scale)?,
        }),
        Arithmetic::Add | Arithmetic::Subtract | Arithmetic::Modulo => {
            let scale = left.scale.max(right.scale);
            let unscaled =
                calculate_integer(operator, left.unscaled_at(scale)?, right.unscaled_at(scale)?)?;
            Some(SmallDecimal { unscaled, scale })
        }
    }
}

#[inline]
fn as_double(value: ValueRef<'_>) -> Option<f64> {
    match value {
        ValueRef::Double(number) => Some(number),
        ValueRef::Integer(_, number) => Some(number as f64),
        ValueRef::Decimal(number) => number.to_double(),
        _ => None,
    }
}

#[inline]
fn as_decimal(value: ValueRef<'_>) -> Option<SmallDecimal> {
    match value {
        ValueRef::Decimal(number) => Some(number),
        ValueRef::Integer(_, number) => Some(number.into()),
        _ => None,
    }
}
