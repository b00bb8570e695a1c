//! Reads one chunk from a database, between the two marks of its window.

use std::hash::{BuildHasher as _, RandomState};

use ottla_connect_api::{BoxFuture, ConnectError};

use super::config::SignalConfig;
use crate::cdc::attempts::now_ns;
use crate::cdc::incremental::{Cell, Chunk, Closing, Key, Layout, Range, Request, Statements};

/// Types of the rows that mark a window in the signalling table.
pub const OPEN: &str = "snapshot-window-open";
pub const CLOSE: &str = "snapshot-window-close";

/// Values of a row as text; `None` is null.
pub type Texts = Vec<Option<String>>;

/// Reason why a chunk was not read.
pub enum Failure {
    /// The connection is of no more use.
    Lost(ConnectError),
    /// The same may succeed soon, as when the table is locked.
    Later(String),
    /// The table cannot be read as it was asked for.
    Refused(String),
}

/// A connection for queries, with cells `C` and events `E` of its source.
pub trait Database<C, E>: Send {
    /// A name in SQL.
    fn quoted(&self, name: &str) -> String;

    /// Tables that the connector reads, by schema and name.
    fn tables(&mut self) -> BoxFuture<'_, Result<Vec<(String, String)>, ConnectError>>;

    /// Runs a statement.
    fn query<'a>(&'a mut self, sql: &'a str) -> BoxFuture<'a, Result<Vec<Texts>, Failure>>;

    /// Begins a transaction that only reads, sees all changes that the stream has brought, and keeps the table's columns as
    /// they are.
    fn begin<'a>(
        &'a mut self,
        schema: &'a str,
        table: &'a str,
    ) -> BoxFuture<'a, Result<Layout<E>, Failure>>;

    /// Runs a statement whose rows have the cells of the table, and then a key. Returns keys and cells.
    fn rows<'a>(
        &'a mut self,
        sql: &'a str,
        layout: &'a Layout<E>,
    ) -> BoxFuture<'a, Result<Vec<(Key, Vec<C>)>, Failure>>;

    /// End of the log, for a window without marks.
    fn place(&mut self) -> BoxFuture<'_, Result<u64, Failure>>;
}

/// Reads the next chunk of a table; `None` for an empty table.
pub async fn in_window<C: Cell, E: Send + Sync>(
    database: &mut dyn Database<C, E>,
    config: &SignalConfig,
    (request, range): (&Request, Option<&Range>),
) -> Result<Option<(Chunk<C, E>, Closing)>, Failure> {
    let marked = config.table.as_ref().filter(|_| !config.is_read_only);
    let marked = marked
        .map(|(schema, name)| format!("{}.{}", database.quoted(schema), database.quoted(name)));
    // With `-close` behind it, it fits into Debezium's `varchar(42)`.
    let id = format!("{:016x}-{:016x}", now_ns(), RandomState::new().hash_one(0));
    if let Some(table) = &marked {
        mark(database, format!("INSERT INTO {table} VALUES ('{id}-open', '{OPEN}', '{{}}')"))
            .await?;
    }
    let chunk = match read(database, request, range, config.chunk_size).await {
        Err(lost @ Failure::Lost(_)) => return Err(lost),
        chunk => chunk,
    };
    database.query("ROLLBACK").await?;
    let closing = match &marked {
        Some(table) => {
            let sql = match config.deletes_marks {
                true => format!("DELETE FROM {table} WHERE id = '{id}-open'"),
                false => format!("INSERT INTO {table} VALUES ('{id}-close', '{CLOSE}', '{{}}')"),
            };
            mark(database, sql).await?;
            Closing::Mark(id)
        }
        None => Closing::Place(database.place().await?),
    };
    Ok(chunk?.map(|chunk| (chunk, closing)))
}

async fn mark<C, E>(database: &mut dyn Database<C, E>, sql: String) -> Result<(), Failure> {
    let explained = |reason: String| format!("cannot write to signal.data.collection: {reason}");
    match database.query(&sql).await {
        Ok(_) => Ok(()),
        Err(Failure::Refused(reason)) => Err(Failure::Refused(explained(reason))),
        Err(Failure::Later(reason)) => Err(Failure::Later(explained(reason))),
        Err(lost) => Err(lost),
    }
}

async fn read<C: Cell, E: Send + Sync>(
    database: &mut dyn Database<C, E>,
    request: &Request,
    range: Option<&Range>,
    size: usize,
) -> Result<Option<Chunk<C, E>>, Failure> {
    let (schema, table) = request.table.split_once('.').unwrap_or_default();
    let layout = database.begin(schema, table).await?;
    let statements = Statements::new(&layout, request).map_err(Failure::Refused)?;
    // A table that has got another key is begun anew.
    let range = match range.filter(|range| range.columns == statements.columns) {
        Some(range) => range.clone(),
        None => {
            let columns = statements.columns.clone();
            if let Some(sql) = statements.null_key()
                && !database.query(&sql).await?.is_empty()
            {
                let reason = format!("its key ({}) is null in a row", columns.join(", "));
                return Err(Failure::Refused(reason));
            }
            let largest = database.query(&statements.largest_key()).await?.pop();
            let Some(largest) = largest else { return Ok(None) };
            Range { columns, last: None, largest: largest.into_iter().flatten().collect() }
        }
    };
    let sql = statements.rows(&range, size + 1);
    let rows = database.rows(&sql, &layout).await?;
    Chunk::new(layout, range, rows, size).map(Some).map_err(Failure::Refused)
}
