//! Renders Markdown reference tables for the manual. A test in the crate that defines the settings
//! compares the rendered page with the file, and rewrites the file during `cargo xtask docs`:
//!
//! ```ignore
//! #[path = "../../settings/tests/page/mod.rs"]
//! mod page;
//!
//! #[test]
//! fn the_page_of_keys_is_current() {
//!     page::check("configuration-clients.md", &format!("{HEAD}{}", ottla_settings::page::rows(KEYS)));
//! }
//! ```

use crate::key::{Effect, Key};
use crate::rule::Rule;

/// Renders a table with each setting's name, default, valid values and description. A setting with
/// no effect is marked, with the reason.
#[must_use]
pub fn rows<'k>(keys: impl IntoIterator<Item = &'k Key>) -> String {
    let rows = keys.into_iter().map(|key| row(key, &[]));
    table(&["Setting", "Default", "Values", "Description"], rows)
}

/// Like [`rows`], but with an extra column before the description. `column` is its heading, and
/// each setting is paired with its cell.
#[must_use]
pub fn rows_with<'k>(column: &str, keys: impl IntoIterator<Item = (&'k Key, String)>) -> String {
    let rows = keys.into_iter().map(|(key, cell)| row(key, &[cell]));
    table(&["Setting", "Default", "Values", column, "Description"], rows)
}

fn table(heads: &[&str], rows: impl Iterator<Item = String>) -> String {
    let rule = "|---".repeat(heads.len());
    format!("| {} |\n{rule}|\n{}", heads.join(" | "), rows.collect::<String>())
}

fn row(key: &Key, more: &[String]) -> String {
    let effect = match key.effect {
        Effect::Full => String::new(),
        Effect::None(reason) => format!(" **No effect**: {reason}."),
        Effect::Refused(reason) => format!(" **Rejected**: {reason}."),
    };
    let mut cells = vec![format!("`{}`", key.name), default_of(key), values_of(key)];
    cells.extend_from_slice(more);
    cells.push(format!("{}{effect}", key.doc).trim().to_owned());
    let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
    format!("| {} |\n", cells.join(" | "))
}

fn default_of(key: &Key) -> String {
    match key.default {
        None => "–".to_owned(),
        Some("") => "(empty)".to_owned(),
        // The type's maximum value.
        Some(max @ ("2147483647" | "9223372036854775807" | "1.7976931348623157E308")) => {
            format!("`{max}` (no limit)")
        }
        Some(text) => format!("`{text}`"),
    }
}

fn values_of(key: &Key) -> String {
    let kind = key.kind.name().to_lowercase();
    match key.rule {
        Rule::Any | Rule::AnyItems | Rule::NonEmpty | Rule::Own(_) => kind,
        Rule::AtLeast(min) => format!("{kind}, at least {min}"),
        Rule::Between(min, max) => format!("{kind}, {min} to {max}"),
        Rule::BetweenOr(min, max, other) => format!("{kind}, {min} to {max}, or {other}"),
        Rule::Fraction(min, max) => format!("{kind}, {min} to {max}"),
        Rule::OneOf(choices) | Rule::OneOfAnyCase(choices) => choices.join(", "),
        Rule::ListOf { items, empty } => {
            format!("list of {}{}", items.join(", "), if empty { ", or empty" } else { "" })
        }
        Rule::ThrottledReplicas => "list of partition:broker, or *".to_owned(),
    }
}
