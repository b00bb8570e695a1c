//! Formats, sorts and hashes a query's rows, to compare them with the lines of a file.

use md5::{Digest, Md5};
use ottla_sql::datum::{Datum, Row};
use ottla_sql::text_form;

use crate::script::{ExpectedRows, Sort};

/// The treatment of a number with a fraction in a column of the type `I`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fractions {
    /// The number keeps its fraction, so it differs from every integer.
    Keep,
    /// SQLite's suite declares most averages as integers.
    Truncate,
}

pub struct FormattedRows(Vec<Vec<String>>);

impl FormattedRows {
    pub fn new(rows: &[Row], expected: &ExpectedRows<'_>, fractions: Fractions) -> Self {
        let format_row = |row: &Row| {
            let columns = row.iter().zip(expected.types.chars());
            columns.map(|(value, letter)| format_value(value, letter, fractions)).collect()
        };
        let mut rows: Vec<Vec<String>> = rows.iter().map(format_row).collect();
        match expected.sort {
            Sort::None => {}
            Sort::Rows => rows.sort(),
            Sort::Values => {
                rows = rows.into_iter().flatten().map(|value| vec![value]).collect();
                rows.sort();
            }
        }
        Self(rows)
    }

    /// Returns true if the lines have the values, the rows or the hash of this result.
    pub fn matches(&self, lines: &[&str]) -> bool {
        self.0.iter().flatten().eq(lines) || self.lines() == lines || lines == [self.hash()]
    }

    /// Returns one line for each row.
    pub fn lines(&self) -> Vec<String> {
        self.0.iter().map(|row| row.join(" ")).collect()
    }

    pub fn hash(&self) -> String {
        let mut hasher = Md5::new();
        for value in self.0.iter().flatten() {
            hasher.update(value);
            hasher.update("\n");
        }
        let digest = u128::from_be_bytes(hasher.finalize().into());
        format!("{} values hashing to {digest:032x}", self.0.iter().flatten().count())
    }
}

fn format_value(value: &Datum, letter: char, fractions: Fractions) -> String {
    let has_fraction = matches!(value, Datum::Double(_) | Datum::Decimal(_));
    match (letter, value.as_f64()) {
        ('I', Some(number)) if has_fraction && fractions == Fractions::Truncate => {
            (number as i64).to_string()
        }
        ('R', Some(number)) => format!("{number:.3}"),
        _ if value.as_str() == Some("") => "(empty)".to_owned(),
        _ if value.is_null() => "NULL".to_owned(),
        _ => text_form::text(value).into_owned(),
    }
}
