//! Finds the parts of a `json` value, which keep their text: whitespace, order and repeated keys.

use std::sync::Arc;

use super::{parse_index, position, quoted};
use crate::json::Json;

/// Valid JSON without surrounding whitespace.
#[derive(Clone, Copy)]
pub struct JsonText<'t>(&'t str);

impl<'t> JsonText<'t> {
    /// Wraps the text of a `json` value, which has been validated.
    pub fn new(text: &'t str) -> Self {
        Self(text.trim_ascii())
    }

    pub fn as_str(self) -> &'t str {
        self.0
    }

    pub fn type_name(self) -> &'static str {
        match self.0.as_bytes().first() {
            Some(b'{') => "object",
            Some(b'[') => "array",
            Some(b'"') => "string",
            Some(b't' | b'f') => "boolean",
            Some(b'n') => "null",
            _ => "number",
        }
    }

    pub fn elements(self) -> Option<Vec<Self>> {
        self.0.starts_with('[').then(|| self.parts())
    }

    pub fn members(self) -> Option<Vec<(Arc<str>, Self)>> {
        let parts = self.0.starts_with('{').then(|| self.parts())?;
        parts.as_chunks().0.iter().map(|[key, value]| Some((key.unquoted()?, *value))).collect()
    }

    /// Returns the last member with a key.
    pub fn member(self, key: &str) -> Option<Self> {
        self.members()?.into_iter().rfind(|(other, _)| **other == *key).map(|(_, value)| value)
    }

    /// Returns an array's element. A negative index counts from the end.
    pub fn element(self, index: i64) -> Option<Self> {
        let elements = self.elements()?;
        elements.get(position(index, elements.len())?).copied()
    }

    /// Follows one step of a path, which is a key or an index.
    pub fn child(self, step: &str) -> Option<Self> {
        self.member(step).or_else(|| self.element(parse_index(step)?))
    }

    /// Returns the result of `->>`, in which a string has no quotes, or `None` for null.
    pub fn unquoted(self) -> Option<Arc<str>> {
        match self.type_name() {
            "null" => None,
            "string" => Json::parse_exact(self.0).ok()?.as_str().map(Arc::from),
            _ => Some(self.0.into()),
        }
    }

    /// Returns the text without whitespace, and without the members that are null at any depth.
    pub fn without_nulls(self) -> String {
        if let Some(elements) = self.elements() {
            let elements: Vec<_> = elements.into_iter().map(Self::without_nulls).collect();
            format!("[{}]", elements.join(","))
        } else if let Some(members) = self.members() {
            let kept = members.iter().filter(|(_, value)| value.0 != "null");
            let members: Vec<_> = kept
                .map(|(key, value)| format!("{}:{}", quoted(key), value.without_nulls()))
                .collect();
            format!("{{{}}}", members.join(","))
        } else {
            let string = self.unquoted().filter(|_| self.0.starts_with('"'));
            string.map_or_else(|| self.0.to_owned(), |text| quoted(&text).to_string())
        }
    }

    /// Splits an array into its elements, or an object into its alternating keys and values.
    fn parts(self) -> Vec<Self> {
        let mut parts = Vec::new();
        let mut start = 1;
        let mut depth = 0;
        let mut is_in_string = false;
        let mut bytes = self.0.bytes().enumerate();
        while let Some((index, byte)) = bytes.next() {
            match byte {
                b'"' => is_in_string = !is_in_string,
                b'\\' => _ = bytes.next(),
                _ if is_in_string => {}
                b'[' | b'{' => depth += 1,
                b']' | b'}' | b',' | b':' if depth == 1 => {
                    parts.extend(
                        Some(Self::new(&self.0[start..index])).filter(|part| !part.0.is_empty()),
                    );
                    start = index + 1;
                }
                b']' | b'}' => depth -= 1,
                _ => {}
            }
        }
        parts
    }
}
