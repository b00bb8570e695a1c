//! The functions of byte strings, and their text encodings.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use md5::{Digest as _, Md5};

use crate::datum::Datum;
use crate::functions::{CallResult, FunctionRegistry, integer_arg, string_arg};
use crate::text_form;

/// The bytes in a line of Base64, which has 76 characters.
const BASE64_LINE_BYTES: usize = 57;

pub(super) fn register(functions: &mut FunctionRegistry, shared: &FunctionRegistry) {
    for name in ["BTRIM", "ENCODE", "LTRIM", "MD5", "RTRIM"] {
        functions.scalar.insert(name.to_owned(), shared.scalar[name].clone());
    }
    functions.add_strict("MD5", "BYTES", "STRING", |a| {
        Ok(Datum::string(hex(&Md5::digest(bytes_arg(a, 0)))))
    });
    functions.add_strict("ENCODE", "BYTES, STRING", "STRING", encode);
    functions.add_strict("DECODE", "STRING, STRING", "BYTES", decode);
    for (name, trims_start, trims_end) in
        [("BTRIM", true, true), ("LTRIM", true, false), ("RTRIM", false, true)]
    {
        functions.add_strict(name, "BYTES, BYTES", "BYTES", move |a| {
            let mut bytes = bytes_arg(a, 0);
            let mut is_removed = [false; 256];
            bytes_arg(a, 1).iter().for_each(|byte| is_removed[usize::from(*byte)] = true);
            while let [first, rest @ ..] = bytes
                && trims_start
                && is_removed[usize::from(*first)]
            {
                bytes = rest;
            }
            while let [rest @ .., last] = bytes
                && trims_end
                && is_removed[usize::from(*last)]
            {
                bytes = rest;
            }
            Ok(Datum::Bytes(bytes.to_vec().into()))
        });
    }
    for params in ["BYTES, BYTES, INTEGER", "BYTES, BYTES, INTEGER, INTEGER"] {
        functions.add_strict("OVERLAY", params, "BYTES", |a| {
            let [bytes, new] = [0, 1].map(|index| bytes_arg(a, index));
            let start = integer_arg(a, 2) - 1;
            if start < 0 {
                return Err(super::strings::NEGATIVE_LENGTH.to_owned());
            }
            let end = start + a.get(3).and_then(Datum::as_i64).unwrap_or(new.len() as i64);
            let [start, end] =
                [start, end].map(|index| index.clamp(0, bytes.len() as i64) as usize);
            Ok(Datum::Bytes([&bytes[..start], new, &bytes[end..]].concat().into()))
        });
    }
}

fn bytes_arg(arguments: &[Datum], index: usize) -> &[u8] {
    let Datum::Bytes(bytes) = &arguments[index] else { unreachable!("the argument has bytes") };
    bytes
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn encode(arguments: &[Datum]) -> CallResult {
    let bytes = bytes_arg(arguments, 0);
    let line = |bytes: &[u8]| {
        STANDARD.encode(bytes) + if bytes.len() == BASE64_LINE_BYTES { "\n" } else { "" }
    };
    let escaped = |byte: &u8| match byte {
        b'\\' => r"\\".to_owned(),
        0 | 0x80.. => format!("\\{byte:03o}"),
        _ => char::from(*byte).to_string(),
    };
    Ok(Datum::string(match &string_arg(arguments, 1).to_lowercase()[..] {
        "hex" => hex(bytes),
        "base64" => bytes.chunks(BASE64_LINE_BYTES).map(line).collect(),
        "escape" => bytes.iter().map(escaped).collect(),
        other => return Err(unknown_encoding(other)),
    }))
}

fn decode(arguments: &[Datum]) -> CallResult {
    let text = string_arg(arguments, 0);
    let words = || text.split([' ', '\t', '\n', '\r']);
    let encoding = string_arg(arguments, 1).to_lowercase();
    let bytes = match &encoding[..] {
        "hex" => words()
            .map(|word| text_form::parse_bytes(&format!("\\x{word}")))
            .collect::<Option<Vec<_>>>()
            .map(|parts| parts.concat()),
        "base64" => decode_base64(&words().collect::<String>()),
        "escape" => {
            let bytes = text_form::parse_bytes(text).filter(|_| !text.starts_with("\\x"));
            Some(bytes.ok_or_else(|| format!("Cannot convert '{text:.100}' to BYTES"))?)
        }
        other => return Err(unknown_encoding(other)),
    };
    let bytes = bytes.ok_or_else(|| format!("The text is not valid in the encoding {encoding}"))?;
    Ok(Datum::Bytes(bytes.into()))
}

/// PostgreSQL requires padding, but ignores the unused bits before it.
fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let digits = text.trim_end_matches('=');
    let padding = text.len() - digits.len();
    if padding > 2 || !text.len().is_multiple_of(4) {
        return None;
    }
    let mut bytes = STANDARD_NO_PAD.decode(format!("{digits}{}", "A".repeat(padding))).ok()?;
    bytes.truncate(bytes.len() - padding);
    Some(bytes)
}

fn unknown_encoding(name: &str) -> String {
    format!("Unknown encoding {name:.100}: expected hex, base64 or escape")
}
