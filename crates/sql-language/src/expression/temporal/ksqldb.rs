//! Arithmetic on ksqlDB's dates, times and timestamps, which count milliseconds.

use super::epoch_ms;
use crate::datum::Datum;
use crate::error::Result;
use crate::expression::{Compiler, TypedExpr};
use crate::interval::Interval;
use crate::parser::syntax::Arithmetic::{self, Add, Divide, Multiply, Subtract};
use crate::time::{DAY, parse_timestamp};
use crate::types::SqlType;

/// Computes a result from operands that are not null. Returns `None` if it is out of range.
type Operation = fn(&Datum, &Datum) -> Option<Datum>;

impl Compiler<'_> {
    /// Compiles an operation, or returns `None` if it is not one on times. The result for NULL is
    /// NULL without an error, as with `TIMESTAMPADD`.
    pub(super) fn ksqldb_temporal_arithmetic(
        &self,
        operator: Arithmetic,
        left: &TypedExpr,
        right: &TypedExpr,
    ) -> Result<Option<TypedExpr>> {
        let left = self.parse_time_operand(left, right)?;
        let right = self.parse_time_operand(right, &left)?;
        let (Some(first), Some(second)) = (&left.kind, &right.kind) else { return Ok(None) };
        let (found, arguments) = match operation(operator, first, second) {
            None if matches!(operator, Add | Multiply) => {
                (operation(operator, second, first), vec![right, left])
            }
            found => (found, vec![left, right]),
        };
        Ok(found.map(|(kind, operation)| {
            self.strict_call(kind, arguments, move |values| {
                operation(&values[0], &values[1])
                    .ok_or_else(|| "the time is out of range".to_owned())
            })
        }))
    }

    /// Converts a string to a timestamp if the other operand is a timestamp or an interval. Next to
    /// a timestamp, a literal can also be an interval.
    fn parse_time_operand(&self, operand: &TypedExpr, other: &TypedExpr) -> Result<TypedExpr> {
        let text = operand
            .as_literal()
            .and_then(Datum::as_str)
            .filter(|text| parse_timestamp(text).is_none());
        match (&operand.kind, &other.kind) {
            (_, Some(SqlType::Timestamp))
                if let Some(length) = text.and_then(Interval::parse_ksqldb) =>
            {
                Ok(TypedExpr::literal(Some(SqlType::Interval), Datum::Interval(length)))
            }
            (Some(SqlType::String), Some(SqlType::Timestamp | SqlType::Interval)) => {
                self.convert(operand.clone(), SqlType::Timestamp)
            }
            _ => Ok(operand.clone()),
        }
    }
}

fn operation(
    operator: Arithmetic,
    left: &SqlType,
    right: &SqlType,
) -> Option<(SqlType, Operation)> {
    use SqlType::{Bigint, Date, Integer, Interval as Length, Time, Timestamp};
    let shifted = |kind: &SqlType| if *kind == Date { Timestamp } else { kind.clone() };
    Some(match (left, operator, right) {
        (Bigint | Date | Time | Timestamp | Length, Add, Length) => {
            (shifted(left), |time, length| shift(time, interval(length)?))
        }
        (Bigint | Date | Time | Timestamp | Length, Subtract, Length) => {
            (shifted(left), |time, length| shift(time, interval(length)?.negated()))
        }
        (Date, Add, Integer | Bigint) => (Date, |date, days| add_days(date, days.as_i64()?)),
        (Date, Subtract, Integer | Bigint) => {
            (Date, |date, days| add_days(date, days.as_i64()?.checked_neg()?))
        }
        (Date, Add, Time) => {
            (Timestamp, |date, time| Some(Datum::Timestamp(epoch_ms(date)? + time.as_i64()?)))
        }
        (Date, Subtract, Date) => (Integer, |left, right| {
            i32::try_from(left.as_i64()? - right.as_i64()?).ok().map(Datum::Integer)
        }),
        (Date | Timestamp, Subtract, Date | Timestamp) | (Time, Subtract, Time) => {
            (Length, |left, right| {
                let length_ms = epoch_ms(left)?.checked_sub(epoch_ms(right)?)?;
                Some(Datum::Interval(Interval::from_ms(length_ms)))
            })
        }
        (Length, Multiply, factor) if factor.is_numeric() => (Length, |length, factor| {
            let factor = factor.as_f64()?;
            interval(length)?.scaled_ksqldb(|field| field * factor).map(Datum::Interval)
        }),
        (Length, Divide, divisor) if divisor.is_numeric() => (Length, |length, divisor| {
            let divisor = divisor.as_f64()?;
            interval(length)?.scaled_ksqldb(|field| field / divisor).map(Datum::Interval)
        }),
        _ => return None,
    })
}

fn interval(value: &Datum) -> Option<Interval> {
    match value {
        Datum::Interval(length) => Some(*length),
        _ => None,
    }
}

fn shift(time: &Datum, length: Interval) -> Option<Datum> {
    match time {
        Datum::Bigint(time) => length.add_to(*time).map(Datum::Bigint),
        Datum::Interval(other) => other.plus_ksqldb(length).map(Datum::Interval),
        Datum::Time(time) => {
            let time = i64::from(*time).checked_add(length.time_ms())?.rem_euclid(DAY);
            i32::try_from(time).ok().map(Datum::Time)
        }
        other => length.add_to(epoch_ms(other)?).map(Datum::Timestamp),
    }
}

fn add_days(date: &Datum, days: i64) -> Option<Datum> {
    i32::try_from(date.as_i64()?.checked_add(days)?).ok().map(Datum::Date)
}
