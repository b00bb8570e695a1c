//! Applies a view's conditions on `NOW()`: adds and retracts rows as the clock advances.
//!
//! Each row satisfies the conditions for one [`Period`]. A queue holds the row until the start of
//! that period, and then until its end. A row whose period has ended, or never will, is not stored.
//!
//! The due rows are released in bounded steps, so the clock does not tell whether a row is in the
//! output. A retraction therefore looks for the row in the queue.
//!
//! # Stored encoding
//!
//! Integers are big-endian and have 8 bytes. The queue is a map in [`SortedMaps`] with prefix 0. Its
//! key is the time at which the row is due, the end of the row's period, and the row. The two times
//! are equal if the row is in the output. The value is the row's weight and its time. The state key 1
//! has the latest clock time that the operator has acted on.

mod period;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_streams_core::Result;

use self::period::{NEVER, Period};
use super::changes::Output;
use super::stateless::{Computed, evaluate_all, process_halves};
use crate::batch::{Batch, ROWS_MAX};
use crate::executor::entries::read_integers;
use crate::executor::failure::Failure;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::executor::state::Counter;
use crate::standard::plan::{ClockCondition, Node};

/// The size of the rows that one call to `advance` releases.
const BUDGET_BYTES: usize = 4 << 20;
/// The lowest cost of a row, so that the budget also limits the number of small rows.
const ROW_BYTES_MIN: usize = BUDGET_BYTES / ROWS_MAX;

/// Returns the operator. Its output is in key order if its input is.
pub(crate) fn clock_filter(conditions: &[ClockCondition], node: &Node) -> OperatorFactory {
    let conditions: Arc<[ClockCondition]> = conditions.into();
    let columns = node.columns.clone();
    Arc::new(move || {
        Box::new(ClockFilter {
            conditions: Arc::clone(&conditions),
            queue: SortedMaps::new(0),
            clock: Counter::new(&[1]),
            due_at: 0,
            output: Output::new(&columns),
        })
    })
}

struct ClockFilter {
    conditions: Arc<[ClockCondition]>,
    queue: SortedMaps,
    /// Changes only together with rows, so that an idle view writes nothing.
    clock: Counter,
    /// No row is due before this time. It is 0 if the first entry of the queue must be read again.
    due_at: i64,
    output: Output,
}

impl Operator for ClockFilter {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let conditions = Arc::clone(&self.conditions);
        let values = conditions.iter().map(|condition| &condition.value);
        let Some(Computed { columns, failed }) = evaluate_all(values, &batch, context)? else {
            return process_halves(self, &batch, context);
        };
        let clock_ms = context.clock_ms();
        let now = self.clock.raise(context, clock_ms)?;
        let mut rows = Vec::new();
        let mut weights = Vec::new();
        let mut bytes = Vec::new();
        for row in 0..batch.len() {
            if let Some(message) = failed.get(&row) {
                context.fail(Failure::of_row(message, &batch, row));
                continue;
            }
            let period = conditions.iter().zip(&columns).fold(Period::ALWAYS, |period, part| {
                let (condition, values) = part;
                period.restricted(condition, &values.get(row))
            });
            if period.is_empty() {
                continue;
            }
            bytes.clear();
            batch.write_row(row, &mut bytes);
            let weight = batch.weights[row];
            let change = TimedChange { row: &bytes, period, weight, time: batch.times[row] };
            let emitted = if weight > 0 {
                self.insert(change, now, context)?
            } else {
                self.retract(change, context)?
            };
            if emitted != 0 {
                rows.push(row);
                weights.push(emitted);
            }
        }
        if rows.is_empty() { Ok(()) } else { context.emit(Batch { weights, ..batch.take(&rows) }) }
    }

    fn advance(&mut self, _inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        let now = self.clock.get(context)?.max(context.clock_ms());
        let mut spent_bytes = 0;
        while self.due_at <= now && spent_bytes < BUDGET_BYTES {
            let Some((key, value)) = self.queue.first(context, &[], &[])? else {
                self.due_at = NEVER;
                break;
            };
            let ([due_at, end], row) = read_integers(key)?;
            self.due_at = due_at;
            if due_at > now {
                break;
            }
            let ([weight, time], _) = read_integers(value)?;
            let row = row.to_vec();
            spent_bytes += row.len().max(ROW_BYTES_MIN);
            let period = Period { start: due_at, end };
            self.release(TimedChange { row: &row, period, weight, time }, now, context)?;
        }
        self.output.emit(context)?;
        Ok(self.due_at <= now)
    }

    fn due_at(&self) -> Option<i64> {
        Some(self.due_at).filter(|time| *time != NEVER)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.queue.save(state)?;
        self.clock.save(state)
    }

    fn evict(&mut self) {
        self.queue.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.queue.memory_bytes()
    }
}

/// A change of an encoded row.
#[derive(Clone, Copy)]
struct TimedChange<'a> {
    row: &'a [u8],
    period: Period,
    weight: i64,
    time: i64,
}

impl TimedChange<'_> {
    fn key(&self, due_at: i64) -> Vec<u8> {
        [[due_at, self.period.end].map(i64::to_be_bytes).as_flattened(), self.row].concat()
    }
}

impl ClockFilter {
    /// Queues new copies of a row. Returns the weight to emit.
    fn insert(&mut self, change: TimedChange<'_>, now: i64, state: &mut dyn State) -> Result<i64> {
        let Period { start, end } = change.period;
        if now >= end {
            return Ok(0);
        }
        if now < start {
            self.change_entry(start, change, state)?;
            return Ok(0);
        }
        if end != NEVER {
            self.change_entry(end, change, state)?;
        }
        Ok(change.weight)
    }

    /// Removes copies of a row from the queue. Returns the weight to emit.
    fn retract(&mut self, mut change: TimedChange<'_>, state: &mut dyn State) -> Result<i64> {
        let Period { start, end } = change.period;
        if start > 0 {
            change.weight -= self.change_entry(start, change, state)?;
        }
        if end == NEVER { Ok(change.weight) } else { self.change_entry(end, change, state) }
    }

    /// Applies the entry that is due at the start of the change's period.
    fn release(
        &mut self,
        change: TimedChange<'_>,
        now: i64,
        context: &mut dyn Context,
    ) -> Result<()> {
        self.clock.raise(context, now)?;
        self.queue.put(context, &[], &change.key(change.period.start), None)?;
        let weight = if change.period.is_empty() {
            -change.weight
        } else {
            self.insert(change, now, context)?
        };
        if weight != 0 {
            self.output.push(change.row, weight, change.time)?;
        }
        self.output.emit_if_full(context)
    }

    /// Adds a weight to an entry, which never becomes negative. Returns the weight that it has added.
    fn change_entry(
        &mut self,
        due_at: i64,
        change: TimedChange<'_>,
        state: &mut dyn State,
    ) -> Result<i64> {
        let key = change.key(due_at);
        let [old, time] = match self.queue.value(state, &[], &key)? {
            Some(value) => read_integers(value)?.0,
            None => [0, change.time],
        };
        let new = old.saturating_add(change.weight).max(0);
        if new == old {
            return Ok(0);
        }
        let value = [new, time].map(i64::to_be_bytes);
        self.queue.put(state, &[], &key, (new > 0).then_some(value.as_flattened()))?;
        self.due_at = if new == 0 && due_at == self.due_at { 0 } else { self.due_at.min(due_at) };
        Ok(new - old)
    }
}
