//! The notations and the arithmetic of intervals in ksqlDB's statements and in the views of release
//! 0.4.0. They round to milliseconds, and stored queries depend on their exact results.

use ottla_java::calendar::{DateTime, days, days_in_month};

use super::{Interval, MONTH_DAYS, Unit};
use crate::time::DAY;

/// Keeps every field exact as a double, and every date within the range of the calendar.
const LENGTH_MS_MAX: f64 = 4e17;

impl Interval {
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
        let us = (ms.round() as i64).checked_mul(1000)?;
        Some(Self { months: months as i64, days: days as i64, us })
    }

    /// Returns the part that is neither months nor days, in whole milliseconds.
    pub fn time_ms(self) -> i64 {
        self.us.div_euclid(1000)
    }

    /// Returns the length that `EXTRACT(EPOCH …)` reads, in which a year has 365.25 days instead
    /// of the 360 of its months.
    pub fn epoch_ms(self) -> i64 {
        self.length_ms().saturating_add(self.months / 12 * (DAY * 21 / 4))
    }

    /// Returns the sum, or `None` if it is too long.
    pub fn plus_ksqldb(self, other: Self) -> Option<Self> {
        let sum = |left: i64, right: i64| left as f64 + right as f64;
        Self::from_fields(
            sum(self.months, other.months),
            sum(self.days, other.days),
            sum(self.time_ms(), other.time_ms()),
        )
    }

    /// Applies a multiplication or a division to each field. Returns `None` if the result is too
    /// long.
    pub fn scaled_ksqldb(self, scale: impl Fn(f64) -> f64) -> Option<Self> {
        let [months, days, ms] =
            [self.months, self.days, self.time_ms()].map(|field| scale(field as f64));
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
        shifted.checked_add(self.days.checked_mul(DAY)?)?.checked_add(self.time_ms())
    }

    /// Parses text such as `1 day 2 hours`, `1 02:03:04`, `1-6` or `P1DT2H`.
    pub fn parse_ksqldb(text: &str) -> Option<Self> {
        Self::parse_fields(text, None, Unit::SECOND)
    }

    /// Parses the text of `INTERVAL 'text' [first TO] last`. A number without a unit counts `last`,
    /// and smaller fields are dropped.
    pub fn parse_qualified_ksqldb(text: &str, first: Option<Unit>, last: Unit) -> Option<Self> {
        Some(Self::parse_fields(text, first, last)?.truncated(last))
    }

    fn parse_fields(text: &str, first: Option<Unit>, last: Unit) -> Option<Self> {
        let text = text.trim().to_ascii_lowercase();
        if let Some(designators) = text.strip_prefix('p') {
            return parse_iso(designators);
        }
        let text = text.strip_prefix('@').unwrap_or(&text);
        let (text, is_ago) = text.strip_suffix(" ago").map_or((text, false), |text| (text, true));
        let mut rest = text.trim_start();
        let mut sum = (!rest.is_empty()).then(Self::default)?;
        while !rest.is_empty() {
            let value = take(&mut rest, |next| next.is_ascii_digit() || "+-.:".contains(next));
            let unit = take(&mut rest, |next| next.is_ascii_alphabetic());
            let part = if !unit.is_empty() {
                Unit::from_abbreviation(unit)?.times(value.parse().ok()?)?
            } else if value.contains(':') {
                let has_minutes_first =
                    first == Some(Unit::MINUTE) && value.split(':').count() == 2;
                let units = [Unit::HOUR, Unit::MINUTE, Unit::SECOND];
                parse_separated(value, ':', &units[usize::from(has_minutes_first)..])?
            } else if let Ok(count) = value.parse() {
                if rest.is_empty() { last } else { Unit::DAY }.times(count)?
            } else {
                parse_separated(value, '-', &[Unit::YEAR, Unit::MONTH])?
            };
            sum = sum.plus_ksqldb(part)?;
        }
        Some(if is_ago { sum.negated() } else { sum })
    }
}

/// Removes and returns the leading characters that match, and skips the separators after them.
fn take<'t>(text: &mut &'t str, matches: impl Fn(char) -> bool) -> &'t str {
    let (taken, rest) = text.split_at(text.find(|next| !matches(next)).unwrap_or(text.len()));
    *text = rest.trim_start_matches([' ', ',']);
    taken
}

/// Parses `04:05:06` or `1-6`, whose sign applies to all fields.
fn parse_separated(text: &str, separator: char, units: &[Unit]) -> Option<Interval> {
    let mut sum = Interval::default();
    for (index, field) in text.trim_start_matches(['+', '-']).split(separator).enumerate() {
        let unit = units.get(index)?;
        let limit = if *unit == Unit::MONTH { 12.0 } else { 60.0 };
        let count =
            field.parse().ok().filter(|count| index == 0 || (0.0..limit).contains(count))?;
        sum = sum.plus_ksqldb(unit.times(count)?)?;
    }
    Some(if text.starts_with('-') { sum.negated() } else { sum })
}

/// Parses the lowercase text after the `P` of `P1Y2M3DT4H5M6S`.
fn parse_iso(text: &str) -> Option<Interval> {
    let (date, time) = text.split_once('t').unwrap_or((text, ""));
    let mut sum = (!date.is_empty() || !time.is_empty()).then(Interval::default)?;
    for (mut rest, m_unit) in [(date, Unit::MONTH), (time, Unit::MINUTE)] {
        while !rest.is_empty() {
            let count = take(&mut rest, |next| !next.is_ascii_alphabetic()).parse().ok()?;
            let unit = match take(&mut rest, |next| next.is_ascii_alphabetic()) {
                "m" => m_unit,
                name => Unit::from_abbreviation(name)?,
            };
            sum = sum.plus_ksqldb(unit.times(count)?)?;
        }
    }
    Some(sum)
}

impl Unit {
    fn times(self, count: f64) -> Option<Interval> {
        match self {
            Self::MONTH => Interval::from_fields(count, 0.0, 0.0),
            Self::Months(months) => {
                Interval::from_fields((count * f64::from(months)).round(), 0.0, 0.0)
            }
            Self::Days(days) => Interval::from_fields(0.0, count * f64::from(days), 0.0),
            Self::Microseconds(us) => {
                Interval::from_fields(0.0, 0.0, count * (f64::from(us) / 1000.0))
            }
        }
    }
}
