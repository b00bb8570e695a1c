//! Computes one function over a frame that only moves forward. Each row enters and leaves it once.

use ottla_streams_core::Result;

use super::frame::{Item, OpenFrame};
use crate::batch::Batch;
use crate::datum::Datum;
use crate::executor::operator::Context;
use crate::executor::operators::aggregate::accumulator::Accumulator;
use crate::executor::operators::aggregate::kernels::Update;
use crate::executor::operators::aggregate::layout::{Call, CallInput, Function};
use crate::executor::operators::timed::Budget;
use crate::functions::CallResult;
use crate::standard::plan::{Frame, Node, OverCall};
use crate::stored::{self, read_value, value_len};
use crate::types::SqlType;

/// An accumulator has only this slot, which holds the state of one frame at a time.
const SLOT: usize = 0;

/// A function, with the arguments of the current row.
pub(super) struct OverFunction {
    method: Method,
    is_range: bool,
    /// How far the frame starts before the current position, if it is bounded.
    preceding: Option<i64>,
    argument: Datum,
    /// The result of `LAG` if there is no such row.
    default: Datum,
}

enum Method {
    /// The accumulator of a grouped aggregate, which retracts the values that leave the frame.
    Accumulate(Call, Box<dyn Accumulator>),
    /// `MIN` or `MAX` over a bounded frame. The frame keeps only the values that are better than
    /// all later values, so its oldest value is the result.
    SlidingExtreme { call: Call, is_max: bool },
    /// The oldest value of a full `ROWS` frame.
    Lag { value: usize, default: Option<usize> },
}

impl OverFunction {
    pub fn new(call: &OverCall, input: &Node, result: &SqlType, units_per_ms: i64) -> Self {
        let frame = match call {
            OverCall::Aggregate(_, frame) => *frame,
            OverCall::Lag { offset, .. } => Frame::Rows(Some(*offset)),
        };
        let preceding = match frame {
            Frame::Rows(rows) => rows.map(|rows| i64::try_from(rows).unwrap_or(i64::MAX)),
            Frame::Range(range_ms) => {
                range_ms.map(|range_ms| range_ms.saturating_mul(units_per_ms))
            }
        };
        let method = match call {
            OverCall::Aggregate(call, _) => {
                let call = Call::new(call, input);
                if let Function::Extreme { is_max } = call.function
                    && preceding.is_some()
                {
                    Method::SlidingExtreme { call, is_max }
                } else {
                    let mut accumulator = call.accumulator(result, usize::MAX);
                    accumulator.reset(SLOT);
                    Method::Accumulate(call, accumulator)
                }
            }
            &OverCall::Lag { value, default, .. } => Method::Lag { value, default },
        };
        let is_range = matches!(frame, Frame::Range(_));
        Self { method, is_range, preceding, argument: Datum::Null, default: Datum::Null }
    }

    pub fn is_range(&self) -> bool {
        self.is_range
    }

    /// Returns the length of a bounded `RANGE` frame.
    pub fn range(&self) -> Option<i64> {
        self.preceding.filter(|_| self.is_range)
    }

    /// Appends a row's argument, and the default of a `LAG` that has one. An aggregate's argument
    /// is NULL if its filter rejects the row, and `TRUE` if only its presence matters.
    pub fn write_arguments(&self, batch: &Batch, row: usize, out: &mut Vec<u8>) {
        match &self.method {
            Method::Accumulate(call, _) | Method::SlidingExtreme { call, .. } => {
                if !call.accepts(batch, row) || batch.has_null(row, &call.arguments) {
                    stored::write(&Datum::Null, out);
                } else if call.input == CallInput::Distinct {
                    batch.write_key(row, &call.arguments, out);
                } else if call.function == Function::Count {
                    stored::write(&Datum::Boolean(true), out);
                } else {
                    stored::write(&batch.columns[call.arguments[0]].get(row), out);
                }
            }
            Method::Lag { value, default } => {
                for column in std::iter::once(value).chain(default) {
                    stored::write(&batch.columns[*column].get(row), out);
                }
            }
        }
    }

    /// Makes written arguments the current ones. Returns `None` if the data is malformed.
    pub fn read_arguments(&mut self, bytes: &mut &[u8]) -> Option<()> {
        self.argument = read_value(bytes)?;
        if matches!(self.method, Method::Lag { default: Some(_), .. }) {
            self.default = read_value(bytes)?;
        }
        Some(())
    }

    /// Removes the values before the frame that ends at `position`. Returns false if the budget
    /// ends first.
    pub fn remove_expired(
        &mut self,
        context: &mut dyn Context,
        frame: &mut OpenFrame<'_>,
        position: i64,
        budget: &mut Budget,
    ) -> Result<bool> {
        let Some(start) = self.start(position) else { return Ok(true) };
        while frame.front(context)?.is_some_and(|item| item.position < start) {
            if budget.is_spent() {
                return Ok(false);
            }
            let item = frame.pop_front(context)?;
            budget.spend(value_len(&item.value));
            self.accumulate(context, frame, &item.value, -item.weight)?;
        }
        Ok(true)
    }

    /// Removes the values that cannot be the result of `MIN` or `MAX` once the current row is
    /// added. Returns false if the budget ends first.
    pub fn remove_dominated(
        &self,
        context: &mut dyn Context,
        frame: &mut OpenFrame<'_>,
        budget: &mut Budget,
    ) -> Result<bool> {
        let Method::SlidingExtreme { is_max, .. } = self.method else { return Ok(true) };
        let new = &self.argument;
        let is_dominated = |old: &Item| if is_max { old.value <= *new } else { old.value >= *new };
        while !new.is_null() && frame.back().is_some_and(is_dominated) {
            if budget.is_spent() {
                return Ok(false);
            }
            budget.spend(value_len(&frame.pop_back(context)?.value));
        }
        Ok(true)
    }

    /// Adds the current row to a frame that has no expired or dominated values.
    pub fn add(
        &mut self,
        context: &mut dyn Context,
        frame: &mut OpenFrame<'_>,
        position: i64,
        weight: i64,
    ) -> Result<()> {
        let value = std::mem::take(&mut self.argument);
        if value.is_null() && !matches!(self.method, Method::Lag { .. }) {
            return Ok(());
        }
        self.accumulate(context, frame, &value, weight)?;
        if self.preceding.is_some() {
            frame.push_back(context, Item { position, weight, value })?;
        }
        Ok(())
    }

    /// Returns the result for the current row, which has this number.
    pub fn result(
        &mut self,
        context: &mut dyn Context,
        frame: &mut OpenFrame<'_>,
        number: i64,
    ) -> Result<CallResult> {
        Ok(Ok(match &mut self.method {
            Method::Accumulate(_, accumulator) => {
                load(&mut **accumulator, frame.accumulator())?;
                return Ok(accumulator.result(SLOT));
            }
            Method::SlidingExtreme { .. } => {
                frame.front(context)?.map_or(Datum::Null, |item| item.value.clone())
            }
            Method::Lag { .. } => match frame.front(context)? {
                Some(item) if Some(item.position) == self.start(number) => item.value.clone(),
                _ => self.default.clone(),
            },
        }))
    }

    /// Returns the first position of a bounded frame that ends at `position`.
    fn start(&self, position: i64) -> Option<i64> {
        self.preceding.map(|preceding| position.saturating_sub(preceding))
    }

    fn accumulate(
        &mut self,
        context: &mut dyn Context,
        frame: &mut OpenFrame<'_>,
        value: &Datum,
        mut weight: i64,
    ) -> Result<()> {
        let Method::Accumulate(call, accumulator) = &mut self.method else { return Ok(()) };
        if call.input == CallInput::Distinct {
            weight = weight.signum();
            // No value leaves an unbounded frame, so its duplicates need no write.
            let change = |count| if self.preceding.is_some() { count + weight } else { 1 };
            if !frame.count_distinct(context, value, change)? {
                return Ok(());
            }
        }
        let state = frame.accumulator();
        load(&mut **accumulator, state)?;
        accumulator.add(context, SLOT, std::slice::from_ref(value), Update { weight, order: 0 });
        state.clear();
        accumulator.write(SLOT, state);
        Ok(())
    }
}

fn load(accumulator: &mut dyn Accumulator, mut state: &[u8]) -> Result<()> {
    if state.is_empty() {
        accumulator.reset(SLOT);
        return Ok(());
    }
    accumulator.read(SLOT, &mut state)
}
