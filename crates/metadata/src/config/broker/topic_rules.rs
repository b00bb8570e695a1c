//! Settings for the topic rules, which the active controller enforces in place of Kafka's Java
//! policy classes.

use ottla_settings::{Effect, Kind, Rule, Value};

use super::balancer::check_patterns;
use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, List};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *OTTLA_TOPIC_NAME_PATTERN.entry(),
    *OTTLA_TOPIC_PARTITIONS_MAX.entry(),
    *OTTLA_TOPIC_PROTECTED.entry(),
    *OTTLA_TOPIC_REPLICATION_FACTOR_MIN.entry(),
    *OTTLA_TOPIC_SERVICES_PROTECTED.entry(),
];

pub const OTTLA_TOPIC_NAME_PATTERN: BrokerSetting<String> = key(
    "ottla.topic.name.pattern",
    Kind::String,
    Some(""),
    Rule::Own(check_pattern),
    UpdateMode::ClusterWide,
    Effect::Full,
    "A regular expression that the whole name of a new topic must match, or empty to allow \
     any name.",
)
.typed();

pub const OTTLA_TOPIC_PARTITIONS_MAX: BrokerSetting<i64> = key(
    "ottla.topic.partitions.max",
    Kind::Int,
    Some("2147483647"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum number of partitions that a topic can be created with or expanded to.",
)
.typed();

pub const OTTLA_TOPIC_PROTECTED: BrokerSetting<List> = key(
    "ottla.topic.protected",
    Kind::List,
    Some(""),
    Rule::Own(check_patterns),
    UpdateMode::ClusterWide,
    Effect::Full,
    "Regular expressions for the whole names of topics that cannot be deleted.",
)
.typed();

pub const OTTLA_TOPIC_REPLICATION_FACTOR_MIN: BrokerSetting<i64> = key(
    "ottla.topic.replication.factor.min",
    Kind::Short,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The minimum replication factor of new topics and partitions, below which a reassignment \
     cannot remove replicas.",
)
.typed();

pub const OTTLA_TOPIC_SERVICES_PROTECTED: BrokerSetting<bool> = key(
    "ottla.topic.services.protected",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "Whether the state topics of the schema registry, SQL and Connect are protected from deletion.",
)
.typed();

fn check_pattern(_name: &str, value: &Value) -> Result<(), String> {
    let Value::Text(pattern) = value else { return Ok(()) };
    match ottla_re2::whole_match(pattern) {
        Ok(_) => Ok(()),
        Err(reason) => Err(format!("{pattern} is not a valid regular expression: {reason}")),
    }
}

/// Returns true for the topic rules, which have one value for the whole cluster.
#[must_use]
pub fn is_topic_rule(name: &str) -> bool {
    KEYS.iter().any(|entry| entry.key.name == name)
}

/// Returns true if the message of a `POLICY_VIOLATION` error names a topic rule. Controllers use
/// the same error code for requests that are too large.
#[must_use]
pub fn names_topic_rule(message: &str) -> bool {
    KEYS.iter().any(|entry| message.contains(entry.key.name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ServerConfig;
    use crate::config::properties::parse;

    #[test]
    fn invalid_rules_prevent_startup() {
        for (name, value, reason) in [
            (OTTLA_TOPIC_NAME_PATTERN.name(), "(a", "missing closing )"),
            (OTTLA_TOPIC_PROTECTED.name(), "a,b{1,2}", "commas separate the expressions"),
            (OTTLA_TOPIC_PARTITIONS_MAX.name(), "0", "at least 1"),
            (OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(), "0", "at least 1"),
            (OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(), "three", "Not a number"),
        ] {
            let invalid = ServerConfig::new(parse(&format!("{name}={value}"))).expect_err(value);
            let message = invalid[0].to_string();
            assert!(message.contains(name) && message.contains(reason), "{message}");
        }
    }
}
