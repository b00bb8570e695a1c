//! The serdes that a case can name, and the JSON representation of their values.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams::serde::{Basic, Serde, SerdeRef, SessionWindowedSerde, TimeWindowedSerde};
use ottla_streams::value::Value;
use ottla_streams::windows::{Window, WindowedKey};
use ottla_streams::{Error, ErrorKind, Result};
use serde_json::{Value as Json, json};

pub fn serde(name: &str) -> SerdeRef {
    if let Some((inner, size)) = time_windowed(name) {
        return TimeWindowedSerde::of(serde(inner), size);
    }
    if let Some(inner) = session_windowed(name) {
        return SessionWindowedSerde::of(serde(inner));
    }
    match name {
        "string" => String::serde(),
        "integer" => i32::serde(),
        "long" => i64::serde(),
        "double" => f64::serde(),
        "boolean" => bool::serde(),
        "bytes" => Bytes::serde(),
        "picky" => Arc::new(FailingSerde(String::serde())),
        _ => panic!("no such serde: {name}"),
    }
}

fn time_windowed(name: &str) -> Option<(&str, i64)> {
    let (inner, size) = name.strip_prefix("time_windowed(")?.strip_suffix(')')?.split_once(',')?;
    Some((inner, size.parse().ok()?))
}

fn session_windowed(name: &str) -> Option<&str> {
    name.strip_prefix("session_windowed(")?.strip_suffix(')')
}

/// String serde that fails, in both directions, on strings that start with an exclamation mark.
struct FailingSerde(SerdeRef);

fn checked(value: &Value) -> Result<()> {
    let text = value.cast::<String>()?;
    if text.starts_with('!') {
        return Err(Error::new(ErrorKind::Serialization, format!("refused {text}")));
    }
    Ok(())
}

impl Serde for FailingSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        checked(value)?;
        self.0.serialize(topic, value)
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        let value = self.0.deserialize(topic, bytes)?;
        checked(&value).map(|()| value)
    }
}

pub fn from_json(serde: &str, node: &Json) -> Option<Value> {
    if node.is_null() {
        return None;
    }
    let inner = time_windowed(serde).map(|(inner, _)| inner).or_else(|| session_windowed(serde));
    if let Some(inner) = inner {
        let time = |field: &str| node[field].as_i64().expect("a time");
        let key = from_json(inner, &node["key"]).expect("a key");
        let window = Window { start: time("start"), end: time("end") };
        return Some(Value::new(WindowedKey { key, window }));
    }
    Some(match serde {
        "integer" => Value::new(node.as_i64().expect("a number") as i32),
        "long" => Value::new(node.as_i64().expect("a number")),
        "double" => Value::new(node.as_f64().expect("a number")),
        "boolean" => Value::new(node.as_bool().expect("a boolean")),
        "bytes" => Value::new(from_hex(node.as_str().expect("hex"))),
        _ => Value::new(node.as_str().expect("a string").to_owned()),
    })
}

/// Converts a literal in a case, such as an initial aggregate. Integers become longs.
pub fn literal(node: Option<&Json>) -> Option<Value> {
    match node? {
        Json::Null => None,
        Json::Bool(truth) => Some(Value::new(*truth)),
        Json::Number(number) => Some(match number.as_i64() {
            Some(number) => Value::new(number),
            None => Value::new(number.as_f64().expect("a number")),
        }),
        node => Some(Value::new(node.as_str().expect("a string").to_owned())),
    }
}

pub fn to_json(it: Option<&Value>) -> Json {
    let Some(it) = it else { return Json::Null };
    if let Some(windowed) = it.get::<WindowedKey>() {
        let window = windowed.window;
        json!({"key": to_json(Some(&windowed.key)), "start": window.start, "end": window.end})
    } else if let Some(number) = it.get::<f64>() {
        json!(number)
    } else if let Some(number) = it.get::<i64>() {
        json!(number)
    } else if let Some(number) = it.get::<i32>() {
        json!(number)
    } else if let Some(truth) = it.get::<bool>() {
        json!(truth)
    } else if let Some(bytes) = it.get::<Bytes>() {
        json!(to_hex(bytes))
    } else {
        json!(crate::functions::text(Some(it)))
    }
}

pub fn from_hex(hex: &str) -> Bytes {
    let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex");
    (0..hex.len()).step_by(2).map(byte).collect()
}

pub fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
