//! The source, sink, repartition and changelog topics of each subtopology.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use regex::Regex;

use super::partitions::repartition_configs;
use super::{NodeKind, NodeSpec, SourceSpec, StoreEntry, Topology, compile_pattern};
use crate::config::StreamsConfig;
use crate::dsl::{AutoOffsetReset, TopicSelection};
use crate::error::Result;
use crate::store::{StoreShape, StoreSpec};
use crate::task::Destination;

const DAY_MS: i64 = 24 * 60 * 60 * 1000;
/// Most of a batch stage's changelog is obsolete within seconds, but the active segment is never
/// compacted. With the broker's default, each partition would keep and restore up to 1 GiB of it.
const STAGE_SEGMENT_BYTES: &str = "52428800";

/// A subtopology's topics, by full name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubtopologyTopics {
    /// Index of the subtopology.
    pub id: i32,
    /// Source topics, including repartition topics.
    pub sources: BTreeSet<Arc<str>>,
    /// Regular expressions for additional source topics.
    pub patterns: Vec<String>,
    /// Sink topics.
    pub sinks: BTreeSet<Arc<str>>,
    /// Repartition source topics, with their explicit partition counts, if any.
    pub repartitions: BTreeMap<Arc<str>, Option<i32>>,
    /// Changelogs for the subtopology's stores.
    pub changelogs: Vec<Changelog>,
    /// Topics that must have the same number of partitions.
    pub copartitioned: Vec<BTreeSet<Arc<str>>>,
    /// Per-topic overrides of `auto.offset.reset`.
    pub resets: BTreeMap<Arc<str>, AutoOffsetReset>,
}

/// Where to start reading a topic that has no committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FirstOffset {
    /// Apply an offset reset policy.
    Policy(AutoOffsetReset),
    /// Start at the first record that is no older than this duration.
    Age(Duration),
}

/// A store's changelog topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changelog {
    /// Name of the store.
    pub store: Arc<str>,
    /// Name of the topic.
    pub topic: Arc<str>,
    /// Configuration to create the topic with. `None` if a source topic serves as the changelog.
    pub configs: Option<BTreeMap<String, String>>,
}

/// A store that holds all partitions of a topic on every instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalStore {
    /// Name of the store.
    pub name: Arc<str>,
    /// The topic that populates the store.
    pub topic: Arc<str>,
    /// True if the store is persistent.
    pub is_on_disk: bool,
}

impl Topology {
    /// Returns the topics for each subtopology, excluding global subtopologies, which have no
    /// tasks.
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

    /// Returns the configuration for each repartition and changelog topic, as sent to the streams
    /// group coordinator. As in Kafka Streams, this includes source topics that serve as
    /// changelogs, even though they are never created.
    pub fn internal_topic_configs(
        &self,
        config: &StreamsConfig,
    ) -> Result<BTreeMap<Arc<str>, BTreeMap<String, String>>> {
        let mut found = BTreeMap::new();
        for topic in self.internal_topics.keys() {
            let mut configs = repartition_configs();
            configs.extend(topic_settings(config));
            found.insert(self.full_topic_name(topic, config), configs);
        }
        for store in self.stores.iter().filter(|store| !store.is_global) {
            let Some(Changelog { topic, configs, .. }) = self.changelog(store, config)? else {
                continue;
            };
            let configs = configs.map_or_else(|| default_configs(&store.spec, config), Ok)?;
            found.insert(topic, configs);
        }
        Ok(found)
    }

    /// Returns where to start reading a topic, or `None` if `auto.offset.reset` applies.
    pub fn first_offset(&self, topic: &str) -> Result<Option<FirstOffset>> {
        if let Some(age) = self.reset_ages.get(topic) {
            return Ok(Some(FirstOffset::Age(*age)));
        }
        for source in self.sources() {
            let Some(reset) = source.reset else { continue };
            let is_read = match &source.topics {
                TopicSelection::Topics(topics) => topics.iter().any(|read| read == topic),
                TopicSelection::Pattern(pattern) => compile_pattern(pattern)?.is_match(topic),
            };
            if is_read {
                return Ok(Some(FirstOffset::Policy(reset)));
            }
        }
        Ok(None)
    }

    /// Returns the source patterns, anchored to match whole topic names.
    pub fn source_patterns(&self) -> Result<Vec<Regex>> {
        let patterns = self.sources().filter_map(|source| match &source.topics {
            TopicSelection::Pattern(pattern) => Some(compile_pattern(pattern)),
            TopicSelection::Topics(_) => None,
        });
        patterns.collect()
    }

    /// Returns the global stores.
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
                    found.sinks.insert(self.full_topic_name(topic, config));
                }
                NodeKind::Sink { .. } => {}
                NodeKind::Processor { stores: used, .. } => stores.extend(used.iter().cloned()),
            }
        }
        let used = self.stores.iter().filter(|store| stores.contains(&store.spec.name));
        for store in used.filter(|store| !store.is_global) {
            found.changelogs.extend(self.changelog(store, config)?);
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
            let topics: BTreeSet<_> = sources
                .flat_map(|node| match &node.kind {
                    NodeKind::Source(SourceSpec {
                        topics: TopicSelection::Topics(topics), ..
                    }) => &topics[..],
                    _ => &[],
                })
                .map(|topic| self.full_topic_name(topic, config))
                .collect();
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
            let name = self.full_topic_name(topic, config);
            if let Some(partitions) = self.internal_topics.get(topic) {
                found.repartitions.insert(name.clone(), *partitions);
            } else if let Some(reset) = source.reset {
                found.resets.insert(name.clone(), reset);
            }
            found.sources.insert(name);
        }
    }

    /// Returns a store's changelog and its topic configuration, or `None` if it has no changelog.
    fn changelog(&self, store: &StoreEntry, config: &StreamsConfig) -> Result<Option<Changelog>> {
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
        if self.batch_stages().any(|stage| stage.state.as_ref() == Some(&spec.name)) {
            configs
                .entry("segment.bytes".to_owned())
                .or_insert_with(|| STAGE_SEGMENT_BYTES.to_owned());
        }
        let topic = format!("{}-{}-changelog", config.application_id(), spec.name).into();
        Ok(Some(Changelog { store: name, topic, configs: Some(configs) }))
    }
}

/// Returns the `topic.` settings with the prefix removed.
fn topic_settings(config: &StreamsConfig) -> impl Iterator<Item = (String, String)> {
    config
        .settings()
        .filter_map(|(key, value)| Some((key.strip_prefix("topic.")?.to_owned(), value.to_owned())))
}

/// Returns a changelog's configuration before store-specific overrides.
fn default_configs(spec: &StoreSpec, config: &StreamsConfig) -> Result<BTreeMap<String, String>> {
    let policy = match spec.shape {
        StoreShape::Window { .. } | StoreShape::Session { .. } => "compact,delete",
        _ => "compact",
    };
    let mut configs = BTreeMap::from([
        ("cleanup.policy".to_owned(), policy.to_owned()),
        ("message.timestamp.type".to_owned(), "CreateTime".to_owned()),
    ]);
    configs.extend(topic_settings(config));
    // Retention is derived from the store. Only the store's own configuration can override it.
    match spec.shape {
        StoreShape::Window { retention, .. } | StoreShape::Session { retention, .. } => {
            let key = "windowstore.changelog.additional.retention.ms";
            let kept = retention.saturating_add(config.number_or_default(key)?);
            configs.insert("retention.ms".to_owned(), kept.to_string());
        }
        StoreShape::Versioned { retention } => {
            let lag = retention.saturating_add(DAY_MS);
            configs.insert("min.compaction.lag.ms".to_owned(), lag.to_string());
        }
        _ => {}
    }
    Ok(configs)
}
