//! Stream-table joins, including joins with global tables.

use std::collections::HashSet;

use super::Joined;
use super::repartition::repartition;
use super::stream::Stream;
use super::table::{GlobalTable, Table};
use crate::error::{Error, Result};
use crate::functions::{Combiner, Mapper};
use crate::operators::{StreamTableJoin, supply};
use crate::plan::{GraphNode, ROOT, Step};
use crate::serde::SerdeRef;
use crate::store::{StoreShape, StoreSpec, StoreSupplier};
use crate::task::StoreRef;

impl Stream {
    /// Inner-joins each record with the table row that has the same key.
    pub fn join_table(&self, table: &Table, joiner: Combiner, options: Joined) -> Result<Self> {
        self.join_table_by(table, false, joiner, options)
    }

    /// Joins each record with the table row that has the same key, or with null if there is no such
    /// row.
    pub fn left_join_table(
        &self,
        table: &Table,
        joiner: Combiner,
        options: Joined,
    ) -> Result<Self> {
        self.join_table_by(table, true, joiner, options)
    }

    fn join_table_by(
        &self,
        table: &Table,
        is_left: bool,
        joiner: Combiner,
        options: Joined,
    ) -> Result<Self> {
        let stream = if self.is_rekeyed {
            let name = options.name.as_deref().unwrap_or(&self.name);
            self.for_join(name, options.key_serde.clone(), options.value_serde.clone())
        } else {
            self.clone()
        };
        let mut plan = self.plan.get();
        let sources: HashSet<_> = stream.sources.union(&table.sources).cloned().collect();
        plan.copartition(sources.clone());
        let prefix = if is_left { "KSTREAM-LEFTJOIN-" } else { "KSTREAM-JOIN-" };
        let name = plan.name_or(options.name.as_deref(), prefix)?;
        let buffer = format!("{name}-Buffer");
        if let Some(grace) = options.grace_period {
            if plan.node(table.node).is_versioned == Some(false) {
                return Err(Error::argument(
                    "KTable must be versioned to use a grace period in a stream table join.",
                ));
            }
            if options.name.is_none() {
                plan.record_unnamed("store", &buffer);
            }
            let supplier = StoreSupplier::new(&buffer, StoreShape::JoinBuffer { grace });
            let key = options.key_serde.clone().or_else(|| stream.key.clone());
            let value = options.value_serde.clone().or_else(|| stream.value.clone());
            let store = StoreSpec::new(supplier, key, value);
            plan.add(&[ROOT], GraphNode::new(&buffer, Step::Store(store)));
        }
        let getter = table.origin.getter();
        let stores = getter.store_names();
        let held = options.grace_period.map(|_| buffer.clone());
        let supplier = supply(move || StreamTableJoin {
            table: getter.clone(),
            joiner: joiner.clone(),
            is_left,
            selector: None,
            buffer: held.as_ref().map(StoreRef::new),
        });
        let step = match options.grace_period {
            Some(grace) => Step::BufferedJoin { supplier, stores, buffer, grace },
            None => Step::Processor { supplier, stores, own_store: None },
        };
        let mut node = GraphNode::new(&name, step);
        node.accepts_null_keys = is_left;
        let node = plan.add(&[stream.node], node);
        drop(plan);
        let key = options.key_serde.or_else(|| stream.key.clone());
        Ok(Self::new(&self.plan, name, key, None, sources, node))
    }

    /// Inner-joins each record with the global table row for the key returned by `selector`.
    pub fn join_global_table(
        &self,
        table: &GlobalTable,
        selector: Mapper,
        joiner: Combiner,
        name: Option<&str>,
    ) -> Result<Self> {
        self.join_global_by(table, false, selector, joiner, name)
    }

    /// Like `join_global_table`, but unmatched records are joined with null.
    pub fn left_join_global_table(
        &self,
        table: &GlobalTable,
        selector: Mapper,
        joiner: Combiner,
        name: Option<&str>,
    ) -> Result<Self> {
        self.join_global_by(table, true, selector, joiner, name)
    }

    fn join_global_by(
        &self,
        table: &GlobalTable,
        is_left: bool,
        selector: Mapper,
        joiner: Combiner,
        name: Option<&str>,
    ) -> Result<Self> {
        let mut plan = self.plan.get();
        let name = plan.name_or(name, "KSTREAM-LEFTJOIN-")?;
        let getter = table.getter.clone();
        let supplier = supply(move || StreamTableJoin {
            table: getter.clone(),
            joiner: joiner.clone(),
            is_left,
            selector: Some(selector.clone()),
            buffer: None,
        });
        let step = Step::Processor { supplier, stores: Vec::new(), own_store: None };
        let mut node = GraphNode::new(&name, step);
        node.accepts_null_keys = is_left;
        let node = plan.add(&[self.node], node);
        let mut joined = self.child(name, node);
        joined.value = None;
        Ok(joined)
    }

    /// Repartitions the stream for a join. Unnamed joins share one repartition topic.
    pub(super) fn for_join(
        &self,
        name: &str,
        key: Option<SerdeRef>,
        value: Option<SerdeRef>,
    ) -> Self {
        let mut plan = self.plan.get();
        let key = key.or_else(|| self.key.clone());
        let value = value.or_else(|| self.value.clone());
        let step = repartition(&mut plan, key.clone(), value.clone(), name);
        let source = step.source.clone();
        let node = match self.repartitioned.get().filter(|_| self.name == name) {
            Some(node) => node,
            None => plan.add(&[self.node], GraphNode::new(&source, Step::Repartition(step))),
        };
        self.repartitioned.set(Some(node));
        drop(plan);
        let sources = HashSet::from([source.clone()]);
        Self::new(&self.plan, source, key, value, sources, node)
    }
}
