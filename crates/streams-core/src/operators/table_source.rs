//! The source operator for a table read from a topic or a stream.

use super::drop_record;
use super::table_store::TableStore;
use crate::error::Result;
use crate::record::Record;
use crate::task::{Operator, ProcessorContext};
use crate::value::Change;

/// Converts records to table updates. Old values are available only if the table is materialized.
pub(crate) struct TableSource(pub Option<TableStore>);

impl Operator for TableSource {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.0.as_ref().map_or(Ok(()), |store| store.init(context))
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Some(key) = &record.key else { return drop_record(context) };
        let new = record.value.clone();
        let Some(store) = &self.0 else {
            return context.forward(record.with_value(Change::latest(new, None).into_value()));
        };
        let old = store.get(context, key)?.map(|row| row.value);
        store.put(context, record, new, old)
    }
}
