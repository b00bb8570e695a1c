//! Compares an engine's results with the correct results.

use std::collections::BTreeMap;

use crate::case::Case;
use crate::construct::Construct;
use crate::oracle::{FOREVER, Oracle};
use crate::source::Kind;
use crate::timeline::END_MS;
use crate::value::Row;

/// The number of differing rows that an error shows.
const SHOWN_ROWS_MAX: usize = 12;

/// Compares rows in any order.
///
/// # Errors
/// Describes the differences.
pub fn compare_rows(actual: &[Row], expected: &[Row]) -> Result<(), String> {
    let missing = subtract(expected, actual);
    let unexpected = subtract(actual, expected);
    if missing.is_empty() && unexpected.is_empty() {
        return Ok(());
    }
    Err(format!(
        "found {} rows and expected {}\nmissing: {missing:?}\nunexpected: {unexpected:?}",
        actual.len(),
        expected.len()
    ))
}

/// Returns the first rows of the multiset difference.
fn subtract<'r>(rows: &'r [Row], others: &'r [Row]) -> Vec<&'r Row> {
    let mut counts = BTreeMap::<&Row, i64>::new();
    for row in others {
        *counts.entry(row).or_default() += 1;
    }
    let is_surplus = |row: &&'r Row| {
        let count = counts.entry(row).or_default();
        *count -= 1;
        *count < 0
    };
    rows.iter().filter(is_surplus).take(SHOWN_ROWS_MAX).collect()
}

impl Case {
    /// Checks the result of the one-time query, including its order if it has one.
    ///
    /// # Errors
    /// Describes the differences.
    pub fn check_one_time(&self, actual: &[Row]) -> Result<(), String> {
        let expected = &self.expected.one_time;
        compare_rows(actual, expected)?;
        if self.query.order_by.is_empty() || actual == expected {
            return Ok(());
        }
        Err(format!("found the order {actual:?}\nand expected {expected:?}"))
    }

    /// Checks the result of a query that has settled after the first `count` records. It must have
    /// no row that waits for a later watermark, and every row that its watermark has passed.
    ///
    /// # Errors
    /// Describes the rows that are early or overdue.
    pub fn check_paused(&self, count: usize, actual: &[Row]) -> Result<(), String> {
        let query = &self.query;
        let records = &self.records[..count];
        let Some(timing) = query.final_timing() else { return Ok(()) };
        let oracle = Oracle::new(query, records);
        let (lowest, highest) = timing.watermarks(query, records).into_inner();
        let allowed = oracle.continuous(highest);
        let required = if query.has_lag() { Vec::new() } else { oracle.continuous(lowest) };
        let early = subtract(actual, &allowed);
        let overdue = subtract(&required, actual);
        if early.is_empty() && overdue.is_empty() {
            return Ok(());
        }
        Err(format!(
            "after {count} records, the watermarks are {lowest} to {highest}\n\
             early: {early:?}\noverdue: {overdue:?}"
        ))
    }

    /// Returns the indexes of the records that the query must drop if they are produced again after
    /// it has settled.
    pub fn late_records(&self) -> impl Iterator<Item = usize> {
        // A repeated row can match a newer table row, and then has a key that deduplication passes.
        let may_have_new_keys =
            self.query.uses(&[Construct::FirstRow]) && self.query.reads_tables();
        let drops_rows = !may_have_new_keys
            && self.query.final_timing().is_some_and(|timing| timing.drops_late_rows);
        (0..self.records.len()).filter(move |index| {
            let record = &self.records[*index];
            drops_rows
                && record.timestamp < END_MS
                && self.query.sources[record.source].kind == Kind::Stream
        })
    }

    /// Returns true if some of the [late records](Self::late_records) certainly pass the filters.
    pub fn must_log_late_records(&self) -> bool {
        let records: Vec<_> =
            self.late_records().map(|index| self.records[index].clone()).collect();
        !self.query.reads_tables()
            // Deduplication discards a repeated row as a duplicate, which is not late.
            && !self.query.uses(&[Construct::FirstRow])
            && !Oracle::new(&self.query, &records).continuous(FOREVER).is_empty()
    }
}

/// The result of a subscription, as a client maintains it.
pub struct Changes {
    key: Option<Vec<usize>>,
    /// The rows by their key, or else the copies of each row.
    rows: BTreeMap<Row, Vec<Row>>,
}

impl Changes {
    /// `key` has the indexes of the key columns, if the rows can change and include their key.
    pub fn new(key: Option<Vec<usize>>) -> Self {
        Self { key, rows: BTreeMap::new() }
    }

    /// Adds, replaces or deletes a row.
    pub fn apply(&mut self, row: Row, is_tombstone: bool) {
        if let Some(key) = &self.key {
            let key = key.iter().map(|index| row[*index].clone()).collect();
            self.rows.insert(key, if is_tombstone { Vec::new() } else { vec![row] });
        } else if is_tombstone {
            let deleted = self.rows.get_mut(&row).and_then(Vec::pop);
            assert!(deleted.is_some(), "{row:?} was deleted more often than it was added");
        } else {
            self.rows.entry(row.clone()).or_default().push(row);
        }
    }

    pub fn rows(&self) -> Vec<Row> {
        self.rows.values().flatten().cloned().collect()
    }
}
