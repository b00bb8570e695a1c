//! The PostgreSQL-specific parts of signals and incremental snapshots: publishing the signaling
//! table, chunk queries, and chunk events.

use std::borrow::Cow;
use std::sync::Arc;

use ottla_connect_api::{BoxFuture, ConnectError};
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::envelope::Operation;
use ottla_connectors_cdc::incremental::{self, Column, Key, Layout, Order, Row};
use ottla_connectors_cdc::signals::{self, ChunkError, Database, TextRow};

use super::catalog::{self, identifier, literal};
use super::commits::Commits;
use super::config::{PublicationMode, SourceConfig};
use super::events::{Source, Table, TableDefinition};
use super::pgoutput::{Cell, Lsn};
use super::preparation::TABLES;
use super::publication::ListedTable;
use super::reader::Reader;
use super::types::PgTypes;
use crate::connection::Connection;
use crate::error::{PgError, failed};

pub type Signals = signals::Signals<Cell, Arc<Table>>;

impl incremental::Cell for Cell {
    fn identity(&self) -> Option<Cow<'_, str>> {
        match self {
            Cell::Text(text) => Some(Cow::Borrowed(text)),
            _ => None,
        }
    }

    fn is_sent(&self) -> bool {
        *self != Cell::Unchanged
    }
}

/// State kept between chunks.
#[derive(Default)]
pub struct Chunks {
    pub commits: Commits,
    /// The table that the last chunk came from.
    table: Option<(TableDefinition, Arc<Table>)>,
}

/// The query connection and the reader state needed to read a chunk.
pub struct Queries<'a> {
    connection: &'a mut Connection,
    config: &'a SourceConfig,
    types: &'a mut PgTypes,
    chunks: &'a mut Chunks,
    via_partition_root: bool,
}

impl Reader {
    /// Returns the signal state and the database handle that it needs.
    pub(super) fn signals_with<'a>(
        &'a mut self,
        connection: &'a mut Connection,
    ) -> (&'a mut Signals, Queries<'a>) {
        let Reader { signals, config, types, chunks, via_partition_root, .. } = self;
        (
            signals,
            Queries { connection, config, types, chunks, via_partition_root: *via_partition_root },
        )
    }

    /// Adds the signaling table to the publication, or warns that it is not published.
    pub(super) async fn publish_signals(
        &self,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        let Some(table) = &self.config.cdc.signals.table else { return Ok(()) };
        let connector = self.config.cdc.name.as_str();
        let name = &self.config.publication;
        let quoted = format!("{}.{}", identifier(&table.0), identifier(&table.1));
        let read_error = || failed("cannot look up signal.data.collection");
        let found = format!("SELECT to_regclass({})", literal(&quoted));
        if catalog::value(queries, &found).await.map_err(read_error())?.is_empty() {
            tracing::warn!(
                connector,
                "the table {quoted} of signal.data.collection does not exist"
            );
            return Ok(());
        }
        let publication = catalog::publication(queries, name).await.map_err(read_error())?;
        if publication.is_none_or(|sent| sent.has_all_tables || sent.tables.contains(table)) {
            return Ok(());
        }
        let sql = format!("ALTER PUBLICATION {} ADD TABLE {quoted}", identifier(name));
        if self.config.publication_mode == PublicationMode::Filtered {
            match queries.query(&sql).await {
                Ok(_) => return Ok(()),
                Err(error) if error.is_transient() => return Err(read_error()(error)),
                Err(error) => tracing::warn!(connector, %error, "cannot change the publication"),
            }
        }
        tracing::warn!(
            connector,
            hint = sql,
            "the publication does not include the signaling table"
        );
        Ok(())
    }

    /// Adds events for the rows whose window has closed.
    pub(super) fn add_chunk(&mut self, received: Lsn) {
        let position = self.position.clone().unwrap_or_default();
        let source = Source {
            server: self.config.cdc.name.clone(),
            database: self.config.server.database.clone(),
            commit_us: now_ns() / 1000,
            transaction: position.transaction,
            lsn: received,
            last_commit: position.last_commit,
            snapshot: "incremental",
        };
        while let Some(Row { layout, cells }) = self.signals.next_row() {
            let table = &layout.events;
            match table.row(&layout.names, &cells, None) {
                Ok(row) => {
                    let row = Some(row);
                    let source = table.source(&source);
                    let event = table.events.event(Operation::Read, None, row, source, now_ns());
                    self.add(vec![event], position.clone());
                }
                Err(error) => self.signals.log_skipped_row(&error),
            }
        }
    }
}

impl Queries<'_> {
    async fn layout(&mut self, schema: &str, name: &str) -> Result<Layout<Arc<Table>>, ChunkError> {
        if !self.config.cdc.filter.has_table(schema, name) {
            return Err(ChunkError::Rejected("the table is excluded by the filters".to_owned()));
        }
        let table = format!("{}.{}", identifier(schema), identifier(name));
        // The lock timeout is short because streaming pauses while a chunk is read.
        let begin = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY; SET LOCAL lock_timeout = '400 ms'; \
             LOCK TABLE {table} IN ACCESS SHARE MODE; \
             SELECT txid_current_snapshot(), c.relkind = 'p', a.attname FROM pg_class c \
             LEFT JOIN pg_index i ON i.indrelid = c.oid AND i.indisreplident AND c.relreplident = 'i' \
             LEFT JOIN LATERAL unnest(i.indkey) WITH ORDINALITY AS k(attnum, place) \
               ON k.place <= coalesce((to_jsonb(i) ->> 'indnkeyatts')::int, i.indnatts) \
             LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = k.attnum \
             WHERE c.oid = to_regclass({}) ORDER BY k.place",
            literal(&table)
        );
        let facts = self.connection.query(&begin).await.map_err(failure)?;
        let definition = catalog::table(self.connection, schema, name).await.map_err(failure)?;
        let events = self.events(&definition).await?;
        let fact = |index: usize| facts.first().and_then(|row| row.get(index)?.as_deref());
        if !self.chunks.commits.are_visible(fact(0).unwrap_or_default()) {
            return Err(ChunkError::Transient("queries do not see the last commit yet".to_owned()));
        }
        let names: Vec<String> = definition.columns.iter().map(|item| item.name.clone()).collect();
        // Deletes identify rows by the replica identity, which may differ from the primary key.
        let identity: Vec<String> = facts.iter().filter_map(|row| row.get(2)?.clone()).collect();
        let named = self.config.cdc.keys.for_table(schema, name, names.iter().map(String::as_str));
        let keys = [identity, definition.key, named.unwrap_or_default()];
        let columns = definition.columns.iter().map(|column| {
            let cell = identifier(&column.name);
            let order = Order { name: cell.clone(), text: cell.clone(), literal };
            Column { cell, is_required: column.is_required, order: Some(order) }
        });
        Ok(Layout {
            // The rows of a partitioned table are stored in its partitions.
            from: if fact(1) == Some("t") { table } else { format!("ONLY {table}") },
            names,
            columns: columns.collect(),
            key: keys.into_iter().find(|key| !key.is_empty()).unwrap_or_default(),
            compares_rows: true,
            events,
        })
    }

    async fn events(&mut self, definition: &TableDefinition) -> Result<Arc<Table>, ChunkError> {
        if let Some((known, table)) = &self.chunks.table
            && known == definition
        {
            return Ok(Arc::clone(table));
        }
        *self.types = catalog::types(self.connection).await.map_err(failure)?;
        let table = Table::new(definition, self.types, self.config);
        let table = Arc::new(table.map_err(|error| ChunkError::Rejected(error.message))?);
        self.chunks.table = Some((definition.clone(), Arc::clone(&table)));
        Ok(table)
    }
}

impl Database<Cell, Arc<Table>> for Queries<'_> {
    fn quoted(&self, name: &str) -> String {
        identifier(name)
    }

    fn tables(&mut self) -> BoxFuture<'_, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let mut all = catalog::relations(self.connection, &TABLES)
                .await
                .map_err(failed("cannot read the list of tables"))?;
            all.retain(|table| {
                table.is_sent(self.via_partition_root)
                    && self.config.cdc.filter.has_table(&table.schema, &table.name)
            });
            Ok(all.into_iter().map(|ListedTable { schema, name, .. }| (schema, name)).collect())
        })
    }

    fn query<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ChunkError>> {
        Box::pin(async move { self.connection.query(sql).await.map_err(failure) })
    }

    fn begin<'a>(
        &'a mut self,
        schema: &'a str,
        table: &'a str,
    ) -> BoxFuture<'a, Result<Layout<Arc<Table>>, ChunkError>> {
        Box::pin(self.layout(schema, table))
    }

    fn rows<'a>(
        &'a mut self,
        sql: &'a str,
        layout: &'a Layout<Arc<Table>>,
    ) -> BoxFuture<'a, Result<Vec<(Key, Vec<Cell>)>, ChunkError>> {
        Box::pin(async move {
            let rows = self.connection.query(sql).await.map_err(failure)?;
            let parts = |mut row: TextRow| -> (Key, Vec<Cell>) {
                let key = row.split_off(layout.names.len().min(row.len()));
                let cells = row.into_iter().map(|text| text.map_or(Cell::Null, Cell::Text));
                (key.into_iter().flatten().collect(), cells.collect())
            };
            Ok(rows.into_iter().map(parts).collect())
        })
    }

    fn log_position(&mut self) -> BoxFuture<'_, Result<u64, ChunkError>> {
        Box::pin(async move {
            // The server streams up to this LSN, and reports reaching it even if the database is
            // idle.
            let sql = "SELECT CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
                       ELSE pg_current_wal_flush_lsn() END";
            let index = catalog::value(self.connection, sql).await.map_err(failure)?;
            let unknown =
                || ChunkError::Transient("the server did not report the end of its WAL".to_owned());
            Lsn::parse(&index).map(|index| index.0).ok_or_else(unknown)
        })
    }
}

fn failure(error: PgError) -> ChunkError {
    match error.code() {
        "" => ChunkError::Disconnected(
            error.into_connect("cannot read a chunk of an incremental snapshot"),
        ),
        // Waiting for a missing table or column would block the other tables.
        "42P01" | "42703" => ChunkError::Rejected(error.to_string()),
        _ if error.is_transient() => ChunkError::Transient(error.to_string()),
        _ => ChunkError::Rejected(error.to_string()),
    }
}
