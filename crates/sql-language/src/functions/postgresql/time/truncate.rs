//! `DATE_TRUNC` and `DATE_BIN`, which round times down.

use super::{TIMESTAMPS, interval_arg, timestamp_like, unsupported_unit, zone_for};
use crate::datetime::calendar::{
    Date, HOUR_US, MINUTE_US, SECOND_US, checked_timestamp, is_infinite, join, split, week_start,
};
use crate::datetime::{Field, Zone};
use crate::datum::Datum;
use crate::functions::{CallResult, FunctionRegistry, integer_arg, string_arg};
use crate::interval::Interval;

/// The length of a unit.
enum Length {
    Microseconds(i64),
    Day,
    Week,
    Months(i64),
}

pub(super) fn register(functions: &mut FunctionRegistry) {
    for kind in TIMESTAMPS {
        functions.add_zoned("DATE_TRUNC", &format!("STRING, {kind}"), kind, |a, zone| {
            truncate_timestamp(a, zone_for(&a[1], zone))
        });
        functions.add_strict("DATE_BIN", &format!("INTERVAL, {kind}, {kind}"), kind, bin);
    }
    functions.add_strict("DATE_TRUNC", "STRING, TIMESTAMPTZ, STRING", "TIMESTAMPTZ", |a| {
        truncate_timestamp(a, &Zone::from_argument(string_arg(a, 2))?.into_region())
    });
    for params in ["STRING, INTERVAL", "STRING, LOCAL_TIME"] {
        functions.add_strict("DATE_TRUNC", params, "INTERVAL", truncate_interval);
    }
}

fn unit_length(arguments: &[Datum]) -> Result<Length, String> {
    let name = string_arg(arguments, 0);
    Ok(match Field::from_name(name)? {
        Field::Microseconds => Length::Microseconds(1),
        Field::Milliseconds => Length::Microseconds(1000),
        Field::Second => Length::Microseconds(SECOND_US),
        Field::Minute => Length::Microseconds(MINUTE_US),
        Field::Hour => Length::Microseconds(HOUR_US),
        Field::Day => Length::Day,
        Field::Week => Length::Week,
        Field::Month => Length::Months(1),
        Field::Quarter => Length::Months(3),
        Field::Year => Length::Months(12),
        Field::Decade => Length::Months(120),
        Field::Century => Length::Months(1200),
        Field::Millennium => Length::Months(12_000),
        Field::Timezone | Field::TimezoneHour | Field::TimezoneMinute => {
            return Err(unsupported_unit(name, &arguments[1]));
        }
        _ => return Err(format!("unit \"{name}\" not recognized")),
    })
}

fn truncate_timestamp(arguments: &[Datum], zone: &Zone) -> CallResult {
    let instant_us = integer_arg(arguments, 1);
    if is_infinite(instant_us) {
        return Ok(arguments[1].clone());
    }
    let (day, time_us) = split(zone.to_local(instant_us)?);
    let start_us = match unit_length(arguments)? {
        // The result keeps the offset, which decides in an hour that occurs twice.
        Length::Microseconds(unit_us) => checked_timestamp((instant_us - time_us % unit_us).into()),
        Length::Day => zone.to_instant(join(day, 0)),
        Length::Week => zone.to_instant(join(week_start(day), 0)),
        Length::Months(count) => {
            let date = Date { day: 1, ..Date::from_epoch_day(day) };
            // A century starts with the year 1.
            let origin = if count >= 1200 { 12 } else { 0 };
            let excess = (date.year * 12 + date.month - 1 - origin).rem_euclid(count);
            zone.to_instant(join(date.plus_months(-excess).epoch_day(), 0))
        }
    };
    Ok(timestamp_like(&arguments[1], start_us?))
}

fn truncate_interval(arguments: &[Datum]) -> CallResult {
    let Interval { months, days, us } = interval_arg(arguments, 1);
    Ok(Datum::Interval(match unit_length(arguments)? {
        Length::Microseconds(unit_us) => Interval { months, days, us: us - us % unit_us },
        Length::Day => Interval { months, days, us: 0 },
        Length::Week => return Err(unsupported_unit("week", &arguments[1])),
        Length::Months(count) => Interval { months: months - months % count, days: 0, us: 0 },
    }))
}

fn bin(arguments: &[Datum]) -> CallResult {
    let [time_us, origin_us] = [1, 2].map(|index| integer_arg(arguments, index));
    if is_infinite(time_us) {
        return Ok(arguments[1].clone());
    }
    if is_infinite(origin_us) {
        return Err("origin timestamp out of range".to_owned());
    }
    let stride_us = stride_us(interval_arg(arguments, 0))?;
    let distance_us = time_us.checked_sub(origin_us).ok_or("interval out of range")?;
    let start_us = i128::from(time_us) - i128::from(distance_us.rem_euclid(stride_us));
    Ok(timestamp_like(&arguments[1], checked_timestamp(start_us)?))
}

pub(super) fn stride_us(stride: Interval) -> Result<i64, String> {
    if stride.months != 0 {
        return Err("A stride with months or years is not supported".to_owned());
    }
    match i64::try_from(stride.length_us()) {
        Ok(stride_us @ 1..) => Ok(stride_us),
        Ok(_) => Err("stride must be greater than zero".to_owned()),
        Err(_) => Err("interval out of range".to_owned()),
    }
}
