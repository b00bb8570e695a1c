//! Pure. Offsets of the source, which are those of the original, and the timestamps in them.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;

use crate::instants::read_instant;

/// Member with the record's key.
pub const KEY: &str = "key";
/// Member with the record's time, such as `2020-01-01T00:00:00Z`.
pub const TIMESTAMP: &str = "timestamp";

/// The only partition.
pub fn partition() -> Json {
    Json::Object(Vec::new())
}

/// Texts by their names, taken from the last record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Offset(pub BTreeMap<String, String>);

impl Offset {
    /// An offset with these members.
    ///
    /// # Errors
    /// Its timestamp is none.
    pub fn new(members: impl Iterator<Item = (String, String)>) -> Result<Offset, ConnectError> {
        let offset = Offset(members.collect());
        match offset.0.get(TIMESTAMP) {
            Some(text) if read_instant(text).is_none() => Err(ConnectError::config(format!(
                "The offset's timestamp {text} is not of the form 2020-01-01T00:00:00Z"
            ))),
            _ => Ok(offset),
        }
    }

    /// A stored offset.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn of_json(json: &Json) -> Result<Offset, ConnectError> {
        Offset::new(json.members().iter().map(|(name, value)| (name.clone(), text_of(value))))
    }

    /// The offset as it is stored.
    pub fn to_json(&self) -> Json {
        Json::object(self.0.iter().map(|(name, text)| (name.as_str(), Json::from(text.as_str()))))
    }

    /// Time of the record in milliseconds since 1970.
    pub fn timestamp(&self) -> Option<i64> {
        read_instant(self.0.get(TIMESTAMP)?)
    }
}

/// A string without its quotes, all else as JSON.
pub fn text_of(json: &Json) -> String {
    json.as_str().map_or_else(|| json.to_string(), str::to_owned)
}
