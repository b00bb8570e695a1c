//! The MySQL-specific parts of signals and incremental snapshots: signaling table rows, chunk
//! queries, and chunk events.
//!
//! A chunk is read using the table's definition at the reader's position. Any later schema change
//! appears in the binlog before the window closes and causes the chunk to be read again.

use std::sync::Arc;

use ottla_connect_api::data::Value;
use ottla_connect_api::{BoxFuture, ConnectError};
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::envelope::Operation;
use ottla_connectors_cdc::events::are_identical;
use ottla_connectors_cdc::incremental::{self, Column, Key, Layout, Order, Row};
use ottla_connectors_cdc::signals::{self, ChunkError, Database, TextRow};

use super::catalog::{Catalog, SchemaChange, to_sql};
use super::config::SourceConfig;
use super::ddl::{Dialect, Statement};
use super::definition::{self, DataType, Definition, TableName};
use super::events::{Source, SourceBuilder, Table};
use super::reader::Reader;
use super::server;
use super::stream::StreamState;
use super::window::{self, Streamed};
use crate::binlog::{self, Change, Charset, GtidSet, Rows, json_text};
use crate::client::{Connection, MySqlError, failed, quoted_name, quoted_text};

/// Session settings for reading chunks. The lock timeout is short because streaming pauses while a
/// chunk is read.
const SESSION: [&str; 2] = [
    "SET SESSION autocommit = 1, lock_wait_timeout = 1",
    "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
];
/// Error codes for a missing database, column and table.
const NO_DATABASE: u16 = 1049;
const NO_COLUMN: u16 = 1054;
const NO_TABLE: u16 = 1146;

/// `None` stands for a value that cannot be represented in an event.
type Cell = Option<Value>;

pub type Signals = signals::Signals<Cell, Table>;

/// The connection for reading chunks, and the reader state that it needs.
struct Queries<'a> {
    connection: &'a mut Connection,
    config: &'a SourceConfig,
    sources: &'a SourceBuilder,
    catalog: &'a Catalog,
    dialect: Dialect,
    /// The transactions that a chunk without watermarks must include, and their GTIDs.
    awaited: Option<(Streamed, Option<GtidSet>)>,
}

impl Reader {
    /// Executes a signal or reads a chunk, then emits the rows that are ready.
    pub(super) async fn process_signals(
        &mut self,
        log: &mut StreamState,
    ) -> Result<(), ConnectError> {
        let (signals, mut database) = self.signals_with(log).await?;
        signals.work(&mut database).await?;
        self.signals.reach(log.streamed.end);
        let source = Source {
            time_us: now_ns() / 1000,
            snapshot: "incremental",
            server_id: 0,
            gtid: None,
            file: log.assembler.file(),
            pos: self.position.pos,
            row: 0,
            thread: None,
            query: None,
        };
        self.add_snapshot_removals(&source);
        while let Some(Row { layout, cells }) = self.signals.next_row() {
            let table = &layout.events;
            let row = match table.complete_row(cells) {
                Ok(None) => continue,
                Ok(row) => row,
                Err(error) => {
                    self.signals.log_skipped_row(&error);
                    continue;
                }
            };
            let source = self.sources.for_table(&source, table);
            let event = table.events.event(Operation::Read, None, row, source, now_ns());
            self.add(event, self.position.compact());
        }
        self.add_snapshot_removals(&source);
        Ok(())
    }

    /// Adds the removals with which a snapshot replaces a table's rows.
    fn add_snapshot_removals(&mut self, source: &Source<'_>) {
        let source = Source { snapshot: "false", ..*source };
        while let Some((name, scope)) = self.signals.next_removal() {
            let (database, table) = name.split_once('.').unwrap_or_default();
            self.remove_rows(&TableName::new(database, table), scope, &source);
        }
    }

    /// Handles a rows event if it belongs to the signaling table.
    pub(super) async fn handle_signal_rows(
        &mut self,
        log: &mut StreamState,
        rows: &Rows,
    ) -> Result<(), ConnectError> {
        if self.config.cdc.signals.table.is_none() {
            return Ok(());
        }
        let name = TableName::new(&rows.table.database, &rows.table.table);
        if !self.config.is_signal_table(&name, &self.catalog) {
            return Ok(());
        }
        let texts = match signal_rows(rows, self.catalog.table(&name).map(Arc::as_ref)) {
            Ok(texts) => texts,
            Err(error) => return self.skip_unreadable(ConnectError::connect(error.to_string())),
        };
        for row in texts {
            match rows.change {
                Change::Insert => {
                    let (signals, mut database) = self.signals_with(log).await?;
                    signals.inserted(&mut database, &row).await?;
                }
                Change::Delete => self.signals.deleted(&row),
                Change::Update => {}
            }
        }
        Ok(())
    }

    /// Applies a row change to the buffered chunk.
    pub(super) fn apply_row_to_chunk(
        &mut self,
        table: &Table,
        operation: Operation,
        before: &Option<Vec<Value>>,
        after: &Option<Vec<Value>>,
    ) {
        let schema = table.events.schema.as_str();
        let name = table.events.name.as_str();
        if !self.signals.is_buffering(schema, name) {
            return;
        }
        let cdc = &self.config.cdc;
        let is_unchanged =
            matches!((before, after), (Some(old), Some(new)) if are_identical(old, new));
        let is_skipped = cdc.skips(operation) || (cdc.skips_unchanged && is_unchanged);
        let cells = |row: &Option<Vec<Value>>| -> Option<Vec<Cell>> {
            Some(row.as_ref()?.iter().cloned().map(Some).collect())
        };
        let old = cells(before);
        let new = cells(after);
        let names = names(table);
        self.signals.apply_change(&incremental::Change {
            schema,
            table: name,
            names: &names,
            old: old.as_deref(),
            new: new.as_deref(),
            has_event: !is_skipped,
        });
    }

    /// Discards a truncated or altered table's buffered chunk, so that the chunk is read again.
    pub(super) fn invalidate_chunk(&mut self, name: &TableName) {
        if self.signals.is_buffering(&name.database, &name.table) {
            self.signals.interrupt();
        }
    }

    /// Calls `invalidate_chunk` for every table that a statement changed.
    pub(super) fn invalidate_changed_chunks(&mut self, changes: &[SchemaChange]) {
        for table in changes.iter().filter_map(|change| change.table.as_ref()) {
            table.previous.iter().chain([&table.name]).for_each(|name| self.invalidate_chunk(name));
        }
    }

    /// Returns the signal state and the database handle that it needs. The connection is opened on
    /// first use.
    async fn signals_with<'a>(
        &'a mut self,
        log: &'a mut StreamState,
    ) -> Result<(&'a mut Signals, Queries<'a>), ConnectError> {
        let connection = match log.queries.take() {
            Some(connection) => connection,
            None => {
                let mut connection = self.connect_to_same_server().await?;
                for sql in SESSION {
                    connection
                        .execute(sql)
                        .await
                        .map_err(failed("cannot set up the connection for signals"))?;
                }
                connection
            }
        };
        let connection = log.queries.insert(connection);
        let awaited = self.signals.is_refreshing().then(|| {
            let mut gtids = self.position.known_gtids().cloned();
            if let Some(gtids) = &mut gtids {
                gtids.retain(|source| self.config.has_source(source));
            }
            (log.streamed, gtids)
        });
        let dialect = self.dialect();
        let Reader { signals, config, sources, catalog, .. } = self;
        Ok((signals, Queries { connection, config, sources, catalog, dialect, awaited }))
    }
}

impl Queries<'_> {
    async fn layout(&mut self, name: TableName) -> Result<Layout<Table>, ChunkError> {
        if !self.config.captures(&name, self.catalog) {
            return Err(ChunkError::Missing("the table is excluded by the filters".to_owned()));
        }
        if let Some((streamed, gtids)) = &self.awaited
            && !streamed.wait_for_commits(self.connection, gtids.as_ref()).await.map_err(failure)?
        {
            let reason = "the server is still committing transactions that the connector has read";
            return Err(ChunkError::Transient(reason.to_owned()));
        }
        self.connection.execute("START TRANSACTION READ ONLY").await.map_err(failure)?;
        let definition = match self.catalog.table(&name) {
            Some(definition) => Arc::clone(definition),
            None => self.current_definition(&name).await?,
        };
        let table = Table::new(self.config, self.sources, self.catalog, &name, &definition, None)
            .map_err(|error| ChunkError::Rejected(error.message))?;
        let from = to_sql(&name);
        let cells = table.expressions();
        let probe = format!(
            "SELECT {} FROM {from} LIMIT 0",
            [&cells[..], &["1".to_owned()]].concat().join(", ")
        );
        match self.connection.query(&probe).await {
            Ok(_) => {}
            // The statement that changed the column comes later in the binlog.
            Err(error) if error.code() == NO_COLUMN => {
                return Err(ChunkError::Transient(error.to_string()));
            }
            Err(error) => return Err(failure(error)),
        }
        let names = names(&table);
        let event_key = table.events.key_columns().into_iter().map(str::to_owned).collect();
        let mut keys = [definition.key().to_vec(), event_key].into_iter();
        let key = keys.find(|key| !key.is_empty() && key.iter().all(|name| names.contains(name)));
        let columns = table
            .columns
            .iter()
            .zip(cells)
            .map(|(read, cell)| {
                let column = &definition.columns[read.index];
                Column { cell, is_required: !column.is_optional, order: order(column) }
            })
            .collect();
        let key = key.unwrap_or_default();
        Ok(Layout { from, names, columns, key, compares_rows: false, events: table })
    }

    /// Queries the definition of a table that the schema history omits or whose creation has not
    /// been streamed yet.
    async fn current_definition(
        &mut self,
        name: &TableName,
    ) -> Result<Arc<Definition>, ChunkError> {
        let sql = server::show_create_table(self.connection, name).await.map_err(failure)?;
        let mut catalog = Catalog::default();
        catalog.folds_case = self.catalog.folds_case;
        catalog.apply(Statement::parse(&sql, &name.database, self.dialect), &sql);
        let unknown = || ChunkError::Rejected("its definition cannot be parsed".to_owned());
        catalog.table(name).cloned().ok_or_else(unknown)
    }
}

impl Database<Cell, Table> for Queries<'_> {
    fn quoted(&self, name: &str) -> String {
        quoted_name(name)
    }

    fn tables(&mut self) -> BoxFuture<'_, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let all = server::tables(self.connection)
                .await
                .map_err(failed("cannot read the list of tables"))?;
            let all = all.iter().map(|name| self.catalog.folded(name));
            let read = all.filter(|name| self.config.captures(name, self.catalog));
            Ok(read.map(|name| (name.database, name.table)).collect())
        })
    }

    fn query<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ChunkError>> {
        Box::pin(async move { self.connection.query(sql).await.map_err(failure) })
    }

    fn begin<'a>(
        &'a mut self,
        schema: &'a str,
        table: &'a str,
    ) -> BoxFuture<'a, Result<Layout<Table>, ChunkError>> {
        Box::pin(self.layout(TableName::new(schema, table)))
    }

    fn rows<'a>(
        &'a mut self,
        sql: &'a str,
        layout: &'a Layout<Table>,
    ) -> BoxFuture<'a, Result<Vec<(Key, Vec<Cell>)>, ChunkError>> {
        Box::pin(async move {
            self.connection.select(sql).await.map_err(failure)?;
            let mut rows = Vec::new();
            while let Some(mut texts) = self.connection.next_row().await.map_err(failure)? {
                let cells: Vec<Cell> = layout
                    .events
                    .columns
                    .iter()
                    .zip(&mut texts)
                    .map(|(column, text)| {
                        text.map_or(Some(Value::Null), |text| column.kind.convert_text(text))
                    })
                    .collect();
                let key = texts.flatten().map(|text| String::from_utf8_lossy(text).into_owned());
                rows.push((key.collect::<Key>(), cells));
            }
            Ok(rows)
        })
    }

    fn log_position(&mut self) -> BoxFuture<'_, Result<u64, ChunkError>> {
        let reason = "it requires a signaling table, but signal.data.collection does not name one";
        Box::pin(async move {
            if self.awaited.is_none() {
                return Err(ChunkError::Rejected(reason.to_owned()));
            }
            window::log_end(self.connection).await.map_err(failure)
        })
    }
}

fn names(table: &Table) -> Vec<String> {
    table.columns.iter().map(|column| column.name.clone()).collect()
}

/// Decodes signaling table rows as strings. The table may be excluded by the filters and missing
/// from the schema history.
fn signal_rows(rows: &Rows, definition: Option<&Definition>) -> Result<Vec<Vec<Cell>>, MySqlError> {
    let text = |(index, cell): (usize, &binlog::Value<'_>)| {
        let charset = definition
            .and_then(|known| known.columns.get(index)?.charset.as_deref())
            .and_then(|name| Charset::from_name(name).ok())
            .unwrap_or(Charset::Utf8);
        Some(Value::String(match *cell {
            binlog::Value::Bytes(bytes) => charset.decode(bytes).into_owned(),
            binlog::Value::Json(binary) => json_text(binary).ok()?,
            _ => return None,
        }))
    };
    let mut images = rows.images();
    let mut cells = Vec::new();
    let mut texts = Vec::new();
    while images.read(&mut cells)? {
        texts.push(cells.iter().enumerate().map(text).collect());
    }
    Ok(texts)
}

/// Returns true if the table's own key divides it into chunks, whatever rows it has.
pub fn can_order(definition: &Definition) -> bool {
    let is_usable = |name: &String| {
        definition.column(name).is_some_and(|column| !column.is_optional && order(column).is_some())
    };
    !definition.key().is_empty() && definition.key().iter().all(is_usable)
}

/// Returns the SQL for using a column in a key. Comparisons must agree with `ORDER BY` and must not
/// lose precision.
fn order(column: &definition::Column) -> Option<Order> {
    use DataType::{
        Binary, Bit, Blob, Boolean, Char, Date, DateTime, Decimal, Enum, Inet4, Inet6, Integer,
        Set, Text, Time, Timestamp, Uuid, VarBinary, VarChar, Year,
    };
    let name = quoted_name(&column.name);
    let (text, literal): (String, fn(&str) -> String) = match column.stored_type() {
        Boolean | Integer(_) | Decimal | Year => (name.clone(), number),
        Bit | Enum | Set => (format!("{name} + 0"), number),
        Binary | VarBinary | Blob => (format!("HEX({name})"), bytes),
        Char | VarChar | Text | Date | Time | DateTime | Timestamp | Uuid | Inet4 | Inet6 => {
            (name.clone(), quoted_text)
        }
        _ => return None,
    };
    Some(Order { name, text, literal })
}

/// Formats a numeric literal. The input is checked because it comes from an offset, which users can
/// modify.
fn number(text: &str) -> String {
    if text.parse::<f64>().is_ok_and(f64::is_finite) { text.to_owned() } else { quoted_text(text) }
}

/// Formats hexadecimal digits as a binary literal.
fn bytes(digits: &str) -> String {
    format!("X'{}'", digits.replace(|digit: char| !digit.is_ascii_hexdigit(), ""))
}

fn failure(error: MySqlError) -> ChunkError {
    let error = error.without_values();
    match error.code() {
        0 => ChunkError::Disconnected(
            error.into_connect("cannot read a chunk of an incremental snapshot"),
        ),
        // Waiting for a missing table or column would block the other tables.
        NO_DATABASE | NO_TABLE => ChunkError::Missing(error.to_string()),
        NO_COLUMN => ChunkError::Rejected(error.to_string()),
        _ if error.is_transient() => ChunkError::Transient(error.to_string()),
        _ => ChunkError::Rejected(error.to_string()),
    }
}
