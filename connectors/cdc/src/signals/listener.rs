//! The part of a reader that handles signals, schedules chunk reads, and adds snapshot progress to
//! offsets.
//!
//! The reader reports every change to it. Between transactions, the reader calls `work` if work is
//! due and then takes the rows that are ready.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connect_api::removal::Scope;
use ottla_connect_warnings as warnings;
use ottla_time::ExponentialBackoff;
use tokio::time::{Instant, sleep_until};

use super::config::SignalConfig;
use super::lists::{INVENTORY, TableLists, inventory_of};
use super::reading::{self, CLOSE, ChunkError, Database, OPEN};
use super::signal::Signal;
use super::topic::Topic;
use crate::config::CdcConfig;
use crate::incremental::{
    Cell, Change, Refresh, Request, Row, SnapshotProgress, Snapshots, TABLES, WindowEnd,
};

/// Offset field that names the topic to which the stored signal offset refers.
const TOPIC: &str = "incremental_snapshot_signal_topic";
/// Subject of the warnings about the snapshot in progress.
const SNAPSHOT: &str = "incremental snapshot";
/// Backoff before a chunk is retried.
const RETRY_BACKOFF: ExponentialBackoff =
    ExponentialBackoff::new(Duration::from_millis(100), Duration::from_millis(25_600));
/// Timeout for a window to close, which also doubles with each consecutive failure.
const WINDOW_TIMEOUT: ExponentialBackoff =
    ExponentialBackoff::new(Duration::from_secs(30), Duration::from_mins(128));

/// A source's signals and incremental snapshots. `C` is the cell type, and `E` builds events.
pub struct Signals<C, E> {
    config: SignalConfig,
    snapshots: Snapshots<C, E>,
    lists: TableLists,
    /// The source's description of the captured tables.
    inventory: Option<Arc<str>>,
    topic: Option<Topic>,
    /// A signal from the topic that has not been executed yet.
    pending_signal: Option<Signal>,
    /// Whether there is progress that has not been added to an offset.
    is_unsaved: bool,
    backoff: ExponentialBackoff,
    /// Earliest time at which the next chunk may be read.
    retry_at: Instant,
    /// Deadline for the open window to close.
    window_deadline: Instant,
}

impl<C: Cell, E: Send + Sync> Signals<C, E> {
    /// Resumes from the connector's stored offset.
    ///
    /// # Errors
    /// Fails if the signal consumer's settings are invalid.
    pub fn start(config: &CdcConfig, offset: Option<&Json>) -> Result<Self, ConnectError> {
        let connector = config.name.clone();
        let lists = TableLists::new(config.keys.widths.clone());
        let config = config.signals.clone();
        config.unused.iter().for_each(|warning| warnings::warn(warning, warning));
        let mut progress = offset.map(SnapshotProgress::from_offset).unwrap_or_default();
        let topic = offset.and_then(|offset| offset.get(TOPIC)?.as_str());
        if topic.is_some_and(|topic| topic != config.topic) {
            progress.topic_offset = None;
        }
        let is_signaled = |request: &Request| request.refresh.is_none();
        if !config.is_enabled() {
            if progress.tables.iter().any(is_signaled) {
                warnings::skipped(SNAPSHOT, "incremental snapshot stopped: signals are turned off");
                progress.tables.retain(|request| !is_signaled(request));
                progress.range = None;
            }
            progress.is_paused = false;
        }
        let start = |settings| {
            Topic::start(settings, config.topic.as_str(), connector.as_str(), progress.topic_offset)
        };
        let topic = config.consumer.as_ref().map(start).transpose()?;
        Ok(Signals {
            snapshots: Snapshots::new(&connector, progress),
            config,
            lists,
            inventory: offset.and_then(inventory_of).map(Arc::from),
            topic,
            pending_signal: None,
            is_unsaved: false,
            backoff: RETRY_BACKOFF,
            retry_at: Instant::now(),
            window_deadline: Instant::now(),
        })
    }

    /// Returns the table lists that the task needs to expand offsets.
    pub fn lists(&self) -> TableLists {
        self.lists.clone()
    }

    /// Returns the description of the captured tables that the offsets carry.
    pub fn inventory(&self) -> Option<&str> {
        self.inventory.as_deref()
    }

    /// Replaces the description of the captured tables in all later offsets. The source defines
    /// its format.
    pub fn set_inventory(&mut self, inventory: Option<&str>) {
        if self.inventory() != inventory {
            self.inventory = inventory.map(Arc::from);
            self.is_unsaved = true;
        }
    }

    /// Queues an automatic snapshot of the table with this qualified name, which writes nothing to
    /// the database. `filter` is a SQL condition for [`Refresh::Add`].
    pub fn refresh(&mut self, table: &str, refresh: Refresh, filter: Option<String>) {
        let filter = filter.filter(|_| refresh == Refresh::Add);
        let refresh = Some(refresh);
        self.snapshots.refresh(Request {
            table: table.to_owned(),
            filter,
            refresh,
            ..Request::default()
        });
        self.is_unsaved = true;
    }

    /// Returns true if the snapshot in progress is an automatic one.
    pub fn is_refreshing(&self) -> bool {
        self.snapshots.progress().tables.front().is_some_and(|first| first.refresh.is_some())
    }

    /// Drops all automatic snapshots.
    pub fn cancel_refreshes(&mut self) {
        self.snapshots.cancel_refreshes();
    }

    /// Takes the next removal that a [`Refresh::Replace`] needs, with the qualified name of its
    /// table. The source must emit all removals both before and after it takes the
    /// [rows](Self::next_row), and before it stamps any other offset.
    pub fn next_removal(&mut self) -> Option<(String, Scope)> {
        self.snapshots.next_removal()
    }

    /// Returns true while a chunk of this table is buffered.
    pub fn is_buffering(&self, schema: &str, table: &str) -> bool {
        self.snapshots.is_buffering(schema, table)
    }

    /// Discards the buffered chunk so that it is read again. Called when its table was altered, or
    /// when its watermark may have been lost with a connection.
    pub fn interrupt(&mut self) {
        self.snapshots.interrupt();
    }

    /// Handles a row inserted into the signaling table. Must be called before any offset advances
    /// past the row. The first three columns are the ID, type and data.
    ///
    /// # Errors
    /// Fails if the tables cannot be listed. The row must then be delivered again.
    pub async fn inserted(
        &mut self,
        database: &mut dyn Database<C, E>,
        row: &[C],
    ) -> Result<(), ConnectError> {
        let [id, kind, data] = [0, 1, 2].map(|position| text(row, position));
        if kind == CLOSE {
            self.reach_watermark(&id, "-close");
        } else if kind != OPEN && self.config.reads_table {
            let signal = Signal::from_row(&id, &kind, &data);
            let tables = self.tables(database, signal.needs_tables()).await?;
            self.apply(signal, &tables);
        }
        Ok(())
    }

    /// Handles a row deleted from the signaling table.
    pub fn deleted(&mut self, row: &[C]) {
        if self.config.deletes_watermarks {
            self.reach_watermark(&text(row, 0), "-open");
        }
    }

    /// Handles a change to any table.
    pub fn apply_change(&mut self, change: &Change<'_, C>) {
        self.snapshots.apply_change(change);
    }

    /// Records that the stream has delivered all transactions before this log position.
    pub fn reach(&mut self, position: u64) {
        self.snapshots.reach(&WindowEnd::LogPosition(position));
    }

    /// Returns true if there is [work](Self::work) to do or there are [rows](Self::next_row) to
    /// take.
    pub fn is_due(&mut self) -> bool {
        if self.pending_signal.is_none() {
            self.pending_signal =
                self.topic.as_mut().and_then(|topic| topic.signals.try_recv().ok());
        }
        self.pending_signal.is_some()
            || self.snapshots.is_closed()
            || self.next_time().is_some_and(|time| time <= Instant::now())
    }

    /// Waits until a timer or a signal from the topic makes work [due](Self::is_due). Cancellation
    /// safe.
    pub async fn due(&mut self) {
        if self.is_due() {
            return;
        }
        let time = self.next_time();
        let arrival = async {
            match &mut self.topic {
                Some(topic) => topic.signals.recv().await,
                None => None,
            }
        };
        let timer = async {
            match time {
                Some(time) => sleep_until(time).await,
                None => pending().await,
            }
        };
        self.pending_signal = tokio::select! {
            Some(signal) = arrival => Some(signal),
            () = timer => None,
        };
    }

    /// Executes a signal from the topic, or reads the next chunk.
    ///
    /// # Errors
    /// Fails if the connection is no longer usable.
    pub async fn work(&mut self, database: &mut dyn Database<C, E>) -> Result<(), ConnectError> {
        if let Some(needs_tables) = self.pending_signal.as_ref().map(Signal::needs_tables) {
            let tables = self.tables(database, needs_tables).await?;
            if let Some(signal) = self.pending_signal.take() {
                self.apply(signal, &tables);
            }
            return Ok(());
        }
        if self.next_time().is_none_or(|time| time > Instant::now()) {
            return Ok(());
        }
        let Some((request, range)) = self.snapshots.next_request() else {
            self.snapshots.interrupt();
            self.retry_later(
                "its window did not close: the connector is lagging far behind the database, \
                 or is not receiving changes to signal.data.collection",
            );
            return Ok(());
        };
        let request = request.clone();
        let range = range.cloned();
        match reading::read_in_window(database, &self.config, &request, range.as_ref()).await {
            Ok(Some((chunk, window_end))) => {
                let attempt = self.backoff.failures().saturating_add(1);
                self.window_deadline = Instant::now() + WINDOW_TIMEOUT.delay_after(attempt);
                self.snapshots.buffer(chunk, window_end);
            }
            Ok(None) => self.end_table(None),
            Err(ChunkError::Missing(_)) if request.refresh.is_some() => {
                // The source handles the missing table when its stream reaches that change.
                self.snapshots.skip_table();
                self.is_unsaved = true;
                self.end_retries();
            }
            Err(ChunkError::Rejected(reason) | ChunkError::Missing(reason)) => {
                self.end_table(Some(&reason));
            }
            Err(ChunkError::Transient(reason)) => self.retry_later(&reason),
            Err(ChunkError::Disconnected(error)) => return Err(error),
        }
        Ok(())
    }

    /// Takes the next row to emit; later offsets point past it. All rows must be taken before the
    /// stream continues.
    pub fn next_row(&mut self) -> Option<Row<C, E>> {
        if self.snapshots.is_closed() {
            self.is_unsaved = true;
            self.end_retries();
        }
        self.snapshots.next_row()
    }

    /// Reports a skipped row. Failing the task instead would make it fail again on every
    /// restart.
    pub fn log_skipped_row(&self, error: &ConnectError) {
        warnings::skipped(SNAPSHOT, format!("row left out of an incremental snapshot: {error}"));
    }

    /// Returns true if there is progress that no offset includes yet. In an idle database, no
    /// record would carry it.
    pub fn is_unsaved(&self) -> bool {
        self.is_unsaved
    }

    /// Adds the progress to an offset before it is sent to the task, using the compact form of
    /// [`TableLists`].
    pub fn stamp(&mut self, mut offset: Json) -> Json {
        self.is_unsaved = false;
        let Json::Object(members) = &mut offset else { return offset };
        if let Some(list) = self.snapshots.list() {
            members.push((TABLES.to_owned(), self.lists.number(TABLES, list).into()));
        }
        if let Some(inventory) = &self.inventory {
            members.push((INVENTORY.to_owned(), self.lists.number(INVENTORY, inventory).into()));
        }
        let progress = self.snapshots.progress();
        progress.write(members);
        if progress.topic_offset.is_some() {
            members.push((TOPIC.to_owned(), self.config.topic.as_str().into()));
        }
        offset
    }

    /// Returns the names of the tables that a signal can request.
    async fn tables(
        &mut self,
        database: &mut dyn Database<C, E>,
        are_needed: bool,
    ) -> Result<Vec<String>, ConnectError> {
        let mut tables = if are_needed { database.tables().await? } else { Vec::new() };
        tables.retain(|(schema, name)| !self.config.is_table(schema, name));
        Ok(tables.iter().map(|(schema, name)| format!("{schema}.{name}")).collect())
    }

    fn apply(&mut self, signal: Signal, tables: &[String]) {
        self.snapshots.apply(signal, tables);
        self.is_unsaved = true;
        if self.next_time().is_none() {
            self.end_retries();
        }
    }

    fn reach_watermark(&mut self, id: &str, end: &str) {
        if let Some(window) = id.strip_suffix(end) {
            self.snapshots.reach(&WindowEnd::Watermark(window.to_owned()));
        }
    }

    fn next_time(&self) -> Option<Instant> {
        if self.snapshots.is_waiting() {
            Some(self.window_deadline)
        } else {
            self.snapshots.next_request().map(|_| self.retry_at)
        }
    }

    fn end_table(&mut self, failure: Option<&str>) {
        self.snapshots.end_table(failure);
        self.is_unsaved = true;
        self.end_retries();
    }

    fn end_retries(&mut self) {
        if self.backoff.failures() > 0 {
            self.backoff.reset();
            warnings::resolve(SNAPSHOT);
        }
    }

    fn retry_later(&mut self, reason: &str) {
        let table = self.snapshots.progress().tables.front().map_or("", |first| &first.table);
        warnings::retrying(
            SNAPSHOT,
            format!("{table}: a chunk of an incremental snapshot will be read again: {reason}"),
        );
        self.retry_at = Instant::now() + self.backoff.next_delay();
    }
}

/// Returns a column of the signaling table as a string, without `char` padding.
fn text<C: Cell>(row: &[C], position: usize) -> String {
    row.get(position).and_then(Cell::identity).unwrap_or_default().trim().to_owned()
}
