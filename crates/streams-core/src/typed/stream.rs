//! `KStream` and its basic operations. Joins, branches and processors are in separate modules.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::marker::PhantomData;
use std::sync::Arc;

use super::draft::Draft;
use super::functions::{
    action, flat_mapper, flat_value_mapper, flat_value_mapper_with_key, mapper, pair_mapper,
    predicate, value_mapper,
};
use super::options::{name_of, with_default_serdes};
use super::{Data, KGroupedStream, KTable, Outcome, Printed};
use crate::dsl::{Grouped, Materialized, Produced, Repartitioned, Stream, TopicChoice};
use crate::functions::Action;
use crate::record::RecordMetadata;
use crate::task::{ExtractTopic, StreamPartitioner, TopicNameExtractor};

/// A stream of records with keys of type `K` and values of type `V`.
///
/// User functions borrow keys and values as [`Data::Ref`] and return owned results. If a key or
/// value is null and its type is not an `Option`, the operation fails for that record and the error
/// goes to the `processing.exception.handler`.
#[derive(Clone)]
pub struct KStream<K, V> {
    pub(super) draft: Draft<Stream>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Data, V: Data> KStream<K, V> {
    pub(super) fn new(draft: Draft<Stream>) -> Self {
        let draft =
            draft.map(|stream| Ok(stream.clone().with_default_serdes(K::serde(), V::serde())));
        Self { draft, types: PhantomData }
    }

    /// Wraps an untyped stream.
    pub fn from_untyped(stream: Stream) -> Self {
        let plan = stream.plan.clone();
        Self::new(Draft::new(&plan, Ok(stream)))
    }

    /// Returns the underlying untyped stream, or `None` if an earlier operation failed.
    pub fn untyped(&self) -> Option<&Stream> {
        self.draft.get()
    }

    /// Sets an explicit name for the next operation, like Kafka's `Named`.
    pub fn named(&self, name: impl Into<String>) -> Self {
        Self::new(self.draft.named(name))
    }

    /// Keeps the records that match `condition`.
    pub fn filter(
        &self,
        condition: impl Fn(K::Ref<'_>, V::Ref<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self::new(self.draft.then(|stream, name| stream.filter(predicate::<K, V>(condition), name)))
    }

    /// Drops the records that match `condition`.
    pub fn filter_not(
        &self,
        condition: impl Fn(K::Ref<'_>, V::Ref<'_>) -> bool + Send + Sync + 'static,
    ) -> Self {
        Self::new(
            self.draft.then(|stream, name| stream.filter_not(predicate::<K, V>(condition), name)),
        )
    }

    /// Maps each record to a new key and value.
    pub fn map<L: Data, W: Data, R: Outcome<Value = (L, W)>>(
        &self,
        mapper: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
    ) -> KStream<L, W> {
        let mapper = pair_mapper::<K, V, L, W, R>(mapper);
        KStream::new(self.draft.then(|stream, name| stream.map(mapper, name)))
    }

    /// Maps each value to a new value.
    pub fn map_values<R: Outcome<Value: Data>>(
        &self,
        mapper: impl Fn(V::Ref<'_>) -> R + Send + Sync + 'static,
    ) -> KStream<K, R::Value> {
        let mapper = value_mapper::<V, R>(mapper);
        KStream::new(self.draft.then(|stream, name| stream.map_values(mapper, name)))
    }

    /// Like `map_values`, but the function also receives the key.
    pub fn map_values_with_key<R: Outcome<Value: Data>>(
        &self,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
    ) -> KStream<K, R::Value> {
        let mapper = mapper::<K, V, R>(function);
        KStream::new(self.draft.then(|stream, name| stream.map_values(mapper, name)))
    }

    /// Maps each record to zero or more records.
    pub fn flat_map<L: Data, W: Data>(
        &self,
        mapper: impl Fn(K::Ref<'_>, V::Ref<'_>) -> Vec<(L, W)> + Send + Sync + 'static,
    ) -> KStream<L, W> {
        let mapper = flat_mapper::<K, V, L, W>(mapper);
        KStream::new(self.draft.then(|stream, name| stream.flat_map(mapper, name)))
    }

    /// Maps each value to zero or more values with the same key.
    pub fn flat_map_values<W: Data>(
        &self,
        mapper: impl Fn(V::Ref<'_>) -> Vec<W> + Send + Sync + 'static,
    ) -> KStream<K, W> {
        let mapper = flat_value_mapper::<V, W>(mapper);
        KStream::new(self.draft.then(|stream, name| stream.flat_map_values(mapper, name)))
    }

    /// Like `flat_map_values`, but the function also receives the key.
    pub fn flat_map_values_with_key<W: Data>(
        &self,
        mapper: impl Fn(K::Ref<'_>, V::Ref<'_>) -> Vec<W> + Send + Sync + 'static,
    ) -> KStream<K, W> {
        let mapper = flat_value_mapper_with_key::<K, V, W>(mapper);
        KStream::new(self.draft.then(|stream, name| stream.flat_map_values(mapper, name)))
    }

    /// Maps each record to a new key.
    pub fn select_key<R: Outcome<Value: Data>>(
        &self,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
    ) -> KStream<R::Value, V> {
        let mapper = mapper::<K, V, R>(function);
        KStream::new(self.draft.then(|stream, name| stream.select_key(mapper, name)))
    }

    /// Calls `function` on each record and forwards the record unchanged.
    pub fn peek(&self, function: impl Fn(K::Ref<'_>, V::Ref<'_>) + Send + Sync + 'static) -> Self {
        Self::new(self.draft.then(|stream, name| stream.peek(action::<K, V>(function), name)))
    }

    /// Calls `function` on each record, like Kafka's `foreach`. This is a terminal operation.
    pub fn for_each(&self, function: impl Fn(K::Ref<'_>, V::Ref<'_>) + Send + Sync + 'static) {
        self.draft.then(|stream, name| stream.for_each(action::<K, V>(function), name));
    }

    /// Prints each record as `[label]: key, value`. This is a terminal operation.
    pub fn print(&self, printed: Printed)
    where
        for<'a> K::Ref<'a>: Debug,
        for<'a> V::Ref<'a>: Debug,
    {
        self.draft.then(|stream, name| {
            let label = printed.label.unwrap_or_else(|| stream.name().to_owned());
            let action: Action = Arc::new(move |key, value| {
                let key = K::view(key)?;
                let value = V::view(value)?;
                (printed.write)(&format!("[{label}]: {key:?}, {value:?}"));
                Ok(())
            });
            stream.print(action, name)
        });
    }

    /// Merges this stream with `other`.
    pub fn merge(&self, other: &Self) -> Self {
        Self::new(self.draft.with(&other.draft, |(stream, other), name| {
            let merged = stream.merge(other, name)?;
            Ok(match (stream.key.clone(), stream.value.clone()) {
                (Some(key), Some(value)) => merged.with_default_serdes(key, value),
                _ => merged,
            })
        }))
    }

    /// Repartitions the stream by key through an internal topic.
    pub fn repartition(&self) -> Self {
        self.repartition_with(Repartitioned::default())
    }

    /// Like `repartition`, with options.
    pub fn repartition_with(&self, options: Repartitioned) -> Self {
        Self::new(self.draft.then(|stream, name| {
            stream.repartition(Repartitioned {
                name: name_of(options.name, name),
                key_serde: options.key_serde.or_else(|| stream.key.clone()),
                ..options
            })
        }))
    }

    /// Sets the partitioner for an immediately following [`to`](Self::to) or
    /// [`repartition`](Self::repartition), like Kafka's `StreamPartitioner`.
    ///
    /// The partitioner receives the topic, key, value and partition count. The record is sent to
    /// every returned partition, so an empty set drops it. `None` partitions by key.
    ///
    /// ```
    /// # mod ottla_streams { pub use ottla_streams_core::*; }
    /// # use ottla_streams::{KStream, StreamsBuilder, StreamsConfig};
    /// # let builder = StreamsBuilder::new(&StreamsConfig::default());
    /// let orders: KStream<String, i64> = builder.stream("orders");
    /// // Large orders go to the first partition.
    /// orders.partitioned_by(|_, _, price, _| (price > 1000).then(|| [0].into())).to("sorted-orders");
    /// # builder.build().unwrap();
    /// ```
    pub fn partitioned_by(
        &self,
        partitioner: impl Fn(&str, K::Ref<'_>, V::Ref<'_>, i32) -> Option<BTreeSet<i32>>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        let partitioner: StreamPartitioner = Arc::new(move |topic, key, value, partitions| {
            Ok(partitioner(topic, K::view(key)?, V::view(value)?, partitions))
        });
        Self::new(self.draft.map(|stream| Ok(stream.partitioned_by(partitioner))))
    }

    /// Writes the records to a topic.
    pub fn to(&self, topic: &str) {
        self.to_with(topic, Produced::default());
    }

    /// Like `to`, with options.
    pub fn to_with(&self, topic: impl Into<TopicChoice>, options: Produced) {
        self.draft.then(|stream, name| {
            stream.to(topic, Produced { name: name_of(options.name, name), ..options })
        });
    }

    /// Writes each record to the topic chosen by a function, like Kafka's `TopicNameExtractor`.
    pub fn to_extracted(
        &self,
        topic: impl Fn(K::Ref<'_>, V::Ref<'_>, &RecordMetadata) -> String + Send + Sync + 'static,
    ) {
        let name = std::any::type_name_of_val(&topic).to_owned();
        let extract: ExtractTopic = Arc::new(move |key, value, metadata| {
            Ok(topic(K::view(key)?, V::view(value)?, metadata))
        });
        self.to_with(TopicNameExtractor { name, extract }, Produced::default());
    }

    /// Converts the stream to a table that holds the latest value for each key.
    pub fn to_table(&self) -> KTable<K::NonNull, V::NonNull> {
        KTable::new(self.draft.then(|stream, name| stream.to_table(None, name)))
    }

    /// Like `to_table`, with store options.
    pub fn to_table_with(&self, options: Materialized) -> KTable<K::NonNull, V::NonNull> {
        KTable::new(self.draft.then(|stream, name| {
            stream.to_table(
                with_default_serdes(options, stream.key.as_ref(), stream.value.as_ref()),
                name,
            )
        }))
    }

    /// Groups the records by a new key.
    pub fn group_by<R: Outcome<Value: Data>>(
        &self,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
    ) -> KGroupedStream<<R::Value as Data>::NonNull, V> {
        self.group_by_with(function, Grouped::default())
    }

    /// Like `group_by`, with options.
    pub fn group_by_with<R: Outcome<Value: Data>>(
        &self,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>) -> R + Send + Sync + 'static,
        options: Grouped,
    ) -> KGroupedStream<<R::Value as Data>::NonNull, V> {
        let mapper = mapper::<K, V, R>(function);
        KGroupedStream::new(self.draft.then(|stream, name| {
            let options = Grouped {
                name: name_of(options.name, name),
                key_serde: options.key_serde.or_else(|| Some(R::Value::serde())),
                value_serde: options.value_serde.or_else(|| stream.value.clone()),
            };
            stream.group_by(mapper, Some(options))
        }))
    }

    /// Groups the records by their key.
    pub fn group_by_key(&self) -> KGroupedStream<K::NonNull, V> {
        self.group_by_key_with(Grouped::default())
    }

    /// Like `group_by_key`, with options.
    pub fn group_by_key_with(&self, options: Grouped) -> KGroupedStream<K::NonNull, V> {
        KGroupedStream::new(self.draft.then(|stream, name| {
            Ok(stream.group_by_key(Some(Grouped {
                name: name_of(options.name, name),
                key_serde: options.key_serde.or_else(|| stream.key.clone()),
                value_serde: options.value_serde.or_else(|| stream.value.clone()),
            })))
        }))
    }
}

impl<K: Data, V: Data> KStream<K, Option<V>> {
    /// Drops records with a null value and removes the `Option` from the value type.
    pub fn filter_non_null(&self) -> KStream<K, V> {
        let predicate = Arc::new(|_: Option<&_>, value: Option<&_>| Ok(value.is_some()));
        KStream::new(self.draft.then(|stream, name| stream.filter(predicate, name)))
    }
}
