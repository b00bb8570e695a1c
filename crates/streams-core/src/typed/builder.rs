//! The typed builder, which creates source streams and tables and builds the topology.

use std::time::Duration;

use super::draft::Draft;
use super::{Data, GlobalKTable, KStream, KTable, Processor, processor_supplier};
use crate::config::StreamsConfig;
use crate::dsl::{self, Consumed, Materialized, TopicSelection};
use crate::error::Result;
use crate::store::StoreBuilder;
use crate::topology::Topology;

/// Builds a topology from streams and tables.
///
/// Individual operations do not return errors. [`build`](Self::build) returns the first error that
/// occurred.
pub struct StreamsBuilder(dsl::StreamsBuilder);

impl StreamsBuilder {
    /// Creates a builder with the given configuration.
    pub fn new(config: &StreamsConfig) -> Self {
        Self(dsl::StreamsBuilder::with_deferred_errors(config.clone()))
    }

    /// Returns the underlying untyped builder, which adds to the same topology.
    pub fn untyped(&self) -> &dsl::StreamsBuilder {
        &self.0
    }

    /// Creates a stream from one topic, several topics, or all topics that match a
    /// [pattern](TopicSelection::Pattern).
    pub fn stream<K: Data, V: Data>(&self, topics: impl Into<TopicSelection>) -> KStream<K, V> {
        self.stream_with(topics, Consumed::default())
    }

    /// Like `stream`, with options.
    pub fn stream_with<K: Data, V: Data>(
        &self,
        topics: impl Into<TopicSelection>,
        consumed: Consumed,
    ) -> KStream<K, V> {
        let stream = self.0.stream(topics, typed::<K, V>(consumed));
        KStream::new(Draft::new(&self.0.plan, stream))
    }

    /// Creates a table that holds the latest value for each key in a topic.
    pub fn table<K: Data, V: Data>(&self, topic: &str) -> KTable<K, V> {
        self.table_with(topic, Consumed::default(), Materialized::default())
    }

    /// Like `table`, with options.
    pub fn table_with<K: Data, V: Data>(
        &self,
        topic: &str,
        consumed: Consumed,
        materialized: Materialized,
    ) -> KTable<K, V> {
        let table = self.0.table(topic, typed::<K, V>(consumed), Some(materialized));
        KTable::new(Draft::new(&self.0.plan, table))
    }

    /// Creates a table that is fully replicated to every instance.
    pub fn global_table<K: Data, V: Data>(&self, topic: &str) -> GlobalKTable<K, V> {
        self.global_table_with(topic, Consumed::default(), Materialized::default())
    }

    /// Like `global_table`, with options.
    pub fn global_table_with<K: Data, V: Data>(
        &self,
        topic: &str,
        consumed: Consumed,
        materialized: Materialized,
    ) -> GlobalKTable<K, V> {
        let table = self.0.global_table(topic, typed::<K, V>(consumed), Some(materialized));
        GlobalKTable::new(Draft::new(&self.0.plan, table))
    }

    /// Starts reading `topic` at records no older than `age` if there is no committed offset, like
    /// Kafka's `AutoOffsetReset.byDuration`. Takes precedence over the policy in the topic's
    /// `Consumed`.
    pub fn reset_offset_by_duration(&self, topic: &str, age: Duration) -> &Self {
        self.0.reset_offset_by_duration(topic, age);
        self
    }

    /// Adds a store that processors can be connected to.
    pub fn add_state_store(&self, store: &StoreBuilder) -> &Self {
        Draft::new(&self.0.plan, self.0.add_state_store(store));
        self
    }

    /// Adds a global store, and the processor that populates it from all partitions of `topic` on
    /// every instance.
    pub fn add_global_store<K: Data, V: Data, P: Processor<K, V, (), ()> + 'static>(
        &self,
        store: &StoreBuilder,
        topic: &str,
        consumed: Consumed,
        processor: impl Fn() -> P + Send + Sync + 'static,
    ) -> &Self {
        let consumed = typed::<K, V>(consumed);
        let added = self.0.add_global_store(store, topic, consumed, processor_supplier(processor));
        Draft::new(&self.0.plan, added);
        self
    }

    /// Builds the topology, or returns the error from the first operation that failed.
    pub fn build(&self) -> Result<Topology> {
        self.0.build()
    }
}

fn typed<K: Data, V: Data>(consumed: Consumed) -> Consumed {
    Consumed {
        key_serde: consumed.key_serde.or_else(|| Some(K::serde())),
        value_serde: consumed.value_serde.or_else(|| Some(V::serde())),
        ..consumed
    }
}
