//! `EXTRACT(field FROM value)`, which reads a field of a date or time in UTC.

use jiff::Timestamp;
use jiff::tz::Offset;

use super::{CallResult, FunctionRegistry, integer_arg, string_arg};
use crate::datum::Datum;
use crate::time::DAY;

/// The fields that `EXTRACT` accepts.
pub(crate) const FIELDS: [&str; 12] = [
    "YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "DOY", "DOW", "ISODOW", "HOUR", "MINUTE", "SECOND",
    "EPOCH",
];

pub(super) fn register(functions: &mut FunctionRegistry) {
    for (kind, unit_ms) in [("TIMESTAMP", 1), ("BIGINT", 1), ("DATE", DAY)] {
        functions.add_strict("EXTRACT", &format!("UNIT, {kind}"), "BIGINT", move |a| {
            extract(string_arg(a, 0), integer_arg(a, 1) * unit_ms)
        });
    }
    functions.add_strict("EXTRACT", "UNIT, TIME", "BIGINT", |a| match string_arg(a, 0) {
        field @ ("HOUR" | "MINUTE" | "SECOND" | "EPOCH") => extract(field, integer_arg(a, 1)),
        field => Err(format!("A TIME has no field {field}")),
    });
}

fn extract(field: &str, epoch_ms: i64) -> CallResult {
    let instant = Timestamp::from_millisecond(epoch_ms).map_err(|error| error.to_string())?;
    let time = Offset::UTC.to_datetime(instant);
    Ok(Datum::Bigint(match field {
        "YEAR" => time.year().into(),
        "QUARTER" => ((time.month() + 2) / 3).into(),
        "MONTH" => time.month().into(),
        "WEEK" => time.date().iso_week_date().week().into(),
        "DAY" => time.day().into(),
        "DOY" => time.day_of_year().into(),
        "DOW" => time.weekday().to_sunday_zero_offset().into(),
        "ISODOW" => time.weekday().to_monday_one_offset().into(),
        "HOUR" => time.hour().into(),
        "MINUTE" => time.minute().into(),
        "SECOND" => time.second().into(),
        "EPOCH" => epoch_ms.div_euclid(1000),
        _ => return Err(format!("Unknown field {field}")),
    }))
}
