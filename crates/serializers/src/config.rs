//! Serializer settings and subject name strategies.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_registry_client::{ConfigError, RegistryClient};

/// The part of a record to serialize.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Field {
    /// The record key.
    Key,
    /// The record value.
    Value,
}

/// Determines the subject under which a record's schema is registered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SubjectNameStrategy {
    /// `orders-value`: one schema per topic.
    #[default]
    TopicName,
    /// `com.acme.Order`: the record name, regardless of the topic.
    RecordName,
    /// `orders-com.acme.Order`: the topic name followed by the record name.
    TopicRecordName,
}

impl SubjectNameStrategy {
    /// Returns the strategy that corresponds to a Confluent Java class name.
    pub(crate) fn from_class(class: &str) -> Option<Self> {
        let name = class.rsplit('.').next().unwrap_or(class);
        Some(match name {
            "TopicNameStrategy" => Self::TopicName,
            "RecordNameStrategy" => Self::RecordName,
            "TopicRecordNameStrategy" => Self::TopicRecordName,
            _ => return None,
        })
    }
}

impl Field {
    /// Returns the default subject for the keys or values of `topic`.
    #[must_use]
    pub fn subject(self, topic: &str) -> String {
        match self {
            Self::Key => format!("{topic}-key"),
            Self::Value => format!("{topic}-value"),
        }
    }
}

/// [`Serializer`](crate::Serializer) settings.
#[derive(Clone, Debug)]
pub struct SerializerConfig {
    /// Whether the serializer writes keys or values.
    pub field: Field,
    /// `auto.register.schemas`: registers the schema before the first record is written.
    pub auto_register: bool,
    /// `use.latest.version`: writes with the subject's latest schema. Ignored if `auto_register` is
    /// set.
    pub use_latest: bool,
    /// `normalize.schemas`: normalizes schemas on registration and lookup, so that equivalent
    /// schemas match.
    pub normalize: bool,
    /// `key.subject.name.strategy`, `value.subject.name.strategy`.
    pub subject_name: SubjectNameStrategy,
}

impl SerializerConfig {
    /// Creates a configuration with Confluent's defaults.
    #[must_use]
    pub fn new(field: Field) -> Self {
        Self {
            field,
            auto_register: true,
            use_latest: false,
            normalize: false,
            subject_name: SubjectNameStrategy::TopicName,
        }
    }

    /// Returns how often the writer schema is looked up again, or `None` if it is never refreshed.
    #[must_use]
    pub fn refresh_interval(&self, registry: &RegistryClient) -> Option<Duration> {
        let follows_latest = self.use_latest && !self.auto_register;
        registry.latest_ttl().filter(|_| follows_latest)
    }

    /// Parses Confluent's serializer properties. Unknown properties are ignored.
    ///
    /// # Errors
    /// Fails if a value is invalid.
    pub fn from_properties(
        field: Field,
        values: &BTreeMap<String, String>,
    ) -> Result<Self, ConfigError> {
        let default = Self::new(field);
        let flag = |key: &str, default: bool| match values.get(key).map(|text| text.trim()) {
            None => Ok(default),
            Some(text) if text.eq_ignore_ascii_case("true") => Ok(true),
            Some(text) if text.eq_ignore_ascii_case("false") => Ok(false),
            Some(text) => Err(ConfigError(format!("{key} must be true or false, not {text}"))),
        };
        let key = match field {
            Field::Key => "key.subject.name.strategy",
            Field::Value => "value.subject.name.strategy",
        };
        let subject_name = values.get(key).map(|class| {
            SubjectNameStrategy::from_class(class).ok_or_else(|| {
                let known = "TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy";
                ConfigError(format!("{key} must be {known}, not {class}"))
            })
        });
        Ok(Self {
            field,
            auto_register: flag("auto.register.schemas", default.auto_register)?,
            use_latest: flag("use.latest.version", default.use_latest)?,
            normalize: flag("normalize.schemas", default.normalize)?,
            subject_name: subject_name.transpose()?.unwrap_or_default(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strategies_have_the_names_of_confluents_classes() {
        let read = |class: &str| {
            let key = "value.subject.name.strategy".to_owned();
            SerializerConfig::from_properties(
                Field::Value,
                &BTreeMap::from([(key, class.to_owned())]),
            )
            .map(|config| config.subject_name)
        };
        let class = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy";
        assert_eq!(read(class), Ok(SubjectNameStrategy::TopicRecordName));
        assert!(read("com.acme.Own").is_err());
    }
}
