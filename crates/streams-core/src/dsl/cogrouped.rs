//! Cogrouping: aggregates several grouped streams into one table.

use std::cell::RefCell;
use std::collections::HashSet;
use std::rc::Rc;

use super::grouped::GroupedStream;
use super::named_store::NamedStore;
use super::table::{Table, TableParts};
use super::windowed::{AnyWindows, merger_of};
use super::{Materialized, PlanRef};
use crate::error::Result;
use crate::functions::{Combiner, Initializer};
use crate::operators::{Aggregate, Fold, PassThrough, TableStore, supply};
use crate::plan::{AggregateStore, GraphNode, NodeId, SharedFlag, Step, TableOrigin};
use crate::serde::SerdeRef;
use crate::topology::OperatorSupplier;
use crate::windows::EmitStrategy;

/// A set of grouped streams, each with its own aggregator.
#[derive(Clone)]
pub struct CogroupedStream {
    plan: PlanRef,
    streams: Rc<RefCell<Vec<(GroupedStream, Combiner)>>>,
    /// The parent node for each stream, kept so that all aggregations share the same repartition
    /// topics.
    parents: Rc<RefCell<Vec<NodeId>>>,
}

/// Cogrouped streams whose records are divided into windows.
#[derive(Clone)]
pub struct WindowedCogroupedStream {
    streams: CogroupedStream,
    windows: AnyWindows,
}

/// The parameters of a cogrouped aggregation.
struct Cogroup<'a> {
    name: Option<&'a str>,
    kind: AggregateStore,
    key: Option<SerdeRef>,
    grace: Option<i64>,
    /// Creates the operator for one input stream.
    supplier: &'a dyn Fn(Combiner, &SharedFlag) -> OperatorSupplier,
    spec: crate::store::StoreSpec,
}

impl GroupedStream {
    /// Starts a cogroup, to which other grouped streams can be added.
    pub fn cogroup(&self, adder: Combiner) -> CogroupedStream {
        let streams = Rc::new(RefCell::new(vec![(self.clone(), adder)]));
        CogroupedStream { plan: self.stream.plan.clone(), streams, parents: Rc::default() }
    }
}

impl CogroupedStream {
    /// Adds another stream.
    pub fn cogroup(&self, stream: &GroupedStream, adder: Combiner) -> Self {
        let mut streams = self.streams.borrow_mut();
        let same = streams
            .iter_mut()
            .find(|(known, _)| Rc::ptr_eq(&known.repartitioned, &stream.repartitioned));
        match same {
            Some((_, known)) => *known = adder,
            None => streams.push((stream.clone(), adder)),
        }
        drop(streams);
        self.clone()
    }

    /// Divides the groups into windows.
    pub fn windowed_by(&self, windows: impl Into<AnyWindows>) -> WindowedCogroupedStream {
        WindowedCogroupedStream { streams: self.clone(), windows: windows.into() }
    }

    /// Aggregates the values of all streams by key.
    pub fn aggregate(
        &self,
        initializer: Initializer,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        let options = materialized.unwrap_or_default();
        let store_options = self.plan.get().materialize(options, "COGROUPKSTREAM-AGGREGATE-")?;
        let store = store_options.name.clone();
        let supplier = |adder: Combiner, sends_old: &SharedFlag| {
            let fold = Fold::Aggregate { initializer: initializer.clone(), adder };
            let store = store.clone();
            let sends_old = sends_old.clone();
            supply(move || Aggregate {
                store: TableStore::new(&store, sends_old.is_set()),
                fold: fold.clone(),
            })
        };
        let cogroup = Cogroup {
            name,
            kind: AggregateStore::Rows,
            key: store_options.options.key_serde.clone(),
            grace: None,
            supplier: &supplier,
            spec: store_options.row_store(),
        };
        self.build(&store_options, cogroup)
    }

    fn build(&self, store_options: &NamedStore, cogroup: Cogroup<'_>) -> Result<Table> {
        let streams = self.streams.borrow().clone();
        let parents = self.parents(&streams, &store_options.name);
        let mut plan = self.plan.get();
        let mut nodes = Vec::new();
        let mut flags = Vec::new();
        for (index, ((_, adder), parent)) in streams.into_iter().zip(parents).enumerate() {
            let suffix = format!("-cogroup-agg-{index}");
            let name = plan.suffixed_or(cogroup.name, &suffix, "COGROUPKSTREAM-AGGREGATE-")?;
            let sends_old = SharedFlag::default();
            let supplier = (cogroup.supplier)(adder, &sends_old);
            let (stores, own_store) = match index {
                0 => (Vec::new(), Some(cogroup.spec.clone())),
                _ => (vec![store_options.name.clone()], None),
            };
            let mut node = GraphNode::new(&name, Step::Processor { supplier, stores, own_store });
            node.is_versioned = Some(store_options.is_versioned());
            node.grace = cogroup.grace;
            nodes.push(plan.add(&[parent], node));
            flags.push(sends_old);
        }
        let name = plan.suffixed_or(cogroup.name, "-cogroup-merge", "COGROUPKSTREAM-MERGE-")?;
        let step = Step::Processor {
            supplier: supply(|| PassThrough),
            stores: Vec::new(),
            own_store: None,
        };
        let node = plan.add(&nodes, GraphNode::new(&name, step));
        drop(plan);
        let store = store_options.name.clone();
        let kind = cogroup.kind;
        Ok(Table::new(
            &self.plan,
            TableParts {
                name: name.clone(),
                key: cogroup.key,
                value: store_options.options.value_serde.clone(),
                sources: HashSet::from([name]),
                node,
                origin: Rc::new(TableOrigin::Aggregate { store, kind, sends_old: flags }),
                store_name: store_options.queryable_name(),
            },
        ))
    }

    /// Returns the parent node of each stream's aggregator, adding a repartition topic if the key
    /// has changed.
    fn parents(&self, streams: &[(GroupedStream, Combiner)], store: &str) -> Vec<NodeId> {
        let mut plan = self.plan.get();
        let mut shared = self.parents.borrow_mut();
        let parent = |(index, (stream, _)): (usize, &(GroupedStream, Combiner))| {
            stream.repartition_through(shared.get(index).copied(), &mut plan, store).0
        };
        let parents: Vec<_> = streams.iter().enumerate().map(parent).collect();
        shared.clone_from(&parents);
        let sources = streams.iter().flat_map(|(stream, _)| stream.stream.sources.iter().cloned());
        plan.copartition(sources.collect());
        parents
    }
}

impl WindowedCogroupedStream {
    /// Aggregates the values of all streams by key and window. `merger` combines two sessions and
    /// is only required for session windows.
    pub fn aggregate(
        &self,
        initializer: Initializer,
        merger: Option<Combiner>,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        let merger = merger_of(&self.windows, merger)?;
        let options = materialized.unwrap_or_default();
        let store_options =
            self.streams.plan.get().materialize(options, "COGROUPKSTREAM-AGGREGATE-")?;
        let emit = EmitStrategy::OnWindowUpdate;
        let supplier = |adder: Combiner, sends_old: &SharedFlag| {
            let fold = Fold::Aggregate { initializer: initializer.clone(), adder };
            self.windows.supplier(fold, merger.clone(), &store_options.name, emit, sends_old)
        };
        let cogroup = Cogroup {
            name,
            kind: self.windows.store_kind(),
            key: self.windows.key_serde(store_options.options.key_serde.as_ref()),
            grace: Some(self.windows.grace()),
            supplier: &supplier,
            spec: self.windows.store(&store_options, emit)?,
        };
        self.streams.build(&store_options, cogroup)
    }
}
