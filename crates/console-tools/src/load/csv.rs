//! CSV as people save it. Each row becomes a JSON object with a field for each column.
//!
//! A column has one type in all rows, so the types are chosen only after the whole file was read.
//! If a file has two plausible readings, it is rejected with the option that selects one.
//!
//! # Layout
//! - `layout`: the delimiter, the header and the rows below it
//! - `column`: the types that a column's values fit
//! - `types`: the choice of each column's type
//! - `totals`: rows of sums
//! - `numbers`, `dates`: the notations of values

mod column;
mod dates;
mod layout;
mod numbers;
mod totals;
mod types;

use ottla_cluster_view::format::{join_truncated, pluralize};
use ottla_cluster_view::records::{EmptyField, FieldTypes};
use ottla_java::json::Json;

use self::column::ColumnProfile;
pub(super) use self::dates::DateOrder;
use self::layout::{Cells, Layout};
pub(super) use self::numbers::DecimalMark;
use self::totals::Totals;
use self::types::{Column, ColumnType};
use super::Row;
use super::cli::FileOptions;
use super::error::{FileError, FileResult};
use super::input::Input;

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
    pub(super) fn inspect(
        input: &Input,
        options: &FileOptions,
        fields: &FieldTypes,
    ) -> FileResult<Self> {
        let layout = Layout::detect(|| input.text(""), options)?;
        let mut profiles: Vec<_> = layout.names.iter().map(|_| ColumnProfile::default()).collect();
        let mut empty_rows = 0;
        let mut has_rows = false;
        let mut totals = Totals::default();
        for row in layout.rows(input.text("Reading the columns")) {
            let row = row?;
            if row.is_empty() {
                empty_rows += 1;
                continue;
            }
            has_rows = true;
            totals.add(&row, &profiles);
            for (profile, value) in profiles.iter_mut().zip(&row.values) {
                if let Some(value) = value {
                    profile.add(row.line, value);
                }
            }
        }
        if !has_rows {
            return Err(FileError::no_records());
        }
        if options.last_line.is_none() {
            totals.check()?;
        }
        let columns = types::choose(&layout, profiles, options, fields)?;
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
        for Column { index, name, kind, empty, .. } in &self.columns {
            match (convert(*kind, values[*index].take())?, empty) {
                (Json::Null, EmptyField::Absent) => {}
                (Json::Null, EmptyField::EmptyString) => fields.push((name.clone(), "".into())),
                (value, _) => fields.push((name.clone(), value)),
            }
        }
        Ok(Row { line, key: key.transpose()?, value: format!("{:#}", Json::Object(fields)) })
    }

    /// Returns labeled lines that say how the file is read, and what is left out.
    pub(super) fn description(&self) -> Vec<(&'static str, String)> {
        let mut format = match self.layout.names.len() {
            1 => "CSV with one column".to_owned(),
            _ => format!("CSV, separated by {}", self.layout.delimiter_name()),
        };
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
