//! Writes a table's rows to its store and forwards the updates, either immediately or when the
//! cache is flushed.

use super::getter::current_row;
use crate::error::Result;
use crate::record::Record;
use crate::store::{FlushListener, NOT_PUT, StoreShape, VALID_TO_UNDEFINED};
use crate::task::{ProcessorContext, StoreRef};
use crate::value::{Change, Stamped, Value};

/// An operator's handle to its table's store.
pub(crate) struct TableStore {
    store: StoreRef,
    pub sends_old: bool,
}

impl TableStore {
    pub fn new(store: &str, sends_old: bool) -> Self {
        Self { store: StoreRef::new(store), sends_old }
    }

    pub fn id(&self, context: &ProcessorContext<'_>) -> Result<usize> {
        self.store.id(context)
    }

    /// Registers the current node as the listener for cache flushes.
    pub fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        let id = self.id(context)?;
        let listener = FlushListener { node: context.node, sends_old: self.sends_old };
        context.slot(id).set_listener(listener);
        Ok(())
    }

    /// Returns the current row for a key.
    pub fn get(&self, context: &mut ProcessorContext<'_>, key: &Value) -> Result<Option<Stamped>> {
        let id = self.id(context)?;
        current_row(context, id, key)
    }

    /// Writes a row and forwards the update, unless it is older than a versioned store's history
    /// retention.
    pub fn put(
        &self,
        context: &mut ProcessorContext<'_>,
        record: Record,
        new: Option<Value>,
        old: Option<Value>,
    ) -> Result<()> {
        let Some(key) = &record.key else { return Ok(()) };
        let id = self.id(context)?;
        let is_latest = if matches!(context.slot(id).shape, StoreShape::Versioned { .. }) {
            match context.versions(id).put(key, new.as_ref(), record.timestamp)? {
                NOT_PUT => return Ok(()),
                valid_to => valid_to == VALID_TO_UNDEFINED,
            }
        } else {
            context.rows(id).put(key, new.as_ref(), record.timestamp)?;
            true
        };
        let change = Change { new, old, is_latest };
        self.forward(context, id, record, change)
    }

    /// Forwards an update, unless the store's cache will do so.
    pub fn forward(
        &self,
        context: &mut ProcessorContext<'_>,
        id: usize,
        record: Record,
        mut change: Change,
    ) -> Result<()> {
        if context.slot(id).cache.is_some() {
            return Ok(());
        }
        if !self.sends_old {
            change.old = None;
        }
        context.forward(record.with_value(change.into_value()))
    }
}
