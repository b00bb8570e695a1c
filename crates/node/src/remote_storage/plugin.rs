//! Reads the settings of a Kafka tiered storage plugin, which share a user-defined prefix.

use std::str::FromStr;

use ottla_metadata::config::{BrokerSetting, ServerConfig};

use super::settings_error::SettingsError;

/// A plugin's settings, looked up by name without the prefix.
#[derive(Clone, Copy)]
pub(super) struct PluginSettings<'a> {
    config: &'a ServerConfig,
    prefix: &'a str,
}

impl<'a> PluginSettings<'a> {
    /// Selects the settings that start with the value of `prefix_key`.
    pub fn new(config: &'a ServerConfig, prefix_key: BrokerSetting<String>) -> Self {
        Self { config, prefix: config.text(prefix_key).expect("the key has a default") }
    }

    /// Returns a setting's name including the prefix.
    pub fn full_name(self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// Returns a setting's value, unless it is empty.
    pub fn text(self, name: &str) -> Option<&'a str> {
        let value = self.config.values().get(&self.full_name(name))?.trim();
        (!value.is_empty()).then_some(value)
    }

    /// Parses a boolean or numeric setting.
    ///
    /// # Errors
    /// Returns a message if the value has the wrong type.
    pub fn parsed<T: FromStr>(self, name: &str) -> Result<Option<T>, SettingsError> {
        let parse = |text: &str| {
            let invalid = |_| SettingsError::InvalidValue {
                name: self.full_name(name),
                text: text.to_owned(),
            };
            text.to_ascii_lowercase().parse().map_err(invalid)
        };
        self.text(name).map(parse).transpose()
    }

    /// Returns the full names of all configured plugin settings that are not listed in `read`.
    pub fn others(self, read: &[&str]) -> Vec<&'a str> {
        let names = self.config.values().keys().map(String::as_str);
        let is_other =
            |name: &&str| name.strip_prefix(self.prefix).is_some_and(|name| !read.contains(&name));
        names.filter(is_other).collect()
    }
}
