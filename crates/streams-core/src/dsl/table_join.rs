//! Primary-key table-table joins.

use std::rc::Rc;

use super::Materialized;
use super::table::{Table, TableParts};
use crate::error::Result;
use crate::functions::Combiner;
use crate::operators::{JoinKind, MergeJoin, TableJoin, TableStore, supply};
use crate::plan::{GraphNode, JoinedTables, SharedFlag, Step, TableOrigin};
use crate::topology::OperatorSupplier;

impl Table {
    /// Joins the rows whose key is in both tables.
    pub fn join(
        &self,
        other: &Self,
        joiner: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        self.join_by(JoinKind::Inner, other, joiner, materialized, name)
    }

    /// Joins every row in this table with the matching row in `other`, or with null.
    pub fn left_join(
        &self,
        other: &Self,
        joiner: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        self.join_by(JoinKind::Left, other, joiner, materialized, name)
    }

    /// Joins the rows from both tables, using null for a missing side.
    pub fn outer_join(
        &self,
        other: &Self,
        joiner: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        self.join_by(JoinKind::Outer, other, joiner, materialized, name)
    }

    fn join_by(
        &self,
        kind: JoinKind,
        other: &Self,
        joiner: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        let mut plan = self.plan.get();
        let store_options =
            materialized.map(|options| plan.materialize(options, "KTABLE-MERGE-")).transpose()?;
        let merge_name = plan.name_or(name, "KTABLE-MERGE-")?;
        let sources: std::collections::HashSet<_> =
            self.sources.union(&other.sources).cloned().collect();
        plan.copartition(sources.clone());
        if kind != JoinKind::Inner {
            self.origin.send_old_values(true);
        }
        if kind == JoinKind::Outer {
            other.origin.send_old_values(true);
        }
        let this_name = plan.suffixed_or(name, "-join-this", "KTABLE-JOINTHIS-")?;
        let other_name = plan.suffixed_or(name, "-join-other", "KTABLE-JOINOTHER-")?;
        let sends_old = SharedFlag::default();
        let histories = [SharedFlag::default(), SharedFlag::default()];
        let side = |is_left_side: bool| {
            let reads = if is_left_side { other } else { self };
            let history = histories[usize::from(!is_left_side)].clone();
            join_side(kind, is_left_side, reads, &joiner, &sends_old, history)
        };
        let store_options = store_options.map(|mut store_options| {
            store_options.inherit(self.key.as_ref(), None);
            store_options
        });
        let store = store_options.as_ref().map(|store_options| store_options.name.clone());
        let merge_store = store.clone();
        let flag = sends_old.clone();
        let join = JoinedTables {
            parents: [self.name.clone(), other.name.clone()],
            sides: [(this_name, side(true)), (other_name, side(false))],
            stores: [other.origin.getter().store_names(), self.origin.getter().store_names()],
            merge: supply(move || MergeJoin {
                store: merge_store.as_ref().map(|store| TableStore::new(store, flag.is_set())),
                sends_old: flag.is_set(),
            }),
            own_store: store_options.as_ref().map(|store_options| store_options.row_store()),
        };
        let mut node = GraphNode::new(&merge_name, Step::TableJoin(Box::new(join)));
        node.is_versioned =
            Some(store_options.as_ref().is_some_and(|store_options| store_options.is_versioned()));
        let parents = [self, other].map(|table| Some(plan.node(table.node).name.clone()));
        node.versioned_flags.extend(parents.into_iter().zip(histories));
        let node = plan.add(&[self.node, other.node], node);
        drop(plan);
        let options = store_options.map(|store_options| store_options.options).unwrap_or_default();
        let left = self.origin.clone();
        let right = other.origin.clone();
        let origin =
            TableOrigin::Joined { left, right, kind, joiner, store: store.clone(), sends_old };
        Ok(Self::new(
            &self.plan,
            TableParts {
                name: merge_name,
                key: options.key_serde.or_else(|| self.key.clone()),
                value: options.value_serde,
                sources,
                node,
                origin: Rc::new(origin),
                store_name: store,
            },
        ))
    }
}

fn join_side(
    kind: JoinKind,
    is_left_side: bool,
    other: &Table,
    joiner: &Combiner,
    sends_old: &SharedFlag,
    has_history: SharedFlag,
) -> OperatorSupplier {
    let getter = other.origin.getter();
    let joiner = joiner.clone();
    let sends_old = sends_old.clone();
    supply(move || TableJoin {
        other: getter.clone(),
        joiner: joiner.clone(),
        kind,
        is_left_side,
        sends_old: sends_old.is_set(),
        has_history: has_history.clone(),
    })
}
