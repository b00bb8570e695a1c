//! Aggregates a grouped table. Each update subtracts the row's old value and adds its new value.

use super::aggregate::add_counts;
use super::table_store::TableStore;
use crate::error::{Error, Result};
use crate::functions::{Combiner, Initializer, Nullable, PairMapper};
use crate::plan::SharedFlag;
use crate::record::Record;
use crate::task::{Operator, ProcessorContext};
use crate::value::{Change, Value};

/// How values are added to and subtracted from an aggregate.
#[derive(Clone)]
pub(crate) enum TableFold {
    Count,
    Reduce { adder: Combiner, subtractor: Combiner },
    Aggregate { initializer: Initializer, adder: Combiner, subtractor: Combiner },
}

impl TableFold {
    fn add(
        &self,
        key: Nullable<'_>,
        value: &Value,
        aggregate: Option<Value>,
    ) -> Result<Option<Value>> {
        match self {
            Self::Count => {
                let count = aggregate.unwrap_or_else(|| Value::new(0_i64));
                add_counts(Some(&count), 1)
            }
            Self::Reduce { .. } if aggregate.is_none() => Ok(Some(value.clone())),
            Self::Reduce { adder, .. } => adder(key, aggregate.as_ref(), Some(value)),
            Self::Aggregate { initializer, adder, .. } => {
                let aggregate = if aggregate.is_none() { initializer()? } else { aggregate };
                adder(key, Some(value), aggregate.as_ref())
            }
        }
    }

    fn subtract(
        &self,
        key: Nullable<'_>,
        value: &Value,
        aggregate: &Value,
    ) -> Result<Option<Value>> {
        match self {
            Self::Count => add_counts(Some(aggregate), -1),
            Self::Reduce { subtractor, .. } => subtractor(key, Some(aggregate), Some(value)),
            Self::Aggregate { subtractor, .. } => subtractor(key, Some(value), Some(aggregate)),
        }
    }
}

/// Maintains one aggregate per group.
pub(crate) struct TableAggregate {
    pub store: TableStore,
    pub fold: TableFold,
}

impl Operator for TableAggregate {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.store.init(context)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Some(key) = &record.key else {
            return Err(Error::streams(
                "Record key for KTable aggregate operator should not be null.",
            ));
        };
        let change = Change::from_value(record.value.as_ref())?;
        let stored = self.store.get(context, key)?;
        let latest =
            stored.as_ref().map_or(record.timestamp, |row| row.timestamp.max(record.timestamp));
        let old = stored.map(|row| row.value);
        let mut timestamp = record.timestamp;
        let mut aggregate = old.clone();
        if let (Some(removed), Some(old)) = (&change.old, &old) {
            aggregate = self.fold.subtract(Some(key), removed, old)?;
            timestamp = latest;
        }
        if let Some(added) = &change.new {
            let keeps_time = aggregate.is_none() && matches!(self.fold, TableFold::Reduce { .. });
            aggregate = self.fold.add(Some(key), added, aggregate)?;
            timestamp = if keeps_time { timestamp } else { latest };
        }
        self.store.put(context, record.with_timestamp(timestamp), aggregate, old)
    }
}

/// Maps an update's old and new values to their grouping keys.
pub(crate) struct Regroup {
    pub selector: PairMapper,
    /// Set if the table is versioned, in which case out-of-order updates are dropped.
    pub has_history: SharedFlag,
}

impl Operator for Regroup {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        if record.key.is_none() {
            return Err(Error::streams("Record key for the grouping KTable should not be null."));
        }
        let Change { new, old, is_latest } = Change::from_value(record.value.as_ref())?;
        if self.has_history.is_set() && !is_latest {
            return Ok(());
        }
        let select = |value: Option<Value>| match value {
            Some(value) => (self.selector)(record.key.as_ref(), Some(&value)),
            None => Ok((None, None)),
        };
        let new = select(new)?;
        let old = select(old)?;
        let is_full = |pair: &(Option<Value>, Option<Value>)| pair.0.is_some() && pair.1.is_some();
        let mut send = |key: Option<Value>, new: Option<Value>, old: Option<Value>| {
            let change = Change { new, old, is_latest };
            context.forward(record.clone().with_key(key).with_value(change.into_value()))
        };
        if is_full(&old) && is_full(&new) && old.0 == new.0 {
            return send(new.0, new.1, old.1);
        }
        if is_full(&old) {
            send(old.0, None, old.1)?;
        }
        if is_full(&new) {
            send(new.0, new.1, None)?;
        }
        Ok(())
    }
}
