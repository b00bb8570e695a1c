//! The text of times and timestamps in records and in responses of the REST API.

use super::calendar::{DAY_US, Date, checked_timestamp, is_infinite, join, split};
use super::iso::IsoTimestamp;
use super::output::{infinity_text, write_date, write_digits, write_whole_seconds};
use super::tokens::split_while;
use crate::datum::Datum;
use crate::time;
use crate::types::SqlType;

/// Returns a time or a timestamp in ISO 8601, such as `2026-01-02T03:04:05.120Z`, or `None` for
/// any other value. A year before 0000, which is 1 BC, or after 9999 has a sign.
pub fn record_text(value: &Datum) -> Option<String> {
    match *value {
        Datum::LocalTime(time_us) => Some(time_text(time_us)),
        Datum::LocalTimestamp(local_us) => Some(timestamp_text(local_us, "")),
        Datum::Timestamptz(instant_us) => Some(timestamp_text(instant_us, "Z")),
        _ => None,
    }
}

/// Like [`record_text`], but in the form of ksqlDB's REST API, in which UTC is implied.
pub fn client_text(value: &Datum) -> Option<String> {
    match *value {
        Datum::LocalTime(time_us) if time_us % 1000 == 0 => {
            i32::try_from(time_us / 1000).ok().map(time::format_time)
        }
        Datum::Timestamptz(instant_us) => Some(timestamp_text(instant_us, "")),
        _ => record_text(value),
    }
}

/// Reads a time or a timestamp from a record, in microseconds. Further digits are dropped. A
/// `timestamptz` without an offset is in UTC, and a `timestamp` ignores its offset.
pub fn read_record_text(text: &str, kind: &SqlType) -> Option<i64> {
    let applies_offset = match kind {
        SqlType::LocalTime => return read_time(text),
        SqlType::LocalTimestamp => false,
        SqlType::Timestamptz => true,
        _ => return None,
    };
    let time_us = match IsoTimestamp::parse(text) {
        Some(iso) => {
            join(iso.day, iso.time_us - iso.offset_us.filter(|_| applies_offset).unwrap_or(0))
        }
        None if text == "infinity" => return Some(i64::MAX),
        None if text == "-infinity" => return Some(i64::MIN),
        None => read_ksqldb_timestamp(text, applies_offset)?,
    };
    checked_timestamp(time_us).ok()
}

/// Returns true for a complete RFC 3339 time that a `timestamptz` holds exactly.
pub fn has_offset(text: &str) -> bool {
    let has_full_offset = text.ends_with(['Z', 'z']) || text.bytes().nth_back(2) == Some(b':');
    has_full_offset
        && IsoTimestamp::parse(text)
            .is_some_and(|iso| iso.offset_us.is_some() && iso.is_postgresql_notation())
}

fn time_text(time_us: i64) -> String {
    let mut text = String::new();
    write_whole_seconds(&mut text, time_us.unsigned_abs() / 1_000_000);
    if time_us % 1_000_000 != 0 {
        write_fraction(&mut text, time_us);
    }
    text
}

fn timestamp_text(time_us: i64, suffix: &str) -> String {
    if is_infinite(time_us) {
        return infinity_text(time_us < 0);
    }
    let (day, time_us) = split(time_us);
    let date = Date::from_epoch_day(day);
    let mut text = String::with_capacity(32);
    match date.year {
        ..0 => text.push('-'),
        0..=9999 => {}
        _ => text.push('+'),
    }
    write_date(&mut text, date);
    text.push('T');
    write_whole_seconds(&mut text, time_us.unsigned_abs() / 1_000_000);
    write_fraction(&mut text, time_us);
    text + suffix
}

/// Writes three digits, or six if they are needed.
fn write_fraction(text: &mut String, time_us: i64) {
    let fraction_us = time_us.unsigned_abs() % 1_000_000;
    text.push('.');
    if fraction_us.is_multiple_of(1000) {
        write_digits(text, fraction_us / 1000, 3);
    } else {
        write_digits(text, fraction_us, 6);
    }
}

fn read_time(text: &str) -> Option<i64> {
    match time::parse_time(text) {
        Some(time_ms) => Some(i64::from(time_ms) * 1000 + sub_millisecond_us(text))
            .filter(|time_us| *time_us >= 0),
        None => matches!(text, "24:00" | "24:00:00").then_some(DAY_US),
    }
}

/// Reads the other notations that ksqlDB's `TIMESTAMP` accepts.
fn read_ksqldb_timestamp(text: &str, applies_offset: bool) -> Option<i128> {
    let mut time_ms = time::parse_timestamp(text)?;
    if !applies_offset && let Some((date, rest)) = text.trim().split_once([' ', 'T', 't']) {
        let (clock, _) = split_while(rest.trim_start(), |next| !"Zz+- ".contains(next));
        time_ms = time::parse_iso_timestamp(&format!("{date}T{clock}"))?;
    }
    Some(i128::from(time_ms) * 1000 + i128::from(sub_millisecond_us(text)))
}

/// Returns the value of the fourth to sixth digits of the fraction in some text.
fn sub_millisecond_us(text: &str) -> i64 {
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).skip(3);
    digits.zip([100, 10, 1]).map(|(digit, weight)| i64::from(digit - b'0') * weight).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_text_round_trips() {
        let first_us = -210_866_803_200_000_000;
        let year_zero_us = -62_167_219_200_000_000;
        for time_us in [i64::MIN, first_us, year_zero_us, -1, 0, 120_000, i64::MAX - 1, i64::MAX] {
            for (value, kind) in [
                (Datum::Timestamptz(time_us), SqlType::Timestamptz),
                (Datum::LocalTimestamp(time_us), SqlType::LocalTimestamp),
            ] {
                let text = record_text(&value).unwrap();
                assert_eq!(read_record_text(&text, &kind), Some(time_us), "{text}");
            }
        }
        for time_us in [0, 1, 120_000, DAY_US - 1, DAY_US] {
            let text = record_text(&Datum::LocalTime(time_us)).unwrap();
            assert_eq!(read_record_text(&text, &SqlType::LocalTime), Some(time_us), "{text}");
        }
    }

    #[test]
    fn only_timestamptz_applies_an_offset() {
        for text in [
            "1970-01-01T01:00:00.1234567+01:00",
            "1970-01-01T01:00:00.1234567+0100",
            "1970-1-1 01:00:00.1234567 Europe/Berlin",
        ] {
            assert_eq!(read_record_text(text, &SqlType::Timestamptz), Some(123_456), "{text}");
            assert_eq!(read_record_text(text, &SqlType::LocalTimestamp), Some(3_600_123_456));
        }
    }

    #[test]
    fn only_exact_rfc_3339_times_have_an_offset() {
        assert!(has_offset("2026-01-02T03:04:05Z"));
        assert!(has_offset("2026-01-02T03:04:05.123456000-08:00"));
        for text in ["2026-01-02", "2026-01-02T03:04:05", "2026-01-02T03:04:05.1234567Z", "Z"] {
            assert!(!has_offset(text), "{text}");
        }
    }
}
