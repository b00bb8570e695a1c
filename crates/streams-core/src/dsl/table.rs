//! Tables, in which each record replaces the previous record with the same key.

use std::collections::HashSet;
use std::rc::Rc;

use super::grouped_table::GroupedTable;
use super::named_store::NamedStore;
use super::stream::Stream;
use super::{Grouped, Materialized, PlanRef, Suppressed};
use crate::error::{Error, Result};
use crate::functions::{Mapper, PairMapper, Predicate, RowMapper};
use crate::operators::{
    Regroup, RowStep, Suppress, TableRows, TableStore, ToStream, ValueGetter, supply,
};
use crate::plan::{GraphNode, NodeId, SharedFlag, Step, TableOrigin};
use crate::serde::SerdeRef;
use crate::store::{StoreShape, StoreSpec, StoreSupplier};
use crate::task::StreamPartitioner;

/// A table that is continuously updated by a stream of changes.
#[derive(Clone)]
pub struct Table {
    pub(crate) plan: PlanRef,
    pub(super) name: String,
    pub(crate) key: Option<SerdeRef>,
    pub(crate) value: Option<SerdeRef>,
    /// Names of the sources that the rows come from.
    pub(super) sources: HashSet<String>,
    pub(super) node: NodeId,
    pub(super) origin: Rc<TableOrigin>,
    store_name: Option<String>,
    /// Partitioner for the table's topic, used by foreign-key joins.
    pub(super) partitioner: Option<StreamPartitioner>,
}

/// The arguments to `Table::new`, other than the plan.
pub(super) struct TableParts {
    pub name: String,
    pub key: Option<SerdeRef>,
    pub value: Option<SerdeRef>,
    pub sources: HashSet<String>,
    pub node: NodeId,
    pub origin: Rc<TableOrigin>,
    pub store_name: Option<String>,
}

/// A table that is fully replicated to every instance.
#[derive(Clone)]
pub struct GlobalTable {
    pub(super) getter: ValueGetter,
    pub(super) store_name: Option<String>,
}

impl GlobalTable {
    /// Returns the name of the table's store, or `None` if it is not queryable.
    pub fn queryable_store_name(&self) -> Option<&str> {
        self.store_name.as_deref()
    }
}

impl Table {
    pub(super) fn new(plan: &PlanRef, parts: TableParts) -> Self {
        let TableParts { name, key, value, sources, node, origin, store_name } = parts;
        let plan = plan.clone();
        let partitioner = None;
        Self { plan, name, key, value, sources, node, origin, store_name, partitioner }
    }

    /// Declares that the table's topic uses a custom partitioner, like Kafka's `TableJoined`. A
    /// subsequent foreign-key join uses it to route subscriptions or responses to this table's
    /// rows. The partitioner receives only keys.
    #[must_use]
    pub fn partitioned_by(&self, partitioner: StreamPartitioner) -> Self {
        Self { partitioner: Some(partitioner), ..self.clone() }
    }

    /// Fills in the serdes that the table does not have yet.
    pub(crate) fn with_default_serdes(mut self, key: SerdeRef, value: SerdeRef) -> Self {
        self.key.get_or_insert(key);
        self.value.get_or_insert(value);
        self
    }

    /// Returns the name of the table's store, or `None` if it is not queryable.
    pub fn queryable_store_name(&self) -> Option<&str> {
        self.store_name.as_deref()
    }

    /// Keeps the rows that match `predicate`.
    pub fn filter(
        &self,
        predicate: Predicate,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        self.derive(RowStep::Filter(predicate, true), materialized, name, "KTABLE-FILTER-")
    }

    /// Drops the rows that match `predicate`.
    pub fn filter_not(
        &self,
        predicate: Predicate,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        self.derive(RowStep::Filter(predicate, false), materialized, name, "KTABLE-FILTER-")
    }

    /// Maps each row to a new value.
    pub fn map_values(
        &self,
        mapper: Mapper,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        self.derive(RowStep::Map(mapper), materialized, name, "KTABLE-MAPVALUES-")
    }

    /// Maps each row to a new value, and drops the rows that map to null. If the options name a
    /// store, a tombstone is emitted only for a row that is in that store. Unlike with
    /// [`filter`](Self::filter), this stays correct if `mapper` changes between deployments.
    pub fn filter_map_values(
        &self,
        mapper: Mapper,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        self.derive(RowStep::FilterMap(mapper), materialized, name, "KTABLE-MAPVALUES-")
    }

    /// Maps each row to a new value, with access to the named stores. `mapper` is also called for
    /// tombstones.
    pub fn transform_values(
        &self,
        mapper: RowMapper,
        stores: &[&str],
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        let stores = stores.iter().map(|store| (*store).to_owned()).collect();
        let step = RowStep::Transform { mapper, stores };
        self.derive(step, materialized, name, "KTABLE-TRANSFORMVALUES-")
    }

    /// Adds a step that filters or maps rows. It is materialized only if the options name a store.
    fn derive(
        &self,
        step: RowStep,
        materialized: Option<Materialized>,
        name: Option<&str>,
        prefix: &str,
    ) -> Result<Self> {
        let mut plan = self.plan.get();
        let is_filter = matches!(step, RowStep::Filter(..));
        let store_options =
            materialized.map(|options| plan.materialize(options, prefix)).transpose()?;
        let options = store_options
            .as_ref()
            .map(|store_options| store_options.options.clone())
            .unwrap_or_default();
        let is_versioned = store_options.as_ref().map(NamedStore::is_versioned);
        let store_options = store_options.filter(|store_options| store_options.is_queryable);
        let name = plan.name_or(name, prefix)?;
        // A filter uses old values if they are available, to avoid tombstones for rows that it
        // never emitted.
        let sends_old = SharedFlag::default();
        if is_filter && self.origin.send_old_values(false) {
            sends_old.set();
        }
        let store = store_options.as_ref().map(|store_options| store_options.name.clone());
        let has_history = SharedFlag::default();
        let flags = (sends_old.clone(), has_history.clone());
        let row_step = step.clone();
        let store_name = store.clone();
        let supplier = supply(move || TableRows {
            step: row_step.clone(),
            store: store_name.as_ref().map(|store| TableStore::new(store, flags.0.is_set())),
            sends_old: flags.0.is_set(),
            has_history: flags.1.is_set(),
        });
        let own_store = store_options.map(|store_options| store_options.row_store());
        let stores = match &step {
            RowStep::Transform { stores, .. } => stores.clone(),
            _ => Vec::new(),
        };
        let mut node = GraphNode::new(&name, Step::Processor { supplier, stores, own_store });
        node.is_versioned = is_versioned;
        if is_filter {
            node.versioned_flags.push((None, has_history));
        }
        let node = plan.add(&[self.node], node);
        let parent = self.origin.clone();
        Ok(Self {
            plan: self.plan.clone(),
            name,
            key: options.key_serde.or_else(|| self.key.clone()),
            value: options.value_serde.or_else(|| self.value.clone().filter(|_| is_filter)),
            sources: self.sources.clone(),
            node,
            origin: Rc::new(TableOrigin::Derived { parent, step, store: store.clone(), sends_old }),
            store_name: store,
            partitioner: None,
        })
    }

    /// Converts the table to a stream of its updates.
    pub fn to_stream(&self, name: Option<&str>) -> Result<Stream> {
        let mut plan = self.plan.get();
        let name = plan.name_or(name, "KTABLE-TOSTREAM-")?;
        let step =
            Step::Processor { supplier: supply(|| ToStream), stores: Vec::new(), own_store: None };
        let node = plan.add(&[self.node], GraphNode::new(&name, step));
        drop(plan);
        Ok(Stream::new(
            &self.plan,
            name,
            self.key.clone(),
            self.value.clone(),
            self.sources.clone(),
            node,
        ))
    }

    /// Converts the table to a stream of its updates, with a new key.
    pub fn to_stream_with_key(&self, mapper: Mapper, name: Option<&str>) -> Result<Stream> {
        self.to_stream(name)?.select_key(mapper, None)
    }

    /// Groups the rows by a new key and value.
    pub fn group_by(&self, selector: PairMapper, grouped: Option<Grouped>) -> Result<GroupedTable> {
        let options = grouped.unwrap_or_default();
        let mut plan = self.plan.get();
        let name = plan.name_or(options.name.as_deref(), "KTABLE-SELECT-")?;
        let has_history = SharedFlag::default();
        let flag = has_history.clone();
        let supplier =
            supply(move || Regroup { selector: selector.clone(), has_history: flag.clone() });
        let step = Step::Processor { supplier, stores: Vec::new(), own_store: None };
        let mut node = GraphNode::new(&name, step);
        node.versioned_flags.push((None, has_history));
        let node = plan.add(&[self.node], node);
        self.origin.send_old_values(true);
        Ok(GroupedTable { plan: self.plan.clone(), options, node, repartitioned: Rc::default() })
    }

    /// Suppresses intermediate updates. Fails for a versioned table.
    pub fn suppress(&self, suppressed: Suppressed) -> Result<Self> {
        let mut plan = self.plan.get();
        if plan.node(self.node).is_versioned == Some(true) {
            return Err(Error::topology("suppress() is only supported for non-versioned KTables"));
        }
        let (name, store) = match &suppressed.name {
            Some(name) => (name.clone(), format!("{name}-store")),
            None => {
                let name = plan.new_name("KTABLE-SUPPRESS-");
                let store = plan.new_store_name("KTABLE-SUPPRESS-");
                plan.record_unnamed("store", &store);
                (name, store)
            }
        };
        let (wait, is_final) = match suppressed.time {
            Some(time) => (time, false),
            None => (plan.upstream_grace(self.node)?, true),
        };
        let buffer = store.clone();
        let limits = suppressed.buffer;
        let supplier = supply(move || Suppress::new(&buffer, wait, is_final, limits));
        let shape = StoreSupplier::new(&store, StoreShape::Suppress);
        let own_store = Some(StoreSpec::new(shape, self.key.clone(), self.value.clone()));
        let mut node =
            GraphNode::new(&name, Step::Processor { supplier, stores: Vec::new(), own_store });
        node.is_versioned = Some(false);
        node.is_suppress = true;
        let node = plan.add(&[self.node], node);
        self.origin.send_old_values(true);
        let parent = self.origin.clone();
        Ok(Self {
            name,
            sources: HashSet::from([self.name.clone()]),
            node,
            origin: Rc::new(TableOrigin::Suppressed { parent, store }),
            store_name: None,
            partitioner: None,
            ..self.clone()
        })
    }
}
