//! Restores key order after a shuffle.
//!
//! A key's old row and its new row can come from different tasks, so the new row can arrive before
//! the old row's retraction. This operator keeps every row that has not been retracted, and shows
//! only the one that arrived last. Once all changes have arrived, a key has at most one row left.
//! The exception is the all-NULL key of a full join, which can have a row from each side.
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

const NULL_KEY_COLLISION: &str = "Several rows have a key that is entirely NULL, and the table \
    holds only the latest. If they come from both sides of a FULL JOIN, replace the NULL keys of \
    its inputs with COALESCE.";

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
        let mut has_collision = false;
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
            if !self.key.is_empty()
                && self.key.iter().all(|column| batch.columns[*column].is_null(row))
            {
                has_collision = has_several(rows)?;
            }
            self.output.emit_if_full(context)?;
        }
        if has_collision {
            context.log(None, NULL_KEY_COLLISION);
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

/// Returns true if a key has different rows, or several copies of one row.
fn has_several(rows: &Page) -> Result<bool> {
    let mut rows = rows.iter();
    let Some((_, stored)) = rows.next() else { return Ok(false) };
    let ([weight], _) = read_integers(stored)?;
    Ok(weight > 1 || rows.next().is_some())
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
    use crate::executor::operators::table_testing::{Driver, Multiset, NULL, table, upsert};

    #[test]
    fn only_collisions_of_the_null_key_are_logged() {
        for (key, second, reports) in [(NULL, 2, 1), (NULL, 1, 1), (7, 2, 0)] {
            let mut driver = Driver::new(unique(&table(3), &[0, 1]));
            let change = |value, weight| (vec![NULL, key, value], weight, 0);
            driver.send(0, [change(0, 1), change(1, 1), change(0, -1)]);
            driver.send(0, [change(second, 1)]);
            assert_eq!(driver.context.inner.reports.len(), reports);
        }
    }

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
