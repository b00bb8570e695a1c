//! Converts a record's time, such as `ROWTIME`, which is a `BIGINT`, to a `timestamptz` where
//! PostgreSQL's language needs one.

use super::{Compiler, TypedExpr};
use crate::datum::Datum;
use crate::error::Result;
use crate::types::SqlType;

impl Compiler<'_> {
    pub(super) fn is_record_time(&self, value: &TypedExpr) -> bool {
        value.as_column().is_some_and(|index| self.record_times.contains(&index))
    }

    /// Converts a record's time, and returns any other value as it is.
    pub(super) fn as_instant(&self, value: TypedExpr) -> TypedExpr {
        if !self.is_record_time(&value) {
            return value;
        }
        self.strict_call(SqlType::Timestamptz, vec![value], |values| {
            let time_us = values[0].as_i64().and_then(|time_ms| time_ms.checked_mul(1000));
            time_us.map(Datum::Timestamptz).ok_or_else(|| "The time is out of range".to_owned())
        })
    }

    /// Converts a record's time if the other operand is a time or an interval.
    pub(super) fn as_instant_beside(&self, value: TypedExpr, other: &TypedExpr) -> TypedExpr {
        let is_time = |kind: &SqlType| kind.has_date() || *kind == SqlType::Interval;
        if other.kind.as_ref().is_some_and(is_time) { self.as_instant(value) } else { value }
    }

    /// Converts what a record's time is compared with. A constant becomes a number if it can,
    /// because a scan can then seek to it.
    pub(super) fn for_record_time(&self, value: TypedExpr, other: &TypedExpr) -> Result<TypedExpr> {
        let is_time = match value.as_literal() {
            Some(Datum::String(text)) => text.trim().parse::<i64>().is_err(),
            Some(_) => value.kind.as_ref().is_some_and(SqlType::has_date),
            None => false,
        };
        if !is_time || !self.is_record_time(other) {
            return Ok(value);
        }
        let instant = self.convert(value, SqlType::Timestamptz)?;
        Ok(match instant.as_literal() {
            Some(Datum::Timestamptz(time_us)) if time_us % 1000 == 0 => {
                TypedExpr::literal(Some(SqlType::Bigint), Datum::Bigint(time_us / 1000))
            }
            _ => instant,
        })
    }
}
