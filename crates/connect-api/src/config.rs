//! Setting definitions, and validation with Kafka's error messages.
//!
//! Connectors, transforms, predicates and converters all define their settings this way.
//! [`ConfigDef::validate`] collects every error, while [`ConfigDef::parse`] stops at the first.

use std::borrow::Cow;
use std::collections::BTreeMap;

use fancy_regex::Regex;
use ottla_settings::{Invalid, Kind, Value, is_secret};

use crate::error::ConnectError;

/// Configuration as a user wrote it.
pub type Properties = BTreeMap<String, String>;

/// The placeholder shown instead of a secret.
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
    /// A plugin name.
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

/// How important a setting is to most users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Importance {
    /// Most users need to set or review the setting.
    High,
    /// Some users need to change the setting.
    Medium,
    /// The setting rarely needs to be changed.
    Low,
}

/// The width of a setting's input field in a form.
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

/// The value a setting takes when a configuration omits it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DefaultValue {
    /// The setting is required and has no default.
    Required,
    /// The setting is optional and defaults to null.
    Null,
    /// The default, written as it would be in a properties file.
    Text(Cow<'static, str>),
}

/// The parsed value of a setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigValue {
    /// No value.
    Null,
    /// The value of a [`ConfigType::Boolean`] setting.
    Boolean(bool),
    /// The value of a [`ConfigType::Short`], [`ConfigType::Int`] or [`ConfigType::Long`] setting.
    Number(i64),
    /// The value of a [`ConfigType::String`] or [`ConfigType::Class`] setting.
    Text(String),
    /// The items of a [`ConfigType::List`] setting.
    List(Vec<String>),
}

/// A validator, called with a setting's name and value. `Err` holds Kafka's error message.
pub type Check = fn(&str, &ConfigValue) -> Result<(), String>;

/// The definition of a setting.
#[derive(Clone, Debug)]
pub struct ConfigKey {
    /// The name of the setting.
    pub name: Cow<'static, str>,
    /// The type that the value is parsed as.
    pub kind: ConfigType,
    /// The value to use when a configuration omits the setting.
    pub default: DefaultValue,
    /// How important the setting is to most users.
    pub importance: Importance,
    /// The description shown to users.
    pub documentation: Cow<'static, str>,
    /// The group under which a form shows the setting, if any.
    pub group: Option<Cow<'static, str>>,
    /// The position of the setting within its group; -1 if unspecified.
    pub order: i32,
    /// The width of the setting's input field in a form.
    pub width: Width,
    /// The label of the setting in a form.
    pub display_name: Cow<'static, str>,
    /// The validators that the parsed value must pass.
    pub checks: Vec<Check>,
    /// The values that a form suggests.
    pub recommended: Vec<String>,
}

impl ConfigKey {
    /// Defines a required setting that belongs to no group.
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

    /// Sets the default value.
    pub fn or(self, default: &'static str) -> ConfigKey {
        ConfigKey { default: DefaultValue::Text(default.into()), ..self }
    }

    /// Makes the setting optional, with null as its default.
    pub fn or_null(self) -> ConfigKey {
        ConfigKey { default: DefaultValue::Null, ..self }
    }

    /// Sets the importance.
    pub fn importance(self, importance: Importance) -> ConfigKey {
        ConfigKey { importance, ..self }
    }

    /// Adds a validator.
    pub fn check(mut self, check: Check) -> ConfigKey {
        self.checks.push(check);
        self
    }

    /// Sets how a form shows the setting: its group, position, width and label.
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

    /// Returns whether the value is a secret, which responses and messages hide. Kafka has a
    /// password type for secrets; Ottla recognizes them by name. Read them with
    /// [`Settings::secret`].
    pub fn is_secret(&self) -> bool {
        self.kind == ConfigType::String && is_secret(&self.name)
    }

    /// Parses a value.
    ///
    /// # Errors
    /// Returns Kafka's error message if the value has the wrong type.
    pub fn read(&self, text: &str) -> Result<ConfigValue, String> {
        let text = text.trim();
        match Kind::from(self.kind).read(text) {
            Ok(value) => Ok(value.into()),
            Err(reason) => Err(invalid(&self.name, text, &reason)),
        }
    }

    /// Returns the setting's value in `properties`, along with all validation errors.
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
        // Transform and predicate validators report the setting's name without its prefix.
        let short_name = match &self.group {
            Some(group) => match group.split_once(": ") {
                Some(("Transforms" | "Predicates", alias)) => {
                    let (_, suffix) = self.name.split_once('.').unwrap_or_default();
                    suffix.strip_prefix(alias).and_then(|name| name.strip_prefix('.'))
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

/// A password, key or token. It never appears in a message, log line or response.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a plaintext secret.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// Returns the plaintext. Use it only to authenticate.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(HIDDEN)
    }
}

/// Formats Kafka's error message for an invalid value.
pub fn invalid(name: &str, value: &str, reason: &str) -> String {
    let key = name.to_owned();
    let value = Some(value.to_owned());
    let reason = reason.to_owned();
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
            // Plugins have no settings of this type.
            Value::Double(_) => ConfigValue::Text(value.to_string()),
        }
    }
}

/// Formats the value for use in messages.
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
    /// Formats the value for a properties file. Returns `None` for null.
    pub fn to_property(&self) -> Option<String> {
        match self {
            ConfigValue::Null => None,
            ConfigValue::List(items) => Some(items.join(",")),
            other => Some(other.to_string()),
        }
    }
}

/// All of a plugin's settings.
#[derive(Clone, Debug, Default)]
pub struct ConfigDef {
    /// The setting definitions.
    pub keys: Vec<ConfigKey>,
}

/// The result of validating one setting.
#[derive(Clone, Debug)]
pub struct Validated {
    /// The definition of the setting.
    pub key: ConfigKey,
    /// The parsed value; null if it is missing or cannot be parsed.
    pub value: ConfigValue,
    /// The error messages; empty if the value is valid.
    pub errors: Vec<String>,
}

impl ConfigDef {
    /// Creates a definition with the given settings.
    pub fn new(keys: impl IntoIterator<Item = ConfigKey>) -> ConfigDef {
        ConfigDef { keys: keys.into_iter().collect() }
    }

    /// Returns the value and validation errors of every setting.
    pub fn validate(&self, properties: &Properties) -> Vec<Validated> {
        let validated = self.keys.iter().map(|key| {
            let (value, errors) = key.value_in(properties);
            Validated { key: key.clone(), value, errors }
        });
        validated.collect()
    }

    /// Parses and validates every setting.
    ///
    /// # Errors
    /// Returns the first validation error.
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

/// Validated values by setting name. A setting that was not defined has no value.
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
    /// Returns a string setting, or `None` if it is null.
    pub fn text(&self, name: &str) -> Option<&str> {
        match self.values.get(name) {
            Some(ConfigValue::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Returns a string setting, or an empty string if it is null.
    pub fn string(&self, name: &str) -> String {
        self.text(name).unwrap_or_default().to_owned()
    }

    /// Returns a secret setting, which is empty if the setting is null.
    ///
    /// # Panics
    /// Panics in debug builds if [`ConfigKey::is_secret`] does not recognize the name, because
    /// responses would then expose the value.
    pub fn secret(&self, name: &str) -> Secret {
        debug_assert!(is_secret(name), "{name} is not hidden in responses");
        Secret::new(self.string(name))
    }

    /// Returns a boolean setting, or `false` if it is null.
    pub fn flag(&self, name: &str) -> bool {
        matches!(self.values.get(name), Some(ConfigValue::Boolean(true)))
    }

    /// Returns a numeric setting, or `None` if it is null.
    pub fn number(&self, name: &str) -> Option<i64> {
        match self.values.get(name) {
            Some(ConfigValue::Number(number)) => Some(*number),
            _ => None,
        }
    }

    /// Returns a list setting, or an empty list if it is null.
    pub fn list(&self, name: &str) -> &[String] {
        match self.values.get(name) {
            Some(ConfigValue::List(items)) => items,
            _ => &[],
        }
    }
}

/// Common validators.
pub mod checks {
    use super::{ConfigValue, Regex, invalid};

    type CheckResult = Result<(), String>;

    fn reject(name: &str, value: &ConfigValue, reason: &str) -> CheckResult {
        Err(invalid(name, &value.to_string(), reason))
    }

    /// Accepts a non-empty string or null.
    pub fn non_empty(name: &str, value: &ConfigValue) -> CheckResult {
        match value {
            ConfigValue::Text(text) if text.is_empty() => {
                reject(name, value, "String must be non-empty")
            }
            _ => Ok(()),
        }
    }

    /// Rejects null.
    pub fn non_null(name: &str, value: &ConfigValue) -> CheckResult {
        match value {
            ConfigValue::Null => reject(name, value, "entry must be non null"),
            _ => Ok(()),
        }
    }

    /// Accepts a non-empty list with no empty or duplicate elements.
    pub fn non_empty_list(name: &str, value: &ConfigValue) -> CheckResult {
        match value {
            ConfigValue::Null => Err(format!("Configuration '{name}' values must not be null.")),
            ConfigValue::List(items) if items.is_empty() => Err(format!(
                "Configuration '{name}' must not be empty. Valid values include: any non-empty value"
            )),
            _ => distinct(name, value),
        }
    }

    /// Accepts any non-empty list.
    pub fn filled_list(name: &str, value: &ConfigValue) -> CheckResult {
        match value {
            ConfigValue::List(items) if !items.is_empty() => Ok(()),
            _ => reject(name, value, "Empty list"),
        }
    }

    /// Rejects a list with empty or duplicate elements. The list itself may be empty.
    pub fn distinct(name: &str, value: &ConfigValue) -> CheckResult {
        let ConfigValue::List(items) = value else { return Ok(()) };
        let is_repeated = |(index, item): (usize, &String)| items[..index].contains(item);
        if items.iter().enumerate().any(is_repeated) {
            return Err(format!("Configuration '{name}' values must not be duplicated."));
        }
        if items.iter().any(String::is_empty) {
            Err(format!("Configuration '{name}' values must not be empty."))
        } else {
            Ok(())
        }
    }

    /// Accepts a number that is at least 1.
    pub fn at_least_one(name: &str, value: &ConfigValue) -> CheckResult {
        at_least(name, value, 1)
    }

    /// Accepts a number that is at least 0.
    pub fn at_least_zero(name: &str, value: &ConfigValue) -> CheckResult {
        at_least(name, value, 0)
    }

    fn at_least(name: &str, value: &ConfigValue, min: i64) -> CheckResult {
        match value {
            ConfigValue::Number(number) if *number >= min => Ok(()),
            ConfigValue::Null => reject(name, value, "Value must be non-null"),
            _ => reject(name, value, &format!("Value must be at least {min}")),
        }
    }

    /// Accepts one of `choices`.
    pub fn one_of(name: &str, value: &ConfigValue, choices: &[&str]) -> CheckResult {
        match value {
            ConfigValue::Text(text) if choices.contains(&text.as_str()) => Ok(()),
            _ => reject(name, value, &format!("String must be one of: {}", choices.join(", "))),
        }
    }

    /// Accepts one of `choices`, ignoring case.
    pub fn one_of_any_case(name: &str, value: &ConfigValue, choices: &[&str]) -> CheckResult {
        let is = |text: &str| choices.iter().any(|choice| choice.eq_ignore_ascii_case(text));
        match value {
            ConfigValue::Text(text) if is(text) => Ok(()),
            _ => {
                let choices = choices.join(", ");
                reject(name, value, &format!("String must be one of (case insensitive): {choices}"))
            }
        }
    }

    /// Accepts a valid regular expression.
    pub fn regex(name: &str, value: &ConfigValue) -> CheckResult {
        match value {
            ConfigValue::Text(text) => {
                match Regex::new(&ottla_java::regex::lenient_pattern(text)) {
                    Ok(_) => Ok(()),
                    Err(error) => reject(name, value, &format!("Invalid regex: {error}")),
                }
            }
            _ => reject(name, value, "Invalid regex: null"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_never_appear_in_messages() {
        let rejected =
            |name: &str, value: &ConfigValue| Err(invalid(name, &value.to_string(), "No"));
        let key = ConfigKey::new("a.password", ConfigType::String, "");
        let definition = ConfigDef::new([ConfigKey { checks: vec![rejected], ..key.clone() }]);
        let provided = Properties::from([("a.password".to_owned(), "xyzzy".to_owned())]);
        let errors = &definition.validate(&provided)[0].errors;
        assert_eq!(errors[..], ["Invalid value [hidden] for configuration a.password: No"]);
        let settings = ConfigDef::new([key]).parse(&provided).expect("valid");
        let secret = settings.secret("a.password");
        assert_eq!((secret.reveal(), format!("{secret:?}").as_str()), ("xyzzy", "[hidden]"));
        assert!(!format!("{settings:?}").contains("xyzzy"));
    }
}
