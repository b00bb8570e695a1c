//! The join of a one-time query, whose inputs only add rows.
//!
//! Both inputs are held until one of them has ended and is known to be the smaller one. Its rows
//! become a hash [`Table`], and the rows of the other input then pass through without being held.
//! No result is ever retracted.

mod probe;
mod table;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use ottla_streams_core::Result;

use self::probe::Probe;
use self::table::Table;
use super::held_rows::HeldRows;
use super::join::{LEFT, RIGHT};
use crate::batch::Batch;
use crate::executor::operator::{Context, Operator, OperatorFactory};
use crate::executor::progress::Progress;
use crate::standard::plan::{Join, Node};
use crate::types::Columns;

/// Returns the operator for a join.
pub(crate) fn hash_join(join: &Join, left: &Node, right: &Node) -> OperatorFactory {
    let columns = [left.columns.clone(), right.columns.clone()];
    let layout = Arc::new(Layout { join: join.clone(), columns });
    Arc::new(move || {
        Box::new(HashJoin {
            layout: Arc::clone(&layout),
            held: Default::default(),
            has_ended: [false; 2],
            table: None,
        })
    })
}

struct Layout {
    join: Join,
    /// The columns of each input.
    columns: [Columns; 2],
}

impl Layout {
    /// Replaces `key` with a row's join key. Returns false if the row can match nothing.
    fn write_key(&self, input: usize, batch: &Batch, row: usize, key: &mut Vec<u8>) -> bool {
        let columns = if input == LEFT { &self.join.left_keys } else { &self.join.right_keys };
        let mut equalities = columns.iter().zip(&self.join.matches_null);
        if equalities
            .any(|(column, matches_null)| !matches_null && batch.columns[*column].is_null(row))
        {
            return false;
        }
        key.clear();
        batch.write_key(row, columns, key);
        true
    }
}

struct HashJoin {
    layout: Arc<Layout>,
    held: [HeldRows; 2],
    has_ended: [bool; 2],
    table: Option<Table>,
}

impl HashJoin {
    /// Builds the table as soon as its input is known, and joins the held rows of the other input.
    fn join_held_rows(&mut self, context: &mut dyn Context) -> Result<()> {
        let is_smaller = |input: &usize| {
            self.has_ended[*input] && self.held[*input].rows() <= self.held[1 - input].rows()
        };
        let Some(input) = [RIGHT, LEFT].into_iter().find(is_smaller) else { return Ok(()) };
        let rows = self.held[input].take_all(&self.layout.columns[input]);
        let table = self.table.insert(Table::new(&self.layout, input, rows));
        while let Some(batch) = self.held[1 - input].pop() {
            let memory_bytes = table.memory_bytes() + self.held[1 - input].memory_bytes();
            Probe::new(&self.layout, table, &batch, memory_bytes).run(context)?;
        }
        Ok(())
    }
}

impl Operator for HashJoin {
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        debug_assert!(
            batch.weights.iter().all(|weight| *weight > 0),
            "a one-time query retracts no rows"
        );
        let Some(table) = &mut self.table else {
            self.held[input].push(batch);
            return self.join_held_rows(context);
        };
        assert_ne!(table.input, input, "no rows follow the end of an input");
        let memory_bytes = table.memory_bytes();
        Probe::new(&self.layout, table, &batch, memory_bytes).run(context)
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        self.has_ended = [LEFT, RIGHT].map(|input| inputs[input].is_end());
        if self.table.is_none() {
            self.join_held_rows(context)?;
        }
        if let Some(table) = self.table.take_if(|_| self.has_ended == [true; 2]) {
            probe::emit_alone(&self.layout, table.input, &table.rows, &table.has_match, context)?;
        }
        Ok(false)
    }

    fn memory_bytes(&self) -> usize {
        self.held.iter().map(HeldRows::memory_bytes).sum::<usize>()
            + self.table.as_ref().map_or(0, Table::memory_bytes)
    }
}
