//! Grouped streams and their aggregations.

use std::cell::Cell;
use std::collections::HashSet;
use std::rc::Rc;

use super::named_store::NamedStore;
use super::repartition::repartition;
use super::stream::Stream;
use super::table::{Table, TableParts};
use super::{Grouped, Materialized};
use crate::error::Result;
use crate::functions::{Combiner, Initializer};
use crate::operators::{Aggregate, Fold, TableStore, supply};
use crate::plan::{AggregateStore, GraphNode, NodeId, Plan, SharedFlag, Step, TableOrigin};
use crate::serde::{Basic, SerdeRef};
use crate::store::StoreSpec;
use crate::topology::OperatorSupplier;

/// A stream whose records are grouped by their key.
#[derive(Clone)]
pub struct GroupedStream {
    pub(super) stream: Stream,
    pub(crate) options: Grouped,
    /// The repartition node, which aggregations share if the grouping is named.
    pub(super) repartitioned: Rc<Cell<Option<NodeId>>>,
}

/// An aggregation that has not been added to the plan yet.
pub(super) struct AggregateParts {
    pub name: String,
    pub supplier: OperatorSupplier,
    pub kind: AggregateStore,
    pub sends_old: SharedFlag,
    pub spec: StoreSpec,
    /// The table's key serde.
    pub key: Option<SerdeRef>,
    pub grace: Option<i64>,
}

impl GroupedStream {
    pub(super) fn new(stream: Stream, options: Grouped) -> Self {
        Self { stream, options, repartitioned: Rc::default() }
    }

    /// Counts the records for each key.
    pub fn count(&self, materialized: Option<Materialized>, name: Option<&str>) -> Result<Table> {
        self.stream.plan.get().skip_store_name(materialized.as_ref(), "KSTREAM-AGGREGATE-");
        self.aggregate_by(Fold::Count, materialized, name, "KSTREAM-AGGREGATE-")
    }

    /// Reduces each key's values to a single value of the same type. The reducer receives the
    /// current result and the new value.
    pub fn reduce(
        &self,
        reducer: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        self.aggregate_by(Fold::Reduce(reducer), materialized, name, "KSTREAM-REDUCE-")
    }

    /// Aggregates the values for each key. The adder receives the new value and the current
    /// aggregate.
    pub fn aggregate(
        &self,
        initializer: Initializer,
        adder: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        let fold = Fold::Aggregate { initializer, adder };
        self.aggregate_by(fold, materialized, name, "KSTREAM-AGGREGATE-")
    }

    fn aggregate_by(
        &self,
        fold: Fold,
        materialized: Option<Materialized>,
        name: Option<&str>,
        prefix: &str,
    ) -> Result<Table> {
        let mut plan = self.stream.plan.get();
        let store_options = self.store_options(&mut plan, &fold, materialized, prefix)?;
        let name = plan.name_or(name, prefix)?;
        let sends_old = SharedFlag::default();
        let store = store_options.name.clone();
        let flag = sends_old.clone();
        let supplier = supply(move || Aggregate {
            store: TableStore::new(&store, flag.is_set()),
            fold: fold.clone(),
        });
        let parts = AggregateParts {
            name,
            supplier,
            kind: AggregateStore::Rows,
            sends_old,
            spec: store_options.row_store(),
            key: store_options.options.key_serde.clone(),
            grace: None,
        };
        drop(plan);
        self.build(&store_options, parts)
    }

    /// Creates an aggregation's store. It inherits the key serde, and also the value serde if the
    /// value type is unchanged.
    pub(super) fn store_options(
        &self,
        plan: &mut Plan,
        fold: &Fold,
        materialized: Option<Materialized>,
        prefix: &str,
    ) -> Result<NamedStore> {
        let mut store_options = plan.materialize(materialized.unwrap_or_default(), prefix)?;
        let value = match fold {
            Fold::Count => Some(i64::serde()),
            Fold::Reduce(_) => self.options.value_serde.clone(),
            Fold::Aggregate { .. } => None,
        };
        store_options.inherit(self.options.key_serde.as_ref(), value.as_ref());
        Ok(store_options)
    }

    /// Adds an aggregation to the plan, preceded by a repartition topic if the key has changed.
    pub(super) fn build(&self, store_options: &NamedStore, parts: AggregateParts) -> Result<Table> {
        let mut plan = self.stream.plan.get();
        let (parent, source) = self.repartition(&mut plan, &store_options.name);
        let step = Step::Processor {
            supplier: parts.supplier,
            stores: Vec::new(),
            own_store: Some(parts.spec),
        };
        let mut node = GraphNode::new(&parts.name, step);
        node.is_versioned = Some(store_options.is_versioned());
        node.grace = parts.grace;
        let node = plan.add(&[parent], node);
        drop(plan);
        let store = store_options.name.clone();
        let sends_old = vec![parts.sends_old];
        Ok(Table::new(
            &self.stream.plan,
            TableParts {
                name: parts.name,
                key: parts.key,
                value: store_options.options.value_serde.clone(),
                sources: source
                    .map_or_else(|| self.stream.sources.clone(), |name| HashSet::from([name])),
                node,
                origin: Rc::new(TableOrigin::Aggregate { store, kind: parts.kind, sends_old }),
                store_name: store_options.queryable_name(),
            },
        ))
    }

    /// Returns the aggregation's parent node and, if it repartitions, the name of the new source.
    pub(super) fn repartition(&self, plan: &mut Plan, store: &str) -> (NodeId, Option<String>) {
        let shared = self.repartitioned.get().filter(|_| self.options.name.is_some());
        self.repartition_through(shared, plan, store)
    }

    /// Like `repartition`, but reuses the `shared` repartition node if there is one.
    pub(super) fn repartition_through(
        &self,
        shared: Option<NodeId>,
        plan: &mut Plan,
        store: &str,
    ) -> (NodeId, Option<String>) {
        if !self.stream.is_rekeyed {
            return (self.stream.node, None);
        }
        let name = self.options.name.as_deref();
        let step = repartition(
            plan,
            self.options.key_serde.clone(),
            self.options.value_serde.clone(),
            name.unwrap_or(store),
        );
        let source = step.source.clone();
        let node = match shared {
            Some(node) => node,
            None => plan.create(GraphNode::new(&source, Step::Repartition(step))),
        };
        self.repartitioned.set(Some(node));
        plan.attach(self.stream.node, node);
        (node, Some(source))
    }
}
