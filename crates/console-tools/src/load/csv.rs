//! CSV as people save it. Each row becomes a JSON object with a field for each column.
//!
//! A column has one type in all rows, so the types are chosen only after the whole file was read.
//! If a file has two plausible readings, it is rejected with the option that selects one.
//!
//! # Layout
//! - `layout`: the delimiter, the header and the rows below it
//! - `column`: the types that a column's values fit
//! - `types`: the choice of each column's type
//! - `numbers`, `dates`: the notations of values

mod column;
mod dates;
mod layout;
mod numbers;
mod types;

use std::collections::VecDeque;

use ottla_cluster_view::format::{join_truncated, pluralize};
use ottla_java::json::Json;

use self::column::ColumnProfile;
pub(super) use self::dates::DateOrder;
use self::layout::{Cells, Layout};
pub(super) use self::numbers::DecimalMark;
use self::types::{Column, ColumnType};
use super::Row;
use super::cli::FileOptions;
use super::error::{FileError, FileResult, quoted};
use super::input::Input;

/// The labels that spreadsheets give to a row of sums.
const TOTAL_LABELS: [&str; 10] = [
    "total",
    "totals",
    "grand total",
    "subtotal",
    "sum",
    "summe",
    "gesamt",
    "gesamtergebnis",
    "totale",
    "totaal",
];
/// The number of last rows that can be a row of sums, because a footer may follow it.
const FOOTER_ROWS_MAX: usize = 3;
/// The number of columns that a message lists.
const LISTED_COLUMNS_MAX: usize = 30;

/// The layout and the columns of a file.
pub(super) struct CsvFile {
    layout: Layout,
    columns: Vec<Column>,
    /// The index in `columns` of the key.
    key: Option<usize>,
    empty_rows: u64,
}

impl CsvFile {
    /// Reads the whole file to find the types of its columns.
    pub(super) fn inspect(input: &Input, options: &FileOptions) -> FileResult<Self> {
        let layout = Layout::detect(|| input.text(""), options)?;
        let mut profiles: Vec<_> = layout.names.iter().map(|_| ColumnProfile::default()).collect();
        let mut empty_rows = 0;
        let mut last_rows = VecDeque::new();
        for row in layout.rows(input.text("Reading the columns")) {
            let row = row?;
            if row.is_empty() {
                empty_rows += 1;
                continue;
            }
            for (profile, value) in profiles.iter_mut().zip(&row.values) {
                if let Some(value) = value {
                    profile.add(row.line, value);
                }
            }
            if last_rows.len() == FOOTER_ROWS_MAX {
                last_rows.pop_front();
            }
            last_rows.push_back(row);
        }
        let last_line = last_rows.back().ok_or_else(FileError::no_records)?.line;
        if options.last_line.is_none() {
            last_rows.iter().try_for_each(|row| reject_totals(row, last_line))?;
        }
        let columns = types::choose(&layout, profiles, options)?;
        let names = || columns.iter().map(|column| column.name.as_str());
        let key =
            options.key.as_deref().map(|key| find_column(names(), "--key", key)).transpose()?;
        Ok(Self { layout, columns, key, empty_rows })
    }

    pub(super) fn rows<'a>(
        &'a self,
        text: impl Iterator<Item = FileResult<String>> + 'a,
    ) -> impl Iterator<Item = FileResult<Row>> + 'a {
        let rows = self.layout.rows(text).filter(|row| !row.as_ref().is_ok_and(Cells::is_empty));
        rows.map(|row| self.convert(row?))
    }

    fn convert(&self, Cells { line, mut values }: Cells) -> FileResult<Row> {
        let convert = |kind: ColumnType, text: Option<String>| {
            text.map_or(Some(Json::Null), |text| kind.convert(text))
                .ok_or_else(|| FileError::at(line, "the file changed while it was read"))
        };
        let key = self.key.map(|position| {
            let Column { index, name, kind, .. } = &self.columns[position];
            let text = &values[*index];
            match convert(kind.for_key(text.as_deref().unwrap_or_default()), text.clone())? {
                Json::Null => Err(FileError::at(line, format!("the key column {name} is empty"))
                    .hint("fill it in, or load the file without --key")),
                Json::String(text) => Ok(text),
                other => Ok(other.to_string()),
            }
        });
        let mut fields = Vec::with_capacity(self.columns.len());
        for Column { index, name, kind, .. } in &self.columns {
            fields.push((name.clone(), convert(*kind, values[*index].take())?));
        }
        Ok(Row { line, key: key.transpose()?, value: format!("{:#}", Json::Object(fields)) })
    }

    /// Returns labeled lines that say how the file is read, and what is left out.
    pub(super) fn description(&self) -> Vec<(&'static str, String)> {
        let mut format = format!("CSV, separated by {}", self.layout.delimiter_name());
        let has_commas = |column: &Column| {
            matches!(column.kind, ColumnType::Number { mark: DecimalMark::Comma, .. })
        };
        if self.columns.iter().any(has_commas) {
            format += ", with decimal commas";
        }
        let columns = self.columns.iter().map(|column| format!("{} {}", column.name, column.kind));
        let mut lines =
            vec![("format", format), ("columns", join_truncated(columns, LISTED_COLUMNS_MAX))];
        let mut skipped = Vec::new();
        if self.layout.header_line > 1 {
            let count = pluralize(self.layout.header_line - 1, "line");
            skipped.push(format!("{count} above the header"));
        }
        if self.empty_rows > 0 {
            skipped.push(pluralize(self.empty_rows, "empty row"));
        }
        skipped.extend(self.layout.last_line.map(|line| format!("the rows after line {line}")));
        if !skipped.is_empty() {
            lines.push(("skipped", skipped.join(", ")));
        }
        lines
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        self.columns.iter().flat_map(|column| column.warnings.clone())
    }
}

/// Rejects a row of sums, which would double the result of `SUM`.
fn reject_totals(row: &Cells, last_line: u64) -> FileResult<()> {
    let mut values = row.values.iter().flatten();
    let Some(label) = values.next() else { return Ok(()) };
    let is_total =
        TOTAL_LABELS.iter().any(|known| label.trim_end_matches(':').eq_ignore_ascii_case(known));
    if !is_total || !values.any(|value| numbers::is_number(value)) {
        return Ok(());
    }
    let line = row.line;
    let message = format!("the row starts with {}, and may be a row of sums", quoted(label));
    Err(FileError::at(line, message).hint(format!(
        "pass --last-line {} to skip it, or --last-line {last_line} to load it",
        line - 1
    )))
}

/// Returns the position of the column that an option names. Case matters only if it must.
fn find_column<'a>(
    names: impl Iterator<Item = &'a str>,
    option: &str,
    name: &str,
) -> FileResult<usize> {
    let names: Vec<&str> = names.collect();
    let lowercase = name.to_lowercase();
    let similar: Vec<usize> =
        (0..names.len()).filter(|index| names[*index].to_lowercase() == lowercase).collect();
    match (names.iter().position(|known| *known == name), &similar[..]) {
        (Some(index), _) | (None, &[index]) => Ok(index),
        _ => Err(FileError::new(format!("{option} names the unknown column {name}"))
            .hint(format!("the columns are {}", join_truncated(names, LISTED_COLUMNS_MAX)))),
    }
}
