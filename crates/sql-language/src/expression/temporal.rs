//! Arithmetic on dates, times, timestamps and intervals.

mod ksqldb;
mod postgresql;

use super::{Compiler, TypedExpr};
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::syntax::Arithmetic;
use crate::rules::Rules;
use crate::time::DAY;

impl Compiler<'_> {
    /// Compiles an operation, or returns `None` if it is not one on times.
    pub(super) fn temporal_arithmetic(
        &self,
        operator: Arithmetic,
        left: &TypedExpr,
        right: &TypedExpr,
    ) -> Result<Option<TypedExpr>> {
        if self.rules == Rules::Postgresql {
            self.postgresql_temporal_arithmetic(operator, left, right)
        } else {
            self.ksqldb_temporal_arithmetic(operator, left, right)
        }
    }
}

/// Returns a date or a timestamp in milliseconds since the Unix epoch.
pub(super) fn epoch_ms(time: &Datum) -> Option<i64> {
    match time {
        Datum::Date(day) => Some(i64::from(*day) * DAY),
        other => other.as_i64(),
    }
}
