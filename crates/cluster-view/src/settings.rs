//! The settings of a topic, group or broker, with their descriptions and choices.
//!
//! DescribeConfigs does not report the valid values of a setting, so they come from Ottla's table
//! of settings, which includes Kafka's settings.

use ottla_client::admin::{
    ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource, ConfigValueKind,
    DescribeConfigsOptions,
};
use ottla_client::{Admin, Error};
use ottla_metadata::config::{broker, group, topic};
use ottla_settings::{Key, Kind, Rule};

/// The topic settings that users change most often.
const COMMON_TOPIC_SETTINGS: &[&str] = &[
    "retention.ms",
    "retention.bytes",
    "cleanup.policy",
    "min.insync.replicas",
    "max.message.bytes",
    "compression.type",
    "remote.storage.enable",
    "local.retention.ms",
    "ottla.diskless.enable",
];

/// The share group settings that users change most often.
const COMMON_GROUP_SETTINGS: &[&str] = &[
    "share.record.lock.duration.ms",
    "share.delivery.count.limit",
    "share.release.backoff.ms",
    "share.release.backoff.max.ms",
    "errors.deadletterqueue.topic.name",
    "errors.deadletterqueue.copy.record.enable",
    "share.ordering",
    "share.auto.offset.reset",
];

/// A setting with the information that a form needs.
#[derive(Clone, Debug)]
pub struct Setting {
    pub entry: ConfigEntry,
    /// Plain text, which is empty if the setting is not documented.
    pub description: String,
    /// All valid values, or none if the value is free-form.
    pub choices: Vec<String>,
    pub is_common: bool,
}

/// Fetches a resource's settings.
///
/// # Errors
/// Fails if no broker responds, the resource does not exist, or the user is not authorized.
pub async fn entries(admin: &Admin, resource: &ConfigResource) -> Result<Vec<ConfigEntry>, Error> {
    let options =
        DescribeConfigsOptions { include_synonyms: true, include_documentation: true, keys: None };
    let described = admin.describe_configs(std::slice::from_ref(resource), &options).await?;
    Ok(described.into_iter().next().map(|(_, entries)| entries).transpose()?.unwrap_or_default())
}

/// Returns a resource's settings: overrides first, then common settings, then the rest by name.
///
/// # Errors
/// Same as [`entries`].
pub async fn describe(admin: &Admin, resource: &ConfigResource) -> Result<Vec<Setting>, Error> {
    Ok(annotate(resource.kind, entries(admin, resource).await?))
}

/// Returns whether a value was set on the resource itself.
#[must_use]
pub fn is_override(source: ConfigSource) -> bool {
    matches!(source, ConfigSource::DynamicTopic | ConfigSource::DynamicBroker | ConfigSource::Group)
}

/// Returns the value of a setting, or `None` if it is unset or not listed.
#[must_use]
pub fn value<'a>(entries: &'a [ConfigEntry], name: &str) -> Option<&'a str> {
    entries.iter().find(|entry| entry.name == name)?.value.as_deref()
}

/// Returns whether a Boolean setting is listed and true.
#[must_use]
pub fn is_true(entries: &[ConfigEntry], name: &str) -> bool {
    value(entries, name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn annotate(kind: ConfigResourceKind, mut entries: Vec<ConfigEntry>) -> Vec<Setting> {
    add_unlisted(kind, &mut entries);
    let common = match kind {
        ConfigResourceKind::Topic => COMMON_TOPIC_SETTINGS,
        ConfigResourceKind::Group => COMMON_GROUP_SETTINGS,
        _ => &[],
    };
    entries.sort_by_cached_key(|entry| {
        let rank = common.iter().position(|name| *name == entry.name).unwrap_or(common.len());
        (
            !is_override(entry.source),
            rank,
            entry.source == ConfigSource::Default,
            entry.name.clone(),
        )
    });
    let setting = |entry: ConfigEntry| {
        let key = definition(kind, &entry.name);
        // Apache Kafka's own documentation is HTML, often several paragraphs long.
        let description = match key.map(|key| key.doc).filter(|doc| !doc.is_empty()) {
            Some(doc) => doc.to_owned(),
            None => first_sentence(entry.documentation.as_deref().unwrap_or_default()),
        };
        let is_common = common.contains(&entry.name.as_str());
        Setting { choices: choices(&entry, key), description, is_common, entry }
    };
    entries.into_iter().map(setting).collect()
}

/// Adds Ottla's own settings, which an Ottla broker lists only once they are set.
fn add_unlisted(kind: ConfigResourceKind, entries: &mut Vec<ConfigEntry>) {
    // The documentation identifies an Ottla broker without another request or permission.
    let is_ottla = entries.iter().any(|entry| {
        definition(kind, &entry.name)
            .is_some_and(|key| entry.documentation.as_deref() == Some(key.doc))
    });
    let own: Vec<&Key> = match kind {
        ConfigResourceKind::Topic if is_ottla => {
            let keys = topic::TOPIC_KEYS.iter().map(|known| &known.key);
            keys.filter(|key| key.name.starts_with("ottla.")).collect()
        }
        ConfigResourceKind::Group if is_ottla => {
            group::OTTLA_GROUP_KEYS.iter().map(|known| &known.key).collect()
        }
        _ => Vec::new(),
    };
    for key in own {
        if entries.iter().all(|entry| entry.name != key.name) {
            entries.push(default_entry(key));
        }
    }
}

fn default_entry(key: &Key) -> ConfigEntry {
    ConfigEntry {
        name: key.name.to_owned(),
        value: key.default.map(str::to_owned),
        source: ConfigSource::Default,
        is_sensitive: false,
        is_read_only: false,
        synonyms: Vec::new(),
        kind: ConfigValueKind::Unknown,
        documentation: None,
    }
}

fn definition(kind: ConfigResourceKind, name: &str) -> Option<&'static Key> {
    match kind {
        ConfigResourceKind::Topic => topic::find(name).map(|known| &known.key),
        ConfigResourceKind::Group => group::find(name).map(|known| &known.key),
        ConfigResourceKind::Broker => broker::find(name).map(|known| &known.key),
        _ => None,
    }
}

fn choices(entry: &ConfigEntry, key: Option<&Key>) -> Vec<String> {
    let is_boolean = entry.kind == ConfigValueKind::Boolean
        || key.is_some_and(|key| matches!(key.kind, Kind::Boolean));
    match key.map(|key| key.rule) {
        _ if is_boolean => vec!["true".to_owned(), "false".to_owned()],
        Some(Rule::OneOf(values) | Rule::OneOfAnyCase(values)) => {
            values.iter().map(|value| (*value).to_owned()).collect()
        }
        Some(Rule::ListOf { items: &[first, second], .. }) => {
            vec![first.to_owned(), second.to_owned(), format!("{first},{second}")]
        }
        _ => Vec::new(),
    }
}

/// Returns the first sentence of an HTML text, without its tags.
fn first_sentence(html: &str) -> String {
    let mut parts = html.split('<');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once('>') {
            Some((_, after_tag)) => text.push_str(after_tag),
            None => text.extend(["<", part]),
        }
    }
    if let Some(end) = text.find(". ") {
        text.truncate(end + 1);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(name: &str, documentation: &str) -> ConfigEntry {
        ConfigEntry {
            name: name.to_owned(),
            documentation: Some(documentation.to_owned()),
            ..default_entry(&Key::new("", Kind::String, ""))
        }
    }

    fn names(settings: &[Setting]) -> Vec<&str> {
        settings.iter().map(|setting| setting.entry.name.as_str()).collect()
    }

    #[test]
    fn apache_kafkas_settings_get_choices_but_not_ottlas_settings() {
        let entries = vec![
            entry("a.new.setting", "Uses <code>x</code> if y < 1. More text."),
            entry("cleanup.policy", "<p>A long text.</p>"),
            entry("retention.ms", "<p>A long text.</p>"),
        ];
        let settings = annotate(ConfigResourceKind::Topic, entries);
        assert_eq!(names(&settings), ["retention.ms", "cleanup.policy", "a.new.setting"]);
        assert_eq!(settings[1].choices, ["compact", "delete", "compact,delete"]);
        assert_eq!(settings[2].description, "Uses x if y < 1.");
    }

    #[test]
    fn common_settings_exist() {
        assert!(COMMON_TOPIC_SETTINGS.iter().all(|name| topic::find(name).is_some()));
        assert!(COMMON_GROUP_SETTINGS.iter().all(|name| group::find(name).is_some()));
    }
}
