//! The units that qualify an interval literal, as in `INTERVAL '90' MINUTE`.

/// A unit of an interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Months(u32),
    Days(u32),
    Microseconds(u32),
}

impl Unit {
    pub(super) const YEAR: Self = Self::Months(12);
    pub(super) const MONTH: Self = Self::Months(1);
    pub(super) const WEEK: Self = Self::Days(7);
    pub(super) const DAY: Self = Self::Days(1);
    pub(super) const HOUR: Self = Self::Microseconds(3_600_000_000);
    pub(super) const MINUTE: Self = Self::Microseconds(60_000_000);
    pub(super) const SECOND: Self = Self::Microseconds(1_000_000);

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
}
