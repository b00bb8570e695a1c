//! Checks the server and the captured tables while changes are streamed.
//!
//! The checks use their own connection and task, so a slow query never delays the stream. They look
//! at the server's current state, which may be ahead of the reader's position.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::catalog::to_sql;
use super::config::SourceConfig;
use super::coverage::{Coverage, set_warning};
use super::ddl::has_cascading_key;
use super::definition::TableName;
use super::server;
use crate::client::{Connection, MySqlError, failed};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which the tables are listed even without a logged schema change. This finds new
/// privileges, and tables in databases that are not logged.
const LIST_INTERVAL: Duration = Duration::from_secs(60);
/// Subject of the warning about a failed check.
const CHECKING: &str = "checking the server";

/// Runs the checks until it is dropped.
pub struct Monitor {
    changed: mpsc::UnboundedSender<TableName>,
    background: JoinSet<ConnectError>,
}

impl Monitor {
    pub fn start(config: Arc<SourceConfig>, replicated: Option<String>) -> Monitor {
        let (sender, changed) = mpsc::unbounded_channel();
        let checker = Checker {
            config,
            changed,
            queries: None,
            replicated,
            tables: Vec::new(),
            listed_at: None,
            inspected: BTreeSet::new(),
            cascading: BTreeSet::new(),
        };
        let mut background = JoinSet::new();
        background.spawn(warnings::inherit(checker.run()));
        Monitor { changed: sender, background }
    }

    /// Includes a created, altered or dropped table in the next check.
    pub fn recheck(&self, table: TableName) {
        // If the checker has ended, `failure` returns the reason.
        let _ = self.changed.send(table);
    }

    /// Waits until a check finds that changes are not logged. Cancellation safe.
    pub async fn failure(&mut self) -> ConnectError {
        let error = self.background.join_next().await.and_then(Result::ok);
        error.unwrap_or_else(|| ConnectError::connect("the server checks stopped unexpectedly"))
    }
}

struct Checker {
    config: Arc<SourceConfig>,
    /// Emptied before each check, even if the server is unreachable.
    changed: mpsc::UnboundedReceiver<TableName>,
    queries: Option<Connection>,
    /// [`Coverage::replicated`] at the last check.
    replicated: Option<String>,
    /// The captured tables, sorted by name.
    tables: Vec<TableName>,
    listed_at: Option<Instant>,
    /// Tables whose current definition has been read.
    inspected: BTreeSet<TableName>,
    /// Tables whose rows a foreign key can change.
    cascading: BTreeSet<TableName>,
}

impl Checker {
    async fn run(mut self) -> ConnectError {
        loop {
            while let Ok(table) = self.changed.try_recv() {
                self.inspected.remove(&table);
                self.listed_at = None;
            }
            match self.query().await {
                Ok(coverage) => {
                    warnings::resolve(CHECKING);
                    self.replicated = Some(coverage.replicated());
                    if let Err(error) = coverage.check(&self.tables) {
                        return error;
                    }
                }
                Err(error) => {
                    warnings::warn(CHECKING, format!("cannot check what the server logs: {error}"))
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    async fn query(&mut self) -> Result<Coverage, ConnectError> {
        let mut queries = match self.queries.take() {
            Some(queries) => queries,
            None => server::connect(&self.config).await?,
        };
        // An open transaction would keep its metadata locks.
        queries.execute("SET autocommit = 1").await.map_err(failed("cannot set up the session"))?;
        if self.listed_at.is_none_or(|time| time.elapsed() >= LIST_INTERVAL) {
            self.inspect_tables(&mut queries).await.map_err(failed("cannot read the tables"))?;
            self.listed_at = Some(Instant::now());
        }
        let coverage = Coverage::read(&mut queries, &self.config, self.replicated.as_deref())
            .await
            .map_err(failed("cannot read the replication status"))?;
        self.queries = Some(queries);
        Ok(coverage)
    }

    async fn inspect_tables(&mut self, queries: &mut Connection) -> Result<(), MySqlError> {
        self.tables = list_tables(queries, &self.config).await?;
        self.tables.retain(|name| self.config.has_table(name));
        self.inspected.retain(|name| self.tables.binary_search(name).is_ok());
        self.cascading.retain(|name| self.inspected.contains(name));
        for name in &self.tables {
            if self.inspected.contains(name) {
                continue;
            }
            // MariaDB's information_schema hides foreign key actions from read-only users.
            match server::show_create_table(queries, name).await {
                Ok(sql) => self.cascading.extend(has_cascading_key(&sql).then(|| name.clone())),
                // The table has been dropped, or is hidden from the user.
                Err(MySqlError::Server { .. }) => continue,
                Err(error) => return Err(error),
            }
            self.inspected.insert(name.clone());
        }
        set_warning(
            "foreign keys",
            self.cascading.first().map(|first| {
                format!(
                    "the server does not log the rows that a foreign key with CASCADE or SET NULL \
             changes, so these changes have no events. This affects {} of the captured \
             tables, including {first}; hint: change the referencing rows explicitly first",
                    self.cascading.len()
                )
            }),
        );
        Ok(())
    }
}

/// Returns all tables that the user can see, and warns if the filters may select others.
pub async fn list_tables(
    queries: &mut Connection,
    config: &SourceConfig,
) -> Result<Vec<TableName>, MySqlError> {
    let tables = server::tables(queries).await?;
    let filter = &config.cdc.filter;
    let unmatched = filter.unmatched(tables.iter().map(|name| (&*name.database, &*name.table)));
    set_warning(
        "unmatched filters",
        (!unmatched.is_empty()).then(|| {
            format!(
                "the server has no table for {} that the connector's user can see; hint: create \
         the table, correct the filter, or grant SELECT",
                unmatched.join(" and ")
            )
        }),
    );
    if !filter.names_each_table() {
        let captured = tables.iter().filter(|name| config.has_table(name));
        let databases = captured.map(|name| name.database.as_str()).collect();
        let restricted = first_restricted(queries, databases).await?;
        set_warning(
            "hidden tables",
            restricted.map(|database| {
                format!(
                    "the connector's user can see only some tables of database {database}, so \
             snapshots may miss captured tables; hint: grant SELECT on the database, or \
             name each table in table.include.list"
                )
            }),
        );
    }
    Ok(tables)
}

/// Returns the first database in which the user may not read every table.
async fn first_restricted<'a>(
    queries: &mut Connection,
    databases: BTreeSet<&'a str>,
) -> Result<Option<&'a str>, MySqlError> {
    for database in databases {
        // The server checks privileges before it looks for the table. Unlike the privilege tables,
        // its answer accounts for roles and wildcards.
        let missing = to_sql(&TableName::new(database, "ottla_privilege_check"));
        match queries.query(&format!("SELECT 1 FROM {missing} LIMIT 0")).await {
            Err(error) if server::is_denied(&error) => return Ok(Some(database)),
            Ok(_) | Err(MySqlError::Server { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}
