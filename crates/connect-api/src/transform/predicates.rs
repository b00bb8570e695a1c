//! Predicates: conditions under which a transform applies.

use fancy_regex::Regex;

use super::routers::whole_match;
use crate::config::{ConfigDef, ConfigKey, ConfigType, Properties, checks};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

/// A condition on records.
pub enum Predicate {
    /// Matches records that have a header with this name.
    HasHeaderKey(String),
    /// Matches records whose value is null.
    RecordIsTombstone,
    /// Matches records whose whole topic name matches the regular expression.
    TopicNameMatches(Regex),
}

/// A predicate that a configuration can select.
pub struct PredicatePlugin {
    /// The fully qualified class name by which configurations select the predicate.
    pub class: &'static str,
    /// Returns the definitions of the predicate's settings.
    pub config: fn() -> ConfigDef,
    create: fn(&Properties) -> Result<Predicate, ConnectError>,
}

/// All predicates, sorted by class.
pub const PREDICATES: [PredicatePlugin; 3] = [
    PredicatePlugin {
        class: "org.apache.kafka.connect.transforms.predicates.HasHeaderKey",
        config: header_config,
        create: |properties| {
            Ok(Predicate::HasHeaderKey(header_config().parse(properties)?.string("name")))
        },
    },
    PredicatePlugin {
        class: "org.apache.kafka.connect.transforms.predicates.RecordIsTombstone",
        config: ConfigDef::default,
        create: |_| Ok(Predicate::RecordIsTombstone),
    },
    PredicatePlugin {
        class: "org.apache.kafka.connect.transforms.predicates.TopicNameMatches",
        config: topic_config,
        create: |properties| {
            let pattern = topic_config().parse(properties)?.string("pattern");
            Ok(Predicate::TopicNameMatches(whole_match(&pattern)?))
        },
    },
];

fn header_config() -> ConfigDef {
    ConfigDef::new([
        ConfigKey::new("name", ConfigType::String, "Name of the header.").check(checks::non_empty)
    ])
}

fn topic_config() -> ConfigDef {
    ConfigDef::new([ConfigKey::new(
        "pattern",
        ConfigType::String,
        "Regular expression that must match the entire topic name.",
    )
    .check(checks::non_empty)
    .check(checks::regex)])
}

impl PredicatePlugin {
    /// Looks up a predicate by class name or alias.
    pub fn find(name: &str) -> Option<&'static PredicatePlugin> {
        const ALL: &[PredicatePlugin] = &PREDICATES;
        ALL.iter().find(|plugin| crate::names::matches(plugin.class, name))
    }

    /// Creates a predicate with the given settings.
    ///
    /// # Errors
    /// Fails if a setting is missing or invalid.
    pub fn create(&self, properties: &Properties) -> Result<Predicate, ConnectError> {
        (self.create)(properties)
    }
}

impl Predicate {
    /// Returns whether the record satisfies the condition.
    pub fn test(&self, record: &ConnectRecord) -> bool {
        match self {
            Predicate::HasHeaderKey(name) => {
                record.headers.iter().any(|header| header.key == *name)
            }
            Predicate::RecordIsTombstone => record.value.value.is_null(),
            Predicate::TopicNameMatches(regex) => regex.is_match(&record.topic).unwrap_or(false),
        }
    }
}
