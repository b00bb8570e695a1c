//! PostgreSQL's functions for the current time, and for rounding and converting times. A `BIGINT`
//! argument is a time in milliseconds since the Unix epoch, such as `ROWTIME`.

use ottla_java::calendar::{DateTime, days};

use super::template::Template;
use super::{FunctionContext, FunctionRegistry, double_arg, integer_arg, string_arg};
use crate::datum::Datum;
use crate::interval::Unit;
use crate::time::{DAY, offset, parse_zone, to_instant};

/// The functions that read the clock, with their return types.
pub const CLOCK_FUNCTIONS: [(&str, &str); 3] =
    [("CURRENT_DATE", "DATE"), ("CURRENT_TIME", "TIME"), ("NOW", "TIMESTAMP")];
const OUT_OF_RANGE: &str = "the time is out of range";
/// A week starts on Monday, which is three days before the Unix epoch.
const WEEK_ORIGIN_MS: i64 = -3 * DAY;

/// Returns the value of one of the [`CLOCK_FUNCTIONS`] at a time.
pub fn clock_value(function: &str, now: i64) -> Option<Datum> {
    match function {
        "NOW" => Some(Datum::Timestamp(now)),
        "CURRENT_DATE" => date(now).ok(),
        "CURRENT_TIME" => i32::try_from(now.rem_euclid(DAY)).ok().map(Datum::Time),
        _ => None,
    }
}

pub(super) fn register(functions: &mut FunctionRegistry, function_context: &FunctionContext) {
    for (name, result) in CLOCK_FUNCTIONS {
        let now = function_context.now.clone();
        functions.add_strict(name, "", result, move |_| {
            Ok(clock_value(name, now()).unwrap_or_default())
        });
    }
    for (kind, unit_ms) in [("TIMESTAMP", 1), ("BIGINT", 1), ("DATE", DAY)] {
        let time = move |a: &[Datum], index| integer_arg(a, index) * unit_ms;
        functions.add_strict("DATE", kind, "DATE", move |a| date(time(a, 0)));
        functions.add_strict("DATE_TRUNC", &format!("STRING, {kind}"), "TIMESTAMP", move |a| {
            truncate(string_arg(a, 0), time(a, 1)).map(Datum::Timestamp)
        });
        functions.add_strict(
            "DATE_BIN",
            &format!("INTERVAL, {kind}, TIMESTAMP"),
            "TIMESTAMP",
            move |a| {
                bin(bin_stride_ms(&a[0])?, time(a, 1), integer_arg(a, 2)).map(Datum::Timestamp)
            },
        );
        functions.add_strict("TO_CHAR", &format!("{kind}, STRING"), "STRING", move |a| {
            Ok(Datum::string(Template::new(string_arg(a, 1))?.format(time(a, 0))))
        });
    }
    functions.add_strict("DATE_TRUNC", "STRING, TIMESTAMP, STRING", "TIMESTAMP", |a| {
        let zone = parse_zone(string_arg(a, 2))?;
        let instant = integer_arg(a, 1);
        let local = instant.saturating_add(offset(instant, &zone));
        let start = truncate(string_arg(a, 0), local)?;
        // Within a day, the result keeps the offset, which decides in the hour that occurs twice.
        let keeps_offset = matches!(truncation_unit(string_arg(a, 0))?, Unit::Microseconds(_));
        Ok(Datum::Timestamp(if keeps_offset {
            instant - (local - start)
        } else {
            to_instant(start, &zone)
        }))
    });
    functions.add_strict("TO_TIMESTAMP", "DOUBLE", "TIMESTAMP", |a| {
        let time_ms = (double_arg(a, 0) * 1000.0).round();
        #[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
        let time = (time_ms.abs() < 1e18).then_some(Datum::Timestamp(time_ms as i64));
        time.ok_or_else(|| OUT_OF_RANGE.to_owned())
    });
    functions.add_strict("TO_TIMESTAMP", "STRING, STRING", "TIMESTAMP", |a| {
        Template::new(string_arg(a, 1))?.parse(string_arg(a, 0)).map(Datum::Timestamp)
    });
    functions.add_strict("TO_DATE", "STRING, STRING", "DATE", |a| {
        date(Template::new(string_arg(a, 1))?.parse(string_arg(a, 0))?)
    });
}

fn date(time_ms: i64) -> Result<Datum, String> {
    i32::try_from(time_ms.div_euclid(DAY)).map(Datum::Date).map_err(|_| OUT_OF_RANGE.to_owned())
}

pub(super) fn truncation_unit(name: &str) -> Result<Unit, String> {
    Unit::from_abbreviation(name).ok_or_else(|| {
        format!(
            "Unknown unit '{name}'. Use year, quarter, month, week, day, hour, minute or second."
        )
    })
}

fn truncate(unit: &str, time_ms: i64) -> Result<i64, String> {
    match truncation_unit(unit)? {
        Unit::Microseconds(length_us) => bin((i64::from(length_us) / 1000).max(1), time_ms, 0),
        Unit::Days(count) => bin(i64::from(count) * DAY, time_ms, WEEK_ORIGIN_MS),
        Unit::Months(count) => {
            let time = DateTime::from_ms(time_ms);
            // A century starts with the year 1.
            let origin = if count >= 1200 { 12 } else { 0 };
            let month = bin(count.into(), time.year * 12 + time.month - 1, origin)?;
            let day = days(month.div_euclid(12), month.rem_euclid(12) + 1, 1);
            day.checked_mul(DAY).ok_or_else(|| OUT_OF_RANGE.to_owned())
        }
    }
}

/// Rounds a value down to `origin` plus a multiple of `stride`.
fn bin(stride: i64, value: i64, origin: i64) -> Result<i64, String> {
    let start = value
        .checked_sub(origin)
        .and_then(|distance| value.checked_sub(distance.rem_euclid(stride)));
    start.ok_or_else(|| OUT_OF_RANGE.to_owned())
}

pub(super) fn bin_stride_ms(stride: &Datum) -> Result<i64, String> {
    let stride_ms = match stride {
        Datum::Interval(stride) => stride.fixed_ms().filter(|stride_ms| *stride_ms > 0),
        _ => None,
    };
    stride_ms.ok_or_else(|| "The stride must be positive, without months or years".to_owned())
}
