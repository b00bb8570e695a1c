//! Converts the plan to a topology. Each step adds its nodes, topics and stores.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{NodeId, Plan, ROOT, SourceTable};
use crate::dsl::{TopicChoice, TopicSelection};
use crate::error::{Error, Result};
use crate::extractor::FailOnInvalidTimestamp;
use crate::operators::{Filter, TableSource, TableStore, supply};
use crate::serde::SerdeChoice;
use crate::store::{StoreShape, StoreSpec};
use crate::task::StreamPartitioner;
use crate::topology::{OperatorSupplier, SinkSpec, SourceSpec, Topology};

/// A plan node's operation.
#[derive(Clone)]
pub(crate) enum Step {
    Root,
    Source(SourceSpec),
    /// A table read from a topic: a source node, and a processor that converts its records to
    /// updates.
    TableSource {
        source: (String, SourceSpec),
        processor: String,
        table: SourceTable,
        store: StoreSpec,
    },
    GlobalStore {
        source: (String, SourceSpec),
        processor: (String, OperatorSupplier),
        store: StoreSpec,
    },
    Store(StoreSpec),
    /// A processor, with the existing stores that it connects to and optionally a store that it
    /// owns.
    Processor {
        supplier: OperatorSupplier,
        stores: Vec<String>,
        own_store: Option<StoreSpec>,
    },
    /// Converts a stream to a table.
    ToTable {
        table: SourceTable,
        store: StoreSpec,
    },
    /// A stream-table join with a grace period.
    BufferedJoin {
        supplier: OperatorSupplier,
        stores: Vec<String>,
        buffer: String,
        grace: i64,
    },
    StreamJoin(Box<JoinedStreams>),
    TableJoin(Box<JoinedTables>),
    Repartition(Repartition),
    Sink(SinkSpec),
}

/// A repartition topic with its sink and source nodes.
#[derive(Clone)]
pub(crate) struct Repartition {
    pub topic: String,
    pub sink: String,
    pub source: String,
    /// The node before the sink that can drop null-key records. `None` for tables.
    pub filter: Option<String>,
    pub keeps_null_keys: bool,
    pub key: SerdeChoice,
    pub value: SerdeChoice,
    pub partitions: Option<i32>,
    pub partitioner: Option<StreamPartitioner>,
    /// True if the optimizer may merge this topic with others.
    pub is_optional: bool,
}

/// The nodes and stores of a stream-stream join.
#[derive(Clone)]
pub(crate) struct JoinedStreams {
    /// Names of the nodes that store each side's records.
    pub windows: [String; 2],
    pub sides: [(String, OperatorSupplier); 2],
    pub merge: OperatorSupplier,
    pub stores: [StoreSpec; 2],
    pub outer: Option<StoreSpec>,
    /// The operator that replaces both sides in a self-join.
    pub self_join: OperatorSupplier,
    pub is_self_join: bool,
}

/// The nodes and stores of a table-table join.
#[derive(Clone)]
pub(crate) struct JoinedTables {
    pub parents: [String; 2],
    pub sides: [(String, OperatorSupplier); 2],
    /// The stores that each side reads to look up the other side's rows.
    pub stores: [Vec<String>; 2],
    pub merge: OperatorSupplier,
    pub own_store: Option<StoreSpec>,
}

impl Plan {
    /// Optimizes the plan as configured and builds the topology.
    pub fn build(&mut self) -> Result<Topology> {
        self.merge_sources()?;
        self.optimize()?;
        self.propagate_versioning()?;
        self.check_names()?;
        let mut queue = BTreeSet::from([(0, ROOT)]);
        while let Some((_, id)) = queue.pop_first() {
            let node = self.node(id);
            let is_ready = node.parents.iter().all(|parent| self.node(*parent).is_written);
            if is_ready && !node.is_written {
                self.write(id)?;
                self.node_mut(id).is_written = true;
            }
            let children = self.node(id).children.iter();
            queue.extend(children.map(|child| (self.node(*child).priority + 1, *child)));
        }
        self.topology.check_copartitioned()?;
        Ok(self.topology.clone())
    }

    fn write(&mut self, id: NodeId) -> Result<()> {
        let node = self.node(id);
        let name = node.name.clone();
        let step = node.step.clone();
        let parents: Vec<String> =
            node.parents.iter().map(|parent| self.node(*parent).name.clone()).collect();
        let parents: Vec<&str> = parents.iter().map(String::as_str).collect();
        let topology = &mut self.topology;
        match step {
            Step::Root => {}
            Step::Source(source) => {
                topology.source(&name, source)?;
            }
            Step::Sink(sink) => {
                topology.sink(&name, sink, &parents)?;
            }
            Step::Store(store) => {
                topology.store(store, &[])?;
            }
            Step::Processor { supplier, stores, own_store } => {
                topology.processor(&name, supplier, &parents)?;
                if let Some(own_store) = own_store {
                    topology.store(own_store, &[&name])?;
                }
                connect(topology, &name, &stores)?;
            }
            Step::ToTable { table, store } => {
                write_table(topology, &name, &parents, &table, store)?
            }
            Step::TableSource { source, processor, table, store } => {
                let reuses = self.config.optimizations()?.reuse_source_topics;
                let TopicSelection::Topics(topics) = source.1.topics.clone() else { return Ok(()) };
                topology.source(&source.0, source.1)?;
                let store_name = store.name.clone();
                write_table(topology, &processor, &[&source.0], &table, store)?;
                if let (true, true, Some(topic)) =
                    (reuses, table.is_stored.is_set(), topics.first())
                {
                    topology.log_to_source(&store_name, topic)?;
                }
            }
            Step::GlobalStore {
                source: (source, spec),
                processor: (processor, supplier),
                store,
            } => {
                topology.global_store(store, &source, spec, &processor, supplier)?;
            }
            Step::BufferedJoin { supplier, stores, buffer, grace } => {
                topology.processor(&name, supplier, &parents)?;
                topology.connect_processor_and_state_stores(&name, &[&buffer])?;
                connect(topology, &name, &stores)?;
                check_history(topology, &stores, grace)?;
            }
            Step::StreamJoin(join) => write_stream_join(topology, &name, *join)?,
            Step::TableJoin(join) => write_table_join(topology, &name, *join)?,
            Step::Repartition(repartition) => write_repartition(topology, &parents, repartition)?,
        }
        Ok(())
    }
}

fn connect(topology: &mut Topology, processor: &str, stores: &[String]) -> Result<()> {
    if !stores.is_empty() {
        let stores: Vec<&str> = stores.iter().map(String::as_str).collect();
        topology.connect_processor_and_state_stores(processor, &stores)?;
    }
    Ok(())
}

/// Adds a table's source processor, and its store if the table is materialized.
fn write_table(
    topology: &mut Topology,
    name: &str,
    parents: &[&str],
    table: &SourceTable,
    store: StoreSpec,
) -> Result<()> {
    let source = table.clone();
    let supplier = supply(move || {
        let is_stored = source.is_stored.is_set();
        TableSource(is_stored.then(|| TableStore::new(&source.store, source.sends_old.is_set())))
    });
    topology.processor(name, supplier, parents)?;
    if table.is_stored.is_set() {
        topology.store(store, &[name])?;
    }
    Ok(())
}

fn check_history(topology: &Topology, stores: &[String], grace: i64) -> Result<()> {
    for store in stores {
        match topology.store_spec(store).map(|store| store.shape) {
            Some(StoreShape::Versioned { retention }) if grace > retention => {
                return Err(Error::argument("History retention must be at least grace period."));
            }
            Some(StoreShape::Versioned { .. }) => {}
            _ => {
                return Err(Error::argument(
                    "KTable must be versioned to use a grace period in a stream table join.",
                ));
            }
        }
    }
    Ok(())
}

fn write_stream_join(topology: &mut Topology, name: &str, join: JoinedStreams) -> Result<()> {
    let [this_window, other_window] = &join.windows;
    let [this_store, other_store] = join.stores;
    if join.is_self_join {
        topology.processor(name, join.self_join, &[this_window])?;
        topology.store(this_store, &[this_window, name])?;
        return Ok(());
    }
    let [(this, this_supplier), (other, other_supplier)] = join.sides;
    topology.processor(&this, this_supplier, &[this_window])?;
    topology.processor(&other, other_supplier, &[other_window])?;
    topology.processor(name, join.merge, &[&this, &other])?;
    topology.store(this_store, &[this_window, &other])?;
    topology.store(other_store, &[other_window, &this])?;
    if let Some(outer) = join.outer {
        topology.store(outer, &[&this, &other])?;
    }
    Ok(())
}

fn write_table_join(topology: &mut Topology, name: &str, join: JoinedTables) -> Result<()> {
    let [(this, this_supplier), (other, other_supplier)] = join.sides;
    topology.processor(&this, this_supplier, &[&join.parents[0]])?;
    topology.processor(&other, other_supplier, &[&join.parents[1]])?;
    topology.processor(name, join.merge, &[&this, &other])?;
    connect(topology, &this, &join.stores[0])?;
    connect(topology, &other, &join.stores[1])?;
    if let Some(own_store) = join.own_store {
        topology.store(own_store, &[name])?;
    }
    Ok(())
}

fn write_repartition(topology: &mut Topology, parents: &[&str], step: Repartition) -> Result<()> {
    topology.add_internal_topic(&step.topic, step.partitions);
    let sink = SinkSpec {
        topic: TopicChoice::Topic(step.topic.clone()),
        key: step.key.clone(),
        value: step.value.clone(),
        partitioner: step.partitioner,
    };
    match &step.filter {
        Some(filter) => {
            let keeps_null_keys = step.keeps_null_keys;
            let supplier = supply(move || Filter {
                predicate: Arc::new(move |key, _| Ok(keeps_null_keys || key.is_some())),
                expected: true,
            });
            topology.processor(filter, supplier, parents)?;
            topology.sink(&step.sink, sink, &[filter])?;
        }
        None => {
            topology.sink(&step.sink, sink, parents)?;
        }
    }
    let source = SourceSpec {
        topics: step.topic[..].into(),
        key: step.key,
        value: step.value,
        extractor: Some(Arc::new(FailOnInvalidTimestamp)),
        reset: None,
    };
    topology.source(&step.source, source)?;
    Ok(())
}
