//! Reads one chunk from a database, between the two watermarks of its window.

use std::hash::{BuildHasher as _, RandomState};

use ottla_connect_api::{BoxFuture, ConnectError};

use super::config::SignalConfig;
use crate::attempts::now_ns;
use crate::incremental::{Cell, Chunk, Key, Layout, Range, Request, Statements, WindowEnd};

/// Watermark row types in the signaling table.
pub const OPEN: &str = "snapshot-window-open";
pub const CLOSE: &str = "snapshot-window-close";

/// A row's values as strings; `None` represents null.
pub type TextRow = Vec<Option<String>>;

/// The reason why a chunk could not be read.
pub enum ChunkError {
    /// The connection is no longer usable.
    Disconnected(ConnectError),
    /// A transient failure, such as a locked table.
    Transient(String),
    /// The table cannot be read as requested.
    Rejected(String),
    /// The table no longer exists, or is no longer captured.
    Missing(String),
}

/// A connection for queries. `C` is the source's cell type, and `E` builds its events.
pub trait Database<C, E>: Send {
    /// Quotes a SQL identifier.
    fn quoted(&self, name: &str) -> String;

    /// Lists the captured tables by schema and name.
    fn tables(&mut self) -> BoxFuture<'_, Result<Vec<(String, String)>, ConnectError>>;

    /// Runs a statement.
    fn query<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ChunkError>>;

    /// Begins a read-only transaction that sees all changes streamed so far and prevents the
    /// table's columns from being altered.
    fn begin<'a>(
        &'a mut self,
        schema: &'a str,
        table: &'a str,
    ) -> BoxFuture<'a, Result<Layout<E>, ChunkError>>;

    /// Runs a query that selects the table's cells followed by a key. Returns the key and cells of
    /// each row.
    fn rows<'a>(
        &'a mut self,
        sql: &'a str,
        layout: &'a Layout<E>,
    ) -> BoxFuture<'a, Result<Vec<(Key, Vec<C>)>, ChunkError>>;

    /// Returns the end position of the log, which closes a window that has no watermark rows.
    fn log_position(&mut self) -> BoxFuture<'_, Result<u64, ChunkError>>;
}

/// Reads the next chunk of a table. Returns `None` if the table is empty.
pub async fn read_in_window<C: Cell, E: Send + Sync>(
    database: &mut dyn Database<C, E>,
    config: &SignalConfig,
    request: &Request,
    range: Option<&Range>,
) -> Result<Option<(Chunk<C, E>, WindowEnd)>, ChunkError> {
    let marked = config
        .table
        .as_ref()
        .filter(|_| !config.is_read_only && request.refresh.is_none())
        .map(|(schema, name)| format!("{}.{}", database.quoted(schema), database.quoted(name)));
    // With the `-close` suffix, the ID still fits in Debezium's `varchar(42)`.
    let id = format!("{:016x}-{:016x}", now_ns(), RandomState::new().hash_one(0));
    if let Some(table) = &marked {
        write_watermark(
            database,
            format!("INSERT INTO {table} VALUES ('{id}-open', '{OPEN}', '{{}}')"),
        )
        .await?;
    }
    let chunk = match read(database, request, range, config.chunk_size).await {
        Err(lost @ ChunkError::Disconnected(_)) => return Err(lost),
        chunk => chunk,
    };
    database.query("ROLLBACK").await?;
    let window_end = match &marked {
        Some(table) => {
            let sql = if config.deletes_watermarks {
                format!("DELETE FROM {table} WHERE id = '{id}-open'")
            } else {
                format!("INSERT INTO {table} VALUES ('{id}-close', '{CLOSE}', '{{}}')")
            };
            write_watermark(database, sql).await?;
            WindowEnd::Watermark(id)
        }
        None => WindowEnd::LogPosition(database.log_position().await?),
    };
    Ok(chunk?.map(|chunk| (chunk, window_end)))
}

async fn write_watermark<C, E>(
    database: &mut dyn Database<C, E>,
    sql: String,
) -> Result<(), ChunkError> {
    let explained = |reason: String| format!("cannot write to signal.data.collection: {reason}");
    match database.query(&sql).await {
        Ok(_) => Ok(()),
        Err(ChunkError::Rejected(reason)) => Err(ChunkError::Rejected(explained(reason))),
        Err(ChunkError::Transient(reason)) => Err(ChunkError::Transient(explained(reason))),
        Err(lost) => Err(lost),
    }
}

async fn read<C: Cell, E: Send + Sync>(
    database: &mut dyn Database<C, E>,
    request: &Request,
    range: Option<&Range>,
    size: usize,
) -> Result<Option<Chunk<C, E>>, ChunkError> {
    let (schema, table) = request.table.split_once('.').unwrap_or_default();
    let layout = database.begin(schema, table).await?;
    let statements = match Statements::new(&layout, request) {
        Ok(statements) => statements,
        Err(reason) => {
            // A new table without rows is complete, even if it has no key.
            let any_row = format!("SELECT 1 FROM {} LIMIT 1", layout.from);
            let is_complete =
                request.refresh.is_some() && database.query(&any_row).await?.is_empty();
            return if is_complete { Ok(None) } else { Err(ChunkError::Rejected(reason)) };
        }
    };
    // If the table's key has changed, its snapshot starts over.
    let range = match range.filter(|range| range.columns == statements.columns) {
        Some(range) => range.clone(),
        None => {
            let columns = statements.columns.clone();
            if let Some(sql) = statements.null_key()
                && !database.query(&sql).await?.is_empty()
            {
                let reason = format!("its key ({}) is null in a row", columns.join(", "));
                return Err(ChunkError::Rejected(reason));
            }
            let largest = database.query(&statements.largest_key()).await?.pop();
            let Some(largest) = largest else { return Ok(None) };
            Range { columns, last: None, largest: largest.into_iter().flatten().collect() }
        }
    };
    let sql = statements.rows(&range, size + 1);
    let rows = database.rows(&sql, &layout).await?;
    Chunk::new(layout, range, rows, size).map(Some).map_err(ChunkError::Rejected)
}
