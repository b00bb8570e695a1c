//! A task's source, processor and sink nodes, and the traits for custom processors.

use std::sync::{Arc, Mutex};

use super::context::ProcessorContext;
use super::sink::{Destination, StreamPartitioner};
use crate::error::{Error, ErrorKind, Result};
use crate::extractor::TimestampExtractorRef;
use crate::gate::GateRef;
use crate::record::{Headers, Record};
use crate::serde::SerdeRef;
use crate::value::Value;

/// A custom processing step.
pub trait Processor: Send {
    /// Called once before the first record. Schedule punctuations here.
    fn init(&mut self, _context: &mut ProcessorContext<'_>) -> Result<()> {
        Ok(())
    }

    /// Called for each record.
    fn process(&mut self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()>;

    /// Called once after the last record.
    fn close(&mut self) {}
}

/// A processor that can change everything about a record but its key.
pub trait FixedKeyProcessor: Send {
    /// Called once before the first record. Schedule punctuations here.
    fn init(&mut self, _context: &mut ProcessorContext<'_>) -> Result<()> {
        Ok(())
    }

    /// Called for each record. Use [`FixedKeyRecord::forward`] to forward it.
    fn process(&mut self, context: &mut ProcessorContext<'_>, record: FixedKeyRecord)
    -> Result<()>;

    /// Called once after the last record.
    fn close(&mut self) {}
}

/// A record whose key cannot be changed.
#[derive(Clone, Debug)]
pub struct FixedKeyRecord {
    key: Option<Value>,
    /// Value, or null.
    pub value: Option<Value>,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The record's headers.
    pub headers: Headers,
}

impl FixedKeyRecord {
    /// Returns the key, or `None` if it is null.
    pub fn key(&self) -> Option<&Value> {
        self.key.as_ref()
    }

    /// Sends the record to all children.
    pub fn forward(self, context: &mut ProcessorContext<'_>) -> Result<()> {
        let Self { key, value, timestamp, headers } = self;
        context.send(Record { key, value, timestamp, headers }, None)
    }
}

/// The internal form of a processor. It must be reentrant, because a cache eviction can forward
/// records during any store access.
pub(crate) trait Operator: Send + Sync {
    fn init(&self, _context: &mut ProcessorContext<'_>) -> Result<()> {
        Ok(())
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()>;

    fn close(&self) {}

    /// True if records may only be forwarded with their own key.
    fn keeps_key(&self) -> bool {
        false
    }
}

/// Adapts a custom `Processor` to `Operator`.
pub(crate) struct UserProcessor(pub Mutex<Box<dyn Processor>>);

/// Adapts a custom `FixedKeyProcessor` to `Operator`.
pub(crate) struct UserFixedKeyProcessor(pub Mutex<Box<dyn FixedKeyProcessor>>);

/// Returns the error for a custom processor that a cache eviction reentered.
fn reentered<T>(_: T) -> Error {
    let message = "a store's cache evicted records while a processor that depends on the store was running; \
         a larger statestore.cache.max.bytes avoids this";
    Error::new(ErrorKind::IllegalState, message)
}

impl Operator for UserProcessor {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.0.try_lock().map_err(reentered)?.init(context)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        self.0.try_lock().map_err(reentered)?.process(context, record)
    }

    fn close(&self) {
        if let Ok(mut processor) = self.0.try_lock() {
            processor.close();
        }
    }
}

impl Operator for UserFixedKeyProcessor {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.0.try_lock().map_err(reentered)?.init(context)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Record { key, value, timestamp, headers } = record;
        let record = FixedKeyRecord { key, value, timestamp, headers };
        self.0.try_lock().map_err(reentered)?.process(context, record)
    }

    fn close(&self) {
        if let Ok(mut processor) = self.0.try_lock() {
            processor.close();
        }
    }

    fn keeps_key(&self) -> bool {
        true
    }
}

/// A node in a task.
pub(crate) struct Node {
    pub name: Arc<str>,
    pub role: NodeRole,
    pub children: Vec<usize>,
    /// Stores that the node may use.
    pub stores: Vec<usize>,
}

pub(crate) enum NodeRole {
    Source(SourceNode),
    Processor(Box<dyn Operator>),
    Sink(SinkNode),
}

/// Reads records from topics.
pub(crate) struct SourceNode {
    pub topics: SourceTopics,
    pub key: SerdeRef,
    pub value: SerdeRef,
    pub extractor: TimestampExtractorRef,
    pub is_global: bool,
}

/// The topics that a source reads.
#[derive(Clone, Debug)]
pub(crate) enum SourceTopics {
    Named(Vec<Arc<str>>),
    Pattern(regex::Regex),
}

/// Writes records to a topic.
pub(crate) struct SinkNode {
    pub destination: Destination,
    pub key: SerdeRef,
    pub value: SerdeRef,
    pub partitioner: Option<StreamPartitioner>,
    pub gate: Option<GateRef>,
}
