//! Reads intervals in the notations of PostgreSQL, the SQL standard and ISO 8601.

use super::Interval;

/// A unit of an interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Months(u32),
    Days(u32),
    Microseconds(u32),
}

impl Unit {
    const YEAR: Self = Self::Months(12);
    const MONTH: Self = Self::Months(1);
    const WEEK: Self = Self::Days(7);
    const DAY: Self = Self::Days(1);
    const HOUR: Self = Self::Microseconds(3_600_000_000);
    const MINUTE: Self = Self::Microseconds(60_000_000);
    const SECOND: Self = Self::Microseconds(1_000_000);

    /// Returns the unit with this singular or plural name, in any case.
    pub fn from_name(name: &str) -> Option<Self> {
        let name = name.to_ascii_lowercase();
        Some(match name.strip_suffix('s').unwrap_or(&name) {
            "millennium" | "millennia" => Self::Months(12_000),
            "century" | "centurie" => Self::Months(1200),
            "decade" => Self::Months(120),
            "year" => Self::YEAR,
            "quarter" => Self::Months(3),
            "month" => Self::MONTH,
            "week" => Self::WEEK,
            "day" => Self::DAY,
            "hour" => Self::HOUR,
            "minute" => Self::MINUTE,
            "second" => Self::SECOND,
            "millisecond" => Self::Microseconds(1000),
            "microsecond" => Self::Microseconds(1),
            _ => return None,
        })
    }

    /// Like [`from_name`](Self::from_name), but also accepts abbreviations.
    pub fn from_abbreviation(name: &str) -> Option<Self> {
        Some(match &name.to_ascii_lowercase()[..] {
            "y" | "yr" | "yrs" => Self::YEAR,
            "mon" | "mons" => Self::MONTH,
            "w" => Self::WEEK,
            "d" => Self::DAY,
            "h" | "hr" | "hrs" => Self::HOUR,
            "m" | "min" | "mins" => Self::MINUTE,
            "s" | "sec" | "secs" => Self::SECOND,
            "ms" | "msec" | "msecs" => Self::Microseconds(1000),
            "us" | "usec" | "usecs" => Self::Microseconds(1),
            _ => return Self::from_name(name),
        })
    }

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

impl Interval {
    /// Parses text such as `1 day 2 hours`, `1 02:03:04`, `1-6` or `P1DT2H`.
    pub fn parse(text: &str) -> Option<Self> {
        Self::parse_fields(text, None, Unit::SECOND)
    }

    /// Parses the text of `INTERVAL 'text' [first TO] last`. A number without a unit counts `last`,
    /// and smaller fields are dropped.
    pub fn parse_qualified(text: &str, first: Option<Unit>, last: Unit) -> Option<Self> {
        let Self { months, days, ms } = Self::parse_fields(text, first, last)?;
        Some(match last {
            Unit::YEAR | Unit::MONTH => {
                let months = if last == Unit::YEAR { months / 12 * 12 } else { months };
                Self { months, days: 0, ms: 0 }
            }
            Unit::DAY => Self { months, days, ms: 0 },
            Unit::HOUR => Self { months, days, ms: ms - ms % 3_600_000 },
            Unit::MINUTE => Self { months, days, ms: ms - ms % 60_000 },
            _ => Self { months, days, ms },
        })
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
            sum = sum.plus(part)?;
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
        sum = sum.plus(unit.times(count)?)?;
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
            sum = sum.plus(unit.times(count)?)?;
        }
    }
    Some(sum)
}
