//! Grouped tables and their aggregations.

use std::cell::Cell;
use std::collections::HashSet;
use std::rc::Rc;

use super::table::{Table, TableParts};
use super::{Grouped, Materialized, PlanRef};
use crate::error::Result;
use crate::functions::{Combiner, Initializer};
use crate::operators::{TableAggregate, TableFold, TableStore, supply};
use crate::plan::{AggregateStore, GraphNode, NodeId, Repartition, SharedFlag, Step, TableOrigin};
use crate::serde::{Basic, SerdeChoice, change_serde};

/// A table whose rows are grouped by a new key.
#[derive(Clone)]
pub struct GroupedTable {
    pub(super) plan: PlanRef,
    pub(super) options: Grouped,
    pub(super) node: NodeId,
    /// The repartition node, which aggregations share if the grouping is named.
    pub(super) repartitioned: Rc<Cell<Option<NodeId>>>,
}

impl GroupedTable {
    /// Counts the rows in each group.
    pub fn count(&self, materialized: Option<Materialized>, name: Option<&str>) -> Result<Table> {
        self.aggregate_by(TableFold::Count, materialized, name, "KTABLE-AGGREGATE-")
    }

    /// Reduces each group to a single value of the same type. The subtractor removes a row's old
    /// value.
    pub fn reduce(
        &self,
        adder: Combiner,
        subtractor: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        let refold = TableFold::Reduce { adder, subtractor };
        self.aggregate_by(refold, materialized, name, "KTABLE-REDUCE-")
    }

    /// Aggregates each group. The subtractor removes a row's old value.
    pub fn aggregate(
        &self,
        initializer: Initializer,
        (adder, subtractor): (Combiner, Combiner),
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        let refold = TableFold::Aggregate { initializer, adder, subtractor };
        self.aggregate_by(refold, materialized, name, "KTABLE-AGGREGATE-")
    }

    fn aggregate_by(
        &self,
        refold: TableFold,
        materialized: Option<Materialized>,
        name: Option<&str>,
        prefix: &str,
    ) -> Result<Table> {
        let mut plan = self.plan.get();
        let mut store_options =
            plan.materialize(materialized.unwrap_or_default(), "KTABLE-AGGREGATE-")?;
        let value = match &refold {
            TableFold::Count => Some(i64::serde()),
            TableFold::Reduce { .. } => self.options.value_serde.clone(),
            TableFold::Aggregate { .. } => None,
        };
        store_options.inherit(self.options.key_serde.as_ref(), value.as_ref());
        let sink = plan.suffixed_or(name, "-sink", "KSTREAM-SINK-")?;
        let source = plan.suffixed_or(name, "-source", "KSTREAM-SOURCE-")?;
        let name = plan.name_or(name, prefix)?;
        let topic = self.options.name.as_deref().unwrap_or(&store_options.name);
        let step = self.repartition(format!("{topic}-repartition"), sink, source.clone());
        let parent = match self.repartitioned.get().filter(|_| self.options.name.is_some()) {
            Some(node) => node,
            None => plan.create(GraphNode::new(&source, Step::Repartition(step))),
        };
        self.repartitioned.set(Some(parent));
        plan.attach(self.node, parent);
        let sends_old = SharedFlag::default();
        let store = store_options.name.clone();
        let flag = sends_old.clone();
        let supplier = supply(move || TableAggregate {
            store: TableStore::new(&store, flag.is_set()),
            fold: refold.clone(),
        });
        let own_store = Some(store_options.row_store());
        let mut node =
            GraphNode::new(&name, Step::Processor { supplier, stores: Vec::new(), own_store });
        node.is_versioned = Some(store_options.is_versioned());
        let node = plan.add(&[parent], node);
        drop(plan);
        let store = store_options.name.clone();
        let kind = AggregateStore::Rows;
        Ok(Table::new(
            &self.plan,
            TableParts {
                name,
                key: store_options.options.key_serde.clone(),
                value: store_options.options.value_serde.clone(),
                sources: HashSet::from([source]),
                node,
                origin: Rc::new(TableOrigin::Aggregate { store, kind, sends_old: vec![sends_old] }),
                store_name: store_options.queryable_name(),
            },
        ))
    }

    /// Creates the repartition step, whose records carry both the old and the new value.
    fn repartition(&self, topic: String, sink: String, source: String) -> Repartition {
        Repartition {
            topic,
            sink,
            source,
            filter: None,
            keeps_null_keys: false,
            key: SerdeChoice::key(self.options.key_serde.clone()),
            value: SerdeChoice::value(self.options.value_serde.clone()).wrapped(change_serde),
            partitions: None,
            partitioner: None,
            is_optional: false,
        }
    }
}
