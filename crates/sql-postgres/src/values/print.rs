//! Writes values in PostgreSQL's text format.

use std::borrow::Cow;
use std::fmt::Write as _;

use ottla_java::calendar::{DAY_MS, DateTime};
use ottla_sql::datum::Datum;
use ottla_sql::json::Json;
use ottla_sql_server::connection::datum_json;

use crate::statement::shown_name;
use crate::types::WireType;

/// Returns the text of a value that is not NULL.
pub(crate) fn text(value: &Datum, kind: WireType) -> Cow<'_, str> {
    match value {
        Datum::String(text) => Cow::Borrowed(text),
        Datum::Boolean(value) => if *value { "t" } else { "f" }.into(),
        Datum::Double(number) => double(*number).into(),
        Datum::Decimal(number) => number.plain().into(),
        Datum::Bytes(bytes) => hexadecimal(bytes).into(),
        Datum::Date(days) => date_time(i64::from(*days) * DAY_MS, false).into(),
        Datum::Time(ms) => time(i64::from(*ms)).into(),
        Datum::Timestamp(ms) => date_time(*ms, true).into(),
        Datum::Array(elements) if kind.is_array => array(elements, kind.element()).into(),
        Datum::Array(_) | Datum::Map(_) | Datum::Struct(_) => json(value).to_string().into(),
        Datum::Null | Datum::Integer(_) | Datum::Bigint(_) | Datum::Interval(_) => {
            value.to_string().into()
        }
    }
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

fn array(elements: &[Datum], kind: WireType) -> String {
    let element = |value: &Datum| {
        if value.is_null() {
            return "NULL".to_owned();
        }
        let text = text(value, kind);
        let is_special = |next: char| next.is_ascii_whitespace() || "{},\"\\\u{b}".contains(next);
        if text.is_empty() || text.eq_ignore_ascii_case("null") || text.contains(is_special) {
            format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
        } else {
            text.into_owned()
        }
    };
    format!("{{{}}}", elements.iter().map(element).collect::<Vec<_>>().join(","))
}

/// Converts a value as the REST API does, except that fields are named like columns.
fn json(value: &Datum) -> Json {
    match value {
        Datum::Array(elements) => Json::Array(elements.iter().map(json).collect()),
        Datum::Map(entries) => {
            Json::object(entries.iter().map(|(key, value)| (key.to_string(), json(value))))
        }
        Datum::Struct(fields) => {
            Json::object(fields.iter().map(|(name, value)| (shown_name(name), json(value))))
        }
        Datum::Double(number) if !number.is_finite() => Json::String(double(*number)),
        scalar => datum_json(scalar),
    }
}
