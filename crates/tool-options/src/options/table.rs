//! Formats help as joptsimple does: names on the left and descriptions on the right, in 80 columns.
//! Performs no I/O.
//!
//! Each column is as wide as its widest entry, up to 39 characters for the left column. Text that
//! does not fit continues on a new line, indented by two spaces. Every line is padded with spaces
//! to the full width.

use super::breaks::pieces;
use super::parser::{Arity, OptionSpec};

const WIDTH: usize = 80;
const GAP: usize = 2;
const INDENT: &str = "  ";

pub(super) fn render(specs: &[OptionSpec]) -> String {
    let mut sorted: Vec<&OptionSpec> = specs.iter().collect();
    sorted.sort_by_key(|spec| spec.name);
    let any_required = specs.iter().any(|spec| spec.is_required);
    let header = if any_required { "Option (* = required)" } else { "Option" };
    let mut rows = vec![
        (header.to_owned(), "Description".to_owned()),
        ("-".repeat(header.len()), "-".repeat("Description".len())),
    ];
    rows.extend(sorted.iter().map(|spec| (left(spec), right(spec))));

    let (left_width, right_width) = widths(&rows);
    let wrapped: Vec<(String, String)> = rows
        .iter()
        .flat_map(|(left, right)| {
            let mut left = wrap(left, left_width);
            let mut right = wrap(right, right_width);
            let height = left.len().max(right.len());
            left.resize(height, String::new());
            right.resize(height, String::new());
            left.into_iter().zip(right)
        })
        .collect();

    let (left_width, right_width) = widths(&wrapped);
    let mut text = String::new();
    for (left, right) in wrapped {
        text.push_str(&format!("{left:left_width$}{:GAP$}{right:right_width$}\n", ""));
    }
    text
}

fn widths(rows: &[(String, String)]) -> (usize, usize) {
    let widest = |lengths: &mut dyn Iterator<Item = usize>| lengths.max().unwrap_or(0);
    let left = widest(&mut rows.iter().map(|(left, _)| left.chars().count()));
    let right = widest(&mut rows.iter().map(|(_, right)| right.chars().count()));
    let left = left.min((WIDTH - GAP) / 2);
    (left, right.min(WIDTH - left - GAP))
}

fn left(spec: &OptionSpec) -> String {
    let mark = if spec.is_required { "* " } else { "" };
    let dashes = if spec.name.len() > 1 { "--" } else { "-" };
    let short = spec.short_name.map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let mut text = format!("{mark}{short}{dashes}{}", spec.name);
    let (open, close) = match spec.arity {
        Arity::NoValue => return text,
        Arity::Value => ('<', '>'),
        Arity::OptionalValue => ('[', ']'),
    };
    let colon = if spec.value_description.is_empty() { "" } else { ": " };
    text.push_str(&format!(" {open}{}{colon}{}{close}", spec.value_type, spec.value_description));
    text
}

fn right(spec: &OptionSpec) -> String {
    let default = match spec.defaults.as_slice() {
        [] => return spec.description.clone(),
        [value] => value.clone(),
        values => format!("[{}]", values.join(", ")),
    };
    format!("{} (default: {default})", spec.description).trim().to_owned()
}

/// Wraps `text` to lines of the given width.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    // As with Java's `trim` and `split`, surrounding whitespace and trailing empty lines are
    // dropped.
    for line in text.trim_matches(|character| character <= ' ').split('\n') {
        let mut current = String::new();
        for piece in pieces(line) {
            if current.chars().count() + piece.chars().count() > width {
                lines.push(current.trim_end().to_owned());
                INDENT.clone_into(&mut current);
            }
            current.push_str(piece);
        }
        if !current.is_empty() {
            lines.push(current);
        }
    }
    lines
}
