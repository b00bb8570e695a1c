//! The shapes of the tools' JSON files, and value accessors that fail with the Apache tools'
//! messages. Performs no I/O.

use serde::Deserialize;
use serde_json::{Map, Value};

/// The shape of the `delete-records` file. These types exist only so that `files::json` can report
/// the line and key of an error.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only used to validate the shape of the file")]
pub(crate) struct OffsetsFile {
    version: Option<i32>,
    partitions: Vec<PartitionOffset>,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "only used to validate the shape of the file")]
struct PartitionOffset {
    topic: String,
    partition: i32,
    offset: i64,
}

/// The shape of the `leader-election` file.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only used to validate the shape of the file")]
pub(crate) struct ElectionFile {
    partitions: Vec<Partition>,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "only used to validate the shape of the file")]
struct Partition {
    topic: String,
    partition: i32,
}

/// The shape of the `reassign-partitions` files, which list assignments or topics to move.
#[derive(Deserialize)]
#[expect(dead_code, reason = "only used to validate the shape of the file")]
pub(crate) struct ReassignmentFile {
    version: Option<i32>,
    partitions: Option<Vec<Assignment>>,
    topics: Option<Vec<Topic>>,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "only used to validate the shape of the file")]
struct Assignment {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
    log_dirs: Option<Vec<String>>,
}

#[derive(Deserialize)]
#[expect(dead_code, reason = "only used to validate the shape of the file")]
struct Topic {
    topic: String,
}

/// Returns the value as an object.
pub(crate) fn object(value: &Value) -> Result<&Map<String, Value>, String> {
    value.as_object().ok_or_else(|| format!("Expected JSON object, received {value}"))
}

/// Returns the value as a Java `int`.
pub(crate) fn integer(value: &Value) -> Result<i32, String> {
    let number = value.as_i64().and_then(|number| i32::try_from(number).ok());
    number.ok_or_else(|| expected("Integer", value))
}

/// Returns the error message for a value of the wrong type.
pub(crate) fn expected(kind: &str, value: &Value) -> String {
    format!("Expected `{kind}` value, received {value}")
}

/// Returns a required field.
pub(crate) fn field<'a>(object: &'a Map<String, Value>, name: &str) -> Result<&'a Value, String> {
    object.get(name).ok_or_else(|| format!("No such field exists: `{name}`"))
}

/// Returns the value as a string.
pub(crate) fn text(value: &Value) -> Result<&str, String> {
    value.as_str().ok_or_else(|| expected("String", value))
}

/// Returns the value as an array.
pub(crate) fn array(value: &Value) -> Result<&[Value], String> {
    let array = value.as_array().map(Vec::as_slice);
    array.ok_or_else(|| format!("Expected JSON array, received {value}"))
}
