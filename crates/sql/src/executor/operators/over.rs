//! Computes `OVER` functions, and emits a stream's rows in time order.
//!
//! Rows wait in a queue until the frontier has passed them. A `RANGE` frame includes all rows with
//! the current row's time, and those may not fit into memory. So a row first enters the `RANGE`
//! frames, and returns to the queue behind the other rows with its time. On its second turn, the
//! row enters the `ROWS` frames and is emitted. The same queue has one timer for each partition
//! whose `RANGE` frames can expire.
//!
//! # Stored encoding
//!
//! | Prefix | Content |
//! |---|---|
//! | 0 | the [`Watermark`] |
//! | 1 | a [`TimeQueue`] of [`Event`]s |
//! | 2 | a [`Partition`] for each partition key |
//! | 3 and 4 | the [`FrameStore`] |

mod event;
mod frame;
mod function;
mod partition;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_streams_core::Result;

use self::event::{Event, Step};
use self::frame::{FrameState, FrameStore};
use self::function::OverFunction;
use self::partition::Partition;
use super::changes::Output;
use super::timed::{Budget, TimeQueue, Watermark, row_time, units_per_ms};
use crate::batch::Batch;
use crate::datum::Datum;
use crate::executor::entries::{Entries, malformed_state};
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::standard::plan::{Node, Over, TimeColumn};

/// Returns the operator for the `OVER` clauses of one `SELECT`.
pub(crate) fn over(over: &Over, input: &Node, output: &Node) -> OperatorFactory {
    let over = over.clone();
    let input = input.clone();
    let columns = output.columns.clone();
    Arc::new(move || {
        let units_per_ms = units_per_ms(over.time, &input.columns);
        let calls = over.calls.iter().zip(&columns[input.columns.len()..]);
        let functions: Vec<_> = calls
            .map(|(call, (_, result))| OverFunction::new(call, &input, result, units_per_ms))
            .collect();
        Box::new(OverOperator {
            key_columns: over.partition.clone(),
            time: over.time,
            units_per_ms,
            retention: functions.iter().filter_map(OverFunction::range).max(),
            functions,
            watermark: Watermark::new(0),
            events: TimeQueue::new(1),
            partitions: Entries::new(2),
            store: FrameStore::new(3, 4),
            output: Output::new(&columns),
            budget: Budget::default(),
            payload: Vec::new(),
            results: Vec::new(),
        })
    })
}

struct OverOperator {
    key_columns: Vec<usize>,
    time: TimeColumn,
    /// All times and lengths have the units of the time column.
    units_per_ms: i64,
    /// The length of the longest bounded `RANGE` frame.
    retention: Option<i64>,
    functions: Vec<OverFunction>,
    watermark: Watermark,
    events: TimeQueue,
    partitions: Entries<Partition>,
    store: FrameStore,
    output: Output,
    budget: Budget,
    payload: Vec<u8>,
    results: Vec<Datum>,
}

impl Operator for OverOperator {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let has_ranges = self.functions.iter().any(OverFunction::is_range);
        let mut partition = Vec::new();
        let mut values = Vec::new();
        for row in 0..batch.len() {
            if self.watermark.admit(context, self.time, &batch, row)?.is_none() {
                continue;
            }
            let time = row_time(self.time, &batch, row);
            partition.clear();
            batch.write_key(row, &self.key_columns, &mut partition);
            values.clear();
            for function in &self.functions {
                function.write_arguments(&batch, row, &mut values);
            }
            batch.write_row(row, &mut values);
            let event = Event {
                step: if has_ranges { Step::EnterRanges } else { Step::Emit },
                weight: batch.weights[row],
                timestamp: batch.times[row],
                partition: &partition,
                values: &values,
            };
            self.events.push(context, time, event.encode(&mut self.payload))?;
        }
        Ok(())
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        let frontier = self.time.frontier(self.watermark.raise(context, inputs[0].watermark)?);
        let frontier = frontier.saturating_mul(self.units_per_ms);
        self.budget = Budget::default();
        while !self.budget.is_spent()
            && let Some((time, payload)) = self.events.pop_before(context, frontier)?
        {
            let event = Event::decode(&payload).ok_or_else(malformed_state)?;
            let unfinished = match event.step {
                Step::EnterRanges => self.enter_ranges(context, time, event)?,
                Step::Emit => self.emit(context, event)?,
                Step::Expire => self.expire(context, time, event)?,
            };
            if let Some(event) = unfinished {
                self.events.put_back(event.encode(&mut self.payload));
            }
            self.budget.spend(payload.len());
        }
        self.output.emit(context)?;
        if self.budget.is_spent() {
            context.check_limits(self.memory_bytes())?;
        }
        Ok(self.budget.is_spent())
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.watermark.save(state)?;
        self.events.save(state)?;
        self.partitions.save(state)?;
        self.store.save(state)
    }

    fn evict(&mut self) {
        self.events.evict();
        self.partitions.evict();
        self.store.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.events.memory_bytes() + self.partitions.memory_bytes() + self.store.memory_bytes()
    }
}

/// The method for each [`Step`] returns the part of its event that is unfinished.
impl OverOperator {
    fn enter_ranges<'a>(
        &mut self,
        context: &mut dyn Context,
        time: i64,
        event: Event<'a>,
    ) -> Result<Option<Event<'a>>> {
        self.read_arguments(event)?;
        if !self.slide(context, time, event)? {
            return Ok(Some(event));
        }
        if let Some(retention) = self.retention {
            let expires_at = time.saturating_add(retention).saturating_add(1);
            let partition = self.partitions.change(context, event.partition)?;
            if partition.expires_at.replace(expires_at).is_none() {
                self.set_timer(context, expires_at, event.partition)?;
            }
        }
        let event = Event { step: Step::Emit, ..event };
        if self.events.first_time(context)? != Some(time) {
            return self.emit(context, event);
        }
        self.events.push(context, time, event.encode(&mut self.payload))?;
        Ok(None)
    }

    fn emit<'a>(
        &mut self,
        context: &mut dyn Context,
        event: Event<'a>,
    ) -> Result<Option<Event<'a>>> {
        let row = self.read_arguments(event)?;
        // Each copy of a row has its own `ROWS` frames.
        let copies =
            if self.functions.iter().all(OverFunction::is_range) { event.weight } else { 1 };
        let number = self.partitions.get(context, event.partition)?.next_row;
        if !self.slide(context, number, Event { weight: copies, ..event })? {
            return Ok(Some(event));
        }
        let partition = self.partitions.change(context, event.partition)?;
        partition.next_row += 1;
        self.results.clear();
        let mut has_failed = false;
        for (index, function) in self.functions.iter_mut().enumerate() {
            let mut frame = self.store.open(event.partition, index, &mut partition.frames[index]);
            let result = function.result(context, &mut frame, number)?;
            if let Err(message) = &result
                && !has_failed
            {
                context.report(None, message);
                has_failed = context.fails_rows();
            }
            self.results.push(result.unwrap_or_default());
        }
        if !has_failed {
            self.output.rows.push_encoded(row)?;
            self.results.drain(..).for_each(|result| self.output.rows.push(result));
            self.output.rows.end_row(copies, event.timestamp);
            self.output.emit_if_full(context)?;
        }
        Ok((event.weight > copies).then_some(Event { weight: event.weight - copies, ..event }))
    }

    fn expire<'a>(
        &mut self,
        context: &mut dyn Context,
        time: i64,
        event: Event<'a>,
    ) -> Result<Option<Event<'a>>> {
        let expires_at = self.partitions.get(context, event.partition)?.expires_at;
        if let Some(later) = expires_at.filter(|expires_at| *expires_at > time) {
            self.set_timer(context, later, event.partition)?;
            return Ok(None);
        }
        let partition = self.partitions.change(context, event.partition)?;
        let frames = self.functions.iter_mut().zip(&mut partition.frames).enumerate();
        for (index, (function, state)) in frames.filter(|(_, (function, _))| function.is_range()) {
            let mut frame = self.store.open(event.partition, index, state);
            if !function.remove_expired(context, &mut frame, time, &mut self.budget)? {
                return Ok(Some(event));
            }
        }
        partition.expires_at = None;
        if self.functions.iter().all(|function| function.range().is_some()) {
            *partition = Partition::default();
        }
        Ok(None)
    }

    /// Gives a row's arguments to the functions, and returns the row's columns.
    fn read_arguments<'a>(&mut self, event: Event<'a>) -> Result<&'a [u8]> {
        let mut values = event.values;
        for function in &mut self.functions {
            function.read_arguments(&mut values).ok_or_else(malformed_state)?;
        }
        Ok(values)
    }

    /// Moves the frames of the event's step to a time or a row number, and adds the row to them.
    /// Returns false, without adding the row to any frame, if the budget ends first.
    fn slide(
        &mut self,
        context: &mut dyn Context,
        position: i64,
        event: Event<'_>,
    ) -> Result<bool> {
        let frames = &mut self.partitions.change(context, event.partition)?.frames;
        if frames.is_empty() {
            *frames = self.functions.iter().map(|_| FrameState::default()).collect();
        } else if frames.len() != self.functions.len() {
            return Err(malformed_state());
        }
        let moves = |(_, function): &(usize, &mut OverFunction)| {
            function.is_range() == (event.step == Step::EnterRanges)
        };
        for (index, function) in self.functions.iter_mut().enumerate().filter(moves) {
            let mut frame = self.store.open(event.partition, index, &mut frames[index]);
            if !function.remove_expired(context, &mut frame, position, &mut self.budget)?
                || !function.remove_dominated(context, &mut frame, &mut self.budget)?
            {
                return Ok(false);
            }
        }
        for (index, function) in self.functions.iter_mut().enumerate().filter(moves) {
            let mut frame = self.store.open(event.partition, index, &mut frames[index]);
            function.add(context, &mut frame, position, event.weight)?;
        }
        Ok(true)
    }

    fn set_timer(&mut self, state: &mut dyn State, time: i64, partition: &[u8]) -> Result<()> {
        // A time that has saturated is too early for the rows that have the highest time.
        if time == i64::MAX {
            return Ok(());
        }
        let timer = Event { step: Step::Expire, weight: 0, timestamp: 0, partition, values: &[] };
        self.events.push(state, time, timer.encode(&mut self.payload))
    }
}
