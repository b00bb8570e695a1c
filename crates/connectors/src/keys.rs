//! Pure. Kinds of keys that the tables of several connectors have.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigKey, ConfigType, ConfigValue, HIDDEN, Importance, Properties, Settings, checks, invalid,
};

/// A text that may be missing.
pub fn text(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::String, documentation).or_null()
}

/// A text that must be given.
pub fn required(name: &'static str, documentation: &'static str) -> ConfigKey {
    let key = ConfigKey::new(name, ConfigType::String, documentation);
    key.importance(Importance::High).check(checks::non_empty)
}

/// A number from 0 on, which may be missing.
pub fn number(name: &'static str, documentation: &'static str) -> ConfigKey {
    let key = ConfigKey::new(name, ConfigType::Int, documentation).or_null();
    key.check(|name, value| match value {
        ConfigValue::Null => Ok(()),
        _ => checks::at_least_zero(name, value),
    })
}

/// A flag that is false by default.
pub fn flag(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation).or("false")
}

/// A key of the original that is refused unless it is empty or false. Its documentation is the reason.
macro_rules! refused {
    ($name:literal, $reason:literal) => {
        $crate::keys::text($name, concat!("Refused: ", $reason, ".")).check(|name, value| {
            match value.to_property().filter(|text| !["", "false"].contains(&text.as_str())) {
                Some(_) => Err(format!("Invalid configuration {name}: {}", $reason)),
                None => Ok(()),
            }
        })
    };
}
pub(crate) use refused;

/// Error about a value that may hold a secret.
pub fn mistake(name: &str, reason: &str) -> ConnectError {
    ConnectError::config(invalid(name, HIDDEN, reason))
}

/// A text that is not empty.
pub fn given<'a>(settings: &'a Settings, name: &str) -> Option<&'a str> {
    settings.text(name).filter(|text| !text.is_empty())
}

/// A text that another setting has made necessary.
///
/// # Errors
/// It is missing or empty.
pub fn needed<'a>(settings: &'a Settings, name: &str) -> Result<&'a str, ConnectError> {
    given(settings, name).ok_or_else(|| ConnectError::missing(name))
}

/// True if a key has this value, in capitals or not.
pub fn is(settings: &Settings, name: &str, choice: &str) -> bool {
    settings.text(name).is_some_and(|text| text.eq_ignore_ascii_case(choice))
}

/// A number of milliseconds.
pub fn duration(settings: &Settings, name: &str) -> Duration {
    Duration::from_millis(settings.number(name).unwrap_or(0).unsigned_abs())
}

/// True if the worker goes on after a record that has failed.
pub fn tolerates_errors(properties: &Properties) -> bool {
    properties.get("errors.tolerance").is_some_and(|tolerance| tolerance == "all")
}
