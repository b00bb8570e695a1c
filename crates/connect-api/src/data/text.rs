//! Formats and parses values like Kafka's `Values` class, for headers and for literals in
//! configurations.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_java::decimal::Decimal as BigDecimal;

use super::calendar::{self, DAY_MS};
use super::decimal::Decimal;
use super::java_text::hash_map_order;
use super::long_number;
use super::schema::{Schema, SchemaType, logical};
use super::value::{SchemaAndValue, Value};

const TIMESTAMP: &str = "yyyy-MM-dd'T'HH:mm:ss.SSS'Z'";
const TIME: &str = "HH:mm:ss.SSS'Z'";
const DATE: &str = "yyyy-MM-dd";

/// Maximum nesting of lists and maps, which keeps the parser from overflowing the stack.
const DEPTH_MAX: usize = 100;

/// Formats a value. Strings nested in lists and maps are quoted.
pub fn to_text(value: &Value) -> String {
    let mut out = String::new();
    append(&mut out, value, false);
    out
}

fn append(out: &mut String, value: &Value, is_embedded: bool) {
    match value {
        Value::String(text) if is_embedded => {
            out.push('"');
            out.push_str(&text.replace('\\', "\\\\").replace('"', "\\\""));
            out.push('"');
        }
        Value::Bytes(bytes) if is_embedded => {
            out.push_str(&format!("\"{}\"", STANDARD.encode(bytes)));
        }
        Value::Bytes(bytes) => out.push_str(&STANDARD.encode(bytes)),
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                append(out, item, true);
            }
            out.push(']');
        }
        Value::Map(entries) => {
            out.push('{');
            for (index, (key, value)) in hash_map_order(entries).into_iter().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                append(out, key, true);
                out.push(':');
                append(out, value, true);
            }
            out.push('}');
        }
        Value::Struct(record) if long_number::text(value).is_none() => {
            out.push('{');
            for (index, (field, value)) in record.fields().enumerate() {
                out.push_str(if index > 0 { "," } else { "" });
                append(out, &Value::String(field.name.clone()), true);
                out.push(':');
                let is_missing = value.is_null() && !field.schema.optional;
                let default = field.schema.default.as_ref().filter(|_| is_missing);
                append(out, default.unwrap_or(value), true);
            }
            out.push('}');
        }
        Value::Date(ms) => out.push_str(&date_text(*ms)),
        plain => out.push_str(&plain.to_string()),
    }
}

/// Formats milliseconds since the Unix epoch: as a time if they fall on 1970-01-01, as a date if
/// they fall on midnight, and as a timestamp otherwise.
pub fn date_text(ms: i64) -> String {
    let pattern = match ms {
        0..DAY_MS => TIME,
        _ if ms % DAY_MS == 0 => DATE,
        _ => TIMESTAMP,
    };
    calendar::format(ms, pattern).unwrap_or_default()
}

/// Parses a string and infers its type: null, boolean, number, date, list or map. Anything else
/// remains a string, as do lists and maps that are nested more than 100 levels deep.
pub fn parse(text: &str) -> SchemaAndValue {
    let as_text = || SchemaAndValue::string(text);
    if text.trim().is_empty() {
        return as_text();
    }
    let mut parser = Parser { rest: text };
    match parser.value(0) {
        Some(parsed) if parser.rest.trim().is_empty() => parsed,
        _ => as_text(),
    }
}

struct Parser<'a> {
    rest: &'a str,
}

impl Parser<'_> {
    /// Parses a value nested inside `depth` lists or maps.
    fn value(&mut self, depth: usize) -> Option<SchemaAndValue> {
        let is_embedded = depth > 0;
        self.rest = self.rest.trim_start();
        if depth >= DEPTH_MAX && self.rest.starts_with(['[', '{']) {
            return None;
        }
        if is_embedded && self.eat('"') {
            return self.quoted();
        }
        if self.eat('[') {
            return self.array(depth + 1);
        }
        if self.eat('{') {
            return self.map(depth + 1);
        }
        let end = if is_embedded {
            self.rest.find([',', ']', '}', ':', '"']).unwrap_or(self.rest.len())
        } else {
            self.rest.len()
        };
        // Times contain colons, which would otherwise end the token.
        let end = match is_embedded.then(|| temporal_len(self.rest)).flatten() {
            Some(longer) => longer,
            None => end,
        };
        let (token, rest) = self.rest.split_at(end);
        let parsed = scalar(token.trim())?;
        self.rest = rest;
        Some(parsed)
    }

    fn eat(&mut self, character: char) -> bool {
        let rest = self.rest.trim_start().strip_prefix(character);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    fn quoted(&mut self) -> Option<SchemaAndValue> {
        let mut text = String::new();
        let mut characters = self.rest.char_indices();
        while let Some((at, character)) = characters.next() {
            match character {
                '"' => {
                    self.rest = &self.rest[at + 1..];
                    return Some(SchemaAndValue::string(text));
                }
                '\\' => text.push(characters.next()?.1),
                other => text.push(other),
            }
        }
        None
    }

    fn array(&mut self, depth: usize) -> Option<SchemaAndValue> {
        let mut items = Vec::new();
        while !self.eat(']') {
            if !items.is_empty() && !self.eat(',') {
                return None;
            }
            if self.eat(']') {
                break;
            }
            // Kafka treats a list that contains null as a plain string.
            items.push(self.value(depth).filter(|item| !item.value.is_null())?);
        }
        let element = common_schema(items.iter());
        let values = items.into_iter().map(|item| widen(item.value, element.as_deref())).collect();
        let schema = Schema { element, ..Schema::new(SchemaType::Array) };
        Some(SchemaAndValue::new(schema, Value::Array(values)))
    }

    fn map(&mut self, depth: usize) -> Option<SchemaAndValue> {
        let mut entries: Vec<(SchemaAndValue, SchemaAndValue)> = Vec::new();
        while !self.eat('}') {
            if !entries.is_empty() && !self.eat(',') {
                return None;
            }
            let key = self.value(depth)?;
            let value = if self.eat(':') { self.value(depth)? } else { return None };
            entries.push((key, value));
        }
        let keys = common_schema(entries.iter().map(|(key, _)| key));
        let values = common_schema(entries.iter().map(|(_, value)| value));
        let widened = entries.into_iter().map(|(key, value)| {
            (widen(key.value, keys.as_deref()), widen(value.value, values.as_deref()))
        });
        let value = Value::Map(widened.collect());
        let schema = Schema { key: keys, element: values, ..Schema::new(SchemaType::Map) };
        Some(SchemaAndValue::new(schema, value))
    }
}

/// Returns the length of the time or timestamp at the start of `text`.
fn temporal_len(text: &str) -> Option<usize> {
    let len = text.find([',', ']', '}', '"']).unwrap_or(text.len());
    let token = text[..len].trim_end();
    temporal(token).map(|_| token.len())
}

fn scalar(token: &str) -> Option<SchemaAndValue> {
    let typed = |kind, value| Some(SchemaAndValue::new(Schema::new(kind), value));
    match token {
        "null" => return Some(SchemaAndValue::NULL),
        "true" => return typed(SchemaType::Boolean, Value::Boolean(true)),
        "false" => return typed(SchemaType::Boolean, Value::Boolean(false)),
        _ => {}
    }
    if let Some(parsed) = temporal(token) {
        return Some(parsed);
    }
    let starts_number =
        token.starts_with(|first: char| first.is_ascii_digit() || "+-".contains(first));
    let decimal: Decimal = token.parse().ok().filter(|_| starts_number)?;
    number(decimal)
}

/// Converts a number to the smallest type that keeps its digits. Kafka rounds it to a float.
fn number(decimal: Decimal) -> Option<SchemaAndValue> {
    let typed = |kind, value| Some(SchemaAndValue::new(Schema::new(kind), value));
    let is_whole = decimal.to_i64().is_some_and(|whole| {
        decimal.scale <= 0
            || i128::from(whole) * 10i128.pow(decimal.scale.unsigned_abs().min(19))
                == decimal.unscaled
    });
    if let Some(whole) = decimal.to_i64().filter(|_| is_whole) {
        return match whole {
            -128..=127 => typed(SchemaType::Int8, Value::Int8(whole as i8)),
            -32_768..=32_767 => typed(SchemaType::Int16, Value::Int16(whole as i16)),
            -2_147_483_648..=2_147_483_647 => typed(SchemaType::Int32, Value::Int32(whole as i32)),
            _ => typed(SchemaType::Int64, Value::Int64(whole)),
        };
    }
    let double = decimal.to_f64();
    let exact = BigDecimal::new(decimal.unscaled, decimal.scale);
    for float in [Value::Float32(double as f32), Value::Float64(double)] {
        if decimal.scale != 0 && BigDecimal::parse(&float.to_string()).as_ref() == Some(&exact) {
            return typed(float.kind()?, float);
        }
    }
    let schema = Schema::logical(logical::DECIMAL, decimal.scale);
    Some(SchemaAndValue::new(schema, Value::Decimal(decimal)))
}

fn temporal(token: &str) -> Option<SchemaAndValue> {
    let (pattern, name) = match token.len() {
        10 => (DATE, logical::DATE),
        13 => (TIME, logical::TIME),
        24 => (TIMESTAMP, logical::TIMESTAMP),
        _ => return None,
    };
    let ms = calendar::parse(token, pattern)?;
    // Reject dates that only a lenient parser would accept.
    let is_exact = calendar::format(ms, pattern).is_ok_and(|text| text == token);
    is_exact.then(|| SchemaAndValue::new(Schema::logical(name, 0), Value::Date(ms)))
}

/// Returns a schema that fits all elements, or `None` for mixed types. Numbers widen to the largest
/// type; other types must be equal.
fn common_schema<'a>(items: impl Iterator<Item = &'a SchemaAndValue>) -> Option<Arc<Schema>> {
    let mut common: Option<Arc<Schema>> = None;
    for item in items {
        let schema = item.schema.as_ref()?;
        common = match common {
            None => Some(Arc::clone(schema)),
            Some(known) if known == *schema => Some(known),
            Some(known) => {
                let left = rank(&known)?;
                let right = rank(schema)?;
                Some(if left >= right { known } else { Arc::clone(schema) })
            }
        };
    }
    common
}

fn rank(schema: &Schema) -> Option<usize> {
    use SchemaType::{Float32, Float64, Int8, Int16, Int32, Int64};
    let numbers = [Int8, Int16, Int32, Int64, Float32, Float64];
    numbers.iter().position(|kind| *kind == schema.kind && schema.name.is_none())
}

/// Widens a number to the common element type.
fn widen(value: Value, schema: Option<&Schema>) -> Value {
    let Some(kind) = schema.filter(|schema| rank(schema).is_some()).map(|schema| schema.kind)
    else {
        return value;
    };
    let whole = match value {
        Value::Int8(number) => i64::from(number),
        Value::Int16(number) => i64::from(number),
        Value::Int32(number) => i64::from(number),
        Value::Int64(number) => number,
        Value::Float32(number) if kind == SchemaType::Float64 => {
            // The nearest double of 0.1 is not the double of its nearest float.
            return Value::Float64(number.to_string().parse().unwrap_or(f64::from(number)));
        }
        other => return other,
    };
    match kind {
        SchemaType::Int16 => Value::Int16(whole as i16),
        SchemaType::Int32 => Value::Int32(whole as i32),
        SchemaType::Int64 => Value::Int64(whole),
        SchemaType::Float32 => Value::Float32(whole as f32),
        SchemaType::Float64 => Value::Float64(whole as f64),
        _ => value_of_int8(whole),
    }
}

fn value_of_int8(whole: i64) -> Value {
    Value::Int8(whole as i8)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_parsed_as_the_smallest_type() {
        for (text, value) in [
            ("5", Value::Int8(5)),
            ("70000", Value::Int32(70_000)),
            ("1.50", Value::Float32(1.5)),
            ("1700000000.123", Value::Float64(1_700_000_000.123)),
            ("TRUE", Value::String("TRUE".to_owned())),
            ("true", Value::Boolean(true)),
            ("null", Value::Null),
            ("[1, 300]", Value::Array(vec![Value::Int16(1), Value::Int16(300)])),
            ("[1, x]", Value::String("[1, x]".to_owned())),
            ("2023-11-14", Value::Date(1_699_920_000_000)),
        ] {
            assert_eq!(parse(text).value, value, "{text}");
        }
        let map = parse("{\"a\":1,\"b\":[\"x\\\"\"]}").value;
        assert_eq!(to_text(&map), "{\"a\":1,\"b\":[\"x\\\"\"]}");
    }

    #[test]
    fn deeply_nested_text_remains_a_string() {
        let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
        assert!(matches!(parse(&nested(100)).value, Value::Array(_)));
        for text in ["[".repeat(100_000), "{".repeat(100_000), "{1:".repeat(10_000), nested(101)] {
            assert_eq!(parse(&text).value, Value::String(text));
        }
    }
}
