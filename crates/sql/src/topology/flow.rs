//! Steps without a memory. All that lie between a source or a store and the next store or topic become one node.

use std::sync::Arc;

use ottla_registry::framing::{KEY_HEADER, VALUE_HEADER};
use ottla_streams_core::dsl::Stream;
use ottla_streams_core::error::Result;
use ottla_streams_core::functions::Nullable;
use ottla_streams_core::record::{Headers, Record};
use ottla_streams_core::task::{FixedKeyProcessor, FixedKeyRecord, Processor, ProcessorContext};
use ottla_streams_core::value::Value;

use super::aggregate::Groups;
use super::source::{Clock, ToRow};
use super::{key_of, key_value};
use crate::datum::{Datum, Row};
use crate::expression::{PlaceOfRow, Typed};
use crate::plan::value_or_null;
use crate::problems::RecordPlace;
use crate::row::{RowRef, RowValue};

/// A stream whose records have steps before them that are no node yet.
#[derive(Clone)]
pub(super) struct Flow {
    stream: Stream,
    pub steps: Box<Steps>,
}

/// Steps in the order in which a record takes them.
#[derive(Clone, Default)]
pub(super) struct Steps {
    /// Makes a row of a record that comes straight out of a topic.
    to_row: Option<ToRow>,
    /// Conditions that the row passes.
    pub tests: Vec<Typed>,
    /// Columns of a new key.
    pub keys: Option<Vec<Typed>>,
    /// True if records without a group are left out: those without a value, or with a null in their key.
    is_grouped: bool,
    pub projection: Option<Projection>,
    /// Reader of the time of the result.
    pub clock: Option<Clock>,
}

/// Columns of a result.
#[derive(Clone)]
pub(super) struct Projection {
    pub values: Vec<Typed>,
    /// Groups, if the rows are their states.
    pub groups: Option<Groups>,
    /// True if a null in the only column makes the whole value null.
    pub can_be_null: bool,
}

/// A record behind the steps.
struct Outcome {
    /// New key, if the steps make one.
    key: Option<Value>,
    value: Option<Value>,
    timestamp: i64,
}

impl Flow {
    /// Rows of a stream.
    pub fn of(stream: Stream) -> Self {
        Self { stream, steps: Box::default() }
    }

    /// Records of a topic.
    pub fn of_records(stream: Stream, to_row: ToRow) -> Self {
        let steps = Steps { to_row: Some(to_row), ..Steps::default() };
        Self { stream, steps: Box::new(steps) }
    }

    /// Stream behind the steps.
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
    /// Result for a row with this key; none for null.
    pub fn of(&self, key: Nullable<'_>, row: &[Datum]) -> Option<Value> {
        match &self.groups {
            None => self.of_row(row.into(), None),
            Some(groups) => self.value(groups.projected(&self.values, key_of(key), row)),
        }
    }

    /// Result for a row; none for null.
    pub fn of_row(&self, row: RowRef<'_>, place: PlaceOfRow<'_>) -> Option<Value> {
        let column = |value: &Typed| value.value_in(row, place).unwrap_or_default();
        self.value(self.values.iter().map(column).collect())
    }

    fn value(&self, columns: RowValue) -> Option<Value> {
        (!self.can_be_null || !columns[0].is_null()).then(|| Value::new(columns))
    }
}

impl Steps {
    /// Has the records be those of groups, by new keys or by their own.
    pub fn group_by(&mut self, keys: Option<Vec<Typed>>) {
        if keys.is_none() {
            self.shorten();
        }
        (self.keys, self.is_grouped) = (keys, true);
    }

    /// Lets rows end with the last column that is read. No store and no topic may get them.
    pub fn shorten(&mut self) {
        if let Some(to_row) = &mut self.to_row {
            to_row.shorten();
        }
    }

    fn is_empty(&self) -> bool {
        let Self { to_row, tests, keys, is_grouped, projection, clock } = self;
        to_row.is_none()
            && tests.is_empty()
            && keys.is_none()
            && !is_grouped
            && projection.is_none()
            && clock.is_none()
    }

    /// Takes a record through the steps. None if it is left out.
    fn take(
        &self,
        context: &ProcessorContext<'_>,
        (key, value): (Nullable<'_>, Option<Value>),
        (timestamp, headers): (i64, &Headers),
    ) -> Result<Option<Outcome>> {
        let Some(mut value) = value else { return Ok(self.without_value(key, timestamp)) };
        let mut key_place = None;
        if let Some(to_row) = &self.to_row {
            key_place = to_row.key_alone().filter(|_| self.projection.is_some());
            if key_place.is_none() {
                value = to_row.fill(context, value, (key, timestamp, headers))?;
            }
            // Results have schemas of their own, and take the other headers along.
            headers.remove_all(&[KEY_HEADER, VALUE_HEADER]);
        }
        let columns: &[Datum] = value.cast::<RowValue>()?;
        let row = match key_place {
            Some(place) => RowRef::joined(columns, place, key_of(key).0),
            None => columns.into(),
        };
        let found = || context.record_metadata().map(|found| RecordPlace::within_topic(&found));
        let place: PlaceOfRow<'_> = if self.to_row.is_some() { Some(&found) } else { None };
        let passes = |test: &Typed| matches!(test.value_in(row, place), Ok(Datum::Boolean(true)));
        if !self.tests.iter().all(passes) {
            return Ok(None);
        }
        let new_key = self.new_key(row, place);
        let key = if self.keys.is_some() { new_key.as_ref() } else { key };
        if self.is_grouped && !has_group(key) {
            return Ok(None);
        }
        let value = match &self.projection {
            Some(projection) if projection.groups.is_some() => projection.of(key, columns),
            Some(projection) => projection.of_row(row, place),
            None => Some(value),
        };
        let mut outcome = Outcome { value, timestamp, key: None };
        if let (Some(clock), Some(value)) = (&self.clock, &outcome.value) {
            match clock.read(value.cast::<RowValue>()?, key_of(key).0) {
                Ok(time) => outcome.timestamp = time,
                Err(error) => {
                    let place = context.record_metadata().as_ref().map(RecordPlace::of);
                    return clock.drop_row(&error, place).map(|()| None);
                }
            }
        }
        outcome.key = new_key;
        Ok(Some(outcome))
    }

    /// A record without a value has only its old key to make a new one of: expressions over other columns are null.
    fn without_value(&self, key: Nullable<'_>, timestamp: i64) -> Option<Outcome> {
        if !self.tests.is_empty() || self.is_grouped {
            return None;
        }
        let key = self.keys.as_ref().and_then(|keys| {
            let to_row = self.to_row.as_ref();
            let row = to_row.map_or_else(Row::new, |to_row| to_row.of_key(key));
            let is_key = |index: &usize| to_row.is_some_and(|to_row| to_row.is_key(*index));
            let column = |expression: &Typed| {
                if expression.reads.iter().all(is_key) {
                    value_or_null(expression, &row)
                } else {
                    Datum::Null
                }
            };
            key_value(keys.iter().map(column).collect())
        });
        Some(Outcome { key, value: None, timestamp })
    }

    fn new_key(&self, row: RowRef<'_>, place: PlaceOfRow<'_>) -> Option<Value> {
        let column = |key: &Typed| key.value_in(row, place).unwrap_or_default();
        key_value(self.keys.as_ref()?.iter().map(column).collect())
    }
}

/// True if a key has columns, and none of them is null.
fn has_group(key: Nullable<'_>) -> bool {
    let columns = key_of(key).0;
    !columns.is_empty() && !columns.iter().any(Datum::is_null)
}

impl Processor for Steps {
    fn process(&mut self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Record { key, value, timestamp, headers } = record;
        match self.take(context, (key.as_ref(), value), (timestamp, &headers))? {
            Some(Outcome { key, value, timestamp }) => {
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
        match self.take(context, (record.key(), value), (record.timestamp, &record.headers))? {
            Some(Outcome { value, timestamp, .. }) => {
                (record.value, record.timestamp) = (value, timestamp);
                record.forward(context)
            }
            None => Ok(()),
        }
    }
}
