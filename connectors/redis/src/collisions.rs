//! Detects different composite keys that have the same text. Performs no I/O.
//!
//! Java's format does not escape the commas between the parts of a key, so only keys with a comma in
//! a part need to be remembered.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::Value;
use ottla_connect_api::data::java_text::hash_map_order;

const KEYS_MAX: usize = 100_000;

/// The parts of recent keys that have a comma in a part, by topic and text.
#[derive(Default)]
pub struct AmbiguousKeys(BTreeMap<(String, String), Vec<String>>);

impl AmbiguousKeys {
    /// Notes a record's key.
    ///
    /// # Errors
    /// Fails if a recent key of the topic has the same text but other parts.
    pub fn claim(&mut self, topic: &str, key: &Value) -> Result<(), ConnectError> {
        if !matches!(key, Value::Struct(_) | Value::Map(_) | Value::Array(_)) {
            return Ok(());
        }
        let mut parts = Vec::new();
        add_strings(key, &mut parts);
        let is_ambiguous = parts.iter().any(|part| part.contains(','));
        if !is_ambiguous && self.0.is_empty() {
            return Ok(());
        }
        let name = (topic.to_owned(), key.to_string());
        match self.0.get(&name) {
            Some(known) if *known != parts => {
                return Err(ConnectError::data(
                    "A different key has the same text, because a part contains a comma; hint: \
                     use a single field as the key",
                ));
            }
            None if is_ambiguous => {
                if self.0.len() >= KEYS_MAX {
                    self.0.clear();
                }
                self.0.insert(name, parts.into_iter().map(str::to_owned).collect());
            }
            _ => {}
        }
        Ok(())
    }
}

fn add_strings<'a>(value: &'a Value, parts: &mut Vec<&'a str>) {
    match value {
        Value::String(text) => parts.push(text),
        Value::Struct(row) => row.values.iter().for_each(|value| add_strings(value, parts)),
        Value::Array(items) => items.iter().for_each(|item| add_strings(item, parts)),
        Value::Map(entries) => {
            hash_map_order(entries).into_iter().for_each(|(_, value)| add_strings(value, parts));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_that_really_collide_are_rejected() {
        let mut keys = AmbiguousKeys::default();
        let claims = [["a, b", "c"], ["a, b", "c"], ["a, b", "d"], ["a", "b, c"]].map(|parts| {
            let key = Value::Array(parts.map(|part| Value::String(part.to_owned())).into());
            keys.claim("t", &key).is_ok()
        });
        assert_eq!(claims, [true, true, true, false]);
    }
}
