//! Aggregates a stream by key.

use super::drop_record;
use super::table_store::TableStore;
use crate::error::{Error, ErrorKind, Result};
use crate::functions::{Combiner, Initializer, Nullable};
use crate::record::Record;
use crate::task::{Operator, ProcessorContext};
use crate::value::Value;

/// How the values for a key are combined.
#[derive(Clone)]
pub(crate) enum Fold {
    Count,
    /// Starts with the first value and combines each later value into it.
    Reduce(Combiner),
    Aggregate {
        initializer: Initializer,
        adder: Combiner,
    },
}

impl Fold {
    /// Returns the initial aggregate.
    pub fn initial(&self) -> Result<Option<Value>> {
        match self {
            Self::Count => Ok(Some(Value::new(0_i64))),
            Self::Reduce(_) => Ok(None),
            Self::Aggregate { initializer, .. } => initializer(),
        }
    }

    /// Adds a value to an aggregate.
    pub fn add(
        &self,
        key: Nullable<'_>,
        value: Nullable<'_>,
        aggregate: Nullable<'_>,
    ) -> Result<Option<Value>> {
        match self {
            Self::Count => add_counts(aggregate, 1),
            Self::Reduce(_) if aggregate.is_none() => Ok(value.cloned()),
            Self::Reduce(reducer) => reducer(key, aggregate, value),
            Self::Aggregate { adder, .. } => adder(key, value, aggregate),
        }
    }
}

/// Adds `number` to a count.
pub(super) fn add_counts(count: Nullable<'_>, number: i64) -> Result<Option<Value>> {
    let Some(count) = count else {
        return Err(Error::new(ErrorKind::NullPointer, "there is no count to add to"));
    };
    Ok(Some(Value::new(count.cast::<i64>()? + number)))
}

/// Keeps one aggregate for each key.
pub(crate) struct Aggregate {
    pub store: TableStore,
    pub fold: Fold,
}

impl Operator for Aggregate {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.store.init(context)
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let (Some(key), Some(value)) = (&record.key, &record.value) else {
            return drop_record(context);
        };
        let stored = self.store.get(context, key)?;
        let (old, timestamp) = match stored {
            Some(stored) => (Some(stored.value), record.timestamp.max(stored.timestamp)),
            None => (self.fold.initial()?, record.timestamp),
        };
        let new = self.fold.add(Some(key), Some(value), old.as_ref())?;
        self.store.put(context, record.with_timestamp(timestamp), new, old)
    }
}
