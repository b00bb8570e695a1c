//! Converts MySQL's binary JSON to compact text, with keys in the server's order.
//!
//! Times and binary data are printed as the server prints them, so that a value is the same in a
//! snapshot and in a change event.

mod diff;

use std::fmt::{self, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_java::json::Json;
use ottla_java::number::double_text;

pub use self::diff::patched_json_text;
use super::time::{SECOND_US, binary_clock_us};
use super::{Charset, Date, DateTime, Decimal};
use crate::client::cursor::{Cursor, Malformed};
use crate::client::{ColumnType, MySqlError};

/// Maximum nesting depth. The server's limit is 100.
const DEPTH_MAX: usize = 128;
/// Maximum number of output characters per input byte. Tiny doubles come close to this limit;
/// overlapping offsets would exceed it.
const GROWTH_MAX: usize = 128;

/// Number of bytes that the server prints per line of Base64.
const BASE64_LINE_BYTES: usize = 57;

/// Value type codes.
const SMALL_OBJECT: u8 = 0;
const LARGE_OBJECT: u8 = 1;
const SMALL_ARRAY: u8 = 2;
const LARGE_ARRAY: u8 = 3;
const LITERAL: u8 = 4;
const INT16: u8 = 5;
const UINT16: u8 = 6;
const INT32: u8 = 7;
const UINT32: u8 = 8;
const INT64: u8 = 9;
const UINT64: u8 = 10;
const DOUBLE: u8 = 11;
const STRING: u8 = 12;
const OPAQUE: u8 = 15;

/// Converts the value of a `JSON` column to text.
///
/// # Errors
/// The bytes are not valid binary JSON.
pub fn json_text(bytes: &[u8]) -> Result<String, MySqlError> {
    // The value is empty in rows that existed before a NOT NULL column was added.
    let Some((kind, rest)) = bytes.split_first() else { return Ok("null".to_owned()) };
    let bytes_max = bytes.len().saturating_mul(GROWTH_MAX);
    let mut printer = Printer { text: String::with_capacity(bytes.len()), bytes_max };
    printer.value(Binary { kind: *kind, bytes: rest }, 0)?;
    Ok(printer.text)
}

/// A value in binary form. `bytes` may extend beyond its end.
#[derive(Clone, Copy)]
struct Binary<'a> {
    kind: u8,
    bytes: &'a [u8],
}

/// Visits the members of an object with their keys, or the elements of an array.
///
/// A container consists of a count, a size, key entries, value entries, and the data that the
/// entries' offsets point to.
fn for_each_entry<'a>(
    container: Binary<'a>,
    mut visit: impl FnMut(Option<&'a [u8]>, Binary<'a>) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    let is_object = matches!(container.kind, SMALL_OBJECT | LARGE_OBJECT);
    let width = if matches!(container.kind, SMALL_OBJECT | SMALL_ARRAY) { 2 } else { 4 };
    let at = |offset: u64| container.bytes.get(offset as usize..).ok_or(Malformed);
    let mut entries = Cursor(container.bytes);
    let count = entries.number(width)? as usize;
    let _size = entries.number(width)?;
    let key_bytes = if is_object { count.saturating_mul(width + 2) } else { 0 };
    let mut keys = Cursor(entries.take(key_bytes)?);
    for _ in 0..count {
        let key = if is_object {
            let offset = keys.number(width)?;
            Some(Cursor(at(offset)?).take(keys.u16()?.into())?)
        } else {
            None
        };
        let kind = entries.u8()?;
        let entry = entries.take(width)?;
        let bytes = match kind {
            LITERAL | INT16 | UINT16 => entry,
            INT32 | UINT32 if width == 4 => entry,
            _ => at(Cursor(entry).number(width)?)?,
        };
        visit(key, Binary { kind, bytes })?;
    }
    Ok(())
}

struct Printer {
    text: String,
    bytes_max: usize,
}

impl Printer {
    fn value(&mut self, value: Binary<'_>, depth: usize) -> Result<(), Malformed> {
        if depth > DEPTH_MAX || self.text.len() > self.bytes_max {
            return Err(Malformed);
        }
        let mut cursor = Cursor(value.bytes);
        match value.kind {
            SMALL_OBJECT | LARGE_OBJECT | SMALL_ARRAY | LARGE_ARRAY => {
                self.container(value, depth)?;
            }
            LITERAL => {
                let word = ["null", "true", "false"].get(usize::from(cursor.u8()?));
                self.text.push_str(word.ok_or(Malformed)?);
            }
            INT16 => self.put(cursor.u16()? as i16),
            UINT16 => self.put(cursor.u16()?),
            INT32 => self.put(cursor.u32()? as i32),
            UINT32 => self.put(cursor.u32()?),
            INT64 => self.put(cursor.u64()? as i64),
            UINT64 => self.put(cursor.u64()?),
            DOUBLE => self.double(f64::from_bits(cursor.u64()?)),
            STRING => self.string(length_prefixed(&mut cursor)?),
            OPAQUE => self.opaque(cursor.u8()?, length_prefixed(&mut cursor)?)?,
            _ => return Err(Malformed),
        }
        Ok(())
    }

    fn container(&mut self, container: Binary<'_>, depth: usize) -> Result<(), Malformed> {
        let is_object = matches!(container.kind, SMALL_OBJECT | LARGE_OBJECT);
        self.text.push(if is_object { '{' } else { '[' });
        let mut is_first = true;
        for_each_entry(container, |key, value| {
            self.begin_entry(std::mem::take(&mut is_first), key);
            self.value(value, depth + 1)
        })?;
        self.text.push(if is_object { '}' } else { ']' });
        Ok(())
    }

    /// Prints the comma and the key that precede a value in a container.
    fn begin_entry(&mut self, is_first: bool, key: Option<&[u8]>) {
        if !is_first {
            self.text.push(',');
        }
        if let Some(key) = key {
            self.string(key);
            self.text.push(':');
        }
    }

    fn double(&mut self, number: f64) {
        let text = double_text(number);
        if text.contains('E') {
            // Debezium writes the exact decimal expansion instead of using an exponent.
            self.put(format!("{number:.1074}").trim_end_matches('0').trim_end_matches('.'));
        } else {
            self.put(text);
        }
    }

    fn string(&mut self, bytes: &[u8]) {
        let text = Charset::Utf8.decode(bytes);
        if bytes.iter().any(|byte| matches!(byte, ..0x20 | b'"' | b'\\')) {
            self.put(format_args!("{:#}", Json::String(text.into_owned())));
        } else {
            self.text.extend(["\"", &text, "\""]);
        }
    }

    /// Prints an opaque value, which holds a SQL type.
    fn opaque(&mut self, code: u8, bytes: &[u8]) -> Result<(), Malformed> {
        let kind = ColumnType::from_code(code);
        let mut cursor = Cursor(bytes);
        if kind == ColumnType::Decimal {
            let precision = cursor.u8()?;
            let scale = cursor.u8()?;
            self.put(Decimal::read(&mut cursor, precision, scale)?.text());
            return Ok(());
        }
        self.text.push('"');
        match kind {
            ColumnType::Date | ColumnType::Time | ColumnType::DateTime | ColumnType::Timestamp => {
                self.temporal(kind, cursor.u64()? as i64);
            }
            _ => {
                let lines: Vec<String> =
                    bytes.chunks(BASE64_LINE_BYTES).map(|line| STANDARD.encode(line)).collect();
                self.put(format_args!("base64:type{code}:{}", lines.join("\\n")));
            }
        }
        self.text.push('"');
        Ok(())
    }

    fn temporal(&mut self, kind: ColumnType, number: i64) {
        let bits = number.unsigned_abs() >> 24;
        let fraction_us = number.unsigned_abs() & 0xff_ffff;
        if kind == ColumnType::Time {
            self.text.push_str(if number < 0 { "-" } else { "" });
            return self.clock(binary_clock_us(bits) + fraction_us as i64);
        }
        let DateTime { date: Date { year, month, day }, time_us } =
            DateTime::from_bits(bits, fraction_us as i64);
        self.put(format_args!("{year:04}-{month:02}-{day:02}"));
        if kind != ColumnType::Date {
            self.text.push(' ');
            self.clock(time_us);
        }
    }

    fn clock(&mut self, time_us: i64) {
        let seconds = time_us / SECOND_US;
        let fraction_us = time_us % SECOND_US;
        self.put(format_args!(
            "{:02}:{:02}:{:02}.{fraction_us:06}",
            seconds / 3600,
            seconds / 60 % 60,
            seconds % 60
        ));
    }

    fn put(&mut self, value: impl fmt::Display) {
        // Writing to a string cannot fail.
        let _ = write!(self.text, "{value}");
    }
}

/// Reads bytes prefixed with a varint length.
fn length_prefixed<'a>(cursor: &mut Cursor<'a>) -> Result<&'a [u8], Malformed> {
    let mut length = 0;
    for shift in [0, 7, 14, 21, 28] {
        let byte = cursor.u8()?;
        length |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return cursor.take(length);
        }
    }
    Err(Malformed)
}
