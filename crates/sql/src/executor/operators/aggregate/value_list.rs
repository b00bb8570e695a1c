//! The aggregates of a standard `SELECT` that need all values of a group: percentiles, `STRING_AGG`,
//! any call with an `ORDER BY` clause, and the functions that cannot retract a row of a view.

use std::cmp::Ordering;
use std::sync::Arc;

use super::kernels::{Kernel, Update, UpdateResult, heap_bytes};
use crate::batch::SortKey;
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::functions::aggregate::Fold;
use crate::stored::{self, read_value, read_varint, write_varint};

/// Limits the copies of one row, whose weight a join can make arbitrarily large.
const COPIES_MAX: i64 = 1 << 24;

/// Keeps the arguments of all rows. Stores their number per row, and an array.
pub(crate) struct ValueList {
    pub fold: Arc<dyn Fold>,
    /// The sort keys, whose columns are the last arguments.
    pub order: Vec<SortKey>,
}

#[derive(Default)]
pub(crate) struct Arguments {
    /// The number of values for each row.
    width: usize,
    values: Vec<Datum>,
    heap_bytes: usize,
}

impl Arguments {
    fn extend(&mut self, width: usize, values: &[Datum]) {
        self.width = self.width.max(width);
        self.heap_bytes += values.iter().map(heap_bytes).sum::<usize>();
        self.values.extend_from_slice(values);
    }

    /// Removes the last row with exactly these values.
    fn remove(&mut self, values: &[Datum]) {
        let encoded = stored::write_row(values);
        let is_same = |row: &[Datum]| row == values && stored::write_row(row) == encoded;
        if let Some(index) = self.values.chunks(values.len().max(1)).rposition(is_same) {
            let removed = self.values.drain(index * values.len()..(index + 1) * values.len());
            self.heap_bytes -= removed.map(|value| heap_bytes(&value)).sum::<usize>();
        }
    }
}

impl ValueList {
    fn compare(&self, left: &[Datum], right: &[Datum]) -> Ordering {
        let mut orderings = self.order.iter().map(|key| {
            let (left, right) = (&left[key.column], &right[key.column]);
            let is_highest = |value: &Datum| key.has_highest_nulls && value.is_null();
            let ordering = is_highest(left)
                .cmp(&is_highest(right))
                .then_with(|| key.collation.compare(left, right));
            if key.is_descending { ordering.reverse() } else { ordering }
        });
        orderings.find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
    }
}

impl Kernel for ValueList {
    type State = Arguments;

    fn add(&self, state: &mut Arguments, arguments: &[Datum], update: Update) -> UpdateResult {
        for _ in update.weight..0 {
            state.remove(arguments);
        }
        if update.weight > COPIES_MAX {
            return Err(format!("An aggregate cannot keep more than {COPIES_MAX} copies of a row"));
        }
        for _ in 0..update.weight {
            state.extend(arguments.len(), arguments);
        }
        Ok(())
    }

    fn merge(&self, state: &mut Arguments, later: Arguments) -> UpdateResult {
        state.extend(later.width, &later.values);
        Ok(())
    }

    fn result(&self, state: &Arguments) -> CallResult {
        let mut rows: Vec<_> = state.values.chunks(state.width.max(1)).collect();
        rows.sort_by(|left, right| self.compare(left, right));
        if let Some(function) = self.fold.group_function() {
            let arguments = rows.iter().flat_map(|row| &row[..row.len() - self.order.len()]);
            return function(&arguments.cloned().collect::<Vec<_>>());
        }
        let mut folded = self.fold.initial();
        for (position, row) in (0..).zip(rows) {
            folded = self.fold.add(folded, &row[..row.len() - self.order.len()], position)?;
        }
        self.fold.error(&folded).map_or_else(|| Ok(self.fold.result(&folded)), Err)
    }

    fn write(state: &Arguments, out: &mut Vec<u8>) {
        write_varint(state.width as i64, out);
        stored::write(&Datum::Array(state.values[..].into()), out);
    }

    fn read(bytes: &mut &[u8]) -> Option<Arguments> {
        let width = usize::try_from(read_varint(bytes)?).ok()?;
        let Datum::Array(values) = read_value(bytes)? else { return None };
        let mut state = Arguments::default();
        state.extend(width, &values);
        Some(state)
    }

    fn heap_bytes(state: &Arguments) -> usize {
        state.heap_bytes + super::capacity_bytes(&state.values)
    }
}
