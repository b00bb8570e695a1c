//! The definition of a setting, and the parsing and formatting of its values.

use std::collections::BTreeMap;

use crate::invalid::Invalid;
use crate::kind::{Kind, Value, list_items};
use crate::rule::Rule;
use crate::secrets::is_secret;

/// Whether a setting has an effect in Ottla.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    Full,
    /// The setting has no effect but is accepted for compatibility with existing files. The string
    /// explains why.
    None(&'static str),
    /// The setting is unsupported, and values that enable it are rejected because it is meant to
    /// protect, mask or restrict something. The string explains why and gives an alternative if
    /// there is one.
    Refused(&'static str),
}

/// The definition of a setting.
#[derive(Clone, Copy, Debug)]
pub struct Key {
    pub name: &'static str,
    pub kind: Kind,
    /// The default value, or `None` if there is none (`null` in Kafka).
    pub default: Option<&'static str>,
    pub rule: Rule,
    pub effect: Effect,
    /// For an unsupported setting, the values other than the default that need no warning or error.
    /// Java class names can omit their package.
    pub idle: &'static [&'static str],
    /// A one-sentence description for users.
    pub doc: &'static str,
}

impl Key {
    /// Defines a fully supported setting that accepts any value of its type and has no default.
    #[must_use]
    pub const fn new(name: &'static str, kind: Kind, doc: &'static str) -> Key {
        Key { name, kind, default: None, rule: Rule::Any, effect: Effect::Full, idle: &[], doc }
    }

    /// Defines a setting that has no effect, for the given reason, but is accepted for
    /// compatibility.
    #[must_use]
    pub const fn unused(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        reason: &'static str,
    ) -> Key {
        Key::new(name, kind, "").or(default).effect(Effect::None(reason))
    }

    /// Defines an unsupported protective setting, which is rejected unless it has its default
    /// value.
    #[must_use]
    pub const fn refused(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        reason: &'static str,
    ) -> Key {
        Key::new(name, kind, "").or(default).effect(Effect::Refused(reason))
    }

    /// Sets the default value.
    #[must_use]
    pub const fn or(self, default: &'static str) -> Key {
        Key { default: Some(default), ..self }
    }

    /// Sets the validation rule.
    #[must_use]
    pub const fn rule(self, rule: Rule) -> Key {
        Key { rule, ..self }
    }

    /// Sets the effect.
    #[must_use]
    pub const fn effect(self, effect: Effect) -> Key {
        Key { effect, ..self }
    }

    /// Sets the values that need no warning or error even though the setting is unsupported.
    #[must_use]
    pub const fn idle(self, idle: &'static [&'static str]) -> Key {
        Key { idle, ..self }
    }

    /// Returns true for passwords and other secrets, whose values are never shown.
    #[must_use]
    pub fn is_secret(&self) -> bool {
        self.kind == Kind::Password || is_secret(self.name)
    }

    /// Parses and validates a value.
    ///
    /// # Errors
    /// Returns [`Invalid`] with Kafka's error message.
    pub fn read(&self, text: &str) -> Result<Value, Invalid> {
        let read = self.kind.read(text);
        let checked = read.and_then(|value| {
            self.rule.check(self.name, self.kind, &value)?;
            Ok(value)
        });
        checked.map_err(|reason| Invalid {
            key: self.name.to_owned(),
            value: Some(self.offending_value(text)),
            reason,
        })
    }

    /// Returns this setting's value in a configuration. A missing or invalid value falls back to
    /// the default, or to null if there is no default.
    #[must_use]
    pub fn value_in(&self, provided: &BTreeMap<String, String>) -> Value {
        let provided = provided.get(self.name).map(String::as_str);
        let mut read = [provided, self.default].into_iter().flatten().map(|text| self.read(text));
        read.find_map(Result::ok).unwrap_or(Value::Null)
    }

    /// Validates a value's type and range.
    ///
    /// # Errors
    /// Returns [`Invalid`] with Kafka's error message.
    pub fn validate(&self, text: &str) -> Result<(), Invalid> {
        self.read(text).map(|_| ())
    }

    /// Formats a value for an error message. Numbers use Java's format. A list is shown as its
    /// invalid item or in Java's list format. Anything else is shown as given.
    fn offending_value(&self, provided: &str) -> String {
        if self.is_secret() {
            return "[hidden]".to_owned();
        }
        match self.kind.read(provided) {
            Ok(value @ (Value::Number(_) | Value::Double(_))) => value.to_string(),
            Ok(Value::List(items)) => match self.rule {
                Rule::ListOf { items: choices, .. } => {
                    let wrong = items.iter().find(|item| !choices.contains(&item.as_str()));
                    wrong.map_or_else(|| provided.trim().to_owned(), Clone::clone)
                }
                Rule::ThrottledReplicas => Value::List(items).to_string(),
                _ => provided.trim().to_owned(),
            },
            Ok(Value::Text(text)) => text,
            _ => provided.to_owned(),
        }
    }

    /// Returns a valid value in the canonical form that Kafka reports. Passwords are unchanged and
    /// all other values are trimmed. Numbers lose any plus sign and leading zeros, booleans are
    /// lowercased, and lists lose spaces and duplicates.
    #[must_use]
    pub fn canonical(&self, text: &str) -> String {
        match self.kind.read(text) {
            Ok(Value::List(_)) => self.list_text(text),
            Ok(value) => value.to_string(),
            Err(_) => text.trim().to_owned(),
        }
    }

    fn list_text(&self, text: &str) -> String {
        let mut items: Vec<&str> = Vec::new();
        for item in list_items(text) {
            // Only the throttled replicas validator keeps duplicates.
            if matches!(self.rule, Rule::ThrottledReplicas) || !items.contains(&item) {
                items.push(item);
            }
        }
        items.join(",")
    }

    /// Returns true if the value requests behavior that an unsupported setting would not provide.
    #[must_use]
    pub fn asks(&self, value: &str) -> bool {
        let value = value.trim();
        let is_idle = |name: &str| self.idle.iter().any(|idle| idle.eq_ignore_ascii_case(name));
        let is_idle_class =
            |class: &str| is_idle(class) || is_idle(class.rsplit('.').next().unwrap_or_default());
        let all_idle = match self.kind {
            Kind::Class => is_idle_class(value),
            Kind::List => value.split(',').map(str::trim).all(is_idle_class),
            _ => is_idle(value),
        };
        let is_default =
            self.default.map(|default| self.canonical(default)) == Some(self.canonical(value));
        // Numeric values of rejected settings are limits, and zero or a negative value means no
        // limit.
        let is_no_limit = matches!(self.effect, Effect::Refused(_))
            && match self.kind.read(value) {
                Ok(Value::Number(limit)) => limit <= 0,
                Ok(Value::Double(limit)) => limit <= 0.0,
                _ => false,
            };
        !(is_default || all_idle || is_no_limit)
    }
}
