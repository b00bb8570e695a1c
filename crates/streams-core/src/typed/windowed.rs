//! Typed windowed streams and their aggregations.

use std::marker::PhantomData;

use super::draft::Draft;
use super::functions::{aggregator, initializer, joiner, merger};
use super::options::with_default_serdes;
use super::{Data, KGroupedStream, KTable, Windowed};
use crate::dsl::{AnyWindows, Materialized, WindowedStream};
use crate::windows::{EmitStrategy, SessionWindows, SlidingWindows, TimeWindows, UnlimitedWindows};

/// A stream grouped by key and window. `W` is the window type.
#[derive(Clone)]
pub struct WindowedKStream<K, V, W> {
    draft: Draft<WindowedStream>,
    types: PhantomData<fn() -> (K, V, W)>,
}

/// A stream grouped by key and by tumbling or hopping window.
pub type TimeWindowedKStream<K, V> = WindowedKStream<K, V, TimeWindows>;

/// A stream grouped by key and session.
pub type SessionWindowedKStream<K, V> = WindowedKStream<K, V, SessionWindows>;

/// Window types that never merge. Session windows do merge, so their aggregations need a merger.
pub trait SeparateWindows: Into<AnyWindows> {}

impl SeparateWindows for TimeWindows {}
impl SeparateWindows for SlidingWindows {}
impl SeparateWindows for UnlimitedWindows {}

impl<K: Data, V: Data> KGroupedStream<K, V> {
    /// Divides the groups into windows: [`TimeWindows`], [`SlidingWindows`], [`SessionWindows`] or
    /// [`UnlimitedWindows`].
    pub fn windowed_by<W: Into<AnyWindows>>(&self, windows: W) -> WindowedKStream<K, V, W> {
        WindowedKStream::new(self.draft.map(|grouped| Ok(grouped.windowed_by(windows))))
    }
}

impl<K: Data, V: Data, W> WindowedKStream<K, V, W> {
    fn new(draft: Draft<WindowedStream>) -> Self {
        Self { draft, types: PhantomData }
    }

    /// Sets an explicit name for the next operation, like Kafka's `Named`.
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self::new(self.draft.named(name))
    }

    /// Sets whether results are emitted on every update or once when the window closes.
    pub fn emit_strategy(&self, emit: EmitStrategy) -> Self {
        Self::new(self.draft.map(|windowed| windowed.emit_strategy(emit)))
    }

    /// Counts the records for each key and window.
    pub fn count(&self) -> KTable<Windowed<K>, i64> {
        KTable::new(self.draft.then(|windowed, name| windowed.count(None, name)))
    }

    /// Like `count`, with store options.
    pub fn count_with(&self, options: Materialized) -> KTable<Windowed<K>, i64> {
        KTable::new(self.draft.then(|windowed, name| windowed.count(Some(options), name)))
    }

    /// Reduces the values for each key and window to a single value. `reducer` receives the current
    /// result and the new value.
    pub fn reduce(
        &self,
        reducer: impl Fn(V::Ref<'_>, V::Ref<'_>) -> V + Send + Sync + 'static,
    ) -> KTable<Windowed<K>, V::NonNull> {
        self.reduce_with(reducer, Materialized::default())
    }

    /// Like `reduce`, with store options.
    pub fn reduce_with(
        &self,
        reducer: impl Fn(V::Ref<'_>, V::Ref<'_>) -> V + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<Windowed<K>, V::NonNull> {
        let reducer = joiner::<V, V, V>(reducer);
        KTable::new(self.draft.then(|windowed, name| windowed.reduce(reducer, Some(options), name)))
    }
}

impl<K: Data, V: Data, W: SeparateWindows> WindowedKStream<K, V, W> {
    /// Aggregates values by key and window. `adder` receives the key, the value and the current
    /// aggregate.
    pub fn aggregate<A: Data>(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
    ) -> KTable<Windowed<K>, A::NonNull> {
        self.aggregate_with(initializer, adder, Materialized::default())
    }

    /// Like `aggregate`, with store options.
    pub fn aggregate_with<A: Data>(
        &self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<Windowed<K>, A::NonNull> {
        let initial = initializer(initial);
        let adder = aggregator::<K, V, A>(adder);
        let options = with_default_serdes(options, None, Some(&A::serde()));
        KTable::new(
            self.draft
                .then(|windowed, name| windowed.aggregate(initial, adder, None, options, name)),
        )
    }
}

impl<K: Data, V: Data> SessionWindowedKStream<K, V> {
    /// Aggregates values by key and session. When a record bridges two sessions, `merger` receives
    /// the key and both aggregates.
    pub fn aggregate<A: Data>(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
        merger: impl Fn(K::Ref<'_>, A::Ref<'_>, A::Ref<'_>) -> A + Send + Sync + 'static,
    ) -> KTable<Windowed<K>, A::NonNull> {
        self.aggregate_with(initializer, adder, merger, Materialized::default())
    }

    /// Like `aggregate`, with store options.
    pub fn aggregate_with<A: Data>(
        &self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
        merge: impl Fn(K::Ref<'_>, A::Ref<'_>, A::Ref<'_>) -> A + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<Windowed<K>, A::NonNull> {
        let initial = initializer(initial);
        let adder = aggregator::<K, V, A>(adder);
        let merger = Some(merger::<K, A>(merge));
        let options = with_default_serdes(options, None, Some(&A::serde()));
        KTable::new(
            self.draft
                .then(|windowed, name| windowed.aggregate(initial, adder, merger, options, name)),
        )
    }
}
