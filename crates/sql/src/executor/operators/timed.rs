//! Shared parts of the operators that wait for the watermark.

mod queue;
#[cfg(test)]
pub(super) mod testing;

use ottla_streams_core::Result;

pub(super) use self::queue::TimeQueue;
use super::windows::time_at;
use crate::batch::IntegerKind;
use crate::batch::{Batch, ROWS_MAX};
use crate::executor::entries::read_integers;
use crate::executor::operator::{Context, State};
use crate::standard::plan::TimeColumn;
use crate::types::Columns;

/// The amount of data that costs as much of a [`Budget`] as one more row.
const STEP_BYTES: usize = 512;

/// The highest watermark that an operator has seen, which starts at `i64::MIN`. It is stored as
/// eight big-endian bytes, because progress starts again after a restart.
pub(super) struct Watermark {
    key: [u8; 1],
    value: Option<i64>,
    is_changed: bool,
}

impl Watermark {
    /// Creates a watermark whose state key is the single byte `prefix`.
    pub fn new(prefix: u8) -> Self {
        Self { key: [prefix], value: None, is_changed: false }
    }

    pub fn get(&mut self, state: &mut dyn State) -> Result<i64> {
        if let Some(value) = self.value {
            return Ok(value);
        }
        let [value] = match state.get(&self.key)? {
            Some(bytes) => read_integers(&bytes)?.0,
            None => [i64::MIN],
        };
        Ok(*self.value.insert(value))
    }

    /// Raises the watermark to at least `value`, and returns it.
    pub fn raise(&mut self, state: &mut dyn State, value: i64) -> Result<i64> {
        let current = self.get(state)?;
        self.is_changed |= value > current;
        Ok(*self.value.insert(value.max(current)))
    }

    /// Returns a row's millisecond, or reports the row as late if that time is below the frontier.
    pub fn admit(
        &mut self,
        context: &mut dyn Context,
        column: TimeColumn,
        batch: &Batch,
        row: usize,
    ) -> Result<Option<i64>> {
        let watermark = self.get(context)?;
        let time = time_at(batch, column.column, row).unwrap_or(i64::MIN);
        if time < column.frontier(watermark) {
            context.report_late(batch.weights[row], time, watermark);
            return Ok(None);
        }
        Ok(Some(time))
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        match self.value {
            Some(value) if std::mem::take(&mut self.is_changed) => {
                state.put(&self.key, Some(&value.to_be_bytes()))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the number of a time column's units in a millisecond.
pub(super) fn units_per_ms(column: TimeColumn, columns: &Columns) -> i64 {
    IntegerKind::from_type(&columns[column.column].1).map_or(1, IntegerKind::units_per_ms)
}

/// Returns a row's time, in the units of its column. NULL sorts lowest.
pub(super) fn row_time(column: TimeColumn, batch: &Batch, row: usize) -> i64 {
    batch.columns[column.column].get(row).as_i64().unwrap_or(i64::MIN)
}

/// Bounds the work of one call to `advance`, so that the task can commit and evict in between.
#[derive(Default)]
pub(super) struct Budget {
    steps: usize,
}

impl Budget {
    /// Counts one step that handles this much data.
    pub fn spend(&mut self, bytes: usize) {
        self.steps += 1 + bytes / STEP_BYTES;
    }

    pub fn is_spent(&self) -> bool {
        self.steps >= 4 * ROWS_MAX
    }
}
