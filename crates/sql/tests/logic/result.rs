//! Formats, sorts and hashes a query's rows, to compare them with the lines of a file.

use jiff::Timestamp;
use md5::{Digest, Md5};
use ottla_sql::datum::{Datum, Row};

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
        _ => postgres_text(value),
    }
}

/// Formats a value as PostgreSQL does, except that the elements of an array are never quoted.
fn postgres_text(value: &Datum) -> String {
    let format_time = |time_ms: i64, template: &str| {
        let time = Timestamp::from_millisecond(time_ms).expect("the year has four digits");
        time.strftime(template).to_string()
    };
    match value {
        Datum::Null => "NULL".to_owned(),
        Datum::Boolean(true) => "t".to_owned(),
        Datum::Boolean(false) => "f".to_owned(),
        Datum::Time(time_ms) => format_time(i64::from(*time_ms), "%H:%M:%S%.f"),
        Datum::Timestamp(time_ms) => format_time(*time_ms, "%Y-%m-%d %H:%M:%S%.f"),
        Datum::Array(elements) => {
            let elements: Vec<_> = elements.iter().map(postgres_text).collect();
            format!("{{{}}}", elements.join(","))
        }
        _ => value.to_string(),
    }
}
