//! Compares an engine's results with the correct results.

use std::collections::BTreeMap;

use crate::case::Case;
use crate::construct::Construct;
use crate::oracle::{FOREVER, Oracle};
use crate::query::Query;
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
        let Some((timing, oracle)) = query.timing.zip(Oracle::new(query, records)) else {
            return Ok(());
        };
        let (lowest, highest) = timing.watermarks(query, records).into_inner();
        let only_grows = query.kind == Kind::Stream || query.uses(&[Construct::StreamAsTable]);
        if !only_grows && (query.has_lag() || lowest < highest) {
            return Ok(());
        }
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
        let drops_rows =
            !may_have_new_keys && self.query.timing.is_some_and(|timing| timing.drops_late_rows);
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
            && !self.query.uses(&[Construct::GlobalAggregate, Construct::FirstRow])
            && Oracle::new(&self.query, &records)
                .is_some_and(|oracle| !oracle.continuous(FOREVER).is_empty())
    }

    /// Checks a result for which stream rows may have been processed several times.
    ///
    /// A stream must contain every correct row. An aggregate of a stream must have every group,
    /// with at least the correct counts. Other tables that depend on a stream can have any rows.
    ///
    /// A query that uses the watermark must have the correct rows and no others, unless it counts
    /// rows or reads a table. A repeated row can then change any of its final results.
    ///
    /// # Errors
    /// Describes the rows that are lost.
    pub fn check_at_least_once(&self, actual: &[Row]) -> Result<(), String> {
        let query = &self.query;
        let expected = &self.expected.continuous;
        if query.sources.iter().all(|source| source.kind == Kind::Table) {
            return compare_rows(actual, expected);
        }
        if query.is_timed() {
            let counting = [Construct::CountedRows, Construct::TopWithNumber];
            if query.reads_tables() || query.uses(&counting) {
                return Ok(());
            }
            if let Some(row) = actual.iter().find(|row| !expected.contains(row)) {
                return Err(format!("{row:?} is not a repetition of a correct row"));
            }
        }
        let lost = match (query.kind, &query.counts) {
            (Kind::Table, _) if query.is_timed() => subtract(expected, actual),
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
        } else if !(query.uses(&[Construct::StreamAsTable]) && query.is_skipped(&row)) {
            self.table.insert(query.identity(&row), row);
        }
    }

    pub fn rows(&self) -> Vec<Row> {
        self.stream.iter().chain(self.table.values()).cloned().collect()
    }
}
