//! Parses the foreign keys in the output of `SHOW CREATE TABLE`. Performs no I/O.

use super::tokens::{Cursor, Dialect, Token, tokens};
use crate::source::definition::TableName;

/// A foreign key. Column names are in lowercase.
#[derive(Debug)]
pub struct ForeignKey {
    pub columns: Vec<String>,
    pub parent: TableName,
    /// The parent's columns.
    pub referenced: Vec<String>,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
}

/// The effect of a change to a parent row on the rows that refer to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReferentialAction {
    Restrict,
    Cascade,
    /// `SET NULL` or `SET DEFAULT`.
    Set,
}

/// Returns the foreign keys that can change the rows of a table in `database`.
pub fn cascading_keys(sql: &str, database: &str) -> Vec<ForeignKey> {
    let tokens = tokens(sql, Dialect::default());
    let elements = tokens.iter().find_map(|token| match token {
        Token::Group(elements) => Some(Cursor(elements)),
        _ => None,
    });
    let keys = elements.into_iter().flat_map(Cursor::parts).filter_map(|part| key(part, database));
    keys.filter(|key| [key.on_delete, key.on_update] != [ReferentialAction::Restrict; 2]).collect()
}

fn key(mut cursor: Cursor<'_>, database: &str) -> Option<ForeignKey> {
    while !cursor.eat("FOREIGN KEY") {
        cursor.take()?;
    }
    let columns = names(&mut cursor)?;
    cursor.eat("REFERENCES");
    let first = cursor.name()?;
    let parent = if cursor.symbol('.') {
        TableName::new(first, cursor.name()?)
    } else {
        TableName::new(database, first)
    };
    Some(ForeignKey {
        columns,
        parent,
        referenced: names(&mut cursor)?,
        on_delete: action(cursor, "ON DELETE"),
        on_update: action(cursor, "ON UPDATE"),
    })
}

fn names(cursor: &mut Cursor<'_>) -> Option<Vec<String>> {
    cursor.group()?.parts().map(|mut part| part.name().map(str::to_lowercase)).collect()
}

fn action(mut cursor: Cursor<'_>, event: &str) -> ReferentialAction {
    while !cursor.eat(event) && cursor.take().is_some() {}
    if cursor.eat("CASCADE") {
        ReferentialAction::Cascade
    } else if cursor.eat("SET") {
        ReferentialAction::Set
    } else {
        ReferentialAction::Restrict
    }
}
