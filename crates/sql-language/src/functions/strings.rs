//! PostgreSQL's string functions that ksqlDB lacks. Positions count characters, from 1.

use super::pattern_cache::regex;
use super::{FunctionRegistry, integer_arg, string_arg};
use crate::datum::{Datum, heap_bytes};

pub(super) fn register(functions: &mut FunctionRegistry) {
    functions
        .add_strict("LENGTH", "STRING", "INTEGER", |a| Ok(count(string_arg(a, 0).chars().count())));
    for (name, kind) in [("LENGTH", "BYTES"), ("OCTET_LENGTH", "STRING"), ("OCTET_LENGTH", "BYTES")]
    {
        functions.add_strict(name, kind, "INTEGER", |a| Ok(count(heap_bytes(&a[0]))));
    }
    functions.add_strict("STRPOS", "STRING, STRING", "INTEGER", |a| {
        Ok(position(string_arg(a, 0), string_arg(a, 1)))
    });
    functions.add_strict("STARTS_WITH", "STRING, STRING", "BOOLEAN", |a| {
        Ok(Datum::Boolean(string_arg(a, 0).starts_with(string_arg(a, 1))))
    });
    functions.add_strict("REVERSE", "STRING", "STRING", |a| {
        Ok(Datum::string(string_arg(a, 0).chars().rev().collect::<String>()))
    });
    functions.add_strict("REPEAT", "STRING, INTEGER", "STRING", |a| {
        Ok(Datum::string(string_arg(a, 0).repeat(usize::try_from(integer_arg(a, 1)).unwrap_or(0))))
    });
    for params in ["STRING, STRING", "STRING, STRING, STRING"] {
        functions.add_strict("REGEXP_LIKE", params, "BOOLEAN", |a| {
            // As in PostgreSQL, a dot also matches a line break.
            let flags = match string_arg(a, 2) {
                "" | "c" => "s",
                "i" => "siu",
                other => return Err(format!("Unknown flags '{other}'. Use 'i' or 'c'.")),
            };
            let pattern = regex(&format!("(?{flags}){}", string_arg(a, 1)))?;
            pattern
                .is_match(string_arg(a, 0))
                .map(Datum::Boolean)
                .map_err(|error| error.to_string())
        });
    }
    register_parts(functions);
    register_trimming(functions);
}

pub(super) fn count(number: usize) -> Datum {
    Datum::Integer(i32::try_from(number).unwrap_or(i32::MAX))
}

/// Returns the position of a substring, or 0 if the text lacks it.
pub(super) fn position(text: &str, substring: &str) -> Datum {
    count(text.find(substring).map_or(0, |start| text[..start].chars().count() + 1))
}

/// Returns the characters from index `start` up to `end`, which count from 0.
pub(super) fn slice(text: &str, start: i64, end: i64) -> &str {
    let offset = |index: i64| {
        let index = usize::try_from(index.max(0)).unwrap_or(usize::MAX).min(text.len());
        if text.as_bytes()[..index].is_ascii() {
            return index;
        }
        text.char_indices().nth(index).map_or(text.len(), |(offset, _)| offset)
    };
    &text[offset(start)..offset(end.max(start))]
}

fn characters(text: &str, start: i64, end: i64) -> Datum {
    Datum::string(slice(text, start, end))
}

pub(super) fn length(text: &str) -> i64 {
    i64::try_from(text.chars().count()).unwrap_or(i64::MAX)
}

fn register_parts(functions: &mut FunctionRegistry) {
    functions.add_strict("SUBSTR", "STRING, INTEGER", "STRING", |a| {
        Ok(characters(string_arg(a, 0), integer_arg(a, 1) - 1, i64::from(i32::MAX)))
    });
    functions.add_strict("SUBSTR", "STRING, INTEGER, INTEGER", "STRING", |a| {
        let start = integer_arg(a, 1) - 1;
        match integer_arg(a, 2) {
            ..0 => Err("The length of a substring must not be negative".to_owned()),
            length => Ok(characters(string_arg(a, 0), start, start + length)),
        }
    });
    functions.add_strict("SUBSTR", "STRING, STRING", "STRING", |a| {
        let pattern = regex(&format!("(?s){}", string_arg(a, 1)))?;
        let groups = pattern.captures(string_arg(a, 0)).map_err(|error| error.to_string())?;
        let found = groups.and_then(|groups| groups.get(usize::from(groups.len() > 1)));
        Ok(found.map_or(Datum::Null, |found| Datum::string(found.as_str())))
    });
    functions.add_strict("LEFT", "STRING, INTEGER", "STRING", |a| {
        let text = string_arg(a, 0);
        let count = integer_arg(a, 1);
        Ok(characters(text, 0, if count < 0 { length(text) + count } else { count }))
    });
    functions.add_strict("RIGHT", "STRING, INTEGER", "STRING", |a| {
        let text = string_arg(a, 0);
        let count = integer_arg(a, 1);
        let end = length(text);
        Ok(characters(text, if count < 0 { -count } else { end - count }, end))
    });
    functions.add_strict("SPLIT_PART", "STRING, STRING, INTEGER", "STRING", |a| {
        let text = string_arg(a, 0);
        let delimiter = string_arg(a, 1);
        let position = integer_arg(a, 2);
        let index = usize::try_from(position.abs() - 1)
            .map_err(|_| "The position of a part must not be 0")?;
        let part = if delimiter.is_empty() {
            (index == 0).then_some(text)
        } else if position > 0 {
            text.split(delimiter).nth(index)
        } else {
            let index = text.split(delimiter).count().checked_sub(index + 1);
            index.and_then(|index| text.split(delimiter).nth(index))
        };
        Ok(Datum::string(part.unwrap_or_default()))
    });
}

fn register_trimming(functions: &mut FunctionRegistry) {
    for (name, trims_start, trims_end) in
        [("BTRIM", true, true), ("LTRIM", true, false), ("RTRIM", false, true)]
    {
        for params in ["STRING", "STRING, STRING"] {
            functions.add_strict(name, params, "STRING", move |a| {
                let removed = a.get(1).and_then(Datum::as_str).unwrap_or(" ");
                let text = string_arg(a, 0)
                    .trim_start_matches(|next| trims_start && removed.contains(next));
                Ok(Datum::string(text.trim_end_matches(|next| trims_end && removed.contains(next))))
            });
        }
    }
}
