//! The source's offsets and their timestamps, in the format of castorm's connector. Performs no
//! I/O.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connectors_common::instants::parse_instant;

/// The offset field that holds the record's key.
pub const KEY: &str = "key";
/// The offset field that holds the record's timestamp, such as `2020-01-01T00:00:00Z`.
pub const TIMESTAMP: &str = "timestamp";

/// Returns the only source partition.
pub fn partition() -> Json {
    Json::Object(Vec::new())
}

/// Named string fields taken from the last record.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Offset(pub BTreeMap<String, String>);

impl Offset {
    /// Creates an offset from its fields.
    ///
    /// # Errors
    /// Fails if the timestamp is invalid.
    pub fn new(members: impl Iterator<Item = (String, String)>) -> Result<Offset, ConnectError> {
        let offset = Offset(members.collect());
        match offset.0.get(TIMESTAMP) {
            Some(text) if parse_instant(text).is_none() => Err(ConnectError::config(format!(
                "The offset's timestamp {text} is not of the form 2020-01-01T00:00:00Z"
            ))),
            _ => Ok(offset),
        }
    }

    /// Parses a stored offset.
    ///
    /// # Errors
    /// The same as for [`new`](Self::new).
    pub fn from_json(json: &Json) -> Result<Offset, ConnectError> {
        Offset::new(json.members().iter().map(|(name, value)| (name.clone(), text_of(value))))
    }

    /// Converts the offset to its stored form.
    pub fn to_json(&self) -> Json {
        Json::object(self.0.iter().map(|(name, text)| (name.as_str(), Json::from(text.as_str()))))
    }

    /// Returns the record's timestamp in milliseconds since the Unix epoch.
    pub fn timestamp(&self) -> Option<i64> {
        parse_instant(self.0.get(TIMESTAMP)?)
    }
}

/// Returns the contents of a string, or the JSON text of any other value.
pub fn text_of(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), str::to_owned)
}
