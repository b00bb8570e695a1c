//! Record streams, in which each record is an independent event.

use std::cell::Cell;
use std::collections::HashSet;
use std::rc::Rc;
use std::sync::{Arc, Mutex};

use super::grouped::GroupedStream;
use super::repartition::repartition;
use super::table::{Table, TableParts};
use super::{Grouped, Materialized, PlanRef, Produced, Repartitioned, TopicChoice};
use crate::error::Result;
use crate::functions::{Action, FlatMapper, FlatValueMapper, Mapper, PairMapper, Predicate};
use crate::operators::{
    Filter, FlatMap, FlatMapValues, ForEach, Map, MapValues, PassThrough, supply,
};
use crate::plan::{GraphNode, NodeId, ROOT, SourceTable, Step, TableOrigin};
use crate::serde::{SerdeChoice, SerdeRef};
use crate::store::StoreBuilder;
use crate::task::{FixedKeyProcessor, StreamPartitioner, UserFixedKeyProcessor};
use crate::topology::{OperatorSupplier, ProcessorSupplier, SinkSpec, operator_supplier};

/// A stream of records.
#[derive(Clone)]
pub struct Stream {
    pub(crate) plan: PlanRef,
    pub(super) name: String,
    pub(crate) key: Option<SerdeRef>,
    pub(crate) value: Option<SerdeRef>,
    /// Names of the sources that the records come from.
    pub(super) sources: HashSet<String>,
    /// True if keys have changed since the records were partitioned.
    pub(super) is_rekeyed: bool,
    pub(super) node: NodeId,
    /// The repartition topic shared by this stream's joins.
    pub(super) repartitioned: Rc<Cell<Option<NodeId>>>,
    /// Partitioner for the next sink or repartition topic.
    partitioner: Option<StreamPartitioner>,
}

/// Creates a node's fixed-key processor for each task.
pub type FixedKeyProcessorSupplier = Arc<dyn Fn() -> Box<dyn FixedKeyProcessor> + Send + Sync>;

impl Stream {
    pub(super) fn new(
        plan: &PlanRef,
        name: String,
        key: Option<SerdeRef>,
        value: Option<SerdeRef>,
        sources: HashSet<String>,
        node: NodeId,
    ) -> Self {
        let plan = plan.clone();
        let repartitioned = Rc::default();
        Self {
            plan,
            name,
            key,
            value,
            sources,
            is_rekeyed: false,
            node,
            repartitioned,
            partitioner: None,
        }
    }

    /// Returns the stream that a child node produces, with the same serdes.
    pub(super) fn child(&self, name: String, node: NodeId) -> Self {
        let mut next = self.clone();
        next.name = name;
        next.node = node;
        next.repartitioned = Rc::default();
        next.partitioner = None;
        next
    }

    /// Sets the partitioner for an immediately following [`to`](Self::to) or
    /// [`repartition`](Self::repartition).
    #[must_use]
    pub fn partitioned_by(&self, partitioner: StreamPartitioner) -> Self {
        Self { partitioner: Some(partitioner), ..self.clone() }
    }

    /// Adds a stateless step.
    fn step(
        &self,
        name: Option<&str>,
        prefix: &str,
        supplier: OperatorSupplier,
        change: impl FnOnce(&mut GraphNode),
    ) -> Result<Self> {
        let mut plan = self.plan.get();
        let name = plan.name_or(name, prefix)?;
        let step = Step::Processor { supplier, stores: Vec::new(), own_store: None };
        let mut node = GraphNode::new(&name, step);
        change(&mut node);
        let node = plan.add(&[self.node], node);
        Ok(self.child(name, node))
    }

    /// Returns the name of the node that produces the stream.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Fills in the serdes that the stream does not have yet.
    pub(crate) fn with_default_serdes(mut self, key: SerdeRef, value: SerdeRef) -> Self {
        self.key.get_or_insert(key);
        self.value.get_or_insert(value);
        self
    }

    fn without_value_serde(mut self) -> Self {
        self.value = None;
        self
    }

    fn rekeyed(mut self) -> Self {
        self.key = None;
        self.is_rekeyed = true;
        self
    }

    /// Keeps the records that match `predicate`.
    pub fn filter(&self, predicate: Predicate, name: Option<&str>) -> Result<Self> {
        let supplier = supply(move || Filter { predicate: predicate.clone(), expected: true });
        self.step(name, "KSTREAM-FILTER-", supplier, |_| {})
    }

    /// Drops the records that match `predicate`.
    pub fn filter_not(&self, predicate: Predicate, name: Option<&str>) -> Result<Self> {
        let supplier = supply(move || Filter { predicate: predicate.clone(), expected: false });
        self.step(name, "KSTREAM-FILTER-", supplier, |_| {})
    }

    /// Maps each record to a new key and value.
    pub fn map(&self, mapper: PairMapper, name: Option<&str>) -> Result<Self> {
        let supplier = supply(move || Map(mapper.clone()));
        let stream = self.step(name, "KSTREAM-MAP-", supplier, |node| node.changes_key = true)?;
        Ok(stream.rekeyed().without_value_serde())
    }

    /// Maps each record to a new value.
    pub fn map_values(&self, mapper: Mapper, name: Option<&str>) -> Result<Self> {
        let supplier = supply(move || MapValues(mapper.clone()));
        let changes = |node: &mut GraphNode| node.changes_value = true;
        Ok(self.step(name, "KSTREAM-MAPVALUES-", supplier, changes)?.without_value_serde())
    }

    /// Maps each record to a new key.
    pub fn select_key(&self, mapper: Mapper, name: Option<&str>) -> Result<Self> {
        let mapper: PairMapper =
            Arc::new(move |key, value| Ok((mapper(key, value)?, value.cloned())));
        let supplier = supply(move || Map(mapper.clone()));
        let changes = |node: &mut GraphNode| node.changes_key = true;
        Ok(self.step(name, "KSTREAM-KEY-SELECT-", supplier, changes)?.rekeyed())
    }

    /// Maps each record to zero or more records.
    pub fn flat_map(&self, mapper: FlatMapper, name: Option<&str>) -> Result<Self> {
        let supplier = supply(move || FlatMap(mapper.clone()));
        let changes = |node: &mut GraphNode| node.changes_key = true;
        let stream = self.step(name, "KSTREAM-FLATMAP-", supplier, changes)?;
        Ok(stream.rekeyed().without_value_serde())
    }

    /// Maps each record to zero or more values with the same key.
    pub fn flat_map_values(&self, mapper: FlatValueMapper, name: Option<&str>) -> Result<Self> {
        let supplier = supply(move || FlatMapValues(mapper.clone()));
        let changes = |node: &mut GraphNode| node.changes_value = true;
        Ok(self.step(name, "KSTREAM-FLATMAPVALUES-", supplier, changes)?.without_value_serde())
    }

    /// Calls `action` on each record and forwards the record unchanged.
    pub fn peek(&self, action: Action, name: Option<&str>) -> Result<Self> {
        let supplier = supply(move || ForEach { action: action.clone(), forwards: true });
        self.step(name, "KSTREAM-PEEK-", supplier, |_| {})
    }

    /// Calls `action` on each record. This is a terminal operation.
    pub fn for_each(&self, action: Action, name: Option<&str>) -> Result<()> {
        let supplier = supply(move || ForEach { action: action.clone(), forwards: false });
        self.step(name, "KSTREAM-FOREACH-", supplier, |_| {}).map(|_| ())
    }

    /// Calls `action` to print each record. This is a terminal operation.
    pub fn print(&self, action: Action, name: Option<&str>) -> Result<()> {
        let supplier = supply(move || ForEach { action: action.clone(), forwards: false });
        self.step(name, "KSTREAM-PRINTER-", supplier, |_| {}).map(|_| ())
    }

    /// Merges this stream with `other`.
    pub fn merge(&self, other: &Self, name: Option<&str>) -> Result<Self> {
        let mut plan = self.plan.get();
        let name = plan.name_or(name, "KSTREAM-MERGE-")?;
        let step = Step::Processor {
            supplier: supply(|| PassThrough),
            stores: Vec::new(),
            own_store: None,
        };
        let mut node = GraphNode::new(&name, step);
        node.is_merge = true;
        let node = plan.add(&[self.node, other.node], node);
        let mut merged = self.child(name, node);
        merged.key = None;
        merged.value = None;
        merged.sources.extend(other.sources.iter().cloned());
        merged.is_rekeyed |= other.is_rekeyed;
        Ok(merged)
    }

    /// Repartitions the stream by key through an internal topic.
    pub fn repartition(&self, options: Repartitioned) -> Result<Self> {
        let mut plan = self.plan.get();
        let name = match options.name {
            Some(name) => {
                super::check_name(&name)?;
                name
            }
            None => plan.new_name("KSTREAM-REPARTITION-"),
        };
        let value = options.value_serde.or_else(|| self.value.clone());
        let mut step = repartition(&mut plan, options.key_serde.clone(), value.clone(), &name);
        step.is_optional = false;
        step.partitions = options.number_of_partitions;
        step.partitioner = self.partitioner.clone();
        let source = step.source.clone();
        let node = plan.add(&[self.node], GraphNode::new(&source, Step::Repartition(step)));
        drop(plan);
        let key = options.key_serde.or_else(|| self.key.clone());
        Ok(Self::new(&self.plan, source.clone(), key, value, HashSet::from([source]), node))
    }

    /// Writes the records to a topic.
    pub fn to(&self, topic: impl Into<TopicChoice>, options: Produced) -> Result<()> {
        let mut plan = self.plan.get();
        let name = plan.name_or(options.name.as_deref(), "KSTREAM-SINK-")?;
        let key = SerdeChoice::key(options.key_serde.or_else(|| self.key.clone()));
        let value = SerdeChoice::value(options.value_serde.or_else(|| self.value.clone()));
        let topic = topic.into();
        let partitioner = self.partitioner.clone();
        let sink = SinkSpec { topic, key, value, partitioner };
        plan.add(&[self.node], GraphNode::new(&name, Step::Sink(sink)));
        Ok(())
    }

    /// Converts the stream to a table that holds the latest value for each key.
    pub fn to_table(
        &self,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        let mut plan = self.plan.get();
        let name = plan.name_or(name, "KSTREAM-TOTABLE-")?;
        let materialized = materialized.unwrap_or_else(|| Materialized {
            key_serde: self.key.clone(),
            value_serde: self.value.clone(),
            ..Materialized::default()
        });
        let store_options = plan.materialize(materialized, "KSTREAM-TOTABLE-")?;
        let key = store_options.options.key_serde.clone().or_else(|| self.key.clone());
        let value = store_options.options.value_serde.clone().or_else(|| self.value.clone());
        let (parent, sources) = if self.is_rekeyed {
            let step = repartition(&mut plan, key.clone(), value.clone(), &name);
            let source = step.source.clone();
            let node = GraphNode::new(&source, Step::Repartition(step));
            (plan.add(&[self.node], node), HashSet::from([source]))
        } else {
            (self.node, self.sources.clone())
        };
        let table = SourceTable::new(&store_options.name, store_options.is_queryable);
        let step = Step::ToTable { table: table.clone(), store: store_options.row_store() };
        let mut node = GraphNode::new(&name, step);
        node.is_versioned = Some(store_options.is_versioned());
        let node = plan.add(&[parent], node);
        drop(plan);
        let origin = Rc::new(TableOrigin::Source(table));
        let store_name = store_options.queryable_name();
        Ok(Table::new(
            &self.plan,
            TableParts { name, key, value, sources, node, origin, store_name },
        ))
    }

    /// Groups the records by a new key.
    pub fn group_by(&self, mapper: Mapper, grouped: Option<Grouped>) -> Result<GroupedStream> {
        let grouped = grouped
            .unwrap_or_else(|| Grouped { value_serde: self.value.clone(), ..Grouped::default() });
        let stream = self.select_key(mapper, grouped.name.as_deref())?;
        Ok(GroupedStream::new(stream, grouped))
    }

    /// Groups the records by their key.
    pub fn group_by_key(&self, grouped: Option<Grouped>) -> GroupedStream {
        let grouped = grouped.unwrap_or_else(|| Grouped {
            name: None,
            key_serde: self.key.clone(),
            value_serde: self.value.clone(),
        });
        GroupedStream::new(self.clone(), grouped)
    }

    /// Applies a custom processor, which can access the named stores.
    pub fn process(
        &self,
        supplier: ProcessorSupplier,
        stores: &[&str],
        name: Option<&str>,
    ) -> Result<Self> {
        let stream =
            self.processor(name, "KSTREAM-PROCESSOR-", operator_supplier(supplier), stores)?;
        Ok(stream.rekeyed().without_value_serde())
    }

    /// Applies a custom processor that cannot change keys.
    pub fn process_values(
        &self,
        supplier: FixedKeyProcessorSupplier,
        stores: &[&str],
        name: Option<&str>,
    ) -> Result<Self> {
        let supplier = supply(move || UserFixedKeyProcessor(Mutex::new(supplier())));
        let stream = self.processor(name, "KSTREAM-PROCESSVALUES-", supplier, stores)?;
        Ok(stream.without_value_serde())
    }

    /// Adds a store that processors can be connected to.
    pub(crate) fn add_state_store(&self, store: &StoreBuilder) {
        let node = GraphNode::new(store.name(), Step::Store(store.0.clone()));
        self.plan.get().add(&[ROOT], node);
    }

    /// Adds a processor. Unlike other steps, a named processor does not consume a name index.
    fn processor(
        &self,
        name: Option<&str>,
        prefix: &str,
        supplier: OperatorSupplier,
        stores: &[&str],
    ) -> Result<Self> {
        let mut plan = self.plan.get();
        let name = match name {
            Some(name) => {
                super::check_name(name)?;
                name.to_owned()
            }
            None => plan.new_name(prefix),
        };
        let stores = stores.iter().map(|store| (*store).to_owned()).collect();
        let node = GraphNode::new(&name, Step::Processor { supplier, stores, own_store: None });
        let node = plan.add(&[self.node], node);
        Ok(self.child(name, node))
    }
}
