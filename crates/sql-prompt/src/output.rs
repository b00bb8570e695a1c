//! Standard output for results, and standard error for everything else.

use std::io::{IsTerminal as _, Write as _, stdout};

use ottla_rows::csv::{BYTE_ORDER_MARK, spreadsheet_line};
use ottla_rows::text::visible_lines;
use ottla_rows::{Format, Row, RowWriter, entities, json, response};
use ottla_sql_language::json::Json;
use ottla_tool_options::output::plain_error;

use crate::error::ShellError;

/// A narrower terminal is treated as having this width.
const TERMINAL_WIDTH_MIN: usize = 20;

/// Writes results in the selected format.
pub(crate) struct Output {
    pub format: Format,
    has_written: bool,
}

impl Output {
    pub fn new(format: Format) -> Self {
        Self { format, has_written: false }
    }

    /// Returns true if a person is reading a table, rather than a program.
    pub fn is_table_on_terminal(&self) -> bool {
        self.format == Format::Table && stdout().is_terminal()
    }

    pub fn row_writer(&self, columns: Vec<String>) -> RowWriter {
        RowWriter::new(self.format, columns, line_width())
    }

    /// Writes text that is already in the selected format.
    pub fn write(&mut self, text: &str) -> Result<(), ShellError> {
        if self.format == Format::Spreadsheet && !self.has_written && !stdout().is_terminal() {
            print(BYTE_ORDER_MARK)?;
        }
        self.has_written = true;
        print(text)
    }

    /// Writes a result that has no columns, such as a description or the lines of `PRINT`.
    pub fn write_text(&mut self, text: &str) -> Result<(), ShellError> {
        if self.format != Format::Spreadsheet {
            return self.write(text);
        }
        let lines: String =
            text.lines().map(|line| spreadsheet_line(&Row::new(vec![line.into()]))).collect();
        self.write(&lines)
    }

    /// Reports a statement's success. Only tables share standard output with such messages.
    pub fn write_status(&mut self, message: &str) -> Result<(), ShellError> {
        if self.format == Format::Table {
            return self.write(&format!("{}\n", visible_lines(message)));
        }
        report(message);
        Ok(())
    }

    /// Writes an entity of a `/ksql` response, followed by its warnings.
    pub fn write_entity(&mut self, entity: &Json) -> Result<(), ShellError> {
        let outcome = self.write_entity_content(entity);
        response::warnings(entity).for_each(|message| warn(&message));
        outcome
    }

    fn write_entity_content(&mut self, entity: &Json) -> Result<(), ShellError> {
        if self.format == Format::Json {
            return self.write(&json::line(entity));
        }
        if let Some(message) = entities::status(entity) {
            return self.write_status(&message);
        }
        match entities::rows(entity) {
            Some((header, rows)) if self.format != Format::Table => {
                let columns = header.into_iter().map(str::to_owned).collect();
                let rows: Vec<_> = rows.into_iter().map(list_row).collect();
                let text = self.row_writer(columns).format_rows(&rows);
                self.write(&text)
            }
            _ => self.write_text(&visible_lines(&entities::format_entity(entity, line_width()))),
        }
    }
}

/// Converts an item of a list, in which an empty cell is an absent value.
fn list_row(cells: Vec<String>) -> Row {
    let value = |cell: String| if cell.is_empty() { Json::Null } else { Json::String(cell) };
    Row::new(cells.into_iter().map(value).collect())
}

/// Returns the width of the terminal, or `None` if standard output is a file or a pipe.
pub(crate) fn line_width() -> Option<usize> {
    let (width, _) = terminal_size::terminal_size_of(stdout())?;
    Some(usize::from(width.0).max(TERMINAL_WIDTH_MIN))
}

/// Writes to standard output.
pub(crate) fn print(text: &str) -> Result<(), ShellError> {
    let mut out = stdout().lock();
    out.write_all(text.as_bytes()).and_then(|()| out.flush()).map_err(ShellError::Output)
}

/// Writes a warning to standard error.
pub(crate) fn warn(message: &str) {
    for line in message.lines() {
        report(format_args!("warning: {line}"));
    }
}

/// Writes a message to standard error. A server's message can quote the data of a record.
pub(crate) fn report(message: impl std::fmt::Display) {
    plain_error(visible_lines(&message.to_string().replace("\r\n", "\n")));
}
