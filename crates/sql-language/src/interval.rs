//! Intervals, with PostgreSQL's notations and arithmetic.

mod notation;

use std::fmt;

use ottla_java::calendar::{DateTime, days, days_in_month};

use crate::time::DAY;
pub use notation::Unit;

/// A month counts as this many days when intervals are compared or divided.
const MONTH_DAYS: i64 = 30;
/// Keeps every field exact as a double, and every date within the range of the calendar.
const LENGTH_MS_MAX: f64 = 4e17;

/// A length of time. The length of a month depends on the date to which it is added.
#[derive(Clone, Copy, Debug, Default)]
pub struct Interval {
    pub months: i64,
    pub days: i64,
    pub ms: i64,
}

/// Intervals are equal if they move every time by the same amount.
impl PartialEq for Interval {
    fn eq(&self, other: &Self) -> bool {
        self.months == other.months && self.length_ms() == other.length_ms()
    }
}

impl Interval {
    /// Returns the interval of whole days and a remainder that has this length.
    pub fn from_ms(length_ms: i64) -> Self {
        Self { months: 0, days: length_ms / DAY, ms: length_ms % DAY }
    }

    /// Creates an interval. The fraction of a field carries over to the next. Returns `None` if the
    /// interval is too long.
    #[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
    fn from_fields(months: f64, days: f64, ms: f64) -> Option<Self> {
        let day_ms = DAY as f64;
        let month_days = MONTH_DAYS as f64;
        let length_ms = (months.abs() * month_days + days.abs()) * day_ms + ms.abs();
        if !length_ms.is_finite() || length_ms > LENGTH_MS_MAX {
            return None;
        }
        // Rounding keeps a third of a month from becoming 9 days and 24 hours.
        let days = days + (months.fract() * month_days * 1e6).round() / 1e6;
        let ms = ms + days.fract() * day_ms;
        Some(Self { months: months as i64, days: days as i64, ms: ms.round() as i64 })
    }

    /// Returns the length by which intervals are compared.
    pub fn length_ms(self) -> i64 {
        let days = self.months.saturating_mul(MONTH_DAYS).saturating_add(self.days);
        days.saturating_mul(DAY).saturating_add(self.ms)
    }

    /// Returns the length that `EXTRACT(EPOCH …)` reads, in which a year has 365.25 days instead
    /// of the 360 of its months.
    pub fn epoch_ms(self) -> i64 {
        self.length_ms().saturating_add(self.months / 12 * (DAY * 21 / 4))
    }

    /// Returns the length, unless it depends on the date.
    pub fn fixed_ms(self) -> Option<i64> {
        (self.months == 0).then(|| self.length_ms())
    }

    #[must_use]
    pub fn negated(self) -> Self {
        Self { months: -self.months, days: -self.days, ms: self.ms.saturating_neg() }
    }

    /// Returns the sum, or `None` if it is too long.
    pub fn plus(self, other: Self) -> Option<Self> {
        let sum = |left: i64, right: i64| left as f64 + right as f64;
        Self::from_fields(
            sum(self.months, other.months),
            sum(self.days, other.days),
            sum(self.ms, other.ms),
        )
    }

    /// Applies a multiplication or a division to each field. Returns `None` if the result is too
    /// long.
    pub fn scaled(self, scale: impl Fn(f64) -> f64) -> Option<Self> {
        let [months, days, ms] = [self.months, self.days, self.ms].map(|field| scale(field as f64));
        Self::from_fields(months, days, ms)
    }

    /// Adds the interval to a timestamp. A day that the new month lacks becomes its last day.
    pub fn add_to(self, timestamp: i64) -> Option<i64> {
        let mut shifted = timestamp;
        if self.months != 0 {
            let time = DateTime::from_ms(timestamp);
            let months = time.year * 12 + time.month - 1 + self.months;
            let year = months.div_euclid(12);
            let month = months.rem_euclid(12) + 1;
            let day = days(year, month, time.day.min(days_in_month(year, month)));
            shifted = day.checked_mul(DAY)?.checked_add(time.ms_of_day)?;
        }
        shifted.checked_add(self.days.checked_mul(DAY)?)?.checked_add(self.ms)
    }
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
        if self.ms != 0 || parts.is_empty() {
            let sign = if self.ms < 0 { "-" } else { positive_sign };
            let ms = self.ms.unsigned_abs();
            let seconds = ms / 1000;
            let fraction = format!(".{:03}", ms % 1000);
            parts.push(format!(
                "{sign}{:02}:{:02}:{:02}{}",
                seconds / 3600,
                seconds / 60 % 60,
                seconds % 60,
                fraction.trim_end_matches('0').trim_end_matches('.')
            ));
        }
        f.write_str(&parts.join(" "))
    }
}
