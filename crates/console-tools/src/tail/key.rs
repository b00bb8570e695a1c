//! Compares a record's key with the one that the user typed. Performs no I/O.

use ottla_java::json::Json;

/// A key, in each form that common serializers write without a schema.
pub(super) struct Key {
    /// The key as it is printed.
    pub(super) text: String,
    serialized: Vec<Vec<u8>>,
}

impl Key {
    pub(super) fn new(text: &str) -> Self {
        let json_string = serde_json::Value::from(text).to_string();
        let mut serialized = vec![text.as_bytes().to_vec(), json_string.into_bytes()];
        // `007` is a string, and not the number 7.
        if let Some(number) = text.parse::<i64>().ok().filter(|number| number.to_string() == text) {
            serialized.push(number.to_be_bytes().to_vec());
            serialized.extend(i32::try_from(number).map(|number| number.to_be_bytes().to_vec()));
        }
        let text = match Json::parse_exact(text) {
            Ok(object @ Json::Object(_)) => format!("{object:#}"),
            _ => text.to_owned(),
        };
        Self { text, serialized }
    }

    pub(super) fn is_serialized_as(&self, bytes: &[u8]) -> bool {
        self.serialized.iter().any(|form| form == bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_matches_strings_json_and_integers() {
        for bytes in [&b"7"[..], b"\"7\"", &[0, 0, 0, 7], &[0, 0, 0, 0, 0, 0, 0, 7]] {
            assert!(Key::new("7").is_serialized_as(bytes), "{bytes:?}");
            assert!(!Key::new("007").is_serialized_as(bytes), "{bytes:?}");
        }
        assert_eq!(Key::new(r#"{"id": 1}"#).text, r#"{"id":1}"#);
    }
}
