//! Settings, place and tables of a server, by queries.

use std::collections::BTreeMap;

use ottla_connect_api::ConnectError;

use super::catalog::in_sql;
use super::definition::TableName;
use super::position::Position;
use crate::cdc::attempts::now_ns;
use crate::mysql::binlog::GtidSet;
use crate::mysql::client::{Connection, Flavor, MySqlError, Row, failed, quoted_text};

/// Settings that the source needs, where a server has them.
const NEEDED: [(&str, &str); 4] = [
    ("log_bin", "ON"),
    ("binlog_format", "ROW"),
    ("binlog_row_image", "FULL"),
    ("binlog_row_value_options", ""),
];
/// Position of the first event in a file.
const FIRST_POS: u64 = 4;

/// Settings of a server that bear on reading it.
#[derive(Clone, Debug, Default)]
pub struct Facts {
    pub is_mariadb: bool,
    /// Each transaction has a GTID.
    pub has_gtids: bool,
    /// `lower_case_table_names`
    pub folds_case: bool,
    pub charset: String,
    pub collation: String,
}

fn text(row: &Row, index: usize) -> String {
    row.get(index).cloned().flatten().unwrap_or_default()
}

async fn first_row(queries: &mut Connection, sql: &str) -> Result<Row, MySqlError> {
    let row = queries.query(sql).await?.into_iter().next();
    row.ok_or_else(|| MySqlError::protocol(format!("{sql} has no answer")))
}

async fn by_name(
    queries: &mut Connection,
    sql: &str,
) -> Result<BTreeMap<String, String>, MySqlError> {
    let rows = queries.query(sql).await?;
    Ok(rows.iter().map(|row| (text(row, 0).to_ascii_lowercase(), text(row, 1))).collect())
}

/// Reads the server's settings.
///
/// # Errors
/// Its log lacks what events need.
pub async fn facts(queries: &mut Connection) -> Result<Facts, ConnectError> {
    let sql = "SHOW GLOBAL VARIABLES WHERE Variable_name RLIKE \
               '^(log_bin|binlog_format|binlog_row_.*|gtid_mode|lower_case_table_names|.*_server)$'";
    let settings =
        by_name(queries, sql).await.map_err(failed("cannot read the server's settings"))?;
    let wrong = NEEDED.iter().filter_map(|(name, needed)| {
        let value = settings.get(*name).filter(|value| !value.eq_ignore_ascii_case(needed))?;
        Some(format!("{name} is '{value}' and has to be '{needed}'"))
    });
    let wrong: Vec<String> = wrong.collect();
    if !wrong.is_empty() {
        let wrong = wrong.join(", ");
        return Err(ConnectError::connect(format!("the server does not log whole rows: {wrong}")));
    }
    let setting = |name: &str| settings.get(name).cloned().unwrap_or_default();
    let is_mariadb = queries.flavor() == Flavor::MariaDb;
    Ok(Facts {
        is_mariadb,
        // With `ON_PERMISSIVE` some transactions have none.
        has_gtids: is_mariadb || setting("gtid_mode") == "ON",
        folds_case: setting("lower_case_table_names") != "0",
        charset: setting("character_set_server"),
        collation: setting("collation_server"),
    })
}

fn copying(file: String, pos: &str, gtids: Option<GtidSet>) -> Result<Position, MySqlError> {
    let pos = pos.parse().map_err(|_| MySqlError::protocol("the server names no position"))?;
    let seconds = now_ns() / 1_000_000_000;
    Ok(Position { file, pos, gtids, seconds, is_copying: true, ..Position::default() })
}

/// Begins a transaction that sees all tables as they are now, and gives the place in the log from which their changes go on.
/// On MySQL that is exact while the tables are locked, and else a little earlier.
pub async fn begin_copy(queries: &mut Connection, facts: &Facts) -> Result<Position, MySqlError> {
    const BEGIN: &str = "START TRANSACTION WITH CONSISTENT SNAPSHOT";
    queries.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ").await?;
    if facts.is_mariadb {
        queries.execute(BEGIN).await?;
        let mut status = by_name(queries, "SHOW STATUS LIKE 'binlog_snapshot_%'").await?;
        let mut part = |name: &str| status.remove(name).unwrap_or_default();
        return copying(part("binlog_snapshot_file"), &part("binlog_snapshot_position"), None);
    }
    let name = if queries.version() >= (8, 2, 0) { "BINARY LOG" } else { "MASTER" };
    let status = first_row(queries, &format!("SHOW {name} STATUS")).await?;
    queries.execute(BEGIN).await?;
    // The executed ones have those that the server has purged.
    let gtids = facts.has_gtids.then(|| GtidSet::parse(&text(&status, 4))).transpose()?;
    copying(text(&status, 0), &text(&status, 1), gtids)
}

/// Transactions before a place in MariaDB's log. The server reads its file up to there, so nothing should be locked.
pub async fn gtids_at(
    queries: &mut Connection,
    at: &Position,
) -> Result<Option<GtidSet>, MySqlError> {
    let sql = format!("SELECT BINLOG_GTID_POS({}, {})", quoted_text(&at.file), at.pos);
    let gtids = first_row(queries, &sql).await?.into_iter().next().flatten();
    gtids.as_deref().map(GtidSet::parse).transpose()
}

/// Beginning of the oldest log.
pub async fn oldest(queries: &mut Connection) -> Result<Position, MySqlError> {
    let file = text(&first_row(queries, "SHOW BINARY LOGS").await?, 0);
    Ok(Position { file, pos: FIRST_POS, ..Position::default() })
}

/// Transactions that MySQL has executed, and those of them that its log has no more.
pub async fn executed_and_purged(
    queries: &mut Connection,
) -> Result<(GtidSet, GtidSet), MySqlError> {
    let row = first_row(queries, "SELECT @@global.gtid_executed, @@global.gtid_purged").await?;
    Ok((GtidSet::parse(&text(&row, 0))?, GtidSet::parse(&text(&row, 1))?))
}

/// Databases by name, with character set and collation.
pub async fn databases(
    queries: &mut Connection,
) -> Result<BTreeMap<String, [String; 2]>, MySqlError> {
    let sql = "SELECT SCHEMA_NAME, DEFAULT_CHARACTER_SET_NAME, DEFAULT_COLLATION_NAME \
               FROM information_schema.SCHEMATA";
    let rows = queries.query(sql).await?;
    Ok(rows.iter().map(|row| (text(row, 0), [text(row, 1), text(row, 2)])).collect())
}

/// All tables that the user sees, in order.
pub async fn tables(queries: &mut Connection) -> Result<Vec<TableName>, MySqlError> {
    let sql = "SELECT TABLE_SCHEMA, TABLE_NAME FROM information_schema.TABLES \
               WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED', 'SEQUENCE')";
    let name = |row: &Row| TableName { database: text(row, 0), table: text(row, 1) };
    let mut names: Vec<TableName> = queries.query(sql).await?.iter().map(name).collect();
    names.sort();
    Ok(names)
}

/// Statement that creates a table as it is now.
pub async fn creation(queries: &mut Connection, name: &TableName) -> Result<String, MySqlError> {
    Ok(text(&first_row(queries, &format!("SHOW CREATE TABLE {}", in_sql(name))).await?, 1))
}
