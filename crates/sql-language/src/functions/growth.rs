//! Predicts the memory of the functions whose result can be many times as large as their arguments.

use super::pattern_cache::regex;
use super::{array_arg, integer_arg, string_arg};
use crate::datum::{Datum, ELEMENT_BYTES, heap_bytes};

/// Estimates the bytes that a call allocates. It may return 0 for a small call.
pub type Growth = fn(&[Datum]) -> usize;

/// A call that cannot exceed this size is not worth another pass over its text.
pub(super) const SMALL_BYTES: usize = 16 << 20;

/// Returns a function's estimate, or `None` if measuring its result is sufficient.
pub fn growth(function: &str) -> Option<Growth> {
    Some(match function {
        "CONCAT" | "TEXTCAT" => |a| joined(a, 0),
        "CONCAT_WS" => |a| joined(&a[1..], heap_bytes(&a[0])),
        "ARRAY_JOIN" => |a| joined(array_arg(a, 0), string_arg(a, 1).len()),
        "LPAD" | "RPAD" => |a| usize::try_from(integer_arg(a, 1)).unwrap_or(0),
        "REPEAT" => {
            |a| heap_bytes(&a[0]).saturating_mul(usize::try_from(integer_arg(a, 1)).unwrap_or(0))
        }
        "ARRAY_SERIES" | "GENERATE_SERIES" => series,
        "REPLACE" => replace,
        "SPLIT" | "SPLIT_TO_MAP" => split,
        "REGEXP_REPLACE" => |a| {
            let new = string_arg(a, 2);
            regex_matches(string_arg(a, 0), string_arg(a, 1), new.len(), new.matches('$').count())
        },
        "REGEXP_EXTRACT_ALL" => {
            |a| regex_matches(string_arg(a, 1), string_arg(a, 0), ELEMENT_BYTES, 1)
        }
        "REGEXP_SPLIT_TO_ARRAY" => {
            |a| regex_matches(string_arg(a, 0), string_arg(a, 1), ELEMENT_BYTES, 0)
        }
        "TO_JSON_STRING" => {
            |a| if heap_bytes(&a[0]) > SMALL_BYTES / 16 { escaped(&a[0]) } else { 0 }
        }
        "EXTRACTJSONFIELD" | "IS_JSON_STRING" => parsed_json,
        _ if function.starts_with("JSON_") => parsed_json,
        _ => return None,
    })
}

fn joined(parts: &[Datum], separator_bytes: usize) -> usize {
    parts.iter().map(|part| heap_bytes(part) + separator_bytes).fold(0, usize::saturating_add)
}

fn series(arguments: &[Datum]) -> usize {
    let distance = i128::from(integer_arg(arguments, 1)) - i128::from(integer_arg(arguments, 0));
    let step = match arguments.get(2) {
        Some(Datum::Interval(length)) => length.length_us(),
        step => step.and_then(Datum::as_i64).map_or(distance.signum(), i128::from),
    };
    let count = distance.checked_div(step).unwrap_or(0).max(0);
    usize::try_from(count).unwrap_or(usize::MAX).saturating_mul(ELEMENT_BYTES)
}

fn replace(arguments: &[Datum]) -> usize {
    let [text, old, new] = [0, 1, 2].map(|index| string_arg(arguments, index));
    if text.len().saturating_mul(new.len()) <= SMALL_BYTES {
        return 0;
    }
    text.matches(old).count().saturating_mul(new.len())
}

fn split(arguments: &[Datum]) -> usize {
    let parts = match arguments {
        [text, ..] if heap_bytes(text) <= SMALL_BYTES / ELEMENT_BYTES => 0,
        [Datum::Bytes(bytes), Datum::Bytes(delimiter)] => {
            (0..bytes.len()).filter(|start| bytes[*start..].starts_with(delimiter)).count()
        }
        _ => string_arg(arguments, 0).matches(string_arg(arguments, 1)).count(),
    };
    parts.saturating_mul(ELEMENT_BYTES)
}

/// Estimates a result that has `fixed_bytes` and some copies of a group for each match. A group in a
/// lookahead can be longer than its match.
fn regex_matches(text: &str, pattern: &str, fixed_bytes: usize, copies: usize) -> usize {
    let per_match = |group: usize| group.saturating_mul(copies).saturating_add(fixed_bytes);
    if text.len().saturating_mul(per_match(text.len())) <= SMALL_BYTES {
        return 0;
    }
    let Ok(pattern) = regex(pattern) else { return 0 };
    let longest_groups = pattern.captures_iter(text).map_while(Result::ok).map(|captures| {
        captures.iter().flatten().map(|group| group.as_str().len()).max().unwrap_or(0)
    });
    longest_groups.map(per_match).fold(0, usize::saturating_add)
}

/// Returns the length of a value's strings in JSON, where a control character takes six bytes.
fn escaped(value: &Datum) -> usize {
    match value {
        Datum::String(text) => text.len() + 5 * text.bytes().filter(|byte| *byte < b' ').count(),
        Datum::Array(elements) => elements.iter().map(escaped).sum(),
        Datum::Map(entries) => {
            entries.iter().map(|(key, value)| escaped(key) + escaped(value)).sum()
        }
        Datum::Struct(fields) => fields.iter().map(|(_, value)| escaped(value)).sum(),
        _ => heap_bytes(value),
    }
}

fn parsed_json(arguments: &[Datum]) -> usize {
    let text_bytes = joined(arguments, 0);
    if text_bytes <= SMALL_BYTES / ELEMENT_BYTES {
        return 0;
    }
    let texts = arguments.iter().filter_map(Datum::as_str);
    let values = texts.flat_map(|text| text.matches([',', ':', '['])).count();
    values.saturating_mul(ELEMENT_BYTES).saturating_add(text_bytes)
}
