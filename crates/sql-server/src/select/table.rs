//! Reads a table's rows from local state stores.
//!
//! Rows are read in small batches. Each batch waits for the stream thread that writes the table,
//! and that thread continues processing between batches.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_sql::catalog::KeyWindow;
use ottla_sql::datum::Row;
use ottla_sql::engine::PullQuery;
use ottla_sql::executor::{StoredRow as ViewRow, ViewRows};
use ottla_sql::row::RowValue;
use ottla_streams::value::{Row as StoredRow, Value};
use ottla_streams::windows::{Window, WindowedKey};
use ottla_streams::{
    Error, ErrorKind, KafkaStreams, ReadOnlyStore, StoreIterator, StoreQueryParameters,
};

/// A cursor over the matching rows in local state stores.
pub(super) struct StoreCursor {
    query: Arc<PullQuery>,
    rows: CursorRows,
}

enum CursorRows {
    Unopened {
        streams: Arc<KafkaStreams>,
        partitions: Option<BTreeSet<i32>>,
        allows_standbys: bool,
    },
    /// A view whose selected rows are scanned.
    UnopenedView(ViewRows),
    Open(Batches),
}

/// Batches of stored rows, each with its key's index if it comes from a key lookup.
type Batches =
    Box<dyn Iterator<Item = ottla_streams::Result<(Option<usize>, Vec<StoreEntry>)>> + Send>;

/// A batch of result rows.
#[derive(Default)]
pub(super) struct RowBatch {
    pub rows: Vec<Row>,
    /// Indexes of the query's keys for which rows were found.
    pub keys: Vec<usize>,
}

/// The key, window, value and timestamp of a stored row.
type StoreEntry = (Row, Option<Window>, Row, i64);

impl StoreCursor {
    /// Creates a cursor for `partitions`, or for all local partitions if `None`. `allows_standbys`
    /// allows reading standby replicas.
    pub fn new(
        streams: Arc<KafkaStreams>,
        query: Arc<PullQuery>,
        partitions: Option<BTreeSet<i32>>,
        allows_standbys: bool,
    ) -> Self {
        Self { query, rows: CursorRows::Unopened { streams, partitions, allows_standbys } }
    }

    /// Creates a cursor for one state of a view. It looks up the keys that are in `partitions`.
    pub fn for_view(
        rows: &ViewRows,
        query: &Arc<PullQuery>,
        partitions: Option<&BTreeSet<i32>>,
    ) -> Self {
        let batches: Batches = match &query.keys {
            None => {
                let rows = CursorRows::UnopenedView(rows.clone());
                return Self { query: Arc::clone(query), rows };
            }
            Some(keys) => {
                let located = keys.iter().enumerate().filter_map(|(index, key)| {
                    let partition = query.materialization.partition(key)?;
                    let is_wanted = partitions.is_none_or(|wanted| wanted.contains(&partition));
                    is_wanted.then(|| (index, partition, key.clone()))
                });
                let rows = rows.clone();
                Box::new(Vec::from_iter(located).into_iter().map(move |(index, partition, key)| {
                    Ok((
                        Some(index),
                        rows.get(partition, &key)?.into_iter().map(view_row).collect(),
                    ))
                }))
            }
        };
        Self { query: Arc::clone(query), rows: CursorRows::Open(batches) }
    }

    /// Returns the next rows, or `None` at the end. The list is empty if no row in a batch matches,
    /// and on the first call, which only opens the stores.
    pub async fn next(self) -> Result<Option<(Self, RowBatch)>, String> {
        read_blocking(move || self.read()).await
    }

    /// Returns all rows at once, which saves a lookup most of its switches between threads.
    pub async fn collect(mut self) -> Result<RowBatch, String> {
        read_blocking(move || {
            let mut all = RowBatch::default();
            while let Some((rest, batch)) = self.read()? {
                self = rest;
                all.rows.extend(batch.rows);
                all.keys.extend(batch.keys);
            }
            Ok(all)
        })
        .await
    }

    fn read(mut self) -> ottla_streams::Result<Option<(Self, RowBatch)>> {
        let batches = match &mut self.rows {
            CursorRows::Open(batches) => batches,
            CursorRows::UnopenedView(view) if self.query.is_sorted() => {
                let rows = self.query.sorted_rows(view)?;
                self.rows = CursorRows::Open(Box::new(std::iter::empty()));
                return Ok(Some((self, RowBatch { rows, keys: Vec::new() })));
            }
            CursorRows::UnopenedView(view) => {
                let mut cursor = view.read(&self.query.selection)?;
                // The number of matches matters only to a sorted query.
                let chunks = std::iter::from_fn(move || cursor.next_chunk(0).transpose());
                let batches =
                    chunks.map(|chunk| Ok((None, chunk?.into_iter().map(view_row).collect())));
                self.rows = CursorRows::Open(Box::new(batches));
                return Ok(Some((self, RowBatch::default())));
            }
            CursorRows::Unopened { streams, partitions, allows_standbys } => {
                let name = &self.query.materialization.store;
                let stores: Vec<_> = stores(streams, name, partitions.as_ref(), *allows_standbys)?
                    .into_iter()
                    .map(|store| batches(store, &self.query))
                    .collect::<Result<_, _>>()?;
                self.rows = CursorRows::Open(Box::new(stores.into_iter().flatten()));
                return Ok(Some((self, RowBatch::default())));
            }
        };
        let Some((key_index, batch)) = batches.next().transpose()? else { return Ok(None) };
        let result = |(key, window, state, time): StoreEntry| {
            let row = self.query.materialization.row(&key, window, &state, time)?;
            self.query.result_row(&row)
        };
        let rows = batch.into_iter().filter_map(result);
        let rows: Vec<_> = rows.take(self.query.limit.unwrap_or(usize::MAX)).collect();
        let keys = key_index.filter(|_| !rows.is_empty()).into_iter().collect();
        Ok(Some((self, RowBatch { rows, keys })))
    }
}

/// Runs a read that waits for the stream thread. It must never wait for the client, which could
/// exhaust the thread pool.
pub(super) async fn read_blocking<T: Send + 'static>(
    read: impl FnOnce() -> ottla_streams::Result<T> + Send + 'static,
) -> Result<T, String> {
    let outcome = tokio::task::spawn_blocking(read).await;
    outcome.map_err(|error| format!("the reader has failed: {error}"))?.map_err(error_message)
}

/// Opens the stores for the requested partitions. Fails if a partition is not available on this
/// server.
fn stores(
    streams: &KafkaStreams,
    name: &str,
    partitions: Option<&BTreeSet<i32>>,
    allows_standbys: bool,
) -> ottla_streams::Result<Vec<ReadOnlyStore>> {
    let open = |partition: i32| {
        let parameters = StoreQueryParameters::from_name(name).with_partition(partition);
        let active = streams.store_with(parameters.clone())?;
        match active.partitions() {
            Ok(_) => Ok(active),
            Err(_) if allows_standbys => {
                let standby = streams.store_with(parameters.enable_stale_stores())?;
                standby.partitions().map(|_| standby)
            }
            Err(error) => Err(error),
        }
    };
    match partitions {
        Some(partitions) => partitions.iter().map(|partition| open(*partition)).collect(),
        None => streams.store(name).map(|store| vec![store]),
    }
}

fn error_message(error: Error) -> String {
    match error.kind() {
        ErrorKind::InvalidStateStore => "it is being restored".to_owned(),
        _ => error.message().to_owned(),
    }
}

/// Returns the batches that a query must read from a store.
fn batches(store: ReadOnlyStore, query: &Arc<PullQuery>) -> ottla_streams::Result<Batches> {
    if let Some(keys) = &query.keys {
        let keys = keys.clone();
        let window = query.materialization.window;
        let batch = move |(index, key)| Ok((Some(index), look_up(&store, key, window)?));
        return Ok(Box::new(keys.into_iter().enumerate().map(batch)));
    }
    Ok(match query.materialization.window {
        None => Box::new(all(store.iter()?, plain_row)),
        Some(KeyWindow::Session) => Box::new(all(store.iter_sessions()?, session)),
        Some(_) => Box::new(all(store.iter_windows()?, windowed_row)),
    })
}

fn all<T>(
    mut rows: StoreIterator<T>,
    stored: fn(T) -> StoreEntry,
) -> impl Iterator<Item = ottla_streams::Result<(Option<usize>, Vec<StoreEntry>)>> {
    let batches = std::iter::from_fn(move || rows.next_batch());
    batches.map(move |batch| Ok((None, batch?.into_iter().map(stored).collect())))
}

/// Returns the rows for a key.
fn look_up(
    store: &ReadOnlyStore,
    key: Row,
    window: Option<KeyWindow>,
) -> ottla_streams::Result<Vec<StoreEntry>> {
    let value = Value::new(RowValue::from(key.clone()));
    Ok(match window {
        None => store.get(&value)?.map(|row| plain_row((value, row))).into_iter().collect(),
        Some(KeyWindow::Session) => {
            store.fetch_sessions(&value)?.into_iter().map(session).collect()
        }
        Some(KeyWindow::Hopping(size) | KeyWindow::Tumbling(size)) => {
            let windows = store.fetch(&value, 0, i64::MAX)?.into_iter();
            let stored = |(start, stored): (i64, StoredRow)| {
                let time = stored.timestamp.unwrap_or(start);
                (key.clone(), Some(Window::of_size(start, size)), row(&stored.value), time)
            };
            windows.map(stored).collect()
        }
    })
}

fn row(value: &Value) -> Row {
    RowValue::columns(Some(value)).unwrap_or_default().to_vec()
}

fn view_row(row: ViewRow) -> StoreEntry {
    (row.key, None, row.values, row.time_ms)
}

fn plain_row((key, stored): (Value, StoredRow)) -> StoreEntry {
    (row(&key), None, row(&stored.value), stored.timestamp.unwrap_or(0))
}

fn windowed_row((key, stored): (WindowedKey, StoredRow)) -> StoreEntry {
    let time = stored.timestamp.unwrap_or(key.window.end);
    (row(&key.key), Some(key.window), row(&stored.value), time)
}

fn session((key, state): (WindowedKey, Value)) -> StoreEntry {
    (row(&key.key), Some(key.window), row(&state), key.window.end)
}
