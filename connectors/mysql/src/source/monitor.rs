//! Checks the server and the captured tables while changes are streamed.
//!
//! The checks use their own connection and task, so a slow query never delays the stream. They look
//! at the server's current state, which may be ahead of the reader's position.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::cascades::{self, RowChanges};
use super::catalog::{Catalog, to_sql};
use super::config::SourceConfig;
use super::coverage::{Coverage, set_warning};
use super::ddl::{ForeignKey, cascading_keys};
use super::definition::TableName;
use super::server;
use crate::binlog::{Change, Rows};
use crate::client::{Connection, MySqlError, failed};

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Interval at which the tables are listed even without a logged schema change. This finds new
/// privileges, and tables in databases that are not logged.
const LIST_INTERVAL: Duration = Duration::from_secs(60);
/// Subject of the warning about a failed check.
const CHECKING: &str = "checking the server";

/// The changes that the stream has seen since the last check. Clones share them.
#[derive(Clone, Default)]
pub struct Activity(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    altered: BTreeSet<TableName>,
    rows: BTreeMap<TableName, RowChanges>,
    /// The tables whose row changes matter, or `None` until the foreign keys are known.
    parents: Option<BTreeSet<TableName>>,
}

impl Activity {
    /// Includes a created, altered or dropped table in the next check.
    pub fn altered(&self, table: &TableName) {
        let mut seen = self.lock();
        seen.altered.insert(table.clone());
        seen.parents = None;
    }

    /// Records the rows of any table, in case a foreign key refers to them.
    pub fn add_rows(&self, rows: &Rows, catalog: &Catalog) {
        if rows.change == Change::Insert || !rows.checks_foreign_keys {
            return;
        }
        let name = TableName::new(&rows.table.database, &rows.table.table);
        let mut seen = self.lock();
        if seen.parents.as_ref().is_none_or(|parents| parents.contains(&name)) {
            let definition = catalog.table(&name).map(Arc::as_ref);
            seen.rows.entry(name).or_default().add_rows(rows, definition);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs the checks until it is dropped.
pub struct Monitor {
    background: JoinSet<ConnectError>,
}

impl Monitor {
    pub fn start(
        config: Arc<SourceConfig>,
        replicated: Option<String>,
        activity: Activity,
    ) -> Monitor {
        let checker = Checker {
            config,
            activity,
            rows: BTreeMap::new(),
            queries: None,
            replicated,
            tables: Vec::new(),
            listed_at: None,
            foreign_keys: BTreeMap::new(),
        };
        let mut background = JoinSet::new();
        background.spawn(warnings::inherit(checker.run()));
        Monitor { background }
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
    activity: Activity,
    /// The row changes that have not been compared with the foreign keys yet.
    rows: BTreeMap<TableName, RowChanges>,
    queries: Option<Connection>,
    /// [`Coverage::replicated`] at the last check.
    replicated: Option<String>,
    /// The captured tables, sorted by name.
    tables: Vec<TableName>,
    listed_at: Option<Instant>,
    /// The foreign keys whose changes are not logged, for each captured table and each of its
    /// ancestors whose current definition has been read.
    foreign_keys: BTreeMap<TableName, Vec<ForeignKey>>,
}

impl Checker {
    async fn run(mut self) -> ConnectError {
        loop {
            self.take_activity();
            match self.query().await {
                Ok(coverage) => {
                    warnings::resolve(CHECKING);
                    self.report_cascades();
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

    fn take_activity(&mut self) {
        let mut seen = self.activity.lock();
        let altered = std::mem::take(&mut seen.altered);
        for (name, changes) in std::mem::take(&mut seen.rows) {
            self.rows.entry(name).or_default().merge(changes);
        }
        drop(seen);
        let count = self.foreign_keys.len();
        // A foreign key follows the renames of its parent.
        self.foreign_keys.retain(|name, keys| {
            !altered.contains(name) && keys.iter().all(|key| !altered.contains(&key.parent))
        });
        if self.foreign_keys.len() < count || altered.iter().any(|name| self.config.has_table(name))
        {
            self.listed_at = None;
        }
    }

    fn report_cascades(&mut self) {
        let affected = cascades::affected(&self.foreign_keys, std::mem::take(&mut self.rows));
        for (table, parent) in affected.iter().filter(|(table, _)| self.config.has_table(table)) {
            let message = format!(
                "rows of table {parent} were deleted or got a new key, and the server does not log \
                 what the foreign key of {table} did to the rows that referred to them, so the \
                 topic has stale rows unless the application had changed them first"
            );
            warnings::skipped(&format!("cascades to {table}"), message);
        }
        let mut seen = self.activity.lock();
        if seen.altered.is_empty() {
            let keys = self.foreign_keys.values().flatten();
            seen.parents = Some(keys.map(|key| key.parent.clone()).collect());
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
        if server::logs_cascades(queries).await? {
            self.foreign_keys.clear();
            return Ok(());
        }
        let mut reached = BTreeSet::new();
        let mut pending = self.tables.clone();
        while let Some(name) = pending.pop() {
            if !reached.insert(name.clone()) {
                continue;
            }
            if !self.foreign_keys.contains_key(&name) {
                // MariaDB's information_schema hides foreign key actions from read-only users.
                let keys = match server::show_create_table(queries, &name).await {
                    Ok(sql) => cascading_keys(&sql, &name.database),
                    // The table has been dropped, or is hidden from the user.
                    Err(MySqlError::Server { .. }) => continue,
                    Err(error) => return Err(error),
                };
                self.foreign_keys.insert(name.clone(), keys);
            }
            pending.extend(self.foreign_keys[&name].iter().map(|key| key.parent.clone()));
        }
        self.foreign_keys.retain(|name, _| reached.contains(name));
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
