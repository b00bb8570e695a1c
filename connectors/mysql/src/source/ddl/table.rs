//! Parses the clauses of `CREATE TABLE` and `ALTER TABLE`. Performs no I/O.

use super::column::{DeclaredColumn, parse_column};
use super::tokens::{Cursor, Token};
use crate::source::definition::{PRIMARY, TableName};

/// Keywords that start a table element other than a column or a unique key.
const OTHER_PARTS: [&str; 9] = [
    "INDEX",
    "KEY",
    "FULLTEXT",
    "SPATIAL",
    "VECTOR INDEX",
    "VECTOR KEY",
    "FOREIGN",
    "CHECK",
    "PERIOD FOR",
];

/// A change to a table. `is_lenient` means `IF EXISTS` or `IF NOT EXISTS`.
#[derive(Clone, Debug)]
pub enum Clause {
    Add {
        declared: DeclaredColumn,
        is_lenient: bool,
    },
    Change {
        name: String,
        declared: DeclaredColumn,
        is_lenient: bool,
    },
    Rename {
        name: String,
        to: String,
    },
    Drop {
        name: String,
        is_lenient: bool,
    },
    /// Sets the default to `tokens`, or drops it if there are no tokens.
    Default {
        name: String,
        tokens: Vec<Token>,
    },
    AddKey(DeclaredKey),
    DropKey(String),
    RenameKey {
        name: String,
        to: String,
    },
    /// Sets the character set of new columns, or of all columns if `converts` is set.
    Charset {
        name: String,
        converts: bool,
    },
    /// An operation on partitions or tablespaces that adds or removes rows, possibly also in a second table.
    UnloggedRows(UnloggedRows),
    /// A SQL mode or `IGNORE` that makes the server change the rows that do not fit the other
    /// clauses, instead of rejecting the statement.
    Coercion {
        deletes_duplicates: bool,
    },
}

impl Clause {
    /// Returns the old and the new name of a column that the clause may rename.
    pub fn renamed_column(&self) -> Option<(&str, &str)> {
        match self {
            Clause::Change { name, declared, .. } => Some((name, &declared.column.name)),
            Clause::Rename { name, to } => Some((name, to)),
            _ => None,
        }
    }
}

/// An operation on partitions or tablespaces.
#[derive(Clone, Debug)]
pub struct UnloggedRows {
    pub other_table: Option<TableName>,
    /// Whether the altered table can gain rows.
    pub adds_rows: bool,
    /// Whether the other table is created with the altered table's definition.
    pub creates_other_table: bool,
    /// Whether the operation only discards rows.
    pub is_truncation: bool,
    /// The partition that is exchanged with the other table.
    pub partition: Option<String>,
}

impl UnloggedRows {
    /// Returns true if the other table receives the rows of a partition.
    pub fn fills_other_table(&self) -> bool {
        self.creates_other_table || self.partition.is_some()
    }
}

/// A unique index as declared in a statement.
#[derive(Clone, Debug)]
pub struct DeclaredKey {
    pub name: Option<String>,
    /// Each column's name, and whether the whole value is indexed rather than a prefix. Empty for a
    /// functional index.
    pub parts: Vec<(String, bool)>,
    pub is_hashed: bool,
}

/// Parses the parenthesized elements of `CREATE TABLE` or `ADD`.
///
/// # Errors
/// An element cannot be parsed.
pub fn parts(group: Cursor<'_>, is_lenient: bool) -> Result<Vec<Clause>, String> {
    group.parts().filter_map(|cursor| part(cursor, is_lenient).transpose()).collect()
}

fn part(mut cursor: Cursor<'_>, is_lenient: bool) -> Result<Option<Clause>, String> {
    let mut constraint = None;
    if cursor.eat("CONSTRAINT") {
        cursor.eat("IF NOT EXISTS");
        if !cursor.is_at(&["PRIMARY", "UNIQUE", "FOREIGN", "CHECK"]) {
            constraint = cursor.name();
        }
    }
    if cursor.eat("PRIMARY KEY") {
        let key = DeclaredKey { name: Some(PRIMARY.to_owned()), ..key(cursor, None) };
        return Ok(Some(Clause::AddKey(key)));
    }
    if cursor.eat_any(&["UNIQUE KEY", "UNIQUE INDEX", "UNIQUE"]) {
        return Ok(Some(Clause::AddKey(key(cursor, constraint))));
    }
    if cursor.is_at(&OTHER_PARTS) {
        return Ok(None);
    }
    Ok(Some(Clause::Add { declared: parse_column(cursor)?, is_lenient }))
}

/// Parses an index definition, starting at its name. `fallback` is used if it has no name.
pub fn key(mut cursor: Cursor<'_>, fallback: Option<&str>) -> DeclaredKey {
    cursor.eat("IF NOT EXISTS");
    let name = if cursor.is_at(&["USING"]) { None } else { cursor.name() };
    let mut group = None;
    let mut is_hashed = false;
    while !cursor.0.is_empty() {
        if cursor.eat("USING HASH") {
            is_hashed = true;
        } else if let Some(found) = cursor.group() {
            group.get_or_insert(found);
        } else {
            cursor.take();
        }
    }
    let part = |mut part: Cursor<'_>| Some((part.name()?.to_owned(), part.group().is_none()));
    let parts = group.and_then(|group| group.parts().map(part).collect::<Option<Vec<_>>>());
    let name = name.or(fallback).map(str::to_owned);
    DeclaredKey { name, parts: parts.unwrap_or_default(), is_hashed }
}

/// Parses an `ALTER TABLE` clause other than a table rename.
///
/// # Errors
/// The clause affects columns but cannot be parsed.
pub fn clause(mut cursor: Cursor<'_>) -> Result<Vec<Clause>, String> {
    let name = |cursor: &mut Cursor<'_>| {
        cursor.name().map(str::to_owned).ok_or_else(|| "a clause lacks a name".to_owned())
    };
    if cursor.eat_any(&["ADD SYSTEM VERSIONING", "DROP SYSTEM VERSIONING"]) {
        return Err("system versioning changes hidden columns".to_owned());
    }
    let others =
        ["ADD PARTITION", "DROP PARTITION", "DROP FOREIGN", "DROP CHECK", "DROP PERIOD FOR"];
    if cursor.is_at(&others) || cursor.is_at(&["ALTER INDEX", "ALTER KEY", "ALTER CHECK"]) {
        return Ok(Vec::new());
    }
    let clause = if cursor.eat_any(&["ADD COLUMN", "ADD"]) {
        let is_lenient = cursor.eat("IF NOT EXISTS");
        return parts(cursor.group().unwrap_or(cursor), is_lenient);
    } else if cursor.eat("DROP PRIMARY KEY") {
        Clause::DropKey(PRIMARY.to_owned())
    } else if cursor.eat_any(&["DROP INDEX", "DROP KEY", "DROP CONSTRAINT"]) {
        cursor.eat("IF EXISTS");
        Clause::DropKey(name(&mut cursor)?)
    } else if cursor.eat_any(&["DROP COLUMN", "DROP"]) {
        let is_lenient = cursor.eat("IF EXISTS");
        Clause::Drop { name: name(&mut cursor)?, is_lenient }
    } else if cursor.eat_any(&["CHANGE COLUMN", "CHANGE"]) {
        let is_lenient = cursor.eat("IF EXISTS");
        Clause::Change { name: name(&mut cursor)?, declared: parse_column(cursor)?, is_lenient }
    } else if cursor.eat_any(&["MODIFY COLUMN", "MODIFY"]) {
        let is_lenient = cursor.eat("IF EXISTS");
        let declared = parse_column(cursor)?;
        Clause::Change { name: declared.column.name.clone(), declared, is_lenient }
    } else if cursor.is_at(&["RENAME COLUMN", "RENAME INDEX", "RENAME KEY"]) {
        let is_column = cursor.eat("RENAME COLUMN");
        cursor.eat_any(&["RENAME INDEX", "RENAME KEY"]);
        cursor.eat("IF EXISTS");
        let from = name(&mut cursor)?;
        cursor.eat("TO");
        match (is_column, name(&mut cursor)?) {
            (true, to) => Clause::Rename { name: from, to },
            (false, to) => Clause::RenameKey { name: from, to },
        }
    } else if cursor.eat_any(&["ALTER COLUMN", "ALTER"]) {
        cursor.eat("IF EXISTS");
        let name = name(&mut cursor)?;
        if !cursor.eat_any(&["SET DEFAULT", "DROP DEFAULT"]) {
            return Ok(Vec::new());
        }
        Clause::Default { name, tokens: cursor.0.to_vec() }
    } else {
        let converts = cursor.eat("CONVERT TO");
        let Some(name) = cursor.charset_option() else { return Ok(Vec::new()) };
        Clause::Charset { name, converts }
    };
    Ok(vec![clause])
}
