//! Windowed streams and their aggregations.

use std::sync::Arc;

use super::Materialized;
use super::grouped::{AggregateParts, GroupedStream};
use super::named_store::NamedStore;
use super::table::Table;
use crate::error::{Error, ErrorKind, Result};
use crate::functions::{Combiner, Initializer};
use crate::operators::{
    Emitter, Fold, SessionAggregate, SlidingAggregate, WindowAggregate, supply,
};
use crate::plan::{AggregateStore, SharedFlag};
use crate::serde::{SerdeRef, SessionWindowedSerde, TimeWindowedSerde};
use crate::store::StoreSpec;
use crate::topology::OperatorSupplier;
use crate::value::Value;
use crate::windows::{
    EmitStrategy, FixedWindows, SessionWindows, SlidingWindows, TimeWindows, UnlimitedWindows,
};

/// Windows of any kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnyWindows {
    /// Tumbling, hopping and unlimited windows.
    Fixed(FixedWindows),
    /// Sliding windows.
    Sliding(SlidingWindows),
    /// Session windows.
    Session(SessionWindows),
}

impl From<TimeWindows> for AnyWindows {
    fn from(windows: TimeWindows) -> Self {
        Self::Fixed(FixedWindows::Time(windows))
    }
}

impl From<UnlimitedWindows> for AnyWindows {
    fn from(windows: UnlimitedWindows) -> Self {
        Self::Fixed(FixedWindows::Unlimited(windows))
    }
}

impl From<SlidingWindows> for AnyWindows {
    fn from(windows: SlidingWindows) -> Self {
        Self::Sliding(windows)
    }
}

impl From<SessionWindows> for AnyWindows {
    fn from(windows: SessionWindows) -> Self {
        Self::Session(windows)
    }
}

/// A stream whose records are grouped by their key and window.
#[derive(Clone)]
pub struct WindowedStream {
    grouped: GroupedStream,
    windows: AnyWindows,
    emit: EmitStrategy,
}

impl GroupedStream {
    /// Divides the groups into windows.
    pub fn windowed_by(&self, windows: impl Into<AnyWindows>) -> WindowedStream {
        let emit = EmitStrategy::default();
        WindowedStream { grouped: self.clone(), windows: windows.into(), emit }
    }
}

impl WindowedStream {
    /// Sets when results are emitted. Fails for `OnWindowClose` with unlimited windows.
    pub fn emit_strategy(&self, emit: EmitStrategy) -> Result<Self> {
        let is_unlimited = matches!(self.windows, AnyWindows::Fixed(FixedWindows::Unlimited(_)));
        if is_unlimited && emit == EmitStrategy::OnWindowClose {
            return Err(Error::argument(
                "ON_WINDOW_CLOSE emit strategy cannot be used for UnlimitedWindows",
            ));
        }
        Ok(Self { emit, ..self.clone() })
    }

    /// Counts the records for each key and window.
    pub fn count(&self, materialized: Option<Materialized>, name: Option<&str>) -> Result<Table> {
        if !matches!(self.windows, AnyWindows::Sliding(_)) {
            let mut plan = self.grouped.stream.plan.get();
            plan.skip_store_name(materialized.as_ref(), "KSTREAM-AGGREGATE-");
        }
        let merger: Combiner = Arc::new(|_, left, right| match (left, right) {
            (Some(left), Some(right)) => {
                Ok(Some(Value::new(left.cast::<i64>()? + right.cast::<i64>()?)))
            }
            _ => Err(Error::new(ErrorKind::NullPointer, "there is no count to add to")),
        });
        self.aggregate_by(Fold::Count, merger, materialized, name, "KSTREAM-AGGREGATE-")
    }

    /// Reduces the values for each key and window to a single value of the same type.
    pub fn reduce(
        &self,
        reducer: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        let fold = Fold::Reduce(reducer);
        let merge = fold.clone();
        let merger: Combiner = Arc::new(move |key, left, right| merge.add(key, right, left));
        self.aggregate_by(fold, merger, materialized, name, "KSTREAM-REDUCE-")
    }

    /// Aggregates the values for each key and window. `merger` combines two sessions and is only
    /// required for session windows.
    pub fn aggregate(
        &self,
        initializer: Initializer,
        adder: Combiner,
        merger: Option<Combiner>,
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Table> {
        let merger = merger_of(&self.windows, merger)?;
        let fold = Fold::Aggregate { initializer, adder };
        self.aggregate_by(fold, merger, materialized, name, "KSTREAM-AGGREGATE-")
    }

    fn aggregate_by(
        &self,
        fold: Fold,
        merger: Combiner,
        materialized: Option<Materialized>,
        name: Option<&str>,
        prefix: &str,
    ) -> Result<Table> {
        let mut plan = self.grouped.stream.plan.get();
        let store_options = self.grouped.store_options(&mut plan, &fold, materialized, prefix)?;
        let name = plan.name_or(name, prefix)?;
        drop(plan);
        let sends_old = SharedFlag::default();
        let parts = AggregateParts {
            name,
            supplier: self.windows.supplier(
                fold,
                merger,
                &store_options.name,
                self.emit,
                &sends_old,
            ),
            kind: self.windows.store_kind(),
            sends_old,
            spec: self.windows.store(&store_options, self.emit)?,
            key: self.windows.key_serde(store_options.options.key_serde.as_ref()),
            grace: Some(self.windows.grace()),
        };
        self.grouped.build(&store_options, parts)
    }
}

/// Returns the session merger, or a placeholder for windows that do not need one.
pub(super) fn merger_of(windows: &AnyWindows, merger: Option<Combiner>) -> Result<Combiner> {
    match merger {
        Some(merger) => Ok(merger),
        None if matches!(windows, AnyWindows::Session(_)) => {
            Err(Error::new(ErrorKind::NullPointer, "sessionMerger can't be null"))
        }
        None => Ok(Arc::new(|_, _, two| Ok(two.cloned()))),
    }
}

impl AnyWindows {
    /// Returns the aggregation operator for these windows.
    pub(super) fn supplier(
        &self,
        fold: Fold,
        merger: Combiner,
        store: &str,
        emit: EmitStrategy,
        sends_old: &SharedFlag,
    ) -> OperatorSupplier {
        let store = store.to_owned();
        let sends_old = sends_old.clone();
        let emitter = move || Emitter::new(&store, emit, sends_old.is_set());
        match *self {
            Self::Fixed(windows) => {
                supply(move || WindowAggregate::new(windows, fold.clone(), emitter()))
            }
            Self::Sliding(windows) => {
                supply(move || SlidingAggregate::new(windows, fold.clone(), emitter()))
            }
            Self::Session(windows) => supply(move || {
                SessionAggregate::new(windows, fold.clone(), merger.clone(), emitter())
            }),
        }
    }

    pub(super) fn store_kind(&self) -> AggregateStore {
        match self {
            Self::Session(_) => AggregateStore::Sessions,
            _ => AggregateStore::Windows,
        }
    }

    pub(super) fn store(
        &self,
        store_options: &NamedStore,
        emit: EmitStrategy,
    ) -> Result<StoreSpec> {
        match self {
            Self::Fixed(windows) => store_options.window_store(windows, emit),
            Self::Sliding(windows) => store_options.sliding_store(windows, emit),
            Self::Session(windows) => store_options.session_store(windows, emit),
        }
    }

    /// Wraps a key serde in the matching windowed serde.
    pub(super) fn key_serde(&self, key: Option<&SerdeRef>) -> Option<SerdeRef> {
        let key = key?.clone();
        Some(match self {
            Self::Fixed(windows) => TimeWindowedSerde::of(key, windows.size()),
            Self::Sliding(windows) => TimeWindowedSerde::of(key, windows.difference),
            Self::Session(_) => SessionWindowedSerde::of(key),
        })
    }

    /// Returns how long a window accepts records after its end, in milliseconds.
    pub(super) fn grace(&self) -> i64 {
        match self {
            Self::Fixed(windows) => windows.grace(),
            Self::Sliding(windows) => windows.grace,
            Self::Session(windows) => windows.grace + windows.gap,
        }
    }
}
