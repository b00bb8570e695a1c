//! Checks the constant arguments that would make a call fail for every row.

use super::calendar::{bin_stride_ms, truncation_unit};
use super::documents::parse_path;
use super::pattern_cache::{date_pattern, regex};
use super::template::Template;
use super::text::decode;
use crate::datum::Datum;
use crate::time::{FIELDS, Pattern, parse_zone};

/// Checks a value that is a function's argument with this index.
pub fn check_constant(function: &str, index: usize, value: &Datum) -> Result<(), String> {
    match value {
        Datum::String(text) => check_string(function, index, text),
        Datum::Interval(_) if function == "DATE_BIN" => bin_stride_ms(value).map(drop),
        _ => Ok(()),
    }
}

fn check_string(function: &str, index: usize, text: &str) -> Result<(), String> {
    const DATE_FUNCTIONS: [&str; 9] = [
        "DATETOSTRING",
        "FORMAT_DATE",
        "FORMAT_TIME",
        "FORMAT_TIMESTAMP",
        "PARSE_TIME",
        "PARSE_TIMESTAMP",
        "STRINGTODATE",
        "STRINGTOTIMESTAMP",
        "TIMESTAMPTOSTRING",
    ];
    match (function, index) {
        ("SUBSTR", 1) if text.parse::<i32>().is_ok() => {
            Err("A string is a pattern. Write a position without quotes.".to_owned())
        }
        // PostgreSQL gives such an offset the opposite sign.
        ("DATE_TRUNC", 2) if text.contains(['+', '-']) && !text.contains('/') => {
            Err("Name a time zone, such as 'Europe/Berlin', instead of an offset.".to_owned())
        }
        ("REGEXP_EXTRACT" | "REGEXP_EXTRACT_ALL", 0)
        | ("REGEXP_LIKE" | "REGEXP_REPLACE" | "REGEXP_SPLIT_TO_ARRAY" | "SUBSTR", 1) => {
            // The second argument of `SUBSTR` is a pattern if it is a string.
            regex(text).map(drop)
        }
        (_, 1) if DATE_FUNCTIONS.contains(&function) => date_pattern(text).map(drop),
        (_, 2) if DATE_FUNCTIONS.contains(&function) => parse_zone(text).map(drop),
        ("PARSE_DATE", 1) => Pattern::simple(text).map(drop),
        ("CONVERT_TZ", 1 | 2) | ("DATE_TRUNC", 2) => parse_zone(text).map(drop),
        ("DATE_TRUNC", 0) => truncation_unit(text).map(drop),
        ("DATE_PART", 0) if !FIELDS.contains(&&text.to_uppercase()[..]) => {
            Err(format!("Unknown field {text}. The fields are {}.", FIELDS.join(", ")))
        }
        ("TO_CHAR", 1) => Template::new(text).map(drop),
        ("TO_DATE" | "TO_TIMESTAMP", 1) => Template::new(text)?.check_parsable(),
        ("EXTRACTJSONFIELD", 1) => parse_path(text).map(drop),
        ("ENCODE", 1 | 2) | ("FROM_BYTES" | "TO_BYTES", 1) => decode("", text).map(drop),
        _ => Ok(()),
    }
}
