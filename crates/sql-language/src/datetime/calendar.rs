//! The proleptic Gregorian calendar, and the ranges of dates and timestamps.

use ottla_java::calendar::{DAY_MS, DateTime, days, days_in_month};

pub const SECOND_US: i64 = 1_000_000;
pub const MINUTE_US: i64 = 60 * SECOND_US;
pub const HOUR_US: i64 = 60 * MINUTE_US;
pub const DAY_US: i64 = 24 * HOUR_US;
/// The Julian day of the Unix epoch.
pub const JULIAN_EPOCH: i64 = 2_440_588;
/// 2000-01-01, from which PostgreSQL counts. This affects how it rounds.
pub const POSTGRESQL_EPOCH_US: i64 = 946_684_800 * SECOND_US;
pub const TIMESTAMP_OUT_OF_RANGE: &str = "timestamp out of range";

/// 4714-11-24 BC.
const DAY_MIN: i64 = -JULIAN_EPOCH;
/// 5874897-12-31.
const DAY_MAX: i64 = 2_145_042_905;

/// A calendar date. The year 0 is 1 BC.
#[derive(Clone, Copy, Debug)]
pub struct Date {
    pub year: i64,
    pub month: i64,
    pub day: i64,
}

impl Date {
    /// Returns the date, or `None` if it does not exist.
    pub fn new(year: i64, month: i64, day: i64) -> Option<Self> {
        let exists = i32::try_from(year).is_ok()
            && (1..=12).contains(&month)
            && day >= 1
            && (day <= 28 || day <= days_in_month(year, month));
        exists.then_some(Self { year, month, day })
    }

    pub fn from_epoch_day(day: i64) -> Self {
        let DateTime { year, month, day, .. } = DateTime::from_ms(day.saturating_mul(DAY_MS));
        Self { year, month, day }
    }

    pub fn epoch_day(self) -> i64 {
        days(self.year, self.month, self.day)
    }

    pub fn day_of_year(self) -> i64 {
        self.epoch_day() - days(self.year, 1, 1) + 1
    }

    /// Adds months. A day that the new month lacks becomes its last day.
    pub fn plus_months(self, count: i64) -> Self {
        let months = self.year * 12 + self.month - 1 + count;
        let year = months.div_euclid(12);
        let month = months.rem_euclid(12) + 1;
        Self { year, month, day: self.day.min(days_in_month(year, month)) }
    }
}

/// Returns a timestamp's day and its time of day.
pub fn split(time_us: i64) -> (i64, i64) {
    (time_us.div_euclid(DAY_US), time_us.rem_euclid(DAY_US))
}

/// Returns the number that a year has in its era, BC or AD.
pub fn year_of_era(year: i64) -> i64 {
    if year > 0 { year } else { 1 - year }
}

/// Returns the number of the century or another period that has this length in years. As with
/// years, the periods before the first are negative, and none has the number 0.
pub fn period(year: i64, length: i64) -> i64 {
    let index = (year - 1).div_euclid(length);
    index + i64::from(index >= 0)
}

/// Returns the day of the week, from 1 for Monday to 7 for Sunday.
pub fn iso_weekday(day: i64) -> i64 {
    (day + 3).rem_euclid(7) + 1
}

/// Returns the Monday of a day's week.
pub fn week_start(day: i64) -> i64 {
    day - iso_weekday(day) + 1
}

/// Returns the year of a day's week, which is that of its Thursday.
pub fn iso_year(day: i64) -> i64 {
    Date::from_epoch_day(week_start(day) + 3).year
}

/// Returns the Monday of a year's first week.
pub fn iso_year_start(year: i64) -> i64 {
    week_start(days(year, 1, 4))
}

pub fn iso_week(day: i64) -> i64 {
    (day - iso_year_start(iso_year(day))) / 7 + 1
}

pub fn is_infinite(time_us: i64) -> bool {
    time_us == i64::MIN || time_us == i64::MAX
}

pub fn is_infinite_date(day: i32) -> bool {
    day == i32::MIN || day == i32::MAX
}

/// Checks that a day is in the range of finite dates.
pub fn checked_date(day: i64) -> Result<i32, String> {
    let day = i32::try_from(day).ok().filter(|_| (DAY_MIN..=DAY_MAX).contains(&day));
    day.ok_or_else(|| "date out of range".to_owned())
}

/// Checks that a time is in the range of finite timestamps.
pub fn checked_timestamp(time_us: i128) -> Result<i64, String> {
    let time_us = i64::try_from(time_us).ok();
    let time_us = time_us.filter(|time_us| (DAY_MIN * DAY_US..i64::MAX).contains(time_us));
    time_us.ok_or_else(|| TIMESTAMP_OUT_OF_RANGE.to_owned())
}

/// Combines a day and a time of day, without checking the range.
pub fn join(day: i64, time_us: i64) -> i128 {
    i128::from(day) * i128::from(DAY_US) + i128::from(time_us)
}

/// Returns the time of day, or `None` if a field is out of range. It allows a leap second and
/// `24:00:00`.
pub fn time_of_day(hour: i64, minute: i64, second_us: i64) -> Option<i64> {
    let are_valid = (0..=24).contains(&hour)
        && (0..60).contains(&minute)
        && (0..=MINUTE_US).contains(&second_us);
    let time_us = are_valid.then(|| hour * HOUR_US + minute * MINUTE_US + second_us)?;
    (time_us <= DAY_US).then_some(time_us)
}
