//! The topic settings that make a broker validate produced records against registered schemas.

use ottla_settings::Rule;

use super::resolve::Values;
use super::tiering::SEGMENTS_TOPIC;
use super::{TopicSetting, topic};
use crate::topic_rules::AUDIT_TOPIC;

/// The topics that the cluster and the registry write in their own formats. Validating them would
/// stop the services that validation depends on.
pub(super) const EXEMPT_TOPICS: [&str; 6] = [
    "__consumer_offsets",
    "__share_group_state",
    "__transaction_state",
    AUDIT_TOPIC,
    "_schemas",
    SEGMENTS_TOPIC,
];

/// The default subject name strategy.
pub(super) const TOPIC_NAME_STRATEGY: &str =
    "io.confluent.kafka.serializers.subject.TopicNameStrategy";

/// The subject name strategies, under Confluent's class names and Redpanda's short names.
pub(super) const STRATEGIES: Rule = Rule::OneOf(&[
    TOPIC_NAME_STRATEGY,
    "io.confluent.kafka.serializers.subject.RecordNameStrategy",
    "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
    "TopicNameStrategy",
    "RecordNameStrategy",
    "TopicRecordNameStrategy",
]);

/// The rule that derives the subject under which a record's schema must be registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// `TOPIC-key` or `TOPIC-value`.
    TopicName,
    /// The full name of the record type.
    RecordName,
    /// `TOPIC-` followed by the full name of the record type.
    TopicRecordName,
}

/// The extent of the validation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValidationMode {
    /// The schema ID must be registered under the subject.
    Id,
    /// In addition, the data must be valid for the schema.
    Content,
    /// `Content` for values and `Id` for keys. Windowed keys need this, because the window follows
    /// the serialized key.
    ValueContent,
}

/// The validation settings of a topic that validates its keys, its values or both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidationRules {
    /// `None` if keys are not validated.
    pub key: Option<SubjectNameStrategy>,
    /// `None` if values are not validated.
    pub value: Option<SubjectNameStrategy>,
    pub mode: ValidationMode,
}

impl ValidationRules {
    /// Reads the rules from a topic's overrides. Returns `None` if the topic is not validated.
    #[must_use]
    pub fn for_topic(topic: &str, overrides: &Values) -> Option<Self> {
        Self::requested(overrides).filter(|_| !EXEMPT_TOPICS.contains(&topic))
    }

    /// Reads the rules that the overrides ask for, even if the topic is exempt.
    pub(super) fn requested(overrides: &Values) -> Option<Self> {
        let key = strategy(
            overrides,
            [topic::CONFLUENT_KEY_SCHEMA_VALIDATION, topic::REDPANDA_KEY_SCHEMA_ID_VALIDATION],
            [topic::CONFLUENT_KEY_SUBJECT_NAME_STRATEGY, topic::REDPANDA_KEY_SUBJECT_NAME_STRATEGY],
        );
        let value = strategy(
            overrides,
            [topic::CONFLUENT_VALUE_SCHEMA_VALIDATION, topic::REDPANDA_VALUE_SCHEMA_ID_VALIDATION],
            [
                topic::CONFLUENT_VALUE_SUBJECT_NAME_STRATEGY,
                topic::REDPANDA_VALUE_SUBJECT_NAME_STRATEGY,
            ],
        );
        let mode =
            match overrides.get(topic::OTTLA_SCHEMA_VALIDATION_MODE.name()).map(|mode| mode.trim())
            {
                Some("content") => ValidationMode::Content,
                Some("value-content") => ValidationMode::ValueContent,
                _ => ValidationMode::Id,
            };
        (key.is_some() || value.is_some()).then_some(Self { key, value, mode })
    }
}

/// Returns the strategy for keys or values, or `None` if neither of the `switches` is true. The
/// first of the `strategies` that is set applies.
fn strategy(
    overrides: &Values,
    switches: [TopicSetting<bool>; 2],
    strategies: [TopicSetting<String>; 2],
) -> Option<SubjectNameStrategy> {
    let text = |name: &str| overrides.get(name).map(|value| value.trim());
    let mut switches = switches.into_iter().filter_map(|switch| text(switch.name()));
    if !switches.any(|value| value.eq_ignore_ascii_case("true")) {
        return None;
    }
    let class = strategies
        .into_iter()
        .find_map(|strategy| text(strategy.name()))
        .unwrap_or(TOPIC_NAME_STRATEGY);
    Some(match class.rsplit('.').next() {
        Some("RecordNameStrategy") => SubjectNameStrategy::RecordName,
        Some("TopicRecordNameStrategy") => SubjectNameStrategy::TopicRecordName,
        _ => SubjectNameStrategy::TopicName,
    })
}

#[cfg(test)]
mod tests {
    use super::SubjectNameStrategy::{RecordName, TopicName, TopicRecordName};
    use super::ValidationMode::{Content, Id};
    use super::*;
    use crate::config::topic;

    fn rules(name: &str, settings: &str) -> Option<ValidationRules> {
        let mut overrides = Values::new();
        for (key, value) in settings.split_whitespace().filter_map(|pair| pair.split_once('=')) {
            assert_eq!(topic::find(key).expect("a topic setting").key.validate(value), Ok(()));
            overrides.insert(key.to_owned(), value.to_owned());
        }
        ValidationRules::for_topic(name, &overrides)
    }

    #[test]
    fn confluents_settings_and_redpandas_synonyms_enable_validation() {
        let cases = [
            ("ottla.schema.validation.mode=content confluent.key.schema.validation=false", None),
            ("confluent.value.schema.validation=TRUE", Some((None, Some(TopicName), Id))),
            (
                "redpanda.key.schema.id.validation=true confluent.key.schema.validation=false \
                 redpanda.key.subject.name.strategy=RecordNameStrategy \
                 ottla.schema.validation.mode=content",
                Some((Some(RecordName), None, Content)),
            ),
            (
                "confluent.key.schema.validation=true redpanda.value.schema.id.validation=true \
                 redpanda.value.subject.name.strategy=RecordNameStrategy \
                 confluent.value.subject.name.strategy=\
                 io.confluent.kafka.serializers.subject.TopicRecordNameStrategy",
                Some((Some(TopicName), Some(TopicRecordName), Id)),
            ),
        ];
        for (settings, expected) in cases {
            let found = rules("orders", settings).map(|rules| (rules.key, rules.value, rules.mode));
            assert_eq!(found, expected, "{settings}");
        }
    }

    #[test]
    fn internal_topics_are_never_validated() {
        for name in ["_schemas", "__consumer_offsets", "__remote_log_metadata"] {
            assert_eq!(rules(name, "confluent.value.schema.validation=true"), None, "{name}");
        }
    }
}
