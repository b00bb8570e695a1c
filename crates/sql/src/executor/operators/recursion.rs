//! The recursion of a one-time query.
//!
//! The rows of the first input are emitted, and form the working table. When all inputs have ended,
//! each iteration runs the recursive term as a new dataflow, over the working table and the other
//! inputs. Its rows are emitted at once, so that a `LIMIT` can end the query, and form the next
//! working table.

use std::cell::Cell;
use std::sync::Arc;

use ottla_streams_core::Result;

use super::held_rows::HeldRows;
use crate::batch::Batch;
use crate::dropped_rows::DroppedRows;
use crate::executor::byte_map::ByteMap;
use crate::executor::dataflow::{Dataflow, Host};
use crate::executor::failure::{Failure, exceeded_limit};
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::physical::{Action, PhysicalPlan, Stage, StepId};
use crate::executor::progress::Progress;
use crate::executor::state::MemoryState;

/// Ends an endless recursion whose memory does not grow.
const ITERATIONS_MAX: usize = 100_000;

/// Returns the operator for a recursion with this number of inputs.
pub(crate) fn recursion(term: Arc<PhysicalPlan>, inputs: usize, is_all: bool) -> OperatorFactory {
    Arc::new(move || {
        Box::new(Recursion {
            term: Arc::clone(&term),
            inputs: (0..inputs).map(|_| HeldRows::default()).collect(),
            added: Added { rows: HeldRows::default(), seen: (!is_all).then(ByteMap::default) },
            iterations: 0,
        })
    })
}

struct Recursion {
    term: Arc<PhysicalPlan>,
    /// The rows that the term reads. The first entry is the working table of the current iteration.
    inputs: Vec<HeldRows>,
    added: Added,
    iterations: usize,
}

impl Recursion {
    fn iterate(&mut self, context: &mut dyn Context) -> Result<()> {
        self.inputs[0] = std::mem::take(&mut self.added.rows);
        let mut host = Iteration {
            input_bytes: self.inputs.iter().map(HeldRows::memory_bytes).sum(),
            operator_bytes: vec![Cell::new(0); self.term.steps.len()],
            state: MemoryState::default(),
            added: &mut self.added,
            context,
        };
        let mut dataflow = Dataflow::new(Arc::clone(&self.term), Stage::Main);
        // The working table ends first, so that a join need not hold the rows of a larger input.
        for (index, rows) in self.inputs.iter().enumerate() {
            let mut steps = self.term.steps.iter();
            let step = steps
                .position(|step| matches!(step.action, Action::TermInput(read) if read == index))
                .expect("the term has a step for each input");
            for batch in rows.batches() {
                dataflow.push(step, batch.clone(), i64::MIN, &mut host)?;
            }
            dataflow.set_progress(step, Progress::END);
            while dataflow.advance(&mut host)? {}
        }
        Ok(())
    }
}

impl Operator for Recursion {
    fn process(&mut self, input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        if input == 0 {
            return self.added.add(batch, context);
        }
        self.inputs[input].push(batch);
        Ok(())
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        if !inputs.iter().all(Progress::is_end) || self.added.rows.rows() == 0 {
            return Ok(false);
        }
        if self.iterations == ITERATIONS_MAX {
            let message = format!(
                "A recursive query still adds rows after {ITERATIONS_MAX} iterations. Add a \
                 condition that ends it, or use UNION without ALL if its input has cycles."
            );
            return Err(exceeded_limit(message));
        }
        self.iterations += 1;
        self.iterate(context)?;
        Ok(true)
    }

    fn memory_bytes(&self) -> usize {
        self.inputs.iter().map(HeldRows::memory_bytes).sum::<usize>() + self.added.memory_bytes()
    }
}

/// The rows that are added to the result.
struct Added {
    /// The next working table.
    rows: HeldRows,
    /// All rows of the result so far, unless it keeps duplicates.
    seen: Option<ByteMap<()>>,
}

impl Added {
    fn add(&mut self, mut batch: Batch, context: &mut dyn Context) -> Result<()> {
        if let Some(seen) = &mut self.seen {
            let columns: Vec<_> = (0..batch.columns.len()).collect();
            let mut key = Vec::new();
            let mut new_rows = Vec::new();
            for row in 0..batch.len() {
                key.clear();
                batch.write_key(row, &columns, &mut key);
                if seen.find(&key).is_none() {
                    seen.insert(&key, ());
                    new_rows.push(row);
                }
            }
            batch = batch.take(&new_rows);
            batch.weights.fill(1);
        }
        if batch.is_empty() {
            return Ok(());
        }
        self.rows.push(batch.clone());
        context.emit(batch)
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes() + self.seen.as_ref().map_or(0, ByteMap::memory_bytes)
    }
}

/// Hosts one run of the term, whose memory counts as the recursion's.
struct Iteration<'a> {
    input_bytes: usize,
    /// The memory of each of the term's steps.
    operator_bytes: Vec<Cell<usize>>,
    state: MemoryState,
    added: &'a mut Added,
    context: &'a mut dyn Context,
}

impl Iteration<'_> {
    fn check_memory(&self) -> Result<()> {
        let operator_bytes: usize = self.operator_bytes.iter().map(Cell::get).sum();
        let row_bytes = self.input_bytes + self.added.memory_bytes();
        self.context.check_limits(row_bytes + operator_bytes + self.state.memory_bytes())
    }
}

impl Host for Iteration<'_> {
    fn state(&mut self) -> &mut dyn State {
        &mut self.state
    }

    fn send(&mut self, _shuffle: usize, _batch: Batch, _known_at: i64) -> Result<()> {
        unreachable!("a one-time query has no shuffles")
    }

    fn output(&mut self, batch: Batch) -> Result<()> {
        self.added.add(batch, self.context)?;
        self.check_memory()
    }

    fn fail(&mut self, failure: Failure<'_>) {
        self.context.fail(Failure { origin: None, ..failure });
    }

    fn log(&mut self, _origin: Option<u32>, message: &str) {
        self.context.log(None, message);
    }

    fn report_dropped(&mut self, dropped: DroppedRows, message: &str) {
        self.context.report_dropped(dropped, message);
    }

    fn check_limits(&self, step: StepId, bytes: usize) -> Result<()> {
        self.operator_bytes[step].set(bytes);
        self.check_memory()
    }
}
