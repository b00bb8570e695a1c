//! Values of the types `JSON` and `JSONB`, as parts of a record's JSON.
//!
//! A document is embedded as it is. One that would be read back differently is written as
//! `{"$ottla.json": "text"}` instead. This applies to JSON's null, which would become SQL's NULL,
//! and to `JSON` text that is not compact.

use crate::datum::Datum;
use crate::json::Json;
use crate::jsonb::{DEPTH_MAX, Jsonb};
use crate::types::SqlType;

const WRAPPER: &str = "$ottla.json";

/// Returns the part of a record for a `JSON` or `JSONB` value.
pub(super) fn embedded(value: &Datum) -> Json {
    let exact = match value {
        Datum::Jsonb(document) => Some(document.to_json()),
        Datum::Json(text) => {
            Json::parse_exact(&**text).ok().filter(|json| format!("{json:#}") == **text)
        }
        _ => unreachable!("the value is a document"),
    };
    // The enclosing record adds more levels.
    let is_plain =
        |json: &Json| !json.is_null() && wrapped(json).is_none() && depth(json) < DEPTH_MAX / 2;
    exact
        .filter(is_plain)
        .unwrap_or_else(|| Json::object([(WRAPPER, Json::String(value.to_string()))]))
}

/// Reads a part of a record as a document of the type `kind`.
pub(super) fn read(json: &Json, kind: &SqlType) -> Option<Datum> {
    Some(match (wrapped(json), kind) {
        (Some(text), SqlType::Json) => {
            Json::parse_exact(text).map(|_| Datum::Json(text.into())).ok()?
        }
        (Some(text), _) => Datum::jsonb(Jsonb::parse(text).ok()?),
        (None, SqlType::Json) => Datum::Json(format!("{json:#}").into()),
        (None, _) => Datum::jsonb(Jsonb::from_json(json).ok()?),
    })
}

fn wrapped(json: &Json) -> Option<&str> {
    match json.members() {
        [(name, text)] if name == WRAPPER => text.as_str(),
        _ => None,
    }
}

fn depth(json: &Json) -> usize {
    let members = json.members().iter().map(|(_, value)| value);
    1 + members.chain(json.elements()).map(depth).max().unwrap_or(0)
}
