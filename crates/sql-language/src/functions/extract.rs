//! `EXTRACT(field FROM value)`, which reads a field of a date or time in UTC.

use jiff::{SignedDuration, civil};
use ottla_java::decimal::Decimal;

use super::{CallResult, FunctionRegistry, integer_arg, string_arg};
use crate::datum::Datum;
use crate::interval::Interval;
use crate::time::DAY;

pub(super) fn register(functions: &mut FunctionRegistry) {
    for (kind, unit_ms) in [("TIMESTAMP", 1), ("BIGINT", 1), ("DATE", DAY)] {
        functions.add_strict("EXTRACT", &format!("UNIT, {kind}"), "BIGINT", move |a| {
            extract(string_arg(a, 0), integer_arg(a, 1) * unit_ms)
        });
        functions.add_strict("DATE_PART", &format!("STRING, {kind}"), "DOUBLE", move |a| {
            let time_ms = integer_arg(a, 1) * unit_ms;
            let field = string_arg(a, 0).to_uppercase();
            let fraction_ms =
                if field == "SECOND" || field == "EPOCH" { time_ms.rem_euclid(1000) } else { 0 };
            let whole = extract(&field, time_ms)?.as_i64().unwrap_or_default();
            Ok(Datum::Double(Decimal::new(whole * 1000 + fraction_ms, 3).to_double()))
        });
    }
    functions.add_strict("EXTRACT", "UNIT, INTERVAL", "DECIMAL(22, 3)", |a| {
        extract_from_interval(string_arg(a, 0), &a[1]).map(Datum::Decimal)
    });
    functions.add_strict("DATE_PART", "STRING, INTERVAL", "DOUBLE", |a| {
        Ok(Datum::Double(
            extract_from_interval(&string_arg(a, 0).to_uppercase(), &a[1])?.to_double(),
        ))
    });
    functions.add_strict("EXTRACT", "UNIT, TIME", "BIGINT", |a| match string_arg(a, 0) {
        field @ ("HOUR" | "MINUTE" | "SECOND" | "EPOCH") => extract(field, integer_arg(a, 1)),
        field => Err(format!("A TIME has no field {field}")),
    });
}

fn extract_from_interval(field: &str, interval: &Datum) -> Result<Decimal, String> {
    let Datum::Interval(interval @ Interval { months, days, .. }) = *interval else {
        unreachable!("the signature has an interval")
    };
    let ms = interval.time_ms();
    let thousandths = match field {
        "YEAR" => months / 12 * 1000,
        "QUARTER" => (months % 12 / 3 + 1) * 1000,
        "MONTH" => months % 12 * 1000,
        "DAY" => days * 1000,
        "HOUR" => ms / 3_600_000 * 1000,
        "MINUTE" => ms / 60_000 % 60 * 1000,
        "SECOND" => ms % 60_000,
        "EPOCH" => interval.epoch_ms(),
        _ => return Err(format!("An INTERVAL has no field {field}")),
    };
    Ok(Decimal::new(thousandths, 3))
}

fn extract(field: &str, epoch_ms: i64) -> CallResult {
    // Unlike jiff's timestamps, its civil times include all of 9999-12-31, which often means "forever".
    let epoch = civil::datetime(1970, 1, 1, 0, 0, 0, 0);
    let time = epoch
        .checked_add(SignedDuration::from_millis(epoch_ms))
        .map_err(|_| "The time is out of range")?;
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
