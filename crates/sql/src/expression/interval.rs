//! Adds intervals to times, and subtracts them. An interval is not a standalone value.

use std::sync::Arc;

use super::{Call, Compiler, TypedExpr};
use crate::datum::Datum;
use crate::error::{Error, Result};
use crate::parser::syntax::{Arithmetic, Expr, Location};
use crate::types::SqlType;

impl Compiler<'_> {
    /// Compiles `time + interval` or `time - interval`, which has the type of `time`. As with
    /// `TIMESTAMPADD`, the result for NULL is NULL without an error.
    pub(super) fn shift_time(
        &mut self,
        time: &Expr,
        operator: Arithmetic,
        length_ms: i64,
        location: Location,
    ) -> Result<TypedExpr> {
        let time = self.compile_expression(time)?;
        let kind = time.kind.clone();
        let shift_ms = match (&kind, operator) {
            (Some(SqlType::Bigint | SqlType::Timestamp), Arithmetic::Add) => length_ms,
            (Some(SqlType::Bigint | SqlType::Timestamp), Arithmetic::Subtract) => -length_ms,
            _ => return Err(misplaced_interval(location)),
        };
        let body = Arc::new(move |arguments: &[Datum]| {
            let shifted = match arguments[0] {
                Datum::Bigint(time) => time.checked_add(shift_ms).map(Datum::Bigint),
                Datum::Timestamp(time) => time.checked_add(shift_ms).map(Datum::Timestamp),
                _ => None,
            };
            shifted.ok_or_else(|| "the time is out of range".to_owned())
        });
        let call = Call {
            arguments: vec![time],
            is_strict: true,
            body,
            growth: None,
            memory_limit: self.memory_limit,
        };
        Ok(call.into_expression(kind))
    }
}

pub(super) fn misplaced_interval(Location { line, column }: Location) -> Error {
    Error::new(format!(
        "line {line}:{column}: This use of INTERVAL is not supported. Add it to a BIGINT or a \
         TIMESTAMP, or subtract it from one."
    ))
}
