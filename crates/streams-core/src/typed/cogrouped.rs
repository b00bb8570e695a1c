//! Typed cogrouping: aggregates several grouped streams into one table.

use std::marker::PhantomData;

use super::draft::Draft;
use super::functions::{aggregator, initializer, merger};
use super::options::with_default_serdes;
use super::{Data, KGroupedStream, KTable, SeparateWindows, Windowed};
use crate::dsl::{AnyWindows, CogroupedStream, Materialized, WindowedCogroupedStream};
use crate::serde::SerdeRef;
use crate::windows::SessionWindows;

/// Grouped streams with keys of type `K`, whose values are added to aggregates of type `A`.
#[derive(Clone)]
pub struct CogroupedKStream<K, A> {
    draft: Draft<CogroupedStream>,
    /// The first stream's key serde.
    key: Option<SerdeRef>,
    types: PhantomData<fn() -> (K, A)>,
}

/// Cogrouped streams whose records are divided into windows of kind `W`.
#[derive(Clone)]
pub struct WindowedCogroupedKStream<K, A, W> {
    draft: Draft<WindowedCogroupedStream>,
    key: Option<SerdeRef>,
    types: PhantomData<fn() -> (K, A, W)>,
}

impl<K: Data, V: Data> KGroupedStream<K, V> {
    /// Starts a cogroup, to which other grouped streams can be added.
    pub fn cogroup<A: Data>(
        &self,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
    ) -> CogroupedKStream<K, A> {
        let adder = aggregator::<K, V, A>(adder);
        let key = self.draft.get().and_then(|grouped| grouped.options.key_serde.clone());
        let draft = self.draft.map(|grouped| Ok(grouped.cogroup(adder)));
        CogroupedKStream { draft, key, types: PhantomData }
    }
}

impl<K: Data, A: Data> CogroupedKStream<K, A> {
    /// Sets an explicit name for the next operation, like Kafka's `Named`.
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self { draft: self.draft.named(name), ..self.clone() }
    }

    /// Adds another stream.
    pub fn cogroup<V: Data>(
        &self,
        stream: &KGroupedStream<K, V>,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
    ) -> Self {
        let adder = aggregator::<K, V, A>(adder);
        let draft = self
            .draft
            .with(&stream.draft, |(cogrouped, stream), _| Ok(cogrouped.cogroup(stream, adder)));
        Self { draft, ..self.clone() }
    }

    /// Divides the groups into windows.
    pub fn windowed_by<W: Into<AnyWindows>>(
        &self,
        windows: W,
    ) -> WindowedCogroupedKStream<K, A, W> {
        let draft = self.draft.map(|cogrouped| Ok(cogrouped.windowed_by(windows)));
        WindowedCogroupedKStream { draft, key: self.key.clone(), types: PhantomData }
    }

    /// Aggregates the values of all streams by key.
    pub fn aggregate(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
    ) -> KTable<K, A::NonNull> {
        self.aggregate_with(initializer, Materialized::default())
    }

    /// Like `aggregate`, with store options.
    pub fn aggregate_with(
        &self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, A::NonNull> {
        let initial = initializer(initial);
        let options = with_default_serdes(options, self.key.as_ref(), Some(&A::serde()));
        KTable::new(self.draft.then(|cogrouped, name| cogrouped.aggregate(initial, options, name)))
    }
}

impl<K: Data, A: Data, W> WindowedCogroupedKStream<K, A, W> {
    /// Sets an explicit name for the next operation, like Kafka's `Named`.
    pub fn named(&self, name: impl Into<String>) -> Self {
        let draft = self.draft.named(name);
        let key = self.key.clone();
        Self { draft, key, types: PhantomData }
    }
}

impl<K: Data, A: Data, W: SeparateWindows> WindowedCogroupedKStream<K, A, W> {
    /// Aggregates the values of all streams by key and window.
    pub fn aggregate(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
    ) -> KTable<Windowed<K>, A::NonNull> {
        self.aggregate_with(initializer, Materialized::default())
    }

    /// Like `aggregate`, with store options.
    pub fn aggregate_with(
        &self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<Windowed<K>, A::NonNull> {
        let initial = initializer(initial);
        let options = with_default_serdes(options, self.key.as_ref(), Some(&A::serde()));
        KTable::new(
            self.draft.then(|cogrouped, name| cogrouped.aggregate(initial, None, options, name)),
        )
    }
}

impl<K: Data, A: Data> WindowedCogroupedKStream<K, A, SessionWindows> {
    /// Aggregates the values of all streams by key and session. When a record connects two
    /// sessions, `merger` receives the key and both aggregates.
    pub fn aggregate(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
        merger: impl Fn(K::Ref<'_>, A::Ref<'_>, A::Ref<'_>) -> A + Send + Sync + 'static,
    ) -> KTable<Windowed<K>, A::NonNull> {
        self.aggregate_with(initializer, merger, Materialized::default())
    }

    /// Like `aggregate`, with store options.
    pub fn aggregate_with(
        &self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        merge: impl Fn(K::Ref<'_>, A::Ref<'_>, A::Ref<'_>) -> A + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<Windowed<K>, A::NonNull> {
        let initial = initializer(initial);
        let merger = Some(merger::<K, A>(merge));
        let options = with_default_serdes(options, self.key.as_ref(), Some(&A::serde()));
        KTable::new(
            self.draft.then(|cogrouped, name| cogrouped.aggregate(initial, merger, options, name)),
        )
    }
}
