//! Topologies: graphs of sources, processors, sinks and stores, connected by name.

mod batch;
mod copartition;
mod describe;
mod groups;
mod java_tree;
mod neighbors;
mod partitions;
mod start;
mod stores;
mod subtopologies;
mod topics;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ottla_java::regex::lenient_pattern;
use regex::Regex;

use crate::dsl::{AutoOffsetReset, Consumed, Produced, TopicChoice, TopicSelection};
use crate::error::{Error, Result};
use crate::extractor::TimestampExtractorRef;
use crate::serde::SerdeChoice;
use crate::store::StoreSpec;
use crate::task::batch::BatchStage;
use crate::task::{Destination, Operator, Processor, StreamPartitioner, UserProcessor};
use groups::NodeGroups;

pub use partitions::{InternalTopic, PartitionCounts, TaskPartitions, TaskPlan};
pub use start::TaskOptions;
pub(crate) use stores::global_source;
pub use topics::{Changelog, FirstOffset, GlobalStore, SubtopologyTopics};

/// Creates a node's processor for each task.
pub type ProcessorSupplier = Arc<dyn Fn() -> Box<dyn Processor> + Send + Sync>;

/// Creates a node's operator, custom or built-in, for each task.
pub(crate) type OperatorSupplier = Arc<dyn Fn() -> Box<dyn Operator> + Send + Sync>;

/// A graph of processors that reads from and writes to topics.
///
/// Build one from streams and tables with `StreamsBuilder`, or add nodes directly with the methods
/// of this type.
#[derive(Clone, Default)]
pub struct Topology {
    /// Nodes in insertion order, parents first.
    nodes: Vec<NodeSpec>,
    indexes: HashMap<String, usize>,
    stores: Vec<StoreEntry>,
    groups: NodeGroups,
    /// Repartition topics, with their explicit partition counts, if any.
    internal_topics: BTreeMap<String, Option<i32>>,
    global_topics: HashSet<String>,
    /// Names of sources whose topics must have the same number of partitions.
    copartitioned: Vec<HashSet<String>>,
    /// The duration-based offset reset for each topic that has one.
    reset_ages: BTreeMap<String, Duration>,
    batch_stages: Vec<BatchStage>,
}

#[derive(Clone)]
struct NodeSpec {
    name: String,
    parents: Vec<String>,
    kind: NodeKind,
}

#[derive(Clone)]
enum NodeKind {
    Source(SourceSpec),
    Processor {
        supplier: OperatorSupplier,
        stores: Vec<String>,
    },
    Sink {
        destination: Destination,
        key: SerdeChoice,
        value: SerdeChoice,
        partitioner: Option<StreamPartitioner>,
    },
}

/// A source in a topology.
#[derive(Clone)]
pub(crate) struct SourceSpec {
    pub topics: TopicSelection,
    pub key: SerdeChoice,
    pub value: SerdeChoice,
    pub extractor: Option<TimestampExtractorRef>,
    pub reset: Option<AutoOffsetReset>,
}

/// A sink in a topology.
#[derive(Clone)]
pub(crate) struct SinkSpec {
    pub topic: TopicChoice,
    pub key: SerdeChoice,
    pub value: SerdeChoice,
    pub partitioner: Option<StreamPartitioner>,
}

impl SinkSpec {
    fn new(topic: TopicChoice, produced: Produced) -> Self {
        let key = SerdeChoice::key(produced.key_serde);
        let value = SerdeChoice::value(produced.value_serde);
        Self { topic, key, value, partitioner: None }
    }
}

#[derive(Clone)]
struct StoreEntry {
    spec: StoreSpec,
    is_global: bool,
    /// The source topic that doubles as the store's changelog, if any.
    source_topic: Option<String>,
    users: Vec<String>,
}

impl Topology {
    /// Creates an empty topology.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a source that reads topics.
    pub fn add_source(
        &mut self,
        name: &str,
        topics: impl Into<TopicSelection>,
        consumed: Consumed,
    ) -> Result<&mut Self> {
        let source = SourceSpec {
            topics: topics.into(),
            key: SerdeChoice::key(consumed.key_serde),
            value: SerdeChoice::value(consumed.value_serde),
            extractor: consumed.timestamp_extractor,
            reset: consumed.offset_reset_policy,
        };
        self.source(name, source)
    }

    /// Starts reading `topic` at records no older than `age` if there is no committed offset, like
    /// Kafka's `AutoOffsetReset.byDuration`. Takes precedence over the source's policy.
    pub fn reset_offset_by_duration(&mut self, topic: &str, age: Duration) -> &mut Self {
        self.reset_ages.insert(topic.to_owned(), age);
        self
    }

    pub(crate) fn source(&mut self, name: &str, source: SourceSpec) -> Result<&mut Self> {
        self.check_new(name)?;
        match &source.topics {
            TopicSelection::Topics(topics) => {
                if topics.is_empty() {
                    return Err(Error::topology("You must provide at least one topic"));
                }
                topics.iter().try_for_each(|topic| self.check_unread(topic))?;
            }
            TopicSelection::Pattern(pattern) => {
                let compiled = compile_pattern(pattern)?;
                if self.read_topics().any(|topic| compiled.is_match(topic)) {
                    return Err(Error::topology(format!(
                        "Pattern {pattern} will match a topic that has already been registered by another source."
                    )));
                }
            }
        }
        self.add(name, &[], NodeKind::Source(source));
        Ok(self)
    }

    /// Adds a custom processor. Fails if the name is taken or a parent is invalid.
    pub fn add_processor(
        &mut self,
        name: &str,
        supplier: ProcessorSupplier,
        parents: &[&str],
    ) -> Result<&mut Self> {
        self.processor(name, operator_supplier(supplier), parents)
    }

    pub(crate) fn processor(
        &mut self,
        name: &str,
        supplier: OperatorSupplier,
        parents: &[&str],
    ) -> Result<&mut Self> {
        self.check_new(name)?;
        self.check_parents("Processor", name, parents)?;
        self.add(name, parents, NodeKind::Processor { supplier, stores: Vec::new() });
        Ok(self)
    }

    /// Adds a sink that writes to a fixed topic or to a topic chosen for each record.
    pub fn add_sink(
        &mut self,
        name: &str,
        topic: impl Into<TopicChoice>,
        produced: Produced,
        parents: &[&str],
    ) -> Result<&mut Self> {
        self.sink(name, SinkSpec::new(topic.into(), produced), parents)
    }

    /// Like `add_sink`, with a custom partitioner.
    pub fn add_partitioned_sink(
        &mut self,
        name: &str,
        topic: impl Into<TopicChoice>,
        produced: Produced,
        partitioner: StreamPartitioner,
        parents: &[&str],
    ) -> Result<&mut Self> {
        let sink = SinkSpec::new(topic.into(), produced);
        self.sink(name, SinkSpec { partitioner: Some(partitioner), ..sink }, parents)
    }

    pub(crate) fn sink(
        &mut self,
        name: &str,
        sink: SinkSpec,
        parents: &[&str],
    ) -> Result<&mut Self> {
        self.check_new(name)?;
        self.check_parents("Sink", name, parents)?;
        let SinkSpec { topic, key, value, partitioner } = sink;
        let destination = match topic {
            TopicChoice::Topic(topic) => Destination::Topic(topic.into()),
            TopicChoice::Chosen(chosen) => Destination::Dynamic(chosen),
        };
        self.add(name, parents, NodeKind::Sink { destination, key, value, partitioner });
        Ok(self)
    }

    fn add(&mut self, name: &str, parents: &[&str], kind: NodeKind) {
        self.groups.add(name);
        parents.iter().for_each(|parent| self.groups.unite(name, parent));
        self.indexes.insert(name.to_owned(), self.nodes.len());
        let parents = parents.iter().map(|parent| (*parent).to_owned()).collect();
        self.nodes.push(NodeSpec { name: name.to_owned(), parents, kind });
    }

    fn node(&self, name: &str) -> Option<&NodeSpec> {
        self.indexes.get(name).map(|index| &self.nodes[*index])
    }

    fn check_new(&self, name: &str) -> Result<()> {
        if self.indexes.contains_key(name) {
            return Err(Error::topology(format!("Processor {name} is already added.")));
        }
        Ok(())
    }

    fn check_parents(&self, kind: &str, name: &str, parents: &[&str]) -> Result<()> {
        if parents.is_empty() {
            return Err(Error::topology(format!("{kind} {name} must have at least one parent")));
        }
        for parent in parents {
            if *parent == name {
                return Err(Error::topology(format!(
                    "Processor {name} cannot be a predecessor of itself."
                )));
            }
            match self.node(parent).map(|node| &node.kind) {
                None => {
                    return Err(Error::topology(format!(
                        "Predecessor processor {parent} is not added yet for {name}"
                    )));
                }
                Some(NodeKind::Sink { .. }) => {
                    return Err(Error::topology(format!("Sink {parent} cannot be used a parent.")));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    fn check_unread(&self, topic: &str) -> Result<()> {
        if self.read_topics().any(|read| read == topic) {
            return Err(Error::topology(format!(
                "Topic {topic} has already been registered by another source."
            )));
        }
        for source in self.sources() {
            if let TopicSelection::Pattern(pattern) = &source.topics
                && compile_pattern(pattern)?.is_match(topic)
            {
                return Err(Error::topology(format!(
                    "Topic {topic} matches a Pattern already registered by another source."
                )));
            }
        }
        Ok(())
    }

    fn sources(&self) -> impl Iterator<Item = &SourceSpec> {
        self.nodes.iter().filter_map(|node| match &node.kind {
            NodeKind::Source(source) => Some(source),
            _ => None,
        })
    }

    fn read_topics(&self) -> impl Iterator<Item = &String> {
        self.sources().flat_map(|source| match &source.topics {
            TopicSelection::Topics(topics) => topics.as_slice(),
            TopicSelection::Pattern(_) => &[],
        })
    }

    pub(crate) fn add_internal_topic(&mut self, topic: &str, partitions: Option<i32>) {
        self.internal_topics.insert(topic.to_owned(), partitions);
    }

    pub(crate) fn copartition(&mut self, sources: HashSet<String>) {
        self.copartitioned.push(sources);
    }

    /// Replaces a merged source with its replacement in all copartition groups.
    pub(crate) fn replace_copartitioned(&mut self, replaced: &str, by: &str) {
        for group in self.copartitioned.iter_mut().filter(|group| group.contains(replaced)) {
            group.remove(replaced);
            group.insert(by.to_owned());
        }
    }

    /// Rejects copartitioned repartition topics whose explicit partition counts differ.
    pub(crate) fn check_copartitioned(&self) -> Result<()> {
        for group in &self.copartitioned {
            let topics =
                group.iter().filter_map(|name| self.node(name)).flat_map(|node| match &node.kind {
                    NodeKind::Source(SourceSpec {
                        topics: TopicSelection::Topics(topics), ..
                    }) => topics.as_slice(),
                    _ => &[],
                });
            let partitions: BTreeMap<_, _> = topics
                .map(|topic| (topic, self.internal_topics.get(topic).copied().flatten()))
                .collect();
            let mut numbers = partitions.values();
            let Some(first) = numbers.next() else { continue };
            if partitions.values().all(Option::is_some) && numbers.any(|number| number != first) {
                return Err(Error::topology(format!(
                    "Following topics do not have the same number of partitions: [{partitions:?}]"
                )));
            }
        }
        Ok(())
    }
}

pub(crate) fn operator_supplier(supplier: ProcessorSupplier) -> OperatorSupplier {
    Arc::new(move || Box::new(UserProcessor(Mutex::new(supplier()))))
}

/// Compiles a pattern so that it must match the whole topic name.
fn compile_pattern(pattern: &str) -> Result<Regex> {
    Regex::new(&format!("^(?:{})$", lenient_pattern(pattern)))
        .map_err(|error| Error::topology(format!("Pattern {pattern}: {error}")))
}
