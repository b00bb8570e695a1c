//! Intervals, with PostgreSQL's notations and arithmetic.

mod ksqldb;
mod notation;
mod unit;

use std::fmt;

use crate::datetime::calendar::{DAY_US, HOUR_US, MINUTE_US};
use crate::datetime::write_clock;
pub use unit::Unit;

/// A month counts as this many days when intervals are compared or divided.
pub(crate) const MONTH_DAYS: i64 = 30;
const DAY_SECONDS: f64 = 86_400.0;

/// A length of time. The lengths of its months and days depend on the time to which it is added.
#[derive(Clone, Copy, Debug, Default)]
pub struct Interval {
    pub months: i64,
    pub days: i64,
    pub us: i64,
}

/// Intervals are equal if they move every time in UTC by the same amount.
impl PartialEq for Interval {
    fn eq(&self, other: &Self) -> bool {
        self.months == other.months && self.length_us() == other.length_us()
    }
}

impl Interval {
    /// Returns the interval of whole days and a remainder that has this length.
    pub fn from_ms(length_ms: i64) -> Self {
        Self::from_length_us(i128::from(length_ms) * 1000)
    }

    /// Like [`from_ms`](Self::from_ms), for microseconds.
    pub fn from_length_us(length_us: i128) -> Self {
        let day_us = i128::from(DAY_US);
        Self { months: 0, days: saturate(length_us / day_us), us: (length_us % day_us) as i64 }
    }

    /// Returns the interval if it is in PostgreSQL's range, in which months and days have 32 bits.
    pub fn checked(self) -> Option<Self> {
        (i32::try_from(self.months).is_ok() && i32::try_from(self.days).is_ok()).then_some(self)
    }

    /// Returns the length by which intervals are compared.
    pub fn length_us(self) -> i128 {
        let days = i128::from(self.months) * i128::from(MONTH_DAYS) + i128::from(self.days);
        days * i128::from(DAY_US) + i128::from(self.us)
    }

    /// Returns the length, rounded down to milliseconds.
    pub fn length_ms(self) -> i64 {
        saturate(self.length_us().div_euclid(1000))
    }

    /// Returns the length, unless it depends on the date or has a fraction of a millisecond.
    pub fn fixed_ms(self) -> Option<i64> {
        (self.months == 0 && self.us % 1000 == 0).then(|| self.length_ms())
    }

    #[must_use]
    pub fn negated(self) -> Self {
        Self { months: -self.months, days: -self.days, us: self.us.saturating_neg() }
    }

    /// Returns the sum, or `None` if it is out of range.
    pub fn plus(self, other: Self) -> Option<Self> {
        self.combine(other, i64::checked_add)
    }

    /// Returns the difference, or `None` if it is out of range.
    pub fn minus(self, other: Self) -> Option<Self> {
        self.combine(other, i64::checked_sub)
    }

    fn combine(self, other: Self, operation: fn(i64, i64) -> Option<i64>) -> Option<Self> {
        let months = operation(self.months, other.months)?;
        let days = operation(self.days, other.days)?;
        Self { months, days, us: operation(self.us, other.us)? }.checked()
    }

    /// Applies a multiplication or a division to each field. The fraction of a field carries over
    /// to the smaller ones. Returns `None` if the result is out of range.
    pub fn scaled(self, scale: impl Fn(f64) -> f64) -> Option<Self> {
        // Rounding keeps a third of a month from becoming 9 days and 24 hours.
        let to_six_digits = |number: f64| (number * 1e6).round_ties_even() / 1e6;
        let [months, days, us] = [self.months, self.days, self.us].map(|field| scale(field as f64));
        let carried_days = to_six_digits(months.fract() * MONTH_DAYS as f64);
        let carried_seconds =
            to_six_digits((days.fract() + carried_days - carried_days.trunc()) * DAY_SECONDS);
        let days = days.trunc() + carried_days.trunc() + (carried_seconds / DAY_SECONDS).trunc();
        let us = (us + carried_seconds % DAY_SECONDS * 1e6).round_ties_even();
        Self { months: whole(months)?, days: whole(days)?, us: whole(us)? }.checked()
    }

    /// Drops the fields that are smaller than the last unit of a qualifier.
    fn truncated(self, last: Unit) -> Self {
        let Self { months, days, us } = self;
        match last {
            Unit::YEAR => Self { months: months / 12 * 12, days: 0, us: 0 },
            Unit::MONTH => Self { months, days: 0, us: 0 },
            Unit::DAY => Self { months, days, us: 0 },
            Unit::HOUR => Self { months, days, us: us - us % HOUR_US },
            Unit::MINUTE => Self { months, days, us: us - us % MINUTE_US },
            _ => self,
        }
    }
}

/// Returns the result of an operation, or the error for one that is out of range.
pub(crate) fn in_range(result: Option<Interval>) -> Result<Interval, String> {
    result.ok_or_else(|| "interval out of range".to_owned())
}

/// Drops the fraction of a number. Returns `None` if the result does not fit.
pub(crate) fn whole(number: f64) -> Option<i64> {
    (i64::MIN as f64..i64::MAX as f64).contains(&number).then_some(number as i64)
}

fn saturate(number: i128) -> i64 {
    number.clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

/// Formats the interval as PostgreSQL does, such as `1 year 2 mons 3 days 04:05:06.5`.
impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        let mut positive_sign = "";
        for (count, unit) in
            [(self.months / 12, "year"), (self.months % 12, "mon"), (self.days, "day")]
        {
            if count != 0 {
                let sign = if count > 0 { positive_sign } else { "" };
                parts.push(format!("{sign}{count} {unit}{}", if count == 1 { "" } else { "s" }));
                positive_sign = if count < 0 { "+" } else { "" };
            }
        }
        if self.us != 0 || parts.is_empty() {
            let mut time = if self.us < 0 { "-" } else { positive_sign }.to_owned();
            write_clock(&mut time, self.us.unsigned_abs());
            parts.push(time);
        }
        f.write_str(&parts.join(" "))
    }
}
