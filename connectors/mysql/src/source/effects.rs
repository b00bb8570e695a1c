//! Determines what a DDL statement does to existing rows, for which the binlog has no row events.
//! Performs no I/O.

use std::collections::BTreeSet;

use super::catalog::Catalog;
use super::ddl::{Clause, DeclaredColumn, Statement, UnloggedRows};
use super::definition::{Column, DataType, TableName, is_same};
use super::lineage;

/// A change to the rows under a table's name.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// No row remains.
    Emptied,
    /// Some rows are removed.
    Reduced,
    /// Any row may be removed, added or changed.
    Replaced,
    /// The rows remain, and events have new values under these column names.
    Altered(Vec<String>),
}

impl Effect {
    /// Returns true if events have new values under this column name.
    pub fn changes(&self, column: &str) -> bool {
        matches!(self, Effect::Altered(columns) if columns.iter().any(|name| name == column))
    }

    /// Returns true if every record key stays the same, given the key's columns before and after the
    /// statement.
    pub fn keeps_key(&self, old: &[&str], new: &[&str]) -> bool {
        old == new && !new.iter().any(|column| self.changes(column))
    }
}

/// Returns the effects of a statement that has not been applied to the catalog yet.
///
/// A name that a table gives up is not affected until it gets a new table. The rows still exist, and
/// a migration may take two statements to swap tables.
pub fn of(statement: &Statement, catalog: &Catalog) -> Vec<(TableName, Effect)> {
    let emptied = |name: &TableName| (name.clone(), Effect::Emptied);
    let emptied_database = |database: &str| catalog.names_in(database).map(emptied).collect();
    let effects: Vec<(TableName, Effect)> = match statement {
        Statement::CreateTable { name, if_not_exists, .. }
            if catalog.was_renamed(name) || (!if_not_exists && catalog.table(name).is_some()) =>
        {
            vec![emptied(name)]
        }
        Statement::DropTables(names) => names.iter().map(emptied).collect(),
        Statement::DropDatabase(name)
        | Statement::CreateDatabase { name, if_not_exists: false, .. } => emptied_database(name),
        Statement::RenameTables(pairs) => {
            let mut taken = BTreeSet::new();
            for (from, to) in pairs {
                taken.remove(&catalog.folded(from));
                taken.insert(catalog.folded(to));
            }
            taken.into_iter().map(|name| (name, Effect::Replaced)).collect()
        }
        Statement::AlterTable { name, to: Some(to), .. }
            if catalog.folded(name) != catalog.folded(to) =>
        {
            vec![(to.clone(), Effect::Replaced)]
        }
        Statement::AlterTable { name, clauses: Ok(clauses), .. } => match clauses.as_slice() {
            [Clause::UnloggedRows(operation)] => of_partitions(name, operation),
            _ => vec![(name.clone(), of_clauses(name, clauses, catalog))],
        },
        _ => Vec::new(),
    };
    let folded = effects.into_iter().map(|(name, effect)| (catalog.folded(&name), effect));
    // An online schema change logs the rows of its new table, and soon drops the old table.
    let is_lasting = |name: &TableName| lineage::originals(name).next().is_none();
    folded.filter(|(name, effect)| *effect == Effect::Emptied || is_lasting(name)).collect()
}

fn of_partitions(name: &TableName, operation: &UnloggedRows) -> Vec<(TableName, Effect)> {
    let own = if operation.adds_rows { Effect::Replaced } else { Effect::Reduced };
    let other = if operation.fills_other_table() { Effect::Replaced } else { Effect::Emptied };
    let other = operation.other_table.clone().map(|table| (table, other));
    std::iter::once((name.clone(), own)).chain(other).collect()
}

fn of_clauses(name: &TableName, clauses: &[Clause], catalog: &Catalog) -> Effect {
    let has = |test: fn(&Clause) -> bool| clauses.iter().any(test);
    let adds_key = has(|clause| match clause {
        Clause::Add { declared, .. } | Clause::Change { declared, .. } => {
            declared.is_primary || declared.is_unique
        }
        clause => matches!(clause, Clause::AddKey(_)),
    });
    if adds_key && has(|clause| matches!(clause, Clause::Coercion { deletes_duplicates: true })) {
        return Effect::Replaced;
    }
    let coerces = has(|clause| matches!(clause, Clause::Coercion { .. }));
    let old = catalog.table(name).cloned().unwrap_or_default();
    let former_columns = catalog.lineage(name).former_columns;
    let mut changed = Vec::new();
    for clause in clauses {
        match clause {
            Clause::Add { declared: DeclaredColumn { column, .. }, is_lenient: true }
                if old.column(&column.name).is_some() => {}
            // A copy may still have the values of an earlier column with this name.
            Clause::Add { declared: declared @ DeclaredColumn { column, .. }, .. }
                if !column.is_optional
                    || declared.has_default
                    || declared.is_generated
                    || old.column(&column.name).is_some()
                    || former_columns.iter().any(|former| column.is(former)) =>
            {
                changed.push(column.name.clone());
            }
            Clause::Rename { name, to } if name != to => {
                changed.push(to.clone());
            }
            Clause::Change { name, declared: declared @ DeclaredColumn { column, .. }, .. } => {
                let Some(old) = old.column(name) else { continue };
                let charset = column.charset.as_deref();
                let is_kept = !declared.is_generated
                    && keeps_values(old, column, coerces)
                    && charset.is_none_or(|charset| keeps_text(old, charset, coerces));
                if !is_kept || old.name != column.name {
                    changed.push(column.name.clone());
                }
            }
            Clause::Charset { name, converts: true } => {
                let lossy = old.columns.iter().filter(|old| !keeps_text(old, name, coerces));
                changed.extend(lossy.map(|column| column.name.clone()));
            }
            _ => {}
        }
    }
    Effect::Altered(changed)
}

/// Returns true if a column's new type leaves all its values as they are. Unless the server
/// `coerces` the values that do not fit, it rejects the statement.
fn keeps_values(old: &Column, new: &Column, coerces: bool) -> bool {
    use DataType::{
        Binary, Bit, Blob, Char, DateTime, Decimal, Double, Enum, Float, Integer, Set, Text, Time,
        Timestamp, VarBinary, VarChar,
    };
    // These columns replace null, and the first also zero, in every SQL mode.
    let fills_nulls = old.is_optional && !new.is_optional;
    if (new.is_auto_increment && !old.is_auto_increment)
        || (fills_nulls && (coerces || new.data_type == Timestamp))
    {
        return false;
    }
    let has_range = old.is_unsigned() || !new.is_unsigned();
    let fits = |is_wide_enough: bool| is_wide_enough || !coerces;
    match (old.stored_type(), new.stored_type()) {
        (Integer(from), Integer(to)) => {
            fits(has_range && from + u8::from(old.is_unsigned() && !new.is_unsigned()) <= to)
        }
        (Decimal, Decimal) => old.scale == new.scale && fits(has_range && old.length <= new.length),
        (Char, Char) | (Char | VarChar, VarChar) | (VarBinary, VarBinary) => {
            fits(old.length <= new.length)
        }
        (Char | VarChar | Text, Text) | (VarBinary | Blob, Blob) => {
            fits(capacity(old) <= capacity(new))
        }
        (Text, VarChar) | (Blob, VarBinary) => fits(false),
        (Enum, Enum) => old.labels.iter().all(|label| new.labels.contains(label)),
        // The order of the labels is the order of a value's members.
        (Set, Set) => new.labels.starts_with(&old.labels),
        (from @ (Time | DateTime | Timestamp | Float | Double | Bit | Binary), to) => {
            from == to
                && old.length.unwrap_or(0) == new.length.unwrap_or(0)
                && old.scale == new.scale
        }
        (from, to) => from == to,
    }
}

/// Returns a number that orders the string types by their maximum length.
fn capacity(column: &Column) -> u8 {
    match column.type_name.as_str() {
        name if name.starts_with("TINY") => 0,
        "LONGTEXT" | "LONGBLOB" => 3,
        name if name.starts_with("MEDIUM") || name.starts_with("LONG") => 2,
        _ => 1,
    }
}

/// Returns true if converting a column to this character set leaves all its values as they are.
fn keeps_text(old: &Column, charset: &str, coerces: bool) -> bool {
    let Some(former) = old.charset.as_deref().filter(|former| *former != "binary") else {
        return true;
    };
    is_same(former, charset) || charset == "utf8mb4" || (!coerces && charset != "binary")
}

#[cfg(test)]
mod tests {
    use super::super::ddl::Dialect;
    use super::*;

    fn last_effects(statements: &str, coerces: bool) -> Vec<(TableName, Effect)> {
        let create = "CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(9), b DECIMAL(6, 2), \
                      c DATETIME(3), d ENUM('x', 'y'), e TIMESTAMP NULL) CHARSET latin1";
        let dialect = Dialect { coerces, ..Dialect::default() };
        let mut catalog = Catalog::default();
        let mut last = Vec::new();
        for sql in [create].into_iter().chain(statements.split("; ")) {
            let statement = Statement::parse(sql, "d", dialect);
            last = of(&statement, &catalog);
            catalog.apply(statement, sql);
        }
        last
    }

    /// Describes the effects of the last statement.
    fn effects(statements: &str, coerces: bool) -> String {
        let last = last_effects(statements, coerces);
        let describe = |(name, effect): (TableName, Effect)| match effect {
            Effect::Altered(columns) => columns.concat(),
            effect => format!("{} {effect:?}", name.table),
        };
        last.into_iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn tables_and_partitions_take_their_rows_with_them() {
        for (statements, expected) in [
            ("DROP TABLE t", "t Emptied"),
            ("DROP DATABASE d", "t Emptied"),
            ("CREATE OR REPLACE TABLE t (id INT)", "t Emptied"),
            ("CREATE TABLE IF NOT EXISTS t (id INT)", ""),
            ("CREATE DATABASE IF NOT EXISTS d", ""),
            ("CREATE TABLE u LIKE t", ""),
            ("RENAME TABLE t TO u", "u Replaced"),
            ("RENAME TABLE t TO u; CREATE TABLE IF NOT EXISTS t LIKE u", "t Emptied"),
            ("RENAME TABLE t TO u; CREATE TABLE t LIKE u; CREATE TABLE IF NOT EXISTS t LIKE u", ""),
            ("RENAME TABLE t TO v, u TO t, v TO u", "t Replaced, u Replaced"),
            ("RENAME TABLE t TO _t_old, _t_new TO t", "t Replaced"),
            ("ALTER TABLE t ADD z INT, RENAME TO u", "u Replaced"),
            ("ALTER TABLE t DROP PARTITION p", "t Reduced"),
            ("ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u", "t Replaced, u Replaced"),
            ("ALTER TABLE t CONVERT PARTITION p TO TABLE u", "t Reduced, u Replaced"),
            ("ALTER TABLE t CONVERT TABLE u TO PARTITION p", "t Replaced, u Emptied"),
            ("ALTER IGNORE TABLE t ADD UNIQUE (a)", "t Replaced"),
        ] {
            assert_eq!(effects(statements, false), expected, "{statements}");
        }
    }

    #[test]
    fn only_an_untouched_key_is_kept() {
        for (clauses, old, new, expected) in [
            ("RENAME COLUMN ID TO k", "id", "k", false),
            ("RENAME COLUMN a TO k", "id", "id", true),
            ("CHANGE id k BIGINT, MODIFY b DECIMAL(6, 1)", "id a", "k a", false),
            ("MODIFY id BIGINT AUTO_INCREMENT", "id a", "id a", false),
            ("MODIFY id BIGINT AUTO_INCREMENT, MODIFY a CHAR(9)", "id a", "id a", false),
            ("CHANGE id k CHAR(9)", "id", "k", false),
            ("RENAME COLUMN id TO a, RENAME COLUMN a TO id", "id a", "a id", false),
            ("RENAME COLUMN a TO k, DROP PRIMARY KEY, ADD PRIMARY KEY (k)", "id", "k", false),
            ("DROP PRIMARY KEY, ADD PRIMARY KEY (id, a)", "id", "id a", false),
            ("MODIFY c DATETIME(6)", "c", "c", false),
        ] {
            let effects = last_effects(&format!("ALTER TABLE t {clauses}"), false);
            let [old, new] = [old, new].map(|key| key.split(' ').collect::<Vec<_>>());
            assert_eq!(effects[0].1.keeps_key(&old, &new), expected, "{clauses}");
        }
    }

    #[test]
    fn only_some_alterations_change_values() {
        for (clauses, strict, coercing) in [
            ("ADD z INT DEFAULT NULL, ADD INDEX (a), ADD UNIQUE (b), DROP c, FORCE", "", ""),
            ("ADD x INT NOT NULL, ADD y JSON DEFAULT ('1'), ADD z INT AS (id)", "xyz", "xyz"),
            ("ADD IF NOT EXISTS a INT NOT NULL, ALTER b SET DEFAULT 1", "", ""),
            ("DROP a, ADD a INT", "a", "a"),
            ("DROP a; ALTER TABLE t ADD A INT", "A", "A"),
            ("RENAME COLUMN a TO y, CHANGE b z DECIMAL(6, 2)", "yz", "yz"),
            ("MODIFY id BIGINT, MODIFY a TEXT, MODIFY b DECIMAL(9, 2)", "", ""),
            ("MODIFY id INT UNSIGNED, MODIFY a VARCHAR(8), MODIFY b DECIMAL(5, 2)", "", "idab"),
            ("MODIFY a VARCHAR(9) NOT NULL, MODIFY e TIMESTAMP NOT NULL", "e", "ae"),
            ("MODIFY a INT, MODIFY b DECIMAL(6, 1), MODIFY c DATETIME", "abc", "abc"),
            ("MODIFY d ENUM('z', 'y', 'x'), CONVERT TO CHARSET utf8mb4", "", ""),
            ("CONVERT TO CHARSET ascii", "", "ad"),
        ] {
            let statements = format!("ALTER TABLE t {clauses}");
            assert_eq!(effects(&statements, false), strict, "{clauses}");
            assert_eq!(effects(&statements, true), coercing, "{clauses}");
        }
    }
}
