//! The topic rules: limits on the names, partition counts and replication factors of topics, and
//! protection from deletion. This module evaluates the rules, and the controller applies them.
//!
//! The rules depend only on the topic, never on the sender, because a broker that creates a topic
//! through a controller listener cannot be told apart from a client.

#[cfg(test)]
mod tests;

use ottla_re2::{Regex, whole_match};
use ottla_settings::{Invalid, Value};

use crate::config::broker::{
    OTTLA_TOPIC_NAME_PATTERN, OTTLA_TOPIC_PARTITIONS_MAX, OTTLA_TOPIC_PROTECTED,
    OTTLA_TOPIC_REPLICATION_FACTOR_MIN, OTTLA_TOPIC_SERVICES_PROTECTED,
};
use crate::config::tiering::SEGMENTS_TOPIC;
use crate::config::{BrokerSetting, Layers, Values};

/// The topic of the audit log.
pub const AUDIT_TOPIC: &str = "_ottla-audit-log";

/// The topics that brokers create and write themselves. No rule applies to them.
pub const INTERNAL_TOPICS: [&str; 5] = [
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
    AUDIT_TOPIC,
    SEGMENTS_TOPIC,
];

/// The conventional names of the topics in which the schema registry, SQL and Connect store their
/// state. Only the name pattern does not apply to them. These are exact names, because a prefix
/// would let any client bypass the pattern.
pub const SERVICE_TOPICS: [&str; 5] = [
    "_confluent-ksql-default__command_topic",
    "_schemas",
    "connect-configs",
    "connect-offsets",
    "connect-status",
];

/// Returns true for the [`SERVICE_TOPICS`], and for the state topics of a SQL server with any
/// service ID.
fn holds_service_state(topic: &str) -> bool {
    let sql_suffixes = ["_command_topic", "_inferred_columns"];
    SERVICE_TOPICS.contains(&topic)
        || (topic.starts_with("_confluent-ksql-")
            && sql_suffixes.iter().any(|suffix| topic.ends_with(suffix)))
}

/// A broken rule. The message names the rule's setting.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct RuleViolation(String);

/// The parsed rules.
#[derive(Clone, Debug)]
pub struct TopicRules {
    name_pattern: TopicRule<Pattern>,
    partitions_max: TopicRule<usize>,
    protected: TopicRule<Vec<Pattern>>,
    replication_factor_min: TopicRule<usize>,
    /// On if the protection, which is the default, has been lifted.
    services_deletable: TopicRule<()>,
}

#[derive(Clone, Debug)]
enum TopicRule<T> {
    Off,
    On(T),
    /// Apache Kafka's controllers store these settings without validating them. An invalid rule
    /// rejects every operation that it covers, so that a typo cannot remove a protection.
    Invalid(Box<Invalid>),
}

/// A regular expression for a whole name.
#[derive(Clone, Debug)]
struct Pattern {
    text: String,
    regex: Regex,
}

impl TopicRules {
    /// Reads the rules. A cluster-wide dynamic value overrides the value in the controller's file.
    #[must_use]
    pub fn new(cluster: Option<&Values>, file: &Values) -> Self {
        let layers = Layers { broker: None, cluster, file };
        let limit = |value: Value| match value {
            Value::Number(number) => usize::try_from(number).ok(),
            _ => None,
        };
        Self {
            name_pattern: TopicRule::read(layers, OTTLA_TOPIC_NAME_PATTERN, |value| match value {
                Value::Text(text) if !text.is_empty() => Some(Pattern::new(text)),
                _ => None,
            }),
            partitions_max: TopicRule::read(layers, OTTLA_TOPIC_PARTITIONS_MAX, limit),
            protected: TopicRule::read(layers, OTTLA_TOPIC_PROTECTED, |value| match value {
                Value::List(items) => Some(items.into_iter().map(Pattern::new).collect()),
                _ => None,
            }),
            replication_factor_min: TopicRule::read(
                layers,
                OTTLA_TOPIC_REPLICATION_FACTOR_MIN,
                limit,
            ),
            services_deletable: TopicRule::read(layers, OTTLA_TOPIC_SERVICES_PROTECTED, |value| {
                matches!(value, Value::Boolean(false)).then_some(())
            }),
        }
    }

    /// Checks the name of a new topic.
    ///
    /// # Errors
    /// Fails if the name does not match the pattern.
    pub fn check_name(&self, topic: &str) -> Result<(), RuleViolation> {
        if SERVICE_TOPICS.contains(&topic) {
            return Ok(());
        }
        match self.name_pattern.for_topic(topic)? {
            Some(Pattern { text, regex }) if !regex.is_match(topic) => Err(RuleViolation(format!(
                "The topic name '{topic}' does not match {OTTLA_TOPIC_NAME_PATTERN}={text}"
            ))),
            _ => Ok(()),
        }
    }

    /// Checks the number of partitions that a new or expanded topic would have.
    ///
    /// # Errors
    /// Fails if the count is above the maximum.
    pub fn check_partitions(&self, topic: &str, count: usize) -> Result<(), RuleViolation> {
        match self.partitions_max.for_topic(topic)? {
            Some(max) if count > *max => Err(RuleViolation(format!(
                "Topic '{topic}' would have {count} partitions, which is more than \
                 {OTTLA_TOPIC_PARTITIONS_MAX}={max}"
            ))),
            _ => Ok(()),
        }
    }

    /// Checks the replication factor of new partitions, or of a partition that loses replicas.
    ///
    /// # Errors
    /// Fails if the factor is below the minimum.
    pub fn check_replication_factor(
        &self,
        topic: &str,
        factor: usize,
    ) -> Result<(), RuleViolation> {
        match self.replication_factor_min.for_topic(topic)? {
            Some(min) if factor < *min => Err(RuleViolation(format!(
                "Partitions of topic '{topic}' would have a replication factor of {factor}, which \
                 is less than {OTTLA_TOPIC_REPLICATION_FACTOR_MIN}={min}"
            ))),
            _ => Ok(()),
        }
    }

    /// Checks that a topic may be deleted.
    ///
    /// # Errors
    /// Fails if the topic is protected.
    pub fn check_deletion(&self, topic: &str) -> Result<(), RuleViolation> {
        let mut patterns = self.protected.for_topic(topic)?.into_iter().flatten();
        if let Some(Pattern { text, .. }) = patterns.find(|pattern| pattern.regex.is_match(topic)) {
            return Err(RuleViolation(format!(
                "Topic '{topic}' cannot be deleted, because it matches '{text}' in \
                 {OTTLA_TOPIC_PROTECTED}"
            )));
        }
        if holds_service_state(topic) && self.services_deletable.for_topic(topic)?.is_none() {
            return Err(RuleViolation(format!(
                "Topic '{topic}' cannot be deleted, because it holds the state of a service. To \
                 delete that state, first set {OTTLA_TOPIC_SERVICES_PROTECTED}=false as a \
                 cluster-wide default"
            )));
        }
        Ok(())
    }
}

impl<T> TopicRule<T> {
    /// Reads a setting. `convert` returns `None` for a value that turns the rule off.
    fn read<V>(
        layers: Layers<'_>,
        setting: BrokerSetting<V>,
        convert: impl FnOnce(Value) -> Option<T>,
    ) -> Self {
        let Some(text) = layers.first_value(setting.name()) else { return Self::Off };
        match setting.key().read(text) {
            Ok(value) => convert(value).map_or(Self::Off, Self::On),
            Err(invalid) => Self::Invalid(Box::new(invalid)),
        }
    }

    /// Returns the rule's value if the rule applies to the topic.
    fn for_topic(&self, topic: &str) -> Result<Option<&T>, RuleViolation> {
        match self {
            Self::Off => Ok(None),
            _ if INTERNAL_TOPICS.contains(&topic) => Ok(None),
            Self::On(value) => Ok(Some(value)),
            Self::Invalid(invalid) => Err(RuleViolation(format!(
                "Topic '{topic}' cannot be checked until the cluster-wide value of {} is corrected \
                 or deleted: {invalid}",
                invalid.key
            ))),
        }
    }
}

impl Pattern {
    fn new(text: String) -> Self {
        let regex = whole_match(&text).expect("the setting's validator has compiled the pattern");
        Self { text, regex }
    }
}
