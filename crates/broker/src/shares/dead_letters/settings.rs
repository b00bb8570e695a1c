//! Tracks each group's dead-letter topic and warns if it is unusable. Performs no I/O.
//!
//! As in Kafka, the setting is accepted regardless, because the topic may be created later.

use std::collections::BTreeMap;

use ottla_metadata::config::group::ERRORS_DEADLETTERQUEUE_TOPIC_NAME;
use ottla_metadata::config::{BrokerValues, ShareGroupConfig};
use ottla_metadata::{MetadataImage, ResourceType};

use super::topic::destination;

/// The setting for each group that has a dead-letter topic.
#[derive(Debug, Default)]
pub(super) struct DeadLetterSettings(BTreeMap<String, Setting>);

#[derive(Debug, PartialEq, Eq)]
struct Setting {
    topic: String,
    /// Why the topic cannot receive dead-letter records, if it cannot.
    problem: Option<String>,
}

impl DeadLetterSettings {
    pub fn new(image: &MetadataImage, broker: &BrokerValues) -> Self {
        let groups =
            image.configs.iter().filter(|(resource, _)| resource.kind == ResourceType::Group);
        let settings = groups.filter_map(|(group, values)| {
            let topic = values.get(ERRORS_DEADLETTERQUEUE_TOPIC_NAME.name())?.trim();
            if topic.is_empty() {
                return None;
            }
            let problem = match ShareGroupConfig::for_group(&group.name, image, broker.layers())
                .dead_letters
            {
                None => Some("dead-letter topics need share.version=2".to_owned()),
                Some(_) => {
                    destination(topic, 0, image, broker).err().map(|error| error.to_string())
                }
            };
            Some((group.name.clone(), Setting { topic: topic.to_owned(), problem }))
        });
        Self(settings.collect())
    }

    pub fn topic_of(&self, group: &str) -> Option<&str> {
        self.0.get(group).map(|setting| setting.topic.as_str())
    }

    /// Returns a warning for each problem that is new since `before`.
    pub fn warnings(&self, before: &Self) -> Vec<String> {
        let changed = self.0.iter().filter(|(group, now)| before.0.get(*group) != Some(*now));
        let warnings = changed.filter_map(|(group, Setting { topic, problem })| {
            Some(format!(
                "share group {group} cannot use {topic} as its dead-letter topic: {}",
                problem.as_ref()?
            ))
        });
        warnings.collect()
    }
}
