//! The PostgreSQL-specific parts of signals and incremental snapshots: chunk queries and chunk
//! events.

use std::borrow::Cow;
use std::sync::Arc;

use ottla_connect_api::{BoxFuture, ConnectError};
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::envelope::Operation;
use ottla_connectors_cdc::incremental::{self, Column, Key, Layout, Order, Row};
use ottla_connectors_cdc::signals::{self, ChunkError, Database, TextRow};

use super::catalog::{self, identifier, literal};
use super::checks::{self, Stage};
use super::commits::Commits;
use super::config::SourceConfig;
use super::facts::{self, ReplicaIdentity, TableFacts};
use super::lineage::Lineage;
use super::pgoutput::{Cell, Lsn};
use super::publication::ListedTable;
use super::reader::Reader;
use super::rows::Table;
use super::snapshot::selection;
use super::survey::TABLES;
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
    table: Option<(TableFacts, Arc<Table>)>,
}

/// The query connection and the reader state needed to read a chunk.
pub struct Queries<'a> {
    connection: &'a mut Connection,
    config: &'a SourceConfig,
    types: &'a mut PgTypes,
    chunks: &'a mut Chunks,
    lineage: &'a mut Lineage,
    /// Whether no signal has requested the snapshot in progress.
    is_automatic: bool,
    via_partition_root: bool,
}

impl Reader {
    /// Returns the signal state and the database handle that it needs.
    pub(super) fn signals_with<'a>(
        &'a mut self,
        connection: &'a mut Connection,
    ) -> (&'a mut Signals, Queries<'a>) {
        let Reader { signals, config, types, chunks, tracking, via_partition_root, .. } = self;
        let lineage = &mut tracking.lineage;
        let is_automatic = signals.is_refreshing();
        (
            signals,
            Queries {
                connection,
                config,
                types,
                chunks,
                lineage,
                is_automatic,
                via_partition_root: *via_partition_root,
            },
        )
    }

    /// Adds events for the rows whose window has closed.
    pub(super) fn add_chunk(&mut self, received: Lsn) -> Result<(), ConnectError> {
        let position = self.position.clone().unwrap_or_default();
        let source = self.source_between_transactions(received, "incremental");
        self.add_removals(received);
        while let Some(Row { layout, cells }) = self.signals.next_row() {
            let records =
                layout.events.records(Operation::Read, None, Some(&cells), &source, now_ns())?;
            self.add(records, position.clone());
        }
        self.add_removals(received);
        Ok(())
    }

    /// Adds the requests that surround a replacement. They concern the table that was read last.
    fn add_removals(&mut self, received: Lsn) {
        while let Some((_, scope)) = self.signals.next_removal() {
            let Some((_, table)) = &self.chunks.table else { continue };
            let source = self.source_between_transactions(received, "false");
            let records = self.removal(table, scope, &source);
            self.add(records, self.position.clone().unwrap_or_default());
        }
    }
}

impl Queries<'_> {
    async fn layout(&mut self, schema: &str, name: &str) -> Result<Layout<Arc<Table>>, ChunkError> {
        if !self.config.cdc.filter.has_table(schema, name) {
            return Err(ChunkError::Missing("the table is excluded by the filters".to_owned()));
        }
        let table = format!("{}.{}", identifier(schema), identifier(name));
        // The lock timeout is short because streaming pauses while a chunk is read.
        let begin = format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED READ ONLY; SET LOCAL lock_timeout = '400 ms'; \
             SELECT FROM {table} LIMIT 0; SELECT txid_current_snapshot()"
        );
        let snapshot = catalog::value(self.connection, &begin).await.map_err(failure)?;
        if !self.chunks.commits.are_visible(&snapshot) {
            return Err(ChunkError::Transient("queries do not see the last commit yet".to_owned()));
        }
        let mut facts = facts::table(self.connection, &self.config.publication, schema, name)
            .await
            .map_err(failure)?;
        let condition = format!("c.oid = to_regclass({})", literal(&table));
        self.lineage.refresh(self.connection, &condition, self.config).await.map_err(failure)?;
        if self.lineage.hides(&(schema.to_owned(), name.to_owned()), self.config) {
            return Err(ChunkError::Missing("the table is excluded by another name".to_owned()));
        }
        if let Some(problem) = &self.lineage.problem {
            return Err(ChunkError::Rejected(problem.message.clone()));
        }
        facts.aliases = self.lineage.aliases_of(schema, name);
        let events = self.events(&facts).await?;
        let hides_columns = facts.unpublished.iter().any(|column| events.has_column(column));
        if self.is_automatic && (facts.has_row_filter || hides_columns) {
            let reason = "it would publish rows or columns that the publication leaves out";
            return Err(ChunkError::Rejected(reason.to_owned()));
        }
        let definition = &facts.definition;
        let names: Vec<String> = definition.columns.iter().map(|item| item.name.clone()).collect();
        // Deletes identify rows by the replica identity, which may differ from the primary key.
        let identity = match facts.leaves.first().map(|leaf| &leaf.identity) {
            Some(ReplicaIdentity::Columns(columns)) if facts.unique_keys.contains(columns) => {
                columns.clone()
            }
            _ => Vec::new(),
        };
        let named = self.config.cdc.keys.for_table(schema, name, names.iter().map(String::as_str));
        let is_readable = |name: &String| names.contains(name) && !facts.unreadable.contains(name);
        let key = [identity, definition.key.clone(), named.unwrap_or_default()]
            .into_iter()
            .find(|key| !key.is_empty() && key.iter().all(is_readable))
            .unwrap_or_default();
        let columns = definition.columns.iter().map(|column| {
            let name = &column.name;
            // Without a key, any column may be the signal's surrogate key.
            let identifies = key.contains(name) || (key.is_empty() && is_readable(name));
            let cell = selection(name, identifies || events.has_column(name));
            let order = Order { name: identifier(name), text: identifier(name), literal };
            Column { cell, is_required: column.is_required, order: Some(order) }
        });
        Ok(Layout {
            // The rows of a partitioned table are stored in its partitions.
            from: if facts.is_partitioned { table } else { format!("ONLY {table}") },
            columns: columns.collect(),
            names,
            key,
            compares_rows: true,
            events,
        })
    }

    async fn events(&mut self, facts: &TableFacts) -> Result<Arc<Table>, ChunkError> {
        if let Some((known, table)) = &self.chunks.table
            && known == facts
        {
            return Ok(Arc::clone(table));
        }
        *self.types = catalog::types(self.connection).await.map_err(failure)?;
        // The periodic check reports the warnings.
        let (table, _) = checks::table(facts, self.types, self.config, Stage::Chunk)
            .map_err(|problem| ChunkError::Rejected(problem.message))?;
        let table = Arc::new(table);
        self.chunks.table = Some((facts.clone(), Arc::clone(&table)));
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
        Box::pin(async move { Ok(catalog::wal_end(self.connection).await.map_err(failure)?.0) })
    }
}

fn failure(error: PgError) -> ChunkError {
    match error.code() {
        "" => ChunkError::Disconnected(
            error.into_connect("cannot read a chunk of an incremental snapshot"),
        ),
        // Waiting for a missing table or column would block the other tables.
        "42P01" | "3F000" => ChunkError::Missing(error.to_string()),
        "42703" => ChunkError::Rejected(error.to_string()),
        _ if error.is_transient() => ChunkError::Transient(error.to_string()),
        _ => ChunkError::Rejected(error.to_string()),
    }
}
