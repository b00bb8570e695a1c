//! Hides secrets in the warnings and preflight errors of connectors.
//!
//! Connectors do not print passwords, but they cannot know which other values came from a config
//! provider. Users of the REST API may see only the variables that refer to those values.

use std::cmp::Reverse;

use ottla_config_providers::ConfigProviders;
use ottla_connect_api::config::{HIDDEN, Properties};
use ottla_settings::without_logins;

/// Shorter values, such as a task count, would match unrelated parts of a message.
const VALUE_BYTES_MIN: usize = 4;

/// The values of a configuration's variables, the longest first.
pub struct Redactor(Vec<String>);

impl Redactor {
    /// Looks up the variables of an unresolved configuration.
    pub fn new(providers: &ConfigProviders, config: &Properties) -> Self {
        let variables = config
            .values()
            .flat_map(|value| value.split_inclusive('}'))
            .filter_map(|part| Some(&part[part.find("${")?..]))
            .map(|variable| (variable.to_owned(), variable.to_owned()));
        // If a variable cannot be resolved, the connector never receives the configuration.
        let resolved = providers.resolve(&variables.collect()).unwrap_or_default();
        let mut values: Vec<String> = resolved
            .into_iter()
            .filter(|(variable, value)| variable != value)
            .map(|(_, value)| value.trim().to_owned())
            .filter(|value| value.len() >= VALUE_BYTES_MIN)
            .collect();
        values.sort_by_key(|value| Reverse(value.len()));
        Self(values)
    }

    /// Hides the values of variables, and the credentials in URLs.
    pub fn redact(&self, message: &str) -> String {
        let hide = |message: String, value: &String| message.replace(value.as_str(), HIDDEN);
        without_logins(&self.0.iter().fold(message.to_owned(), hide))
    }
}
