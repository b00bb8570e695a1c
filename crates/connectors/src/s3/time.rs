//! Pure. Times of records, and the folders that stand for them.

use jiff::tz::{Offset, TimeZone};
use jiff::{Timestamp, civil};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::invalid;
use ottla_connect_api::data::Value;
use ottla_java::calendar::DAY_MS;
use ottla_java::date_pattern::{self, read_zone};

#[derive(Clone, Debug)]
pub struct Zone(TimeZone);

impl Zone {
    /// The zone with a name or an offset such as `+01:00`; UTC for an empty text.
    pub fn named(name: &str) -> Result<Self, ConnectError> {
        let zone = match read_zone(name) {
            _ if name.is_empty() => Some(TimeZone::UTC),
            Some((date_pattern::Zone::Offset(ms), "")) => {
                Offset::from_seconds((ms / 1000) as i32).ok().map(TimeZone::fixed)
            }
            _ => TimeZone::get(name).ok(),
        };
        zone.map(Self)
            .ok_or_else(|| ConnectError::config(invalid("timezone", name, "there is no such zone")))
    }

    /// Milliseconds since 1970 as the clocks of the zone show them; `None` beyond the year 9999.
    pub fn local_ms(&self, ms: i64) -> Option<i64> {
        let offset = self.0.to_offset(Timestamp::from_millisecond(ms).ok()?);
        Some(ms + i64::from(offset.seconds()) * 1000)
    }

    /// The next multiple of a period since midnight, or the next midnight if that comes first.
    pub fn next_multiple_ms(&self, now_ms: i64, period_ms: i64) -> i64 {
        let day = || {
            let today =
                Timestamp::from_millisecond(now_ms)?.to_zoned(self.0.clone()).start_of_day()?;
            let tomorrow = today.tomorrow()?.start_of_day()?;
            Ok::<_, jiff::Error>((
                today.timestamp().as_millisecond(),
                tomorrow.timestamp().as_millisecond(),
            ))
        };
        let (start_ms, end_ms) = day().unwrap_or((now_ms, now_ms.saturating_add(DAY_MS)));
        now_ms.saturating_add(period_ms - (now_ms - start_ms) % period_ms).min(end_ms)
    }
}

/// Milliseconds since 1970 in a number, or in a text of digits or of ISO 8601, which is in UTC unless it says otherwise.
pub fn ms_of(value: &Value) -> Option<i64> {
    let of_iso = |text: &str| {
        let without_offset = || Offset::UTC.to_timestamp(text.parse::<civil::DateTime>()?);
        text.parse::<Timestamp>().or_else(|_| without_offset()).ok().map(Timestamp::as_millisecond)
    };
    match value {
        Value::Int32(ms) => Some((*ms).into()),
        Value::Int64(ms) | Value::Date(ms) => Some(*ms),
        Value::Float64(ms) if ms.is_finite() => Some(*ms as i64),
        Value::String(text) => text.parse().ok().or_else(|| of_iso(text)),
        _ => None,
    }
}

/// A pattern in Joda's letters, as runs of one letter and the texts between them.
#[derive(Debug)]
pub struct PathFormat(Vec<Piece>);

#[derive(Debug)]
enum Piece {
    /// Letters or text as `SimpleDateFormat` has them.
    Simple(String),
    /// With the least number of digits. Joda's weeks are those of ISO 8601, and `SimpleDateFormat`'s are not.
    Week(usize),
    YearOfWeek(usize),
}

impl PathFormat {
    pub fn new(pattern: &str, locale: &str) -> Result<Self, ConnectError> {
        let refused = |reason: &str| ConnectError::config(invalid("path.format", pattern, reason));
        let language = locale.split(['-', '_']).next().unwrap_or_default().to_ascii_lowercase();
        let is_english = matches!(language.as_str(), "" | "en" | "us");
        let (mut pieces, mut rest, mut is_quoted) = (Vec::new(), pattern, false);
        while let Some(letter) = rest.chars().next() {
            let (run, behind) = rest.split_at(rest.len() - rest.trim_start_matches(letter).len());
            is_quoted ^= letter == '\'' && run.len() % 2 == 1;
            pieces.push(match (letter, run.len()) {
                _ if is_quoted || !letter.is_ascii_alphabetic() => Piece::Simple(run.to_owned()),
                ('E' | 'a', _) | ('M', 3..) if !is_english => {
                    return Err(refused(
                        "names of months and days are English here, and locale is not",
                    ));
                }
                ('w', digits) => Piece::Week(digits),
                ('x', digits) => Piece::YearOfWeek(digits),
                ('Y', count) => Piece::Simple("y".repeat(count)),
                ('e', count) => Piece::Simple("u".repeat(count)),
                _ if "yMdDEaHhKkms".contains(letter) => Piece::Simple(run.to_owned()),
                _ => {
                    return Err(refused(&format!(
                        "the letter {letter} is not served; text stands in single quotes"
                    )));
                }
            });
            rest = behind;
        }
        match is_quoted {
            true => Err(refused("a quote is not closed")),
            false => Ok(Self(pieces)),
        }
    }

    /// The text for a time on the clocks of a zone; `None` beyond the year 9999.
    pub fn format(&self, local_ms: i64) -> Option<String> {
        let week =
            Offset::UTC.to_datetime(Timestamp::from_millisecond(local_ms).ok()?).iso_week_date();
        let piece = |piece: &Piece| match *piece {
            Piece::Simple(ref text) => text.clone(),
            Piece::Week(digits) => format!("{:0digits$}", week.week()),
            Piece::YearOfWeek(2) => format!("{:02}", week.year() % 100),
            Piece::YearOfWeek(digits) => format!("{:0digits$}", week.year()),
        };
        date_pattern::format(local_ms, &self.0.iter().map(piece).collect::<String>()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(text: &str) -> i64 {
        ms_of(&Value::String(text.to_owned())).expect("a time")
    }

    #[test]
    fn texts_are_digits_or_iso_8601() {
        let texts =
            ["86400000", "1970-01-02", "1970-01-02T00:00:00.000", "1970-01-02T01:00:00+01:00"];
        assert_eq!(texts.map(ms), [DAY_MS; 4]);
        assert_eq!(ms_of(&Value::String("soon".to_owned())), None);
    }

    #[test]
    fn letters_are_those_of_joda() {
        let format =
            |pattern| PathFormat::new(pattern, "en-US").unwrap().format(ms("2021-01-03T07:08:09Z"));
        assert_eq!(format("'year'=YYYY/'week'=xxxx-ww-e").unwrap(), "year=2021/week=2020-53-7");
        assert_eq!(format("'it''s'/MMM/yyMMddHHmm").unwrap(), "it's/Jan/2101030708");
        for (pattern, locale) in [("year=YYYY", "en"), ("'open", "en"), ("MMMM", "de")] {
            assert!(PathFormat::new(pattern, locale).is_err(), "{pattern}");
        }
    }

    #[test]
    fn schedule_counts_from_the_midnight_of_the_zone() {
        let next =
            |now| Zone::named("Europe/Berlin").unwrap().next_multiple_ms(ms(now), 7 * 3_600_000);
        assert_eq!(next("2024-06-01T07:00:00+02:00"), ms("2024-06-01T14:00:00+02:00"));
        assert_eq!(next("2024-06-01T22:00:00+02:00"), ms("2024-06-02T00:00:00+02:00"));
    }
}
