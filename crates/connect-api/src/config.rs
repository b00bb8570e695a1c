//! Definitions of configuration keys, and the answers that Kafka gives about values.
//!
//! Connectors, transforms, predicates and converters define their keys in the same way. [`ConfigDef::validate`] lists
//! all mistakes for a person, [`ConfigDef::parse`] stops at the first one.

use std::borrow::Cow;
use std::collections::BTreeMap;

use fancy_regex::Regex;
use ottla_settings::{Invalid, Kind, Value, is_secret};

use crate::error::ConnectError;

/// Configuration as a user wrote it.
pub type Properties = BTreeMap<String, String>;

/// Text in place of a secret.
pub const HIDDEN: &str = "[hidden]";

/// Type of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigType {
    /// `true` or `false`.
    Boolean,
    /// A string.
    String,
    /// A 16-bit signed integer.
    Short,
    /// A 32-bit signed integer.
    Int,
    /// A 64-bit signed integer.
    Long,
    /// A comma-separated list of strings.
    List,
    /// Name of a plugin.
    Class,
}

impl From<ConfigType> for Kind {
    fn from(kind: ConfigType) -> Kind {
        match kind {
            ConfigType::Boolean => Kind::Boolean,
            ConfigType::String => Kind::String,
            ConfigType::Short => Kind::Short,
            ConfigType::Int => Kind::Int,
            ConfigType::Long => Kind::Long,
            ConfigType::List => Kind::List,
            ConfigType::Class => Kind::Class,
        }
    }
}

/// How much a key matters to most users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Importance {
    /// Most users need to set or review the key.
    High,
    /// Some users need to set the key.
    Medium,
    /// The key rarely needs to be set.
    Low,
}

/// Width of the key's field in a form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Width {
    /// No width is specified.
    None,
    /// A short input field.
    Short,
    /// An input field of medium width.
    Medium,
    /// A long input field.
    Long,
}

/// Value of a key that is not given.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DefaultValue {
    /// There is none: the key has to be given.
    Required,
    /// The key is optional and defaults to null.
    Null,
    /// The default, written as it would be in a properties file.
    Text(Cow<'static, str>),
}

/// A value by its type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigValue {
    /// No value.
    Null,
    /// The value of a [`ConfigType::Boolean`] key.
    Boolean(bool),
    /// The value of a [`ConfigType::Short`], [`ConfigType::Int`] or [`ConfigType::Long`] key.
    Number(i64),
    /// The value of a [`ConfigType::String`] or [`ConfigType::Class`] key.
    Text(String),
    /// The items of a [`ConfigType::List`] key.
    List(Vec<String>),
}

/// Rule for the value of a key: `Err` is Kafka's sentence about it.
pub type Check = fn(&str, &ConfigValue) -> Result<(), String>;

/// Definition of a key.
#[derive(Clone, Debug)]
pub struct ConfigKey {
    /// The name of the key in a configuration.
    pub name: Cow<'static, str>,
    /// The type that the value is parsed as.
    pub kind: ConfigType,
    /// The value to use when a configuration omits the key.
    pub default: DefaultValue,
    /// How important the key is to most users.
    pub importance: Importance,
    /// The description that is shown to users.
    pub documentation: Cow<'static, str>,
    /// The group under which a form shows the key, if any.
    pub group: Option<Cow<'static, str>>,
    /// The position of the key within its group; -1 if unspecified.
    pub order: i32,
    /// The width of the key's input field in a form.
    pub width: Width,
    /// The label of the key in a form.
    pub display_name: Cow<'static, str>,
    /// The validators that the parsed value must pass.
    pub checks: Vec<Check>,
    /// The values that a form suggests.
    pub recommended: Vec<String>,
}

impl ConfigKey {
    /// A required key without a group, as most plugins define theirs.
    pub fn new(name: &'static str, kind: ConfigType, documentation: &'static str) -> ConfigKey {
        ConfigKey {
            name: name.into(),
            kind,
            default: DefaultValue::Required,
            importance: Importance::Medium,
            documentation: documentation.into(),
            group: None,
            order: -1,
            width: Width::None,
            display_name: name.into(),
            checks: Vec::new(),
            recommended: Vec::new(),
        }
    }

    /// The key with a default.
    pub fn or(self, default: &'static str) -> ConfigKey {
        ConfigKey { default: DefaultValue::Text(default.into()), ..self }
    }

    /// The key with null as its default.
    pub fn or_null(self) -> ConfigKey {
        ConfigKey { default: DefaultValue::Null, ..self }
    }

    /// The key with this importance.
    pub fn importance(self, importance: Importance) -> ConfigKey {
        ConfigKey { importance, ..self }
    }

    /// The key with one more rule.
    pub fn check(mut self, check: Check) -> ConfigKey {
        self.checks.push(check);
        self
    }

    /// The key in a form: group, position, width and label.
    pub fn shown(
        self,
        group: &'static str,
        order: i32,
        width: Width,
        display_name: &'static str,
    ) -> ConfigKey {
        ConfigKey {
            group: Some(group.into()),
            order,
            width,
            display_name: display_name.into(),
            ..self
        }
    }

    /// True for a secret, which answers and messages do not show. Kafka has a type for them; here the name decides, and
    /// [`Settings::secret`] reads them.
    pub fn is_secret(&self) -> bool {
        self.kind == ConfigType::String && is_secret(&self.name)
    }

    /// Reads a value.
    ///
    /// # Errors
    /// Kafka's sentence about a value of another type.
    pub fn read(&self, text: &str) -> Result<ConfigValue, String> {
        let text = text.trim();
        match Kind::from(self.kind).read(text) {
            Ok(value) => Ok(value.into()),
            Err(reason) => Err(invalid(&self.name, text, &reason)),
        }
    }

    /// The value that `properties` give, with all mistakes.
    pub fn value_in(&self, properties: &Properties) -> (ConfigValue, Vec<String>) {
        let mut errors = Vec::new();
        let value = match (properties.get(self.name.as_ref()), &self.default) {
            (Some(text), _) => self.read(text).unwrap_or_else(|error| {
                errors.push(error);
                ConfigValue::Null
            }),
            (None, DefaultValue::Required) => {
                errors.push(Invalid::missing(&self.name).to_string());
                ConfigValue::Null
            }
            (None, DefaultValue::Null) => ConfigValue::Null,
            (None, DefaultValue::Text(text)) => self.read(text).unwrap_or(ConfigValue::Null),
        };
        // Rules of a plugin's keys name them as the plugin knows them.
        let short_name = match &self.group {
            Some(group) => match group.split_once(": ") {
                Some(("Transforms" | "Predicates", alias)) => {
                    let (_, behind) = self.name.split_once('.').unwrap_or_default();
                    behind.strip_prefix(alias).and_then(|name| name.strip_prefix('.'))
                }
                _ => None,
            },
            None => None,
        };
        let name = short_name.unwrap_or(&self.name);
        errors.extend(self.checks.iter().filter_map(|check| check(name, &value).err()));
        if let ConfigValue::Text(text) = &value
            && self.is_secret()
            && !text.is_empty()
        {
            errors.iter_mut().for_each(|error| *error = error.replace(text, HIDDEN));
        }
        (value, errors)
    }
}

/// A password, key or token. No message, log line or answer shows it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// A secret as it was given.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// The text, for the login alone.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(HIDDEN)
    }
}

/// Kafka's sentence about an invalid value.
pub fn invalid(name: &str, value: &str, reason: &str) -> String {
    let (key, value, reason) = (name.to_owned(), Some(value.to_owned()), reason.to_owned());
    Invalid { key, value, reason }.to_string()
}

impl From<Value> for ConfigValue {
    fn from(value: Value) -> ConfigValue {
        match value {
            Value::Null => ConfigValue::Null,
            Value::Boolean(flag) => ConfigValue::Boolean(flag),
            Value::Number(number) => ConfigValue::Number(number),
            Value::Text(text) => ConfigValue::Text(text),
            Value::List(items) => ConfigValue::List(items),
            // Plugins have no keys of this type.
            Value::Double(_) => ConfigValue::Text(value.to_string()),
        }
    }
}

/// The value as messages show it.
impl std::fmt::Display for ConfigValue {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            ConfigValue::Null => out.write_str("null"),
            ConfigValue::Boolean(flag) => write!(out, "{flag}"),
            ConfigValue::Number(number) => write!(out, "{number}"),
            ConfigValue::Text(text) => out.write_str(text),
            ConfigValue::List(items) => write!(out, "[{}]", items.join(", ")),
        }
    }
}

impl ConfigValue {
    /// The value as a properties file has it; `None` for null.
    pub fn to_property(&self) -> Option<String> {
        match self {
            ConfigValue::Null => None,
            ConfigValue::List(items) => Some(items.join(",")),
            other => Some(other.to_string()),
        }
    }
}

/// All keys of a plugin.
#[derive(Clone, Debug, Default)]
pub struct ConfigDef {
    /// The definitions of the keys.
    pub keys: Vec<ConfigKey>,
}

/// Mistakes in the value of one key.
#[derive(Clone, Debug)]
pub struct Validated {
    /// The definition of the key.
    pub key: ConfigKey,
    /// The parsed value; null if it is missing or cannot be parsed.
    pub value: ConfigValue,
    /// The error messages; empty if the value is valid.
    pub errors: Vec<String>,
}

impl ConfigDef {
    /// A definition of these keys.
    pub fn new(keys: impl IntoIterator<Item = ConfigKey>) -> ConfigDef {
        ConfigDef { keys: keys.into_iter().collect() }
    }

    /// The value of each key, with its mistakes.
    pub fn validate(&self, properties: &Properties) -> Vec<Validated> {
        let validated = self.keys.iter().map(|key| {
            let (value, errors) = key.value_in(properties);
            Validated { key: key.clone(), value, errors }
        });
        validated.collect()
    }

    /// All values.
    ///
    /// # Errors
    /// The first mistake.
    pub fn parse(&self, properties: &Properties) -> Result<Settings, ConnectError> {
        let mut values = BTreeMap::new();
        for validated in self.validate(properties) {
            if let Some(error) = validated.errors.into_iter().next() {
                return Err(ConnectError::config(error));
            }
            values.insert(validated.key.name, validated.value);
        }
        Ok(Settings { values })
    }
}

/// Valid values by key. A key that was not defined has no value.
#[derive(Clone, Default)]
pub struct Settings {
    values: BTreeMap<Cow<'static, str>, ConfigValue>,
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let shown = |(name, value): (&Cow<'static, str>, &ConfigValue)| {
            let is_hidden = is_secret(name) && *value != ConfigValue::Null;
            (name.clone(), if is_hidden { HIDDEN.to_owned() } else { value.to_string() })
        };
        out.debug_map().entries(self.values.iter().map(shown)).finish()
    }
}

impl Settings {
    /// Text of a key, `None` for null.
    pub fn text(&self, name: &str) -> Option<&str> {
        match self.values.get(name) {
            Some(ConfigValue::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Text of a key that is never null.
    pub fn string(&self, name: &str) -> String {
        self.text(name).unwrap_or_default().to_owned()
    }

    /// A secret; empty for null.
    ///
    /// # Panics
    /// In debug builds, if answers would show the value: [`ConfigKey::is_secret`] does not know the name.
    pub fn secret(&self, name: &str) -> Secret {
        debug_assert!(is_secret(name), "{name} is not hidden in answers");
        Secret::new(self.string(name))
    }

    /// A flag; false if it is null.
    pub fn flag(&self, name: &str) -> bool {
        matches!(self.values.get(name), Some(ConfigValue::Boolean(true)))
    }

    /// A number, `None` for null.
    pub fn number(&self, name: &str) -> Option<i64> {
        match self.values.get(name) {
            Some(ConfigValue::Number(number)) => Some(*number),
            _ => None,
        }
    }

    /// A list; empty for null.
    pub fn list(&self, name: &str) -> &[String] {
        match self.values.get(name) {
            Some(ConfigValue::List(items)) => items,
            _ => &[],
        }
    }
}

/// Rules that many keys have.
pub mod checks {
    use super::{ConfigValue, Regex, invalid};

    type Checked = Result<(), String>;

    fn refuse(name: &str, value: &ConfigValue, reason: &str) -> Checked {
        Err(invalid(name, &value.to_string(), reason))
    }

    /// A text with at least one character, or null.
    pub fn non_empty(name: &str, value: &ConfigValue) -> Checked {
        match value {
            ConfigValue::Text(text) if text.is_empty() => {
                refuse(name, value, "String must be non-empty")
            }
            _ => Ok(()),
        }
    }

    /// Anything but null.
    pub fn non_null(name: &str, value: &ConfigValue) -> Checked {
        match value {
            ConfigValue::Null => refuse(name, value, "entry must be non null"),
            _ => Ok(()),
        }
    }

    /// A list with at least one element, none of them empty and none twice.
    pub fn non_empty_list(name: &str, value: &ConfigValue) -> Checked {
        match value {
            ConfigValue::Null => Err(format!("Configuration '{name}' values must not be null.")),
            ConfigValue::List(items) if items.is_empty() => Err(format!(
                "Configuration '{name}' must not be empty. Valid values include: any non-empty value"
            )),
            _ => distinct(name, value),
        }
    }

    /// A list with at least one element, whatever it is.
    pub fn filled_list(name: &str, value: &ConfigValue) -> Checked {
        match value {
            ConfigValue::List(items) if !items.is_empty() => Ok(()),
            _ => refuse(name, value, "Empty list"),
        }
    }

    /// A list without empty and repeated elements, which may be empty itself.
    pub fn distinct(name: &str, value: &ConfigValue) -> Checked {
        let ConfigValue::List(items) = value else { return Ok(()) };
        let is_repeated = |(index, item): (usize, &String)| items[..index].contains(item);
        if items.iter().enumerate().any(is_repeated) {
            return Err(format!("Configuration '{name}' values must not be duplicated."));
        }
        match items.iter().any(String::is_empty) {
            true => Err(format!("Configuration '{name}' values must not be empty.")),
            false => Ok(()),
        }
    }

    /// A number from 1 on.
    pub fn at_least_one(name: &str, value: &ConfigValue) -> Checked {
        at_least(name, value, 1)
    }

    /// A number from 0 on.
    pub fn at_least_zero(name: &str, value: &ConfigValue) -> Checked {
        at_least(name, value, 0)
    }

    fn at_least(name: &str, value: &ConfigValue, least: i64) -> Checked {
        match value {
            ConfigValue::Number(number) if *number >= least => Ok(()),
            ConfigValue::Null => refuse(name, value, "Value must be non-null"),
            _ => refuse(name, value, &format!("Value must be at least {least}")),
        }
    }

    /// One of these texts.
    pub fn one_of(name: &str, value: &ConfigValue, choices: &[&str]) -> Checked {
        match value {
            ConfigValue::Text(text) if choices.contains(&text.as_str()) => Ok(()),
            _ => refuse(name, value, &format!("String must be one of: {}", choices.join(", "))),
        }
    }

    /// One of these texts, in capitals or not.
    pub fn one_of_any_case(name: &str, value: &ConfigValue, choices: &[&str]) -> Checked {
        let is = |text: &str| choices.iter().any(|choice| choice.eq_ignore_ascii_case(text));
        match value {
            ConfigValue::Text(text) if is(text) => Ok(()),
            _ => {
                let choices = choices.join(", ");
                refuse(name, value, &format!("String must be one of (case insensitive): {choices}"))
            }
        }
    }

    /// A regular expression.
    pub fn regex(name: &str, value: &ConfigValue) -> Checked {
        match value {
            ConfigValue::Text(text) => match Regex::new(text) {
                Ok(_) => Ok(()),
                Err(error) => refuse(name, value, &format!("Invalid regex: {error}")),
            },
            _ => refuse(name, value, "Invalid regex: null"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_in_no_message() {
        let refused =
            |name: &str, value: &ConfigValue| Err(invalid(name, &value.to_string(), "No"));
        let key = ConfigKey::new("a.password", ConfigType::String, "");
        let definition = ConfigDef::new([ConfigKey { checks: vec![refused], ..key.clone() }]);
        let given = Properties::from([("a.password".to_owned(), "xyzzy".to_owned())]);
        let errors = &definition.validate(&given)[0].errors;
        assert_eq!(errors[..], ["Invalid value [hidden] for configuration a.password: No"]);
        let settings = ConfigDef::new([key]).parse(&given).expect("valid");
        let secret = settings.secret("a.password");
        assert_eq!((secret.reveal(), format!("{secret:?}").as_str()), ("xyzzy", "[hidden]"));
        assert!(!format!("{settings:?}").contains("xyzzy"));
    }
}
