//! The operators for stream-table and table-table joins.

use super::drop_record;
use super::getter::{JoinKind, ValueGetter};
use super::table_store::TableStore;
use crate::error::{Error, Result};
use crate::functions::{Combiner, Mapper};
use crate::plan::SharedFlag;
use crate::record::Record;
use crate::task::{Operator, ProcessorContext, StoreRef};
use crate::value::{Change, Value};

/// Joins each stream record with a table row, looked up by the record's key or by a derived key.
pub(crate) struct StreamTableJoin {
    pub table: ValueGetter,
    pub joiner: Combiner,
    pub is_left: bool,
    /// Derives the lookup key. `None` uses the record's key.
    pub selector: Option<Mapper>,
    /// Buffers records during the grace period.
    pub buffer: Option<StoreRef>,
}

impl StreamTableJoin {
    fn key_in_table(&self, record: &Record) -> Result<Option<Value>> {
        match &self.selector {
            Some(selector) => selector(record.key.as_ref(), record.value.as_ref()),
            None => Ok(record.key.clone()),
        }
    }

    fn join(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let row = match self.key_in_table(&record)? {
            None => None,
            Some(key) if self.table.is_versioned(context)? => {
                self.table.get_as_of(context, &key, record.timestamp)?
            }
            Some(key) => self.table.get(context, &key)?,
        };
        if row.is_none() && !self.is_left {
            return Ok(());
        }
        let row = row.map(|row| row.value);
        let value = (self.joiner)(record.key.as_ref(), record.value.as_ref(), row.as_ref())?;
        context.forward(record.with_value(value))
    }
}

impl Operator for StreamTableJoin {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        if self.buffer.is_some() && !self.table.is_versioned(context)? {
            return Err(Error::argument(
                "KTable must be versioned to use a grace period in a stream table join.",
            ));
        }
        Ok(())
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let has_key = self.key_in_table(&record)?.is_some();
        if record.value.is_none() || !(has_key || self.is_left) {
            return drop_record(context);
        }
        let Some(buffer) = &self.buffer else { return self.join(context, record) };
        let buffer = buffer.id(context)?;
        if !context.buffer_for_join(buffer, &record)? {
            return self.join(context, record);
        }
        while let Some((record, record_context)) = context.take_due_record(buffer) {
            let current = context.state.record.replace(record_context);
            let outcome = self.join(context, record);
            context.state.record = current;
            outcome?;
        }
        Ok(())
    }
}

/// One side of a table-table join. Joins this side's updates with the other side's current row.
pub(crate) struct TableJoin {
    pub other: ValueGetter,
    pub joiner: Combiner,
    pub kind: JoinKind,
    /// True if the updates come from the left table.
    pub is_left_side: bool,
    pub sends_old: bool,
    /// Set if the table is versioned, in which case out-of-order updates are dropped.
    pub has_history: SharedFlag,
}

impl TableJoin {
    fn join(
        &self,
        key: &Value,
        own: Option<&Value>,
        other: Option<&Value>,
    ) -> Result<Option<Value>> {
        let is_empty = match self.kind {
            JoinKind::Inner => own.is_none() || other.is_none(),
            JoinKind::Left if self.is_left_side => own.is_none(),
            JoinKind::Left => other.is_none(),
            JoinKind::Outer => own.is_none() && other.is_none(),
        };
        match (is_empty, self.is_left_side) {
            (true, _) => Ok(None),
            (false, true) => (self.joiner)(Some(key), own, other),
            (false, false) => (self.joiner)(Some(key), other, own),
        }
    }

    /// True if the other side must have a row for there to be a result.
    fn needs_other(&self) -> bool {
        self.kind == JoinKind::Inner || (self.kind == JoinKind::Left && !self.is_left_side)
    }
}

impl Operator for TableJoin {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Some(key) = &record.key else { return drop_record(context) };
        let change = Change::from_value(record.value.as_ref())?;
        if self.has_history.is_set() && !change.is_latest {
            return drop_record(context);
        }
        let other = self.other.get(context, key)?;
        if other.is_none() && (self.needs_other() || (change.new.is_none() && change.old.is_none()))
        {
            return Ok(());
        }
        let timestamp = other.as_ref().map_or(-1, |row| row.timestamp).max(record.timestamp);
        let other = other.map(|row| row.value);
        let new = self.join(key, change.new.as_ref(), other.as_ref())?;
        let old = if self.sends_old {
            self.join(key, change.old.as_ref(), other.as_ref())?
        } else {
            None
        };
        let change = Change { new, old, is_latest: change.is_latest };
        context.forward(record.with_value(change.into_value()).with_timestamp(timestamp))
    }
}

/// Merges the updates from both sides of a table-table join, and materializes them if there is a
/// store.
pub(crate) struct MergeJoin {
    pub store: Option<TableStore>,
    pub sends_old: bool,
}

impl Operator for MergeJoin {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.store.as_ref().map_or(Ok(()), |store| store.init(context))
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let mut change = Change::from_value(record.value.as_ref())?;
        if let Some(store) = &self.store {
            return store.put(context, record, change.new, change.old);
        }
        if !self.sends_old {
            change.old = None;
        }
        context.forward(record.with_value(change.into_value()))
    }
}
