//! Catalog queries for a database's types, tables and replication state.

use std::collections::BTreeMap;

use std::collections::BTreeSet;

use ottla_connectors_cdc::envelope::Operation;

use super::events::Column;
use super::pgoutput::Lsn;
use super::publication::{ListedTable, Publication};
use super::types::{PgType, PgTypes};
use crate::connection::{Connection, Row, RowColumn};
use crate::error::PgError;

/// The condition on `pg_attribute` for a column without nulls. Since PostgreSQL 18, a `NOT NULL`
/// constraint can be `NOT VALID`, so that older rows may violate it.
pub const HAS_NO_NULLS: &str = "(attnotnull AND NOT EXISTS (SELECT FROM pg_constraint \
    WHERE conrelid = attrelid AND contype = 'n' AND NOT convalidated AND conkey[1] = attnum))";

/// Quotes a SQL string literal.
pub fn literal(text: &str) -> String {
    // Backslashes need no escaping: `standard_conforming_strings` has been on by default since
    // PostgreSQL 9.1.
    format!("'{}'", text.replace('\'', "''"))
}

/// Quotes a SQL identifier.
pub fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

fn text(row: &Row, index: usize) -> String {
    row.get(index).cloned().flatten().unwrap_or_default()
}

fn number<T: std::str::FromStr + Default>(row: &Row, index: usize) -> T {
    text(row, index).parse().unwrap_or_default()
}

/// Returns the server's version, such as 180001.
pub(crate) async fn version(connection: &mut Connection) -> Result<u32, PgError> {
    let version = value(connection, "SHOW server_version_num").await?;
    version.parse().map_err(|_| PgError::protocol("the server returned an invalid version"))
}

/// Returns the LSN up to which the server streams, and which it reports even if it is idle.
pub(super) async fn wal_end(connection: &mut Connection) -> Result<Lsn, PgError> {
    let sql = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
               ELSE pg_current_wal_flush_lsn() END";
    let end = Lsn::parse(&value(connection, sql).await?);
    end.ok_or_else(|| PgError::protocol("the server did not report the end of its WAL"))
}

/// Loads all types.
pub async fn types(connection: &mut Connection) -> Result<PgTypes, PgError> {
    let rows = connection
        .query("SELECT oid, typname, CASE WHEN typcategory = 'A' THEN typelem ELSE 0 END, typbasetype, typtypmod FROM pg_type")
        .await?;
    let mut types: PgTypes = rows
        .iter()
        .map(|row| {
            let found = PgType {
                name: text(row, 1),
                element: number(row, 2),
                base: (number(row, 3), number(row, 4)),
                labels: Vec::new(),
            };
            (number(row, 0), found)
        })
        .collect();
    let labels = "SELECT enumtypid, enumlabel FROM pg_enum ORDER BY enumtypid, enumsortorder";
    for row in connection.query(labels).await? {
        if let Some(found) = types.get_mut(&number(&row, 0)) {
            found.labels.push(text(&row, 1));
        }
    }
    Ok(types)
}

/// The IDs and texts of the enum labels that a type's values can contain, by the type's ID.
pub type Labels = BTreeMap<u32, Vec<(u32, String)>>;

/// Reads the labels of all enums, and of the arrays and domains that are built on them.
pub async fn labels(connection: &mut Connection) -> Result<Labels, PgError> {
    let sql = "WITH RECURSIVE uses (type, enum) AS (\
                 SELECT oid, oid FROM pg_type WHERE typtype = 'e' \
                 UNION SELECT t.oid, enum FROM uses \
                   JOIN pg_type t ON type = coalesce(nullif(t.typbasetype, 0), t.typelem)) \
               SELECT type, e.oid, enumlabel FROM uses JOIN pg_enum e ON enumtypid = enum";
    let mut labels = Labels::new();
    for row in connection.query(sql).await? {
        labels.entry(number(&row, 0)).or_default().push((number(&row, 1), text(&row, 2)));
    }
    Ok(labels)
}

/// Lists the relations with these `relkind` codes, sorted by schema and name. `r` is a table and
/// `p` is a partitioned table.
pub async fn relations(
    connection: &mut Connection,
    kinds: &[char],
) -> Result<Vec<ListedTable>, PgError> {
    relations_with_persistence(connection, kinds, 'p').await
}

/// Lists the tables whose changes are not written to the WAL.
pub async fn unlogged_tables(connection: &mut Connection) -> Result<Vec<ListedTable>, PgError> {
    relations_with_persistence(connection, &['r'], 'u').await
}

async fn relations_with_persistence(
    connection: &mut Connection,
    kinds: &[char],
    persistence: char,
) -> Result<Vec<ListedTable>, PgError> {
    let kinds: Vec<String> = kinds.iter().map(|kind| format!("'{kind}'")).collect();
    let rows = connection
        .query(&format!(
            "WITH RECURSIVE tree AS (\
               SELECT oid AS root, oid AS part FROM pg_class WHERE relkind = 'p' AND NOT relispartition \
               UNION ALL SELECT root, inhrelid FROM tree JOIN pg_inherits ON inhparent = part) \
             SELECT n.nspname, c.relname, c.relkind = 'p', rn.nspname, r.relname \
             FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
             LEFT JOIN tree ON part = c.oid LEFT JOIN pg_class r ON r.oid = root \
             LEFT JOIN pg_namespace rn ON rn.oid = r.relnamespace \
             WHERE c.relkind IN ({}) AND c.relpersistence = '{persistence}' AND n.nspname <> 'information_schema' \
             AND n.nspname !~ '^pg_' ORDER BY 1, 2",
            kinds.join(", ")
        ))
        .await?;
    let listed = |row: &Row| ListedTable {
        schema: text(row, 0),
        name: text(row, 1),
        is_partitioned: text(row, 2) == "t",
        root: row.get(3).is_some_and(Option::is_some).then(|| (text(row, 3), text(row, 4))),
    };
    Ok(rows.iter().map(listed).collect())
}

/// Returns the schemas and names of the non-system relations that meet a condition on `pg_class c`.
pub async fn table_names(
    connection: &mut Connection,
    condition: &str,
) -> Result<BTreeSet<(String, String)>, PgError> {
    let sql = format!(
        "SELECT nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
         WHERE {condition} AND nspname <> 'information_schema' AND nspname !~ '^pg_'"
    );
    Ok(connection.query(&sql).await?.iter().map(|row| (text(row, 0), text(row, 1))).collect())
}

/// Returns the schema and name of the table with this ID, or `None` if it was dropped.
pub(crate) async fn table_name(
    connection: &mut Connection,
    id: u32,
) -> Result<Option<(String, String)>, PgError> {
    let sql = format!(
        "SELECT nspname, relname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
         WHERE c.oid = '{id}'"
    );
    Ok(connection.query(&sql).await?.first().map(|row| (text(row, 0), text(row, 1))))
}

/// Checks the table (or its leaf partitions) and returns the tables whose replica identity is not
/// `identity`, a SQL clause such as `FULL`.
pub(crate) async fn other_identities(
    connection: &mut Connection,
    table: &ListedTable,
    identity: &str,
) -> Result<Vec<String>, PgError> {
    let name = literal(&table.to_sql());
    let rows = connection
        .query(&format!(
            "WITH RECURSIVE tree AS (SELECT to_regclass({name})::oid AS part \
               UNION ALL SELECT inhrelid FROM tree JOIN pg_inherits ON inhparent = part) \
             SELECT c.oid::regclass FROM tree JOIN pg_class c ON c.oid = part \
             LEFT JOIN pg_index i ON i.indrelid = c.oid AND i.indisreplident \
             WHERE c.relkind = 'r' AND {} <> CASE c.relreplident WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' \
             WHEN 'd' THEN 'DEFAULT' ELSE 'USING INDEX ' || coalesce((SELECT relname FROM pg_class WHERE oid = i.indexrelid), '') END",
            literal(&identity.replace('"', ""))
        ))
        .await?;
    Ok(rows.iter().map(|row| text(row, 0)).collect())
}

/// Returns the result columns of a query.
pub async fn columns_of(connection: &mut Connection, sql: &str) -> Result<Vec<Column>, PgError> {
    let described = connection.describe(sql).await?;
    let origins: Vec<String> = described
        .iter()
        .map(|column| format!("({}, {})", column.origin.0, column.origin.1))
        .collect();
    let required = if origins.is_empty() {
        Vec::new()
    } else {
        let sql = format!(
            "SELECT attrelid, attnum FROM pg_attribute WHERE {HAS_NO_NULLS} AND (attrelid, attnum) IN ({})",
            origins.join(", ")
        );
        connection.query(&sql).await?
    };
    let is_required =
        |origin: (u32, i16)| required.iter().any(|row| (number(row, 0), number(row, 1)) == origin);
    let column = |column: RowColumn| Column {
        is_required: is_required(column.origin),
        name: column.name,
        type_id: column.type_id,
        modifier: column.modifier,
        default: None,
    };
    Ok(described.into_iter().map(column).collect())
}

/// A replication slot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Slot {
    pub plugin: String,
    pub database: String,
    /// Whether the server has invalidated the slot.
    pub is_lost: bool,
    /// The server's code for the reason, since PostgreSQL 17.
    pub invalidation: String,
    /// Everything before this LSN was confirmed or predates the slot.
    pub confirmed: Lsn,
    /// ID of the server process that is streaming from the slot.
    pub reader: Option<String>,
}

/// Looks up a replication slot by name.
pub(crate) async fn slot(connection: &mut Connection, name: &str) -> Result<Option<Slot>, PgError> {
    let rows = connection
        .query(&format!(
            "SELECT plugin, database, to_jsonb(s) ->> 'wal_status', confirmed_flush_lsn, active_pid, \
             to_jsonb(s) ->> 'invalidation_reason' \
             FROM pg_replication_slots s WHERE slot_name = {}",
            literal(name)
        ))
        .await?;
    Ok(rows.first().map(|row| Slot {
        plugin: text(row, 0),
        database: text(row, 1),
        is_lost: text(row, 2) == "lost",
        invalidation: text(row, 5),
        confirmed: Lsn::parse(&text(row, 3)).unwrap_or_default(),
        reader: row.get(4).cloned().flatten(),
    }))
}

/// Returns the name and address of a WAL sender's client, if its last reply was after `since`
/// (server time). Always `None` before PostgreSQL 12.
pub async fn reader(
    connection: &mut Connection,
    pid: &str,
    since: &str,
) -> Result<Option<String>, PgError> {
    let rows = connection
        .query(&format!(
            "SELECT coalesce(nullif(application_name, ''), 'a client'), coalesce(host(client_addr), 'this host') \
             FROM pg_stat_replication r WHERE pid = {} AND (to_jsonb(r) ->> 'reply_time')::timestamptz > {}",
            literal(pid),
            literal(since)
        ))
        .await?;
    Ok(rows.first().map(|row| format!("{} at {}", text(row, 0), text(row, 1))))
}

/// Returns the first value of a query's result, or an empty string.
pub async fn value(connection: &mut Connection, sql: &str) -> Result<String, PgError> {
    let rows = connection.query(sql).await?;
    Ok(rows.first().map(|row| text(row, 0)).unwrap_or_default())
}

/// Looks up a publication by name.
pub(crate) async fn publication(
    connection: &mut Connection,
    name: &str,
) -> Result<Option<Publication>, PgError> {
    let name = literal(name);
    let found = connection
        .query(&format!(
            "SELECT puballtables, to_jsonb(p) ->> 'pubviaroot', pubinsert::text, pubupdate::text, \
             pubdelete::text, to_jsonb(p) ->> 'pubtruncate' FROM pg_publication p WHERE pubname = {name}"
        ))
        .await?;
    let Some(found) = found.first() else { return Ok(None) };
    let tables = connection
        .query(&format!(
            "SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname = {name}"
        ))
        .await?;
    let members = connection
        .query(&format!(
            "SELECT nspname, relname FROM pg_publication p JOIN pg_publication_rel ON prpubid = p.oid \
             JOIN pg_class c ON c.oid = prrelid JOIN pg_namespace n ON n.oid = relnamespace \
             WHERE pubname = {name}"
        ))
        .await?;
    let operations = [Operation::Create, Operation::Update, Operation::Delete, Operation::Truncate];
    let omitted = (2..).zip(operations).filter(|(index, _)| text(found, *index) != "true");
    Ok(Some(Publication {
        has_all_tables: text(found, 0) == "t",
        via_partition_root: text(found, 1) == "true",
        tables: tables.iter().map(|row| (text(row, 0), text(row, 1))).collect(),
        members: members.iter().map(|row| (text(row, 0), text(row, 1))).collect(),
        omitted_operations: omitted.map(|(_, operation)| operation).collect(),
    }))
}

/// Returns true if the server has a standby that supports logical slots, which requires
/// PostgreSQL 16. The primary does not list those slots.
pub(crate) async fn has_decoding_standby(connection: &mut Connection) -> Result<bool, PgError> {
    let sql = "SELECT current_setting('server_version_num')::int >= 160000 AND EXISTS (\
               SELECT FROM pg_replication_slots WHERE slot_type = 'physical' UNION ALL \
               SELECT FROM pg_stat_replication JOIN pg_stat_activity USING (pid) WHERE datid IS NULL)";
    Ok(value(connection, sql).await? == "t")
}

/// Returns true if `slot` exists and every other slot is known not to use the publication. Only the
/// command of an active slot shows its publications.
pub(crate) async fn is_only_reader(
    connection: &mut Connection,
    slot: &str,
    publication: &str,
) -> Result<bool, PgError> {
    let sql = "SELECT slot_name, substring(query FROM $$^START_REPLICATION.*publication_names\"? '([^']*)'$$) \
               FROM pg_replication_slots LEFT JOIN pg_stat_activity ON pid = active_pid \
               WHERE plugin = 'pgoutput' AND database = current_database()";
    let slots = connection.query(sql).await?;
    let may_read = |row: &&Row| {
        let names = text(row, 1);
        let is_same = |name: &str| name.trim_matches([' ', '"']).eq_ignore_ascii_case(publication);
        names.is_empty() || names.split(',').any(is_same)
    };
    Ok(slots.iter().filter(may_read).map(|row| text(row, 0)).eq([slot]))
}
