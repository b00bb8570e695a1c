//! Stateless steps. All steps between a source or store and the next store or topic are fused into
//! one node.

use std::sync::Arc;

use ottla_streams_core::dsl::Stream;
use ottla_streams_core::error::Result;
use ottla_streams_core::functions::Nullable;
use ottla_streams_core::record::{Headers, Record};
use ottla_streams_core::task::{FixedKeyProcessor, FixedKeyRecord, Processor, ProcessorContext};
use ottla_streams_core::value::Value;

use super::aggregate::Aggregation;
use super::source::RowConverter;
use super::{key_value, split_key};
use crate::datum::{Datum, Row};
use crate::environment::{QueryEnvironment, TimestampReader};
use crate::expression::{RecordLocator, TypedExpr};
use crate::plan::evaluate_or_null;
use crate::processing_errors::location_of;
use crate::processing_errors::location_without_topic;
use crate::row::{RowRef, RowValue};

/// A stream with pending stateless steps that are not yet part of the topology.
#[derive(Clone)]
pub(super) struct Flow {
    stream: Stream,
    pub steps: Box<Steps>,
}

/// Stateless steps, in execution order.
#[derive(Clone, Default)]
pub(super) struct Steps {
    /// Converts a record read from a source topic to a row.
    to_row: Option<RowConverter>,
    /// Filter conditions.
    pub conditions: Vec<TypedExpr>,
    /// Expressions for a new key.
    pub keys: Option<Vec<TypedExpr>>,
    /// The next step's requirement for keys, and the reporter for the rows that fail it.
    key_check: Option<(KeyUse, QueryEnvironment)>,
    pub projection: Option<Projection>,
    /// Timestamp extractor for the result.
    pub clock: Option<TimestampReader>,
}

/// The purpose for which a record's key is needed.
#[derive(Clone, Copy)]
enum KeyUse {
    /// The key identifies a group, so none of its columns may be null.
    Group,
    /// The key identifies a table's row, so the record must have a key.
    TableRow,
}

/// The expressions that compute a result's value columns.
#[derive(Clone)]
pub(super) struct Projection {
    pub values: Vec<TypedExpr>,
    /// The aggregation, if the input rows are aggregate states.
    pub groups: Option<Aggregation>,
    /// True if a null in the only column makes the whole value null.
    pub can_be_null: bool,
}

/// A record after all steps have been applied.
struct ProcessedRecord {
    /// New key, if the steps change the key.
    key: Option<Value>,
    value: Option<Value>,
    timestamp: i64,
}

impl Flow {
    /// Creates a flow from a stream of rows.
    pub fn new(stream: Stream) -> Self {
        Self { stream, steps: Box::default() }
    }

    /// Creates a flow from a source topic's records.
    pub fn from_records(stream: Stream, to_row: RowConverter) -> Self {
        let steps = Steps { to_row: Some(to_row), ..Steps::default() };
        Self { stream, steps: Box::new(steps) }
    }

    /// Adds the pending steps to the topology and returns the resulting stream.
    pub fn stream(self) -> Result<Stream> {
        let Self { stream, steps } = self;
        if steps.is_empty() {
            return Ok(stream);
        }
        match steps.keys {
            Some(_) => {
                let make = move || steps.clone() as Box<dyn Processor>;
                stream.process(Arc::new(make), &[], None)
            }
            None => {
                let make = move || steps.clone() as Box<dyn FixedKeyProcessor>;
                stream.process_values(Arc::new(make), &[], None)
            }
        }
    }
}

impl Projection {
    /// Projects a row with the given key. Returns `None` for a null value.
    pub fn project(&self, key: Nullable<'_>, row: &[Datum]) -> Option<Value> {
        match &self.groups {
            None => self.project_row(row.into(), None),
            Some(groups) => {
                let (group, window) = split_key(key);
                self.value(groups.project(&self.values, group, window, row))
            }
        }
    }

    /// Projects a row. Returns `None` for a null value.
    pub fn project_row(&self, row: RowRef<'_>, locator: RecordLocator<'_>) -> Option<Value> {
        let column = |value: &TypedExpr| value.evaluate_in(row, locator).unwrap_or_default();
        self.value(self.values.iter().map(column).collect())
    }

    fn value(&self, columns: RowValue) -> Option<Value> {
        (!self.can_be_null || !columns[0].is_null()).then(|| Value::new(columns))
    }
}

impl Steps {
    /// Groups the records by `keys`, or by their existing key if `keys` is `None`.
    pub fn group_by(&mut self, keys: Option<Vec<TypedExpr>>, environment: QueryEnvironment) {
        if keys.is_none() {
            self.trim_unused_columns();
        }
        self.keys = keys;
        self.key_check = Some((KeyUse::Group, environment));
    }

    /// Drops and reports the records without a key, which a table cannot hold.
    pub fn require_table_key(&mut self, environment: QueryEnvironment) {
        self.key_check = Some((KeyUse::TableRow, environment));
    }

    /// Truncates rows after the last used column. Such rows must not be written to a store or
    /// topic.
    pub fn trim_unused_columns(&mut self) {
        if let Some(to_row) = &mut self.to_row {
            to_row.trim_unused_columns();
        }
    }

    fn is_empty(&self) -> bool {
        let Self { to_row, conditions, keys, key_check, projection, clock } = self;
        to_row.is_none()
            && conditions.is_empty()
            && keys.is_none()
            && key_check.is_none()
            && projection.is_none()
            && clock.is_none()
    }

    /// Applies the steps to a record. Returns `None` if the record is dropped.
    fn apply(
        &self,
        context: &ProcessorContext<'_>,
        key: Nullable<'_>,
        value: Option<Value>,
        timestamp: i64,
        headers: &Headers,
    ) -> Result<Option<ProcessedRecord>> {
        if key.is_none()
            && let Some((KeyUse::TableRow, environment)) = &self.key_check
        {
            environment.report_null_table_key(context.record_metadata().as_ref().map(location_of));
            return Ok(None);
        }
        let to_row = self.to_row.as_ref();
        let key_index =
            to_row.and_then(RowConverter::key_only_index).filter(|_| self.projection.is_some());
        let value = match to_row {
            Some(to_row) => {
                to_row.admit(context, key, value, timestamp, headers, key_index.is_none())?
            }
            None => value,
        };
        let Some(value) = value else { return Ok(self.without_value(key, timestamp)) };
        let columns: &[Datum] = value.cast::<RowValue>()?;
        let row = match key_index {
            Some(location) => RowRef::joined(columns, location, split_key(key).0),
            None => columns.into(),
        };
        let found = || context.record_metadata().map(|found| location_without_topic(&found));
        let location: RecordLocator<'_> = if self.to_row.is_some() { Some(&found) } else { None };
        let passes = |condition: &TypedExpr| {
            matches!(condition.evaluate_in(row, location), Ok(Datum::Boolean(true)))
        };
        if !self.conditions.iter().all(passes) {
            return Ok(None);
        }
        let new_key = self.new_key(row, location);
        let key = if self.keys.is_some() { new_key.as_ref() } else { key };
        if let Some((KeyUse::Group, environment)) = &self.key_check
            && !has_group(key)
        {
            let record = context.record_metadata().filter(|_| self.to_row.is_some());
            environment.report_null_group(record.as_ref().map(location_of));
            return Ok(None);
        }
        let value = match &self.projection {
            Some(projection) if projection.groups.is_some() => projection.project(key, columns),
            Some(projection) => projection.project_row(row, location),
            None => Some(value),
        };
        let mut outcome = ProcessedRecord { value, timestamp, key: None };
        if let (Some(clock), Some(value)) = (&self.clock, &outcome.value) {
            match clock.read(value.cast::<RowValue>()?, split_key(key).0) {
                Ok(time) => outcome.timestamp = time,
                Err(error) => {
                    let location = context.record_metadata().as_ref().map(location_of);
                    return clock.drop_row(&error, location).map(|()| None);
                }
            }
        }
        outcome.key = new_key;
        Ok(Some(outcome))
    }

    /// Handles a record with a null value. A new key can use only the old key, so expressions on
    /// other columns evaluate to null.
    fn without_value(&self, key: Nullable<'_>, timestamp: i64) -> Option<ProcessedRecord> {
        if !self.conditions.is_empty() || matches!(self.key_check, Some((KeyUse::Group, _))) {
            return None;
        }
        let key = self.keys.as_ref().and_then(|keys| {
            let to_row = self.to_row.as_ref();
            let row = to_row.map_or_else(Row::new, |to_row| to_row.key_only_row(key));
            let is_key = |index: &usize| to_row.is_some_and(|to_row| to_row.is_key(*index));
            let column = |expression: &TypedExpr| {
                if expression.used_columns.iter().all(is_key) {
                    evaluate_or_null(expression, &row)
                } else {
                    Datum::Null
                }
            };
            key_value(keys.iter().map(column).collect())
        });
        Some(ProcessedRecord { key, value: None, timestamp })
    }

    fn new_key(&self, row: RowRef<'_>, locator: RecordLocator<'_>) -> Option<Value> {
        let column = |key: &TypedExpr| key.evaluate_in(row, locator).unwrap_or_default();
        key_value(self.keys.as_ref()?.iter().map(column).collect())
    }
}

/// Returns true if the key has at least one column and no null columns.
fn has_group(key: Nullable<'_>) -> bool {
    let columns = split_key(key).0;
    !columns.is_empty() && !columns.iter().any(Datum::is_null)
}

impl Processor for Steps {
    fn process(&mut self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Record { key, value, timestamp, headers } = record;
        match self.apply(context, key.as_ref(), value, timestamp, &headers)? {
            Some(ProcessedRecord { key, value, timestamp }) => {
                context.forward(Record { key, value, timestamp, headers })
            }
            None => Ok(()),
        }
    }
}

impl FixedKeyProcessor for Steps {
    fn process(
        &mut self,
        context: &mut ProcessorContext<'_>,
        mut record: FixedKeyRecord,
    ) -> Result<()> {
        let value = record.value.take();
        match self.apply(context, record.key(), value, record.timestamp, &record.headers)? {
            Some(ProcessedRecord { value, timestamp, .. }) => {
                record.value = value;
                record.timestamp = timestamp;
                record.forward(context)
            }
            None => Ok(()),
        }
    }
}
