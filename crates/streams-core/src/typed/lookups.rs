//! Typed stream-table joins, in which each record looks up a row.

use std::sync::Arc;

use super::functions::{joiner, joiner_with_key, mapper};
use super::options::name_of;
use super::{Data, GlobalKTable, KStream, KTable, Outcome};
use crate::dsl::{Joined, Stream, Table};
use crate::error::Result;
use crate::functions::Combiner;

/// An untyped stream-table join method.
type Join = fn(&Stream, &Table, Combiner, Joined) -> Result<Stream>;

/// Stream-table joins. The joiner receives both values, as an `Option` if that side can be missing.
impl<K: Data, V: Data> KStream<K, V> {
    /// Inner-joins each record with the table row that has the same key.
    pub fn join_table<T: Data, W: Data>(
        &self,
        table: &KTable<K::NonNull, T>,
        joiner: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
    ) -> KStream<K, W> {
        self.join_table_with(table, joiner, Joined::default())
    }

    /// Like `join_table`, with options. A grace period buffers records so that a versioned table
    /// can catch up.
    pub fn join_table_with<T: Data, W: Data>(
        &self,
        table: &KTable<K::NonNull, T>,
        function: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
        options: Joined,
    ) -> KStream<K, W> {
        self.join_table_by(Stream::join_table, table, joiner::<V, T, W>(function), options)
    }

    /// Like `join_table`, but the joiner also receives the key.
    pub fn join_table_with_key<T: Data, W: Data>(
        &self,
        table: &KTable<K::NonNull, T>,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
    ) -> KStream<K, W> {
        let joiner = joiner_with_key::<K, V, T, W>(function);
        self.join_table_by(Stream::join_table, table, joiner, Joined::default())
    }

    /// Joins each record with the table row that has the same key, or with `None` if there is no
    /// such row.
    pub fn left_join_table<T: Data, W: Data>(
        &self,
        table: &KTable<K::NonNull, T>,
        joiner: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
    ) -> KStream<K, W> {
        self.left_join_table_with(table, joiner, Joined::default())
    }

    /// Like `left_join_table`, with options.
    pub fn left_join_table_with<T: Data, W: Data>(
        &self,
        table: &KTable<K::NonNull, T>,
        function: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        options: Joined,
    ) -> KStream<K, W> {
        let joiner = joiner::<V, Option<T>, W>(function);
        self.join_table_by(Stream::left_join_table, table, joiner, options)
    }

    /// Like `left_join_table`, but the joiner also receives the key.
    pub fn left_join_table_with_key<T: Data, W: Data>(
        &self,
        table: &KTable<K::NonNull, T>,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
    ) -> KStream<K, W> {
        let joiner = joiner_with_key::<K, V, Option<T>, W>(function);
        self.join_table_by(Stream::left_join_table, table, joiner, Joined::default())
    }

    fn join_table_by<T: Data, W: Data>(
        &self,
        join: Join,
        table: &KTable<K::NonNull, T>,
        joiner: Combiner,
        options: Joined,
    ) -> KStream<K, W> {
        KStream::new(self.draft.with(&table.draft, |(stream, table), name| {
            let options = Joined {
                name: name_of(options.name, name),
                key_serde: options.key_serde.or_else(|| stream.key.clone()),
                value_serde: options.value_serde.or_else(|| stream.value.clone()),
                other_value_serde: options.other_value_serde.or_else(|| table.value.clone()),
                ..options
            };
            join(stream, table, joiner, options)
        }))
    }

    /// Inner-joins each record with a row from a global table. `key` derives the lookup key, which
    /// can differ from the record's key.
    pub fn join_global_table<L: Data, T: Data, W: Data, R: Outcome<Value: Into<Option<L>>>>(
        &self,
        table: &GlobalKTable<L, T>,
        key: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
        function: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
    ) -> KStream<K, W>
    where
        R::Value: Data,
    {
        let selector = mapper::<K, V, R>(key);
        let joiner = joiner::<V, T, W>(function);
        KStream::new(self.draft.with(&table.draft, |(stream, table), name| {
            stream.join_global_table(table, selector, joiner, name)
        }))
    }

    /// Like `join_global_table`, but the joiner also receives the record key and the lookup key.
    pub fn join_global_table_with_keys<L: Data, T: Data, W: Data>(
        &self,
        table: &GlobalKTable<L, T>,
        key: impl Fn(K::Ref<'_>, V::Ref<'_>) -> Option<L> + Send + Sync + 'static,
        joiner: impl Fn(K::Ref<'_>, L::Ref<'_>, V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
    ) -> KStream<K, W> {
        let selector = mapper::<K, V, Option<L>>(key);
        let looked_up = selector.clone();
        let joiner: Combiner = Arc::new(move |key, value, row| {
            let own = key;
            let other = looked_up(key, value)?;
            let keys = (K::view(own)?, L::view(other.as_ref())?);
            Ok(joiner(keys.0, keys.1, V::view(value)?, T::view(row)?).into_value())
        });
        KStream::new(self.draft.with(&table.draft, |(stream, table), name| {
            stream.join_global_table(table, selector, joiner, name)
        }))
    }

    /// Like `join_global_table`, but unmatched records are joined with `None`.
    pub fn left_join_global_table<L: Data, T: Data, W: Data, R: Outcome<Value: Into<Option<L>>>>(
        &self,
        table: &GlobalKTable<L, T>,
        key: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
        function: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
    ) -> KStream<K, W>
    where
        R::Value: Data,
    {
        let selector = mapper::<K, V, R>(key);
        let joiner = joiner::<V, Option<T>, W>(function);
        KStream::new(self.draft.with(&table.draft, |(stream, table), name| {
            stream.left_join_global_table(table, selector, joiner, name)
        }))
    }

    /// Like `left_join_global_table`, but the joiner also receives the record key and the lookup
    /// key.
    pub fn left_join_global_table_with_keys<L: Data, T: Data, W: Data>(
        &self,
        table: &GlobalKTable<L, T>,
        key: impl Fn(K::Ref<'_>, V::Ref<'_>) -> Option<L> + Send + Sync + 'static,
        joiner: impl Fn(K::Ref<'_>, Option<L::Ref<'_>>, V::Ref<'_>, Option<T::Ref<'_>>) -> W
        + Send
        + Sync
        + 'static,
    ) -> KStream<K, W> {
        let selector = mapper::<K, V, Option<L>>(key);
        let looked_up = selector.clone();
        let joiner: Combiner = Arc::new(move |key, value, row| {
            let own = key;
            let other = looked_up(key, value)?;
            let keys = (K::view(own)?, Option::<L>::view(other.as_ref())?);
            Ok(joiner(keys.0, keys.1, V::view(value)?, Option::<T>::view(row)?).into_value())
        });
        KStream::new(self.draft.with(&table.draft, |(stream, table), name| {
            stream.left_join_global_table(table, selector, joiner, name)
        }))
    }
}
