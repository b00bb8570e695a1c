//! Topics of each sub-topology: those that it reads, writes and keeps its stores in.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use regex::Regex;

use super::partitions::repartition_configs;
use super::{NodeKind, NodeSpec, SourceSpec, StoreEntry, Topology, compiled};
use crate::config::StreamsConfig;
use crate::dsl::{AutoOffsetReset, TopicSelection};
use crate::error::Result;
use crate::store::{Shape, StoreSpec};
use crate::task::Destination;

const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// Topics of a sub-topology, with their names in the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubtopologyTopics {
    /// Number of the sub-topology.
    pub id: i32,
    /// Topics that it reads, repartition topics among them.
    pub sources: BTreeSet<Arc<str>>,
    /// Regular expressions for topics that it reads.
    pub patterns: Vec<String>,
    /// Topics that it writes.
    pub sinks: BTreeSet<Arc<str>>,
    /// Repartition topics that it reads, with the number of partitions that the application gave them.
    pub repartitions: BTreeMap<Arc<str>, Option<i32>>,
    /// Changelogs of its stores.
    pub changelogs: Vec<Changelog>,
    /// Topics that must have the same number of partitions.
    pub copartitioned: Vec<BTreeSet<Arc<str>>>,
    /// Places to begin at that differ from `auto.offset.reset`.
    pub resets: BTreeMap<Arc<str>, AutoOffsetReset>,
}

/// Place in a topic at which an application begins that has no offset there yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FirstOffset {
    /// One of the ends, or none.
    Policy(AutoOffsetReset),
    /// The first record that is no older than this.
    Age(Duration),
}

/// Topic with all changes of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changelog {
    /// Name of the store.
    pub store: Arc<str>,
    /// Name of the topic.
    pub topic: Arc<str>,
    /// Configuration that the topic is created with; none if it is a topic that the application reads.
    pub configs: Option<BTreeMap<String, String>>,
}

/// Store that holds all of a topic in every instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalStore {
    /// Name of the store.
    pub name: Arc<str>,
    /// Topic that fills it.
    pub topic: Arc<str>,
    /// True if its rows belong on disk.
    pub is_on_disk: bool,
}

impl Topology {
    /// Topics of all sub-topologies that have tasks: those that fill global stores have none.
    pub fn topics(&self, config: &StreamsConfig) -> Result<Vec<SubtopologyTopics>> {
        let mut found = Vec::new();
        for (id, nodes) in self.subtopologies().into_iter().enumerate() {
            if nodes.iter().any(|node| self.is_global_source(node)) {
                continue;
            }
            found.push(self.topics_of(i32::try_from(id).unwrap_or(i32::MAX), &nodes, config)?);
        }
        Ok(found)
    }

    /// Configuration of each repartition topic and changelog, as a member of a streams group tells it to the brokers. Kafka
    /// Streams also has one for a topic that the application reads and uses as a changelog, though nobody creates that.
    pub fn internal_topic_configs(
        &self,
        config: &StreamsConfig,
    ) -> Result<BTreeMap<Arc<str>, BTreeMap<String, String>>> {
        let mut found = BTreeMap::new();
        for topic in self.internal_topics.keys() {
            let mut configs = repartition_configs();
            configs.extend(topic_settings(config));
            found.insert(self.decorated(topic, config), configs);
        }
        for store in self.stores.iter().filter(|store| !store.is_global) {
            let Some(Changelog { topic, configs, .. }) = changelog(store, config)? else {
                continue;
            };
            let configs = configs.map_or_else(|| default_configs(&store.spec, config), Ok)?;
            found.insert(topic, configs);
        }
        Ok(found)
    }

    /// Place to begin at in a topic, if that is not left to `auto.offset.reset`.
    pub fn first_offset(&self, topic: &str) -> Result<Option<FirstOffset>> {
        if let Some(age) = self.reset_ages.get(topic) {
            return Ok(Some(FirstOffset::Age(*age)));
        }
        for source in self.sources() {
            let Some(reset) = source.reset else { continue };
            let is_read = match &source.topics {
                TopicSelection::Topics(topics) => topics.iter().any(|read| read == topic),
                TopicSelection::Pattern(pattern) => compiled(pattern)?.is_match(topic),
            };
            if is_read {
                return Ok(Some(FirstOffset::Policy(reset)));
            }
        }
        Ok(None)
    }

    /// Patterns of the sources, which match whole names.
    pub fn source_patterns(&self) -> Result<Vec<Regex>> {
        let patterns = self.sources().filter_map(|source| match &source.topics {
            TopicSelection::Pattern(pattern) => Some(compiled(pattern)),
            TopicSelection::Topics(_) => None,
        });
        patterns.collect()
    }

    /// Global stores.
    pub fn global_stores(&self) -> Vec<GlobalStore> {
        let stores = self.stores.iter().filter(|store| store.is_global);
        let global = |store: &StoreEntry| {
            let topic = store.source_topic.as_deref()?.into();
            let is_on_disk = store.spec.shape.is_on_disk();
            Some(GlobalStore { name: store.spec.name[..].into(), topic, is_on_disk })
        };
        stores.filter_map(global).collect()
    }

    fn topics_of(
        &self,
        id: i32,
        nodes: &[&NodeSpec],
        config: &StreamsConfig,
    ) -> Result<SubtopologyTopics> {
        let mut found = SubtopologyTopics { id, ..SubtopologyTopics::default() };
        let mut stores = BTreeSet::new();
        for node in nodes {
            match &node.kind {
                NodeKind::Source(source) => self.add_source_topics(&mut found, source, config),
                NodeKind::Sink { destination: Destination::Topic(topic), .. } => {
                    found.sinks.insert(self.decorated(topic, config));
                }
                NodeKind::Sink { .. } => {}
                NodeKind::Processor { stores: used, .. } => stores.extend(used.iter().cloned()),
            }
        }
        let used = self.stores.iter().filter(|store| stores.contains(&store.spec.name));
        for store in used.filter(|store| !store.is_global) {
            found.changelogs.extend(changelog(store, config)?);
        }
        for group in &self.copartitioned {
            // After `suppress`, a group names a processor instead of its sources, as it does in Kafka Streams.
            let mut group = group.clone();
            for node in self.nodes.iter().rev() {
                if matches!(node.kind, NodeKind::Processor { .. }) && group.contains(&node.name) {
                    group.extend(node.parents.iter().cloned());
                }
            }
            let sources = nodes.iter().filter(|node| group.contains(&node.name));
            let topics = sources.flat_map(|node| match &node.kind {
                NodeKind::Source(SourceSpec { topics: TopicSelection::Topics(topics), .. }) => {
                    &topics[..]
                }
                _ => &[],
            });
            let topics: BTreeSet<_> = topics.map(|topic| self.decorated(topic, config)).collect();
            if topics.len() > 1 {
                found.copartitioned.push(topics);
            }
        }
        Ok(found)
    }

    fn add_source_topics(
        &self,
        found: &mut SubtopologyTopics,
        source: &SourceSpec,
        config: &StreamsConfig,
    ) {
        let topics = match &source.topics {
            TopicSelection::Topics(topics) => topics,
            TopicSelection::Pattern(pattern) => {
                found.patterns.push(pattern.clone());
                return;
            }
        };
        for topic in topics {
            let name = self.decorated(topic, config);
            if let Some(partitions) = self.internal_topics.get(topic) {
                found.repartitions.insert(name.clone(), *partitions);
            } else if let Some(reset) = source.reset {
                found.resets.insert(name.clone(), reset);
            }
            found.sources.insert(name);
        }
    }
}

/// Changelog of a store, with the configuration that Kafka gives such topics.
fn changelog(store: &StoreEntry, config: &StreamsConfig) -> Result<Option<Changelog>> {
    let spec = &store.spec;
    let name: Arc<str> = spec.name[..].into();
    if let Some(topic) = &store.source_topic {
        return Ok(Some(Changelog { store: name, topic: topic[..].into(), configs: None }));
    }
    if !spec.is_logged {
        return Ok(None);
    }
    let mut configs = default_configs(spec, config)?;
    configs.extend(spec.changelog_configs.clone());
    if spec.is_uncompacted && !spec.is_timestamped {
        configs.insert("cleanup.policy".to_owned(), "delete".to_owned());
    }
    let topic = format!("{}-{}-changelog", config.application_id(), spec.name).into();
    Ok(Some(Changelog { store: name, topic, configs: Some(configs) }))
}

/// Settings for all internal topics, without their prefix.
fn topic_settings(config: &StreamsConfig) -> impl Iterator<Item = (String, String)> {
    config
        .settings()
        .filter_map(|(key, value)| Some((key.strip_prefix("topic.")?.to_owned(), value.to_owned())))
}

/// Configuration of a changelog, before that of the store itself.
fn default_configs(spec: &StoreSpec, config: &StreamsConfig) -> Result<BTreeMap<String, String>> {
    let policy = match spec.shape {
        Shape::Window { .. } | Shape::Session { .. } => "compact,delete",
        _ => "compact",
    };
    let mut configs = BTreeMap::from([
        ("cleanup.policy".to_owned(), policy.to_owned()),
        ("message.timestamp.type".to_owned(), "CreateTime".to_owned()),
    ]);
    configs.extend(topic_settings(config));
    // How long records are kept follows from the store, unless the store's own configuration says something else.
    match spec.shape {
        Shape::Window { retention, .. } | Shape::Session { retention, .. } => {
            let key = "windowstore.changelog.additional.retention.ms";
            let kept = retention.saturating_add(config.number_or_default(key)?);
            configs.insert("retention.ms".to_owned(), kept.to_string());
        }
        Shape::Versioned { retention } => {
            let lag = retention.saturating_add(DAY_MS);
            configs.insert("min.compaction.lag.ms".to_owned(), lag.to_string());
        }
        _ => {}
    }
    Ok(configs)
}
