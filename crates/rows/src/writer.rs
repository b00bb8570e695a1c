//! Formats a result's header and rows.

use ottla_java::json::Json;

use crate::row::Row;
use crate::table::Table;
use crate::text::visible;
use crate::{csv, json};

/// An output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Table,
    /// One JSON object per row, each on its own line.
    Json,
    /// CSV with exact values.
    Csv,
    /// CSV that is safe to open in a spreadsheet. A file should start with
    /// [`csv::BYTE_ORDER_MARK`].
    Spreadsheet,
}

impl Format {
    /// The names of the formats, for messages.
    pub const NAMES: &str = "table, json, csv or spreadsheet";

    /// Parses a format's name, ignoring case.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        match name.to_ascii_lowercase().as_str() {
            "table" | "tabular" => Some(Self::Table),
            "json" => Some(Self::Json),
            "csv" => Some(Self::Csv),
            "spreadsheet" => Some(Self::Spreadsheet),
            _ => None,
        }
    }
}

/// Formats the rows of one result as they arrive.
pub struct RowWriter {
    layout: Layout,
}

enum Layout {
    Table(Table),
    Json { columns: Vec<String> },
    Csv { pending_header: Option<Row>, line: fn(&Row) -> String },
}

impl RowWriter {
    /// Creates a writer. `line_width` is the width of the terminal, if a table has to fit one.
    #[must_use]
    pub fn new(format: Format, columns: Vec<String>, line_width: Option<usize>) -> Self {
        let layout = match format {
            Format::Table => {
                let header = columns.iter().map(|name| visible(name).into_owned()).collect();
                Layout::Table(Table::new(header, line_width))
            }
            Format::Json => Layout::Json { columns },
            Format::Csv => Layout::csv(columns, csv::exact_line),
            Format::Spreadsheet => Layout::csv(columns, csv::spreadsheet_line),
        };
        Self { layout }
    }

    /// Leaves room in a table for rows that have not arrived when its header is written.
    pub fn spread_columns(&mut self) {
        if let Layout::Table(table) = &mut self.layout {
            table.spread_columns();
        }
    }

    /// Formats the next rows. The first call also returns the header, even without rows.
    #[must_use]
    pub fn format_rows(&mut self, rows: &[Row]) -> String {
        match &mut self.layout {
            Layout::Table(table) => {
                table.format_rows(&rows.iter().map(visible_cells).collect::<Vec<_>>())
            }
            Layout::Json { columns } => {
                rows.iter().map(|row| json::row_line(columns, row)).collect()
            }
            Layout::Csv { pending_header, line } => {
                pending_header.take().iter().chain(rows).map(*line).collect()
            }
        }
    }
}

impl Layout {
    fn csv(columns: Vec<String>, line: fn(&Row) -> String) -> Self {
        let header = Row::new(columns.into_iter().map(Json::String).collect());
        Self::Csv { pending_header: Some(header), line }
    }
}

/// Returns cells that cannot control a terminal, or pass for several rows.
fn visible_cells(row: &Row) -> Vec<String> {
    row.cells().iter().map(|cell| visible(cell).into_owned()).collect()
}
