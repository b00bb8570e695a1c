//! A mirror's settings. Any setting that is not defined here belongs to the client for the source.

use std::collections::BTreeSet;
use std::fmt;

use ottla_metadata::config::Values;
use ottla_metadata::topic_name;
use ottla_re2::{Regex, unmatchable_alternative};
use ottla_settings::{Key, Kind, Rule, WithoutSecrets, is_secret};
use serde::{Deserialize, Serialize};

use crate::acl_rules::AclRules;

/// The topics that belong to a cluster's brokers.
const NEVER_MIRRORED: [&str; 7] = [
    "__cluster_metadata",
    "__consumer_offsets",
    "__remote_log_metadata",
    "__share_group_state",
    "__transaction_state",
    "__mirror_state",
    "_ottla-audit-log",
];

/// The topic in which a schema registry stores its schemas.
pub const SCHEMAS_TOPIC: &str = "_schemas";

const TOPICS_INCLUDE: Key =
    Key::new("topics.include", Kind::String, "The topics to mirror.").or(".*");
const TOPICS_EXCLUDE: Key =
    Key::new("topics.exclude", Kind::String, "The topics to leave out.").or("__.*");
const GROUPS_INCLUDE: Key =
    Key::new("groups.include", Kind::String, "The groups whose offsets are copied.").or(".*");
const GROUPS_EXCLUDE: Key = Key::new("groups.exclude", Kind::String, "The groups to leave out.");
const ACLS_INCLUDE: Key = Key::new("acls.include", Kind::String, "The ACLs to copy.").or(".*");
const ACLS_EXCLUDE: Key = Key::new("acls.exclude", Kind::String, "The ACLs to leave out.");
const PROPERTIES_EXCLUDE: Key =
    Key::new("topic.properties.exclude", Kind::String, "The topic settings to leave out.")
        .or("follower.replication.throttled.replicas,leader.replication.throttled.replicas,\
         min.insync.replicas,unclean.leader.election.enable,message.timestamp.*");
const FETCH_MAX_BYTES: Key =
    Key::new("fetch.max.bytes", Kind::Int, "The maximum bytes per partition in a fetch.")
        .or("1048576")
        .rule(Rule::AtLeast(1));
const FETCH_RESPONSE_MAX_BYTES: Key =
    Key::new("fetch.response.max.bytes", Kind::Int, "The maximum bytes in a fetch.")
        .or("10485760")
        .rule(Rule::AtLeast(1));
const FETCH_WAIT_MAX_MS: Key =
    Key::new("fetch.wait.max.ms", Kind::Int, "How long the source may wait for records.")
        .or("1000")
        .rule(Rule::AtLeast(1));
pub const SCHEMAS_URL: Key =
    Key::new("ottla.schemas.url", Kind::String, "The schema registry to import schemas from.");
pub const SCHEMAS_USER_INFO: Key = Key::new(
    "ottla.schemas.basic.auth.user.info",
    Kind::Password,
    "The login for that registry, as USER:PASSWORD.",
);

/// The settings that a client does not have.
pub const KEYS: &[Key] = &[
    TOPICS_INCLUDE,
    TOPICS_EXCLUDE,
    GROUPS_INCLUDE,
    GROUPS_EXCLUDE,
    ACLS_INCLUDE,
    ACLS_EXCLUDE,
    PROPERTIES_EXCLUDE,
    FETCH_MAX_BYTES,
    FETCH_RESPONSE_MAX_BYTES,
    FETCH_WAIT_MAX_MS,
    SCHEMAS_URL,
    SCHEMAS_USER_INFO,
];

/// The contents of a mirror's file. `Debug` hides the secrets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Properties(pub Values);

/// The settings that decide what a mirror copies, and in what portions.
#[derive(Clone, Debug)]
pub struct MirrorConfig {
    topics_include: Patterns,
    topics_exclude: Patterns,
    started: Patterns,
    groups_include: Patterns,
    groups_exclude: Patterns,
    pub acls: AclRules,
    pub properties_exclude: Patterns,
    pub partition_bytes_max: i32,
    pub response_bytes_max: i32,
    pub wait_max_ms: i32,
}

/// RE2 patterns, each for a whole name.
#[derive(Clone, Debug)]
pub struct Patterns(Vec<(String, Regex)>);

impl Properties {
    /// Returns a setting's trimmed value or its default, or else an empty string.
    #[must_use]
    pub fn text(&self, key: &Key) -> &str {
        self.0.get(key.name).map(|value| value.trim()).or(key.default).unwrap_or_default()
    }

    /// Returns warnings about topic patterns that can match nothing, and about inline secrets.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for key in [&TOPICS_INCLUDE, &TOPICS_EXCLUDE] {
            warnings.extend(split_patterns(self.text(key)).filter_map(|pattern| {
                let part =
                    unmatchable_alternative(pattern, topic_name::ALPHABET, topic_name::LENGTH_MAX)?;
                Some(format!("{} contains `{part}`, which cannot match any topic name.", key.name))
            }));
        }
        for (name, value) in &self.0 {
            // A login module such as the one for IAM can work without a secret.
            let has_secret = if name.contains("jaas") {
                let options = value.to_ascii_lowercase();
                options.contains("password") || options.contains("secret")
            } else {
                is_secret(name) && !value.trim().is_empty()
            };
            if has_secret && !value.contains("${") {
                warnings.push(format!(
                    "The value of {name} is stored as text in the metadata log, and stays there after \
                     the mirror is deleted. To avoid this, set config.providers on the brokers and \
                     refer to the secret, as in ${{file:/run/secrets/source:login}}."
                ));
            }
        }
        warnings
    }
}

impl fmt::Debug for Properties {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        WithoutSecrets(&self.0).fmt(formatter)
    }
}

impl MirrorConfig {
    /// Parses a mirror's settings and the patterns that `--start` has added.
    ///
    /// # Errors
    /// Returns a message that names the invalid setting.
    pub fn new(properties: &Properties, started: &BTreeSet<String>) -> Result<Self, String> {
        let patterns = |key: &Key| {
            Patterns::new(split_patterns(properties.text(key)))
                .map_err(|error| format!("Invalid value for {}: {error}", key.name))
        };
        let number = |key: &Key| {
            let text = properties.text(key);
            key.validate(text).map_err(|invalid| invalid.to_string())?;
            text.parse::<i32>().map_err(|error| format!("Invalid value for {}: {error}", key.name))
        };
        Ok(Self {
            topics_include: patterns(&TOPICS_INCLUDE)?,
            topics_exclude: patterns(&TOPICS_EXCLUDE)?,
            started: Patterns::new(started)?,
            groups_include: patterns(&GROUPS_INCLUDE)?,
            groups_exclude: patterns(&GROUPS_EXCLUDE)?,
            acls: AclRules::new(properties.text(&ACLS_INCLUDE), properties.text(&ACLS_EXCLUDE))?,
            properties_exclude: patterns(&PROPERTIES_EXCLUDE)?,
            partition_bytes_max: number(&FETCH_MAX_BYTES)?,
            response_bytes_max: number(&FETCH_RESPONSE_MAX_BYTES)?,
            wait_max_ms: number(&FETCH_WAIT_MAX_MS)?,
        })
    }

    /// Returns true if the mirror starts to copy a source topic. `--start` overrides an exclusion only
    /// if it names the topic or repeats the exclusion's pattern.
    #[must_use]
    pub fn selects_topic(&self, name: &str) -> bool {
        let is_excluded = !self.started.has(name)
            && self.topics_exclude.matching(name).any(|pattern| !self.started.has(pattern));
        (self.topics_include.matches(name) || self.started.matches(name))
            && !is_excluded
            && !belongs_to_brokers(name)
    }

    /// Returns true if `topics.exclude` has exactly this name, rather than a wider pattern.
    #[must_use]
    pub fn excludes_by_name(&self, name: &str) -> bool {
        self.topics_exclude.has(name)
    }

    /// Returns true if `topic.properties.exclude` leaves out every setting.
    #[must_use]
    pub fn excludes_all_properties(&self) -> bool {
        ottla_metadata::config::topic::kafka_names()
            .all(|name| self.properties_exclude.matches(name))
    }

    /// Returns true if the mirror copies a group's offsets.
    #[must_use]
    pub fn selects_group(&self, id: &str) -> bool {
        self.groups_include.matches(id) && !self.groups_exclude.matches(id)
    }

    /// Returns false if `groups.include` is empty.
    #[must_use]
    pub fn copies_groups(&self) -> bool {
        !self.groups_include.0.is_empty()
    }
}

impl Patterns {
    /// Compiles the patterns.
    ///
    /// # Errors
    /// Returns a message that quotes the invalid pattern.
    pub fn new(patterns: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, String> {
        let compiled = patterns.into_iter().map(|pattern| {
            let pattern = pattern.as_ref();
            match ottla_re2::whole_match(pattern) {
                Ok(regex) => Ok((pattern.to_owned(), regex)),
                Err(error) => Err(format!("'{pattern}' is not a regular expression: {error}.")),
            }
        });
        compiled.collect::<Result<_, _>>().map(Self)
    }

    /// Returns true if any pattern matches the whole name.
    #[must_use]
    pub fn matches(&self, name: &str) -> bool {
        self.matching(name).next().is_some()
    }

    fn matching(&self, name: &str) -> impl Iterator<Item = &str> {
        let found = self.0.iter().filter(move |(_, regex)| regex.is_match(name));
        found.map(|(pattern, _)| pattern.as_str())
    }

    fn has(&self, pattern: &str) -> bool {
        self.0.iter().any(|(own, _)| own == pattern)
    }
}

/// Returns true for a topic that each cluster's brokers keep for themselves.
#[must_use]
pub fn belongs_to_brokers(topic: &str) -> bool {
    NEVER_MIRRORED.contains(&topic)
}

/// Splits a list of patterns at the commas that are not inside braces or brackets.
pub fn split_patterns(list: &str) -> impl Iterator<Item = &str> {
    let mut is_nested = false;
    let is_separator = move |character| {
        match character {
            '{' | '[' => is_nested = true,
            '}' | ']' => is_nested = false,
            _ => {}
        }
        character == ',' && !is_nested
    };
    list.split(is_separator).map(str::trim).filter(|pattern| !pattern.is_empty())
}
