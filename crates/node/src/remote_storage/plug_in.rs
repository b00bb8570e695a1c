//! The keys of one of Kafka's plug-ins for tiered storage, which begin with a prefix of the user's choice.

use std::str::FromStr;

use ottla_metadata::config::ServerConfig;

/// Values of a plug-in by their names behind the prefix.
#[derive(Clone, Copy)]
pub(super) struct PlugInKeys<'a> {
    config: &'a ServerConfig,
    prefix: &'a str,
}

impl<'a> PlugInKeys<'a> {
    /// The keys that begin with the value of `prefix_key`.
    pub fn new(config: &'a ServerConfig, prefix_key: &str) -> Self {
        Self { config, prefix: config.text(prefix_key).expect("the key has a default") }
    }

    /// The key as the configuration has it.
    pub fn full_name(self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    /// A value that is not empty.
    pub fn text(self, name: &str) -> Option<&'a str> {
        let value = self.config.values().get(&self.full_name(name))?.trim();
        (!value.is_empty()).then_some(value)
    }

    /// A truth value or a number.
    ///
    /// # Errors
    /// A sentence about a value of another type.
    pub fn parsed<T: FromStr>(self, name: &str) -> Result<Option<T>, String> {
        let parse = |text: &str| {
            let invalid =
                |_| format!("Invalid value {text} for configuration {}", self.full_name(name));
            text.to_ascii_lowercase().parse().map_err(invalid)
        };
        self.text(name).map(parse).transpose()
    }

    /// The full names of the keys that are set, but for those in `read`.
    pub fn others(self, read: &[&str]) -> Vec<&'a str> {
        let names = self.config.values().keys().map(String::as_str);
        let is_other =
            |name: &&str| name.strip_prefix(self.prefix).is_some_and(|name| !read.contains(&name));
        names.filter(is_other).collect()
    }
}
