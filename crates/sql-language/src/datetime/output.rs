//! PostgreSQL's text forms of dates, times and timestamps, with `DateStyle` set to `ISO`.

use super::calendar::{DAY_US, Date, SECOND_US, is_infinite, is_infinite_date, split, year_of_era};
use super::zone::Zone;
use crate::datum::Datum;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Style {
    Sql,
    /// Has a `T` before the time, and always the minutes of an offset.
    Json,
}

/// Returns the text form of a date, a time or a timestamp, or `None` for any other value.
pub fn text(value: &Datum, zone: &Zone) -> Option<String> {
    styled_text(value, zone, Style::Sql)
}

/// Like [`text`], but returns the string that `TO_JSON` gives.
pub fn json_text(value: &Datum, zone: &Zone) -> Option<String> {
    styled_text(value, zone, Style::Json)
}

fn styled_text(value: &Datum, zone: &Zone, style: Style) -> Option<String> {
    let mut text = String::with_capacity(32);
    let (day, time_us, offset_us) = match *value {
        Datum::LocalTime(time_us) => {
            write_clock(&mut text, time_us.unsigned_abs());
            return Some(text);
        }
        Datum::Date(day) if is_infinite_date(day) => return Some(infinity_text(day < 0)),
        Datum::LocalTimestamp(time_us) | Datum::Timestamptz(time_us) if is_infinite(time_us) => {
            return Some(infinity_text(time_us < 0));
        }
        Datum::Date(day) => (day.into(), None, None),
        Datum::LocalTimestamp(local_us) => {
            let (day, time_us) = split(local_us);
            (day, Some(time_us), None)
        }
        Datum::Timestamptz(instant_us) => {
            // The local time itself can exceed the range of an integer.
            let offset_us = zone.offset_us(instant_us);
            let (extra_days, time_us) = split(instant_us.rem_euclid(DAY_US) + offset_us);
            (instant_us.div_euclid(DAY_US) + extra_days, Some(time_us), Some(offset_us))
        }
        _ => return None,
    };
    let date = Date::from_epoch_day(day);
    write_date(&mut text, Date { year: year_of_era(date.year), ..date });
    if let Some(time_us) = time_us {
        text.push(if style == Style::Json { 'T' } else { ' ' });
        write_clock(&mut text, time_us.unsigned_abs());
    }
    if let Some(offset_us) = offset_us {
        write_offset(&mut text, offset_us, style);
    }
    if date.year <= 0 {
        text.push_str(" BC");
    }
    Some(text)
}

pub(super) fn infinity_text(is_negative: bool) -> String {
    if is_negative { "-infinity" } else { "infinity" }.to_owned()
}

/// Returns an offset such as `+05:30` or `-08`.
pub(super) fn offset_text(offset_us: i64) -> String {
    let mut text = String::new();
    write_offset(&mut text, offset_us, Style::Sql);
    text
}

fn write_offset(text: &mut String, offset_us: i64, style: Style) {
    let seconds = (offset_us / SECOND_US).unsigned_abs();
    text.push(if offset_us < 0 { '-' } else { '+' });
    write_digits(text, seconds / 3600, 2);
    if style == Style::Json || !seconds.is_multiple_of(3600) {
        text.push(':');
        write_digits(text, seconds / 60 % 60, 2);
    }
    if !seconds.is_multiple_of(60) {
        text.push(':');
        write_digits(text, seconds % 60, 2);
    }
}

/// Writes a date without the sign of its year.
pub(super) fn write_date(text: &mut String, date: Date) {
    write_digits(text, date.year.unsigned_abs(), 4);
    for field in [date.month, date.day] {
        text.push('-');
        write_digits(text, field.unsigned_abs(), 2);
    }
}

/// Writes a time such as `04:05:06` or `100:05:06.7`.
pub fn write_clock(text: &mut String, time_us: u64) {
    write_whole_seconds(text, time_us / 1_000_000);
    if !time_us.is_multiple_of(1_000_000) {
        text.push('.');
        write_digits(text, time_us % 1_000_000, 6);
        text.truncate(text.trim_end_matches('0').len());
    }
}

pub(super) fn write_whole_seconds(text: &mut String, seconds: u64) {
    write_digits(text, seconds / 3600, 2);
    for field in [seconds / 60 % 60, seconds % 60] {
        text.push(':');
        write_digits(text, field, 2);
    }
}

/// Writes a number with at least `width` digits.
pub(super) fn write_digits(text: &mut String, number: u64, width: usize) {
    let mut digits = [b'0'; 20];
    let mut start = digits.len();
    let mut rest = number;
    while rest > 0 {
        start -= 1;
        digits[start] += (rest % 10) as u8;
        rest /= 10;
    }
    text.extend(digits[start.min(digits.len() - width)..].iter().copied().map(char::from));
}
