//! The operator for filtered and mapped tables.

use super::getter::RowStep;
use super::table_store::TableStore;
use crate::error::Result;
use crate::record::Record;
use crate::task::{Operator, ProcessorContext};
use crate::value::Change;

/// Filters or maps a table's rows, and materializes them if there is a store.
pub(crate) struct TableRows {
    pub step: RowStep,
    pub store: Option<TableStore>,
    pub sends_old: bool,
    /// True if the parent is versioned. Redundant tombstones are then forwarded too.
    pub has_history: bool,
}

impl Operator for TableRows {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.store.as_ref().map_or(Ok(()), |store| store.init(context))
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let change = Change::from_value(record.value.as_ref())?;
        let key = record.key.as_ref();
        let new = self.step.apply(context, key, change.new.as_ref())?;
        // The store knows whether the row was emitted, even by an earlier version of the mapper.
        if let (RowStep::FilterMap(_), None, Some(store), Some(key)) =
            (&self.step, &new, &self.store, key)
            && store.get(context, key)?.is_none()
        {
            return Ok(());
        }
        let old = match (&self.store, key) {
            _ if !self.sends_old => None,
            (Some(store), Some(key)) => store.get(context, key)?.map(|row| row.value),
            _ => self.step.apply(context, key, change.old.as_ref())?,
        };
        let is_filter = matches!(self.step, RowStep::Filter(..));
        if is_filter && self.sends_old && !self.has_history && old.is_none() && new.is_none() {
            return Ok(());
        }
        match &self.store {
            Some(store) => store.put(context, record, new, old),
            None => {
                let change = Change { new, old, is_latest: change.is_latest };
                context.forward(record.with_value(change.into_value()))
            }
        }
    }
}
