//! Holds the states of one aggregate call for many groups, in a vector that is indexed by slot.

use ottla_streams_core::Result;

use super::kernels::{Kernel, Update};
use super::layout::Call;
use super::{capacity_bytes, malformed};
use crate::batch::Batch;
use crate::datum::Datum;
use crate::executor::operator::Context;
use crate::functions::CallResult;

/// One accumulator for each call.
pub(crate) type Accumulators = Vec<Box<dyn Accumulator>>;

/// Assigns a row of a batch to a group.
#[derive(Clone, Copy)]
pub(crate) struct Assignment {
    pub row: usize,
    pub slot: usize,
    pub update: Update,
}

/// The states of one call. A function's errors go to the processing log.
pub(crate) trait Accumulator: Send {
    /// Gives the state of an empty group to an existing slot, or to the next new slot.
    fn reset(&mut self, slot: usize);

    /// Adds the assigned rows that pass the call's filter.
    fn add_rows(&mut self, context: &mut dyn Context, batch: &Batch, assignments: &[Assignment]);

    fn add(&mut self, context: &mut dyn Context, slot: usize, arguments: &[Datum], update: Update);

    fn write(&self, slot: usize, out: &mut Vec<u8>);

    /// Replaces a state with a written state, and advances `bytes` past it.
    fn read(&mut self, slot: usize, bytes: &mut &[u8]) -> Result<()>;

    /// Adds the written state of later rows, and advances `bytes` past it.
    fn merge(&mut self, context: &mut dyn Context, slot: usize, bytes: &mut &[u8]) -> Result<()>;

    fn result(&self, slot: usize) -> CallResult;

    fn memory_bytes(&self) -> usize;
}

/// The accumulator for a kernel.
pub(crate) struct States<K: Kernel> {
    call: Call,
    kernel: K,
    states: Vec<K::State>,
    heap_bytes: usize,
}

impl<K: Kernel> States<K> {
    pub fn boxed(call: &Call, kernel: K) -> Box<dyn Accumulator> {
        Box::new(Self { call: call.clone(), kernel, states: Vec::new(), heap_bytes: 0 })
    }

    /// Changes a state and accounts for its memory.
    fn modify<T>(&mut self, slot: usize, change: impl FnOnce(&K, &mut K::State) -> T) -> T {
        let state = &mut self.states[slot];
        self.heap_bytes -= K::heap_bytes(state);
        let result = change(&self.kernel, state);
        self.heap_bytes += K::heap_bytes(state);
        result
    }
}

impl<K: Kernel> Accumulator for States<K> {
    fn reset(&mut self, slot: usize) {
        let initial = self.kernel.initial();
        if slot == self.states.len() {
            self.heap_bytes += K::heap_bytes(&initial);
            self.states.push(initial);
        } else {
            self.modify(slot, |_, state| *state = initial);
        }
    }

    fn add_rows(&mut self, context: &mut dyn Context, batch: &Batch, assignments: &[Assignment]) {
        let columns: Vec<_> =
            self.call.arguments.iter().map(|column| &*batch.columns[*column]).collect();
        for &Assignment { row, slot, update } in assignments {
            if !self.call.accepts(batch, row) {
                continue;
            }
            let result =
                self.modify(slot, |kernel, state| kernel.add_row(state, &columns, row, update));
            if let Err(message) = result {
                context.report(batch.origin(row), &message);
            }
        }
    }

    fn add(&mut self, context: &mut dyn Context, slot: usize, arguments: &[Datum], update: Update) {
        if let Err(message) =
            self.modify(slot, |kernel, state| kernel.add(state, arguments, update))
        {
            context.report(None, &message);
        }
    }

    fn write(&self, slot: usize, out: &mut Vec<u8>) {
        K::write(&self.states[slot], out);
    }

    fn read(&mut self, slot: usize, bytes: &mut &[u8]) -> Result<()> {
        let stored = K::read(bytes).ok_or_else(malformed)?;
        self.modify(slot, |_, state| *state = stored);
        Ok(())
    }

    fn merge(&mut self, context: &mut dyn Context, slot: usize, bytes: &mut &[u8]) -> Result<()> {
        let later = K::read(bytes).ok_or_else(malformed)?;
        if let Err(message) = self.modify(slot, |kernel, state| kernel.merge(state, later)) {
            context.report(None, &message);
        }
        Ok(())
    }

    fn result(&self, slot: usize) -> CallResult {
        self.kernel.result(&self.states[slot])
    }

    fn memory_bytes(&self) -> usize {
        capacity_bytes(&self.states) + self.heap_bytes
    }
}
