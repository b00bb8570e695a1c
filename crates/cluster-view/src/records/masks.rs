//! Masks sensitive fields in values, keys and headers. Performs no I/O.
//!
//! Masking errs on the side of hiding too much. Names match regardless of case and underscores. A
//! string found where a mask expects an object is hidden entirely, because it may contain the
//! fields. A path matches at any depth, because Kafka Connect and Debezium wrap a row in envelopes
//! such as `payload` and `after`.
//!
//! Unstructured keys and headers stay visible, because most of them are plain identifiers.

use ottla_java::json::Json;

use super::decode;
use super::record::{Content, HIDDEN, Payload};

/// Replaces an error message about a masked topic.
pub const HIDDEN_REASON: &str = "the reason is hidden because it may quote masked fields";

/// The ends of the names of SQL's topics that quote skipped records: the processing log, which has
/// them in [`QUOTING_FIELD`], and the topics for progress and for failed rows, whose unstructured
/// values any mask hides.
const QUOTING_TOPICS: [&str; 3] =
    ["ksql_processing_log", "-ottla-progress-changelog", "-failed-rows-changelog"];
const QUOTING_FIELD: &str = "message";

/// The masks for all topics.
#[derive(Clone, Debug, Default)]
pub struct Masks {
    /// Pairs of topic name (optionally ending in `*`) and field path.
    masks: Vec<(String, String)>,
}

/// The masks for one topic.
#[derive(Clone, Debug, Default)]
pub struct MaskedFields {
    paths: Vec<String>,
}

impl Masks {
    /// Parses a comma-separated list of `TOPIC:FIELD` entries.
    ///
    /// # Errors
    /// Fails if an entry is malformed, because it would silently hide nothing.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mask = |entry: &str| {
            let (topic, field) =
                entry.split_once(':').map(|(topic, field)| (topic.trim(), field.trim()))?;
            let mut name = topic.strip_suffix('*').unwrap_or(topic).chars();
            let is_topic = !topic.is_empty()
                && name.all(|character| {
                    character.is_ascii_alphanumeric() || "._-".contains(character)
                });
            let is_field =
                field.split('.').all(|step| !step.is_empty() && !step.contains(['*', '[', ':']));
            (is_topic && is_field).then(|| (topic.to_owned(), normalize_name(field)))
        };
        let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        let masks = entries.map(|entry| {
            mask(entry)
                .ok_or_else(|| format!("{entry} is not TOPIC:FIELD, such as orders*:card.number"))
        });
        Ok(Self { masks: masks.collect::<Result<_, _>>()? })
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.masks.is_empty()
    }

    /// Returns whether a topic with this name, in any case, has masks.
    #[must_use]
    pub fn covers_any_case(&self, topic: &str) -> bool {
        let masks = self.masks.iter().map(|(name, path)| (name.to_lowercase(), path.clone()));
        !Self { masks: masks.collect() }.for_topic(&topic.to_lowercase()).is_empty()
    }

    /// Returns whether any of the topics has masks.
    #[must_use]
    pub fn covers_any(&self, topics: &[String]) -> bool {
        topics.iter().any(|topic| !self.for_topic(topic).is_empty())
    }

    /// Returns the masks that apply to a topic. Any mask also applies to SQL's topics that quote records.
    #[must_use]
    pub fn for_topic(&self, topic: &str) -> MaskedFields {
        let matches = |name: &str| {
            name.strip_suffix('*').map_or(name == topic, |start| topic.starts_with(start))
        };
        let own = self.masks.iter().filter(|(name, _)| matches(name));
        let paths = own.flat_map(|(_, path)| [Some(path.clone()), other_row_image(path)]);
        let is_quoting = QUOTING_TOPICS.iter().any(|end| topic.ends_with(end));
        let quotes = (!self.is_empty() && is_quoting).then(|| QUOTING_FIELD.to_owned());
        MaskedFields { paths: paths.flatten().chain(quotes).collect() }
    }
}

impl MaskedFields {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Hides the masked fields of a value, or the whole value if it is unstructured.
    pub(super) fn apply(&self, value: &mut Payload) {
        match &mut value.content {
            _ if self.paths.is_empty() => {}
            Content::Null => {}
            Content::Json(json @ (Json::Object(_) | Json::Array(_))) => {
                for path in &self.paths {
                    hide(json, path);
                    hide_nested(json, path);
                }
            }
            content => {
                *content = Content::Hidden;
                // Decoding errors can quote bytes of the value.
                if let Some(problem) = &mut value.error {
                    "it does not fit its schema, or the registry did not return the schema"
                        .clone_into(problem);
                }
            }
        }
    }

    /// Hides the masked fields in a key, or the whole key if its schema cannot decode it.
    pub(super) fn apply_to_key(&self, key: &mut Payload) {
        if key.error.is_some() {
            self.apply(key);
        } else if let Content::Json(json) = &mut key.content {
            self.column_paths().for_each(|path| hide_nested(json, path));
        } else {
            self.hide_unparsed(&mut key.content);
        }
    }

    /// Hides the masked fields in a JSON header. The header remains text.
    pub(super) fn apply_to_header(&self, content: &mut Content) {
        if self.is_empty() {
            return;
        }
        let Ok(original) = decode::json(content.text().as_bytes()) else {
            self.hide_unparsed(content);
            return;
        };
        let mut json = original.clone();
        self.column_paths().for_each(|path| hide_nested(&mut json, path));
        if json != original {
            *content = Content::Text(format!("{json:#}"));
        }
    }

    /// Hides content that is not JSON but appears to have a masked field, such as Connect's `Struct{email=a}`.
    fn hide_unparsed(&self, content: &mut Content) {
        if self.is_empty() {
            return;
        }
        let text = match &*content {
            Content::Text(text) => normalize_name(text),
            Content::Bytes(bytes) => normalize_name(&String::from_utf8_lossy(bytes)),
            _ => return,
        };
        let mut fields = self.paths.iter().filter_map(|path| path.rsplit('.').next());
        if text.contains('{') && fields.any(|field| text.contains(field)) {
            *content = Content::Hidden;
        }
    }

    /// Returns the paths without the change event envelope. For example, `after.email` appears in
    /// the event's key as `email`.
    fn column_paths(&self) -> impl Iterator<Item = &str> {
        self.paths.iter().map(|path| {
            let path = strip_path_prefix(path, "payload").unwrap_or(path);
            strip_path_prefix(path, "after")
                .or_else(|| strip_path_prefix(path, "before"))
                .unwrap_or(path)
        })
    }
}

fn hide(json: &mut Json, path: &str) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(|item| hide(item, path)),
        Json::Object(members) => {
            for (name, value) in members {
                hide_member(&normalize_name(name), value, path);
            }
        }
        Json::Null => {}
        _ => *json = HIDDEN.into(),
    }
}

/// Hides a path wherever it starts within a value.
fn hide_nested(json: &mut Json, path: &str) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(|item| hide_nested(item, path)),
        Json::Object(members) => {
            for (name, value) in members {
                // The path may also start within a flattened name, such as `after.email`.
                let name = normalize_name(name);
                let starts = name.match_indices('.').map(|(dot, _)| dot + 1);
                for start in std::iter::once(0).chain(starts) {
                    hide_member(&name[start..], value, path);
                }
                hide_nested(value, path);
            }
        }
        // Debezium's MongoDB connector and JSON columns encode documents as strings.
        Json::String(text) if text.trim_start().starts_with(['{', '[']) => {
            let field = path.rsplit('.').next().unwrap_or(path);
            if normalize_name(text).contains(field) {
                *json = HIDDEN.into();
            }
        }
        _ => {}
    }
}

/// Hides the member, or the part of it, that `path` refers to. Flattened values have dots in their
/// names.
fn hide_member(name: &str, value: &mut Json, path: &str) {
    if name == path || strip_path_prefix(name, path).is_some() {
        *value = HIDDEN.into();
    } else if let Some(rest) = strip_path_prefix(path, name) {
        hide(value, rest);
    }
}

/// Returns the same field in a change event's other row image: `before.email` for `after.email`,
/// and vice versa.
fn other_row_image(path: &str) -> Option<String> {
    let path = strip_path_prefix(path, "payload").unwrap_or(path);
    let before = strip_path_prefix(path, "after").map(|field| format!("before.{field}"));
    before.or_else(|| strip_path_prefix(path, "before").map(|field| format!("after.{field}")))
}

/// Strips the leading segments `start` from `path`.
fn strip_path_prefix<'p>(path: &'p str, start: &str) -> Option<&'p str> {
    path.strip_prefix(start)?.strip_prefix('.')
}

fn normalize_name(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Record;

    fn masked(topic: &str, value: &str) -> String {
        let masks = Masks::parse("orders*:card.number, orders:holder_name, rows:after.email")
            .expect("masks");
        let mut value = Record::sample("", value.as_bytes()).value;
        masks.for_topic(topic).apply(&mut value);
        value.content.text().replace(HIDDEN, "?")
    }

    #[test]
    fn fields_are_hidden_in_every_shape() {
        for (value, expected) in [
            (
                r#"{"card":{"Number":1,"kind":2},"holderName":[3]}"#,
                r#"{"card":{"Number":"?","kind":2},"holderName":"?"}"#,
            ),
            (
                r#"[{"card":[{"number":1}]},{"card.number":2}]"#,
                r#"[{"card":[{"number":"?"}]},{"card.number":"?"}]"#,
            ),
            (r#"{"card":"{\"number\":1}"}"#, r#"{"card":"?"}"#),
            (r#"{"card":{"number":1}"#, "?"),
        ] {
            assert_eq!(masked("orders", value), expected);
        }
        assert_eq!(masked("orders-old", r#"{"holder_name":1}"#), r#"{"holder_name":1}"#);
        assert_eq!(masked("other", "text"), "text");
    }

    #[test]
    fn fields_are_hidden_inside_envelopes() {
        for (topic, value) in [
            (
                "orders",
                r#"{"schema":{"field":"holder_name"},"payload":{"holder_name":"x","id":1}}"#,
            ),
            ("orders", r#"{"payload":{"before":{"card":{"number":"x"}},"tags":["a"]}}"#),
            ("orders", r#"{"after.card.number":"x","after.card":{"number":"x"},"id":1}"#),
            ("rows", r#"{"payload":{"before":{"email":"x"},"after":{"email":"x"}},"email":1}"#),
        ] {
            assert_eq!(masked(topic, value), value.replace("\"x\"", "\"?\""));
        }
        let document = r#"{"after":"{\"holderName\":1}","source":"{}"}"#;
        assert_eq!(masked("orders", document), r#"{"after":"?","source":"{}"}"#);
    }

    #[test]
    fn ineffective_masks_are_rejected() {
        for invalid in
            ["orders", "orders:", ":a", "*orders:a", "orders:a..b", "orders:a.*", "a:b c:d"]
        {
            assert!(Masks::parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn fields_are_hidden_in_keys_and_headers() {
        let masked = Masks::parse("rows:after.email").expect("a mask").for_topic("rows");
        for (text, expected) in [
            (r#"{"email":"x","id":1}"#, r#"{"email":"?","id":1}"#),
            (r#"{"payload":{"Email":"x"}}"#, r#"{"payload":{"Email":"?"}}"#),
            (r#"{"email":"x""#, "?"),
            ("Struct{email=x}", "?"),
            ("[1,2]", "[1,2]"),
            ("email-7", "email-7"),
        ] {
            let mut key = Record::sample(text, b"").key;
            masked.apply_to_key(&mut key);
            assert_eq!(key.content.text().replace(HIDDEN, "?"), expected);
            let mut header = Content::Text(text.to_owned());
            masked.apply_to_header(&mut header);
            assert_eq!(header.text().replace(HIDDEN, "?"), expected);
        }
    }

    #[test]
    fn key_that_its_schema_cannot_decode_is_hidden_whole() {
        let mut key = Record::sample("x", b"").key;
        key.error = Some("the registry does not answer".to_owned());
        Masks::parse("rows:email").expect("a mask").for_topic("rows").apply_to_key(&mut key);
        assert_eq!(key.content, Content::Hidden);
    }
}
