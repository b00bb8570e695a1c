//! String and byte functions.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use md5::{Digest, Md5};
use ottla_java::hex::to_hex;

use super::pattern_cache::regex;
use super::{CallResult, FunctionContext, FunctionRegistry, integer_arg, string_arg};
use crate::datum::Datum;
use crate::rules::Rules;

pub(super) fn register(functions: &mut FunctionRegistry, function_context: &FunctionContext) {
    register_case_conversions(functions);
    register_concatenation(functions);
    register_substrings(functions);
    register_regexes(functions);
    register_encodings(functions);
    let random = function_context.random.clone();
    functions.add_lenient("UUID", "", "STRING", move |_| Ok(uuid(random(), random(), true)));
    functions.add_strict("UUID", "BYTES", "STRING", |arguments| {
        let bytes: Option<[u8; 16]> = bytes_arg(arguments, 0).try_into().ok();
        Ok(bytes.map_or(Datum::Null, |bytes| {
            let bits = u128::from_be_bytes(bytes);
            uuid(u64::try_from(bits >> 64).unwrap_or_default(), bits as u64, false)
        }))
    });
}

fn uuid(high: u64, low: u64, is_random: bool) -> Datum {
    let (high, low) =
        if is_random { (high & !0xf000 | 0x4000, low & !(3 << 62) | 1 << 63) } else { (high, low) };
    let text = format!("{high:016x}{low:016x}");
    let parts = [&text[..8], &text[8..12], &text[12..16], &text[16..20], &text[20..]];
    Datum::string(parts.join("-"))
}

fn bytes_arg(arguments: &[Datum], number: usize) -> &[u8] {
    match arguments.get(number) {
        Some(Datum::Bytes(bytes)) => bytes,
        _ => &[],
    }
}

/// Returns a string's UTF-16 code units, which Java uses for lengths and positions.
fn utf16_units(text: &str) -> Vec<u16> {
    text.encode_utf16().collect()
}

fn from_utf16(units: &[u16]) -> Datum {
    Datum::string(String::from_utf16_lossy(units))
}

fn integer(number: usize) -> Datum {
    Datum::Integer(i32::try_from(number).unwrap_or(i32::MAX))
}

/// Converts the case of a string, in place if the string is ASCII.
pub(super) fn convert_case(
    text: &str,
    in_place: fn(&mut str),
    change: fn(&str) -> String,
) -> Datum {
    if !text.is_ascii() {
        return Datum::string(change(text));
    }
    let mut text: Arc<str> = text.into();
    Arc::get_mut(&mut text).into_iter().for_each(in_place);
    Datum::String(text)
}

fn register_case_conversions(functions: &mut FunctionRegistry) {
    for name in ["LCASE", "LOWER"] {
        functions.add_strict(name, "STRING", "STRING", |a| {
            Ok(convert_case(string_arg(a, 0), str::make_ascii_lowercase, str::to_lowercase))
        });
    }
    for name in ["UCASE", "UPPER"] {
        functions.add_strict(name, "STRING", "STRING", |a| {
            Ok(convert_case(string_arg(a, 0), str::make_ascii_uppercase, str::to_uppercase))
        });
    }
    functions.add_strict("TRIM", "STRING", "STRING", |a| {
        Ok(Datum::string(string_arg(a, 0).trim_matches(|c: char| c <= ' ')))
    });
    functions.add_strict("INITCAP", "STRING", "STRING", |a| {
        let mut is_first = true;
        let mut text = String::new();
        for character in string_arg(a, 0).chars() {
            if is_first {
                text.extend(character.to_uppercase())
            } else {
                text.extend(character.to_lowercase())
            }
            is_first = character.is_whitespace();
        }
        Ok(Datum::string(text))
    });
    functions.add_strict("CHR", "INTEGER", "STRING", |a| {
        let character = u32::try_from(integer_arg(a, 0)).ok().and_then(char::from_u32);
        Ok(character.map_or(Datum::Null, |character| Datum::string(character.to_string())))
    });
    functions.add_strict("CHR", "STRING", "STRING", |a| Ok(unescape(string_arg(a, 0))));
    functions.add_strict("MD5", "STRING", "STRING", |a| {
        let hash = Md5::digest(string_arg(a, 0).as_bytes());
        Ok(Datum::string(to_hex(&hash)))
    });
}

/// Decodes an escape sequence such as `\u4e2d`, or a surrogate pair of such sequences.
fn unescape(text: &str) -> Datum {
    let mut units = Vec::new();
    for unit in text.split("\\u").skip(1) {
        match u16::from_str_radix(unit, 16) {
            Ok(unit) => units.push(unit),
            Err(_) => return Datum::Null,
        }
    }
    match String::from_utf16(&units) {
        Ok(decoded) if !decoded.is_empty() && text.starts_with("\\u") => Datum::string(decoded),
        _ => Datum::Null,
    }
}

fn register_concatenation(functions: &mut FunctionRegistry) {
    fn non_null(arguments: &[Datum]) -> impl Iterator<Item = &Datum> {
        arguments.iter().filter(|argument| !argument.is_null())
    }
    fn join_bytes(arguments: &[Datum], separator: &[u8]) -> Datum {
        let parts: Vec<&[u8]> = non_null(arguments)
            .map(|argument| match argument {
                Datum::Bytes(bytes) => &bytes[..],
                _ => &[],
            })
            .collect();
        Datum::Bytes(parts.join(separator).into())
    }
    functions.add_lenient("CONCAT", "STRING...", "STRING", |a| {
        Ok(Datum::string(non_null(a).map(Datum::to_string).collect::<String>()))
    });
    functions.add_lenient("CONCAT", "BYTES...", "BYTES", |a| Ok(join_bytes(a, &[])));
    functions.add_lenient("CONCAT_WS", "STRING, STRING...", "STRING", |a| {
        let Some(separator) = a[0].as_str() else { return Ok(Datum::Null) };
        let parts: Vec<_> = non_null(&a[1..]).map(Datum::to_string).collect();
        Ok(Datum::string(parts.join(separator)))
    });
    functions.add_lenient("CONCAT_WS", "BYTES, BYTES...", "BYTES", |a| match &a[0] {
        Datum::Bytes(separator) => Ok(join_bytes(&a[1..], separator)),
        _ => Ok(Datum::Null),
    });
    functions.add_lenient("ELT", "INTEGER, STRING...", "STRING", |a| {
        let index = usize::try_from(integer_arg(a, 0)).unwrap_or(0);
        Ok(a.get(index).filter(|_| index > 0).cloned().unwrap_or_default())
    });
    functions.add_lenient("FIELD", "STRING, STRING...", "INTEGER", |a| {
        let found = a[1..].iter().position(|text| !text.is_null() && *text == a[0]);
        Ok(integer(found.map_or(0, |index| index + 1)))
    });
}

fn register_substrings(functions: &mut FunctionRegistry) {
    functions.add_strict("CHAR_LENGTH", "STRING", "INTEGER", |a| {
        Ok(integer(string_arg(a, 0).chars().count()))
    });
    functions.add_strict("LEN", "STRING", "INTEGER", |a| {
        let text = string_arg(a, 0);
        Ok(integer(if text.is_ascii() { text.len() } else { text.encode_utf16().count() }))
    });
    functions.add_strict("LEN", "BYTES", "INTEGER", |a| Ok(integer(bytes_arg(a, 0).len())));
    for (name, is_left) in [("LPAD", true), ("RPAD", false)] {
        functions.add_strict(name, "STRING, INTEGER, STRING", "STRING", move |a| {
            let padded = pad(
                &utf16_units(string_arg(a, 0)),
                integer_arg(a, 1),
                &utf16_units(string_arg(a, 2)),
                is_left,
            );
            Ok(padded.map_or(Datum::Null, |units| from_utf16(&units)))
        });
        functions.add_strict(name, "BYTES, INTEGER, BYTES", "BYTES", move |a| {
            let padded = pad(bytes_arg(a, 0), integer_arg(a, 1), bytes_arg(a, 2), is_left);
            Ok(padded.map_or(Datum::Null, |bytes| Datum::Bytes(bytes.into())))
        });
    }
    functions.add_strict("SUBSTRING", "STRING, INTEGER", "STRING", |a| {
        Ok(from_utf16(substring(&utf16_units(string_arg(a, 0)), integer_arg(a, 1), i64::MAX)))
    });
    functions.add_strict("SUBSTRING", "STRING, INTEGER, INTEGER", "STRING", |a| {
        Ok(from_utf16(substring(
            &utf16_units(string_arg(a, 0)),
            integer_arg(a, 1),
            integer_arg(a, 2),
        )))
    });
    let bytes = |a: &[Datum], length| {
        Datum::Bytes(Bytes::copy_from_slice(substring(bytes_arg(a, 0), integer_arg(a, 1), length)))
    };
    functions.add_strict("SUBSTRING", "BYTES, INTEGER", "BYTES", move |a| Ok(bytes(a, i64::MAX)));
    functions.add_strict("SUBSTRING", "BYTES, INTEGER, INTEGER", "BYTES", move |a| {
        Ok(bytes(a, integer_arg(a, 2)))
    });
    // Positions count UTF-16 code units, so that `SUBSTRING` accepts them.
    functions.add_strict("POSITION", "STRING, STRING", "INTEGER", |a| {
        let text = string_arg(a, 1);
        let start = text.find(string_arg(a, 0));
        Ok(integer(start.map_or(0, |start| text[..start].encode_utf16().count() + 1)))
    });
    functions.add_lenient("INSTR", "STRING, STRING", "INTEGER", |a| Ok(integer(find_nth(a, 1, 1))));
    functions.add_lenient("INSTR", "STRING, STRING, INTEGER", "INTEGER", |a| {
        Ok(integer(find_nth(a, integer_arg(a, 2), 1)))
    });
    functions.add_lenient("INSTR", "STRING, STRING, INTEGER, INTEGER", "INTEGER", |a| {
        Ok(integer(find_nth(a, integer_arg(a, 2), integer_arg(a, 3))))
    });
    functions.add_strict("REPLACE", "STRING, STRING, STRING", "STRING", |a| Ok(replace(a)));
    functions.add_strict("SPLIT", "STRING, STRING", "ARRAY<STRING>", |a| {
        Ok(split(a, |parts| Datum::array(parts.map(Datum::string))))
    });
    functions.add_strict("SPLIT", "BYTES, BYTES", "ARRAY<BYTES>", |a| {
        let mut rest = bytes_arg(a, 0);
        let delimiter = bytes_arg(a, 1);
        let mut parts = Vec::new();
        if rest.is_empty() {
            return Ok(Datum::array([Datum::Bytes(Bytes::new())]));
        }
        if delimiter.is_empty() {
            parts.extend(rest.chunks(1).map(|byte| Datum::Bytes(Bytes::copy_from_slice(byte))));
            return Ok(Datum::array(parts));
        }
        while let Some(index) = rest.windows(delimiter.len()).position(|part| part == delimiter) {
            parts.push(Datum::Bytes(Bytes::copy_from_slice(&rest[..index])));
            rest = &rest[index + delimiter.len()..];
        }
        parts.push(Datum::Bytes(Bytes::copy_from_slice(rest)));
        Ok(Datum::array(parts))
    });
    functions.add_strict("SPLIT_TO_MAP", "STRING, STRING, STRING", "MAP<STRING, STRING>", |a| {
        let entry = string_arg(a, 1);
        let pair = string_arg(a, 2);
        if entry.is_empty() || pair.is_empty() || entry == pair {
            return Ok(Datum::Null);
        }
        let entries = string_arg(a, 0).split(entry).filter_map(|text| text.split_once(pair));
        let value = |value: &str| Datum::string(value.split(pair).next().unwrap_or_default());
        Ok(Datum::map(entries.map(|(key, rest)| (Datum::string(key), value(rest)))))
    });
}

/// Replaces each occurrence of the second argument in the first with the third.
pub(super) fn replace(arguments: &[Datum]) -> Datum {
    let [text, old, new] = [0, 1, 2].map(|index| string_arg(arguments, index));
    let Ok(character) = old.parse::<char>() else {
        return Datum::string(text.replace(old, new));
    };
    // Searching for a character is much faster than searching for a string.
    let mut replaced = String::with_capacity(text.len());
    let mut parts = text.split(character);
    replaced.extend(parts.next());
    for part in parts {
        replaced.push_str(new);
        replaced.push_str(part);
    }
    Datum::string(replaced)
}

/// Computes `SPLIT(text, delimiter)[index + 1]` without copying the other parts.
pub fn split_part(arguments: &[Datum], index: usize) -> Datum {
    split(arguments, |parts| parts.nth(index).map_or(Datum::Null, Datum::string))
}

/// Splits the first argument at the second, and passes the parts to `collect`.
fn split(
    arguments: &[Datum],
    collect: impl FnOnce(&mut dyn Iterator<Item = &str>) -> Datum,
) -> Datum {
    let text = string_arg(arguments, 0);
    let delimiter = string_arg(arguments, 1);
    if text.is_empty() {
        collect(&mut std::iter::once(text))
    } else if delimiter.is_empty() {
        collect(&mut text.matches(|_| true))
    } else if let Ok(character) = delimiter.parse::<char>() {
        collect(&mut text.split(character))
    } else {
        collect(&mut text.split(delimiter))
    }
}

/// Pads or truncates a value to `length`.
fn pad<T: Copy>(value: &[T], length: i64, padding: &[T], is_left: bool) -> Option<Vec<T>> {
    let length = usize::try_from(length).ok().filter(|_| !padding.is_empty())?;
    if length > 1 << 28 {
        return None;
    }
    let kept = &value[..value.len().min(length)];
    let padding = padding.iter().copied().cycle().take(length - kept.len());
    Some(if is_left {
        padding.chain(kept.iter().copied()).collect()
    } else {
        kept.iter().copied().chain(padding).collect()
    })
}

/// Returns the slice that starts at the 1-based position `from`. A negative position counts from
/// the end.
fn substring<T>(value: &[T], from: i64, length: i64) -> &[T] {
    let total = i64::try_from(value.len()).unwrap_or(i64::MAX);
    let start = if from < 0 { (total + from).max(0) } else { (from - 1).clamp(0, total) };
    let end = start.saturating_add(length.max(0)).min(total);
    let index = |index: i64| usize::try_from(index).unwrap_or(0);
    &value[index(start)..index(end)]
}

/// Returns the 1-based position of the nth occurrence of a substring, or 0 if not found. A negative
/// `from` searches backward.
fn find_nth(arguments: &[Datum], from: i64, nth: i64) -> usize {
    if arguments.iter().any(Datum::is_null) || nth < 1 || from == 0 {
        return 0;
    }
    let text = utf16_units(string_arg(arguments, 0));
    let needle = utf16_units(string_arg(arguments, 1));
    let Some(last) = text.len().checked_sub(needle.len()) else { return 0 };
    let matches_at = |index: &usize| text[*index..].starts_with(&needle);
    let skipped = usize::try_from(from.unsigned_abs() - 1).unwrap_or(usize::MAX);
    let nth = usize::try_from(nth - 1).unwrap_or(usize::MAX);
    let found = if from > 0 {
        (skipped..=last).filter(matches_at).nth(nth)
    } else {
        let start = text.len().checked_sub(skipped + 1).map(|start| start.min(last));
        start.and_then(|start| (0..=start).rev().filter(matches_at).nth(nth))
    };
    found.map_or(0, |index| index + 1)
}

fn register_regexes(functions: &mut FunctionRegistry) {
    fn extract(arguments: &[Datum], group: i64) -> CallResult {
        let captures = regex(string_arg(arguments, 0))?
            .captures(string_arg(arguments, 1))
            .map_err(|error| error.to_string())?;
        let group = usize::try_from(group).ok();
        let found = captures.and_then(|captures| Some(captures.get(group?)?.as_str()));
        Ok(found.map_or(Datum::Null, Datum::string))
    }
    fn extract_all(arguments: &[Datum], group: i64) -> CallResult {
        let pattern = regex(string_arg(arguments, 0))?;
        let group = usize::try_from(group).unwrap_or(usize::MAX);
        if group >= pattern.captures_len() {
            return Ok(Datum::Null);
        }
        let mut found = Vec::new();
        for captures in pattern.captures_iter(string_arg(arguments, 1)) {
            let captures = captures.map_err(|error| error.to_string())?;
            let text = captures.get(group).map(|part| Datum::string(part.as_str()));
            found.push(text.unwrap_or_default());
        }
        Ok(Datum::array(found))
    }
    functions.add_strict("REGEXP_EXTRACT", "STRING, STRING", "STRING", |a| extract(a, 0));
    functions.add_strict("REGEXP_EXTRACT", "STRING, STRING, INTEGER", "STRING", |a| {
        extract(a, integer_arg(a, 2))
    });
    functions
        .add_strict("REGEXP_EXTRACT_ALL", "STRING, STRING", "ARRAY<STRING>", |a| extract_all(a, 0));
    functions.add_strict("REGEXP_EXTRACT_ALL", "STRING, STRING, INTEGER", "ARRAY<STRING>", |a| {
        extract_all(a, integer_arg(a, 2))
    });
    functions.add_strict("REGEXP_REPLACE", "STRING, STRING, STRING", "STRING", |a| {
        let text = string_arg(a, 0);
        let pattern = regex(string_arg(a, 1))?;
        let groups: Vec<_> = pattern.capture_names().collect();
        let replaced = match ottla_java::regex::replacement(string_arg(a, 2), &groups) {
            Ok(new) => pattern.try_replacen(text, 0, &new[..]),
            // Java parses the replacement only after it has found a match.
            Err(_) if matches!(pattern.is_match(text), Ok(false)) => Ok(text.into()),
            Err(error) => return Err(error),
        };
        replaced.map(Datum::string).map_err(|error| error.to_string())
    });
    functions.add_strict("REGEXP_SPLIT_TO_ARRAY", "STRING, STRING", "ARRAY<STRING>", |a| {
        let text = string_arg(a, 0);
        let pattern = regex(string_arg(a, 1))?;
        let mut start = 0;
        let mut parts = Vec::new();
        for found in pattern.find_iter(text) {
            let found = found.map_err(|error| error.to_string())?;
            if found.end() == 0 || found.start() == found.end() && found.start() == text.len() {
                continue;
            }
            parts.push(Datum::string(&text[start..found.start()]));
            start = found.end();
        }
        parts.push(Datum::string(&text[start..]));
        Ok(Datum::array(parts))
    });
}

/// Decodes a hexadecimal string, optionally written as `0x…` or `X'…'`.
fn from_hex(text: &str) -> Result<Vec<u8>, String> {
    let plain = text
        .strip_prefix("0x")
        .or_else(|| text.strip_prefix("X'")?.strip_suffix('\''))
        .unwrap_or(text);
    let plain = if plain.len() % 2 == 1 { format!("0{plain}") } else { plain.to_owned() };
    let byte = |index: usize| {
        let digits = plain.get(index..index + 2).and_then(|pair| u8::from_str_radix(pair, 16).ok());
        digits.ok_or_else(|| format!("Can't decode hex string: {text}"))
    };
    (0..plain.len()).step_by(2).map(byte).collect()
}

pub(super) fn decode(text: &str, encoding: &str) -> Result<Vec<u8>, String> {
    match &encoding.to_lowercase()[..] {
        "hex" => from_hex(text),
        "utf8" => Ok(text.as_bytes().to_vec()),
        "ascii" => Ok(text
            .chars()
            .map(|c| u8::try_from(c).ok().filter(u8::is_ascii).unwrap_or(b'?'))
            .collect()),
        "base64" => STANDARD.decode(text).map_err(|error| error.to_string()),
        _ => Err(unknown_encoding(encoding)),
    }
}

fn encode(bytes: &[u8], encoding: &str) -> Result<String, String> {
    match &encoding.to_lowercase()[..] {
        "hex" => Ok(to_hex(bytes)),
        "utf8" => Ok(String::from_utf8_lossy(bytes).into_owned()),
        "ascii" => {
            let character =
                |byte: &u8| if byte.is_ascii() { char::from(*byte) } else { '\u{fffd}' };
            Ok(bytes.iter().map(character).collect())
        }
        "base64" => Ok(STANDARD.encode(bytes)),
        _ => Err(unknown_encoding(encoding)),
    }
}

fn unknown_encoding(encoding: &str) -> String {
    format!(
        "Supported input and output encodings are: hex, utf8, ascii and base64. Got: {encoding}"
    )
}

pub(super) fn register_encode(functions: &mut FunctionRegistry, rules: Rules) {
    functions.add_strict("ENCODE", "STRING, STRING, STRING", "STRING", move |a| {
        let text = string_arg(a, 0);
        let encoding = string_arg(a, 1);
        let digits = text.strip_prefix("x'").and_then(|rest| rest.strip_suffix('\''));
        let digits =
            digits.filter(|_| rules != Rules::Legacy && encoding.eq_ignore_ascii_case("hex"));
        encode(&decode(digits.unwrap_or(text), encoding)?, string_arg(a, 2)).map(Datum::string)
    });
}

fn register_encodings(functions: &mut FunctionRegistry) {
    register_encode(functions, Rules::Ksqldb);
    functions.add_strict("TO_BYTES", "STRING, STRING", "BYTES", |a| {
        decode(string_arg(a, 0), string_arg(a, 1)).map(|bytes| Datum::Bytes(bytes.into()))
    });
    functions.add_strict("FROM_BYTES", "BYTES, STRING", "STRING", |a| {
        let text = encode(bytes_arg(a, 0), string_arg(a, 1))?;
        let is_hex = string_arg(a, 1).eq_ignore_ascii_case("hex");
        Ok(Datum::string(if is_hex { text.to_uppercase() } else { text }))
    });
    register_from_bytes(functions, "INT_FROM_BYTES", "INTEGER", |bytes: [u8; 4]| {
        Datum::Integer(i32::from_be_bytes(bytes))
    });
    register_from_bytes(functions, "BIGINT_FROM_BYTES", "BIGINT", |bytes: [u8; 8]| {
        Datum::Bigint(i64::from_be_bytes(bytes))
    });
    register_from_bytes(functions, "DOUBLE_FROM_BYTES", "DOUBLE", |bytes: [u8; 8]| {
        Datum::Double(f64::from_be_bytes(bytes))
    });
}

fn register_from_bytes<const N: usize>(
    functions: &mut FunctionRegistry,
    name: &str,
    result: &str,
    read: fn([u8; N]) -> Datum,
) {
    let body = move |a: &[Datum]| {
        let order = a.get(1).and_then(Datum::as_str).unwrap_or("BIG_ENDIAN");
        let Ok(mut bytes) = <[u8; N]>::try_from(bytes_arg(a, 0)) else {
            return Err(format!(
                "Number of bytes must be equal to {N}, but found {}",
                bytes_arg(a, 0).len()
            ));
        };
        match order {
            "BIG_ENDIAN" => {}
            "LITTLE_ENDIAN" => bytes.reverse(),
            _ => {
                return Err(format!(
                    "Byte order must be BIG_ENDIAN or LITTLE_ENDIAN, but was {order}"
                ));
            }
        }
        Ok(read(bytes))
    };
    functions.add_strict(name, "BYTES", result, body);
    functions.add_strict(name, "BYTES, STRING", result, body);
}

#[cfg(test)]
mod tests {
    use super::super::{FunctionContext, FunctionRegistry};
    use crate::datum::Datum;

    fn call(name: &str, arguments: &[Datum]) -> Datum {
        let kinds: Vec<_> = arguments
            .iter()
            .map(|argument| match argument {
                Datum::Integer(_) => Some(crate::types::SqlType::Integer),
                _ => Some(crate::types::SqlType::String),
            })
            .collect();
        let functions = FunctionRegistry::new(&FunctionContext::default());
        let resolved = functions.resolve(name, &kinds, crate::rules::Rules::Ksqldb).expect(name);
        (resolved.body)(arguments).expect(name)
    }

    #[test]
    fn searches_run_in_both_directions() {
        let index = |from, nth| {
            let arguments = [
                Datum::string("corporate floor"),
                Datum::string("or"),
                Datum::Integer(from),
                Datum::Integer(nth),
            ];
            call("INSTR", &arguments)
        };
        assert_eq!(index(1, 1), Datum::Integer(2));
        assert_eq!(index(3, 2), Datum::Integer(14));
        assert_eq!(index(-3, 2), Datum::Integer(2));
    }

    #[test]
    fn substring_positions_count_from_both_ends() {
        let part = |from| call("SUBSTRING", &[Datum::string("stream"), Datum::Integer(from)]);
        assert_eq!(
            [part(0), part(5), part(-2), part(9)].map(|text| text.to_string()),
            ["stream", "am", "am", ""]
        );
        assert_eq!(
            call("REGEXP_REPLACE", &["ab", "(a)", "$1x"].map(Datum::string)),
            Datum::string("axb")
        );
    }

    #[test]
    fn regexp_replace_returns_an_error_at_the_backtrack_limit() {
        let functions = FunctionRegistry::new(&FunctionContext::default());
        let kinds = vec![Some(crate::types::SqlType::String); 3];
        let resolved = functions
            .resolve("REGEXP_REPLACE", &kinds, crate::rules::Rules::Ksqldb)
            .expect("a function");
        let text = "ab".repeat(40);
        let arguments = [text.as_str(), r"(a|b|ab)*\1(?=c)", "x"].map(Datum::string);
        assert!((resolved.body)(&arguments).is_err());
    }
}
