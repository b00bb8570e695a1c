//! Parses record timestamps and formats them as directory names. Performs no I/O.

use jiff::tz::Offset;
use jiff::{Timestamp, civil};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::invalid;
use ottla_connect_api::data::Value;
use ottla_connectors_common::zone::Zone;
use ottla_java::date_pattern;

/// Reads epoch milliseconds from a number, a numeric string or an ISO 8601 string, which defaults
/// to UTC.
pub fn ms_of(value: &Value) -> Option<i64> {
    let parse_iso = |text: &str| {
        let without_offset = || Offset::UTC.to_timestamp(text.parse::<civil::DateTime>()?);
        text.parse::<Timestamp>().or_else(|_| without_offset()).ok().map(Timestamp::as_millisecond)
    };
    match value {
        Value::Int32(ms) => Some((*ms).into()),
        Value::Int64(ms) | Value::Date(ms) => Some(*ms),
        Value::Float64(ms) if ms.is_finite() => Some(*ms as i64),
        Value::String(text) => text.parse().ok().or_else(|| parse_iso(text)),
        _ => None,
    }
}

/// A parsed Joda-Time pattern.
#[derive(Debug)]
pub struct PathFormat(Vec<Segment>);

#[derive(Debug)]
enum Segment {
    /// A fragment in `SimpleDateFormat` syntax.
    Simple(String),
    /// The week number, with its minimum width. Joda uses ISO 8601 weeks, but `SimpleDateFormat`
    /// does not.
    Week(usize),
    YearOfWeek(usize),
    Century(usize),
    /// The leading digits of the fractional second. `SimpleDateFormat` writes the number of
    /// milliseconds instead.
    Fraction(usize),
    /// `+0100` or `+01:00`.
    Offset {
        has_colon: bool,
    },
    ZoneName,
    ZoneAbbreviation,
}

impl PathFormat {
    pub fn new(pattern: &str, locale: &str) -> Result<Self, ConnectError> {
        let to_error = |reason: &str| ConnectError::config(invalid("path.format", pattern, reason));
        let language = locale.split(['-', '_']).next().unwrap_or_default().to_ascii_lowercase();
        let is_english = matches!(language.as_str(), "" | "en" | "us");
        let mut segments = Vec::new();
        let mut rest = pattern;
        let mut is_quoted = false;
        while let Some(letter) = rest.chars().next() {
            let (run, remainder) =
                rest.split_at(rest.len() - rest.trim_start_matches(letter).len());
            is_quoted ^= letter == '\'' && run.len() % 2 == 1;
            let segment = match (letter, run.len()) {
                _ if is_quoted || !letter.is_ascii_alphabetic() => Segment::Simple(run.to_owned()),
                ('E' | 'a' | 'G', _) | ('M', 3..) if !is_english => {
                    return Err(to_error(
                        "month and day names are available only in English, but locale selects \
                         another language",
                    ));
                }
                ('w', digits) => Segment::Week(digits),
                ('x', digits) => Segment::YearOfWeek(digits),
                ('C', digits) => Segment::Century(digits),
                ('S', digits) => Segment::Fraction(digits),
                ('Z', count @ ..=2) => Segment::Offset { has_colon: count == 2 },
                ('Z', _) => Segment::ZoneName,
                ('z', ..=3) => Segment::ZoneAbbreviation,
                ('z', _) => {
                    return Err(to_error(
                        "the long names of zones are not supported; ZZZ gives the zone's id",
                    ));
                }
                ('G', _) => Segment::Simple("G".to_owned()),
                ('Y', count) => Segment::Simple("y".repeat(count)),
                ('e', count) => Segment::Simple("u".repeat(count)),
                _ if "yMdDEaHhKkms".contains(letter) => Segment::Simple(run.to_owned()),
                _ => {
                    return Err(to_error(&format!(
                        "{letter} is not a pattern letter; put text in single quotes"
                    )));
                }
            };
            match (segments.last_mut(), segment) {
                (Some(Segment::Simple(pattern)), Segment::Simple(more)) => pattern.push_str(&more),
                (_, segment) => segments.push(segment),
            }
            rest = remainder;
        }
        if is_quoted { Err(to_error("a quote is not closed")) } else { Ok(Self(segments)) }
    }

    /// Formats a local time in `zone`. Returns `None` after the year 9999.
    pub fn format(&self, local_ms: i64, zone: &Zone) -> Option<String> {
        let local = Offset::UTC.to_datetime(Timestamp::from_millisecond(local_ms).ok()?);
        let week = local.iso_week_date();
        let instant_us = zone.instant_us(local_ms * 1000);
        let offset = |colon: &str| {
            let minutes = zone.offset_us(instant_us) / 60_000_000;
            let sign = if minutes < 0 { '-' } else { '+' };
            format!("{sign}{:02}{colon}{:02}", minutes.abs() / 60, minutes.abs() % 60)
        };
        let or_offset = |name: Option<&str>| name.map_or_else(|| offset(":"), str::to_owned);
        let segment = |segment: &Segment| {
            Some(match *segment {
                Segment::Simple(ref pattern) => date_pattern::format(local_ms, pattern).ok()?,
                Segment::Week(digits) => format!("{:0digits$}", week.week()),
                Segment::YearOfWeek(2) => format!("{:02}", week.year() % 100),
                Segment::YearOfWeek(digits) => format!("{:0digits$}", week.year()),
                Segment::Century(digits) => format!("{:0digits$}", local.year() / 100),
                Segment::Fraction(digits) => {
                    format!("{:0<digits$.digits$}", format!("{:03}", local.millisecond()))
                }
                Segment::Offset { has_colon } => offset(if has_colon { ":" } else { "" }),
                Segment::ZoneName => or_offset(zone.name()),
                Segment::ZoneAbbreviation => {
                    let abbreviation = zone.abbreviation(instant_us);
                    or_offset(
                        abbreviation
                            .as_deref()
                            .filter(|name| name.starts_with(char::is_alphabetic)),
                    )
                }
            })
        };
        self.0.iter().map(segment).collect()
    }
}

#[cfg(test)]
mod tests {
    use ottla_java::calendar::DAY_MS;

    use super::*;

    fn ms(text: &str) -> i64 {
        ms_of(&Value::String(text.to_owned())).expect("a time")
    }

    #[test]
    fn timestamp_strings_are_digits_or_iso_8601() {
        let texts =
            ["86400000", "1970-01-02", "1970-01-02T00:00:00.000", "1970-01-02T01:00:00+01:00"];
        assert_eq!(texts.map(ms), [DAY_MS; 4]);
        assert_eq!(ms_of(&Value::String("soon".to_owned())), None);
    }

    #[test]
    fn pattern_letters_match_joda() {
        let zone = Zone::from_name("America/St_Johns").unwrap();
        let format = |pattern| {
            PathFormat::new(pattern, "en-US").unwrap().format(ms("2021-01-03T07:08:09.045Z"), &zone)
        };
        assert_eq!(format("G/C/S/SS/SSS/SSSSS").unwrap(), "AD/20/0/04/045/04500");
        assert_eq!(format("Z/ZZ/ZZZ/z").unwrap(), "-0330/-03:30/America/St_Johns/NST");
        assert_eq!(format("'in'z'/at'HH").unwrap(), "inNST/at07");
        assert_eq!(format("'year'=YYYY/'week'=xxxx-ww-e").unwrap(), "year=2021/week=2020-53-7");
        assert_eq!(format("'it''s'/MMM/yyMMddHHmm").unwrap(), "it's/Jan/2101030708");
        for (pattern, locale) in [("year=YYYY", "en"), ("'open", "en"), ("MMMM", "de")] {
            assert!(PathFormat::new(pattern, locale).is_err(), "{pattern}");
        }
    }
}
