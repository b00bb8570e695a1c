//! Reads what the catalogs say about captured tables. The `checks` module draws the conclusions.

use ottla_connect_api::json::Json;
use ottla_connectors_cdc::aliases::Aliases;

use super::catalog::{HAS_NO_NULLS, literal};
use super::events::{Column, TableDefinition};
use super::publication::ListedTable;
use crate::connection::{Connection, Row};
use crate::error::PgError;

/// Maximum number of tables per query. The server would spend longer compiling a larger query
/// (JIT) than running it.
const TABLES_MAX: usize = 50;

/// A table's definition, and the limits on what the connector receives of its rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TableFacts {
    /// The definition, which has no columns if the table does not exist.
    pub definition: TableDefinition,
    pub is_partitioned: bool,
    pub has_primary_key: bool,
    /// The columns of each unique index.
    pub unique_keys: Vec<Vec<String>>,
    /// Generated columns, which neither the stream nor the definition contains.
    pub generated: Vec<String>,
    /// Columns that the publication's column list omits.
    pub unpublished: Vec<String>,
    /// Columns that the user may not select.
    pub unreadable: Vec<String>,
    /// Whether row-level security may hide rows from the user's queries.
    pub hides_rows: bool,
    /// Whether the publication has a `WHERE` clause for the table.
    pub has_row_filter: bool,
    /// Whether the publication's `publish` option leaves out updates.
    pub omits_updates: bool,
    /// Whether the publication's `publish` option leaves out deletes.
    pub omits_deletes: bool,
    pub leaves: Vec<Leaf>,
    /// The schemas and names of the tables that inherit from this one. Partitions are leaves instead.
    pub children: Vec<(String, String)>,
    /// The other names under which filters and masks match the columns. The lineage provides them.
    pub aliases: Aliases,
}

/// A table that stores rows: the captured table itself, or one of its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// The qualified name, in SQL.
    pub name: String,
    pub is_logged: bool,
    pub identity: ReplicaIdentity,
}

/// The columns of the old row that the server logs for an update or a delete.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaIdentity {
    Full,
    Columns(Vec<String>),
    /// No columns. The server rejects updates and deletes while the table is published.
    Nothing,
}

impl ReplicaIdentity {
    /// Returns true if the server logs old rows without this column.
    pub fn omits(&self, column: &String) -> bool {
        matches!(self, ReplicaIdentity::Columns(columns) if !columns.contains(column))
    }
}

/// Reads the facts of one table.
pub async fn table(
    connection: &mut Connection,
    publication: &str,
    schema: &str,
    name: &str,
) -> Result<TableFacts, PgError> {
    let mut facts = query(connection, publication, &[(schema, name)]).await?;
    facts.pop().ok_or_else(|| PgError::protocol("the server did not describe the table"))
}

/// Reads the facts of several tables, in the given order.
pub async fn tables(
    connection: &mut Connection,
    publication: &str,
    tables: &[ListedTable],
) -> Result<Vec<TableFacts>, PgError> {
    let names: Vec<_> = tables.iter().map(ListedTable::names).collect();
    let mut facts = Vec::new();
    for names in names.chunks(TABLES_MAX) {
        facts.extend(query(connection, publication, names).await?);
    }
    Ok(facts)
}

/// Runs a single statement, so that concurrent DDL cannot make a table's facts inconsistent.
async fn query(
    connection: &mut Connection,
    publication: &str,
    names: &[(&str, &str)],
) -> Result<Vec<TableFacts>, PgError> {
    let requested = names.iter().enumerate().map(|(index, (schema, name))| {
        format!("({index}, {}, {}, {})", literal(schema), literal(name), literal(publication))
    });
    let sql = format!(
        "WITH requested (position, schema_name, table_name, publication) AS (VALUES {})\n{}",
        requested.collect::<Vec<_>>().join(", "),
        include_str!("facts.sql").replace("{HAS_NO_NULLS}", HAS_NO_NULLS)
    );
    let facts: Option<_> = connection.query(&sql).await?.iter().map(parse_table).collect();
    facts.ok_or_else(|| PgError::protocol("cannot parse the description of a table"))
}

fn parse_table(row: &Row) -> Option<TableFacts> {
    let table = &Json::parse(row.first()?.as_ref()?.as_bytes()).ok()?;
    let columns = items(table, "columns");
    let flagged = |name: &str| -> Option<Vec<String>> {
        let columns = columns.iter().filter(|column| flag(column, name));
        columns.map(|column| text(column, "name")).collect()
    };
    let parts = items(table, "parts");
    let keys = parts.first().map(|table| items(table, "keys")).unwrap_or_default();
    let ordinary = columns.iter().filter(|column| !flag(column, "generated"));
    let leaves = parts.iter().filter(|part| !flag(part, "partitioned"));
    Some(TableFacts {
        definition: TableDefinition {
            schema: text(table, "schema")?,
            name: text(table, "name")?,
            columns: ordinary.map(parse_column).collect::<Option<_>>()?,
            key: keys.first().map(key_columns).unwrap_or_default(),
        },
        is_partitioned: flag(table, "partitioned"),
        has_primary_key: keys.iter().any(|key| flag(key, "primary")),
        unique_keys: keys.iter().map(key_columns).collect(),
        generated: flagged("generated")?,
        unpublished: flagged("unpublished")?,
        unreadable: flagged("unreadable")?,
        hides_rows: flag(table, "hides_rows"),
        has_row_filter: flag(table, "row_filter"),
        omits_updates: flag(table, "omits_updates"),
        omits_deletes: flag(table, "omits_deletes"),
        leaves: leaves.map(parse_leaf).collect::<Option<_>>()?,
        children: items(table, "children").iter().map(parse_child).collect::<Option<_>>()?,
        aliases: Aliases::default(),
    })
}

fn parse_column(column: &Json) -> Option<Column> {
    Some(Column {
        name: text(column, "name")?,
        type_id: column.get("type")?.as_i64()?.try_into().ok()?,
        modifier: column.get("modifier")?.as_i64()?.try_into().ok()?,
        is_required: flag(column, "required"),
        default: text(column, "default"),
    })
}

fn parse_leaf(part: &Json) -> Option<Leaf> {
    let identity = match items(part, "keys").iter().find(|key| flag(key, "identity")) {
        Some(key) => ReplicaIdentity::Columns(key_columns(key)),
        None if flag(part, "full") => ReplicaIdentity::Full,
        None => ReplicaIdentity::Nothing,
    };
    Some(Leaf { name: text(part, "name")?, is_logged: flag(part, "logged"), identity })
}

fn parse_child(child: &Json) -> Option<(String, String)> {
    Some((text(child, "schema")?, text(child, "name")?))
}

fn key_columns(key: &Json) -> Vec<String> {
    items(key, "columns").iter().filter_map(Json::as_str).map(str::to_owned).collect()
}

/// Returns a string member of an object.
pub fn text(object: &Json, name: &str) -> Option<String> {
    object.get(name)?.as_str().map(str::to_owned)
}

/// Returns true if a member of an object is true.
pub fn flag(object: &Json, name: &str) -> bool {
    matches!(object.get(name), Some(Json::Boolean(true)))
}

/// Returns the elements of an aggregate, which is null if there are none.
pub fn items<'a>(object: &'a Json, name: &str) -> &'a [Json] {
    match object.get(name) {
        Some(Json::Array(items)) => items,
        _ => &[],
    }
}
