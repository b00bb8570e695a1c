//! Restores key order after a shuffle.
//!
//! A key's old row and its new row can come from different tasks, so the new row can arrive before
//! the old row's retraction. This operator keeps every row that has not been retracted, and shows
//! only the one that arrived last. Once all changes have arrived, a key has at most one row left.
//!
//! # Stored encoding
//!
//! The state key is 0 and the row's key. The value is a [`Page`] in order of arrival, which maps
//! each row to its weight and its time, as big-endian 8-byte integers.

use std::sync::Arc;

use ottla_streams_core::Result;

use super::changes::Output;
use crate::batch::Batch;
use crate::executor::entries::{Entries, read_integers};
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::page::Page;
use crate::standard::plan::Node;

/// Returns an operator whose output has at most one row per key at all times.
pub(crate) fn unique(node: &Node, key: &[usize]) -> OperatorFactory {
    let columns = node.columns.clone();
    let key = key.to_vec();
    Arc::new(move || {
        Box::new(Unique { key: key.clone(), rows: Entries::new(0), output: Output::new(&columns) })
    })
}

struct Unique {
    key: Vec<usize>,
    rows: Entries<Page>,
    output: Output,
}

impl Operator for Unique {
    fn process(&mut self, _input: usize, batch: Batch, context: &mut dyn Context) -> Result<()> {
        let mut key = Vec::new();
        let mut values = Vec::new();
        for row in 0..batch.len() {
            key.clear();
            batch.write_key(row, &self.key, &mut key);
            values.clear();
            batch.write_row(row, &mut values);
            let rows = self.rows.change(context, &key)?;
            let weight = batch.weights[row];
            if weight > 0 {
                insert(rows, &values, weight, batch.times[row], &mut self.output)?;
            } else {
                retract(rows, &values, weight, batch.times[row], &mut self.output)?;
            }
            self.output.emit_if_full(context)?;
        }
        self.output.emit(context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.rows.save(state)
    }

    fn evict(&mut self) {
        self.rows.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
    }
}

fn insert(rows: &mut Page, row: &[u8], weight: i64, time: i64, output: &mut Output) -> Result<()> {
    let shown = rows.iter().last().map(|pair| pair.0);
    if shown != Some(row) {
        if let Some(shown) = shown {
            output.push(shown, -1, time)?;
        }
        output.push(row, 1, time)?;
    }
    let old_weight =
        rows.get(row).map(read_integers).transpose()?.map_or(0, |([weight], _)| weight);
    rows.remove(row);
    rows.push(row, [old_weight.saturating_add(weight), time].map(i64::to_be_bytes).as_flattened());
    Ok(())
}

fn retract(rows: &mut Page, row: &[u8], weight: i64, time: i64, output: &mut Output) -> Result<()> {
    let is_shown = rows.iter().last().is_some_and(|pair| pair.0 == row);
    let Some(stored) = rows.get_mut(row) else { return Ok(()) };
    let ([old_weight], _) = read_integers(stored)?;
    let remaining = old_weight.saturating_add(weight);
    if remaining > 0 {
        stored[..8].copy_from_slice(&remaining.to_be_bytes());
        return Ok(());
    }
    rows.remove(row);
    if is_shown {
        output.push(row, -1, time)?;
        if let Some((previous, stored)) = rows.iter().last() {
            let ([_, previous_time], _) = read_integers(stored)?;
            output.push(previous, 1, time.max(previous_time))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::*;
    use crate::executor::operators::table_testing::{Driver, Multiset, table, upsert};

    #[test]
    fn interleaved_senders_converge_in_key_order() {
        for seed in seeds(30) {
            let _guard = SeedGuard(seed);
            let rng = SimRng::new(seed);
            // The third column selects the sender and is dropped, so senders can have equal rows.
            let mut rows = Multiset::new();
            let mut senders = vec![VecDeque::new(); 3];
            for time in 0..100 {
                let values = [rng.between(0, 2), rng.below(3) as i64];
                let values = (!rng.one_in(4)).then_some(&values[..]);
                for (row, weight, time) in upsert(&mut rows, rng.between(0, 5), values, time) {
                    senders[row[2] as usize].push_back((row[..2].to_vec(), weight, time));
                }
            }
            let mut driver = Driver::new(unique(&table(2), &[0]));
            while senders.iter().any(|sender| !sender.is_empty()) {
                driver.send(0, senders[rng.below(3) as usize].pop_front());
                driver.interrupt(&rng);
            }
            driver.send(0, (0..8).map(|key| (vec![key, 99], -1, 0)));
            let expected: Multiset = rows.keys().map(|row| (row[..2].to_vec(), 1)).collect();
            assert_eq!(driver.result(Some(&[0])), &expected);
            assert_eq!(driver.stored_entries(), rows.len());
        }
    }
}
