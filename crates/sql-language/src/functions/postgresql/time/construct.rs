//! The functions that build a date, a time, a timestamp or an interval from numbers.

use crate::datetime::Zone;
use crate::datetime::calendar::{
    Date, HOUR_US, MINUTE_US, POSTGRESQL_EPOCH_US, SECOND_US, TIMESTAMP_OUT_OF_RANGE, checked_date,
    checked_timestamp, join, time_of_day,
};
use crate::datetime::tokens::{InputError, offset_us, starts_with_digit};
use crate::datum::Datum;
use crate::functions::{FunctionRegistry, double_arg, integer_arg, string_arg};
use crate::interval::{self, Interval, whole};

const DATE_PARAMS: &str = "INTEGER, INTEGER, INTEGER";
const TIME_PARAMS: &str = "INTEGER, INTEGER, DOUBLE";
/// Years, months, weeks, days, hours, minutes and seconds.
const INTERVAL_PARAMS: [&str; 7] =
    ["INTEGER", "INTEGER", "INTEGER", "INTEGER", "INTEGER", "INTEGER", "DOUBLE"];

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions.add_strict("MAKE_DATE", DATE_PARAMS, "DATE", |a| {
        checked_date(epoch_day(a)?).map(Datum::Date)
    });
    functions
        .add_strict("MAKE_TIME", TIME_PARAMS, "LOCAL_TIME", |a| time_us(a).map(Datum::LocalTime));
    let params = format!("{DATE_PARAMS}, {TIME_PARAMS}");
    functions.add_strict("MAKE_TIMESTAMP", &params, "LOCAL_TIMESTAMP", |a| {
        checked_timestamp(local_us(a)?).map(Datum::LocalTimestamp)
    });
    functions.add_zoned("MAKE_TIMESTAMPTZ", &params, "TIMESTAMPTZ", |a, zone| {
        zone.to_instant(local_us(a)?).map(Datum::Timestamptz)
    });
    functions.add_strict("MAKE_TIMESTAMPTZ", &format!("{params}, STRING"), "TIMESTAMPTZ", |a| {
        offset_or_zone(string_arg(a, 6))?.to_instant(local_us(a)?).map(Datum::Timestamptz)
    });
    for count in 0..=INTERVAL_PARAMS.len() {
        let params = INTERVAL_PARAMS[..count].join(", ");
        functions.add_strict("MAKE_INTERVAL", &params, "INTERVAL", |a| {
            interval::in_range(make_interval(a)).map(Datum::Interval)
        });
    }
    functions.add_strict("TO_TIMESTAMP", "DOUBLE", "TIMESTAMPTZ", |a| {
        from_unix_seconds(double_arg(a, 0)).map(Datum::Timestamptz)
    });
}

/// Reads a year, a month and a day. A negative year is BC.
fn epoch_day(arguments: &[Datum]) -> Result<i64, String> {
    let [year, month, day] = [0, 1, 2].map(|index| integer_arg(arguments, index));
    let date = Date::new(year + i64::from(year < 0), month, day).filter(|_| year != 0);
    date.map(Date::epoch_day)
        .ok_or_else(|| format!("date field value out of range: {year}-{month:02}-{day:02}"))
}

fn time_us(arguments: &[Datum]) -> Result<i64, String> {
    let [hour, minute] = [0, 1].map(|index| integer_arg(arguments, index));
    let second = double_arg(arguments, 2);
    seconds_to_us(second)
        .and_then(|second_us| time_of_day(hour, minute, second_us))
        .ok_or_else(|| format!("time field value out of range: {hour}:{minute:02}:{second:02}"))
}

fn local_us(arguments: &[Datum]) -> Result<i128, String> {
    Ok(join(epoch_day(arguments)?, time_us(&arguments[3..])?))
}

/// Reads a zone. Unlike in `AT TIME ZONE`, a plain offset counts east of UTC.
fn offset_or_zone(name: &str) -> Result<Zone, String> {
    if starts_with_digit(name) {
        return Err(format!("The numeric time zone \"{name}\" must start with a sign"));
    }
    let Some(digits) = name.strip_prefix(['+', '-']) else { return Zone::from_argument(name) };
    offset_us(name.starts_with('-'), digits).map(Zone::from_offset_us).map_err(
        |error| match error {
            InputError::Syntax => format!("time zone \"{name}\" not recognized"),
            _ => format!("The numeric time zone \"{name}\" is too far from UTC"),
        },
    )
}

/// Builds an interval. A missing argument is zero.
fn make_interval(arguments: &[Datum]) -> Option<Interval> {
    let [years, months, weeks, days, hours, minutes] =
        std::array::from_fn(|index| integer_arg(arguments, index));
    let seconds_us = seconds_to_us(arguments.get(6).and_then(Datum::as_f64).unwrap_or(0.0))?;
    let us = (hours * HOUR_US + minutes * MINUTE_US).checked_add(seconds_us)?;
    Interval { months: years * 12 + months, days: weeks * 7 + days, us }.checked()
}

fn from_unix_seconds(seconds: f64) -> Result<i64, String> {
    if seconds.is_infinite() {
        return Ok(if seconds < 0.0 { i64::MIN } else { i64::MAX });
    }
    let distance_us = seconds_to_us(seconds - (POSTGRESQL_EPOCH_US / SECOND_US) as f64);
    let distance_us = distance_us.ok_or(TIMESTAMP_OUT_OF_RANGE)?;
    checked_timestamp(i128::from(distance_us) + i128::from(POSTGRESQL_EPOCH_US))
}

fn seconds_to_us(seconds: f64) -> Option<i64> {
    whole((seconds * 1e6).round_ties_even())
}
