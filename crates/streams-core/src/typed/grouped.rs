//! Typed grouped streams and tables, and their aggregations.

use std::marker::PhantomData;

use super::draft::Draft;
use super::functions::{aggregator, initializer, joiner};
use super::options::with_default_serdes;
use super::{Data, KTable};
use crate::dsl::{GroupedStream, GroupedTable, Materialized};

/// A stream whose records are grouped by their key.
#[derive(Clone)]
pub struct KGroupedStream<K, V> {
    pub(super) draft: Draft<GroupedStream>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Data, V: Data> KGroupedStream<K, V> {
    pub(super) fn new(draft: Draft<GroupedStream>) -> Self {
        Self { draft, types: PhantomData }
    }

    /// Sets an explicit name for the next operation, like Kafka's `Named`.
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self::new(self.draft.named(name))
    }

    /// Counts the records for each key.
    pub fn count(&self) -> KTable<K, i64> {
        KTable::new(self.draft.then(|grouped, name| grouped.count(None, name)))
    }

    /// Like `count`, with store options.
    pub fn count_with(&self, options: Materialized) -> KTable<K, i64> {
        KTable::new(self.draft.then(|grouped, name| grouped.count(Some(options), name)))
    }

    /// Reduces each key's values to a single value. `reducer` receives the current result and the
    /// new value.
    pub fn reduce(
        &self,
        reducer: impl Fn(V::Ref<'_>, V::Ref<'_>) -> V + Send + Sync + 'static,
    ) -> KTable<K, V::NonNull> {
        self.reduce_with(reducer, Materialized::default())
    }

    /// Like `reduce`, with store options.
    pub fn reduce_with(
        &self,
        reducer: impl Fn(V::Ref<'_>, V::Ref<'_>) -> V + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, V::NonNull> {
        let reducer = joiner::<V, V, V>(reducer);
        KTable::new(self.draft.then(|grouped, name| grouped.reduce(reducer, Some(options), name)))
    }

    /// Aggregates the values for each key. `adder` receives the key, the value and the current
    /// aggregate.
    pub fn aggregate<A: Data>(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
    ) -> KTable<K, A::NonNull> {
        self.aggregate_with(initializer, adder, Materialized::default())
    }

    /// Like `aggregate`, with store options.
    pub fn aggregate_with<A: Data>(
        &self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, A::NonNull> {
        let initial = initializer(initial);
        let adder = aggregator::<K, V, A>(adder);
        let options = with_default_serdes(options, None, Some(&A::serde()));
        KTable::new(
            self.draft.then(|grouped, name| grouped.aggregate(initial, adder, options, name)),
        )
    }
}

/// A table whose rows are grouped by a new key. An update subtracts the row's old value from its
/// group and adds the new value.
#[derive(Clone)]
pub struct KGroupedTable<K, V> {
    draft: Draft<GroupedTable>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Data, V: Data> KGroupedTable<K, V> {
    pub(super) fn new(draft: Draft<GroupedTable>) -> Self {
        Self { draft, types: PhantomData }
    }

    /// Sets an explicit name for the next operation, like Kafka's `Named`.
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self::new(self.draft.named(name))
    }

    /// Counts the rows in each group.
    pub fn count(&self) -> KTable<K, i64> {
        KTable::new(self.draft.then(|grouped, name| grouped.count(None, name)))
    }

    /// Like `count`, with store options.
    pub fn count_with(&self, options: Materialized) -> KTable<K, i64> {
        KTable::new(self.draft.then(|grouped, name| grouped.count(Some(options), name)))
    }

    /// Reduces each group to a single value. Both functions receive the current result and a value.
    pub fn reduce(
        &self,
        adder: impl Fn(V::Ref<'_>, V::Ref<'_>) -> V + Send + Sync + 'static,
        subtractor: impl Fn(V::Ref<'_>, V::Ref<'_>) -> V + Send + Sync + 'static,
    ) -> KTable<K, V::NonNull> {
        self.reduce_with(adder, subtractor, Materialized::default())
    }

    /// Like `reduce`, with store options.
    pub fn reduce_with(
        &self,
        adder: impl Fn(V::Ref<'_>, V::Ref<'_>) -> V + Send + Sync + 'static,
        subtractor: impl Fn(V::Ref<'_>, V::Ref<'_>) -> V + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, V::NonNull> {
        let adder = joiner::<V, V, V>(adder);
        let subtractor = joiner::<V, V, V>(subtractor);
        KTable::new(
            self.draft.then(|grouped, name| grouped.reduce(adder, subtractor, Some(options), name)),
        )
    }

    /// Aggregates each group. `adder` and `subtractor` receive the key, a value and the current
    /// aggregate.
    pub fn aggregate<A: Data>(
        &self,
        initializer: impl Fn() -> A + Send + Sync + 'static,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
        subtractor: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
    ) -> KTable<K, A::NonNull> {
        self.aggregate_with(initializer, adder, subtractor, Materialized::default())
    }

    /// Like `aggregate`, with store options.
    pub fn aggregate_with<A: Data>(
        &self,
        initial: impl Fn() -> A + Send + Sync + 'static,
        adder: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
        subtractor: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, A::NonNull> {
        let functions = (aggregator::<K, V, A>(adder), aggregator::<K, V, A>(subtractor));
        let initial = initializer(initial);
        let options = with_default_serdes(options, None, Some(&A::serde()));
        KTable::new(
            self.draft.then(|grouped, name| grouped.aggregate(initial, functions, options, name)),
        )
    }
}
