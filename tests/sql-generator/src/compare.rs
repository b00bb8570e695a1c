//! Compares an engine's results with the correct results.

use std::collections::BTreeMap;

use crate::case::Case;
use crate::query::Query;
use crate::source::Kind;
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

    /// Checks a result for which stream rows may have been processed several times.
    ///
    /// A stream must contain every correct row. An aggregate of a stream must have every group,
    /// with at least the correct counts. Other tables that depend on a stream can have any rows.
    ///
    /// # Errors
    /// Describes the rows that are lost.
    pub fn check_at_least_once(&self, actual: &[Row]) -> Result<(), String> {
        let query = &self.query;
        let expected = &self.expected.continuous;
        if query.sources.iter().all(|source| source.kind == Kind::Table) {
            return compare_rows(actual, expected);
        }
        let lost = match (query.kind, &query.counts) {
            (Kind::Stream, _) => subtract(expected, actual),
            (Kind::Table, None) => Vec::new(),
            (Kind::Table, Some(counts)) => {
                let groups: BTreeMap<_, _> =
                    actual.iter().map(|row| (query.identity(row), row)).collect();
                let is_lost = |row: &&Row| {
                    let group = groups.get(&query.identity(row));
                    group.is_none_or(|group| counts.iter().any(|index| group[*index] < row[*index]))
                };
                expected.iter().filter(is_lost).collect()
            }
        };
        if lost.is_empty() { Ok(()) } else { Err(format!("rows are lost: {lost:?}")) }
    }
}

/// The result of a push query, as a client maintains it.
#[derive(Default)]
pub struct Changes {
    stream: Vec<Row>,
    table: BTreeMap<Row, Row>,
}

impl Changes {
    /// Adds a stream's row, or replaces or deletes a table's row.
    pub fn apply(&mut self, query: &Query, row: Row, is_tombstone: bool) {
        if query.kind == Kind::Stream {
            assert!(!is_tombstone, "only a table has tombstones");
            self.stream.push(row);
        } else if is_tombstone {
            self.table.remove(&query.identity(&row));
        } else {
            self.table.insert(query.identity(&row), row);
        }
    }

    pub fn rows(&self) -> Vec<Row> {
        self.stream.iter().chain(self.table.values()).cloned().collect()
    }
}
