//! Positions in a topic where reading starts or resumes. Performs no I/O.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::format::{parse_count, parse_duration_ms};

/// Where a search starts. `Newest` searches backward in time, and all other variants search
/// forward.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartPosition {
    #[default]
    Newest,
    Oldest,
    /// Milliseconds since the epoch.
    Time(i64),
    /// The same offset in each partition.
    Offset(i64),
}

impl StartPosition {
    /// Parses `newest` (or an empty string), `oldest`, an age such as `10m`, a time, or an offset.
    /// Times without a zone are UTC.
    ///
    /// # Errors
    /// Fails if the text matches none of these forms.
    pub fn parse(text: &str, now_ms: i64) -> Result<Self, String> {
        let text = text.trim();
        let offset = || parse_count::<i64>(text).filter(|offset| *offset >= 0).map(Self::Offset);
        let time = || {
            parse_duration_ms(text).map(|age| now_ms.saturating_sub(age)).or_else(|| epoch_ms(text))
        };
        match text.to_lowercase().as_str() {
            "" | "newest" | "latest" | "end" => Ok(Self::Newest),
            "oldest" | "earliest" | "beginning" => Ok(Self::Oldest),
            // Negative timestamps have special meanings in ListOffsets.
            _ => offset().or_else(|| time().map(|time| Self::Time(time.max(0)))).ok_or_else(|| {
                format!("{text} is not newest, oldest, an age (10m), a time (2026-03-01 14:00) or an offset")
            }),
        }
    }
}

pub(crate) fn epoch_ms(text: &str) -> Option<i64> {
    parse_time(text).map(Timestamp::as_millisecond)
}

/// Parses an ISO date or time, which is in UTC unless it has an offset.
pub(super) fn parse_time(text: &str) -> Option<Timestamp> {
    let in_utc = || TimeZone::UTC.to_timestamp(text.parse::<DateTime>().ok()?).ok();
    text.parse::<Timestamp>().ok().or_else(in_utc)
}

/// For each partition, the offset that separates read from unread records.
///
/// The string form lists the offsets in partition order, separated by dots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor(pub BTreeMap<i32, i64>);

impl Cursor {
    /// Parses the string form. Returns `None` if it is invalid.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let known = (0..).zip(text.split('.')).filter(|(_, offset)| !offset.is_empty());
        let offsets = known.map(|(partition, offset)| {
            Some((partition, offset.parse().ok().filter(|offset| *offset >= 0)?))
        });
        offsets.collect::<Option<_>>().map(Self)
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut written = 0;
        for (partition, offset) in &self.0 {
            (written..*partition).try_for_each(|_| formatter.write_str("."))?;
            write!(formatter, "{offset}")?;
            written = *partition;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_are_words_ages_times_or_offsets() {
        for (text, expected) in [
            ("", StartPosition::Newest),
            ("Oldest", StartPosition::Oldest),
            ("earliest", StartPosition::Oldest),
            ("10m", StartPosition::Time(400_000)),
            ("9 d", StartPosition::Time(0)),
            ("18,403,129", StartPosition::Offset(18_403_129)),
            ("1970-01-02", StartPosition::Time(86_400_000)),
            ("1970-01-01 00:02", StartPosition::Time(120_000)),
            ("1970-01-01T01:00:01.5+01:00", StartPosition::Time(1500)),
        ] {
            assert_eq!(StartPosition::parse(text, 1_000_000), Ok(expected), "{text}");
        }
        for invalid in ["-1", "1,5", ",500", "2027-02-30", "soon", "99999999999999999d", "14:00"] {
            assert!(StartPosition::parse(invalid, 0).is_err(), "{invalid}");
        }
    }

    #[test]
    fn cursors_round_trip_through_strings() {
        let cursor = Cursor([(1, 5), (2, 0), (4, 77)].into());
        assert_eq!(cursor.to_string(), ".5.0..77");
        assert_eq!(Cursor::parse(".5.0..77"), Some(cursor));
        assert_eq!([Cursor::parse("1.x"), Cursor::parse("-1")], [None, None]);
    }
}
