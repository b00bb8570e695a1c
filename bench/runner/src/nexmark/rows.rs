//! Reduces an output topic to a multiset of rows, and compares multisets byte for byte.

use anyhow::{Context, Result, bail, ensure};
use std::collections::HashMap;

/// The console consumer's representation of a null value.
const TOMBSTONE: &str = "null";

/// The meaning of the records in an output topic.
#[derive(Clone, Copy, Debug)]
pub enum Changelog {
    /// Each record adds a row.
    Append,
    /// Each record replaces or deletes the row with the same key.
    Upsert,
}

/// The sorted rows of a result, which is never empty.
#[derive(Debug)]
pub struct Rows(Vec<String>);

impl Rows {
    /// Parses one record per line: a key, a tab and a value. Fails if no rows remain.
    pub fn parse(records: &str, changelog: Changelog) -> Result<Rows> {
        let records = records
            .lines()
            .map(|line| line.split_once('\t').with_context(|| format!("invalid record: {line}")))
            .collect::<Result<Vec<_>>>()?;
        let mut rows: Vec<String> = match changelog {
            Changelog::Append => records.into_iter().map(|(_, row)| folded(row)).collect(),
            Changelog::Upsert => {
                let latest: HashMap<&str, &str> = records.into_iter().collect();
                latest.into_values().filter(|row| *row != TOMBSTONE).map(folded).collect()
            }
        };
        ensure!(!rows.is_empty(), "the result is empty");
        rows.sort_unstable();
        Ok(Rows(rows))
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Fails with the first difference, unless each row occurs equally often in both results.
    pub fn ensure_equal(&self, expected: &Rows) -> Result<()> {
        let mut indexes = 0..self.count().max(expected.count());
        let Some(index) = indexes.find(|&index| self.0.get(index) != expected.0.get(index)) else {
            return Ok(());
        };
        bail!(
            "the sorted results differ at row {index}\n  Ottla's first run: {}\n  this run: {}",
            expected.describe(index),
            self.describe(index)
        )
    }

    fn describe(&self, index: usize) -> String {
        let row = self.0.get(index).map_or("no row", String::as_str);
        format!("{row} ({} rows in total)", self.count())
    }
}

/// Converts a row's field names to lowercase. Release 0.4.0 writes them in uppercase.
fn folded(row: &str) -> String {
    let fold = |part: &str| match part.strip_suffix("\":").and_then(|rest| rest.rsplit_once('"')) {
        Some((before, name)) => format!("{before}\"{}\":", name.to_lowercase()),
        None => part.to_owned(),
    };
    row.split_inclusive(':').map(fold).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn appended(records: &str) -> Rows {
        Rows::parse(records, Changelog::Append).expect("valid records")
    }

    #[test]
    fn appended_rows_are_compared_as_multisets() {
        let expected = appended("1\ta\n1\ta\n1\tb\n");
        assert!(appended("2\tb\n3\ta\n4\ta\n").ensure_equal(&expected).is_ok());
        for different in ["1\ta\n1\tb\n1\tb\n", "1\ta\n1\ta\n", "1\ta\n1\ta\n1\tb\n1\tb\n"] {
            assert!(appended(different).ensure_equal(&expected).is_err(), "{different}");
        }
    }

    #[test]
    fn upserts_are_reduced_to_the_final_state() {
        let records = "1\ta\n2\tb\n1\tc\n2\tnull\n3\tnull\n3\tc\n";
        let rows = Rows::parse(records, Changelog::Upsert).expect("valid records");
        assert_eq!(rows.0, ["c", "c"]);
    }

    #[test]
    fn only_field_names_ignore_case() {
        assert_eq!(folded(r#"{"ID":"A:B","URL":"C"}"#), r#"{"id":"A:B","url":"C"}"#);
    }

    #[test]
    fn empty_result_is_an_error() {
        assert!(Rows::parse("", Changelog::Append).is_err());
        assert!(Rows::parse("1\ta\n1\tnull\n", Changelog::Upsert).is_err());
    }
}
