//! Fields of values that stay hidden. Pure.
//!
//! In doubt more is hidden: names count in any case and without underscores, and so does a text that stands where a
//! mask expects fields, for it may have them inside.

use ottla_java::json::Json;

use super::record::{Content, HIDDEN, Part};

/// The masks of all topics.
#[derive(Clone, Debug, Default)]
pub struct Masks {
    /// Topic, which may end in `*`, and field.
    masks: Vec<(String, String)>,
}

/// The masks of one topic.
#[derive(Clone, Debug, Default)]
pub struct MaskedFields {
    paths: Vec<String>,
}

impl Masks {
    /// Reads `TOPIC:FIELD`, separated by commas.
    ///
    /// # Errors
    /// An entry has another form, and so would hide nothing.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mask = |entry: &str| {
            let (topic, field) =
                entry.split_once(':').map(|(topic, field)| (topic.trim(), field.trim()))?;
            let mut name = topic.strip_suffix('*').unwrap_or(topic).chars();
            let is_topic = !topic.is_empty()
                && name.all(|sign| sign.is_ascii_alphanumeric() || "._-".contains(sign));
            let is_field =
                field.split('.').all(|step| !step.is_empty() && !step.contains(['*', '[', ':']));
            (is_topic && is_field).then(|| (topic.to_owned(), loose(field)))
        };
        let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        let masks = entries.map(|entry| {
            mask(entry)
                .ok_or_else(|| format!("{entry} is not TOPIC:FIELD, such as orders*:card.number"))
        });
        Ok(Self { masks: masks.collect::<Result<_, _>>()? })
    }

    /// The masks that hold for a topic.
    #[must_use]
    pub fn of(&self, topic: &str) -> MaskedFields {
        let holds = |name: &str| {
            name.strip_suffix('*').map_or(name == topic, |start| topic.starts_with(start))
        };
        let own = self.masks.iter().filter(|(name, _)| holds(name));
        MaskedFields { paths: own.map(|(_, path)| path.clone()).collect() }
    }
}

impl MaskedFields {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// Hides the fields of a value, or all of one that has none.
    pub(super) fn apply(&self, value: &mut Part) {
        match &mut value.content {
            _ if self.paths.is_empty() => {}
            Content::Null => {}
            Content::Json(json @ (Json::Object(_) | Json::Array(_))) => {
                self.paths.iter().for_each(|path| hide(json, path));
            }
            content => {
                *content = Content::Hidden;
                // Reasons quote bytes of the value.
                if let Some(problem) = &mut value.problem {
                    "it does not fit its schema, or the registry does not tell that"
                        .clone_into(problem);
                }
            }
        }
    }
}

fn hide(json: &mut Json, path: &str) {
    match json {
        Json::Array(items) => items.iter_mut().for_each(|item| hide(item, path)),
        Json::Object(members) => {
            for (name, value) in members {
                // Flattened values have dots in their names.
                let name = loose(name);
                if name == path || below(&name, path).is_some() {
                    *value = HIDDEN.into();
                } else if let Some(rest) = below(path, &name) {
                    hide(value, rest);
                }
            }
        }
        Json::Null => {}
        _ => *json = HIDDEN.into(),
    }
}

/// The rest of a path that begins with another.
fn below<'p>(path: &'p str, start: &str) -> Option<&'p str> {
    path.strip_prefix(start)?.strip_prefix('.')
}

fn loose(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::Record;

    fn masked(topic: &str, value: &str) -> String {
        let masks = Masks::parse("orders*:card.number, orders:holder_name").expect("masks");
        let mut value = Record::sample("", value.as_bytes()).value;
        masks.of(topic).apply(&mut value);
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
    fn masks_that_would_hide_nothing_are_refused() {
        for wrong in
            ["orders", "orders:", ":a", "*orders:a", "orders:a..b", "orders:a.*", "a:b c:d"]
        {
            assert!(Masks::parse(wrong).is_err(), "{wrong}");
        }
    }
}
