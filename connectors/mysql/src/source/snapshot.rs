//! The initial snapshot: reads all tables as of one point in time, from which streaming then
//! starts.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::Value;
use ottla_connectors_cdc::attempts::{now_ns, reading_resumed};
use ottla_connectors_cdc::envelope::{Boundary, Operation, snapshot_marker};
use ottla_connectors_cdc::removals::Scope;

use super::catalog::{SchemaChange, to_sql};
use super::config::{Locking, SnapshotMode};
use super::ddl::Statement;
use super::definition::TableName;
use super::events::{Source, Table, UNSUPPORTED_COLUMN};
use super::position::{self, Position};
use super::reader::Reader;
use super::{monitor, server};
use crate::client::{Connection, MySqlError, failed, quoted_name};

/// A row that is held back because its snapshot marker depends on the next row.
struct PendingRow {
    table: Arc<Table>,
    row: Vec<Value>,
    /// Whether the row is the first in its table, and in the whole snapshot.
    is_first: Boundary,
}

impl Reader {
    /// Reads the definitions of all tables and, unless the mode says otherwise, their rows.
    pub(super) async fn snapshot(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        let begin_failed = || failed("cannot begin a consistent snapshot");
        let has_offset = !self.position.file.is_empty();
        // Lock on a separate connection, because starting a transaction releases the connection's
        // table locks.
        let mut locks = self.lock(queries).await?;
        let mut position =
            server::begin_snapshot(queries, &self.server_info).await.map_err(begin_failed())?;
        let (mut tables, statements) = self.definitions(queries).await?;
        self.hold_definitions(queries, &tables).await?;
        if let Some(locks) = locks.take_if(|_| self.config.locking == Locking::Minimal) {
            locks.close().await;
        }
        if self.server_info.is_mariadb {
            position.replicated.clone_from(&self.position.replicated);
            position.gtids = server::gtids_at(queries, &position).await.map_err(begin_failed())?;
        }
        if self.config.snapshot_mode != SnapshotMode::InitialOnly {
            self.catch_up(&position).await?;
            self.forget_definitions();
        }
        // A worker can be killed after it has written rows, but before it commits an offset.
        let is_repeated = self.restore_lineages().await? || has_offset;
        let Position { file, pos, .. } = &position;
        tracing::info!(
            connector = self.config.cdc.name,
            file,
            pos,
            "initial snapshot: copy of all tables begins"
        );
        let mut changes = self.apply_statements(statements);
        tables.retain(|name| self.config.captures(name, &self.catalog));
        self.check_tables(queries, &tables, true).await?;
        self.correct_snapshot_labels(queries, &mut changes).await?;
        self.record(&changes, &position).await?;
        reading_resumed();
        self.position = position.clone();
        self.adopt_filters();
        let source = source(&position);
        for change in &changes {
            self.add_schema_event(change, &source);
            if self.is_full() {
                self.send_batch().await;
            }
        }
        if self.config.snapshot_mode != SnapshotMode::NoData {
            // The topics may have rows that have been deleted since the last snapshot.
            let mut replaced = if is_repeated { tables.clone() } else { Vec::new() };
            replaced.retain(|name| self.may_refresh(name));
            self.send_removals(&replaced, Scope::Mark, source).await;
            let copied = self.snapshot_tables(queries, &tables, &position).await;
            self.snapshot_failures.check(copied)?;
            self.send_removals(&replaced, Scope::Unrefreshed, source).await;
        }
        self.position.is_snapshotting = false;
        drop(locks);
        self.flush().await;
        tracing::info!(connector = self.config.cdc.name, "initial snapshot completed");
        queries.execute("COMMIT").await.map(drop).map_err(failed("cannot finish the snapshot"))
    }

    /// Rebuilds a lost schema history, assuming that the current definitions also applied at the
    /// offset.
    pub(super) async fn recover(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        let (_, statements) = self.definitions(queries).await?;
        let changes = self.apply_statements(statements);
        self.record_recovered(&changes).await?;
        tracing::info!(
            connector = self.config.cdc.name,
            "schema history recovered from the server's tables"
        );
        Ok(())
    }

    /// Records definitions in the schema history, effective from the current position.
    pub(super) async fn record_recovered(
        &mut self,
        changes: &[SchemaChange],
    ) -> Result<(), ConnectError> {
        let position = Position { is_snapshotting: true, ..self.position.transaction_start() };
        self.record(changes, &position).await
    }

    /// Returns a connection that blocks writes to all tables or, if the global lock is denied, to
    /// the captured tables.
    async fn lock(&self, queries: &mut Connection) -> Result<Option<Connection>, ConnectError> {
        if self.config.locking == Locking::None {
            return Ok(None);
        }
        let action = "cannot lock the tables (snapshot.locking.mode=none disables locking)";
        let mut locks = self.connect().await?;
        let timeout_secs = self.config.cdc.lock_timeout.as_secs().max(1);
        let sql = format!("SET SESSION lock_wait_timeout = {timeout_secs}");
        locks.execute(&sql).await.map_err(failed(action))?;
        match locks.execute("FLUSH TABLES WITH READ LOCK").await {
            Err(error) if server::is_denied(&error) => {}
            locked => return locked.map(|_| Some(locks)).map_err(failed(action)),
        }
        let tables = server::tables(queries).await.map_err(failed(action))?;
        let tables: Vec<String> = tables
            .iter()
            .filter(|name| self.config.has_table(name))
            .map(|name| format!("{} READ", to_sql(name)))
            .collect();
        if !tables.is_empty() {
            let sql = format!("LOCK TABLES {}", tables.join(", "));
            locks.execute(&sql).await.map_err(failed(action))?;
        }
        Ok(Some(locks))
    }

    /// Takes a metadata lock on each table to be copied. The locks are held until the snapshot's
    /// transaction ends.
    ///
    /// Without the lock, an online schema change could swap in its shadow table for a table that
    /// has not been copied yet. The snapshot would then read the shadow table as it was at the
    /// start, only partly filled.
    async fn hold_definitions(
        &self,
        queries: &mut Connection,
        tables: &[TableName],
    ) -> Result<(), ConnectError> {
        if self.config.snapshot_mode == SnapshotMode::NoData {
            return Ok(());
        }
        // These locks queue behind a schema change, which may itself be waiting for the connector's
        // table locks.
        let timeout = self.config.cdc.lock_timeout.as_secs().max(1);
        let set_timeout = format!("SET SESSION lock_wait_timeout = {timeout}");
        queries.execute(&set_timeout).await.map_err(failed("cannot lock the tables"))?;
        for name in tables.iter().filter(|name| self.is_in_snapshot(name)) {
            let opened = queries.query(&format!("SELECT 1 FROM {} LIMIT 0", to_sql(name))).await;
            opened.map_err(failed(&format!("cannot read table {name}")))?;
        }
        Ok(())
    }

    /// Returns false for a table that `snapshot.include.collection.list` excludes.
    pub(super) fn is_in_snapshot(&self, name: &TableName) -> bool {
        let included = &self.config.cdc.snapshot_tables;
        included.is_empty() || included.matches(&name.to_string())
    }

    /// Returns the captured tables, and the statements that recreate all definitions as Debezium
    /// writes them, each with its database.
    pub(super) async fn definitions(
        &self,
        queries: &mut Connection,
    ) -> Result<(Vec<TableName>, Vec<(String, String)>), ConnectError> {
        let list_failed = || failed("cannot list the tables");
        let databases = server::databases(queries).await.map_err(list_failed())?;
        let mut tables = monitor::list_tables(queries, &self.config).await.map_err(list_failed())?;
        tables.retain(|name| self.config.keeps_table(name));
        let server::ServerInfo { charset, collation, .. } = &self.server_info;
        let first = format!("SET character_set_server={charset}, collation_server={collation}");
        let mut statements = vec![(String::new(), first)];
        let removal = |name: &TableName| format!("DROP TABLE IF EXISTS {}", to_sql(name));
        statements.extend(tables.iter().map(|name| (name.database.clone(), removal(name))));
        for (database, [charset, collation]) in databases {
            let name = quoted_name(&database);
            let mut own = vec![
                format!("DROP DATABASE IF EXISTS {name}"),
                format!("CREATE DATABASE {name} CHARSET {charset} COLLATE {collation}"),
                format!("USE {name}"),
            ];
            for table in tables.iter().filter(|table| table.database == database) {
                match server::show_create_table(queries, table).await {
                    Ok(creation) => own.push(creation),
                    Err(MySqlError::Server { .. }) if !self.config.has_table(table) => {}
                    Err(error) if server::is_denied(&error) => {
                        return Err(ConnectError::connect(format!(
                            "cannot read the definition of table {table}: {error}; hint: grant \
                             SHOW VIEW on the table, which reveals no rows"
                        )));
                    }
                    Err(error) => {
                        return Err(error.into_connect(&format!("cannot read table {table}")));
                    }
                }
            }
            statements.extend(own.into_iter().map(|sql| (database.clone(), sql)));
        }
        tables.retain(|name| self.config.has_table(name));
        self.config.cdc.check_count(tables.len())?;
        Ok((tables, statements))
    }

    /// Updates the catalog with statements that the reader generated itself.
    pub(super) fn apply_statements(
        &mut self,
        statements: Vec<(String, String)>,
    ) -> Vec<SchemaChange> {
        let dialect = self.dialect();
        let changes =
            |(database, sql): (String, String)| match Statement::parse(&sql, &database, dialect) {
                Statement::Other => vec![SchemaChange::for_database(&database, &sql)],
                statement => self.catalog.apply(statement, &sql),
            };
        statements.into_iter().flat_map(changes).collect()
    }

    /// Checks the captured tables before anything is written, so that a problem with the last table
    /// does not fail the task after hours of copying.
    pub(super) async fn check_tables(
        &self,
        queries: &mut Connection,
        tables: &[TableName],
        takes_snapshot: bool,
    ) -> Result<(), ConnectError> {
        self.config.check_topics(tables.iter())?;
        self.config.check_hidden_columns(&self.catalog)?;
        let copies_rows = takes_snapshot && self.config.snapshot_mode != SnapshotMode::NoData;
        if copies_rows {
            let names: Vec<_> = tables.iter().map(ToString::to_string).collect();
            self.config.cdc.check_selects(&names);
        }
        for name in tables {
            if copies_rows && self.select(queries, name, " LIMIT 0").await?.is_some() {
                queries.next_row().await.map_err(failed(&format!("cannot read table {name}")))?;
            } else if let Some(definition) = self.catalog.table(name)
                && let Err(error) =
                    Table::new(&self.config, &self.sources, &self.catalog, name, definition, None)
                && error.class != UNSUPPORTED_COLUMN
            {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Sends the removals one at a time, because each of them lists all tables.
    async fn send_removals(&mut self, tables: &[TableName], scope: Scope, source: Source<'_>) {
        for name in tables {
            self.send_batch().await;
            self.remove_rows(name, scope, &Source { snapshot: "false", ..source });
        }
    }

    async fn snapshot_tables(
        &mut self,
        queries: &mut Connection,
        tables: &[TableName],
        position: &Position,
    ) -> Result<(), ConnectError> {
        let head = position.head();
        let source = source(position);
        let mut waiting: Option<PendingRow> = None;
        for name in tables {
            let Some(table) = self.select(queries, name, "").await? else { continue };
            let mut is_first = true;
            let read_error = |error: MySqlError| {
                error.without_values().into_connect(&format!("cannot read table {name}"))
            };
            while let Some(texts) = queries.next_row().await.map_err(read_error)? {
                let texts = texts.inspect(|text| self.batch_bytes += text.map_or(0, <[u8]>::len));
                let Some(row) = table.convert_text_row(texts)? else { continue };
                let next = PendingRow {
                    table: Arc::clone(&table),
                    row,
                    is_first: Boundary { in_table: is_first, in_snapshot: waiting.is_none() },
                };
                if let Some(ready) = waiting.replace(next) {
                    let is_last = Boundary { in_table: is_first, in_snapshot: false };
                    self.add_snapshot_row(ready, is_last, &head, source);
                }
                is_first = false;
                if self.is_full() {
                    self.send_batch().await;
                }
            }
        }
        if let Some(last) = waiting {
            self.add_snapshot_row(
                last,
                Boundary { in_table: true, in_snapshot: true },
                &head,
                source,
            );
        }
        Ok(())
    }

    /// Starts the query for a table's rows. Returns `None` if the snapshot excludes the table.
    async fn select(
        &self,
        queries: &mut Connection,
        name: &TableName,
        limit: &str,
    ) -> Result<Option<Arc<Table>>, ConnectError> {
        if !self.is_in_snapshot(name) {
            return Ok(None);
        }
        let action = format!("cannot read table {name}");
        let unknown = || {
            ConnectError::connect(format!(
                "{action}: its definition cannot be parsed; see the worker's log"
            ))
        };
        let definition = self.catalog.table(name).ok_or_else(unknown)?;
        let folded = self.catalog.folded(name);
        let table =
            Table::new(&self.config, &self.sources, &self.catalog, &folded, definition, None)?;
        let own = self.config.cdc.selects.get(&name.to_string());
        let rows = own.map_or_else(|| to_sql(name), |select| format!("({select}\n) AS selected"));
        let mut expressions = table.expressions();
        expressions.extend(expressions.is_empty().then(|| "1".to_owned()));
        match queries.select(&format!("SELECT {} FROM {rows}{limit}", expressions.join(", "))).await
        {
            Ok(_) => Ok(Some(Arc::new(table))),
            // Retrying does not help if the user's statement refers to a missing column or table.
            Err(error) if own.is_some() && error.state().starts_with("42") => {
                Err(ConnectError::config(format!("{action} with its custom SELECT: {error}")))
            }
            Err(error) if server::is_denied(&error) => Err(ConnectError::connect(format!(
                "{action}: {error}; hint: grant SELECT on its key and on each captured column"
            ))),
            Err(error) => Err(error.without_values().into_connect(&action)),
        }
    }

    fn add_snapshot_row(
        &mut self,
        waiting: PendingRow,
        is_last: Boundary,
        head: &str,
        source: Source<'_>,
    ) {
        let PendingRow { table, row, is_first } = waiting;
        let source = Source { snapshot: snapshot_marker(is_first, is_last), ..source };
        let source = self.sources.for_table(&source, &table);
        let event = table.events.event(Operation::Read, None, Some(row), source, now_ns());
        self.add(event, position::compact(head, 0, 0));
    }
}

/// Returns the source metadata for snapshot events.
fn source(position: &Position) -> Source<'_> {
    Source {
        time_us: position.seconds * 1_000_000,
        snapshot: "true",
        server_id: 0,
        gtid: None,
        file: &position.file,
        pos: position.pos,
        row: 0,
        thread: None,
        query: None,
    }
}
