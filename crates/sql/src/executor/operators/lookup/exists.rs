//! Keeps the rows of a stream that have a match in a table as of their time, or that have none.

use std::sync::Arc;

use ottla_streams_core::Result;

use super::lifetimes::Lifetimes;
use super::{STREAM, TABLE};
use crate::batch::Batch;
use crate::datum::Row;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::operators::join::Condition;
use crate::executor::progress::Progress;
use crate::standard::plan::{Join, JoinOutput, Node};

/// Returns the operator for `IN` and `EXISTS`. The table's changes need no key and no time order.
/// The history is kept as in [`lookup`](super::lookup).
pub(crate) fn exists(
    join: &Join,
    stream: &Node,
    keeps_history: bool,
    lag_ms: Option<i64>,
) -> OperatorFactory {
    let join = join.clone();
    let width = stream.columns.len();
    Arc::new(move || {
        let condition = Condition::new(join.condition.as_ref(), width);
        let table = Lifetimes::new(keeps_history, lag_ms, condition.reads(TABLE));
        Box::new(Exists { join: join.clone(), condition, table })
    })
}

struct Exists {
    join: Join,
    condition: Condition,
    table: Lifetimes,
}

impl Exists {
    fn update(&mut self, changes: &Batch, state: &mut dyn State) -> Result<()> {
        let mut key = Vec::new();
        let mut values = Vec::new();
        for row in (0..changes.len()).filter(|row| !changes.has_null(*row, &self.join.right_keys)) {
            key.clear();
            changes.write_key(row, &self.join.right_keys, &mut key);
            values.clear();
            if self.condition.reads(TABLE) {
                changes.write_row(row, &mut values);
            }
            let weight = changes.weights[row];
            let time = changes.times[row];
            if weight > 0 {
                self.table.insert(state, &key, &values, weight, time)?;
            } else {
                self.table.retract(state, &key, &values, weight.saturating_neg(), time)?;
            }
        }
        Ok(())
    }

    fn probe(&mut self, mut stream: Batch, context: &mut dyn Context) -> Result<()> {
        let Self { join, condition, table } = self;
        let mut kept = Vec::new();
        let mut key = Vec::new();
        let mut candidate = Row::new();
        for row in 0..stream.len() {
            key.clear();
            stream.write_key(row, &join.left_keys, &mut key);
            let values = if condition.reads(STREAM) { stream.row(row) } else { Row::new() };
            let has_match = table.any(context, &key, stream.times[row], |context, encoded| {
                condition.decode_into(TABLE, encoded, &mut candidate)?;
                Ok(condition.holds([&values, &candidate], |message| context.report(None, message)))
            })?;
            if has_match == (join.output == JoinOutput::Matched) {
                kept.push(row);
            }
        }
        if kept.is_empty() {
            return Ok(());
        }
        // The rows have waited for the table, so their source records are gone.
        stream.origins.clear();
        context.emit(if kept.len() == stream.len() { stream } else { stream.take(&kept) })
    }
}

impl Operator for Exists {
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        if input == STREAM { self.probe(batch, context) } else { self.update(&batch, context) }
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        self.table.advance(inputs, context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.table.save(state)
    }

    fn evict(&mut self) {
        self.table.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.table.memory_bytes()
    }
}
