//! String functions. Positions and lengths count characters, or the bytes of a byte string.

use std::collections::BTreeMap;

use crate::datum::Datum;
use crate::functions::strings::{length, position, slice};
use crate::functions::text::replace;
use crate::functions::{CallResult, FunctionRegistry, array_arg, integer_arg, string_arg};
use crate::text_form;

pub(super) const NEGATIVE_LENGTH: &str = "The length of a substring must not be negative";
/// PostgreSQL rejects a longer padded string.
const PADDED_LENGTH_MAX: i64 = 1 << 28;

pub(super) fn register(functions: &mut FunctionRegistry) {
    register_parts(functions);
    register_arrays(functions);
    for (name, is_left) in [("LPAD", true), ("RPAD", false)] {
        for params in ["STRING, INTEGER", "STRING, INTEGER, STRING"] {
            functions.add_strict(name, params, "STRING", move |a| pad(a, is_left));
        }
    }
    functions.add_strict("REPLACE", "STRING, STRING, STRING", "STRING", |a| {
        Ok(if string_arg(a, 1).is_empty() { a[0].clone() } else { replace(a) })
    });
    functions.add_strict("TRANSLATE", "STRING, STRING, STRING", "STRING", |a| Ok(translate(a)));
    functions.add_strict("ASCII", "STRING", "INTEGER", |a| {
        let code = string_arg(a, 0).chars().next().map_or(0, u32::from);
        Ok(Datum::Integer(code.cast_signed()))
    });
    functions.add_strict("CHR", "INTEGER", "STRING", |a| {
        let code = integer_arg(a, 0);
        match u32::try_from(code).ok().and_then(char::from_u32) {
            None if code < 0 => Err("A character number must be positive".to_owned()),
            None | Some('\0') => Err(format!("{code} is not a valid character number")),
            Some(character) => Ok(Datum::string(character.to_string())),
        }
    });
}

fn register_parts(functions: &mut FunctionRegistry) {
    for kind in ["STRING", "BYTES"] {
        for params in [format!("{kind}, INTEGER"), format!("{kind}, INTEGER, INTEGER")] {
            functions.add_strict("SUBSTR", &params, kind, substring);
        }
    }
    functions.add_strict("POSITION", "STRING, STRING", "INTEGER", |a| {
        Ok(position(string_arg(a, 1), string_arg(a, 0)))
    });
    for params in ["STRING, STRING, INTEGER", "STRING, STRING, INTEGER, INTEGER"] {
        functions.add_strict("OVERLAY", params, "STRING", |a| {
            let text = string_arg(a, 0);
            let new = string_arg(a, 1);
            let start = integer_arg(a, 2) - 1;
            if start < 0 {
                return Err(NEGATIVE_LENGTH.to_owned());
            }
            let end = start + a.get(3).and_then(Datum::as_i64).unwrap_or_else(|| length(new));
            Ok(Datum::string([slice(text, 0, start), new, slice(text, end, i64::MAX)].concat()))
        });
    }
}

fn substring(arguments: &[Datum]) -> CallResult {
    let start = integer_arg(arguments, 1) - 1;
    let end = match arguments.get(2).and_then(Datum::as_i64) {
        Some(..0) => return Err(NEGATIVE_LENGTH.to_owned()),
        Some(length) => start + length,
        None => i64::from(i32::MAX),
    };
    let Datum::Bytes(bytes) = &arguments[0] else {
        return Ok(Datum::string(slice(string_arg(arguments, 0), start, end)));
    };
    let offset = |index: i64| usize::try_from(index).unwrap_or(0).min(bytes.len());
    Ok(Datum::Bytes(bytes[offset(start)..offset(end)].to_vec().into()))
}

fn pad(arguments: &[Datum], is_left: bool) -> CallResult {
    let total = integer_arg(arguments, 1);
    if total >= PADDED_LENGTH_MAX {
        return Err("The requested length is too large".to_owned());
    }
    let kept = slice(string_arg(arguments, 0), 0, total);
    let fill = arguments.get(2).and_then(Datum::as_str).unwrap_or(" ");
    let missing = usize::try_from(total - length(kept)).unwrap_or(0);
    let mut padded = String::with_capacity(kept.len() + missing);
    padded.push_str(if is_left { "" } else { kept });
    padded.extend(fill.chars().cycle().take(missing));
    padded.push_str(if is_left { kept } else { "" });
    Ok(Datum::string(padded))
}

fn translate(arguments: &[Datum]) -> Datum {
    let mut targets = string_arg(arguments, 2).chars();
    let mut replacements = BTreeMap::new();
    for source in string_arg(arguments, 1).chars() {
        replacements.entry(source).or_insert(targets.next());
    }
    let translated = |character| replacements.get(&character).copied().unwrap_or(Some(character));
    Datum::string(string_arg(arguments, 0).chars().filter_map(translated).collect::<String>())
}

fn register_arrays(functions: &mut FunctionRegistry) {
    for params in ["STRING, STRING", "STRING, STRING, STRING"] {
        functions.add_lenient("STRING_TO_ARRAY", params, "ARRAY<STRING>", |a| {
            let Some(text) = a[0].as_str() else { return Ok(Datum::Null) };
            let null = a.get(2).and_then(Datum::as_str);
            let element =
                |part: &str| if Some(part) == null { Datum::Null } else { Datum::string(part) };
            Ok(match a[1].as_str() {
                _ if text.is_empty() => Datum::array([]),
                None => Datum::array(text.matches(|_: char| true).map(element)),
                Some("") => Datum::array([element(text)]),
                Some(delimiter) => Datum::array(text.split(delimiter).map(element)),
            })
        });
    }
    for params in ["ARRAY<T>, STRING", "ARRAY<T>, STRING, STRING"] {
        functions.add_lenient("ARRAY_TO_STRING", params, "STRING", |a| {
            if a[..2].iter().any(Datum::is_null) {
                return Ok(Datum::Null);
            }
            let leaves = crate::datum::leaves(array_arg(a, 0));
            let null = a.get(2).unwrap_or(&Datum::Null);
            let values = leaves.into_iter().map(|leaf| if leaf.is_null() { null } else { leaf });
            let texts: Vec<_> =
                values.filter(|value| !value.is_null()).map(text_form::text).collect();
            Ok(Datum::string(texts.join(string_arg(a, 1))))
        });
    }
}
