//! Compares the records' key with a table's indexes, and builds the statements that give the table that
//! key. Performs no I/O.
//!
//! The former key becomes an ordinary index, with which the deletes of former keys find their rows. If
//! all rows have values for the new key, it becomes the primary key at once. Otherwise it is
//! [pending](PendingKey), and a unique index stands in for it. The names of these indexes are the only
//! state, so every task continues a migration, whoever has started it.

use std::sync::Arc;

use super::dialect::{Action, Filling, Index, Run, SinkDialect};
use super::fields::{SinkColumn, keys_and_others};
use super::tables::{Columns, find};
use crate::{Quotes, TableName};

/// The starts of the names of the indexes. A time follows, which makes a name unique in its schema.
const FORMER_PREFIX: &str = "ottla_former_key_";
const PENDING_PREFIX: &str = "ottla_pending_key_";

/// A table's key, for which some rows have no values yet. The first record with such a row's former
/// key gives the row these values.
#[derive(Debug, PartialEq, Eq)]
pub struct PendingKey {
    pub columns: Vec<String>,
    former: Vec<String>,
}

impl PendingKey {
    pub fn of(indexes: &[Index]) -> Option<PendingKey> {
        let key = table_key(indexes).filter(|key| !key.is_primary)?;
        let former = former_key(indexes).map(|index| index.columns.clone());
        Some(PendingKey { columns: key.columns.clone(), former: former.unwrap_or_default() })
    }

    /// Returns the updates that assign their keys to the rows of an upsert, or `None` if these rows
    /// lack the former key.
    pub fn assignments(self: &Arc<Self>, run: &Run) -> Option<Run> {
        let position = |name: &String| run.columns.iter().position(|column| column.name == *name);
        let former: Vec<usize> = self.former.iter().map(position).collect::<Option<_>>()?;
        let keys = run.keys_and_others().0;
        let as_key = |index: &usize| run.columns[*index].as_key();
        let columns = former.iter().map(as_key).chain(keys.iter().map(SinkColumn::as_assigned));
        let parameters = |row: &Vec<Option<String>>| {
            former.iter().copied().chain(0..keys.len()).map(|index| row[index].clone()).collect()
        };
        (!former.is_empty()).then(|| Run {
            action: Action::Update,
            table: run.table.clone(),
            columns: Arc::new(columns.collect()),
            rows: run.rows.iter().map(parameters).collect(),
            pending_key: Some(Arc::clone(self)),
        })
    }
}

/// The reason why an upsert would not find the row of its key.
#[derive(Debug, PartialEq, Eq)]
pub enum Mismatch<'a> {
    /// The table has this key instead.
    OtherKey(&'a Index),
    /// The table generates its primary key, and has no unique index for the records' key.
    SurrogateKey,
}

/// Compares a record's key with a table's indexes. `widens` treats a table's key with only some of the
/// record's key columns as another key, although MySQL can use it until two rows collide.
pub fn mismatch<'a, D: SinkDialect>(
    indexes: &'a [Index],
    existing: &Columns,
    columns: &[SinkColumn],
    widens: bool,
) -> Option<Mismatch<'a>> {
    // A view has no indexes.
    let current = table_key(indexes)?;
    let keys = keys_and_others(columns).0;
    // An expression in an index is not a column.
    let filling = |name: &str| find(existing, name).map_or(Filling::Fixed, |(_, own)| own.filling);
    let is_filled = |name: &str, kind| !has_column(columns, name) && filling(name) == kind;
    let has_columns = keys.iter().all(|key| find(existing, &key.name).is_some());
    let finds_row = |index: &Index| {
        let count = index.columns.iter().filter(|name| has_column(keys, name)).count();
        let mut names = index.columns.iter();
        if !D::UPSERTS_BY_ANY_INDEX {
            return is_on(index, keys);
        }
        has_columns
            && names.all(|name| has_column(keys, name) || is_filled(name, Filling::Fixed))
            && (index != current || count == keys.len() || (count > 0 && !widens))
    };
    if indexes.iter().any(|index| index.is_unique && finds_row(index)) {
        None
    } else if current.columns.iter().any(|name| is_filled(name, Filling::Generated)) {
        Some(Mismatch::SurrogateKey)
    } else {
        Some(Mismatch::OtherKey(current))
    }
}

/// Returns the one key column that a record lacks, with the one key field that the table lacks, if the
/// keys differ in nothing else.
pub fn renamed_column<'a>(
    current: &'a Index,
    existing: &Columns,
    columns: &'a [SinkColumn],
) -> Option<(&'a str, &'a SinkColumn)> {
    let keys = keys_and_others(columns).0;
    let old = current.columns.iter().find(|name| !has_column(columns, name))?;
    let new = keys.iter().find(|key| find(existing, &key.name).is_none())?;
    let shared = current.columns.iter().filter(|name| has_column(keys, name)).count();
    (current.columns.len() == keys.len() && shared + 1 == keys.len()).then_some((old, new))
}

/// Returns true if two SQL types differ at most in their size.
pub fn is_similar_type(left: &str, right: &str) -> bool {
    let family = |kind: &str| {
        let name = kind.split(['(', ' ']).next().unwrap_or_default().to_lowercase();
        match name.as_str() {
            "tinyint" | "smallint" | "mediumint" | "integer" | "bigint" => "int".to_owned(),
            "char" | "character" | "varchar" | "longtext" => "text".to_owned(),
            "numeric" => "decimal".to_owned(),
            "timestamptz" => "timestamp".to_owned(),
            _ => name,
        }
    };
    family(left) == family(right)
}

/// Returns the primary key, or the index of a pending key.
pub fn table_key(indexes: &[Index]) -> Option<&Index> {
    let pending = || indexes.iter().find(|index| index.name.starts_with(PENDING_PREFIX));
    indexes.iter().find(|index| index.is_primary).or_else(pending)
}

/// Returns the comment of a table whose key may be changed for this topic's records. Any other table
/// may have the key that its user or another connector needs.
pub fn owner_comment(topic: &str) -> String {
    format!("Ottla follows the key of topic {topic} in this table")
}

/// Returns true if a MySQL table's key has the record's key and further columns, and the table is
/// partitioned. Each unique index of such a table must have the partitioning columns.
pub fn is_extended_by_partitions(current: &Index, keys: &[SinkColumn], definition: &str) -> bool {
    let shared = current.columns.iter().filter(|name| has_column(keys, name)).count();
    shared == keys.len() && definition.contains(" PARTITION BY ")
}

fn former_key(indexes: &[Index]) -> Option<&Index> {
    former_keys(indexes).max_by_key(|index| &index.name)
}

fn former_keys(indexes: &[Index]) -> impl Iterator<Item = &Index> {
    indexes.iter().filter(|index| index.name.starts_with(FORMER_PREFIX))
}

fn is_on(index: &Index, keys: &[SinkColumn]) -> bool {
    index.columns.len() == keys.len() && index.columns.iter().all(|name| has_column(keys, name))
}

fn has_column(columns: &[SinkColumn], name: &str) -> bool {
    columns.iter().any(|column| column.name.to_lowercase() == name.to_lowercase())
}

/// The statements about a new key of a table.
pub struct KeyStatements<'a> {
    pub quotes: Quotes,
    pub table: &'a TableName,
    /// The key's columns, as the table names them.
    pub columns: &'a [String],
}

impl KeyStatements<'_> {
    /// Selects a row that lacks a value of the key.
    pub fn find_keyless_row(&self) -> String {
        let condition = keyless_condition(self.quotes, self.columns);
        format!("SELECT 1 FROM {} WHERE {condition} LIMIT 1", self.name())
    }

    /// Selects the values of the key that several rows have.
    pub fn find_duplicates(&self) -> String {
        let list = self.list(self.columns);
        let keyless = keyless_condition(self.quotes, self.columns);
        let table = self.name();
        format!(
            "SELECT {list} FROM {table} WHERE NOT {keyless} GROUP BY {list} HAVING count(*) > 1"
        )
    }

    /// Deletes the rows that share their values of the key.
    pub fn delete_duplicates(&self) -> String {
        let list = self.list(self.columns);
        let duplicates = self.find_duplicates();
        format!("DELETE FROM {} WHERE ({list}) IN (SELECT * FROM ({duplicates}) AS d)", self.name())
    }

    /// Adds a unique index. `additions` are the clauses that add the missing columns.
    pub fn add_index(&self, additions: Vec<String>) -> String {
        self.alter(additions, format!("ADD UNIQUE ({})", self.list(self.columns)))
    }

    /// Makes a pending key the primary key.
    pub fn complete<D: SinkDialect>(&self, pending: &Index) -> String {
        let primary = format!("ADD PRIMARY KEY ({})", self.list(self.columns));
        self.alter(vec![D::drop_key_clause(pending)], primary)
    }

    /// Replaces the table's key. Only the last statement affects upserts, so the others can be repeated.
    pub fn replace<D: SinkDialect>(
        &self,
        indexes: &[Index],
        mut additions: Vec<String>,
        is_pending: bool,
        now_ns: i64,
    ) -> Vec<String> {
        let current = table_key(indexes).expect("only a key is replaced");
        let former = self.list(&current.columns);
        let mut statements =
            vec![format!("CREATE INDEX {FORMER_PREFIX}{now_ns} ON {} ({former})", self.name())];
        let drop = |index: &Index| D::drop_index_sql(self.quotes, self.table, &index.name);
        statements.extend(former_keys(indexes).map(drop));
        additions.push(D::drop_key_clause(current));
        let kind = if is_pending {
            format!("CONSTRAINT {PENDING_PREFIX}{now_ns} UNIQUE")
        } else {
            "PRIMARY KEY".to_owned()
        };
        statements.push(self.alter(additions, format!("ADD {kind} ({})", self.list(self.columns))));
        statements
    }

    fn alter(&self, mut clauses: Vec<String>, last: String) -> String {
        clauses.push(last);
        format!("ALTER TABLE {} {}", self.name(), clauses.join(", "))
    }

    fn name(&self) -> String {
        self.quotes.table(self.table)
    }

    fn list(&self, columns: &[String]) -> String {
        columns.iter().map(|name| self.quotes.name(name)).collect::<Vec<_>>().join(", ")
    }
}

/// Builds the condition that a row lacks a value of a key.
pub fn keyless_condition(quotes: Quotes, columns: &[String]) -> String {
    let is_null = |name: &String| format!("{} IS NULL", quotes.name(name));
    format!("({})", columns.iter().map(is_null).collect::<Vec<_>>().join(" OR "))
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Schema, SchemaType};

    use super::*;
    use crate::mysql::MySql;
    use crate::postgres::Postgres;
    use crate::sink::ExistingColumn;

    /// Returns whether an upsert by the key (a, b) finds its row. The first index is the primary key,
    /// and each letter is a column. The records lack `c`, which has a constant default, and the
    /// generated column `g`.
    fn is_usable<D: SinkDialect>(unique: &[&str], widens: bool) -> bool {
        let index = |(number, letters): (usize, &&str)| Index {
            name: number.to_string(),
            columns: letters.chars().map(String::from).collect(),
            is_unique: true,
            is_primary: number == 0,
        };
        let indexes: Vec<Index> = unique.iter().enumerate().map(index).collect();
        let existing = Columns::from(["a", "b", "n", "c", "g"].map(|name| {
            let filling = match name {
                "c" => Filling::Fixed,
                "g" => Filling::Generated,
                _ => Filling::Null,
            };
            (name.to_owned(), ExistingColumn { filling, ..ExistingColumn::example(false) })
        }));
        let column = |name| SinkColumn::example(name, Schema::new(SchemaType::Int32), name != "n");
        mismatch::<D>(&indexes, &existing, &["a", "b", "n"].map(column), widens).is_none()
    }

    #[test]
    fn a_table_matches_if_an_upsert_finds_the_row_of_its_key() {
        for (unique, in_postgres, in_mysql) in [
            (&[][..], true, true),
            (&["ba"], true, true),
            (&["g", "ab"], true, true),
            (&["g", "a"], false, true),
            (&["abc"], false, true),
            (&["abg"], false, false),
            (&["abn"], false, false),
            (&["c"], false, false),
            (&["a"], false, false),
        ] {
            assert_eq!(is_usable::<Postgres>(unique, true), in_postgres, "{unique:?}");
            assert_eq!(is_usable::<MySql>(unique, true), in_mysql, "{unique:?}");
        }
        assert!(is_usable::<MySql>(&["a"], false));
    }
}
