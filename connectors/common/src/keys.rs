//! Helpers for defining and reading connector settings. Performs no I/O.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigKey, ConfigType, ConfigValue, HIDDEN, Importance, Properties, Settings, checks, invalid,
};

/// Defines an optional string setting.
pub fn text(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::String, documentation).or_null()
}

/// Defines a required, non-empty string setting.
pub fn required(name: &'static str, documentation: &'static str) -> ConfigKey {
    let key = ConfigKey::new(name, ConfigType::String, documentation);
    key.importance(Importance::High).check(checks::non_empty)
}

/// Defines an optional, non-negative integer setting.
pub fn number(name: &'static str, documentation: &'static str) -> ConfigKey {
    let key = ConfigKey::new(name, ConfigType::Int, documentation).or_null();
    key.check(|name, value| match value {
        ConfigValue::Null => Ok(()),
        _ => checks::at_least_zero(name, value),
    })
}

/// Defines a boolean setting that defaults to false.
pub fn flag(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation).or("false")
}

/// Defines an upstream connector setting that is not supported here. It is rejected unless it is
/// empty or false. The reason also serves as its documentation.
#[macro_export]
macro_rules! unsupported {
    ($name:literal, $reason:literal) => {
        $crate::keys::text($name, concat!("Must not be set: ", $reason, ".")).check(
            |name, value| match value
                .to_property()
                .filter(|text| !["", "false"].contains(&text.as_str()))
            {
                Some(_) => Err(format!("Invalid configuration {name}: {}", $reason)),
                None => Ok(()),
            },
        )
    };
}
pub use unsupported;

/// Warns if a setting that this connector cannot apply is neither empty nor false. Ignoring the
/// setting must not lose or expose data; otherwise, it is [`unsupported!`].
pub fn warn_if_set(settings: &Settings, name: &str, reason: &str) {
    if settings.flag(name) || non_empty_text(settings, name).is_some_and(|text| text != "false") {
        ottla_connect_warnings::warn(name, format_args!("{name} has no effect: {reason}"));
    }
}

/// Builds an invalid-value error that hides the value, which may contain a secret.
pub fn invalid_setting(name: &str, reason: &str) -> ConnectError {
    ConnectError::config(invalid(name, HIDDEN, reason))
}

/// Returns a string setting, or `None` if it is null or empty.
pub fn non_empty_text<'a>(settings: &'a Settings, name: &str) -> Option<&'a str> {
    settings.text(name).filter(|text| !text.is_empty())
}

/// Returns a string setting that is required because of another setting.
///
/// # Errors
/// Fails if the setting is missing or empty.
pub fn required_text<'a>(settings: &'a Settings, name: &str) -> Result<&'a str, ConnectError> {
    non_empty_text(settings, name).ok_or_else(|| ConnectError::missing(name))
}

/// Returns whether a setting equals `choice`, ignoring case.
pub fn is_set_to(settings: &Settings, name: &str, choice: &str) -> bool {
    settings.text(name).is_some_and(|text| text.eq_ignore_ascii_case(choice))
}

/// Reads a setting as a duration in milliseconds.
pub fn duration(settings: &Settings, name: &str) -> Duration {
    Duration::from_millis(settings.number(name).unwrap_or(0).unsigned_abs())
}

/// Returns whether the worker continues after a record fails.
pub fn tolerates_errors(properties: &Properties) -> bool {
    properties.get("errors.tolerance").is_some_and(|tolerance| tolerance.trim() == "all")
}
