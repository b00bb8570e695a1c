//! Evaluates the part of a join's `ON` clause that is not an equality of the two sides.
//!
//! Each row is decoded once for all its candidates, and a pair that fails is never copied.

use std::cell::{Cell, RefCell};

use ottla_streams_core::Result;

use super::{LEFT, RIGHT};
use crate::datum::{Datum, Row};
use crate::executor::entries::malformed_state;
use crate::expression::{RowRef, Scope, TypedExpr};
use crate::standard::plan::Scalar;
use crate::stored::{read_bytes, read_value, tag};

pub(crate) struct Condition {
    expression: Option<TypedExpr>,
    left_width: usize,
    /// For each side, whether the expression reads a column, up to the last column that it reads.
    is_used: [Vec<bool>; 2],
}

impl Condition {
    pub fn new(condition: Option<&Scalar>, left_width: usize) -> Self {
        let mut is_used = [Vec::new(), Vec::new()];
        for &column in condition.iter().flat_map(|scalar| scalar.typed.used_columns.iter()) {
            let (side, column) = match column.checked_sub(left_width) {
                None => (&mut is_used[LEFT], column),
                Some(column) => (&mut is_used[RIGHT], column),
            };
            side.resize(side.len().max(column + 1), false);
            side[column] = true;
        }
        Self { expression: condition.map(|scalar| scalar.typed.clone()), left_width, is_used }
    }

    /// Returns true if the condition reads any column of an input.
    pub fn reads(&self, input: usize) -> bool {
        !self.is_used[input].is_empty()
    }

    /// Decodes as much of an input's row as [`holds`](Self::holds) needs.
    pub fn decode(&self, input: usize, row: &[u8]) -> Result<Row> {
        let mut values = Row::with_capacity(self.is_used[input].len());
        self.decode_into(input, row, &mut values)?;
        Ok(values)
    }

    /// Like [`decode`](Self::decode), but reuses an allocation.
    pub fn decode_into(&self, input: usize, mut row: &[u8], values: &mut Row) -> Result<()> {
        values.clear();
        for is_used in &self.is_used[input] {
            let value = if !is_used && let [tag::STRING, rest @ ..] = row {
                row = rest;
                read_bytes(&mut row).map(|_| Datum::Null)
            } else {
                read_value(&mut row)
            };
            values.push(value.ok_or_else(malformed_state)?);
        }
        Ok(())
    }

    /// Returns true if a left row and a right row match. An error counts as NULL.
    pub fn holds(&self, [left, right]: [&[Datum]; 2], report: impl FnMut(&str)) -> bool {
        let Some(expression) = &self.expression else { return true };
        let report = RefCell::new(report);
        let on_error = |message: &str| report.borrow_mut()(message);
        let row = RowRef::joined(left, self.left_width, right);
        let held_bytes = Cell::new(0);
        let scope = Scope { on_error: Some(&on_error), ..Scope::new(row, &held_bytes) };
        let result = (expression.eval)(scope).inspect_err(|message| on_error(message));
        matches!(result, Ok(Datum::Boolean(true)))
    }
}
