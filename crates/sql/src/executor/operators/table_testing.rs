//! Drives an operator on rows of `BIGINT` columns, checks its output and measures its state access.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_sim_support::SimRng;
use ottla_streams_core::Result;

use crate::batch::{Batch, BatchBuilder, ROWS_MAX};
use crate::datum::Datum;
use crate::executor::operator::{Context, Operator, OperatorFactory, State};
use crate::executor::progress::Progress;
use crate::executor::testing::TestContext;
use crate::parser::syntax::SourceKind;
use crate::standard::plan::{Node, Operation};
use crate::types::SqlType;

/// Stands for NULL in a row, and also sorts lowest.
pub(super) const NULL: i64 = i64::MIN;

/// A row, its weight and its time.
pub(super) type Change = (Vec<i64>, i64, i64);
/// Rows and their positive weights.
pub(crate) type Multiset = BTreeMap<Vec<i64>, i64>;

#[derive(Debug, Default)]
pub(crate) struct Cost {
    pub gets: usize,
    pub puts: usize,
    pub scans: usize,
    /// Bytes read and written.
    pub bytes: usize,
    /// Deleted entries that scans have stepped over.
    pub skipped: usize,
}

#[derive(Default)]
pub(crate) struct MeteredContext {
    pub inner: TestContext,
    pub cost: Cost,
    pub clock_ms: i64,
    deleted: BTreeSet<Vec<u8>>,
}

impl State for MeteredContext {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        let value = self.inner.get(key)?;
        self.cost.gets += 1;
        self.cost.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        Ok(value)
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.cost.puts += 1;
        self.cost.bytes += key.len() + value.map_or(0, <[u8]>::len);
        match value {
            Some(_) => self.deleted.remove(key),
            None => self.deleted.insert(key.to_vec()),
        };
        self.inner.put(key, value)
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        let entries = self.inner.scan(prefix, from, limit)?;
        let last = entries.get(limit - 1).map(|(key, _)| &key[..]);
        let is_passed =
            |key: &&Vec<u8>| key.starts_with(prefix) && last.is_none_or(|last| &key[..] < last);
        self.cost.scans += 1;
        self.cost.skipped += self.deleted.range(from.to_vec()..).take_while(is_passed).count();
        self.cost.bytes +=
            entries.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        Ok(entries)
    }
}

impl Context for MeteredContext {
    fn emit(&mut self, batch: Batch) -> Result<()> {
        // An operator may complete an update in a full batch.
        assert!((1..=ROWS_MAX + 1).contains(&batch.len()));
        self.inner.emit(batch)
    }

    fn clock_ms(&self) -> i64 {
        self.clock_ms
    }

    fn log(&mut self, origin: Option<u32>, message: &str) {
        self.inner.log(origin, message);
    }
}

pub(super) struct Driver {
    factory: OperatorFactory,
    pub operator: Box<dyn Operator>,
    pub context: MeteredContext,
    result: Multiset,
    keys: Multiset,
}

impl Driver {
    pub fn new(factory: OperatorFactory) -> Self {
        let operator = factory();
        Self {
            factory,
            operator,
            context: MeteredContext::default(),
            result: Multiset::new(),
            keys: Multiset::new(),
        }
    }

    pub fn send(&mut self, input: usize, changes: impl IntoIterator<Item = Change>) {
        for changes in Vec::from_iter(changes).chunks(ROWS_MAX) {
            self.operator
                .process(input, batch(changes), &mut self.context)
                .expect("the operator succeeds");
        }
    }

    pub fn advance(&mut self, inputs: &[Progress]) {
        while self.operator.advance(inputs, &mut self.context).expect("the operator succeeds") {}
    }

    pub fn flush(&mut self) -> &mut Self {
        if self.operator.has_deferred() {
            self.operator.flush(&mut self.context).expect("the operator succeeds");
        }
        assert!(!self.operator.has_deferred());
        self
    }

    pub fn save(&mut self) -> &mut Self {
        self.flush();
        self.operator.save(&mut self.context).expect("the operator succeeds");
        self
    }

    /// Restarts the operator, and returns the cost since the last restart.
    pub fn restart(&mut self) -> Cost {
        self.save().operator = (self.factory)();
        std::mem::take(&mut self.context.cost)
    }

    /// Flushes, and sometimes also saves, evicts or restarts.
    pub fn interrupt(&mut self, rng: &SimRng) {
        self.flush();
        if rng.one_in(6) {
            self.restart();
        } else if rng.one_in(5) {
            self.save().operator.evict();
            assert_eq!(self.operator.memory_bytes(), 0);
        } else if rng.one_in(3) {
            self.save();
        }
    }

    /// Removes and returns the emitted rows.
    pub fn output(&mut self) -> Vec<Change> {
        let mut changes = Vec::new();
        for batch in self.context.inner.emitted.drain(..) {
            for row in 0..batch.len() {
                let values =
                    batch.row(row).iter().map(|value| value.as_i64().unwrap_or(NULL)).collect();
                changes.push((values, batch.weights[row], batch.times[row]));
            }
        }
        changes
    }

    /// Applies the emitted rows to the result, and checks that a key never has two rows.
    pub fn result(&mut self, key: Option<&[usize]>) -> &Multiset {
        for (row, weight, _) in self.output() {
            if let Some(key) = key {
                let key = key.iter().map(|&column| row[column]).collect();
                assert!(add(&mut self.keys, key, weight) <= 1, "{row:?} is out of key order");
            }
            add(&mut self.result, row, weight);
        }
        &self.result
    }

    pub fn stored_entries(&mut self) -> usize {
        self.save().context.inner.state.len()
    }
}

/// Changes a row's weight, and returns the new weight.
pub(super) fn add(rows: &mut Multiset, row: Vec<i64>, weight: i64) -> i64 {
    let total = rows.remove(&row).unwrap_or(0) + weight;
    assert!(total >= 0, "{row:?} is retracted but absent");
    if total > 0 {
        rows.insert(row, total);
    }
    total
}

/// Returns a table with the columns `C0`, `C1` and so on, whose key is the first column.
pub(super) fn table(width: usize) -> Node {
    Node {
        operation: Operation::Union,
        inputs: Vec::new(),
        columns: (0..width).map(|index| (format!("C{index}"), SqlType::Bigint)).collect(),
        kind: SourceKind::Table,
        key: Some(vec![0]),
    }
}

pub(super) fn batch(changes: &[Change]) -> Batch {
    let mut builder = BatchBuilder::new(&table(changes[0].0.len()).columns);
    for (row, weight, time) in changes {
        for &value in row {
            builder.push(if value == NULL { Datum::Null } else { Datum::Bigint(value) });
        }
        builder.end_row(*weight, *time);
    }
    builder.finish()
}

/// Returns a number below `bound`, or sometimes NULL.
pub(super) fn nullable(rng: &SimRng, bound: u64) -> i64 {
    if rng.one_in(8) { NULL } else { rng.below(bound) as i64 }
}

/// Replaces or deletes the row that has `key` in its first column, and returns the changes.
pub(super) fn upsert(
    rows: &mut Multiset,
    key: i64,
    values: Option<&[i64]>,
    time: i64,
) -> Vec<Change> {
    let old = rows.keys().find(|row| row[0] == key).map(|row| (row.clone(), -1, time));
    let new = values.map(|values| ([&[key], values].concat(), 1, time));
    let changes: Vec<_> = old.into_iter().chain(new).collect();
    for (row, weight, _) in &changes {
        add(rows, row.clone(), *weight);
    }
    changes
}
