//! Formats tables to fit the terminal by shrinking wide columns and wrapping long cells.

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr};

/// Width below which a column is not shrunk.
const WIDTH_MIN: usize = 6;
/// Output width when there is no terminal.
const UNLIMITED: usize = usize::MAX;
/// Table width when there is no terminal and no initial rows to measure.
const WIDTH_WITHOUT_TERMINAL: usize = 120;

/// Returns the terminal's width, or `UNLIMITED` if there is no terminal.
pub(crate) fn terminal_width() -> usize {
    terminal_size::terminal_size().map_or(UNLIMITED, |(width, _)| usize::from(width.0).max(20))
}

/// Computes column widths so that a line, including separators, fits in `total`.
pub(crate) fn widths(header: &[String], rows: &[Vec<String>], total: usize) -> Vec<usize> {
    let widest = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column)).chain(header.get(column));
        cells.flat_map(|cell| cell.lines()).map(UnicodeWidthStr::width).max().unwrap_or(0)
    };
    let mut widths: Vec<usize> = (0..header.len()).map(widest).collect();
    let separators = header.len().saturating_sub(1) * 3;
    let mut excess = widths.iter().sum::<usize>().saturating_add(separators).saturating_sub(total);
    while excess > 0 {
        let Some(widest) = widths.iter_mut().max() else { break };
        if *widest <= WIDTH_MIN {
            break;
        }
        *widest -= 1;
        excess -= 1;
    }
    widths
}

/// Divides the width equally among the columns, for use before any row has arrived.
pub(crate) fn equal_widths(columns: usize, total: usize) -> Vec<usize> {
    let total = if total == UNLIMITED { WIDTH_WITHOUT_TERMINAL } else { total };
    let separators = columns.saturating_sub(1) * 3;
    let share = total.saturating_sub(separators) / columns.max(1);
    vec![share.max(WIDTH_MIN); columns]
}

/// Wraps a cell to `width`.
fn wrap(cell: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for line in cell.lines() {
        let mut part = String::new();
        let mut used = 0;
        for character in line.chars() {
            let character_width = character.width().unwrap_or(0);
            if used + character_width > width && !part.is_empty() {
                lines.push(std::mem::take(&mut part));
                used = 0;
            }
            part.push(character);
            used += character_width;
        }
        lines.push(part);
    }
    if lines.is_empty() {
        lines.push(String::new());
    }
    lines
}

/// Formats a row, using as many lines as its tallest cell needs.
pub(crate) fn row(cells: &[String], widths: &[usize]) -> String {
    let empty = String::new();
    let cells: Vec<Vec<String>> = widths
        .iter()
        .enumerate()
        .map(|(column, width)| wrap(cells.get(column).unwrap_or(&empty), (*width).max(1)))
        .collect();
    let height = cells.iter().map(Vec::len).max().unwrap_or(0);
    let mut text = String::new();
    for line in 0..height {
        let parts: Vec<String> = cells
            .iter()
            .zip(widths)
            .map(|(cell, width)| {
                let part = cell.get(line).map_or("", String::as_str);
                format!("{part}{}", " ".repeat(width.saturating_sub(part.width())))
            })
            .collect();
        text += parts.join(" | ").trim_end();
        text.push('\n');
    }
    text
}

/// Formats the separator between the header and the rows.
pub(crate) fn rule(widths: &[usize]) -> String {
    let parts: Vec<String> = widths.iter().map(|width| "-".repeat(*width)).collect();
    parts.join("-+-") + "\n"
}

/// Formats a complete table.
pub(crate) fn table(header: &[&str], rows: &[Vec<String>], total: usize) -> String {
    let header: Vec<String> = header.iter().map(|name| (*name).to_owned()).collect();
    let widths = widths(&header, rows, total);
    let mut text = row(&header, &widths) + &rule(&widths);
    rows.iter().for_each(|cells| text += &row(cells, &widths));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_line_is_wider_than_the_terminal() {
        let rows =
            vec![vec!["a".to_owned(), "x".repeat(50)], vec!["日本語".to_owned(), "b".to_owned()]];
        let text = table(&["K", "V"], &rows, 30);
        assert!(text.lines().all(|line| line.width() <= 30), "{text}");
        assert_eq!(text.matches('x').count(), 50);
        assert_eq!(table(&["A"], &[vec!["1".to_owned()]], UNLIMITED), "A\n-\n1\n");
    }

    #[test]
    fn columns_have_equal_widths_before_the_first_row() {
        assert_eq!(equal_widths(3, 30), [8, 8, 8]);
        assert_eq!(equal_widths(4, UNLIMITED).iter().sum::<usize>() + 9, 117);
        assert_eq!(equal_widths(9, 30), [WIDTH_MIN; 9]);
    }
}
