//! Stateless operators.

use crate::error::Result;
use crate::functions::{Action, FlatMapper, FlatValueMapper, Mapper, PairMapper, Predicate};
use crate::record::Record;
use crate::task::{Operator, ProcessorContext};
use crate::value::Change;

/// Forwards the records for which `predicate` returns `expected`.
pub(crate) struct Filter {
    pub predicate: Predicate,
    pub expected: bool,
}

impl Operator for Filter {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        if (self.predicate)(record.key.as_ref(), record.value.as_ref())? == self.expected {
            return context.forward(record);
        }
        Ok(())
    }
}

/// Gives each record a new key and value.
pub(crate) struct Map(pub PairMapper);

impl Operator for Map {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let (key, value) = (self.0)(record.key.as_ref(), record.value.as_ref())?;
        context.forward(record.with_key(key).with_value(value))
    }
}

/// Gives each record a new value.
pub(crate) struct MapValues(pub Mapper);

impl Operator for MapValues {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let value = (self.0)(record.key.as_ref(), record.value.as_ref())?;
        context.forward(record.with_value(value))
    }
}

/// Maps each record to zero or more records.
pub(crate) struct FlatMap(pub FlatMapper);

impl Operator for FlatMap {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        for (key, value) in (self.0)(record.key.as_ref(), record.value.as_ref())? {
            context.forward(record.clone().with_key(key).with_value(value))?;
        }
        Ok(())
    }
}

/// Maps each record to zero or more values with the same key.
pub(crate) struct FlatMapValues(pub FlatValueMapper);

impl Operator for FlatMapValues {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        for value in (self.0)(record.key.as_ref(), record.value.as_ref())? {
            context.forward(record.clone().with_value(value))?;
        }
        Ok(())
    }
}

/// Calls an action on each record and optionally forwards the record.
pub(crate) struct ForEach {
    pub action: Action,
    pub forwards: bool,
}

impl Operator for ForEach {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        (self.action)(record.key.as_ref(), record.value.as_ref())?;
        if self.forwards { context.forward(record) } else { Ok(()) }
    }
}

/// Forwards every record unchanged.
pub(crate) struct PassThrough;

impl Operator for PassThrough {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        context.forward(record)
    }
}

/// Converts table updates to stream records.
pub(crate) struct ToStream;

impl Operator for ToStream {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let new = Change::from_value(record.value.as_ref())?.new;
        context.forward(record.with_value(new))
    }
}
