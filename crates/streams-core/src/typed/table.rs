//! Typed tables and global tables.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::sync::Arc;

use super::draft::Draft;
use super::functions::{mapper, pair_mapper, predicate, row_mapper, value_mapper};
use super::options::{name_of, with_default_serdes};
use super::{Data, KGroupedTable, KStream, Outcome, StoreContext};
use crate::dsl::{GlobalTable, Grouped, Materialized, Suppressed, Table};
use crate::task::StreamPartitioner;

/// A table with keys of type `K` and values of type `V`. Each record replaces the previous record
/// with the same key.
#[derive(Clone)]
pub struct KTable<K, V> {
    pub(super) draft: Draft<Table>,
    types: PhantomData<fn() -> (K, V)>,
}

/// A table that is fully replicated to every instance, so streams can join it on any key.
#[derive(Clone)]
pub struct GlobalKTable<K, V> {
    pub(super) draft: Draft<GlobalTable>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Data, V: Data> GlobalKTable<K, V> {
    pub(super) fn new(draft: Draft<GlobalTable>) -> Self {
        Self { draft, types: PhantomData }
    }

    /// Returns the name of the table's store, or `None` if it is not queryable.
    pub fn queryable_store_name(&self) -> Option<&str> {
        self.draft.get()?.queryable_store_name()
    }
}

impl<K: Data, V: Data> KTable<K, V> {
    pub(super) fn new(draft: Draft<Table>) -> Self {
        let draft =
            draft.map(|table| Ok(table.clone().with_default_serdes(K::serde(), V::serde())));
        Self { draft, types: PhantomData }
    }

    /// Wraps an untyped table.
    pub fn from_untyped(table: Table) -> Self {
        let plan = table.plan.clone();
        Self::new(Draft::new(&plan, Ok(table)))
    }

    /// Returns the underlying untyped table, or `None` if an earlier operation failed.
    pub fn untyped(&self) -> Option<&Table> {
        self.draft.get()
    }

    /// Returns the name of the table's store, or `None` if it is not queryable.
    pub fn queryable_store_name(&self) -> Option<&str> {
        self.draft.get()?.queryable_store_name()
    }

    /// Sets an explicit name for the next operation, like Kafka's `Named`.
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self::new(self.draft.named(name))
    }

    /// Declares that the table's topic uses a custom partitioner, like Kafka's `TableJoined`.
    /// Foreign-key joins need this on each table that is not partitioned by key hash. The
    /// partitioner receives the topic, key and partition count.
    ///
    /// ```
    /// # mod ottla_streams { pub use ottla_streams_core::*; }
    /// # use ottla_streams::{KTable, StreamsBuilder, StreamsConfig};
    /// # let builder = StreamsBuilder::new(&StreamsConfig::default());
    /// let orders: KTable<String, String> = builder.table("orders");
    /// let customers: KTable<String, String> = builder.table("customers");
    /// // Customers whose name begins with `vip-` are in the first partition.
    /// let customers = customers
    ///     .partitioned_by(|_, name, _| name.starts_with("vip-").then(|| [0].into()));
    /// orders.join_foreign_key(&customers, |order| order.to_owned(), |_, customer| customer.to_owned());
    /// # builder.build().unwrap();
    /// ```
    pub fn partitioned_by(
        &self,
        partitioner: impl Fn(&str, K::Ref<'_>, i32) -> Option<BTreeSet<i32>> + Send + Sync + 'static,
    ) -> Self {
        let partitioner: StreamPartitioner = Arc::new(move |topic, key, _, partitions| {
            Ok(partitioner(topic, K::view(key)?, partitions))
        });
        Self::new(self.draft.map(|table| Ok(table.partitioned_by(partitioner))))
    }

    /// Keeps the rows that match `condition`.
    pub fn filter(
        &self,
        condition: impl Fn(K::Ref<'_>, V::Ref<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        let condition = predicate::<K, V>(condition);
        Self::new(self.draft.then(|table, name| table.filter(condition, None, name)))
    }

    /// Like `filter`, but materializes the result if `options` names a store.
    pub fn filter_with(
        &self,
        condition: impl Fn(K::Ref<'_>, V::Ref<'_>) -> bool + Send + Sync + 'static,
        options: Materialized,
    ) -> Self {
        let condition = predicate::<K, V>(condition);
        Self::new(self.draft.then(|table, name| {
            table.filter(
                condition,
                with_default_serdes(options, table.key.as_ref(), table.value.as_ref()),
                name,
            )
        }))
    }

    /// Drops the rows that match `condition`.
    pub fn filter_not(
        &self,
        condition: impl Fn(K::Ref<'_>, V::Ref<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        let condition = predicate::<K, V>(condition);
        Self::new(self.draft.then(|table, name| table.filter_not(condition, None, name)))
    }

    /// Like `filter_not`, but materializes the result if `options` names a store.
    pub fn filter_not_with(
        &self,
        condition: impl Fn(K::Ref<'_>, V::Ref<'_>) -> bool + Send + Sync + 'static,
        options: Materialized,
    ) -> Self {
        let condition = predicate::<K, V>(condition);
        Self::new(self.draft.then(|table, name| {
            table.filter_not(
                condition,
                with_default_serdes(options, table.key.as_ref(), table.value.as_ref()),
                name,
            )
        }))
    }

    /// Maps each value to a new value.
    pub fn map_values<R: Outcome<Value: Data>>(
        &self,
        mapper: impl Fn(V::Ref<'_>) -> R + Send + Sync + 'static,
    ) -> KTable<K, <R::Value as Data>::NonNull> {
        let mapper = value_mapper::<V, R>(mapper);
        KTable::new(self.draft.then(|table, name| table.map_values(mapper, None, name)))
    }

    /// Like `map_values`, but materializes the result if `options` names a store.
    pub fn map_values_with<R: Outcome<Value: Data>>(
        &self,
        mapper: impl Fn(V::Ref<'_>) -> R + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, <R::Value as Data>::NonNull> {
        let mapper = value_mapper::<V, R>(mapper);
        let value = R::Value::serde();
        KTable::new(self.draft.then(|table, name| {
            table.map_values(
                mapper,
                with_default_serdes(options, table.key.as_ref(), Some(&value)),
                name,
            )
        }))
    }

    /// Like `map_values`, but the function also receives the key.
    pub fn map_values_with_key<R: Outcome<Value: Data>>(
        &self,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
    ) -> KTable<K, <R::Value as Data>::NonNull> {
        let mapper = mapper::<K, V, R>(function);
        KTable::new(self.draft.then(|table, name| table.map_values(mapper, None, name)))
    }

    /// Maps each row to a new value, with access to the named stores. A tombstone is passed as
    /// `None`.
    pub fn transform_values<R: Outcome<Value: Data>>(
        &self,
        function: impl Fn(&mut StoreContext<'_>, K::Ref<'_>, Option<V::Ref<'_>>) -> R
        + Send
        + Sync
        + 'static,
        stores: &[&str],
    ) -> KTable<K, <R::Value as Data>::NonNull> {
        let mapper = row_mapper::<K, V, R>(function);
        KTable::new(
            self.draft.then(|table, name| table.transform_values(mapper, stores, None, name)),
        )
    }

    /// Like `transform_values`, but materializes the result if `options` names a store.
    pub fn transform_values_with<R: Outcome<Value: Data>>(
        &self,
        function: impl Fn(&mut StoreContext<'_>, K::Ref<'_>, Option<V::Ref<'_>>) -> R
        + Send
        + Sync
        + 'static,
        stores: &[&str],
        options: Materialized,
    ) -> KTable<K, <R::Value as Data>::NonNull> {
        let mapper = row_mapper::<K, V, R>(function);
        let value = R::Value::serde();
        KTable::new(self.draft.then(|table, name| {
            let options = with_default_serdes(options, table.key.as_ref(), Some(&value));
            table.transform_values(mapper, stores, options, name)
        }))
    }

    /// Converts the table to a stream of its updates. A `None` value is a tombstone.
    pub fn to_stream(&self) -> KStream<K, Option<V>> {
        KStream::new(self.draft.then(|table, name| table.to_stream(name)))
    }

    /// Converts the table to a stream of its updates, with a new key.
    pub fn to_stream_with_key<R: Outcome<Value: Data>>(
        &self,
        function: impl Fn(K::Ref<'_>, Option<V::Ref<'_>>) -> R + Send + Sync + 'static,
    ) -> KStream<R::Value, Option<V>> {
        let mapper = mapper::<K, Option<V>, R>(function);
        KStream::new(self.draft.then(|table, name| table.to_stream_with_key(mapper, name)))
    }

    /// Maps each row to a new key and value, and groups by the new key.
    pub fn group_by<L: Data, W: Data, R: Outcome<Value = (L, W)>>(
        &self,
        selector: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
    ) -> KGroupedTable<L::NonNull, W::NonNull> {
        self.group_by_with(selector, Grouped::default())
    }

    /// Like `group_by`, with options.
    pub fn group_by_with<L: Data, W: Data, R: Outcome<Value = (L, W)>>(
        &self,
        selector: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
        options: Grouped,
    ) -> KGroupedTable<L::NonNull, W::NonNull> {
        let selector = pair_mapper::<K, V, L, W, R>(selector);
        KGroupedTable::new(self.draft.then(|table, name| {
            let options = Grouped {
                name: name_of(options.name, name),
                key_serde: options.key_serde.or_else(|| Some(L::serde())),
                value_serde: options.value_serde.or_else(|| Some(W::serde())),
            };
            table.group_by(selector, Some(options))
        }))
    }

    /// Suppresses updates until their window closes or a time limit expires.
    pub fn suppress(&self, suppressed: Suppressed) -> Self {
        Self::new(self.draft.then(|table, name| {
            let name = name_of(suppressed.name, name);
            table.suppress(Suppressed { name, ..suppressed })
        }))
    }
}
