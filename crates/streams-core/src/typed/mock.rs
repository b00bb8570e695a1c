//! A mock context for unit testing a processor.

use std::marker::PhantomData;

use super::{Context, Data, FixedKeyProcessorContext, ProcessorContext, Record};
use crate::config::StreamsConfig;
use crate::dsl::Consumed;
use crate::error::Result;
use crate::operators::{PassThrough, supply};
use crate::record::{RecordContext, RecordMetadata};
use crate::store::StoreBuilder;
use crate::task::{self, PunctuationType, Task};
use crate::topology::{TaskOptions, Topology};

const PROCESSOR: &str = "processor";

/// A context that captures forwarded records, so that a processor can be tested without a topology.
///
/// ```
/// # mod ottla_streams { pub use ottla_streams_core::*; }
/// use ottla_streams::{MockProcessorContext, Processor, ProcessorContext, Record, Result, StreamsConfig};
///
/// struct Shout;
///
/// impl Processor<String, String, String, String> for Shout {
///     fn process(
///         &mut self,
///         context: &mut ProcessorContext<'_, String, String>,
///         record: Record<String, String>,
///     ) -> Result<()> {
///         let loud = record.value().to_uppercase();
///         context.forward(record.with_value(loud))
///     }
/// }
///
/// let mut mock = MockProcessorContext::<String, String>::new(&StreamsConfig::default(), &[])?;
/// Shout.process(&mut mock.context(), Record::new("a".to_owned(), "b".to_owned(), 0))?;
/// let forwarded = mock.forwarded()?;
/// assert_eq!(forwarded[0].record.value(), "B");
/// # Ok::<(), ottla_streams::Error>(())
/// ```
pub struct MockProcessorContext<K, V> {
    task: Task,
    types: PhantomData<fn() -> (K, V)>,
}

/// A record that a processor has forwarded.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CapturedForward<K, V> {
    /// The record.
    pub record: Record<K, V>,
    /// The target child, or `None` if the record was forwarded to all children.
    pub child: Option<String>,
}

impl<K: Data, V: Data> MockProcessorContext<K, V> {
    /// Creates a context with access to the given stores.
    pub fn new(config: &StreamsConfig, stores: &[StoreBuilder]) -> Result<Self> {
        let mut topology = Topology::new();
        topology.add_source("source", "source", Consumed::with::<(), ()>())?;
        topology.processor(PROCESSOR, supply(|| PassThrough), &["source"])?;
        for store in stores {
            topology.add_state_store(store, &[PROCESSOR])?;
        }
        let mut task = topology.start(config, &TaskOptions::default())?;
        task.capture();
        Ok(Self { task, types: PhantomData })
    }

    fn untyped(&mut self) -> task::ProcessorContext<'_> {
        let mut context = self.task.context();
        context.node = context.nodes.iter().position(|node| *node.name == *PROCESSOR).unwrap_or(0);
        context
    }

    /// Returns the context to pass to a [`Processor`](super::Processor).
    pub fn context(&mut self) -> ProcessorContext<'_, K, V> {
        Context::from_untyped(self.untyped())
    }

    /// Returns the context to pass to a [`FixedKeyProcessor`](super::FixedKeyProcessor).
    pub fn fixed_key_context(&mut self) -> FixedKeyProcessorContext<'_, K, V> {
        Context::from_untyped(self.untyped())
    }

    /// Sets the topic, partition and offset that the context reports for the next record.
    pub fn set_record_metadata(&mut self, topic: &str, partition: i32, offset: i64) {
        let metadata = RecordMetadata { topic: Some(topic.into()), partition, offset };
        let context = RecordContext { metadata, ..RecordContext::for_punctuation(0) };
        self.untyped().state.record = Some(context);
    }

    /// Sets the stream time, in milliseconds since the Unix epoch, and runs the punctuations that
    /// are due.
    pub fn set_current_stream_time_ms(&mut self, time: i64) -> Result<()> {
        self.untyped().state.stream_time = time;
        self.task.punctuate(PunctuationType::StreamTime)
    }

    /// Sets the wall-clock time, in milliseconds since the Unix epoch, and runs the punctuations
    /// that are due.
    pub fn set_current_system_time_ms(&mut self, time: i64) -> Result<()> {
        self.task.set_time(time);
        self.task.punctuate(PunctuationType::WallClockTime)
    }

    /// Takes the records forwarded since the last call.
    pub fn forwarded(&mut self) -> Result<Vec<CapturedForward<K, V>>> {
        let captured = self
            .untyped()
            .state
            .captured
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default()
            .into_iter();
        let typed = captured
            .map(|(record, child)| Ok(CapturedForward { record: Record::checked(record)?, child }));
        typed.collect()
    }

    /// Returns true if the processor requested a commit.
    pub fn committed(&self) -> bool {
        self.task.wants_commit()
    }
}
