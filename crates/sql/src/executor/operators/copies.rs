//! Writes out the copies of a view's rows, a bounded number at a time.
//!
//! A join can give one row a weight of millions, and each copy becomes a record. The copies that
//! exceed a call's budget therefore wait in the state, so that a transaction can end in between.
//!
//! A table without a key gets one here: the row's 128-bit hash and the number of the copy. The
//! copies of a row are numbered from 0, and a retraction removes the highest numbers.
//!
//! # Stored encoding
//!
//! The state key is 0 and the row's hash. The value is the number of copies that the row has and the
//! number that have been emitted, as big-endian 8-byte integers. While they differ, a sorted map
//! under the prefix 1 maps the hash to the row's time and values. A stream keeps only such rows.

use std::sync::Arc;

use ottla_streams_core::Result;
use twox_hash::XxHash3_128;

use super::changes::Output;
use crate::batch::{Batch, ValueRef};
use crate::executor::entries::{Entries, overwrite, read_integers};
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::standard::plan::{Node, Operation};

/// The bytes that are emitted between two calls to `advance`, apart from each change's first copy.
const BUDGET_BYTES: usize = 4 << 20;
/// The lowest cost of a copy, so that the budget also limits the number of small rows.
const COPY_BYTES_MIN: usize = 256;

/// Returns the operator for [`Operation::NumberCopies`] or [`Operation::SpreadCopies`].
pub(crate) fn copies(node: &Node) -> OperatorFactory {
    let is_numbered = matches!(node.operation, Operation::NumberCopies);
    let columns = node.columns.clone();
    Arc::new(move || {
        Box::new(Copies {
            is_numbered,
            counts: Entries::new(0),
            waiting: SortedMaps::new(1),
            may_have_waiting: true,
            budget_bytes: BUDGET_BYTES,
            output: Output::new(&columns),
        })
    })
}

struct Copies {
    is_numbered: bool,
    counts: Entries<Vec<u8>>,
    waiting: SortedMaps,
    /// False once `waiting` is known to be empty.
    may_have_waiting: bool,
    budget_bytes: usize,
    output: Output,
}

impl Copies {
    /// Adds a weight to a row, and emits at least one of the copies that are due.
    fn apply(
        &mut self,
        row: &[u8],
        weight: i64,
        time: i64,
        context: &mut dyn Context,
    ) -> Result<()> {
        let hash = XxHash3_128::oneshot(row);
        let key = hash.to_be_bytes();
        let stored = self.counts.get(context, &key)?;
        let [count, mut emitted] =
            if stored.is_empty() { [0, 0] } else { read_integers(stored)?.0 };
        let was_waiting = count != emitted;
        let count = count.saturating_add(weight).max(0);

        let cost = row.len().max(COPY_BYTES_MIN);
        let due = count.abs_diff(emitted).min(1 + (self.budget_bytes / cost) as u64);
        self.budget_bytes -= due.saturating_sub(1) as usize * cost;
        let sign = (count - emitted).signum();
        for _ in 0..due {
            self.output.rows.push_encoded(row)?;
            if self.is_numbered {
                let number = emitted.min(emitted + sign);
                self.output.rows.push_value(ValueRef::String(&format!("{hash:032x}-{number}")));
            }
            self.output.rows.end_row(sign, time);
            self.output.emit_if_full(context)?;
            emitted += sign;
        }

        let is_waiting = count != emitted;
        let is_kept = is_waiting || self.is_numbered && count > 0;
        let counts = [count, emitted].map(i64::to_be_bytes);
        let value = if is_kept { counts.as_flattened() } else { &[] };
        overwrite(self.counts.change(context, &key)?, value);
        if is_waiting != was_waiting {
            let value = is_waiting.then(|| [&time.to_be_bytes(), row].concat());
            self.waiting.put(context, &[], &key, value.as_deref())?;
            self.may_have_waiting |= is_waiting;
        }
        Ok(())
    }
}

impl Operator for Copies {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        if !self.is_numbered && batch.weights.iter().all(|weight| *weight == 1) {
            return context.emit(batch);
        }
        let mut values = Vec::new();
        for row in 0..batch.len() {
            values.clear();
            batch.write_row(row, &mut values);
            self.apply(&values, batch.weights[row], batch.times[row], context)?;
        }
        self.output.emit(context)
    }

    fn advance(&mut self, _inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        self.budget_bytes = BUDGET_BYTES;
        while self.may_have_waiting {
            let Some((_, value)) = self.waiting.first(context, &[], &[])? else {
                self.may_have_waiting = false;
                break;
            };
            let ([time], row) = read_integers(value)?;
            let row = row.to_vec();
            self.apply(&row, 0, time, context)?;
            self.budget_bytes = self.budget_bytes.saturating_sub(row.len().max(COPY_BYTES_MIN));
            if self.budget_bytes == 0 {
                break;
            }
        }
        self.output.emit(context)?;
        Ok(self.may_have_waiting)
    }

    fn has_deferred(&self) -> bool {
        self.may_have_waiting
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.counts.save(state)?;
        self.waiting.save(state)
    }

    fn evict(&mut self) {
        self.counts.evict();
        self.waiting.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.counts.memory_bytes() + self.waiting.memory_bytes()
    }
}
