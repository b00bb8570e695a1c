//! `OVERLAPS`, which compares two periods. A period includes its start, but not its end.

use std::cmp::Ordering;

use crate::datetime::{self, Zone};
use crate::datum::Datum;
use crate::functions::{CallResult, FunctionRegistry};

const NAME: &str = "OVERLAPS";

#[derive(Clone, Copy)]
struct Period {
    start: i64,
    /// `None` if one bound is NULL.
    end: Option<i64>,
}

pub(super) fn register(functions: &mut FunctionRegistry) {
    for kind in ["TIMESTAMPTZ", "LOCAL_TIMESTAMP", "LOCAL_TIME"] {
        for first in [kind, "INTERVAL"] {
            for second in [kind, "INTERVAL"] {
                let params = format!("{kind}, {first}, {kind}, {second}");
                functions.add_zoned(NAME, &params, "BOOLEAN", overlaps);
            }
        }
    }
    for overload in functions.scalar.get_mut(NAME).into_iter().flatten() {
        overload.is_strict = false;
    }
}

fn overlaps(arguments: &[Datum], zone: &Zone) -> CallResult {
    let first = period(&arguments[0], &arguments[1], zone)?;
    let second = period(&arguments[2], &arguments[3], zone)?;
    let result =
        first.zip(second).and_then(|(first, second)| match first.start.cmp(&second.start) {
            Ordering::Less => starts_within(second, first),
            Ordering::Greater => starts_within(first, second),
            Ordering::Equal => first.end.and(second.end).map(|_| true),
        });
    Ok(result.map_or(Datum::Null, Datum::Boolean))
}

/// Orders the bounds. Returns `None` if both are NULL.
fn period(start: &Datum, end: &Datum, zone: &Zone) -> Result<Option<Period>, String> {
    let end = match end {
        Datum::Interval(length) => datetime::shift(start, *length, zone)?.as_i64(),
        _ => end.as_i64(),
    };
    Ok(match (start.as_i64(), end) {
        (Some(start), Some(end)) => {
            Some(Period { start: start.min(end), end: Some(start.max(end)) })
        }
        (start, end) => start.or(end).map(|start| Period { start, end: None }),
    })
}

/// Returns `None` if the answer depends on a bound that is NULL.
fn starts_within(later: Period, earlier: Period) -> Option<bool> {
    if later.start < earlier.end? { Some(true) } else { later.end.map(|_| false) }
}
