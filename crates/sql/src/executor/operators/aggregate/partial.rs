//! Aggregates a stream's rows before they are shuffled.
//!
//! An output row has the grouping columns and a partial aggregate in a `BYTES` column:
//!
//! 1. The number of input rows, as a varint.
//! 2. Unless that number is 0, the state of each call that does not keep distinct values.
//! 3. Any number of distinct values. Each has three varints, which are the index of its set, its
//!    [`CallMask`] and its length, followed by the arguments encoded as a key.
//!
//! A group with many distinct values continues in further rows, whose number of input rows is 0.
//!
//! With windows, only rows in the same slice are combined, and a last `BIGINT` column holds the
//! highest value of their time column.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::Result;

use super::accumulator::{Accumulators, Assignment};
use super::kernels::{Update, add_count};
use super::layout::{CallInput, CallMask, Layout};
use super::malformed;
use super::values::DistinctValue;
use super::windows::WindowRules;
use crate::batch::{Batch, BatchBuilder, ValueRef};
use crate::datum::Datum;
use crate::executor::byte_map::ByteMap;
use crate::executor::operator::{Context, Operator};
use crate::executor::operators::windows::{FixedWindows, Shape, time_at};
use crate::executor::progress::Progress;
use crate::standard::plan::TimeColumn;
use crate::stored::{read_varint, write_varint};
use crate::types::Columns;
use crate::types::SqlType;

/// The size of a partial aggregate beyond which distinct values continue in another row.
const PARTIAL_BYTES_MAX: usize = 8 * 1024;

/// Returns the columns of the output.
pub(super) fn columns(layout: &Layout) -> Columns {
    let mut columns = layout.output[..layout.groups.len()].to_vec();
    columns.push(("PARTIAL".to_owned(), SqlType::Bytes));
    if layout.windows.is_some() {
        columns.push(("TIME".to_owned(), SqlType::Bigint));
    }
    columns
}

/// Returns the number of input rows in a partial aggregate, and the bytes after that number.
pub(super) fn read<'a>(layout: &Layout, batch: &'a Batch, row: usize) -> Result<(i64, &'a [u8])> {
    let ValueRef::Other(Datum::Bytes(bytes)) = batch.columns[layout.groups.len()].value(row) else {
        return Err(malformed());
    };
    let mut bytes = &bytes[..];
    let rows = read_varint(&mut bytes).ok_or_else(malformed)?;
    Ok((rows, bytes))
}

/// Reads a distinct value of a partial aggregate and advances `bytes` past it.
pub(super) fn read_distinct<'a, 'b: 'a>(
    layout: &'a Layout,
    bytes: &mut &'b [u8],
) -> Option<DistinctValue<'a>> {
    let set = layout.distinct_sets.get(usize::try_from(read_varint(bytes)?).ok()?)?;
    let calls = CallMask::try_from(read_varint(bytes)?).ok()?;
    let length = usize::try_from(read_varint(bytes)?).ok()?;
    Some(DistinctValue { set, calls, key: bytes.split_off(..length)? })
}

/// Divides rows by time, so that rows that are combined are either all late or all on time.
#[derive(Clone, Copy)]
pub(super) struct Slices {
    windows: FixedWindows,
    time: TimeColumn,
    /// The start of the slice that contains the frontier.
    current_start: i64,
}

impl Slices {
    /// Returns `None` for a `WINDOW` clause, and for sessions. Whether a session's row is late
    /// depends on its own time and on the sessions that are open when it arrives.
    pub fn new(rules: &WindowRules) -> Option<Self> {
        let Shape::Fixed(windows) = rules.shape else { return None };
        Some(Self { windows, time: rules.time_column()?, current_start: i64::MIN })
    }
}

pub(super) struct PartialAggregate {
    layout: Arc<Layout>,
    slices: Option<Slices>,
    /// Each key is the grouping values, followed by the slice's start if there are windows.
    groups: ByteMap<Group>,
    /// Only for the calls that do not keep distinct values.
    accumulators: Accumulators,
    /// Each key is a `usize` that identifies the group and the set, followed by the arguments.
    values: ByteMap<Value>,
}

struct Group {
    rows: i64,
    time: i64,
    /// The head of a linked list in [`PartialAggregate::values`].
    first_value: Option<usize>,
}

struct Value {
    set: usize,
    calls: CallMask,
    next: Option<usize>,
}

impl PartialAggregate {
    pub fn new(layout: &Arc<Layout>, slices: Option<Slices>) -> Self {
        let calls = layout.calls.iter().zip(layout.accumulators());
        let accumulators =
            calls.filter(|(call, _)| call.input == CallInput::Rows).map(|(_, states)| states);
        Self {
            layout: Arc::clone(layout),
            slices,
            groups: ByteMap::default(),
            accumulators: accumulators.collect(),
            values: ByteMap::default(),
        }
    }

    fn assign(&mut self, batch: &Batch) -> Vec<Assignment> {
        let mut assignments = Vec::with_capacity(batch.len());
        let mut key = Vec::new();
        for (row, &weight) in batch.weights.iter().enumerate() {
            key.clear();
            batch.write_key(row, &self.layout.groups, &mut key);
            let time = match &self.slices {
                Some(slices) => {
                    let Some(time) = time_at(batch, slices.time.column, row) else { continue };
                    key.extend_from_slice(&slices.windows.slice_start(time).to_ne_bytes());
                    time
                }
                None => batch.times[row],
            };
            let slot = self.groups.find(&key).unwrap_or_else(|| {
                let slot = self.groups.insert(&key, Group { rows: 0, time, first_value: None });
                for accumulator in &mut self.accumulators {
                    accumulator.reset(slot);
                }
                slot
            });
            let group = self.groups.value_mut(slot);
            add_count(&mut group.rows, weight);
            group.time = group.time.max(time);
            assignments.push(Assignment { row, slot, update: Update { weight, order: 0 } });
        }
        assignments
    }

    fn add_distinct(&mut self, batch: &Batch, assignments: &[Assignment]) {
        let sets = &self.layout.distinct_sets;
        let mut key = Vec::new();
        for (index, set) in sets.iter().enumerate() {
            for &Assignment { row, slot, .. } in assignments {
                let calls = self.layout.accepting_calls(set, batch, row);
                if calls == 0 {
                    continue;
                }
                key.clear();
                key.extend_from_slice(&(slot * sets.len() + index).to_ne_bytes());
                batch.write_key(row, &set.arguments, &mut key);
                if let Some(value) = self.values.find(&key) {
                    self.values.value_mut(value).calls |= calls;
                } else {
                    let first = &mut self.groups.value_mut(slot).first_value;
                    let value = Value { set: index, calls, next: *first };
                    *first = Some(self.values.insert(&key, value));
                }
            }
        }
    }

    fn push_row(
        &self,
        context: &mut dyn Context,
        output: &mut BatchBuilder,
        slot: usize,
        partial: &[u8],
    ) -> Result<()> {
        let key = self.groups.key(slot);
        let time = self.groups.value(slot).time;
        let slice_bytes = if self.slices.is_some() { size_of::<i64>() } else { 0 };
        output.push_encoded(&key[..key.len() - slice_bytes])?;
        output.push(Datum::Bytes(Bytes::copy_from_slice(partial)));
        if self.slices.is_some() {
            output.push(Datum::Bigint(time));
        }
        output.end_row(1, time.max(0));
        if output.is_full() { context.emit(output.finish()) } else { Ok(()) }
    }
}

impl Operator for PartialAggregate {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let assignments = self.assign(&batch);
        for accumulator in &mut self.accumulators {
            accumulator.add_rows(context, &batch, &assignments);
        }
        self.add_distinct(&batch, &assignments);
        Ok(())
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        let Some(slices) = &mut self.slices else { return Ok(false) };
        let start = slices.windows.slice_start(slices.time.frontier(inputs[0].watermark));
        // Deferred rows must not hold back a watermark that can close a window.
        if start > slices.current_start {
            slices.current_start = start;
            self.flush(context)?;
        }
        Ok(false)
    }

    fn has_deferred(&self) -> bool {
        !self.groups.is_empty()
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        let mut output = BatchBuilder::new(&columns(&self.layout));
        let mut partial = Vec::new();
        for (slot, (_, group)) in self.groups.iter().enumerate() {
            partial.clear();
            write_varint(group.rows, &mut partial);
            for accumulator in &self.accumulators {
                accumulator.write(slot, &mut partial);
            }
            let mut next = group.first_value;
            while let Some(index) = next {
                let value = self.values.value(index);
                next = value.next;
                let key = &self.values.key(index)[size_of::<usize>()..];
                if partial.len() + key.len() > PARTIAL_BYTES_MAX {
                    self.push_row(context, &mut output, slot, &partial)?;
                    partial.clear();
                    write_varint(0, &mut partial);
                }
                write_varint(value.set as i64, &mut partial);
                write_varint(value.calls.into(), &mut partial);
                write_varint(key.len() as i64, &mut partial);
                partial.extend_from_slice(key);
            }
            self.push_row(context, &mut output, slot, &partial)?;
        }
        *self = Self::new(&self.layout, self.slices);
        if output.is_empty() { Ok(()) } else { context.emit(output.finish()) }
    }

    fn memory_bytes(&self) -> usize {
        self.groups.memory_bytes()
            + self.values.memory_bytes()
            + self.accumulators.iter().map(|states| states.memory_bytes()).sum::<usize>()
    }
}
