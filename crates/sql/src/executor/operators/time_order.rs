//! Runs another operator on its input in time order, with a flush after each point in time.
//!
//! Operators usually combine changes, and take a backlog's partitions in any order. A table that a
//! stream looks up must instead pass through the values that it had at each time. A row waits
//! here until all partitions have delivered the records that existed before it.
//!
//! The inner operator's state is in namespace 0. The other keys start with:
//! - 1: the waiting rows, as a map from time and number to input index, weight and values.
//! - 2: the last of those numbers.
//! - 3: the time of the last output.
//! - 4: the highest time of any input row.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes};
use ottla_streams_core::Result;

use crate::batch::{Batch, BatchBuilder};
use crate::dropped_rows::DroppedRows;
use crate::executor::entries::malformed_state;
use crate::executor::failure::Failure;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::executor::state::{Counter, Namespace};
use crate::types::Columns;

const INNER_NAMESPACE: u16 = 0;
const ROWS_PER_CALL: usize = 1024;

pub(crate) fn in_time_order(inner: OperatorFactory, inputs: Vec<Columns>) -> OperatorFactory {
    Arc::new(move || {
        Box::new(InTimeOrder {
            inner: inner(),
            builders: inputs.iter().map(|columns| BatchBuilder::new(columns)).collect(),
            waiting: SortedMaps::new(1),
            last_number: Counter::new(&[2]),
            time: Counter::new(&[3]),
            highest_time: Counter::new(&[4]),
            next_release: None,
            complete_at: i64::MIN,
        })
    })
}

struct InTimeOrder {
    inner: Box<dyn Operator>,
    /// A builder for each input.
    builders: Vec<BatchBuilder>,
    waiting: SortedMaps,
    last_number: Counter,
    /// Output times never decrease, so that sorting them keeps a retraction after its row.
    time: Counter,
    highest_time: Counter,
    next_release: Option<Release>,
    /// Every row whose source record existed at this wall-clock time has been released.
    complete_at: i64,
}

/// Describes the rows that were waiting at some moment.
#[derive(Clone, Copy)]
struct Release {
    /// None of the rows has a higher time.
    time: i64,
    /// The rows are released when the inputs are complete as of this wall-clock time.
    known_at: i64,
    /// The completeness of the inputs at that moment.
    complete_at: i64,
}

impl InTimeOrder {
    /// Passes waiting rows with the same time to the inner operator.
    fn release(&mut self, rows: &[(Bytes, Bytes)], context: &mut dyn Context) -> Result<()> {
        let time = (&rows[0].0[..]).try_get_i64().map_err(|_| malformed_state())?;
        for (key, value) in rows {
            let (input, mut value) = value.split_first().ok_or_else(malformed_state)?;
            let weight = value.try_get_i64().map_err(|_| malformed_state())?;
            let builder = self.builders.get_mut(usize::from(*input)).ok_or_else(malformed_state)?;
            builder.push_encoded(value)?;
            builder.end_row(weight, time);
            self.waiting.put(context, &[], key, None)?;
        }
        let mut context = InnerContext { time: self.time.raise(context, time)?, outer: context };
        for (input, builder) in self.builders.iter_mut().enumerate() {
            if !builder.is_empty() {
                self.inner.process(input, builder.finish(), &mut context)?;
            }
        }
        self.inner.flush(&mut context)
    }
}

impl Operator for InTimeOrder {
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let mut value = Vec::new();
        for row in 0..batch.len() {
            let key =
                [batch.times[row], self.last_number.increment(context)?].map(i64::to_be_bytes);
            self.highest_time.raise(context, batch.times[row])?;
            value.clear();
            value.put_u8(u8::try_from(input).expect("a stateful operator has one or two inputs"));
            value.put_i64(batch.weights[row]);
            batch.write_row(row, &mut value);
            self.waiting.put(context, &[], key.as_flattened(), Some(&value))?;
        }
        Ok(())
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        let complete_at = inputs.iter().map(|input| input.complete_at).fold(i64::MAX, i64::min);
        // After a restart, the age of the rows is unknown until all senders have reported.
        if complete_at <= self.complete_at {
            return Ok(false);
        }
        if self.waiting.first(context, &[], &[])?.is_none() {
            self.complete_at = complete_at;
            self.next_release = None;
            return Ok(false);
        }
        let time = self.highest_time.get(context)?;
        let known_at = inputs.iter().map(|input| input.known_at).fold(i64::MIN, i64::max);
        let release = *self.next_release.get_or_insert(Release { time, known_at, complete_at });
        if complete_at < release.known_at {
            return Ok(false);
        }
        let mut rows = self.waiting.range(context, &[], &[], ROWS_PER_CALL)?;
        rows.retain(|(key, _)| key.get(..8) <= Some(&release.time.to_be_bytes()[..]));
        for rows in rows.chunk_by(|(one, _), (other, _)| one.get(..8) == other.get(..8)) {
            self.release(rows, context)?;
        }
        let has_more = rows.len() == ROWS_PER_CALL;
        if !has_more {
            self.complete_at = if release.time == time { complete_at } else { release.complete_at };
            self.next_release = None;
        }
        Ok(has_more)
    }

    fn complete_at(&self) -> i64 {
        self.complete_at
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.inner.save(&mut Namespace::new(state, INNER_NAMESPACE))?;
        self.waiting.save(state)?;
        self.last_number.save(state)?;
        self.highest_time.save(state)?;
        self.time.save(state)
    }

    fn evict(&mut self) {
        self.inner.evict();
        self.waiting.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.inner.memory_bytes() + self.waiting.memory_bytes()
    }
}

/// Gives the inner operator its own keys, and its output the current time.
struct InnerContext<'a> {
    outer: &'a mut dyn Context,
    time: i64,
}

impl State for InnerContext<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        Namespace::new(self.outer, INNER_NAMESPACE).get(key)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        Namespace::new(self.outer, INNER_NAMESPACE).put(key, value)
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        Namespace::new(self.outer, INNER_NAMESPACE).scan(prefix, from, limit)
    }
}

impl Context for InnerContext<'_> {
    fn emit(&mut self, mut batch: Batch) -> Result<()> {
        batch.times.fill(self.time);
        self.outer.emit(batch)
    }

    fn fails_rows(&self) -> bool {
        self.outer.fails_rows()
    }

    fn fail(&mut self, failure: Failure<'_>) {
        self.outer.fail(failure);
    }

    fn log(&mut self, origin: Option<u32>, message: &str) {
        self.outer.log(origin, message);
    }

    fn report_dropped(&mut self, dropped: DroppedRows, message: &str) {
        self.outer.report_dropped(dropped, message);
    }
}
