//! The typed Processor API.

use std::marker::PhantomData;
use std::sync::Arc;

use super::{Data, KStream, StateStore};
use crate::dsl::FixedKeyProcessorSupplier;
use crate::error::Result;
use crate::record::{self, Headers, RecordMetadata};
use crate::store::StoreBuilder;
use crate::task::{self, Cancellable, PunctuationType, Punctuator};
use crate::topology::ProcessorSupplier;
use crate::windows::Milliseconds;

/// A custom processing step that receives each record and forwards zero or more records.
///
/// ```
/// # mod ottla_streams { pub use ottla_streams_core::*; }
/// use ottla_streams::{KeyValueStore, Processor, ProcessorContext, Record, Result};
///
/// /// Passes a value on only if it differs from the one before it with the same key.
/// struct Changes;
///
/// impl Processor<String, i64, String, i64> for Changes {
///     fn process(
///         &mut self,
///         context: &mut ProcessorContext<'_, String, i64>,
///         record: Record<String, i64>,
///     ) -> Result<()> {
///         let mut last: KeyValueStore<String, i64> = context.get_state_store("last")?;
///         if last.get(record.key())? == Some(record.value()) {
///             return Ok(());
///         }
///         last.put(record.key(), record.value())?;
///         context.forward(record)
///     }
/// }
/// ```
pub trait Processor<KIn: Data, VIn: Data, KOut: Data, VOut: Data>: Send {
    /// Called once before the first record. Schedule punctuations here.
    fn init(&mut self, _context: &mut ProcessorContext<'_, KOut, VOut>) -> Result<()> {
        Ok(())
    }

    /// Called for each record. Errors go to the `processing.exception.handler`.
    fn process(
        &mut self,
        context: &mut ProcessorContext<'_, KOut, VOut>,
        record: Record<KIn, VIn>,
    ) -> Result<()>;

    /// Called once after the last record.
    fn close(&mut self) {}
}

/// A processor that cannot change keys, so its output needs no repartitioning.
pub trait FixedKeyProcessor<K: Data, VIn: Data, VOut: Data>: Send {
    /// Called once before the first record. Schedule punctuations here.
    fn init(&mut self, _context: &mut FixedKeyProcessorContext<'_, K, VOut>) -> Result<()> {
        Ok(())
    }

    /// Called for each record. Errors go to the `processing.exception.handler`.
    fn process(
        &mut self,
        context: &mut FixedKeyProcessorContext<'_, K, VOut>,
        record: FixedKeyRecord<K, VIn>,
    ) -> Result<()>;

    /// Called once after the last record.
    fn close(&mut self) {}
}

/// A record that a processor receives or forwards.
#[derive(Clone, Debug)]
pub struct Record<K, V> {
    untyped: record::Record,
    types: PhantomData<fn() -> (K, V)>,
}

/// A record whose key cannot be changed.
#[derive(Clone, Debug)]
pub struct FixedKeyRecord<K, V>(Record<K, V>);

impl<K: Data, V: Data> Record<K, V> {
    /// Creates a record with no headers.
    pub fn new(key: K, value: V, timestamp: i64) -> Self {
        let untyped = record::Record::new(key.into_value(), value.into_value(), timestamp);
        Self { untyped, types: PhantomData }
    }

    /// Wraps an untyped record after checking its key and value types.
    pub(super) fn checked(untyped: record::Record) -> Result<Self> {
        K::view(untyped.key.as_ref())?;
        V::view(untyped.value.as_ref())?;
        Ok(Self { untyped, types: PhantomData })
    }

    /// Returns the key.
    pub fn key(&self) -> K::Ref<'_> {
        K::view(self.untyped.key.as_ref()).expect("the type was checked at construction")
    }

    /// Returns the value.
    pub fn value(&self) -> V::Ref<'_> {
        V::view(self.untyped.value.as_ref()).expect("the type was checked at construction")
    }

    /// Returns the timestamp, in milliseconds since the Unix epoch.
    pub fn timestamp(&self) -> i64 {
        self.untyped.timestamp
    }

    /// Returns the headers, which are shared by all records derived from the same input record.
    pub fn headers(&self) -> &Headers {
        &self.untyped.headers
    }

    /// Replaces the key.
    pub fn with_key<L: Data>(self, key: L) -> Record<L, V> {
        Record { untyped: self.untyped.with_key(key.into_value()), types: PhantomData }
    }

    /// Replaces the value.
    pub fn with_value<W: Data>(self, value: W) -> Record<K, W> {
        Record { untyped: self.untyped.with_value(value.into_value()), types: PhantomData }
    }

    /// Replaces the timestamp.
    #[must_use]
    pub fn with_timestamp(self, timestamp: i64) -> Self {
        Self { untyped: self.untyped.with_timestamp(timestamp), types: PhantomData }
    }

    /// Replaces the headers.
    #[must_use]
    pub fn with_headers(mut self, headers: Headers) -> Self {
        self.untyped.headers = headers;
        self
    }
}

impl<K: Data, V: Data> FixedKeyRecord<K, V> {
    /// Returns the key.
    pub fn key(&self) -> K::Ref<'_> {
        self.0.key()
    }

    /// Returns the value.
    pub fn value(&self) -> V::Ref<'_> {
        self.0.value()
    }

    /// Returns the timestamp, in milliseconds since the Unix epoch.
    pub fn timestamp(&self) -> i64 {
        self.0.timestamp()
    }

    /// Returns the headers, which are shared by all records derived from the same input record.
    pub fn headers(&self) -> &Headers {
        self.0.headers()
    }

    /// Replaces the value.
    pub fn with_value<W: Data>(self, value: W) -> FixedKeyRecord<K, W> {
        FixedKeyRecord(self.0.with_value(value))
    }

    /// Replaces the timestamp.
    #[must_use]
    pub fn with_timestamp(self, timestamp: i64) -> Self {
        Self(self.0.with_timestamp(timestamp))
    }

    /// Replaces the headers.
    #[must_use]
    pub fn with_headers(self, headers: Headers) -> Self {
        Self(self.0.with_headers(headers))
    }
}

/// Lets a processor forward records of type `R`, schedule punctuations and access state stores.
pub struct Context<'a, R> {
    untyped: task::ProcessorContext<'a>,
    records: PhantomData<fn(R)>,
}

/// Context for a [`Processor`] that forwards keys of type `K` and values of type `V`.
pub type ProcessorContext<'a, K, V> = Context<'a, Record<K, V>>;

/// Context for a [`FixedKeyProcessor`] that forwards values of type `V`.
pub type FixedKeyProcessorContext<'a, K, V> = Context<'a, FixedKeyRecord<K, V>>;

/// Context for a function that uses stores and forwards nothing.
pub type StoreContext<'a> = Context<'a, NoRecord>;

/// An uninhabited record type, for contexts that cannot forward.
pub enum NoRecord {}

/// A typed record that a context can forward.
pub trait Forwarded: 'static {
    /// Converts to an untyped record.
    #[doc(hidden)]
    fn untyped(self) -> record::Record;
}

impl<K: 'static, V: 'static> Forwarded for Record<K, V> {
    fn untyped(self) -> record::Record {
        self.untyped
    }
}

impl<K: 'static, V: 'static> Forwarded for FixedKeyRecord<K, V> {
    fn untyped(self) -> record::Record {
        self.0.untyped
    }
}

impl Forwarded for NoRecord {
    fn untyped(self) -> record::Record {
        match self {}
    }
}

impl<'a, R: Forwarded> Context<'a, R> {
    pub(super) fn new(context: &'a mut task::ProcessorContext<'_>) -> Self {
        Self::from_untyped(reborrowed(context))
    }

    pub(super) fn from_untyped(untyped: task::ProcessorContext<'a>) -> Self {
        Self { untyped, records: PhantomData }
    }

    /// Returns the underlying untyped context.
    pub fn untyped(&mut self) -> &mut task::ProcessorContext<'a> {
        &mut self.untyped
    }

    /// Sends a record to all children.
    pub fn forward(&mut self, record: R) -> Result<()> {
        self.untyped.send(record.untyped(), None)
    }

    /// Sends a record to the named child. Fails if there is no such child.
    pub fn forward_to(&mut self, record: R, child: &str) -> Result<()> {
        self.untyped.send(record.untyped(), Some(child))
    }

    /// Returns a connected or global store, as in `let mut counts: KeyValueStore<String, i64> =
    /// context.get_state_store("counts")?`.
    ///
    /// Fails if the store is not accessible or is of a different kind.
    pub fn get_state_store<'c, S: StateStore<'c>>(&'c mut self, name: &str) -> Result<S> {
        S::open(reborrowed(&mut self.untyped), name)
    }

    /// Schedules a punctuation every `interval`, measured from 0 for stream time and from now for
    /// wall-clock time. Fails if `interval` is less than a millisecond.
    pub fn schedule(
        &mut self,
        interval: impl Milliseconds,
        time: PunctuationType,
        function: impl FnMut(&mut Context<'_, R>, i64) -> Result<()> + Send + 'static,
    ) -> Result<Cancellable> {
        self.untyped.schedule(interval.milliseconds(), time, punctuator(function))
    }

    /// Like `schedule`, but aligned to `start`, in milliseconds since the Unix epoch.
    pub fn schedule_from(
        &mut self,
        start: i64,
        interval: impl Milliseconds,
        time: PunctuationType,
        function: impl FnMut(&mut Context<'_, R>, i64) -> Result<()> + Send + 'static,
    ) -> Result<Cancellable> {
        self.untyped.schedule_from(start, interval.milliseconds(), time, punctuator(function))
    }

    /// Requests a commit as soon as possible.
    pub fn commit(&mut self) {
        self.untyped.commit();
    }

    /// Returns the topic, partition and offset of the current record, or `None` in a punctuation.
    pub fn record_metadata(&self) -> Option<RecordMetadata> {
        self.untyped.record_metadata().filter(|metadata| metadata.topic.is_some())
    }

    /// Returns the stream time: the highest record timestamp that the task has seen, or -1.
    pub fn current_stream_time_ms(&self) -> i64 {
        self.untyped.current_stream_time_ms()
    }

    /// Returns the task's wall-clock time, in milliseconds since the Unix epoch.
    pub fn current_system_time_ms(&self) -> i64 {
        self.untyped.current_system_time_ms()
    }
}

/// Reborrows a context with a shorter lifetime.
fn reborrowed<'c>(context: &'c mut task::ProcessorContext<'_>) -> task::ProcessorContext<'c> {
    task::ProcessorContext { nodes: context.nodes, state: context.state, node: context.node }
}

fn punctuator<R: Forwarded>(
    mut function: impl FnMut(&mut Context<'_, R>, i64) -> Result<()> + Send + 'static,
) -> Punctuator {
    Box::new(move |context, timestamp| function(&mut Context::new(context), timestamp))
}

/// Adapts a typed processor to the untyped traits.
struct ProcessorAdapter<P, T>(P, PhantomData<fn() -> T>);

impl<KIn, VIn, KOut, VOut, P> task::Processor for ProcessorAdapter<P, (KIn, VIn, KOut, VOut)>
where
    KIn: Data,
    VIn: Data,
    KOut: Data,
    VOut: Data,
    P: Processor<KIn, VIn, KOut, VOut>,
{
    fn init(&mut self, context: &mut task::ProcessorContext<'_>) -> Result<()> {
        self.0.init(&mut Context::new(context))
    }

    fn process(
        &mut self,
        context: &mut task::ProcessorContext<'_>,
        record: record::Record,
    ) -> Result<()> {
        self.0.process(&mut Context::new(context), Record::checked(record)?)
    }

    fn close(&mut self) {
        self.0.close();
    }
}

impl<K, VIn, VOut, P> task::FixedKeyProcessor for ProcessorAdapter<P, (K, VIn, VOut)>
where
    K: Data,
    VIn: Data,
    VOut: Data,
    P: FixedKeyProcessor<K, VIn, VOut>,
{
    fn init(&mut self, context: &mut task::ProcessorContext<'_>) -> Result<()> {
        self.0.init(&mut Context::new(context))
    }

    fn process(
        &mut self,
        context: &mut task::ProcessorContext<'_>,
        record: task::FixedKeyRecord,
    ) -> Result<()> {
        let key = record.key().cloned();
        let task::FixedKeyRecord { value, timestamp, headers, .. } = record;
        let record = Record::checked(record::Record { key, value, timestamp, headers })?;
        self.0.process(&mut Context::new(context), FixedKeyRecord(record))
    }

    fn close(&mut self) {
        self.0.close();
    }
}

/// Wraps a typed processor factory for use with `Topology::add_processor`.
pub fn processor_supplier<KIn, VIn, KOut, VOut, P>(
    processor: impl Fn() -> P + Send + Sync + 'static,
) -> ProcessorSupplier
where
    KIn: Data,
    VIn: Data,
    KOut: Data,
    VOut: Data,
    P: Processor<KIn, VIn, KOut, VOut> + 'static,
{
    Arc::new(move || {
        Box::new(ProcessorAdapter(processor(), PhantomData::<fn() -> (KIn, VIn, KOut, VOut)>))
    })
}

impl<K: Data, V: Data> KStream<K, V> {
    /// Applies a custom processor, which can access the named stores.
    pub fn process<L: Data, W: Data, P: Processor<K, V, L, W> + 'static>(
        &self,
        processor: impl Fn() -> P + Send + Sync + 'static,
        stores: &[&str],
    ) -> KStream<L, W> {
        let supplier = processor_supplier(processor);
        KStream::new(self.draft.then(|stream, name| stream.process(supplier, stores, name)))
    }

    /// Like `process`, but also adds the stores to the topology, as Kafka's
    /// `ConnectedStoreProvider` does.
    pub fn process_with_stores<L: Data, W: Data, P: Processor<K, V, L, W> + 'static>(
        &self,
        processor: impl Fn() -> P + Send + Sync + 'static,
        stores: &[StoreBuilder],
    ) -> KStream<L, W> {
        self.add_stores(stores);
        let names: Vec<&str> = stores.iter().map(StoreBuilder::name).collect();
        self.process(processor, &names)
    }

    /// Like `process_values`, but also adds the stores to the topology, as Kafka's
    /// `ConnectedStoreProvider` does.
    pub fn process_values_with_stores<W: Data, P: FixedKeyProcessor<K, V, W> + 'static>(
        &self,
        processor: impl Fn() -> P + Send + Sync + 'static,
        stores: &[StoreBuilder],
    ) -> KStream<K, W> {
        self.add_stores(stores);
        let names: Vec<&str> = stores.iter().map(StoreBuilder::name).collect();
        self.process_values(processor, &names)
    }

    fn add_stores(&self, stores: &[StoreBuilder]) {
        self.draft.then(|stream, _| {
            stores.iter().for_each(|store| stream.add_state_store(store));
            Ok(())
        });
    }

    /// Applies a custom processor that cannot change keys. It can access the named stores.
    pub fn process_values<W: Data, P: FixedKeyProcessor<K, V, W> + 'static>(
        &self,
        processor: impl Fn() -> P + Send + Sync + 'static,
        stores: &[&str],
    ) -> KStream<K, W> {
        let supplier: FixedKeyProcessorSupplier = Arc::new(move || {
            Box::new(ProcessorAdapter(processor(), PhantomData::<fn() -> (K, V, W)>))
        });
        KStream::new(self.draft.then(|stream, name| stream.process_values(supplier, stores, name)))
    }
}
