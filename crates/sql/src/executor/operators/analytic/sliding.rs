//! Computes an aggregate for each frame of a partition, from the rows that enter and leave it.

use std::collections::VecDeque;
use std::ops::Range;

use ottla_streams_core::Result;

use super::Results;
use super::frame::Partition;
use crate::datum::Datum;
use crate::executor::byte_map::ByteMap;
use crate::executor::operator::Context;
use crate::executor::operators::aggregate::accumulator::{Accumulator, Assignment};
use crate::executor::operators::aggregate::kernels::Update;
use crate::executor::operators::aggregate::layout::{Call, CallInput, Function};
use crate::rules::Collation;
use crate::standard::plan::{AggregateCall, Node};
use crate::types::SqlType;

/// Appends a call's result for each of the frames, whose bounds never decrease.
pub(super) fn aggregate(
    call: &AggregateCall,
    input: &Node,
    kind: &SqlType,
    partition: &Partition<'_>,
    frames: impl Iterator<Item = Range<usize>>,
    output: &mut Results<'_>,
) -> Result<()> {
    let call = Call::new(call, input);
    if let Function::Extreme { is_max } = call.function {
        return extremes(&call, is_max, partition, frames, output);
    }
    let mut state = FrameState {
        accumulator: call.accumulator(kind, usize::MAX),
        call: &call,
        partition,
        distinct: ByteMap::default(),
    };
    let mut covered = 0..0;
    let mut result = None;
    for frame in frames {
        if frame != covered || result.is_none() {
            // Only counts and sums can retract a row.
            let can_slide = call.function != Function::Other || frame.start == covered.start;
            if result.is_none() || !can_slide || frame.start >= covered.end {
                state.accumulator.reset(0);
                state.distinct = ByteMap::default();
                covered = frame.start..frame.start;
            }
            state.add(covered.end..frame.end, 1, output.context);
            state.add(covered.start..frame.start, -1, output.context);
            covered = frame;
            result = Some(state.accumulator.result(0));
        }
        match result.clone().expect("the first frame has been computed") {
            Ok(value) => output.push(value)?,
            Err(message) => output.fail(&message)?,
        }
    }
    Ok(())
}

/// Like [`aggregate`], for frames with gaps. Each is computed from all of its rows.
pub(super) fn aggregate_parts(
    call: &AggregateCall,
    input: &Node,
    kind: &SqlType,
    partition: &Partition<'_>,
    frames: impl Iterator<Item = [Range<usize>; 3]>,
    output: &mut Results<'_>,
) -> Result<()> {
    let call = Call::new(call, input);
    let accumulator = call.accumulator(kind, usize::MAX);
    let mut state =
        FrameState { accumulator, call: &call, partition, distinct: ByteMap::default() };
    for parts in frames {
        state.accumulator.reset(0);
        state.distinct = ByteMap::default();
        parts.into_iter().for_each(|part| state.add(part, 1, output.context));
        match state.accumulator.result(0) {
            Ok(value) => output.push(value)?,
            Err(message) => output.fail(&message)?,
        }
    }
    Ok(())
}

/// The state of a call for the rows in the current frame.
struct FrameState<'a> {
    call: &'a Call,
    partition: &'a Partition<'a>,
    accumulator: Box<dyn Accumulator>,
    /// The number of rows for each value, if the call has `DISTINCT`.
    distinct: ByteMap<i64>,
}

impl FrameState<'_> {
    fn add(&mut self, positions: Range<usize>, weight: i64, context: &mut dyn Context) {
        let batch = self.partition.batch;
        let mut assignments = Vec::with_capacity(positions.len());
        let mut key = Vec::new();
        for position in positions {
            let row = self.partition.rows[position];
            if self.call.input == CallInput::Distinct && self.call.accepts(batch, row) {
                key.clear();
                batch.write_key(row, &self.call.arguments, &mut key);
                let slot =
                    self.distinct.find(&key).unwrap_or_else(|| self.distinct.insert(&key, 0));
                let count = self.distinct.value_mut(slot);
                let was_present = *count > 0;
                *count += weight;
                if was_present == (*count > 0) {
                    continue;
                }
            }
            assignments.push(Assignment {
                row,
                slot: 0,
                update: Update { weight, order: position as i64 },
            });
        }
        self.accumulator.add_rows(context, batch, &assignments);
    }
}

/// Computes `MIN` or `MAX` from a queue of the values that can still become the result.
fn extremes(
    call: &Call,
    is_max: bool,
    partition: &Partition<'_>,
    frames: impl Iterator<Item = Range<usize>>,
    output: &mut Results<'_>,
) -> Result<()> {
    let column = &partition.batch.columns[call.arguments[0]];
    let mut candidates: VecDeque<(usize, Datum)> = VecDeque::new();
    let mut end = 0;
    for frame in frames {
        for position in end..frame.end {
            let row = partition.rows[position];
            if column.is_null(row) || !call.accepts(partition.batch, row) {
                continue;
            }
            let value = column.get(row);
            let is_beaten = |(_, other): &mut (usize, Datum)| {
                Collation::Postgresql.replaces_extreme(other, &value, is_max)
            };
            while candidates.pop_back_if(is_beaten).is_some() {}
            candidates.push_back((position, value));
        }
        end = frame.end;
        while candidates.pop_front_if(|(position, _)| *position < frame.start).is_some() {}
        output.push(candidates.front().map_or(Datum::Null, |(_, value)| value.clone()))?;
    }
    Ok(())
}
