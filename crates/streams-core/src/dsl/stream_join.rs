//! Builds the graph for a windowed stream-stream join.

use std::collections::HashSet;

use super::StreamJoined;
use super::stream::Stream;
use crate::error::{Error, Result};
use crate::functions::Combiner;
use crate::operators::{
    JoinKind, JoinSide, JoinWindow, OuterStore, PassThrough, SelfJoin, StreamJoin, TimeTracker,
    supply,
};
use crate::plan::{GraphNode, JoinedStreams, Plan, Step};
use crate::serde::{LazySerde, SerdeChoice, SerdeRef};
use crate::store::{
    KeyLayout, Side, StoreShape, StoreSpec, StoreSupplier, Stores, segment_interval,
};
use crate::task::StoreRef;
use crate::topology::OperatorSupplier;
use crate::windows::JoinWindows;

impl Stream {
    /// Joins records that have the same key and whose timestamps are within the join window.
    pub fn join(
        &self,
        other: &Self,
        joiner: Combiner,
        windows: JoinWindows,
        options: StreamJoined,
    ) -> Result<Self> {
        self.join_by(JoinKind::Inner, other, joiner, windows, options)
    }

    /// Like `join`, but also emits unmatched records from this stream, joined with null.
    pub fn left_join(
        &self,
        other: &Self,
        joiner: Combiner,
        windows: JoinWindows,
        options: StreamJoined,
    ) -> Result<Self> {
        self.join_by(JoinKind::Left, other, joiner, windows, options)
    }

    /// Like `join`, but also emits unmatched records from both streams, joined with null.
    pub fn outer_join(
        &self,
        other: &Self,
        joiner: Combiner,
        windows: JoinWindows,
        options: StreamJoined,
    ) -> Result<Self> {
        self.join_by(JoinKind::Outer, other, joiner, windows, options)
    }

    fn join_by(
        &self,
        kind: JoinKind,
        other: &Self,
        joiner: Combiner,
        windows: JoinWindows,
        options: StreamJoined,
    ) -> Result<Self> {
        let key = options.key_serde.clone();
        let partitioned = |stream: &Self, suffix: &str, value: &Option<SerdeRef>| {
            if !stream.is_rekeyed {
                return stream.clone();
            }
            let name = options.name.as_ref().map(|name| format!("{name}{suffix}"));
            stream.for_join(name.as_deref().unwrap_or(&stream.name), key.clone(), value.clone())
        };
        let this = partitioned(self, "-left", &options.value_serde);
        let other = partitioned(other, "-right", &options.other_value_serde);
        let mut plan = self.plan.get();
        let sources: HashSet<_> = this.sources.union(&other.sources).cloned().collect();
        plan.copartition(sources.clone());
        let names = JoinNames::new(&mut plan, kind, &options)?;
        let join = Join { kind, joiner, windows, options: &options };
        let stores = join.stores(&names, plan.config.stores_in_memory())?;
        let waits = kind != JoinKind::Inner && !windows.sends_early;
        let outer = waits.then(|| join.outer_store(&names));
        if options.store_name.is_none() {
            let stores = stores.iter().chain(&outer);
            stores.for_each(|store| plan.record_unnamed("store", &store.name));
        }
        let window_supplier = |store: &StoreSpec| {
            let store = store.name.clone();
            supply(move || JoinWindow(StoreRef::new(&store)))
        };
        for (index, stream) in [&this, &other].into_iter().enumerate() {
            let supplier = window_supplier(&stores[index]);
            let step = Step::Processor { supplier, stores: Vec::new(), own_store: None };
            plan.add(&[stream.node], GraphNode::new(&names.windows[index], step));
        }
        let (left, right) = join.sides(&stores, outer.as_ref());
        let joined = JoinedStreams {
            windows: names.windows,
            sides: [(names.sides[0].clone(), left), (names.sides[1].clone(), right)],
            merge: supply(|| PassThrough),
            self_join: join.self_join(&stores[0]),
            stores,
            outer,
            is_self_join: false,
        };
        let mut node = GraphNode::new(&names.merge, Step::StreamJoin(Box::new(joined)));
        node.accepts_null_keys = kind != JoinKind::Inner;
        let node = plan.add(&[this.node, other.node], node);
        drop(plan);
        Ok(Self::new(&self.plan, names.merge, key, None, sources, node))
    }
}

/// The names of a join's nodes, and the generated names from which its store names are derived.
struct JoinNames {
    windows: [String; 2],
    numbered: [String; 2],
    sides: [String; 2],
    suffixes: [&'static str; 2],
    merge: String,
}

impl JoinNames {
    fn new(plan: &mut Plan, kind: JoinKind, options: &StreamJoined) -> Result<Self> {
        let name = options.name.as_deref();
        let windows = [
            plan.suffixed_or(name, "-this-windowed", "KSTREAM-WINDOWED-")?,
            plan.suffixed_or(name, "-other-windowed", "KSTREAM-WINDOWED-")?,
        ];
        let (this, this_suffix) = match kind {
            JoinKind::Outer => ("KSTREAM-OUTERTHIS-", "-outer-this-join"),
            _ => ("KSTREAM-JOINTHIS-", "-this-join"),
        };
        let (other, other_suffix) = match kind {
            JoinKind::Inner => ("KSTREAM-JOINOTHER-", "-other-join"),
            _ => ("KSTREAM-OUTEROTHER-", "-outer-other-join"),
        };
        let numbered = [plan.new_name(this), plan.new_name(other)];
        let suffixes = [this_suffix, other_suffix];
        let side = |index: usize| match name {
            Some(name) => format!("{name}{}", suffixes[index]),
            None => numbered[index].clone(),
        };
        let sides = [side(0), side(1)];
        let merge = plan.suffixed_or(name, "-merge", "KSTREAM-MERGE-")?;
        Ok(Self { windows, numbered, sides, suffixes, merge })
    }
}

/// Builder for a join's stores and operators.
struct Join<'a> {
    kind: JoinKind,
    joiner: Combiner,
    windows: JoinWindows,
    options: &'a StreamJoined,
}

impl Join<'_> {
    fn retention(&self) -> i64 {
        self.windows.size() + self.windows.grace
    }

    /// Returns the window stores for both sides.
    fn stores(&self, names: &JoinNames, in_memory: bool) -> Result<[StoreSpec; 2]> {
        let suppliers = [&self.options.this_store_supplier, &self.options.other_store_supplier];
        if let [Some(this), Some(other)] = suppliers
            && this.name == other.name
        {
            return Err(Error::streams(
                "Both StoreSuppliers have the same name.  StoreSuppliers must provide unique names",
            ));
        }
        let values = [&self.options.value_serde, &self.options.other_value_serde];
        let store = |index: usize| -> Result<StoreSpec> {
            let supplier = match suppliers[index] {
                Some(supplier) => self.check_supplier(supplier)?.clone(),
                None => {
                    let name = match &self.options.store_name {
                        Some(name) => format!("{name}{}-store", names.suffixes[index]),
                        None => format!("{}-store", names.numbered[index]),
                    };
                    let retention = self.retention();
                    let layout = if in_memory {
                        KeyLayout::Memory
                    } else {
                        KeyLayout::KeyFirst { segment: segment_interval(retention) }
                    };
                    Stores::window_store(name, retention, self.windows.size(), true, layout)?
                }
            };
            let key = self.options.key_serde.clone();
            let value = values[index].clone();
            Ok(self.logged(StoreSpec::new(supplier, key, value)))
        };
        Ok([store(0)?, store(1)?])
    }

    /// Checks that a custom store retains duplicates and matches the join's window size and
    /// retention.
    fn check_supplier<'s>(&self, supplier: &'s StoreSupplier) -> Result<&'s StoreSupplier> {
        match supplier.shape {
            StoreShape::Window { duplicates: false, .. } => Err(Error::streams(
                "The StoreSupplier must set retainDuplicates=true, found retainDuplicates=false",
            )),
            StoreShape::Window { retention, size, .. }
                if retention == self.retention() && size == self.windows.size() =>
            {
                Ok(supplier)
            }
            _ => Err(Error::streams(format!(
                "Window settings mismatch. WindowBytesStoreSupplier settings {supplier:?} must match JoinWindows \
                 settings {:?} for the window size and retention period",
                self.windows
            ))),
        }
    }

    /// Returns the store for records that are still unmatched.
    fn outer_store(&self, names: &JoinNames) -> StoreSpec {
        let suffix = match self.kind {
            JoinKind::Outer => "-outer-shared-join",
            _ => "-left-shared-join",
        };
        let suppliers = self.options.this_store_supplier.as_ref().map(|supplier| &supplier.name);
        let name = match suppliers.or(self.options.store_name.as_ref()) {
            Some(name) => format!("{name}{suffix}-store"),
            None => {
                let index = names.numbered[0].rsplit('-').next().unwrap_or_default();
                format!("KSTREAM-OUTERSHARED-{index}-store")
            }
        };
        let supplier = StoreSupplier::new(name, StoreShape::Outer);
        // The store holds values from both sides, so the operator serializes them itself.
        let bytes = <bytes::Bytes as crate::serde::Basic>::serde();
        self.logged(StoreSpec::new(supplier, self.options.key_serde.clone(), Some(bytes)))
    }

    fn logged(&self, store: StoreSpec) -> StoreSpec {
        let changelog_configs = self.options.changelog_configs.clone();
        StoreSpec { is_logged: !self.options.logging_disabled, changelog_configs, ..store }
    }

    /// Returns the left and right join operators.
    fn sides(
        &self,
        stores: &[StoreSpec; 2],
        outer: Option<&StoreSpec>,
    ) -> (OperatorSupplier, OperatorSupplier) {
        let value = |serde: &Option<SerdeRef>| LazySerde::new(SerdeChoice::value(serde.clone()));
        let serdes = [value(&self.options.other_value_serde), value(&self.options.value_serde)];
        let outer = outer.map(|store| OuterStore { store: StoreRef::new(&store.name), serdes });
        let side = |side: Side| {
            let (is_outer, other) = match side {
                Side::Left => (self.kind != JoinKind::Inner, &stores[1]),
                Side::Right => (self.kind == JoinKind::Outer, &stores[0]),
            };
            let side = JoinSide { side, windows: self.windows, is_outer };
            let joiner = self.joiner.clone();
            let other = other.name.clone();
            let outer = outer.clone();
            let join = stores[0].name.clone();
            supply(move || StreamJoin::new(side, joiner.clone(), &other, outer.clone(), &join))
        };
        (side(Side::Left), side(Side::Right))
    }

    fn self_join(&self, store: &StoreSpec) -> OperatorSupplier {
        let windows = self.windows;
        let joiner = self.joiner.clone();
        let store = store.name.clone();
        supply(move || SelfJoin {
            windows,
            joiner: joiner.clone(),
            store: StoreRef::new(&store),
            stream_time: TimeTracker::default(),
        })
    }
}
