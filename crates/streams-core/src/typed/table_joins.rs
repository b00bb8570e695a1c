//! Typed primary-key and foreign-key table joins.

use std::sync::Arc;

use super::functions::joiner;
use super::options::with_default_serdes;
use super::{Data, KTable};
use crate::dsl::{Materialized, Table};
use crate::functions::Mapper;

/// Primary-key joins. The joiner receives both values, as an `Option` if that side can be missing.
impl<K: Data, V: Data> KTable<K, V> {
    /// Joins the rows whose key is in both tables.
    pub fn join<T: Data, W: Data>(
        &self,
        other: &KTable<K, T>,
        function: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
    ) -> KTable<K, W::NonNull> {
        let joiner = joiner::<V, T, W>(function);
        KTable::new(
            self.draft
                .with(&other.draft, |(table, other), name| table.join(other, joiner, None, name)),
        )
    }

    /// Like `join`, but materializes the result in a store.
    pub fn join_with<T: Data, W: Data>(
        &self,
        other: &KTable<K, T>,
        function: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, W::NonNull> {
        let joiner = joiner::<V, T, W>(function);
        KTable::new(self.draft.with(&other.draft, |(table, other), name| {
            table.join(other, joiner, join_store_options::<W>(options, table), name)
        }))
    }

    /// Joins every row of this table with the matching row of `other`, or with `None`.
    pub fn left_join<T: Data, W: Data>(
        &self,
        other: &KTable<K, T>,
        function: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
    ) -> KTable<K, W::NonNull> {
        let joiner = joiner::<V, Option<T>, W>(function);
        KTable::new(
            self.draft.with(&other.draft, |(table, other), name| {
                table.left_join(other, joiner, None, name)
            }),
        )
    }

    /// Like `left_join`, but materializes the result in a store.
    pub fn left_join_with<T: Data, W: Data>(
        &self,
        other: &KTable<K, T>,
        function: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, W::NonNull> {
        let joiner = joiner::<V, Option<T>, W>(function);
        KTable::new(self.draft.with(&other.draft, |(table, other), name| {
            table.left_join(other, joiner, join_store_options::<W>(options, table), name)
        }))
    }

    /// Joins the rows of both tables, using `None` for a missing side.
    pub fn outer_join<T: Data, W: Data>(
        &self,
        other: &KTable<K, T>,
        function: impl Fn(Option<V::Ref<'_>>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
    ) -> KTable<K, W::NonNull> {
        let joiner = joiner::<Option<V>, Option<T>, W>(function);
        KTable::new(
            self.draft.with(&other.draft, |(table, other), name| {
                table.outer_join(other, joiner, None, name)
            }),
        )
    }

    /// Like `outer_join`, but materializes the result in a store.
    pub fn outer_join_with<T: Data, W: Data>(
        &self,
        other: &KTable<K, T>,
        function: impl Fn(Option<V::Ref<'_>>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, W::NonNull> {
        let joiner = joiner::<Option<V>, Option<T>, W>(function);
        KTable::new(self.draft.with(&other.draft, |(table, other), name| {
            table.outer_join(other, joiner, join_store_options::<W>(options, table), name)
        }))
    }
}

/// Foreign-key joins. A function extracts the other table's key from each value, or returns `None`.
impl<K: Data, V: Data> KTable<K, V> {
    /// Inner-joins each row in this table with the row in `other` that its foreign key refers to.
    pub fn join_foreign_key<L: Data, T: Data, W: Data, F: Into<Option<L>>>(
        &self,
        other: &KTable<L, T>,
        foreign_key: impl Fn(V::Ref<'_>) -> F + Send + Sync + 'static,
        joiner: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
    ) -> KTable<K, W::NonNull> {
        self.join_foreign_key_with(other, foreign_key, joiner, Materialized::default())
    }

    /// Like `join_foreign_key`, with store options.
    pub fn join_foreign_key_with<L: Data, T: Data, W: Data, F: Into<Option<L>>>(
        &self,
        other: &KTable<L, T>,
        foreign_key: impl Fn(V::Ref<'_>) -> F + Send + Sync + 'static,
        function: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, W::NonNull> {
        let functions = (selector::<V, L, F>(foreign_key), joiner::<V, T, W>(function));
        KTable::new(self.draft.with(&other.draft, |(table, other), name| {
            table.join_foreign(other, functions, join_store_options::<W>(options, table), name)
        }))
    }

    /// Like `join_foreign_key`, but joins unmatched rows with `None`.
    pub fn left_join_foreign_key<L: Data, T: Data, W: Data, F: Into<Option<L>>>(
        &self,
        other: &KTable<L, T>,
        foreign_key: impl Fn(V::Ref<'_>) -> F + Send + Sync + 'static,
        joiner: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
    ) -> KTable<K, W::NonNull> {
        self.left_join_foreign_key_with(other, foreign_key, joiner, Materialized::default())
    }

    /// Like `left_join_foreign_key`, with store options.
    pub fn left_join_foreign_key_with<L: Data, T: Data, W: Data, F: Into<Option<L>>>(
        &self,
        other: &KTable<L, T>,
        foreign_key: impl Fn(V::Ref<'_>) -> F + Send + Sync + 'static,
        function: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        options: Materialized,
    ) -> KTable<K, W::NonNull> {
        let functions = (selector::<V, L, F>(foreign_key), joiner::<V, Option<T>, W>(function));
        KTable::new(self.draft.with(&other.draft, |(table, other), name| {
            table.left_join_foreign(other, functions, join_store_options::<W>(options, table), name)
        }))
    }
}

fn selector<V: Data, L: Data, F: Into<Option<L>>>(
    foreign_key: impl Fn(V::Ref<'_>) -> F + Send + Sync + 'static,
) -> Mapper {
    Arc::new(move |_, value| {
        let key: Option<L> = foreign_key(V::view(value)?).into();
        Ok(key.into_value())
    })
}

/// Sets a join store's default serdes: the left table's key serde and the serde for the joiner's
/// result.
fn join_store_options<W: Data>(options: Materialized, table: &Table) -> Option<Materialized> {
    with_default_serdes(options, table.key.as_ref(), Some(&W::serde()))
}
