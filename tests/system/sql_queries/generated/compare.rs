//! Compares a query's rows with the expected rows.

use std::collections::BTreeMap;

use serde_json::json;

use super::case::Case;
use crate::sql_queries::server::{Change, Outcome, Row};

/// Number of missing or unexpected rows shown on failure.
const SHOWN_MAX: usize = 8;

/// The rows of a stream, or the current rows of a table.
pub struct Collected<'a> {
    case: &'a Case,
    /// Number of key columns, including any window bounds.
    key_width: usize,
    /// Rows by their key, or by their position in a stream.
    rows: BTreeMap<String, Row>,
}

impl<'a> Collected<'a> {
    pub fn new(case: &'a Case) -> Self {
        let bounds = if case.window().is_some() { 2 } else { 0 };
        Self { case, key_width: case.key_columns().len() + bounds, rows: BTreeMap::new() }
    }

    pub fn apply(&mut self, change: Change) {
        let key = if self.case.makes_table() {
            json!(change.columns[..self.key_width]).to_string()
        } else {
            self.rows.len().to_string()
        };
        if change.is_tombstone || is_emptied_group(self.case, &change.columns) {
            self.rows.remove(&key);
        } else {
            self.rows.insert(key, change.columns);
        }
    }

    pub fn count(&self) -> usize {
        self.rows.len()
    }

    pub fn compare(&self, what: &str, expected: &[Row]) -> Outcome<()> {
        compare(what, self.rows.values(), expected)
    }
}

/// True for a group that has lost all its table rows. It stays in the result with zeros if an
/// earlier state was emitted.
pub fn is_emptied_group(case: &Case, row: &Row) -> bool {
    case.reads_tables_only() && case.aggregate().is_some() && row.ends_with(&[json!(0), json!(0)])
}

/// Compares rows, ignoring order.
pub fn compare<'r>(
    what: &str,
    actual: impl IntoIterator<Item = &'r Row>,
    expected: &[Row],
) -> Outcome<()> {
    let mut surplus: BTreeMap<String, i64> = BTreeMap::new();
    for row in actual {
        *surplus.entry(json!(row).to_string()).or_default() += 1;
    }
    for row in expected {
        *surplus.entry(json!(row).to_string()).or_default() -= 1;
    }
    let with_sign = |sign: i64| -> Vec<&str> {
        let rows = surplus.iter().filter(|(_, count)| count.signum() == sign);
        rows.map(|(row, _)| row.as_str()).collect()
    };
    let missing = with_sign(-1);
    let unexpected = with_sign(1);
    if missing.is_empty() && unexpected.is_empty() {
        return Ok(());
    }
    let shown = |rows: &[&str]| rows[..rows.len().min(SHOWN_MAX)].join(" ");
    Err(format!(
        "{what} differs from the {} expected rows\n  {} missing: {}\n  {} unexpected: {}",
        expected.len(),
        missing.len(),
        shown(&missing),
        unexpected.len(),
        shown(&unexpected)
    ))
}
