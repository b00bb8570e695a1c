//! Adapts typed user functions to the untyped DSL.

use std::sync::Arc;

use super::{Data, Outcome, StoreContext};
use crate::functions::{
    Action, Combiner, FlatMapper, FlatValueMapper, Initializer, Mapper, Nullable, PairMapper,
    Predicate, RowMapper,
};

pub(super) fn predicate<K: Data, V: Data>(
    predicate: impl Fn(K::Ref<'_>, V::Ref<'_>) -> bool + Send + Sync + 'static,
) -> Predicate {
    Arc::new(move |key, value| Ok(predicate(K::view(key)?, V::view(value)?)))
}

pub(super) fn action<K: Data, V: Data>(
    action: impl Fn(K::Ref<'_>, V::Ref<'_>) + Send + Sync + 'static,
) -> Action {
    Arc::new(move |key, value| {
        action(K::view(key)?, V::view(value)?);
        Ok(())
    })
}

/// Adapts a function that maps a key and a value to a new key or value.
pub(super) fn mapper<K: Data, V: Data, R: Outcome<Value: Data>>(
    mapper: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
) -> Mapper {
    Arc::new(move |key, value| Ok(mapper(K::view(key)?, V::view(value)?).outcome()?.into_value()))
}

/// Adapts a function that maps a value to a new value.
pub(super) fn value_mapper<V: Data, R: Outcome<Value: Data>>(
    mapper: impl Fn(V::Ref<'_>) -> R + Send + Sync + 'static,
) -> Mapper {
    Arc::new(move |_, value| Ok(mapper(V::view(value)?).outcome()?.into_value()))
}

/// Adapts a function that maps a table row with access to stores.
pub(super) fn row_mapper<K: Data, V: Data, R: Outcome<Value: Data>>(
    mapper: impl Fn(&mut StoreContext<'_>, K::Ref<'_>, Option<V::Ref<'_>>) -> R + Send + Sync + 'static,
) -> RowMapper {
    Arc::new(move |context, key, value| {
        let key = K::view(key)?;
        let value = Option::<V>::view(value)?;
        Ok(mapper(&mut StoreContext::new(context), key, value).outcome()?.into_value())
    })
}

pub(super) fn pair_mapper<K: Data, V: Data, L: Data, W: Data, R: Outcome<Value = (L, W)>>(
    mapper: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
) -> PairMapper {
    Arc::new(move |key, value| {
        let (key, value) = mapper(K::view(key)?, V::view(value)?).outcome()?;
        Ok((key.into_value(), value.into_value()))
    })
}

pub(super) fn flat_mapper<K: Data, V: Data, L: Data, W: Data>(
    mapper: impl Fn(K::Ref<'_>, V::Ref<'_>) -> Vec<(L, W)> + Send + Sync + 'static,
) -> FlatMapper {
    Arc::new(move |key, value| {
        let pairs = mapper(K::view(key)?, V::view(value)?).into_iter();
        Ok(pairs.map(|(key, value)| (key.into_value(), value.into_value())).collect())
    })
}

pub(super) fn flat_value_mapper<V: Data, W: Data>(
    mapper: impl Fn(V::Ref<'_>) -> Vec<W> + Send + Sync + 'static,
) -> FlatValueMapper {
    Arc::new(move |_, value| Ok(mapper(V::view(value)?).into_iter().map(W::into_value).collect()))
}

pub(super) fn flat_value_mapper_with_key<K: Data, V: Data, W: Data>(
    mapper: impl Fn(K::Ref<'_>, V::Ref<'_>) -> Vec<W> + Send + Sync + 'static,
) -> FlatValueMapper {
    Arc::new(move |key, value| {
        Ok(mapper(K::view(key)?, V::view(value)?).into_iter().map(W::into_value).collect())
    })
}

pub(super) fn initializer<A: Data>(
    initializer: impl Fn() -> A + Send + Sync + 'static,
) -> Initializer {
    Arc::new(move || Ok(initializer().into_value()))
}

/// Adapts a function of two values: a joiner or a reducer.
pub(super) fn joiner<V: Data, T: Data, W: Data>(
    joiner: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
) -> Combiner {
    Arc::new(move |_, left, right| Ok(joiner(V::view(left)?, T::view(right)?).into_value()))
}

/// Adapts a function of a key and two values.
pub(super) fn joiner_with_key<K: Data, V: Data, T: Data, W: Data>(
    joiner: impl Fn(K::Ref<'_>, V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
) -> Combiner {
    Arc::new(move |key, left, right| {
        Ok(joiner(K::view(key)?, V::view(left)?, T::view(right)?).into_value())
    })
}

/// Adapts an adder or a subtractor.
pub(super) fn aggregator<K: Data, V: Data, A: Data>(
    aggregator: impl Fn(K::Ref<'_>, V::Ref<'_>, A) -> A + Send + Sync + 'static,
) -> Combiner {
    Arc::new(move |key: Nullable<'_>, value, aggregate| {
        let aggregate = A::own(A::view(aggregate)?);
        Ok(aggregator(K::view(key)?, V::view(value)?, aggregate).into_value())
    })
}

/// Adapts a session merger.
pub(super) fn merger<K: Data, A: Data>(
    merger: impl Fn(K::Ref<'_>, A::Ref<'_>, A::Ref<'_>) -> A + Send + Sync + 'static,
) -> Combiner {
    joiner_with_key::<K, A, A, A>(merger)
}
