//! JSON Lines.

use ottla_java::json::Json;

use crate::row::Row;
use crate::text::is_hidden;

/// The member that marks a deletion. The prefix keeps it apart from the names of columns.
const TOMBSTONE_MEMBER: &str = "@tombstone";

/// Formats a value as one line, escaping characters that could control a terminal.
#[must_use]
pub fn line(value: &Json) -> String {
    let text = format!("{value:#}");
    let mut line = String::with_capacity(text.len() + 1);
    for character in text.chars() {
        if is_hidden(character) {
            line.push_str(&format!("\\u{:04X}", u32::from(character)));
        } else {
            line.push(character);
        }
    }
    line.push('\n');
    line
}

/// Formats a row as an object with one member per column.
pub(crate) fn row_line(columns: &[String], row: &Row) -> String {
    let mut members: Vec<_> = columns.iter().cloned().zip(row.values.iter().cloned()).collect();
    if row.is_deletion {
        members.push((TOMBSTONE_MEMBER.to_owned(), Json::Boolean(true)));
    }
    line(&Json::Object(members))
}
