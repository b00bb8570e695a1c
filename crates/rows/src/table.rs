//! Text tables whose columns grow as rows arrive.
//!
//! A cell is wrapped only if its row does not fit the line, and each part that continues ends with
//! `…`. Numbers and times are never wrapped, because each part would look like a value.

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

const SEPARATOR: &str = " | ";
const CONTINUATION: char = '…';
/// Width below which a column is not shrunk.
const WIDTH_MIN: usize = 6;
/// Without a line width, a longer cell overflows its column, so that one large value does not pad
/// all the other rows.
const PADDED_WIDTH_MAX: usize = 200;
/// The width that [`Table::spread_columns`] divides if there is no line width.
const SPREAD_WIDTH: usize = 120;
/// The length of the longest decimal: 38 digits, a sign and a point.
const NUMBER_LENGTH_MAX: usize = 40;

/// A table that is formatted a few rows at a time.
pub struct Table {
    header: Vec<String>,
    columns: Vec<Column>,
    line_width: Option<usize>,
    has_written_header: bool,
}

#[derive(Clone)]
struct Column {
    width: usize,
    /// Width of the widest cell so far.
    content_width: usize,
    /// Width below which a number or a time would be wrapped.
    width_min: usize,
}

impl Table {
    /// Creates a table. `line_width` is the width of the terminal, or `None` to wrap nothing.
    #[must_use]
    pub fn new(header: Vec<String>, line_width: Option<usize>) -> Self {
        let columns = header.iter().map(|name| Column {
            width: 0,
            content_width: cell_width(name),
            width_min: WIDTH_MIN,
        });
        Self { columns: columns.collect(), header, line_width, has_written_header: false }
    }

    /// Divides the line equally among the columns, for a header that cannot wait for rows.
    pub fn spread_columns(&mut self) {
        let line_width = self.line_width.unwrap_or(SPREAD_WIDTH);
        let share = line_width.saturating_sub(self.separators_width()) / self.columns.len().max(1);
        for column in &mut self.columns {
            column.width = share.max(WIDTH_MIN);
        }
    }

    /// Formats rows. The header precedes the first rows, and is repeated if a column has shrunk.
    #[must_use]
    pub fn format_rows(&mut self, rows: &[Vec<String>]) -> String {
        for row in rows {
            self.columns.iter_mut().zip(row).for_each(|(column, cell)| column.measure(cell));
        }
        let old_columns = self.columns.clone();
        self.resize();
        let has_shrunk =
            self.columns.iter().zip(old_columns).any(|(new, old)| new.width < old.width);

        let mut text = String::new();
        if !self.has_written_header || has_shrunk {
            self.has_written_header = true;
            text += &self.format_row(&self.header);
            text += &self.format_rule();
        }
        text.extend(rows.iter().map(|row| self.format_row(row)));
        text
    }

    /// Widens the columns to their contents, and then shrinks the widest until the line fits.
    fn resize(&mut self) {
        let growth_max = self.line_width.unwrap_or(PADDED_WIDTH_MAX).max(NUMBER_LENGTH_MAX);
        for column in &mut self.columns {
            column.width = column.width.max(column.content_width.min(growth_max));
        }
        if self.excess_width() == 0 {
            return;
        }
        for column in &mut self.columns {
            column.width = column.width.min(column.content_width);
        }
        for _ in 0..self.excess_width() {
            let shrinkable =
                self.columns.iter_mut().filter(|column| column.width > column.width_min);
            let Some(widest) = shrinkable.max_by_key(|column| column.width) else { break };
            widest.width -= 1;
        }
    }

    fn excess_width(&self) -> usize {
        let cells_width: usize = self.columns.iter().map(|column| column.width).sum();
        let width = cells_width + self.separators_width();
        self.line_width.map_or(0, |line_width| width.saturating_sub(line_width))
    }

    fn separators_width(&self) -> usize {
        self.columns.len().saturating_sub(1) * SEPARATOR.len()
    }

    /// Formats a row, using as many lines as its tallest cell needs.
    fn format_row(&self, row: &[String]) -> String {
        // A deletion can have a cell after the last column.
        let width = |index: usize| self.columns.get(index).map(|column| column.width);
        let cells: Vec<Vec<String>> = row
            .iter()
            .enumerate()
            .map(|(index, cell)| wrap(cell, self.line_width.and(width(index))))
            .collect();
        let height = cells.iter().map(Vec::len).max().unwrap_or(0).max(1);
        let mut text = String::new();
        for line in 0..height {
            let parts = cells.iter().enumerate().map(|(index, cell)| {
                let part = cell.get(line).map_or("", String::as_str);
                let padding = width(index).unwrap_or(0).saturating_sub(part.width());
                format!("{part}{}", " ".repeat(padding))
            });
            text += parts.collect::<Vec<_>>().join(SEPARATOR).trim_end();
            text.push('\n');
        }
        text
    }

    /// Formats the line between the header and the rows.
    fn format_rule(&self) -> String {
        let parts: Vec<_> = self.columns.iter().map(|column| "-".repeat(column.width)).collect();
        parts.join("-+-") + "\n"
    }
}

impl Column {
    fn measure(&mut self, cell: &str) {
        let width = cell_width(cell);
        self.content_width = self.content_width.max(width);
        if is_number_or_time(cell) {
            self.width_min = self.width_min.max(width);
        }
    }
}

fn cell_width(cell: &str) -> usize {
    cell.lines().map(|line| line.width()).max().unwrap_or(0)
}

fn is_number_or_time(cell: &str) -> bool {
    cell.len() <= NUMBER_LENGTH_MAX
        && cell.bytes().all(|byte| byte.is_ascii_digit() || b"+-.:ETe".contains(&byte))
}

/// Splits a cell at its line breaks, and wherever a line exceeds `width`.
fn wrap(cell: &str, width: Option<usize>) -> Vec<String> {
    let mut parts = Vec::new();
    for line in cell.lines() {
        let Some(width) = width.filter(|width| line.width() > *width) else {
            parts.push(line.to_owned());
            continue;
        };
        let mut part = String::new();
        let mut used = 0;
        for character in line.chars() {
            let character_width = character.width().unwrap_or(0);
            // The last position is reserved for the continuation mark.
            if used + character_width >= width && !part.is_empty() {
                part.push(CONTINUATION);
                parts.push(std::mem::take(&mut part));
                used = 0;
            }
            part.push(character);
            used += character_width;
        }
        parts.push(part);
    }
    parts
}
