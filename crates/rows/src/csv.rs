//! CSV (RFC 4180), either with exact values for programs or guarded for spreadsheets.
//!
//! Quotes carry meaning here: as in PostgreSQL, NULL is an empty field and the empty string is `""`.
//! The `csv` crate cannot choose the quoting of a single field.

use std::borrow::Cow;

use ottla_java::json::Json;

use crate::row::{Row, is_tombstone_mark};
use crate::text::value_text;

/// Starts a file for spreadsheets. Without it, Excel does not read the file as UTF-8.
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The characters with which a spreadsheet's formula can start.
const FORMULA_STARTS: [char; 6] = ['=', '+', '-', '@', '\t', '\r'];
/// A spreadsheet replaces further digits of a number with zeros.
const SPREADSHEET_DIGITS_MAX: usize = 15;

/// Quotes a field whose type is unknown, such as a record's key. A formula gets a leading
/// apostrophe, but a number does not.
#[must_use]
pub fn untyped_field(text: &str) -> String {
    if text.starts_with(FORMULA_STARTS) && text.parse::<f64>().is_err() {
        quote_as_text(text)
    } else {
        quote(text)
    }
}

/// Formats a row with its exact values.
pub(crate) fn exact_line(row: &Row) -> String {
    row.format_cells(exact_field).join(",") + "\n"
}

/// Formats a row so that a spreadsheet evaluates no formula and drops no digits.
#[must_use]
pub fn spreadsheet_line(row: &Row) -> String {
    row.format_cells(spreadsheet_field).join(",") + "\r\n"
}

fn exact_field(value: &Json) -> Cow<'_, str> {
    if value.is_null() {
        return "".into();
    }
    let text = value_text(value);
    if text.is_empty() || text.contains([',', '"', '\n', '\r']) || is_tombstone_mark(&text) {
        quote(&text).into()
    } else {
        text
    }
}

fn spreadsheet_field(value: &Json) -> Cow<'_, str> {
    let text = value_text(value);
    match value {
        Json::Null => "".into(),
        Json::String(_) if is_formula(&text) || is_numeral(&text) => quote_as_text(&text).into(),
        Json::String(_) | Json::Array(_) | Json::Object(_) => quote(&text).into(),
        _ if integer_digits(&text) > SPREADSHEET_DIGITS_MAX => quote_as_text(&text).into(),
        _ => text,
    }
}

fn is_formula(text: &str) -> bool {
    // Some spreadsheets trim a field before they evaluate it.
    text.starts_with(FORMULA_STARTS) || text.trim_start().starts_with(FORMULA_STARTS)
}

/// Returns true for a string such as `01234` or `12E3`, which a spreadsheet converts to a number
/// even if it is quoted.
fn is_numeral(text: &str) -> bool {
    text.bytes().any(|byte| byte.is_ascii_digit()) && text.trim().parse::<f64>().is_ok()
}

fn integer_digits(number: &str) -> usize {
    number.trim_start_matches('-').bytes().take_while(u8::is_ascii_digit).count()
}

/// Quotes a field with a leading apostrophe, which makes a spreadsheet treat it as text.
fn quote_as_text(text: &str) -> String {
    quote(&format!("'{text}"))
}

fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}
