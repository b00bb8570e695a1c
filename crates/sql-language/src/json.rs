//! Helpers for building JSON. Numbers keep their digits, so `1.10` and `1.1` are written
//! differently.

use std::fmt;

pub use ottla_java::json::Json;

/// Creates an object with the given members.
pub fn object<const N: usize>(members: [(&str, Json); N]) -> Json {
    Json::object(members)
}

/// Creates a string.
pub fn text(text: impl Into<String>) -> Json {
    Json::String(text.into())
}

/// Creates a number from its display form.
pub fn number(number: impl fmt::Display) -> Json {
    Json::Number(number.to_string())
}

/// Creates an object with string values.
pub fn map<'m>(items: impl IntoIterator<Item = (&'m String, &'m String)>) -> Json {
    Json::object(items.into_iter().map(|(key, value)| (key, text(value))))
}
