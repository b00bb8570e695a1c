//! A component's parsed configuration.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::key::Key;
use crate::kind::Value;

/// The configured or default value of each setting. Unknown settings are null.
pub struct Values(BTreeMap<&'static str, Value>);

impl Values {
    /// Parses a configuration using a component's setting definitions.
    #[must_use]
    pub fn read(
        provided: &BTreeMap<String, String>,
        keys: impl IntoIterator<Item = &'static Key>,
    ) -> Self {
        Self(keys.into_iter().map(|key| (key.name, key.value_in(provided))).collect())
    }

    /// Returns a string setting, or `None` if it is null.
    #[must_use]
    pub fn text(&self, name: &str) -> Option<&str> {
        match self.0.get(name) {
            Some(Value::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Returns a string setting, or an empty string if it is null.
    #[must_use]
    pub fn string(&self, name: &str) -> String {
        self.text(name).unwrap_or_default().to_owned()
    }

    /// Returns a boolean setting, or false if it is null.
    #[must_use]
    pub fn flag(&self, name: &str) -> bool {
        self.0.get(name) == Some(&Value::Boolean(true))
    }

    /// Returns an integer setting, or `None` if it is null or does not fit in `T`.
    #[must_use]
    pub fn number<T: TryFrom<i64>>(&self, name: &str) -> Option<T> {
        match self.0.get(name) {
            Some(Value::Number(number)) => T::try_from(*number).ok(),
            _ => None,
        }
    }

    /// Returns a millisecond setting as a duration, or zero if it is null or negative.
    #[must_use]
    pub fn millis(&self, name: &str) -> Duration {
        Duration::from_millis(self.number(name).unwrap_or(0))
    }

    /// Returns a list setting, or an empty list if it is null.
    #[must_use]
    pub fn list(&self, name: &str) -> &[String] {
        match self.0.get(name) {
            Some(Value::List(items)) => items,
            _ => &[],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Invalid, Kind, Notice, Rule, review};

    const KEYS: &[Key] = &[
        Key::new("idle.ms", Kind::Int, "Pause.").or("500").rule(Rule::AtLeast(0)),
        Key::new("names", Kind::List, "Names."),
        Key::new("on", Kind::Boolean, "Switch."),
        Key::refused("guards", Kind::List, "", "there is no JVM").idle(&["com.acme.Harmless"]),
    ];

    fn properties(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn values_are_read_by_type_and_default() {
        let values = Values::read(&properties(&[("names", "a, b"), ("on", " TRUE")]), KEYS);
        assert_eq!(values.millis("idle.ms"), Duration::from_millis(500));
        assert_eq!(
            (values.list("names"), values.flag("on")),
            (&["a", "b"].map(str::to_owned)[..], true)
        );
        assert_eq!((values.text("other"), values.number::<u8>("idle.ms")), (None, None));
    }

    #[test]
    fn no_harmless_class_hides_another() {
        for (classes, is_valid) in [
            ("", true),
            ("com.acme.Harmless", true),
            ("com.acme.Login,com.acme.Harmless", false),
            ("com.acme.Harmless,com.acme.Login", false),
            ("org.example.Harmless", false),
        ] {
            let reviewed = review(&properties(&[("guards", classes)]), KEYS.iter());
            assert_eq!(reviewed.is_ok(), is_valid, "{classes}");
        }
    }

    #[test]
    fn review_reports_invalid_and_unknown_settings() {
        let errors = review(&properties(&[("idle.ms", "-1"), ("on", "maybe")]), KEYS.iter());
        let messages: Vec<String> =
            errors.expect_err("the values are invalid").iter().map(Invalid::to_string).collect();
        assert_eq!(
            messages,
            [
                "Invalid value -1 for configuration idle.ms: Value must be at least 0",
                "Invalid value maybe for configuration on: Expected value to be either true or false"
            ]
        );
        let notices = review(&properties(&[("idle.msec", "1")]), KEYS.iter()).expect("valid");
        assert_eq!(
            notices,
            [Notice::Unknown { key: "idle.msec".to_owned(), nearest: Some("idle.ms") }]
        );
        assert_eq!(
            Invalid::missing("group.id").to_string(),
            "Missing required configuration \"group.id\" which has no default value."
        );
    }
}
