//! Applies DDL clauses to a table definition. Performs no I/O.
//!
//! Clauses refer to columns by the names they had before the statement, so two columns can swap
//! names. `AFTER` and new keys use the new names.

use super::column::{ColumnPosition, DeclaredColumn, parse_default};
use super::table::{Clause, DeclaredKey};
use super::tokens::Cursor;
use crate::source::definition::{Column, DataType, Definition, Key, PRIMARY, is_same};

/// Maximum number of four-byte characters that an index can store without hashing.
const KEY_CHARACTERS_MAX: u32 = 768;

/// Columns paired with the names they had before the statement.
struct Columns(Vec<(Option<String>, Column)>);

/// Returns the definition after applying `clauses`. `database_charset` applies if the table
/// specifies no character set.
///
/// # Errors
/// The clauses cannot be applied, which means that the definition differs from the server's.
pub fn apply_clauses(
    table: &Definition,
    clauses: &[Clause],
    database_charset: Option<&str>,
) -> Result<Definition, String> {
    let old = table.columns.iter().map(|column| (Some(column.name.clone()), column.clone()));
    let mut columns = Columns(old.collect());
    let mut keys = table.keys.clone();
    let mut charset = table.charset.clone();
    let mut converts = false;
    for (index, clause) in clauses.iter().enumerate() {
        match clause {
            _ if is_repeated(clauses, index) => {}
            Clause::Charset { name, converts: all } => {
                charset = Some(name.clone()).filter(|name| name != "default");
                converts |= *all;
            }
            Clause::DropKey(name) => keys.retain(|key| !is_same(&key.name, name)),
            Clause::RenameKey { name, to } => {
                let renamed = keys.iter_mut().filter(|key| is_same(&key.name, name));
                renamed.for_each(|key| key.name.clone_from(to));
            }
            _ => columns.change_in_place(clause)?,
        }
    }
    let mut new_keys = Vec::new();
    for (index, clause) in clauses.iter().enumerate() {
        let former = (!is_repeated(clauses, index)).then_some(table);
        match clause {
            Clause::AddKey(key) => new_keys.push(key.clone()),
            _ => new_keys.extend(columns.add_or_move(former, clause)?.and_then(key_of)),
        }
    }
    let new_part = |name: &String| {
        let is_period = table.column(name).is_none();
        if is_period { Some(name.clone()) } else { columns.new_name(name) }
    };
    keys.retain_mut(|key| {
        let is_functional = key.columns.is_empty();
        key.columns = key.columns.iter().filter_map(new_part).collect();
        is_functional || !key.columns.is_empty()
    });
    let charset = charset.or(database_charset.map(str::to_owned));
    let mut columns: Vec<Column> = columns.0.into_iter().map(|(_, column)| column).collect();
    for column in columns.iter_mut().filter(|column| column.has_characters()) {
        if column.charset.as_ref().is_none_or(|own| converts && own != "binary") {
            column.charset.clone_from(&charset);
        }
    }
    let mut table = Definition { charset, columns, keys };
    new_keys.into_iter().for_each(|key| add_key(&mut table, key));
    let primary = table.keys.iter().filter(|key| key.name == PRIMARY).flat_map(|key| &key.columns);
    for name in primary {
        let found = table.columns.iter_mut().filter(|column| column.is(name));
        found.for_each(|column| column.is_optional = false);
    }
    Ok(table)
}

impl Columns {
    fn by_old_name(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(old, _)| old.as_ref().is_some_and(|old| is_same(old, name)))
    }

    fn by_new_name(&self, name: &str) -> Option<usize> {
        self.0.iter().position(|(_, column)| column.is(name))
    }

    /// Returns the new name of a key column. As on the server, a newly added column with the old
    /// name wins if it comes first.
    fn new_name(&self, name: &str) -> Option<String> {
        let mut columns = self.0.iter();
        let found =
            columns.find(|(old, column)| is_same(old.as_ref().unwrap_or(&column.name), name));
        found.map(|(_, column)| column.name.clone())
    }

    fn change_in_place(&mut self, clause: &Clause) -> Result<(), String> {
        let (Clause::Drop { name, .. } | Clause::Change { name, .. } | Clause::Rename { name, .. }) =
            clause
        else {
            return Ok(());
        };
        match (clause, self.by_old_name(name)) {
            (Clause::Drop { .. }, Some(index)) => _ = self.0.remove(index),
            (Clause::Drop { is_lenient: false, .. }, None) => return Err(unknown(name)),
            (Clause::Change { declared, .. }, Some(index)) => {
                self.0[index].1 = declared.column.clone();
            }
            (Clause::Rename { to, .. }, Some(index)) => self.0[index].1.name.clone_from(to),
            _ => {}
        }
        Ok(())
    }

    /// Returns the column that the clause declared, or `None` if the clause had no effect. `before`
    /// is the definition that the clause's names refer to.
    fn add_or_move<'a>(
        &mut self,
        before: Option<&Definition>,
        clause: &'a Clause,
    ) -> Result<Option<&'a DeclaredColumn>, String> {
        let (index, declared) = match clause {
            Clause::Add { declared, is_lenient } => {
                let name = &declared.column.name;
                let exists = self.by_new_name(name).is_some();
                if *is_lenient && (exists || before.and_then(|table| table.column(name)).is_some())
                {
                    return Ok(None);
                }
                if exists {
                    return Err(format!("the table already has a column {name}"));
                }
                self.0.push((None, declared.column.clone()));
                (self.0.len() - 1, declared)
            }
            Clause::Change { name, declared, is_lenient } => {
                match (before.and(self.by_old_name(name)), self.by_new_name(name)) {
                    (Some(index), _) => (index, declared),
                    _ if *is_lenient => return Ok(None),
                    // MariaDB allows changing a column that the same statement added.
                    (None, Some(index)) => {
                        self.0[index].1 = declared.column.clone();
                        (index, declared)
                    }
                    (None, None) => return Err(unknown(name)),
                }
            }
            Clause::Default { name, tokens } => {
                if let Some(index) = self.by_old_name(name).or_else(|| self.by_new_name(name)) {
                    let column = &mut self.0[index].1;
                    column.default = parse_default(&mut Cursor(tokens), column);
                }
                return Ok(None);
            }
            _ => return Ok(None),
        };
        if let Some(position) = &declared.position {
            let moved = self.0.remove(index);
            let index = match position {
                ColumnPosition::First => 0,
                ColumnPosition::After(name) => {
                    self.by_new_name(name).ok_or_else(|| unknown(name))? + 1
                }
            };
            self.0.insert(index, moved);
        }
        Ok(Some(declared))
    }
}

/// Returns true if an earlier clause changed a column of the same name. MariaDB then uses the
/// column that currently has that name.
fn is_repeated(clauses: &[Clause], index: usize) -> bool {
    let Clause::Change { name, .. } = &clauses[index] else { return false };
    clauses[..index].iter().any(
        |earlier| matches!(earlier, Clause::Change { name: other, .. } if is_same(name, other)),
    )
}

fn unknown(column: &str) -> String {
    format!("the table has no column {column}")
}

/// Returns the key declared inline in a column definition.
fn key_of(declared: &DeclaredColumn) -> Option<DeclaredKey> {
    (declared.is_primary || declared.is_unique).then(|| DeclaredKey {
        name: declared.is_primary.then(|| PRIMARY.to_owned()),
        parts: vec![(declared.column.name.clone(), true)],
        is_hashed: false,
    })
}

fn add_key(table: &mut Definition, key: DeclaredKey) {
    let is_taken = |name: &String| table.keys.iter().any(|key| is_same(&key.name, name));
    let mut columns = Vec::new();
    let mut is_hashed = key.is_hashed;
    for (name, is_whole) in &key.parts {
        // A key part that is not a column refers to a period. The key is not unique without it.
        let Some(column) = table.column(name) else {
            columns.push(name.clone());
            continue;
        };
        let is_large = matches!(column.data_type, DataType::Text | DataType::Blob);
        is_hashed |= *is_whole && (is_large || column.length > Some(KEY_CHARACTERS_MAX));
        columns.push(column.name.clone());
    }
    // The server names an index after its first column.
    let first = columns.first().cloned().unwrap_or_else(|| "functional_index".to_owned());
    let mut names = std::iter::once(first.clone()).chain((2..).map(|n| format!("{first}_{n}")));
    let name = key.name.or_else(|| names.find(|name| !is_taken(name))).unwrap_or_default();
    // A key from Debezium's history is treated as primary until the table gets a real primary key.
    table.keys.retain(|key| name != PRIMARY || key.name != PRIMARY);
    if !table.keys.iter().any(|key| is_same(&key.name, &name)) {
        table.keys.push(Key { name, columns, is_hashed });
    }
}
