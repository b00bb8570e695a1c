//! Joins a batch with the table of the other input.

use std::sync::Arc;

use ottla_streams_core::Result;

use super::Layout;
use super::table::Table;
use crate::batch::{Batch, Vector, evaluate};
use crate::executor::operator::Context;
use crate::executor::operators::held_rows::{copied_row_bytes, rows_per_batch};
use crate::executor::operators::join::{LEFT, RIGHT, is_outer};
use crate::expression::TypedExpr;
use crate::standard::plan::JoinOutput;

/// The number of candidates after which a join checks whether its query was canceled.
const CANDIDATES_PER_CHECK: usize = 1 << 16;

/// A row of the left input and a row of the right input.
type Pair = [usize; 2];

pub(super) struct Probe<'a> {
    layout: &'a Layout,
    table: &'a mut Table,
    batch: &'a Batch,
    /// Whether each row of the batch has matched a row of the table.
    has_match: Vec<bool>,
    /// The memory of the whole operator.
    memory_bytes: usize,
}

impl<'a> Probe<'a> {
    pub fn new(
        layout: &'a Layout,
        table: &'a mut Table,
        batch: &'a Batch,
        memory_bytes: usize,
    ) -> Self {
        Self { layout, table, batch, has_match: vec![false; batch.len()], memory_bytes }
    }

    pub fn run(mut self, context: &mut dyn Context) -> Result<()> {
        context.check_limits(self.memory_bytes)?;
        let join = &self.layout.join;
        let input = 1 - self.table.input;
        let is_test = join.output != JoinOutput::Pairs;
        let pairs_max = rows_per_batch(self.table.row_bytes + copied_row_bytes(self.batch));
        let mut pairs = Vec::new();
        let mut key = Vec::new();
        let mut candidates = 0_usize;
        for row in 0..self.batch.len() {
            if !self.layout.write_key(input, self.batch, row, &mut key) {
                continue;
            }
            let Some((first, count)) = self.candidates(input, row, &key) else { continue };
            let mut next = Some(first);
            for _ in 0..count {
                let Some(candidate) = next else { break };
                next = self.table.next(candidate);
                candidates += 1;
                if candidates.is_multiple_of(CANDIDATES_PER_CHECK) {
                    context.check_limits(self.memory_bytes)?;
                }
                let pair = if input == LEFT { [row, candidate] } else { [candidate, row] };
                if is_test && *self.has_match(LEFT, pair[LEFT]) {
                    // Without a condition, the left rows of a key all match at the same time.
                    if input == LEFT || join.condition.is_none() {
                        break;
                    }
                } else if is_test && join.condition.is_none() {
                    *self.has_match(LEFT, pair[LEFT]) = true;
                } else {
                    pairs.push(pair);
                    if pairs.len() == pairs_max {
                        self.join_pairs(std::mem::take(&mut pairs), context)?;
                    }
                }
            }
        }
        self.join_pairs(pairs, context)?;
        emit_alone(self.layout, input, self.batch, &self.has_match, context)
    }

    /// Returns the first candidate for a row with this key, and the most candidates that it can have.
    fn candidates(&self, input: usize, row: usize, key: &[u8]) -> Option<(usize, usize)> {
        let Some(band) = self.layout.join.band else {
            return Some((self.table.first(key)?, usize::MAX));
        };
        self.table.first_within(key, &band.partners(input, band.position(input, self.batch, row)?))
    }

    /// Applies the condition to pairs with equal keys, and emits or marks those that pass.
    fn join_pairs(&mut self, mut pairs: Vec<Pair>, context: &mut dyn Context) -> Result<()> {
        if pairs.is_empty() {
            return Ok(());
        }
        let join = &self.layout.join;
        if let Some(condition) = &join.condition {
            let mut matches = Vec::new();
            self.filter(&condition.typed, &pairs, &mut matches, context);
            pairs = matches;
            context.check_limits(self.memory_bytes)?;
        }
        for pair in &pairs {
            *self.has_match(LEFT, pair[LEFT]) = true;
            *self.has_match(RIGHT, pair[RIGHT]) = true;
        }
        if join.output != JoinOutput::Pairs || pairs.is_empty() {
            return Ok(());
        }
        context.emit(self.gather(&pairs, |_| true))
    }

    /// Appends the pairs for which the condition is true to `matches`.
    fn filter(
        &self,
        condition: &TypedExpr,
        pairs: &[Pair],
        matches: &mut Vec<Pair>,
        context: &mut dyn Context,
    ) {
        let batch = self.gather(pairs, |column| condition.used_columns.contains(&column));
        let mut errors = Vec::new();
        let Some(results) =
            evaluate(condition, &batch, &mut |_, message| errors.push(message.to_owned()))
        else {
            let (first, second) = pairs.split_at(pairs.len() / 2);
            self.filter(condition, first, matches, context);
            return self.filter(condition, second, matches, context);
        };
        for message in errors {
            context.report(None, &message);
        }
        matches.extend(
            (0..pairs.len()).filter(|index| results.is_true(*index)).map(|index| pairs[index]),
        );
    }

    /// Returns the joined rows. The vectors of the columns that are not needed are empty.
    fn gather(&self, pairs: &[Pair], is_needed: impl Fn(usize) -> bool) -> Batch {
        let mut joined = Batch::default();
        for input in [LEFT, RIGHT] {
            let rows: Vec<_> = pairs.iter().map(|pair| pair[input]).collect();
            for column in &self.rows(input).columns {
                let rows = if is_needed(joined.columns.len()) { &rows[..] } else { &[] };
                joined.columns.push(Arc::new(column.take(rows)));
            }
        }
        let left = self.rows(LEFT);
        let right = self.rows(RIGHT);
        for &[left_row, right_row] in pairs {
            joined.weights.push(left.weights[left_row].saturating_mul(right.weights[right_row]));
            let right_time =
                if self.layout.join.is_stream_table { 0 } else { right.times[right_row] };
            joined.times.push(left.times[left_row].max(right_time));
        }
        joined
    }

    fn rows(&self, input: usize) -> &Batch {
        if input == self.table.input { &self.table.rows } else { self.batch }
    }

    fn has_match(&mut self, input: usize, row: usize) -> &mut bool {
        if input == self.table.input {
            &mut self.table.has_match[row]
        } else {
            &mut self.has_match[row]
        }
    }
}

/// Emits the rows of an input that are results without a partner, once all their matches are known.
pub(super) fn emit_alone(
    layout: &Layout,
    input: usize,
    batch: &Batch,
    has_match: &[bool],
    context: &mut dyn Context,
) -> Result<()> {
    let output = layout.join.output;
    let emits =
        if output == JoinOutput::Pairs { is_outer(layout.join.kind, input) } else { input == LEFT };
    if !emits {
        return Ok(());
    }
    let expected = output == JoinOutput::Matched;
    let rows: Vec<_> = (0..batch.len()).filter(|row| has_match[*row] == expected).collect();
    for rows in rows.chunks(rows_per_batch(copied_row_bytes(batch))) {
        let mut result = batch.take(rows);
        if output == JoinOutput::Pairs {
            let padding = layout.columns[1 - input].iter().map(|(_, kind)| {
                let mut nulls = Vector::new(kind);
                nulls.resize(rows.len());
                Arc::new(nulls)
            });
            let position = if input == LEFT { result.columns.len() } else { 0 };
            result.columns.splice(position..position, padding);
        }
        context.emit(result)?;
    }
    Ok(())
}
