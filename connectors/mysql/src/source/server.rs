//! Queries for a server's settings, binlog position and tables.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;
use ottla_connectors_cdc::attempts::now_ns;

use super::catalog::to_sql;
use super::config::SourceConfig;
use super::definition::TableName;
use super::position::Position;
use crate::binlog::GtidSet;
use crate::client::{Connection, Flavor, MySqlError, Row, failed, quoted_text};

/// Required values of server variables. A variable that the server lacks is not checked.
const REQUIRED: [(&str, &str); 3] =
    [("log_bin", "ON"), ("binlog_format", "ROW"), ("binlog_row_image", "FULL")];
/// Position of the first event in a file.
pub const FIRST_POS: u64 = 4;
/// Session settings: backtick-quoted identifiers, unpadded `CHAR` values, no row limit, and
/// timeouts that allow for a busy worker.
const SESSION: &str = "SET SESSION sql_mode = '', sql_quote_show_create = 1, sql_select_limit = 18446744073709551615, \
                       sql_big_selects = 1, net_write_timeout = 86400, wait_timeout = 86400";

/// Variables or the columns of a row, by lowercase name.
pub type Values = BTreeMap<String, String>;

/// Server settings that affect change capture.
#[derive(Clone, Debug, Default)]
pub struct ServerInfo {
    pub is_mariadb: bool,
    /// Whether every transaction has a GTID.
    pub has_gtids: bool,
    /// `lower_case_table_names`
    pub folds_case: bool,
    pub charset: String,
    pub collation: String,
    /// `server_uuid`, which only MySQL has.
    pub uuid: Option<String>,
    /// Settings that distinguish the server from its replicas.
    pub identity: [String; 4],
}

fn text(row: &Row, index: usize) -> String {
    row.get(index).cloned().flatten().unwrap_or_default()
}

async fn first_row(queries: &mut Connection, sql: &str) -> Result<Row, MySqlError> {
    let row = queries.query(sql).await?.into_iter().next();
    row.ok_or_else(|| MySqlError::protocol(format!("{sql} returned no rows")))
}

/// Runs a `SHOW` statement that lists names and values. The names are returned in lowercase.
pub async fn by_name(queries: &mut Connection, sql: &str) -> Result<Values, MySqlError> {
    let rows = queries.query(sql).await?;
    Ok(rows.iter().map(|row| (text(row, 0).to_ascii_lowercase(), text(row, 1))).collect())
}

/// Runs a query, and returns each row's values by lowercase column name.
async fn named_rows(queries: &mut Connection, sql: &str) -> Result<Vec<Values>, MySqlError> {
    let columns = queries.select(sql).await?;
    let mut rows = Vec::new();
    while let Some(row) = queries.next_row().await? {
        let names = columns.iter().map(|column| column.name.to_ascii_lowercase());
        let values =
            row.map(|value| String::from_utf8_lossy(value.unwrap_or_default()).into_owned());
        rows.push(names.zip(values).collect());
    }
    Ok(rows)
}

/// Returns true if the user lacks a privilege.
pub fn is_denied(error: &MySqlError) -> bool {
    [1044, 1045, 1142, 1143, 1227].contains(&error.code())
}

/// Opens a connection and prepares its session.
pub async fn connect(config: &SourceConfig) -> Result<Connection, ConnectError> {
    let server = &config.server;
    let action = format!("cannot connect to {}:{}", server.host, server.port);
    let mut queries = Connection::open(server).await.map_err(failed(&action))?;
    configure_session(&mut queries).await.map_err(failed(&action))?;
    for sql in &config.initial_statements {
        queries.query(sql).await.map_err(failed("cannot run database.initial.statements"))?;
    }
    Ok(queries)
}

/// Overrides the server's defaults that would end a snapshot early or hide columns from it.
async fn configure_session(queries: &mut Connection) -> Result<(), MySqlError> {
    let overrides = match queries.flavor() {
        Flavor::MariaDb => vec![
            ((10, 1, 1), "max_statement_time = 0"),
            ((10, 3, 0), "idle_transaction_timeout = 0, idle_readonly_transaction_timeout = 0"),
        ],
        Flavor::MySql => vec![
            ((5, 7, 8), "max_execution_time = 0"),
            ((8, 0, 30), "show_gipk_in_create_table_and_information_schema = ON"),
        ],
    };
    let mut settings = vec![SESSION];
    let supported = overrides.into_iter().filter(|(since, _)| queries.version() >= *since);
    settings.extend(supported.map(|(_, setting)| setting));
    queries.execute(&settings.join(", ")).await.map(drop)
}

/// Reads the server's settings.
///
/// # Errors
/// The binlog is disabled or does not contain full row images.
pub async fn server_info(queries: &mut Connection) -> Result<ServerInfo, ConnectError> {
    let sql = "SHOW GLOBAL VARIABLES WHERE Variable_name RLIKE \
               '^(log_bin|binlog_format|binlog_row_.*|gtid_mode|lower_case_table_names|.*_server|server_id|server_uuid|hostname|port)$'";
    let settings =
        by_name(queries, sql).await.map_err(failed("cannot read the server's settings"))?;
    let invalid: Vec<String> = REQUIRED
        .iter()
        .filter_map(|(name, needed)| {
            let value = settings.get(*name).filter(|value| !value.eq_ignore_ascii_case(needed))?;
            Some(format!("{name} is '{value}' but must be '{needed}'"))
        })
        .collect();
    if !invalid.is_empty() {
        let invalid = invalid.join(", ");
        return Err(ConnectError::connect(format!(
            "the server does not log whole rows: {invalid}"
        )));
    }
    let setting = |name: &str| settings.get(name).cloned().unwrap_or_default();
    let is_mariadb = queries.flavor() == Flavor::MariaDb;
    Ok(ServerInfo {
        is_mariadb,
        // With `ON_PERMISSIVE`, some transactions have no GTID.
        has_gtids: is_mariadb || setting("gtid_mode") == "ON",
        folds_case: setting("lower_case_table_names") != "0",
        charset: setting("character_set_server"),
        collation: setting("collation_server"),
        uuid: settings.get("server_uuid").cloned(),
        identity: ["server_id", "server_uuid", "hostname", "port"].map(setting),
    })
}

/// Returns true if the server logs the rows that foreign keys change. MySQL does from 9.6, unless it
/// leaves the keys to InnoDB.
pub async fn logs_cascades(queries: &mut Connection) -> Result<bool, MySqlError> {
    const NATIVE: &str = "innodb_native_foreign_keys";
    if queries.flavor() == Flavor::MariaDb || queries.version() < (9, 6, 0) {
        return Ok(false);
    }
    let variables = by_name(queries, &format!("SHOW GLOBAL VARIABLES LIKE '{NATIVE}'")).await?;
    Ok(variables.get(NATIVE).is_none_or(|value| value != "ON"))
}

fn snapshot_position(
    file: String,
    pos: &str,
    gtids: Option<GtidSet>,
) -> Result<Position, MySqlError> {
    let pos = pos
        .parse()
        .map_err(|_| MySqlError::protocol("the server did not report a binary log position"))?;
    let seconds = now_ns() / 1_000_000_000;
    Ok(Position { file, pos, gtids, seconds, is_snapshotting: true, ..Position::default() })
}

/// Begins a consistent snapshot transaction and returns the binlog position from which to stream.
/// On MySQL, the position is exact if the tables are locked, and slightly early otherwise.
pub async fn begin_snapshot(
    queries: &mut Connection,
    server_info: &ServerInfo,
) -> Result<Position, MySqlError> {
    const BEGIN: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT";
    queries.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    if server_info.is_mariadb {
        queries.execute(BEGIN).await?;
        let mut status = by_name(queries, "SHOW STATUS LIKE 'binlog_snapshot_%'").await?;
        let mut part = |name: &str| status.remove(name).unwrap_or_default();
        return snapshot_position(
            part("binlog_snapshot_file"),
            &part("binlog_snapshot_position"),
            None,
        );
    }
    let mut status = log_status(queries).await?;
    let mut part = |name: &str| status.remove(name).unwrap_or_default();
    queries.execute(BEGIN).await?;
    // The executed GTID set includes purged transactions.
    let gtids =
        server_info.has_gtids.then(|| GtidSet::parse(&part("executed_gtid_set"))).transpose()?;
    snapshot_position(part("file"), &part("position"), gtids)
}

/// Returns the binlog's end position and its database filters.
pub async fn log_status(queries: &mut Connection) -> Result<Values, MySqlError> {
    let is_renamed = queries.flavor() == Flavor::MySql && queries.version() >= (8, 2, 0);
    let sql = if is_renamed { "SHOW BINARY LOG STATUS" } else { "SHOW MASTER STATUS" };
    Ok(named_rows(queries, sql).await?.pop().unwrap_or_default())
}

/// Returns the status of each replication channel.
pub async fn channels(queries: &mut Connection) -> Result<Vec<Values>, MySqlError> {
    let sql = match queries.flavor() {
        Flavor::MariaDb => "SHOW ALL SLAVES STATUS",
        Flavor::MySql if queries.version() >= (8, 0, 22) => "SHOW REPLICA STATUS",
        Flavor::MySql => "SHOW SLAVE STATUS",
    };
    named_rows(queries, sql).await
}

/// Returns the replicas that are connected to a MySQL server.
pub async fn replicas(queries: &mut Connection) -> Result<Vec<Values>, MySqlError> {
    let sql = if queries.version() >= (8, 0, 22) { "SHOW REPLICAS" } else { "SHOW SLAVE HOSTS" };
    named_rows(queries, sql).await
}

/// Returns the GTIDs before a position in MariaDB's binlog. The server scans the file up to that
/// position, so no locks should be held.
pub async fn gtids_at(
    queries: &mut Connection,
    at: &Position,
) -> Result<Option<GtidSet>, MySqlError> {
    let sql = format!("SELECT BINLOG_GTID_POS({}, {})", quoted_text(&at.file), at.pos);
    let gtids = first_row(queries, &sql).await?.into_iter().next().flatten();
    gtids.as_deref().map(GtidSet::parse).transpose()
}

/// Returns the start of the oldest binlog file.
pub async fn oldest(queries: &mut Connection) -> Result<Position, MySqlError> {
    let file = text(&first_row(queries, "SHOW BINARY LOGS").await?, 0);
    Ok(Position { file, pos: FIRST_POS, ..Position::default() })
}

/// Returns the binary log file names, oldest first.
pub async fn log_files(queries: &mut Connection) -> Result<Vec<String>, MySqlError> {
    Ok(queries.query("SHOW BINARY LOGS").await?.iter().map(|row| text(row, 0)).collect())
}

/// Returns the transactions that have a GTID assigned but that MySQL has not yet committed.
pub async fn committing(queries: &mut Connection) -> Result<GtidSet, MySqlError> {
    let owned = text(&first_row(queries, "SELECT @@global.gtid_owned").await?, 0);
    // Each number is followed by `#` and the thread that owns it.
    let parts = owned.split('#').enumerate().map(|(index, part)| match index {
        0 => part,
        _ => part.trim_start_matches(|digit: char| digit.is_ascii_digit()),
    });
    GtidSet::parse(&parts.collect::<String>())
}

/// Returns true if the server may still apply transactions from another server.
pub async fn is_replica(queries: &mut Connection) -> Result<bool, MySqlError> {
    if queries.flavor() == Flavor::MariaDb {
        // `SHOW REPLICA STATUS` needs a privilege that the connector's user usually lacks.
        let running = first_row(queries, "SHOW GLOBAL STATUS LIKE 'Slaves_running'").await?;
        return Ok(text(&running, 1) != "0");
    }
    match channels(queries).await {
        // The user may lack the privilege.
        Err(error @ MySqlError::Server { .. }) if !error.is_transient() => Ok(true),
        channels => Ok(!channels?.is_empty()),
    }
}

/// Returns the last transaction of each domain in MariaDB's log.
pub async fn last_logged(queries: &mut Connection) -> Result<GtidSet, MySqlError> {
    GtidSet::parse(&text(&first_row(queries, "SELECT @@global.gtid_binlog_pos").await?, 0))
}

/// Returns the GTIDs that MySQL has executed, and the subset that it has purged from the binlog.
pub async fn executed_and_purged(
    queries: &mut Connection,
) -> Result<(GtidSet, GtidSet), MySqlError> {
    let row = first_row(queries, "SELECT @@global.gtid_executed, @@global.gtid_purged").await?;
    Ok((GtidSet::parse(&text(&row, 0))?, GtidSet::parse(&text(&row, 1))?))
}

/// Returns each database's character set and collation, by database name.
pub async fn databases(
    queries: &mut Connection,
) -> Result<BTreeMap<String, [String; 2]>, MySqlError> {
    let sql = "SELECT SCHEMA_NAME, DEFAULT_CHARACTER_SET_NAME, DEFAULT_COLLATION_NAME \
               FROM information_schema.SCHEMATA";
    let rows = queries.query(sql).await?;
    Ok(rows.iter().map(|row| (text(row, 0), [text(row, 1), text(row, 2)])).collect())
}

/// Returns all tables visible to the user, sorted by name.
pub async fn tables(queries: &mut Connection) -> Result<Vec<TableName>, MySqlError> {
    let sql = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
               WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE')";
    let name = |row: &Row| TableName { database: text(row, 0), table: text(row, 1) };
    let mut names: Vec<TableName> = queries.query(sql).await?.iter().map(name).collect();
    names.sort();
    Ok(names)
}

/// Returns the `CREATE TABLE` statement for a table's current definition.
pub async fn show_create_table(
    queries: &mut Connection,
    name: &TableName,
) -> Result<String, MySqlError> {
    Ok(text(&first_row(queries, &format!("SHOW CREATE TABLE {}", to_sql(name))).await?, 1))
}
