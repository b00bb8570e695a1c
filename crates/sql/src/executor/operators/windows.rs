//! Appends the bounds of each row's windows, for a query that does not aggregate them directly.

use std::sync::Arc;

use ottla_streams_core::Result;
use ottla_streams_core::windows::Window;

use super::aggregate;
use crate::batch::{Batch, BatchBuilder, IntegerKind, ValueRef, Vector};
use crate::executor::operator::{Context, Operator, OperatorFactory};
use crate::parser::syntax::WindowKind;
use crate::standard::plan::{Node, Windows};
use crate::types::Columns;

/// Returns the operator, which has state only for sessions. Rows keep their timestamps. A row
/// whose time is NULL gets NULL bounds.
pub(crate) fn assign(spec: Windows, partition: &[usize], output: &Node) -> OperatorFactory {
    let Shape::Fixed(windows) = spec.kind.into() else {
        return aggregate::session_rows(spec, partition, output);
    };
    let operator = AssignFixed {
        windows,
        time_column: spec.time.column,
        bounds: spec.bounds,
        output: output.columns.clone(),
    };
    Arc::new(move || Box::new(operator.clone()))
}

/// How times are divided into windows.
#[derive(Clone, Copy)]
pub(super) enum Shape {
    Fixed(FixedWindows),
    Sessions { gap_ms: i64 },
}

impl From<WindowKind> for Shape {
    fn from(kind: WindowKind) -> Self {
        match kind {
            WindowKind::Tumbling(size_ms) => WindowKind::Hopping(size_ms, size_ms).into(),
            WindowKind::Hopping(size_ms, slide_ms) => {
                Self::Fixed(FixedWindows { size_ms, slide_ms, end_offset_ms: size_ms % slide_ms })
            }
            WindowKind::Session(gap_ms) => Self::Sessions { gap_ms },
        }
    }
}

/// Windows that start at every multiple of the slide. They may overlap or leave gaps.
#[derive(Clone, Copy)]
pub(super) struct FixedWindows {
    size_ms: i64,
    slide_ms: i64,
    /// How long after each multiple of the slide a window ends.
    end_offset_ms: i64,
}

impl FixedWindows {
    /// Returns the windows that contain `time` and do not start before `earliest_start`, in order.
    pub fn containing(self, time: i64, earliest_start: i64) -> impl Iterator<Item = Window> {
        let offset_ms = time.rem_euclid(self.slide_ms);
        let offset_max_ms = time.saturating_sub(earliest_start).min(self.size_ms - 1);
        let count = (offset_max_ms - offset_ms).div_euclid(self.slide_ms) + 1;
        (0..count).rev().map(move |slides| {
            Window::of_size(time - offset_ms - slides * self.slide_ms, self.size_ms)
        })
    }

    /// Returns the last start or end of a window up to `time`. The times between two such bounds
    /// form a *slice*, and belong to the same windows.
    pub fn slice_start(self, time: i64) -> i64 {
        let mut offset_ms = time.rem_euclid(self.slide_ms);
        if offset_ms >= self.end_offset_ms {
            offset_ms -= self.end_offset_ms;
        }
        time.saturating_sub(offset_ms)
    }
}

/// Returns the millisecond of a row's value in a time column. A NULL belongs to no window.
pub(super) fn time_at(batch: &Batch, column: usize, row: usize) -> Option<i64> {
    match batch.columns[column].value(row) {
        ValueRef::Integer(kind, time) => Some(kind.to_ms(time)),
        _ => None,
    }
}

#[derive(Clone)]
struct AssignFixed {
    windows: FixedWindows,
    time_column: usize,
    bounds: IntegerKind,
    output: Columns,
}

impl AssignFixed {
    fn bounds(&self, batch: &Batch, row: usize) -> impl Iterator<Item = [ValueRef<'static>; 2]> {
        let time = time_at(batch, self.time_column, row);
        let windows = time.into_iter().flat_map(|time| self.windows.containing(time, i64::MIN));
        let bounds =
            windows.map(|window| [window.start, window.end].map(|time| self.bounds.at_ms(time)));
        bounds.chain(time.is_none().then_some([ValueRef::Null; 2]))
    }

    /// Adds the bounds to rows that have exactly one window each, without copying the rows.
    fn append_bounds(&self, mut batch: Batch) -> Batch {
        let (_, kind) = &self.output[batch.columns.len()];
        let mut starts = Vector::with_capacity(kind, batch.len());
        let mut ends = Vector::with_capacity(kind, batch.len());
        for [start, end] in (0..batch.len()).flat_map(|row| self.bounds(&batch, row)) {
            starts.push_value(start);
            ends.push_value(end);
        }
        batch.columns.extend([starts, ends].map(Arc::new));
        batch
    }
}

impl Operator for AssignFixed {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let is_tumbling = self.windows.size_ms == self.windows.slide_ms;
        if is_tumbling {
            return context.emit(self.append_bounds(batch));
        }
        let mut output = BatchBuilder::new(&self.output);
        let mut origins = Vec::new();
        for row in 0..batch.len() {
            for [start, end] in self.bounds(&batch, row) {
                output.push_columns(&batch, row);
                output.push_value(start);
                output.push_value(end);
                output.end_row(batch.weights[row], batch.times[row]);
                origins.extend(batch.origin(row));
                if output.is_full() {
                    let origins = std::mem::take(&mut origins);
                    context.emit(Batch { origins, ..output.finish() })?;
                    context.check_limits(0)?;
                }
            }
        }
        if output.is_empty() { Ok(()) } else { context.emit(Batch { origins, ..output.finish() }) }
    }
}
