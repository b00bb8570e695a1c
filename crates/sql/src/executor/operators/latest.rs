//! Turns a source table's upserts and tombstones into insertions and retractions.
//!
//! A key's records can be in several source partitions, if partitions were added or if producers
//! use different partitioners. Within a partition the later record wins. Offsets of different
//! partitions cannot be compared, so between partitions the higher time wins. A deletion is
//! remembered until every partition has delivered its backlog, which may have an older row.
//!
//! If the query's rows can fail, the input has one more column, which says why a record's value is
//! unreadable. Such a record is its key's failed row until a later record replaces it.
//!
//! # Stored encoding
//!
//! The state key is 0 and the row's key. The value is the key's highest time and the row's source
//! partition, as big-endian 8-byte integers, followed by the row unless it is deleted. A sorted map
//! under the prefix 1 lists the deletions by wall-clock time and key, each with that same value.

use std::sync::Arc;

use bytes::BufMut;
use ottla_streams_core::Result;

use super::changes::Output;
use crate::batch::{Batch, ROWS_MAX, ValueRef, evaluate};
use crate::executor::entries::{Entries, overwrite, read_integers};
use crate::executor::failure::{Failure, RowId};
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::executor::sorted_maps::SortedMaps;
use crate::expression::TypedExpr;
use crate::standard::plan::{Node, QueryMode};

/// How long after a deletion was read an older row may still be produced to another partition.
const DELETION_RETENTION_MS: i64 = 60 * 60 * 1000;
/// The origin of rows that each replace their key's earlier row, whatever their partitions and times are.
pub(crate) const IN_ORDER: u32 = u32::MAX;

/// Returns the operator for a table scan. The input's origins are the rows' source partitions.
///
/// Every change is emitted at once, and a key's times never decrease while it has a row or a
/// remembered deletion. A one-time query gets only the final rows.
///
/// `filter` is a condition that the only reader applies. Of the rows that arrive [`IN_ORDER`], the
/// operator keeps only those that may pass it.
pub(crate) fn latest(node: &Node, mode: QueryMode, filter: Option<TypedExpr>) -> OperatorFactory {
    let columns = node.columns.clone();
    let key = node.key.clone().expect("a table scan includes the table's key");
    Arc::new(move || {
        Box::new(Latest {
            key: key.clone(),
            filter: filter.clone(),
            emits_changes: mode != QueryMode::OneTime,
            rows: Entries::new(0),
            deletions: SortedMaps::new(1),
            new_deletions: Vec::new(),
            output: Output::new(&columns),
            has_deferred: false,
        })
    })
}

struct Latest {
    key: Vec<usize>,
    filter: Option<TypedExpr>,
    emits_changes: bool,
    rows: Entries<Vec<u8>>,
    deletions: SortedMaps,
    /// The keys and values of the deletions since the operator last learned the time.
    new_deletions: Vec<(Vec<u8>, Vec<u8>)>,
    output: Output,
    has_deferred: bool,
}

impl Latest {
    /// Turns the rows that the reader is certain to drop into deletions.
    fn delete_unneeded(&self, batch: &mut Batch, fails_rows: bool) {
        let mut has_failed = vec![false; batch.len()];
        let Some(filter) = &self.filter else { return };
        let Some(passes) = evaluate(filter, batch, &mut |row, _| has_failed[row] = true) else {
            return;
        };
        let causes = batch.columns.last().filter(|_| fails_rows);
        for (row, weight) in batch.weights.iter_mut().enumerate() {
            if !passes.is_true(row) && !has_failed[row] && causes.is_none_or(|one| one.is_null(row))
            {
                *weight = -1;
            }
        }
    }

    /// Lists the new deletions, and forgets old ones. Returns true if more of them may be due.
    fn expire_deletions(&mut self, input: Progress, state: &mut dyn State) -> Result<bool> {
        for (key, value) in std::mem::take(&mut self.new_deletions) {
            let entry = [&input.known_at.max(0).to_be_bytes()[..], &key].concat();
            self.deletions.put(state, &[], &entry, Some(&value))?;
        }
        for _ in 0..ROWS_MAX {
            let Some((entry, value)) = self.deletions.first(state, &[], &[])? else {
                return Ok(false);
            };
            let ([read_at], key) = read_integers(entry)?;
            if input.complete_at < read_at + DELETION_RETENTION_MS {
                return Ok(false);
            }
            if self.rows.get(state, key)?[..] == *value {
                overwrite(self.rows.change(state, key)?, &[]);
            }
            let entry = entry.to_vec();
            self.deletions.put(state, &[], &entry, None)?;
        }
        Ok(true)
    }
}

impl Operator for Latest {
    fn process(
        &mut self,
        _input: usize,
        mut batch: Batch,
        context: &mut dyn Context,
    ) -> Result<()> {
        self.has_deferred = !self.emits_changes;
        let is_in_order = batch.origins.first() == Some(&IN_ORDER);
        if is_in_order {
            self.delete_unneeded(&mut batch, context.fails_rows());
        }
        let mut key = Vec::new();
        let mut value = Vec::new();
        for row in 0..batch.len() {
            key.clear();
            batch.write_key(row, &self.key, &mut key);
            let partition = i64::from(batch.origin(row).unwrap_or(0));
            let mut time = batch.times[row];

            let stored = self.rows.get(context, &key)?;
            if !stored.is_empty() {
                let ([old_time, old_partition], old_row) = read_integers(stored)?;
                if partition != old_partition && time < old_time {
                    continue;
                }
                // A row that is replayed after its deletion would otherwise exist twice until then.
                time = time.max(old_time);
                if !old_row.is_empty() && self.emits_changes {
                    self.output.push(old_row, -1, time)?;
                }
            }

            value.clear();
            value.put_i64(time);
            value.put_i64(partition);
            if batch.weights[row] > 0 {
                batch.write_row(row, &mut value);
                if self.emits_changes {
                    self.output.rows.push_columns(&batch, row);
                    self.output.rows.end_row(1, time);
                }
            } else if is_in_order {
                value.clear();
            } else if self.emits_changes {
                self.new_deletions.push((key.clone(), value.clone()));
            }
            overwrite(self.rows.change(context, &key)?, &value);
            // Both halves of an update stay in one batch, so that a join sees them together.
            if self.output.rows.is_full() {
                emit(&mut self.output, context)?;
            }
        }
        emit(&mut self.output, context)
    }

    fn advance(&mut self, inputs: &[Progress], context: &mut dyn Context) -> Result<bool> {
        if self.emits_changes {
            return self.expire_deletions(inputs[0], context);
        }
        if inputs.iter().all(|input| input.is_end()) {
            self.flush(context)?;
        }
        Ok(false)
    }

    fn has_deferred(&self) -> bool {
        self.has_deferred
    }

    fn flush(&mut self, context: &mut dyn Context) -> Result<()> {
        if !std::mem::take(&mut self.has_deferred) {
            return Ok(());
        }
        for stored in self.rows.drain() {
            let ([time, _], row) = read_integers(&stored)?;
            if !row.is_empty() {
                self.output.push(row, 1, time)?;
                if self.output.rows.is_full() {
                    emit(&mut self.output, context)?;
                }
            }
        }
        emit(&mut self.output, context)
    }

    fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.deletions.save(state)?;
        self.rows.save(state)
    }

    fn evict(&mut self) {
        self.rows.evict();
        self.deletions.evict();
    }

    fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes() + self.deletions.memory_bytes()
    }
}

/// Emits the collected rows, except for those of unreadable records.
fn emit(output: &mut Output, context: &mut dyn Context) -> Result<()> {
    if !context.fails_rows() || output.rows.is_empty() {
        return output.emit(context);
    }
    let mut batch = output.rows.finish();
    let causes = batch.columns.pop().expect("the last column has the failures");
    let cause = |row| match causes.value(row) {
        ValueRef::String(cause) => Some((row, cause.to_owned())),
        _ => None,
    };
    let failed: Vec<_> = (0..batch.len()).filter_map(cause).collect();
    if failed.is_empty() {
        return context.emit(batch);
    }
    // A cause is stored with its row, and names its record.
    for (row, cause) in &failed {
        let id = RowId::new(&[cause.as_bytes()]);
        context.fail(Failure::retractable(cause, id, batch.weights[*row]));
    }
    let readable: Vec<_> = (0..batch.len()).filter(|row| causes.is_null(*row)).collect();
    context.emit(batch.take(&readable))
}

#[cfg(test)]
mod tests {
    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::*;
    use crate::executor::operators::table_testing::{Driver, Multiset, NULL, batch, table, upsert};

    #[test]
    fn random_upserts_leave_the_last_row_of_each_key() {
        for seed in seeds(10) {
            let _guard = SeedGuard(seed);
            let rng = SimRng::new(seed);
            let mut continuous = Driver::new(latest(&table(2), QueryMode::Persistent, None));
            let mut one_time = Driver::new(latest(&table(2), QueryMode::OneTime, None));
            let mut rows = Multiset::new();
            for _ in 0..300 {
                let key = rng.between(0, 10);
                let value = rng.pick(&[NULL, 1, 2]);
                upsert(&mut rows, key, (value != NULL).then_some(&[value]), 0);
                let record = (vec![key, value], value.signum(), rng.between(0, 100));
                one_time.send(0, [record.clone()]);
                continuous.send(0, [record]);
                assert_eq!(continuous.result(Some(&[0])), &rows);
                continuous.advance(&[Progress { known_at: 1, ..Progress::START }]);
                continuous.interrupt(&rng);
            }
            let known_at = 1 + DELETION_RETENTION_MS;
            let entries = continuous.stored_entries();
            continuous.advance(&[Progress { known_at, ..Progress::START }]);
            assert_eq!(continuous.stored_entries(), entries, "a backlog may remain");
            continuous.advance(&[Progress { known_at, complete_at: known_at, ..Progress::START }]);
            assert_eq!(continuous.stored_entries(), rows.len());
            assert_eq!(one_time.output(), []);
            one_time.advance(&[Progress::END]);
            assert_eq!(one_time.operator.memory_bytes(), 0);
            assert_eq!(one_time.flush().result(Some(&[0])), &rows);
        }
    }

    #[test]
    fn offsets_decide_within_a_partition_and_times_between_partitions() {
        let mut driver = Driver::new(latest(&table(2), QueryMode::Persistent, None));
        let mut send = |partition, value: i64, time| {
            let batch = Batch {
                origins: vec![partition],
                ..batch(&[(vec![7, value], value.signum(), time)])
            };
            driver.operator.process(0, batch, &mut driver.context).unwrap();
            driver.restart();
            driver.output()
        };
        assert_eq!(send(3, 1, 100), [(vec![7, 1], 1, 100)]);
        assert_eq!(send(3, 2, 50), [(vec![7, 1], -1, 100), (vec![7, 2], 1, 100)]);
        assert_eq!(send(0, 3, 99), []);
        assert_eq!(send(0, NULL, 99), []);
        assert_eq!(send(0, 4, 101), [(vec![7, 2], -1, 101), (vec![7, 4], 1, 101)]);
        assert_eq!(send(0, NULL, 5), [(vec![7, 4], -1, 101)]);
        assert_eq!(send(3, 5, 100), [], "an older row does not undo a deletion");
        assert_eq!(send(3, 6, 102), [(vec![7, 6], 1, 102)]);
        assert_eq!(send(3, NULL, 110), [(vec![7, 6], -1, 110)]);
        assert_eq!(send(3, 6, 102), [(vec![7, 6], 1, 110)], "a replay follows the deletion");
    }
}
