//! Dates in regional notations. They are converted to ISO 8601, which sorts correctly and which SQL
//! can cast. ISO dates are loaded unchanged.

use jiff::civil::Date;
use jiff::fmt::strtime::BrokenDownTime;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::load) enum DateOrder {
    DayFirst,
    MonthFirst,
}

/// The notation of a date, which a time of day may follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DateFormat {
    pattern: &'static str,
    /// The order of day and month, if `--date-order` could select the other order.
    pub(super) order: Option<DateOrder>,
}

pub(super) const FORMATS: [DateFormat; 12] = [
    DateFormat { pattern: "%d/%m/%Y", order: Some(DateOrder::DayFirst) },
    DateFormat { pattern: "%m/%d/%Y", order: Some(DateOrder::MonthFirst) },
    DateFormat { pattern: "%d-%m-%Y", order: Some(DateOrder::DayFirst) },
    DateFormat { pattern: "%m-%d-%Y", order: Some(DateOrder::MonthFirst) },
    DateFormat { pattern: "%d.%m.%Y", order: Some(DateOrder::DayFirst) },
    DateFormat { pattern: "%Y/%m/%d", order: None },
    DateFormat { pattern: "%d %b %Y", order: None },
    DateFormat { pattern: "%d-%b-%Y", order: None },
    DateFormat { pattern: "%b %d, %Y", order: None },
    DateFormat { pattern: "%d/%m/%y", order: Some(DateOrder::DayFirst) },
    DateFormat { pattern: "%m/%d/%y", order: Some(DateOrder::MonthFirst) },
    DateFormat { pattern: "%d.%m.%y", order: Some(DateOrder::DayFirst) },
];

const TIMES: [&str; 5] = ["", " %H:%M", " %H:%M:%S%.f", " %I:%M %p", " %I:%M:%S %p"];

impl DateFormat {
    /// Returns whether the year has two digits. Such a date could also be a version, or start with
    /// its year.
    pub(super) fn has_short_year(self) -> bool {
        self.pattern.ends_with("%y")
    }

    /// Converts a date in this notation. A year of two digits is between 1969 and 2068.
    pub(super) fn to_iso(self, text: &str) -> Option<String> {
        TIMES.iter().find_map(|time| {
            let parsed = BrokenDownTime::parse(format!("{}{time}", self.pattern), text).ok()?;
            let date = parsed.to_date().ok().filter(|date| date.year() >= 1000)?;
            if time.is_empty() {
                return Some(date.to_string());
            }
            Some(format!("{date} {}", parsed.to_time().ok()?))
        })
    }
}

/// Returns whether the text starts with an ISO date, or is a date in one of [`FORMATS`].
pub(super) fn is_date(text: &str) -> bool {
    text.get(..10).is_some_and(|start| start.parse::<Date>().is_ok())
        || FORMATS.iter().any(|format| format.to_iso(text).is_some())
}
