//! Detects settings that neither the connector nor the worker reads.
//!
//! The Java connectors have many more settings than Ottla supports. Most unsupported settings are
//! only logged. Settings that filter, mask or encrypt data are rejected, because ignoring them
//! could leak data before anyone noticed.

use crate::config::Properties;
use crate::connector::Connector;
use crate::error::ConnectError;

/// Prefixes of the settings that the worker reads.
const WORKER_PREFIXES: [&str; 16] = [
    "name",
    "connector.class",
    "tasks.max",
    "task.",
    "topics",
    "key.converter",
    "value.converter",
    "header.converter",
    "transforms",
    "predicates",
    "errors.",
    "topic.creation.",
    "config.",
    "producer.override.",
    "consumer.override.",
    "admin.override.",
];

/// Exact names of further settings that the worker reads.
const WORKER_SETTINGS: [&str; 5] = [
    "exactly.once.support",
    "transaction.boundary",
    "transaction.boundary.interval.ms",
    "offsets.storage.topic",
    "connector.plugin.version",
];

/// Substrings identifying settings that exclude data or prevent it from being copied in clear text.
const DATA_PROTECTION_KEYWORDS: [&str; 15] = [
    ".mask.",
    ".truncate.",
    "encrypt",
    "redact",
    "anonymi",
    "include.list",
    "exclude.list",
    "whitelist",
    "blacklist",
    "fields.include",
    "fields.exclude",
    ".pattern",
    ".filter",
    "statement.overrides",
    "key.columns",
];

/// Returns the settings in `config` that neither the connector nor the worker reads.
pub fn unread<'a>(connector: &dyn Connector, config: &'a Properties) -> Vec<&'a str> {
    let definition = connector.config();
    let is_known = |key: &str| {
        definition.keys.iter().any(|known| known.name == key)
            || WORKER_PREFIXES.iter().any(|prefix| key.starts_with(prefix))
            || WORKER_SETTINGS.contains(&key)
            || connector.has_key(key)
    };
    config.keys().map(String::as_str).filter(|key| !is_known(key)).collect()
}

/// Returns the unsupported settings that must be rejected because ignoring them would expose more
/// data, each with an error message. The result is empty if the connector may read settings that it
/// does not list.
pub fn refused<'a>(connector: &dyn Connector, config: &'a Properties) -> Vec<(&'a str, String)> {
    if connector.lists_all_keys() == Some(false) {
        return Vec::new();
    }
    let unread = unread(connector, config).into_iter();
    unread.filter_map(|key| Some((key, rejection_message(key)?))).collect()
}

/// Returns the error message for an unsupported setting, or `None` if ignoring it exposes no data.
fn rejection_message(key: &str) -> Option<String> {
    let is_protecting =
        key == "query" || DATA_PROTECTION_KEYWORDS.iter().any(|word| key.contains(word));
    is_protecting.then(|| {
        format!(
            "Invalid configuration {key}: the connector does not support it, and ignoring it \
             would copy more data than intended or copy data in clear text"
        )
    })
}

/// Returns the settings that the worker does not read and the connector does not declare, for
/// logging.
///
/// # Errors
/// Fails if one of these settings is meant to protect the copied data.
pub fn check(connector: &dyn Connector, config: &Properties) -> Result<Vec<String>, ConnectError> {
    match refused(connector, config).into_iter().next() {
        Some((_, message)) => Err(ConnectError::config(message)),
        None => Ok(unread(connector, config).into_iter().map(str::to_owned).collect()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConfigDef, ConfigKey, ConfigType};

    #[derive(Default)]
    struct Plain {
        lists_all_keys: Option<bool>,
    }

    impl Connector for Plain {
        fn class(&self) -> &'static str {
            "Plain"
        }

        fn task_class(&self) -> &'static str {
            "PlainTask"
        }

        fn version(&self) -> &'static str {
            "1"
        }

        fn config(&self) -> ConfigDef {
            ConfigDef::new([ConfigKey::new("own.include.list", ConfigType::String, "")])
        }

        fn has_key(&self, name: &str) -> bool {
            name.starts_with("own.mask.")
        }

        fn lists_all_keys(&self) -> Option<bool> {
            self.lists_all_keys
        }

        fn task_configs(&self, _: &Properties, _: usize) -> Result<Vec<Properties>, ConnectError> {
            Ok(Vec::new())
        }
    }

    #[test]
    fn unsupported_data_protection_settings_are_rejected() {
        let check = |keys: &[&str]| {
            let config = keys.iter().map(|key| ((*key).to_owned(), String::new())).collect();
            check(&Plain::default(), &config)
        };
        let known = ["own.include.list", "own.mask.with.5.chars", "name", "transforms.a.type"];
        assert_eq!(check(&known), Ok(Vec::new()));
        assert_eq!(
            check(&["signal.data.collection"]),
            Ok(vec!["signal.data.collection".to_owned()])
        );
        for key in
            ["query", "column.mask.with.5.chars", "table.include.list", "field.encryption.key"]
        {
            let error = check(&[key]).expect_err(key);
            assert!(error.message.contains(key), "{error}");
        }
    }

    #[test]
    fn connectors_that_may_read_more_than_they_list_are_left_alone() {
        let config = Properties::from([("query".to_owned(), "SELECT 1".to_owned())]);
        for (lists_all_keys, is_rejected) in
            [(None, true), (Some(true), true), (Some(false), false)]
        {
            let checked = check(&Plain { lists_all_keys }, &config);
            assert_eq!(checked.is_err(), is_rejected, "{lists_all_keys:?}");
            assert!(is_rejected || checked == Ok(vec!["query".to_owned()]));
        }
    }
}
