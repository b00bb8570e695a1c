//! SQL text for both engines.
//!
//! A query is generated once, as a template. Where the dialects differ, the template contains
//! `{text for Ottla|text for SQLite}`. Alternatives can be nested.

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Ottla,
    Sqlite,
}

/// Returns a template with a different text for each dialect.
pub fn either(ottla: &str, sqlite: &str) -> String {
    format!("{{{ottla}|{sqlite}}}")
}

/// Returns a template's text in one dialect.
pub fn render(template: &str, dialect: Dialect) -> String {
    let mut text = String::new();
    let mut enclosing = Vec::new();
    for character in template.chars() {
        match character {
            '{' => enclosing.push(Dialect::Ottla),
            '|' => *enclosing.last_mut().expect("an alternative is open") = Dialect::Sqlite,
            '}' => drop(enclosing.pop()),
            _ if enclosing.iter().all(|branch| *branch == dialect) => text.push(character),
            _ => {}
        }
    }
    text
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
