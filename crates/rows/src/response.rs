//! Decodes the response of a SQL server's `/query` endpoint.
//!
//! The response is one JSON array with at most one object per line. A response that stops before
//! the end of the array is an error, so that a partial result never looks complete.

use ottla_java::json::Json;

use crate::row::Row;
use crate::text::value_text;

/// The text that surrounds the object on a line.
const ARRAY_PUNCTUATION: [char; 4] = ['[', ']', ',', ' '];
/// The final message after `TERMINATE` or a shutdown of the server.
pub const TERMINATED: &str = "Query Terminated";

/// An item of a query's response.
#[derive(Clone, Debug, PartialEq)]
pub enum Item {
    /// The names and types of the columns, in SQL syntax.
    Header {
        schema: String,
    },
    Row(Row),
    /// How much of its input a one-time query has read.
    Progress(String),
    /// Supersedes the query's previous warning.
    Warning(Warning),
    /// The query has ended for the given reason, which may be [`TERMINATED`].
    End(String),
    /// The query has failed.
    Error(String),
}

/// Everything that the server has to report about a query so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Warning {
    /// The remarks that are known before the query runs, such as the columns that were inferred.
    pub notices: Vec<String>,
    /// A summary of the processing errors, if there are any.
    pub problems: Option<String>,
    pub has_late_rows: bool,
}

/// A response that is not a complete result.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    #[error("cannot decode the server's response: {line}")]
    Malformed { line: String },
    #[error("the server's response ended before the result was complete")]
    Incomplete,
}

/// Splits the chunks of a response into items.
#[derive(Default)]
pub struct Decoder {
    /// The start of a line whose end has not arrived.
    partial_line: Vec<u8>,
    has_ended: bool,
}

impl Decoder {
    /// Returns the items that a chunk completes.
    ///
    /// # Errors
    /// Fails if a line is not JSON.
    pub fn push(&mut self, chunk: &[u8]) -> Result<Vec<Item>, DecodeError> {
        let mut items = Vec::new();
        for part in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.partial_line.extend_from_slice(part);
            if part.ends_with(b"\n") {
                self.decode_line(&mut items)?;
            }
        }
        Ok(items)
    }

    /// Returns the remaining items at the end of the response.
    ///
    /// # Errors
    /// Fails if the response is incomplete.
    pub fn finish(&mut self) -> Result<Vec<Item>, DecodeError> {
        let mut items = Vec::new();
        match self.decode_line(&mut items) {
            Ok(()) if self.has_ended => Ok(items),
            _ => Err(DecodeError::Incomplete),
        }
    }

    fn decode_line(&mut self, items: &mut Vec<Item>) -> Result<(), DecodeError> {
        let bytes = std::mem::take(&mut self.partial_line);
        let line = String::from_utf8_lossy(&bytes);
        let line = line.trim();
        let object = line.trim_matches(ARRAY_PUNCTUATION);
        if !object.is_empty() {
            let object = Json::parse_exact(object)
                .map_err(|_| DecodeError::Malformed { line: line.to_owned() })?;
            for (name, value) in object.members() {
                decode_member(name, value, items);
            }
        }
        self.has_ended |=
            line.ends_with(']') || matches!(items.last(), Some(Item::End(_) | Item::Error(_)));
        Ok(())
    }
}

/// Returns the messages in the `warnings` member of an entity of a `/ksql` response.
pub fn warnings(entity: &Json) -> impl Iterator<Item = String> {
    elements(entity, "warnings").iter().map(message)
}

fn decode_member(name: &str, value: &Json, items: &mut Vec<Item>) {
    match name {
        "header" => {
            let schema = value.get("schema").and_then(Json::as_str).unwrap_or_default();
            items.push(Item::Header { schema: schema.to_owned() });
        }
        "row" if !value.is_null() => items.push(Item::Row(Row {
            values: elements(value, "columns").to_vec(),
            is_deletion: value.get("tombstone") == Some(&Json::Boolean(true)),
        })),
        "progress" => items.push(Item::Progress(message(value))),
        "warning" => items.push(Item::Warning(decode_warning(value))),
        "finalMessage" if !value.is_null() => items.push(Item::End(message(value))),
        "errorMessage" if !value.is_null() => items.push(Item::Error(message(value))),
        _ => {}
    }
}

fn decode_warning(warning: &Json) -> Warning {
    let notices: Vec<_> = elements(warning, "notices").iter().map(message).collect();
    // For clients that do not know `notices`, the message starts with a line for each notice.
    let message = message(warning);
    let problems = message.strip_prefix(&notices.join("\n")).unwrap_or(&message).trim_start();
    Warning {
        notices,
        problems: (!problems.is_empty()).then(|| problems.to_owned()),
        has_late_rows: warning.get("lateRows").and_then(Json::as_i64) > Some(0),
    }
}

fn elements<'a>(object: &'a Json, name: &str) -> &'a [Json] {
    object.get(name).map_or(&[], Json::elements)
}

/// Returns an object's `message`, or else the text of the whole value.
fn message(value: &Json) -> String {
    value_text(value.get("message").unwrap_or(value)).into_owned()
}
