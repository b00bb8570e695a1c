//! Creates a task from a topology, resolving the configured serdes and handlers.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use super::{NodeKind, NodeSpec, SourceSpec, StoreEntry, Topology};
use crate::config::StreamsConfig;
use crate::dsl::TopicSelection;
use crate::error::{Error, Result};
use crate::serde::SerdeChoice;
use crate::store::StoreInstance;
use crate::task::{
    Destination, Node, NodeRole, SinkNode, SourceNode, SourceTopics, Task, TaskId, TaskSettings,
    TaskState,
};
use crate::value::Value;

/// Parameters for creating a task.
#[derive(Clone, Debug, Default)]
pub struct TaskOptions {
    /// The task ID, which includes the input partition.
    pub id: TaskId,
    /// The initial wall-clock time, in milliseconds since the Unix epoch.
    pub wall_clock: i64,
    /// Minimum interval between checks for closed windows, in milliseconds.
    pub emit_interval: i64,
}

impl Topology {
    /// Creates and initializes a task that runs the whole topology.
    pub fn start(&self, config: &StreamsConfig, options: &TaskOptions) -> Result<Task> {
        let mut task = self.task(config, options)?;
        task.init()?;
        Ok(task)
    }

    /// Creates a task that runs the whole topology. Restore its stores and call [`Task::init`]
    /// before processing.
    pub fn task(&self, config: &StreamsConfig, options: &TaskOptions) -> Result<Task> {
        config.check()?;
        let settings = TaskSettings {
            config: config.clone(),
            task_id: options.id.to_string(),
            partition: options.id.partition,
            cache_size: usize::try_from(config.cache_size()?).unwrap_or(0),
            max_idle_ms: config.max_task_idle_ms()?,
            emit_interval: options.emit_interval,
            deserialization: config.handler("deserialization.exception.handler")?,
            processing: config.handler("processing.exception.handler")?,
            production: config.handler("production.exception.handler")?,
            dead_letter_topic: config.dead_letter_topic(),
            keeps_source: config.dead_letter_topic().is_some()
                || config.get("processing.exception.handler").is_some()
                || config.get("production.exception.handler").is_some(),
            partition_count: Arc::new(|_| Ok(1)),
            wrapper: config.processor_wrapper()?,
            late_record_listener: config.late_record_listener.clone(),
        };
        let used = self.used_stores();
        let slot = |store: &&StoreEntry| self.create_store(store, config, settings.cache_size > 0);
        let slots = used.iter().map(slot).collect::<Result<_>>()?;
        let stores: HashMap<_, _> =
            used.iter().enumerate().map(|(id, store)| (&store.spec.name[..], id)).collect();
        let node = |node| self.task_node(node, config, &stores);
        let nodes = self.nodes.iter().map(node).collect::<Result<Vec<_>>>()?;
        let mut state = TaskState::new(settings, slots, nodes.len(), options.wall_clock);
        let stages = self.create_stages(config, &nodes, &mut state)?;
        Ok(Task::new(nodes, stages, state))
    }

    /// Serializes a key with a store's key serde. Fails if the store is unknown.
    pub fn key_bytes(&self, store: &str, key: &Value, config: &StreamsConfig) -> Result<Bytes> {
        let Some(store) = self.stores.iter().find(|entry| entry.spec.name == store) else {
            return Err(Error::argument(format!("Unknown store: {store}")));
        };
        self.create_store(store, config, false)?.key_bytes(key)
    }

    /// Serializes a key with a source topic's key serde. Fails if the topology does not read the
    /// topic.
    pub fn input_key_bytes(
        &self,
        topic: &str,
        key: &Value,
        config: &StreamsConfig,
    ) -> Result<Bytes> {
        let reads = |source: &&SourceSpec| match &source.topics {
            TopicSelection::Topics(topics) => {
                topics.iter().any(|read| *self.full_topic_name(read, config) == *topic)
            }
            TopicSelection::Pattern(pattern) => {
                super::compile_pattern(pattern).is_ok_and(|pattern| pattern.is_match(topic))
            }
        };
        let Some(source) = self.sources().find(reads) else {
            return Err(Error::argument(format!("Unknown topic: {topic}")));
        };
        config.serde(&source.key, &format!("topic {topic}"))?.serialize(topic, key)
    }

    /// Returns the stores in use, in cache flush order. Global stores come first.
    fn used_stores(&self) -> Vec<&StoreEntry> {
        let mut used: Vec<&StoreEntry> =
            self.stores.iter().filter(|store| store.is_global).collect();
        for node in &self.nodes {
            let NodeKind::Processor { stores, .. } = &node.kind else { continue };
            for name in stores {
                if !used.iter().any(|store| store.spec.name == *name) {
                    used.extend(self.stores.iter().find(|store| store.spec.name == *name));
                }
            }
        }
        used
    }

    fn create_store(
        &self,
        store: &StoreEntry,
        config: &StreamsConfig,
        has_cache: bool,
    ) -> Result<StoreInstance> {
        let spec = &store.spec;
        let owner = format!("store {}", spec.name);
        let serde = |choice: &SerdeChoice| config.serde(choice, &owner);
        let changelog: Arc<str> =
            format!("{}-{}-changelog", config.application_id(), spec.name).into();
        let serde_topic =
            store.source_topic.as_deref().map_or_else(|| changelog.clone(), Arc::from);
        let mut slot =
            StoreInstance::new(spec, serde(&spec.key)?, serde(&spec.value)?, serde_topic);
        slot.is_global = store.is_global;
        slot.gate = config.gate(&changelog).filter(|_| spec.is_logged);
        slot.changelog = spec.is_logged.then_some(changelog);
        if !has_cache {
            slot.cache = None;
        }
        Ok(slot)
    }

    fn task_node(
        &self,
        node: &NodeSpec,
        config: &StreamsConfig,
        stores: &HashMap<&str, usize>,
    ) -> Result<Node> {
        let serde = |choice: &SerdeChoice, kind: &str| {
            config.serde(choice, &format!("{kind} node {}", node.name))
        };
        let mut used = Vec::new();
        let role = match &node.kind {
            NodeKind::Source(source) => NodeRole::Source(SourceNode {
                topics: match &source.topics {
                    TopicSelection::Topics(topics) => SourceTopics::Named(
                        topics.iter().map(|topic| self.full_topic_name(topic, config)).collect(),
                    ),
                    TopicSelection::Pattern(pattern) => {
                        SourceTopics::Pattern(super::compile_pattern(pattern)?)
                    }
                },
                key: serde(&source.key, "source")?,
                value: serde(&source.value, "source")?,
                extractor: match &source.extractor {
                    Some(extractor) => extractor.clone(),
                    None => config.default_extractor()?,
                },
                is_global: self.is_global_source(node),
            }),
            NodeKind::Processor { supplier, stores: names } => {
                used.extend(names.iter().filter_map(|name| stores.get(&name[..]).copied()));
                NodeRole::Processor(supplier())
            }
            NodeKind::Sink { destination, key, value, partitioner } => {
                let destination = match destination {
                    Destination::Topic(topic) => {
                        Destination::Topic(self.full_topic_name(topic, config))
                    }
                    chosen @ Destination::Dynamic(_) => chosen.clone(),
                };
                NodeRole::Sink(SinkNode {
                    gate: match &destination {
                        Destination::Topic(topic) => config.gate(topic),
                        Destination::Dynamic(_) => None,
                    },
                    destination,
                    key: serde(key, "sink")?,
                    value: serde(value, "sink")?,
                    partitioner: partitioner.clone(),
                })
            }
        };
        // A node that names a parent twice gets each record twice.
        let times =
            |child: &NodeSpec| child.parents.iter().filter(|parent| **parent == node.name).count();
        let children = self
            .nodes
            .iter()
            .flat_map(|child| vec![self.indexes[&child.name]; times(child)])
            .collect();
        Ok(Node { name: node.name[..].into(), role, children, stores: used })
    }

    /// Returns a topic's full name. Internal topics are prefixed with the application ID.
    pub(super) fn full_topic_name(&self, topic: &str, config: &StreamsConfig) -> Arc<str> {
        if self.internal_topics.contains_key(topic) {
            return format!("{}-{topic}", config.application_id()).into();
        }
        topic.into()
    }
}
