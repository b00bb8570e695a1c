//! PostgreSQL's arithmetic operators for dates, times, timestamps and intervals.

use crate::datetime::{self, Zone, add_days, days_between, difference};
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState};
use crate::expression::{Compiler, TypedExpr};
use crate::functions::{CallResult, double_arg, integer_arg};
use crate::interval::{self, Interval};
use crate::numeric::DIVISION_BY_ZERO;
use crate::parser::syntax::Arithmetic::{self, Add, Divide, Multiply, Subtract};
use crate::types::SqlType::{
    self, Date, Double, Integer, LocalTime, LocalTimestamp, Smallint, Timestamptz,
};

/// An operator for two types.
struct Operation {
    /// The types to which the operands are converted.
    operands: [SqlType; 2],
    result: SqlType,
    /// Computes the result from operands that are not null.
    body: Body,
}

type Body = fn(&[Datum], &Zone) -> CallResult;

impl Compiler<'_> {
    pub(super) fn postgresql_temporal_arithmetic(
        &self,
        operator: Arithmetic,
        left: &TypedExpr,
        right: &TypedExpr,
    ) -> Result<Option<TypedExpr>> {
        let (first, second) = match (known_type(left), known_type(right)) {
            (Some(first), Some(second)) if is_temporal(&first) || is_temporal(&second) => {
                (text_as_time(&first, &second), text_as_time(&second, &first))
            }
            (Some(first), None) if is_temporal(&first) => {
                let second = untyped_operand(operator, &first)?;
                (first, second)
            }
            (None, Some(second)) if is_temporal(&second) => {
                (untyped_operand(operator, &second)?, second)
            }
            _ => return Ok(None),
        };
        let (found, operands) = match operation(operator, &first, &second) {
            None if matches!(operator, Add | Multiply) => {
                (operation(operator, &second, &first), [right, left])
            }
            found => (found, [left, right]),
        };
        let Some(Operation { operands: kinds, result, body }) = found else {
            let message = format!("Operator does not exist: {first} {operator} {second}");
            return Err(Error::new(message).with_state(SqlState::UndefinedFunction));
        };
        let convert = |(operand, kind): (&TypedExpr, _)| match operand.kind {
            Some(_) => self.convert_other(operand.clone(), kind),
            None => Ok(operand.clone()),
        };
        let arguments = operands.into_iter().zip(&kinds).map(convert).collect::<Result<_>>()?;
        let zone = if result == Timestamptz { self.zone()? } else { Zone::UTC };
        Ok(Some(self.strict_call(result, arguments, move |values| body(values, &zone))))
    }
}

/// Returns the type of an operand, unless it is an untyped NULL or a string literal.
fn known_type(operand: &TypedExpr) -> Option<SqlType> {
    match operand.kind.as_ref()? {
        SqlType::String if operand.as_literal().is_some() => None,
        SqlType::Timestamp => Some(Timestamptz),
        SqlType::Time => Some(LocalTime),
        kind => Some(kind.clone()),
    }
}

fn is_temporal(kind: &SqlType) -> bool {
    matches!(kind, Date | LocalTime | LocalTimestamp | Timestamptz | SqlType::Interval)
}

/// Gives text next to a timestamp or an interval the type of a timestamp, because records often
/// have times as text.
fn text_as_time(kind: &SqlType, other: &SqlType) -> SqlType {
    match (kind, other) {
        (SqlType::String, LocalTimestamp) => LocalTimestamp,
        (SqlType::String, Timestamptz | SqlType::Interval) => Timestamptz,
        _ => kind.clone(),
    }
}

/// Returns the type that an untyped operand takes next to `other`.
fn untyped_operand(operator: Arithmetic, other: &SqlType) -> Result<SqlType> {
    Ok(match operator {
        Add if *other == Date => {
            return Err(Error::new("Operator is not unique: DATE + an untyped value")
                .with_hint("Cast the value to INTEGER, INTERVAL or TIME.")
                .with_state(SqlState::AmbiguousFunction));
        }
        Add => SqlType::Interval,
        Subtract => other.clone(),
        _ => Double,
    })
}

fn operation(operator: Arithmetic, left: &SqlType, right: &SqlType) -> Option<Operation> {
    use SqlType::Interval as Length;
    let new = |operands, result, body: Body| Operation { operands, result, body };
    let shifted = || if *left == Date { LocalTimestamp } else { left.clone() };
    Some(match (left, operator, right) {
        (Date, Add, Smallint | Integer) => new([Date, Integer], Date, |a, _| {
            add_days(date_arg(a, 0), integer_arg(a, 1)).map(Datum::Date)
        }),
        (Date, Subtract, Smallint | Integer) => new([Date, Integer], Date, |a, _| {
            add_days(date_arg(a, 0), -integer_arg(a, 1)).map(Datum::Date)
        }),
        (Date, Subtract, Date) => new([Date, Date], Integer, |a, _| {
            days_between(date_arg(a, 1), date_arg(a, 0)).map(Datum::Integer)
        }),
        (LocalTime, Subtract, LocalTime) => new([LocalTime, LocalTime], Length, |a, _| {
            let us = integer_arg(a, 0) - integer_arg(a, 1);
            Ok(Datum::Interval(Interval { months: 0, days: 0, us }))
        }),
        (Length, Subtract, Length | LocalTime) => new([Length, Length], Length, |a, _| {
            interval::in_range(interval_arg(a, 0).minus(interval_arg(a, 1))).map(Datum::Interval)
        }),
        (Date | LocalTimestamp | Timestamptz, Add, Length | LocalTime)
        | (LocalTime | Length, Add, Length) => new([shifted(), Length], shifted(), |a, zone| {
            datetime::shift(&a[0], interval_arg(a, 1), zone)
        }),
        (Date | LocalTimestamp | Timestamptz | LocalTime, Subtract, Length | LocalTime) => {
            new([shifted(), Length], shifted(), |a, zone| {
                let negated = Interval::default().minus(interval_arg(a, 1));
                datetime::shift(&a[0], interval::in_range(negated)?, zone)
            })
        }
        (Date | LocalTimestamp | Timestamptz, Subtract, Date | LocalTimestamp | Timestamptz) => {
            let common = if *right == Timestamptz { Timestamptz } else { shifted() };
            new([common.clone(), common], Length, |a, _| {
                difference(integer_arg(a, 1), integer_arg(a, 0)).map(Datum::Interval)
            })
        }
        (Length | LocalTime, Multiply, factor) if factor.is_numeric() => {
            new([Length, Double], Length, |a, _| scale(a, |field, factor| field * factor))
        }
        (Length | LocalTime, Divide, divisor) if divisor.is_numeric() => {
            new([Length, Double], Length, |a, _| {
                if double_arg(a, 1) == 0.0 {
                    return Err(DIVISION_BY_ZERO.to_owned());
                }
                scale(a, |field, divisor| field / divisor)
            })
        }
        _ => return None,
    })
}

fn scale(arguments: &[Datum], operation: fn(f64, f64) -> f64) -> CallResult {
    let number = double_arg(arguments, 1);
    let scaled = interval_arg(arguments, 0).scaled(|field| operation(field, number));
    interval::in_range(scaled).map(Datum::Interval)
}

fn date_arg(arguments: &[Datum], index: usize) -> i32 {
    let Datum::Date(day) = arguments[index] else { unreachable!("the operand is a date") };
    day
}

fn interval_arg(arguments: &[Datum], index: usize) -> Interval {
    let Datum::Interval(length) = arguments[index] else {
        unreachable!("the operand is an interval")
    };
    length
}
