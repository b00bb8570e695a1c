//! Moves dates, times and timestamps, and subtracts them from each other.

use super::calendar::{
    DAY_US, Date, checked_date, checked_timestamp, is_infinite, is_infinite_date, join, split,
};
use super::zone::Zone;
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::interval::{self, Interval};

/// Adds an interval to a value, as `+` does. A date becomes a timestamp, and a time wraps around at
/// midnight. Months and days move a `timestamptz` in the local time of `zone`.
pub fn shift(time: &Datum, length: Interval, zone: &Zone) -> CallResult {
    match *time {
        Datum::Timestamptz(instant_us) => {
            shift_instant(instant_us, length, zone).map(Datum::Timestamptz)
        }
        Datum::LocalTimestamp(local_us) => {
            shift_instant(local_us, length, &Zone::UTC).map(Datum::LocalTimestamp)
        }
        Datum::Date(day) => {
            let midnight_us = match day {
                i32::MIN => i64::MIN,
                i32::MAX => i64::MAX,
                _ => checked_timestamp(join(day.into(), 0))?,
            };
            shift(&Datum::LocalTimestamp(midnight_us), length, zone)
        }
        Datum::LocalTime(time_us) => {
            Ok(Datum::LocalTime((time_us + length.us % DAY_US).rem_euclid(DAY_US)))
        }
        Datum::Interval(other) => interval::in_range(other.plus(length)).map(Datum::Interval),
        Datum::Null => Ok(Datum::Null),
        _ => Err(format!("Cannot add an interval to {}", time.base_type_name())),
    }
}

fn shift_instant(mut instant_us: i64, length: Interval, zone: &Zone) -> Result<i64, String> {
    if is_infinite(instant_us) {
        return Ok(instant_us);
    }
    if length.months != 0 {
        let (day, time_us) = split(zone.to_local(instant_us)?);
        let day = Date::from_epoch_day(day).plus_months(length.months).epoch_day();
        instant_us = zone.to_instant(join(day, time_us))?;
    }
    if length.days != 0 {
        instant_us = zone.to_instant(join(length.days, zone.to_local(instant_us)?))?;
    }
    checked_timestamp(i128::from(instant_us) + i128::from(length.us))
}

pub fn add_days(day: i32, count: i64) -> Result<i32, String> {
    if is_infinite_date(day) { Ok(day) } else { checked_date(i64::from(day) + count) }
}

pub fn days_between(start: i32, end: i32) -> Result<i32, String> {
    let are_finite = !is_infinite_date(start) && !is_infinite_date(end);
    let count = end.checked_sub(start).filter(|_| are_finite);
    count.ok_or_else(|| "cannot subtract infinite dates".to_owned())
}

/// Returns the time between two timestamps, in days of 24 hours and a remainder.
pub fn difference(start_us: i64, end_us: i64) -> Result<Interval, String> {
    if is_infinite(start_us) || is_infinite(end_us) {
        return Err("cannot subtract infinite timestamps".to_owned());
    }
    let length_us = end_us.checked_sub(start_us);
    interval::in_range(length_us.map(|length_us| Interval::from_length_us(length_us.into())))
}
