//! SQL text for each engine.
//!
//! A query is generated once, as a template. Where the dialects differ, the template contains
//! `{text for Ottla|text for SQLite}`. Alternatives can be nested. Flink gets Ottla's text, unless
//! there is a third alternative.
//!
//! Alternatives only translate syntax and streaming. Only a view or a subscription has `[text]`.

use std::mem;
use std::str::Chars;

use ottla_sim_support::SimRng;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    /// Ottla, in a one-time query.
    Ottla,
    /// Ottla, in a view or a subscription.
    View,
    Sqlite,
    #[cfg(all(test, unix))]
    Flink,
    /// SQLite, which runs the text of a one-time query and only needs to be told where NULL sorts.
    OneTimeInSqlite,
}

impl Dialect {
    fn alternative(self) -> usize {
        match self {
            Self::Ottla | Self::View => 0,
            Self::Sqlite => 1,
            #[cfg(all(test, unix))]
            Self::Flink => 2,
            Self::OneTimeInSqlite => 3,
        }
    }
}

/// Returns a template with a different text for SQLite.
pub fn either(ottla: &str, sqlite: &str) -> String {
    format!("{{{ottla}|{sqlite}}}")
}

/// Returns a template with a different text for each dialect.
pub fn each(ottla: &str, sqlite: &str, flink: &str) -> String {
    format!("{{{ottla}|{sqlite}|{flink}}}")
}

/// Returns the words that follow a sort key. Only in Ottla is NULL the highest value by default.
pub fn sort_order(rng: &SimRng) -> String {
    let (words, nulls) = rng.pick(&[
        ("", " NULLS LAST"),
        (" ASC", " NULLS LAST"),
        (" DESC", " NULLS FIRST"),
        (" DESC", " NULLS FIRST"),
        (" NULLS FIRST", ""),
        (" DESC NULLS LAST", ""),
    ]);
    format!("{words}{{|{nulls}|{nulls}|{nulls}}}")
}

/// Returns a template in which only Flink has `before` and `after` around the text.
pub fn wrap_for_flink(before: &str, text: &str, after: &str) -> String {
    format!("{}{text}{}", each("", "", before), each("", "", after))
}

/// Returns a template in which only a view or a subscription has the text.
pub fn only_in_view(text: &str) -> String {
    format!("[{text}]")
}

/// Returns a template's text in one dialect.
pub fn render(template: &str, dialect: Dialect) -> String {
    choose_alternative(&mut template.chars(), dialect)
}

/// Reads alternatives up to their closing brace or bracket, or the end of the template.
fn choose_alternative(characters: &mut Chars<'_>, dialect: Dialect) -> String {
    let mut alternatives = Vec::new();
    let mut text = String::new();
    loop {
        match characters.next() {
            Some('{') => text += &choose_alternative(characters, dialect),
            Some('[') => {
                let optional = choose_alternative(characters, dialect);
                if dialect == Dialect::View {
                    text += &optional;
                }
            }
            Some('|') => alternatives.push(mem::take(&mut text)),
            Some('}' | ']') | None => break,
            Some(character) => text.push(character),
        }
    }
    alternatives.push(text);
    let index = dialect.alternative();
    alternatives.swap_remove(if index < alternatives.len() { index } else { 0 })
}

/// Returns a clause with a list of items, or nothing if the list is empty.
pub fn clause(keyword: &str, items: impl IntoIterator<Item = String>) -> String {
    let items = list(items);
    if items.is_empty() { items } else { format!(" {keyword} {items}") }
}

/// Joins items with commas.
pub fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(", ")
}
