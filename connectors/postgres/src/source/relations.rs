//! Reads the identity, storage and columns of all tables. Comparing two readings shows the changes
//! that the stream does not report.

use std::collections::BTreeMap;

use ottla_connect_api::json::Json;

use super::catalog;
use super::facts::{flag, items, text};
use crate::connection::{Connection, Row};
use crate::error::PgError;

/// A table's schema and name.
pub type TableName = (String, String);

/// A table in the catalogs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredTable {
    pub id: u32,
    pub name: TableName,
    pub is_partitioned: bool,
    pub is_partition: bool,
    pub is_logged: bool,
    /// The number of the table's file, which a rewrite or a truncation replaces.
    pub file: u32,
    /// The tables that it inherits from, or is a partition of.
    pub parents: Vec<u32>,
    /// The transaction that attached the table to its parent, or 0.
    pub link: u32,
    /// Whether the table is known never to have been renamed.
    pub has_first_name: bool,
    /// Whether the table is known to have been a partition since its creation.
    pub was_created_attached: bool,
    pub columns: Vec<StoredColumn>,
}

/// A column in the catalogs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredColumn {
    /// The column's number, which starts at 1 and is never reused.
    pub number: u16,
    pub name: String,
    pub type_id: u32,
    /// The encoded length, precision or scale, or -1.
    pub type_modifier: i32,
    /// The last transaction that altered the column.
    pub version: u32,
    /// Whether a unique index has the column.
    pub is_unique: bool,
    pub is_primary: bool,
    /// Whether the rows that existed when the column was added got its default.
    pub is_backfilled: bool,
}

/// The tables of a database at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Relations {
    tables: BTreeMap<u32, StoredTable>,
    ids: BTreeMap<TableName, u32>,
    partitions: BTreeMap<u32, Vec<u32>>,
}

impl Relations {
    /// Indexes the tables.
    pub fn new(tables: impl IntoIterator<Item = StoredTable>) -> Relations {
        let mut relations = Relations::default();
        for table in tables {
            relations.ids.insert(table.name.clone(), table.id);
            for parent in table.parents.iter().filter(|_| table.is_partition) {
                relations.partitions.entry(*parent).or_default().push(table.id);
            }
            relations.tables.insert(table.id, table);
        }
        relations
    }

    /// Reads the tables that meet a condition on `pg_class c`, in a single statement.
    pub async fn read(queries: &mut Connection, condition: &str) -> Result<Relations, PgError> {
        // Before PostgreSQL 11, adding a column with a default rewrites the table.
        let has_missing =
            if catalog::version(queries).await? < 110_000 { "false" } else { "a.atthasmissing" };
        let sql = include_str!("relations.sql")
            .replace("{HAS_MISSING}", has_missing)
            .replace("{CONDITION}", condition);
        let tables: Option<Vec<_>> = queries.query(&sql).await?.iter().map(parse_table).collect();
        let invalid = || PgError::protocol("cannot parse the description of a table");
        tables.map(Relations::new).ok_or_else(invalid)
    }

    /// Returns true if there are no tables.
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Returns all tables.
    pub fn iter(&self) -> impl Iterator<Item = &StoredTable> + Clone {
        self.tables.values()
    }

    /// Looks up a table by its ID.
    pub fn get(&self, id: u32) -> Option<&StoredTable> {
        self.tables.get(&id)
    }

    /// Looks up a table by its name.
    pub fn named(&self, name: &TableName) -> Option<&StoredTable> {
        self.get(*self.ids.get(name)?)
    }

    /// Returns a table, followed by its ancestors.
    pub fn with_ancestors<'a>(&'a self, table: &'a StoredTable) -> Vec<&'a StoredTable> {
        self.with_relatives(table, |table| &table.parents)
    }

    /// Returns a table, followed by its partitions at all levels.
    pub fn with_partitions<'a>(&'a self, table: &'a StoredTable) -> Vec<&'a StoredTable> {
        self.with_relatives(table, |table| {
            self.partitions.get(&table.id).map_or(&[], Vec::as_slice)
        })
    }

    fn with_relatives<'a>(
        &'a self,
        table: &'a StoredTable,
        relatives: impl Fn(&'a StoredTable) -> &'a [u32],
    ) -> Vec<&'a StoredTable> {
        let mut found = vec![table];
        let mut index = 0;
        while let Some(&table) = found.get(index) {
            found.extend(relatives(table).iter().filter_map(|id| self.get(*id)));
            index += 1;
        }
        found
    }
}

impl StoredTable {
    /// Looks up a column by its name.
    pub fn column(&self, name: &str) -> Option<&StoredColumn> {
        self.columns.iter().find(|column| column.name == name)
    }

    /// Returns the names of the columns.
    pub fn column_names(&self) -> Vec<&str> {
        self.columns.iter().map(|column| column.name.as_str()).collect()
    }
}

/// Converts a JSON number.
pub fn number<T: TryFrom<i64>>(json: &Json) -> Option<T> {
    json.as_i64()?.try_into().ok()
}

fn parse_table(row: &Row) -> Option<StoredTable> {
    let table = &Json::parse(row.first()?.as_ref()?.as_bytes()).ok()?;
    Some(StoredTable {
        id: number(table.get("id")?)?,
        name: (text(table, "schema")?, text(table, "name")?),
        is_partitioned: flag(table, "partitioned"),
        is_partition: flag(table, "partition"),
        is_logged: flag(table, "logged"),
        file: number(table.get("file")?)?,
        parents: items(table, "parents").iter().map(number).collect::<Option<_>>()?,
        link: table.get("link").and_then(number).unwrap_or(0),
        has_first_name: flag(table, "first_name"),
        was_created_attached: flag(table, "created_attached"),
        columns: items(table, "columns").iter().map(parse_column).collect::<Option<_>>()?,
    })
}

fn parse_column(column: &Json) -> Option<StoredColumn> {
    Some(StoredColumn {
        number: number(column.get("number")?)?,
        name: text(column, "name")?,
        type_id: number(column.get("type")?)?,
        type_modifier: number(column.get("modifier")?)?,
        version: number(column.get("version")?)?,
        is_unique: flag(column, "unique"),
        is_primary: flag(column, "primary"),
        is_backfilled: flag(column, "backfilled"),
    })
}
