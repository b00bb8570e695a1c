//! Tracks how each table is produced, which determines whether it is materialized and how its rows
//! are looked up.

use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::functions::Combiner;
use crate::operators::{JoinKind, RowStep, ValueGetter};
use crate::task::StoreRef;

/// A shared flag that a later step can set on an earlier step before the topology is built.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedFlag(Arc<AtomicBool>);

impl SharedFlag {
    pub fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A table read from a topic or a stream. It is materialized only if its store is named or a later
/// step needs its rows.
#[derive(Clone)]
pub(crate) struct SourceTable {
    pub store: String,
    pub is_stored: SharedFlag,
    pub sends_old: SharedFlag,
}

impl SourceTable {
    pub fn new(store: impl Into<String>, is_queryable: bool) -> Self {
        let table = Self {
            store: store.into(),
            is_stored: SharedFlag::default(),
            sends_old: SharedFlag::default(),
        };
        if is_queryable {
            table.is_stored.set();
        }
        table
    }
}

/// The kind of store that backs an aggregation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AggregateStore {
    Rows,
    Windows,
    Sessions,
}

/// The operation that produces a table.
pub(crate) enum TableOrigin {
    Source(SourceTable),
    Aggregate {
        store: String,
        kind: AggregateStore,
        sends_old: Vec<SharedFlag>,
    },
    /// A filtered or mapped view of another table.
    Derived {
        parent: Rc<TableOrigin>,
        step: RowStep,
        store: Option<String>,
        sends_old: SharedFlag,
    },
    Joined {
        left: Rc<TableOrigin>,
        right: Rc<TableOrigin>,
        kind: JoinKind,
        joiner: Combiner,
        store: Option<String>,
        sends_old: SharedFlag,
    },
    Suppressed {
        parent: Rc<TableOrigin>,
        store: String,
    },
}

impl TableOrigin {
    /// Makes the table include old values in its updates. Returns false if that would require
    /// materializing it and `is_forced` is not set.
    pub fn send_old_values(&self, is_forced: bool) -> bool {
        match self {
            Self::Source(table) => {
                if !is_forced && !table.is_stored.is_set() {
                    return false;
                }
                table.sends_old.set();
                table.is_stored.set();
                true
            }
            Self::Aggregate { sends_old, .. } => {
                sends_old.iter().for_each(SharedFlag::set);
                true
            }
            Self::Derived { parent, store, sends_old, .. } => {
                if store.is_some() || parent.send_old_values(is_forced) {
                    sends_old.set();
                }
                sends_old.is_set()
            }
            Self::Joined { left, right, sends_old, .. } => {
                left.send_old_values(true);
                right.send_old_values(true);
                sends_old.set();
                true
            }
            Self::Suppressed { parent, .. } => parent.send_old_values(is_forced),
        }
    }

    /// Returns a getter for the table's rows, materializing source tables as needed.
    pub fn getter(&self) -> ValueGetter {
        match self {
            Self::Source(table) => {
                table.is_stored.set();
                ValueGetter::Rows(StoreRef::new(&table.store))
            }
            Self::Aggregate { store, kind, .. } => {
                let store = StoreRef::new(store);
                match kind {
                    AggregateStore::Rows => ValueGetter::Rows(store),
                    AggregateStore::Windows => ValueGetter::Windows(store),
                    AggregateStore::Sessions => ValueGetter::Sessions(store),
                }
            }
            Self::Derived { store: Some(store), .. } | Self::Joined { store: Some(store), .. } => {
                ValueGetter::Rows(StoreRef::new(store))
            }
            Self::Derived { parent, step, .. } => {
                ValueGetter::Derived { parent: Box::new(parent.getter()), step: step.clone() }
            }
            Self::Joined { left, right, kind, joiner, .. } => ValueGetter::Joined {
                sides: Box::new((left.getter(), right.getter())),
                kind: *kind,
                joiner: joiner.clone(),
            },
            Self::Suppressed { parent, store } => ValueGetter::Suppressed {
                buffer: StoreRef::new(store),
                parent: Box::new(parent.getter()),
            },
        }
    }
}
