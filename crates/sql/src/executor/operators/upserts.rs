//! Turns the changes of a table into at most one upsert or deletion per key and flush.
//!
//! The input is in key order, so a key's first change tells whether the key had a row, and its last
//! change tells whether it has one now. The operator keeps the input batches and refers to their
//! rows, so that it copies a row only when most rows have been superseded.

use std::sync::Arc;

use ottla_streams_core::Result;

use crate::batch::{Batch, BatchBuilder};
use crate::executor::byte_map::ByteMap;
use crate::executor::operator::{Context, Operator, OperatorFactory};
use crate::standard::plan::Node;
use crate::types::Columns;

/// Superseded rows are kept while the batches are smaller than this.
const COMPACTION_BYTES_MIN: usize = 1 << 20;

/// Returns an operator that emits a key's new row with weight 1, or its last row with weight -1.
pub(crate) fn upserts(node: &Node, key: &[usize]) -> OperatorFactory {
    let columns = node.columns.clone();
    let key = key.to_vec();
    Arc::new(move || {
        Box::new(Upserts {
            columns: columns.clone(),
            key: key.clone(),
            changes: ByteMap::default(),
            held: Held::default(),
        })
    })
}

struct Upserts {
    columns: Columns,
    key: Vec<usize>,
    changes: ByteMap<KeyChange>,
    held: Held,
}

struct KeyChange {
    /// The row that the key had at the last flush.
    old: Option<Position>,
    last: Position,
}

/// A row of a held batch.
#[derive(Clone, Copy)]
struct Position {
    batch: u32,
    row: u32,
}

#[derive(Default)]
struct Held {
    batches: Vec<Batch>,
    rows: usize,
    bytes: usize,
}

impl Operator for Upserts {
    fn process(&mut self, _input: usize, batch: Batch, _context: &mut dyn Context) -> Result<()> {
        let mut key = Vec::new();
        for row in 0..batch.len() {
            key.clear();
            batch.write_key(row, &self.key, &mut key);
            let last = self.held.position_in_next_batch(row);
            let is_retraction = batch.weights[row] < 0;
            match self.changes.find(&key) {
                None => {
                    self.changes
                        .insert(&key, KeyChange { old: is_retraction.then_some(last), last });
                }
                Some(slot) if is_retraction && self.changes.value(slot).old.is_none() => {
                    self.changes.remove(slot);
                }
                Some(slot) => self.changes.value_mut(slot).last = last,
            }
        }
        self.held.push(batch);
        // A key needs at most two rows, so this frees at least half of the rows.
        if self.held.bytes > COMPACTION_BYTES_MIN && self.held.rows > 4 * self.changes.len() {
            self.compact();
        }
        Ok(())
    }

    fn has_deferred(&self) -> bool {
        !self.held.batches.is_empty()
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        let held = std::mem::take(&mut self.held);
        let mut selected = vec![Vec::new(); held.batches.len()];
        let mut values = Vec::new();
        for change in std::mem::take(&mut self.changes).into_values() {
            if !held.restores_old_row(&change, &mut values) {
                selected[change.last.batch as usize].push(change.last.row as usize);
            }
        }
        for (mut batch, mut rows) in held.batches.into_iter().zip(selected) {
            if rows.is_empty() {
                continue;
            }
            if rows.len() < batch.len() {
                rows.sort_unstable();
                batch = batch.take(&rows);
            }
            batch.weights.iter_mut().for_each(|weight| *weight = weight.signum());
            context.emit(batch)?;
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        self.changes.memory_bytes() + self.held.bytes
    }
}

impl Upserts {
    /// Replaces the held batches with copies of the rows that are still needed.
    fn compact(&mut self) {
        let old = std::mem::take(&mut self.held);
        let mut builder = BatchBuilder::new(&self.columns);
        for change in self.changes.values_mut() {
            for position in change.old.iter_mut().chain([&mut change.last]) {
                let (batch, row) = old.get(*position);
                *position = self.held.position_in_next_batch(builder.len());
                builder.push_columns(batch, row);
                builder.end_row(batch.weights[row], batch.times[row]);
                if builder.is_full() {
                    self.held.push(builder.finish());
                }
            }
        }
        self.held.push(builder.finish());
    }
}

impl Held {
    fn position_in_next_batch(&self, row: usize) -> Position {
        Position { batch: self.batches.len() as u32, row: row as u32 }
    }

    fn push(&mut self, mut batch: Batch) {
        // The source records are gone by the time of the flush.
        batch.origins = Vec::new();
        self.rows += batch.len();
        self.bytes += size_of::<Batch>() + batch.memory_bytes();
        self.batches.push(batch);
    }

    fn get(&self, position: Position) -> (&Batch, usize) {
        (&self.batches[position.batch as usize], position.row as usize)
    }

    fn restores_old_row(&self, change: &KeyChange, buffer: &mut Vec<u8>) -> bool {
        let (batch, row) = self.get(change.last);
        let Some(old) = change.old.filter(|_| batch.weights[row] > 0) else { return false };
        let (old_batch, old_row) = self.get(old);
        buffer.clear();
        old_batch.write_row(old_row, buffer);
        let old_len = buffer.len();
        batch.write_row(row, buffer);
        buffer[..old_len] == buffer[old_len..]
    }
}

#[cfg(test)]
mod tests {
    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::*;
    use crate::executor::operators::table_testing::{Driver, Multiset, table, upsert};

    #[test]
    fn flush_emits_exactly_the_changed_keys() {
        for seed in seeds(10) {
            let _guard = SeedGuard(seed);
            let rng = SimRng::new(seed);
            let mut driver = Driver::new(upserts(&table(2), &[0]));
            let mut rows = Multiset::new();
            let mut sink = Multiset::new();
            for time in 0..50 {
                for _ in 0..rng.below(20) {
                    let values = [rng.between(0, 2)];
                    let values = (!rng.one_in(3)).then_some(&values[..]);
                    driver.send(0, upsert(&mut rows, rng.between(0, 5), values, time));
                }
                let before = sink.clone();
                let output = driver.flush().output();
                for (row, weight, _) in &output {
                    upsert(&mut sink, row[0], (*weight > 0).then_some(&row[1..]), 0);
                }
                assert_eq!(sink, rows);
                let get = |rows: &Multiset, key| rows.keys().find(|row| row[0] == key).cloned();
                assert_eq!(
                    output.len(),
                    (0..=5).filter(|&key| get(&before, key) != get(&rows, key)).count()
                );
            }
        }
    }

    #[test]
    fn superseded_rows_are_freed_before_the_flush() {
        let mut driver = Driver::new(upserts(&table(2), &[0]));
        driver.send(0, [(vec![1, 0], -1, 0), (vec![2, 0], -1, 3)]);
        driver.send(0, (0..50_000).flat_map(|n| [(vec![0, n], -1, n), (vec![0, n + 1], 1, n + 1)]));
        assert!(driver.operator.memory_bytes() < 2 * COMPACTION_BYTES_MIN);
        driver.send(0, [(vec![1, 0], 1, 0)]);
        assert_eq!(driver.flush().output(), [(vec![2, 0], -1, 3), (vec![0, 50_000], 1, 50_000)]);
    }
}
