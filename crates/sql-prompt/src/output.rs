//! Prints rows in the selected output format.

use std::io::Write as _;

use ottla_sql::json::Json;

use crate::table;

/// An output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Table,
    /// One JSON object per row, each on its own line.
    Json,
    Csv,
}

impl Format {
    pub fn from_name(name: &str) -> Option<Self> {
        match name.to_ascii_lowercase().as_str() {
            "table" | "tabular" => Some(Self::Table),
            "json" => Some(Self::Json),
            "csv" => Some(Self::Csv),
            _ => None,
        }
    }
}

/// Writes to standard output. Returns false if it is closed.
pub(crate) fn print(text: &str) -> bool {
    let mut out = std::io::stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).is_ok()
}

/// Formats a value for a table cell.
pub(crate) fn cell(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        other => format!("{other:#}"),
    }
}

/// Prints rows as they arrive.
pub(crate) struct RowPrinter {
    format: Format,
    columns: Vec<String>,
    widths: Option<Vec<usize>>,
    /// Whether the result has ended, so that column widths need not allow for further rows.
    pub is_complete: bool,
}

impl RowPrinter {
    pub fn new(format: Format, columns: Vec<String>) -> Self {
        Self { format, columns, widths: None, is_complete: false }
    }

    /// Prints rows. The first call fixes the column widths. Returns false if standard output is
    /// closed.
    pub fn print(&mut self, rows: &[Vec<Json>]) -> bool {
        let mut text = String::new();
        match self.format {
            Format::Table => {
                let cells: Vec<Vec<String>> =
                    rows.iter().map(|row| row.iter().map(cell).collect()).collect();
                let widths = match &self.widths {
                    Some(widths) => widths,
                    None => {
                        let total = table::terminal_width();
                        let widths = if cells.is_empty() && !self.is_complete {
                            table::equal_widths(self.columns.len(), total)
                        } else {
                            table::widths(&self.columns, &cells, total)
                        };
                        text += &table::row(&self.columns, &widths);
                        text += &table::rule(&widths);
                        self.widths.insert(widths)
                    }
                };
                cells.iter().for_each(|cells| text += &table::row(cells, widths));
            }
            Format::Json => {
                for row in rows {
                    let members = self.columns.iter().cloned().zip(row.iter().cloned());
                    text += &format!("{:#}\n", Json::Object(members.collect()));
                }
            }
            Format::Csv => {
                if self.widths.is_none() {
                    self.widths = Some(Vec::new());
                    text += &csv(self.columns.iter().cloned());
                }
                for row in rows {
                    let value = |value: &Json| match value {
                        Json::Null => String::new(),
                        other => cell(other),
                    };
                    text += &csv(row.iter().map(value));
                }
            }
        }
        print(&text)
    }
}

/// Formats a CSV line, quoting values where necessary.
fn csv(values: impl Iterator<Item = String>) -> String {
    let quoted = values.map(|value| {
        if value.contains([',', '"', '\n', '\r']) {
            format!("\"{}\"", value.replace('"', "\"\""))
        } else {
            value
        }
    });
    quoted.collect::<Vec<_>>().join(",") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_with_commas_are_quoted() {
        let values = ["a", "b,c", "d\"e"].map(str::to_owned).into_iter();
        assert_eq!(csv(values), "a,\"b,c\",\"d\"\"e\"\n");
    }
}
