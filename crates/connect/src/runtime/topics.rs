//! Creates a source's topics (`topic.creation.*`), using the settings of the first matching group.

use std::collections::BTreeSet;

use fancy_regex::Regex;
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{Admin, Cluster, ErrorCode};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, invalid};
use ottla_java::regex::anchored_pattern;

use crate::client_settings;
use crate::settings::{WorkerConfig, with_prefix};
use crate::validation::keys::TOPIC_CREATION_GROUPS;

const DEFAULT: &str = "default";

/// A topic creation group: name patterns, and the settings for matching topics.
struct Group {
    include: Vec<Regex>,
    exclude: Vec<Regex>,
    partitions: i32,
    replication_factor: i16,
    configs: Properties,
}

/// Creates topics for a source task.
pub struct TopicCreation {
    groups: Vec<Group>,
    admin: Admin,
    /// Topics that exist.
    existing: BTreeSet<String>,
}

impl TopicCreation {
    /// Returns `None` if topic creation is left to the broker.
    ///
    /// # Errors
    /// Fails if a setting is invalid.
    pub fn new(
        worker: &WorkerConfig,
        config: &Properties,
    ) -> Result<Option<TopicCreation>, ConnectError> {
        let is_configured = config.keys().any(|key| key.starts_with("topic.creation.default."));
        if !worker.creates_topics || !is_configured {
            return Ok(None);
        }
        let names = config.get(TOPIC_CREATION_GROUPS).map(String::as_str).unwrap_or_default();
        let names =
            names.split(',').map(str::trim).filter(|name| !name.is_empty() && *name != DEFAULT);
        let groups = names.chain([DEFAULT]).map(|name| Group::new(config, name));
        let cluster = Cluster::new(client_settings::admin(worker, Some(config))?)
            .map_err(|error| ConnectError::config(error.to_string()))?;
        let groups = groups.collect::<Result<_, _>>()?;
        Ok(Some(TopicCreation { groups, admin: Admin::new(cluster), existing: BTreeSet::new() }))
    }

    /// Checks a previously seen topic again, and recreates it if it was deleted.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or the topic cannot be created.
    pub async fn ensure_again(&mut self, topic: &str) -> Result<(), ConnectError> {
        self.existing.clear();
        self.ensure(topic).await
    }

    /// Makes sure that a topic exists.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or rejects the topic.
    pub async fn ensure(&mut self, topic: &str) -> Result<(), ConnectError> {
        if self.existing.contains(topic) {
            return Ok(());
        }
        let failed = |error: &dyn std::fmt::Display| {
            ConnectError::connect(format!("Task failed to create new topic {topic}. {error}"))
        };
        let existing = self.admin.list_topics(true).await.map_err(|error| failed(&error))?;
        self.existing.extend(existing.into_iter().map(|topic| topic.name));
        if self.existing.contains(topic) {
            return Ok(());
        }
        let group = self.groups.iter().find(|group| group.matches(topic));
        let new = group.expect("the default group matches every name").topic(topic);
        let created = self.admin.create_topics(&[new], CreateTopicsOptions::default()).await;
        for (_, result) in created.map_err(|error| failed(&error))? {
            match result {
                Err(error) if error.code != ErrorCode::TopicAlreadyExists => {
                    return Err(failed(&error));
                }
                _ => tracing::info!(topic, "topic created"),
            }
        }
        self.existing.insert(topic.to_owned());
        Ok(())
    }
}

impl Group {
    fn new(config: &Properties, name: &str) -> Result<Group, ConnectError> {
        let own = with_prefix(config, &format!("topic.creation.{name}."));
        let defaults = with_prefix(config, "topic.creation.default.");
        let number = |key: &str| {
            let value = own
                .get(key)
                .or_else(|| defaults.get(key))
                .ok_or_else(|| ConnectError::missing(&format!("topic.creation.default.{key}")))?;
            let number =
                value.trim().parse::<i32>().ok().filter(|number| *number == -1 || *number > 0);
            number.ok_or_else(|| {
                let key = format!("topic.creation.{name}.{key}");
                ConnectError::config(invalid(&key, value, "Value must be -1 or positive"))
            })
        };
        let expressions = |key: &str| {
            let list = own.get(key).map(String::as_str).unwrap_or_default();
            let list = list.split(',').map(str::trim).filter(|one| !one.is_empty());
            let regex = |one: &str| {
                Regex::new(&anchored_pattern(one)).map_err(|error| {
                    ConnectError::config(format!(
                        "Invalid regex in topic.creation.{name}.{key}: {error}"
                    ))
                })
            };
            list.map(regex).collect::<Result<Vec<Regex>, _>>()
        };
        const OWN: [&str; 4] = ["include", "exclude", "partitions", "replication.factor"];
        let configs = own.iter().filter(|(key, _)| !OWN.contains(&key.as_str()));
        let any = Regex::new("").map_err(|error| ConnectError::config(error.to_string()))?;
        Ok(Group {
            include: if name == DEFAULT { vec![any] } else { expressions("include")? },
            // The default group matches every topic, so its patterns are ignored (KIP-158).
            exclude: if name == DEFAULT { Vec::new() } else { expressions("exclude")? },
            partitions: number("partitions")?,
            replication_factor: number("replication.factor")? as i16,
            configs: configs.map(|(key, value)| (key.clone(), value.clone())).collect(),
        })
    }

    fn matches(&self, topic: &str) -> bool {
        let any = |all: &[Regex]| all.iter().any(|one| one.is_match(topic).unwrap_or(false));
        any(&self.include) && !any(&self.exclude)
    }

    fn topic(&self, name: &str) -> NewTopic {
        NewTopic {
            name: name.to_owned(),
            partitions: (self.partitions > 0).then_some(self.partitions),
            replication_factor: (self.replication_factor > 0).then_some(self.replication_factor),
            configs: self.configs.clone(),
            ..NewTopic::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_group_that_matches_decides() {
        let pairs = [
            ("topic.creation.groups", "logs"),
            ("topic.creation.default.partitions", "1"),
            ("topic.creation.default.replication.factor", "-1"),
            ("topic.creation.logs.include", "log.*, audit"),
            ("topic.creation.logs.exclude", "logo"),
            ("topic.creation.logs.partitions", "4"),
            ("topic.creation.logs.cleanup.policy", "compact"),
        ];
        let config = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let groups = ["logs", DEFAULT].map(|name| Group::new(&config, name).expect("valid"));
        let topic = |name: &str| {
            groups.iter().find(|group| group.matches(name)).expect("a group").topic(name)
        };
        let logs = topic("log-a");
        assert_eq!((logs.partitions, logs.replication_factor), (Some(4), None));
        assert_eq!(logs.configs.get("cleanup.policy").map(String::as_str), Some("compact"));
        assert_eq!(topic("logo").partitions, Some(1));
        assert_eq!(topic("my-audit").partitions, Some(1));
    }

    #[test]
    fn default_group_ignores_its_exclude_list() {
        let pairs = [
            ("topic.creation.default.partitions", "1"),
            ("topic.creation.default.replication.factor", "-1"),
            ("topic.creation.default.exclude", "audit"),
        ];
        let config = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        assert!(Group::new(&config, DEFAULT).expect("valid").matches("audit"));
    }
}
