//! The suppress operator, which buffers table updates until a time limit expires or a window
//! closes.

use crate::error::{Error, Result};
use crate::record::Record;
use crate::store::Buffered;
use crate::task::{Operator, ProcessorContext, StoreRef, TimeCell, TimeKind};
use crate::value::Change;
use crate::windows::WindowedKey;

/// Holds updates back in a buffer.
pub(crate) struct Suppress {
    pub buffer: StoreRef,
    /// How long an update is buffered, in milliseconds.
    pub wait: i64,
    /// True if `wait` is measured from the end of the window. Tombstones are then dropped.
    pub is_final: bool,
    pub limits: crate::dsl::BufferConfig,
    observed_time: TimeCell,
}

impl Suppress {
    pub fn new(store: &str, wait: i64, is_final: bool, limits: crate::dsl::BufferConfig) -> Self {
        Self {
            buffer: StoreRef::new(store),
            wait,
            is_final,
            limits,
            observed_time: TimeCell::new(-1),
        }
    }

    fn emit(&self, context: &mut ProcessorContext<'_>, buffered: Buffered) -> Result<()> {
        if self.is_final && buffered.change.new.is_none() {
            return Ok(());
        }
        let Buffered { key, change, context: record_context } = buffered;
        let record = Record {
            key: Some(key),
            value: change.into_value(),
            timestamp: record_context.timestamp,
            headers: record_context.headers.clone(),
        };
        let current = context.state.record.replace(record_context);
        let outcome = context.forward(record);
        context.state.record = current;
        outcome
    }

    fn is_full(&self, context: &mut ProcessorContext<'_>, store: usize) -> bool {
        let (records, bytes) = context.buffer_size(store);
        records > self.limits.records || bytes > self.limits.bytes
    }
}

impl Operator for Suppress {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        context.resume_time(TimeKind::Operator, self.buffer.name(), &self.observed_time);
        Ok(())
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let store = self.buffer.id(context)?;
        let Some(key) = &record.key else {
            return Err(Error::streams("a table's record has no key"));
        };
        let change = Change::from_value(record.value.as_ref())?;
        let time =
            if self.is_final { key.cast::<WindowedKey>()?.window.end } else { record.timestamp };
        let expired = self.observed_time.advance(record.timestamp).saturating_sub(self.wait);
        context.buffer(store, time, key, &change)?;
        while context.buffered_since(store).is_some_and(|time| time <= expired) {
            let Some(buffered) = context.next_buffered(store)? else { break };
            self.emit(context, buffered)?;
            context.remove_oldest_buffered(store);
        }
        while self.is_full(context, store) {
            if !self.limits.emits_early {
                let (records, bytes) = context.buffer_size(store);
                return Err(Error::streams(format!(
                    "The buffer exceeded its max capacity. Currently [{records}/{}] records and [{bytes}/{}] bytes.",
                    self.limits.records, self.limits.bytes
                )));
            }
            let Some(buffered) = context.next_buffered(store)? else { break };
            self.emit(context, buffered)?;
            context.remove_oldest_buffered(store);
        }
        Ok(())
    }
}
