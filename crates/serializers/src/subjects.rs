//! Resolves subject names, from the registry's topic associations or from a naming strategy.

use std::collections::BTreeMap;

use ottla_registry::schema::ParsedSchema;
use ottla_registry_client::{ConfigError, RegistryClient};

use crate::config::{Field, SubjectNameStrategy};
use crate::error::Error;
use crate::schema::record_name;

const ASSOCIATED: &str = "AssociatedNameStrategy";
const CLUSTER: &str = "subject.name.strategy.kafka.cluster.id";
const FALLBACK: &str = "subject.name.strategy.fallback.type";
/// Wildcard that matches any cluster.
const ANY_CLUSTER: &str = "-";

/// Maps a topic to its subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SubjectNames {
    /// The cluster whose associations are looked up, or `None` to ignore associations.
    cluster: Option<String>,
    /// The fallback strategy for a topic without an association. If `None`, such a topic has no
    /// subject.
    fallback: Option<SubjectNameStrategy>,
}

impl From<SubjectNameStrategy> for SubjectNames {
    fn from(rule: SubjectNameStrategy) -> Self {
        Self { cluster: None, fallback: Some(rule) }
    }
}

impl SubjectNames {
    /// Parses Confluent's properties. The default is to use associations and fall back to the topic
    /// name.
    ///
    /// # Errors
    /// Fails if a value is invalid.
    pub fn from_properties(
        field: Field,
        values: &BTreeMap<String, String>,
    ) -> Result<Self, ConfigError> {
        let text =
            |key: &str| values.get(key).map(|text| text.trim()).filter(|text| !text.is_empty());
        let key = strategy_key(field);
        if let Some(class) = text(key).filter(|class| !class.ends_with(ASSOCIATED)) {
            let known = "AssociatedNameStrategy, TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy";
            let rule = SubjectNameStrategy::from_class(class)
                .ok_or_else(|| ConfigError(format!("{key} must be {known}, not {class}")))?;
            return Ok(rule.into());
        }
        let rule = match text(FALLBACK).map(str::to_uppercase).as_deref() {
            None | Some("TOPIC") => Some(SubjectNameStrategy::TopicName),
            Some("RECORD") => Some(SubjectNameStrategy::RecordName),
            Some("TOPIC_RECORD") => Some(SubjectNameStrategy::TopicRecordName),
            Some("NONE") => None,
            Some(other) => {
                let known = "TOPIC, RECORD, TOPIC_RECORD or NONE";
                return Err(ConfigError(format!("{FALLBACK} must be {known}, not {other}")));
            }
        };
        Ok(Self { cluster: Some(text(CLUSTER).unwrap_or(ANY_CLUSTER).to_owned()), fallback: rule })
    }

    /// Returns the subject for a topic's keys or values. `text` is the source of `schema`.
    ///
    /// # Errors
    /// Fails if the registry is unreachable, or if the topic has several associated subjects, or
    /// has none and there is no fallback strategy.
    pub async fn find(
        &self,
        registry: &RegistryClient,
        topic: &str,
        field: Field,
        schema: &ParsedSchema,
        text: &str,
    ) -> Result<String, Error> {
        match self.associated(registry, topic, field).await? {
            Some(subject) => Ok(subject),
            None => self.by_strategy(topic, field, schema, text),
        }
    }

    /// Returns the subject for a topic that has no association.
    ///
    /// # Errors
    /// Fails if there is no fallback strategy, or if the strategy needs a record name and the
    /// schema has none.
    pub fn by_strategy(
        &self,
        topic: &str,
        field: Field,
        schema: &ParsedSchema,
        text: &str,
    ) -> Result<String, Error> {
        match self.fallback {
            Some(SubjectNameStrategy::TopicName) => Ok(field.subject(topic)),
            Some(SubjectNameStrategy::RecordName) => record_name(schema, text),
            Some(SubjectNameStrategy::TopicRecordName) => {
                Ok(format!("{topic}-{}", record_name(schema, text)?))
            }
            None => Err(Error::data(format!("No associated subject found for topic {topic}"))),
        }
    }

    /// Returns the subject associated with a topic, or `None` if there is none or associations are
    /// not used.
    ///
    /// # Errors
    /// Fails if the registry is unreachable or the topic has several associated subjects.
    pub async fn associated(
        &self,
        registry: &RegistryClient,
        topic: &str,
        field: Field,
    ) -> Result<Option<String>, Error> {
        let Some(cluster) = &self.cluster else { return Ok(None) };
        let kind = match field {
            Field::Key => "key",
            Field::Value => "value",
        };
        let mut subjects = registry.subjects_of_topic(cluster, topic, kind).await?;
        match subjects.len() {
            0 | 1 => Ok(subjects.pop()),
            _ => Err(Error::data(format!("Multiple associated subjects found for topic {topic}"))),
        }
    }
}

/// Returns the name of the property that selects the strategy.
pub(crate) fn strategy_key(field: Field) -> &'static str {
    match field {
        Field::Key => "key.subject.name.strategy",
        Field::Value => "value.subject.name.strategy",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn associations_apply_unless_another_strategy_is_set() {
        let read = |text: &str| {
            let pairs = text
                .split_whitespace()
                .filter_map(|pair| pair.split_once('='))
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .collect();
            SubjectNames::from_properties(Field::Value, &pairs)
        };
        let associated = |cluster: &str, rule| SubjectNames {
            cluster: Some(cluster.to_owned()),
            fallback: rule,
        };
        let topic = Some(SubjectNameStrategy::TopicName);
        assert_eq!(read(""), Ok(associated("-", topic)));
        let package = "value.subject.name.strategy=io.confluent.kafka.serializers.subject";
        let cluster = format!("{package}.AssociatedNameStrategy {CLUSTER}=lkc");
        assert_eq!(read(&cluster), Ok(associated("lkc", topic)));
        assert_eq!(read(&format!("{FALLBACK}=none")), Ok(associated("-", None)));
        let named = read(&format!("{package}.TopicNameStrategy"));
        assert_eq!(named, Ok(SubjectNameStrategy::TopicName.into()));
        assert!(
            read(&format!("{package}.Own")).is_err() && read(&format!("{FALLBACK}=x")).is_err()
        );
    }
}
