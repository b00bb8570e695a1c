//! Evaluates the part of a join's `ON` clause that is not an equality of the two sides.
//!
//! Each row is decoded once for all its candidates, and a pair that fails is never copied.

use std::cell::{Cell, RefCell};

use ottla_streams_core::Result;

use super::{LEFT, RIGHT};
use crate::datum::{Datum, Row};
use crate::executor::entries::malformed_state;
use crate::expression::{Scope, TypedExpr};
use crate::row::RowRef;
use crate::standard::plan::Scalar;
use crate::stored::read_value;

pub(super) struct Condition {
    expression: Option<TypedExpr>,
    left_width: usize,
    /// For each side, the number of leading columns that include all that the expression reads.
    used_widths: [usize; 2],
}

impl Condition {
    pub fn new(condition: Option<&Scalar>, left_width: usize) -> Self {
        let mut used_widths = [0; 2];
        for &column in condition.iter().flat_map(|scalar| scalar.typed.used_columns.iter()) {
            match column.checked_sub(left_width) {
                None => used_widths[LEFT] = used_widths[LEFT].max(column + 1),
                Some(column) => used_widths[RIGHT] = used_widths[RIGHT].max(column + 1),
            }
        }
        Self { expression: condition.map(|scalar| scalar.typed.clone()), left_width, used_widths }
    }

    /// Decodes as much of an input's row as [`holds`](Self::holds) needs.
    pub fn decode(&self, input: usize, mut row: &[u8]) -> Result<Row> {
        (0..self.used_widths[input])
            .map(|_| read_value(&mut row).ok_or_else(malformed_state))
            .collect()
    }

    /// Returns true if a left row and a right row match. An error counts as NULL.
    pub fn holds(&self, [left, right]: [&[Datum]; 2], report: impl FnMut(&str)) -> bool {
        let Some(expression) = &self.expression else { return true };
        let report = RefCell::new(report);
        let on_error = |message: &str| report.borrow_mut()(message);
        let row = RowRef::joined(left, self.left_width, right);
        let scope = Scope {
            row,
            variables: &[],
            locator: None,
            on_error: Some(&on_error),
            held_bytes: &Cell::new(0),
        };
        let result = (expression.eval)(scope).inspect_err(|message| on_error(message));
        matches!(result, Ok(Datum::Boolean(true)))
    }
}
