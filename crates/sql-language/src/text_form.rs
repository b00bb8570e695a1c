//! PostgreSQL's text forms of values, which casts and PostgreSQL's protocol share.

use std::borrow::Cow;
use std::fmt::Write as _;

use ottla_java::calendar::{DAY_MS, DateTime};

use crate::datum::Datum;

/// Returns the text of a value that is not NULL. A map or a struct has ksqlDB's form.
pub fn text(value: &Datum) -> Cow<'_, str> {
    match value {
        Datum::String(text) => Cow::Borrowed(text),
        Datum::Boolean(value) => if *value { "t" } else { "f" }.into(),
        Datum::Double(number) => double(*number).into(),
        Datum::Bytes(bytes) => hexadecimal(bytes).into(),
        Datum::Date(days) => date_time(i64::from(*days) * DAY_MS, false).into(),
        Datum::Time(ms) => time(i64::from(*ms)).into(),
        Datum::Timestamp(ms) => date_time(*ms, true).into(),
        Datum::Array(elements) => array(elements, text).into(),
        _ => value.to_string().into(),
    }
}

/// Returns the text of an array, whose elements `text` writes.
pub fn array(elements: &[Datum], text: impl Fn(&Datum) -> Cow<'_, str>) -> String {
    let element = |value: &Datum| {
        if value.is_null() {
            return "NULL".to_owned();
        }
        let text = text(value);
        let is_special = |next: char| next.is_ascii_whitespace() || "{},\"\\\u{b}".contains(next);
        let is_dimension = matches!(value, Datum::Array(_)) && text.starts_with('{');
        let is_plain = !text.is_empty() && !text.eq_ignore_ascii_case("null");
        if is_dimension || is_plain && !text.contains(is_special) {
            text.into_owned()
        } else {
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
        }
    };
    format!("{{{}}}", elements.iter().map(element).collect::<Vec<_>>().join(","))
}

/// Reads a boolean.
pub fn parse_boolean(text: &str) -> Option<bool> {
    let text = text.to_ascii_lowercase();
    match &text[..] {
        "" => None,
        "1" | "on" => Some(true),
        "0" | "of" | "off" => Some(false),
        _ if "true".starts_with(&text) || "yes".starts_with(&text) => Some(true),
        _ if "false".starts_with(&text) || "no".starts_with(&text) => Some(false),
        _ => None,
    }
}

/// Reads a double. A number that overflows or underflows is invalid.
pub fn parse_double(text: &str) -> Option<f64> {
    let number: f64 = text.parse().ok()?;
    let digits = text.split(['e', 'E']).next().unwrap_or_default();
    let is_nonzero = digits.contains(|next| matches!(next, '1'..='9'));
    (!is_nonzero || number.is_finite() && number != 0.0).then_some(number)
}

/// Returns the shortest digits that identify the number.
fn double(number: f64) -> String {
    if number.is_infinite() {
        return if number < 0.0 { "-Infinity" } else { "Infinity" }.to_owned();
    }
    let scientific = format!("{number:e}");
    let parts = scientific.split_once('e');
    match parts.and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?))) {
        Some((digits, exponent)) if !(-4..15).contains(&exponent) => {
            format!("{digits}e{exponent:+03}")
        }
        _ => number.to_string(),
    }
}

fn hexadecimal(bytes: &[u8]) -> String {
    let mut text = "\\x".to_owned();
    for byte in bytes {
        write!(text, "{byte:02x}").expect("writing to a string succeeds");
    }
    text
}

fn time(ms: i64) -> String {
    let seconds = ms / 1000;
    let text = format!(
        "{:02}:{:02}:{:02}.{:03}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        ms % 1000
    );
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

fn date_time(ms: i64, has_time: bool) -> String {
    let DateTime { year, month, day, ms_of_day } = DateTime::from_ms(ms);
    let time = if has_time { format!(" {}", time(ms_of_day)) } else { String::new() };
    if year > 0 {
        format!("{year:04}-{month:02}-{day:02}{time}")
    } else {
        format!("{:04}-{month:02}-{day:02}{time} BC", 1 - year)
    }
}
