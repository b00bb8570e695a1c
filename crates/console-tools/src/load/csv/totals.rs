//! Finds rows of sums, which would double the result of `SUM`. Performs no I/O.

use super::column::ColumnProfile;
use super::layout::Cells;
use super::numbers;
use crate::load::error::{FileError, FileResult};

/// The labels that spreadsheets give to a row of sums.
const LABELS: [&str; 13] = [
    "total",
    "totals",
    "grand total",
    "subtotal",
    "sum",
    "summe",
    "zwischensumme",
    "gesamt",
    "gesamtsumme",
    "gesamtergebnis",
    "ergebnis",
    "totale",
    "totaal",
];

/// Examines the rows of a file in order.
#[derive(Default)]
pub(super) struct Totals {
    /// The first row that has a label and the sum of a column.
    labeled_sum: Option<u64>,
    /// A row that resembles a row of sums only while no row with numbers follows it.
    last_candidate: Option<u64>,
    last_with_numbers: u64,
    last_line: u64,
    has_empty_first_cells: bool,
}

impl Totals {
    /// Adds a row that is not empty. The profiles summarize the rows above it.
    pub(super) fn add(&mut self, row: &Cells, profiles: &[ColumnProfile]) {
        self.last_line = row.line;
        let values = || row.values.iter().flatten().map(|value| value.trim());
        if !values().any(numbers::is_number) {
            return;
        }
        let has_sum = || {
            let mut cells = profiles.iter().zip(&row.values);
            cells.any(|(profile, value)| value.as_ref().is_some_and(|text| profile.has_sum(text)))
        };
        if self.labeled_sum.is_none() && values().any(contains_label) && has_sum() {
            self.labeled_sum = Some(row.line);
        }
        let is_unlabeled = row.values[0].is_none();
        let is_candidate = values().next().is_some_and(is_label)
            || is_unlabeled && !self.has_empty_first_cells && has_sum();
        self.has_empty_first_cells |= is_unlabeled;
        self.last_candidate = is_candidate.then_some(row.line);
        self.last_with_numbers = row.line;
    }

    /// Fails if the file may have a row of sums.
    pub(super) fn check(&self) -> FileResult<()> {
        let Some(line) = self.labeled_sum.or(self.last_candidate) else { return Ok(()) };
        let remedy = if line == self.last_with_numbers {
            format!("pass --last-line {} to end the table before it", line - 1)
        } else {
            "remove the rows of sums".to_owned()
        };
        Err(FileError::at(line, "the row may be a row of sums")
            .hint(format!("{remedy}, or pass --last-line {} to load all rows", self.last_line)))
    }
}

fn is_label(text: &str) -> bool {
    LABELS.iter().any(|label| text.trim_end_matches(':').eq_ignore_ascii_case(label))
}

fn contains_label(text: &str) -> bool {
    text.split([' ', '-']).any(is_label)
}
