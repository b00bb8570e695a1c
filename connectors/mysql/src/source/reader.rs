//! Reads from a server for the lifetime of a task: first a snapshot, then the changes.
//!
//! The reader's position outlives its connections, so a new connection resumes where the previous
//! one ended.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, SourceRecord};
use ottla_connectors_cdc::attempts::{Attempts, SnapshotFailures, now_ns, reading_resumed};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::catalog::{Catalog, SchemaChange};
use super::chunks::Signals;
use super::config::{SnapshotMode, SourceConfig};
use super::coverage;
use super::ddl::Dialect;
use super::events::{Source, SourceBuilder};
use super::history::History;
use super::history_record;
use super::labels::LabelLookups;
use super::position::Position;
use super::schema_events::SchemaEvents;
use super::server::{self, ServerInfo};
use crate::client::{Connection, failed};

/// A batch is full once its rows reach this size.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// Minimum interval between offset updates that carry no records.
const OFFSET_UPDATE_INTERVAL: Duration = Duration::from_secs(1);

/// Records for the worker.
pub struct Batch {
    pub records: Vec<SourceRecord>,
    /// The offset reached, if the binlog has contained nothing for this connector since its last
    /// record.
    pub pending_offset: Option<Json>,
}

/// Reads from a server and tracks progress.
pub struct Reader {
    pub(super) config: Arc<SourceConfig>,
    /// The settings with the offset's filters, until the reader has handled their differences.
    pub(super) former_config: Option<SourceConfig>,
    out: mpsc::Sender<Result<Batch, ConnectError>>,
    pub(super) history: History,
    pub(super) server_info: ServerInfo,
    /// Table definitions as of `position`.
    pub(super) catalog: Catalog,
    pub(super) sources: SourceBuilder,
    schema_events: SchemaEvents,
    /// Position after everything read so far. Marked as a snapshot position until a snapshot has
    /// completed.
    pub(super) position: Position,
    /// Position after the last batch, and the time that batch was sent.
    last_sent: (Position, Instant),
    batch: Vec<SourceRecord>,
    pub(super) batch_bytes: usize,
    has_snapshot: bool,
    pub(super) snapshot_failures: SnapshotFailures,
    /// When the server was first found to be missing transactions that the connector has already
    /// read.
    pub(super) server_behind_since: Option<Instant>,
    pub(super) label_lookups: LabelLookups,
    pub(super) signals: Signals,
}

impl Reader {
    /// Creates a reader that resumes after `position`.
    pub fn new(
        config: SourceConfig,
        position: Option<Position>,
        signals: Signals,
        out: mpsc::Sender<Result<Batch, ConnectError>>,
    ) -> Reader {
        let position =
            position.unwrap_or(Position { is_snapshotting: true, ..Position::default() });
        let sources = SourceBuilder::new(&config);
        Reader {
            history: History::new(config.history.clone()),
            schema_events: SchemaEvents::new(&config, &sources),
            config: Arc::new(config),
            former_config: None,
            out,
            server_info: ServerInfo::default(),
            catalog: Catalog::default(),
            sources,
            last_sent: (position.clone(), Instant::now()),
            position,
            batch: Vec::new(),
            batch_bytes: 0,
            has_snapshot: false,
            snapshot_failures: SnapshotFailures::default(),
            server_behind_since: None,
            label_lookups: LabelLookups::default(),
            signals,
        }
    }

    /// Reads until the task stops or fails permanently.
    pub async fn run(mut self) {
        let mut attempts = Attempts::start();
        while let Err(error) = self.read().await {
            // Flush first, so that a restart resumes at the failure without repeating earlier
            // records.
            self.flush().await;
            if let Err(error) = attempts.back_off(&self.config.cdc, error).await {
                // The task may already have stopped.
                let _ = self.out.send(Err(error)).await;
                return;
            }
        }
    }

    /// Opens a connection.
    pub(super) async fn connect(&self) -> Result<Connection, ConnectError> {
        server::connect(&self.config).await
    }

    async fn read(&mut self) -> Result<(), ConnectError> {
        let mode = self.config.snapshot_mode;
        let mut queries = self.connect().await?;
        self.check_server(&mut queries).await?;
        match mode {
            SnapshotMode::Never if self.position.is_snapshotting => {
                let oldest = server::oldest(&mut queries).await;
                let oldest = oldest.map_err(failed("cannot list the binary logs"))?;
                self.position = Position { replicated: self.position.replicated.take(), ..oldest };
            }
            _ if self.needs_snapshot() => {
                self.snapshot(&mut queries).await?;
                self.has_snapshot = true;
            }
            SnapshotMode::InitialOnly => {}
            _ => self.restore(&mut queries).await?,
        }
        if mode == SnapshotMode::InitialOnly {
            reading_resumed();
            queries.close().await;
            tracing::info!(
                connector = self.config.cdc.name,
                "the snapshot is complete, and snapshot.mode disables streaming"
            );
            return std::future::pending().await;
        }
        self.follow_filters(&mut queries).await?;
        self.stream(queries).await
    }

    /// Reads the server's settings, and checks that reading can start.
    pub(super) async fn check_server(
        &mut self,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        self.server_info = server::server_info(queries).await?;
        self.forget_definitions();
        if self.config.snapshot_mode == SnapshotMode::Recovery && self.position.is_snapshotting {
            return Err(ConnectError::config(
                "snapshot.mode=recovery needs an offset from after a completed snapshot, but the \
                 connector has none",
            ));
        }
        // A snapshot includes whatever the server has replicated so far.
        let previous = self.position.replicated.as_deref().filter(|_| !self.needs_snapshot());
        self.position.replicated = coverage::check(queries, &self.config, previous).await?;
        Ok(())
    }

    fn needs_snapshot(&self) -> bool {
        self.position.is_snapshotting
            || (self.config.snapshot_mode == SnapshotMode::Always && !self.has_snapshot)
    }

    pub(super) fn forget_definitions(&mut self) {
        self.catalog = Catalog::default();
        self.catalog.folds_case = self.server_info.folds_case;
    }

    /// Loads the definitions as of the reader's position from the schema history. Returns false if
    /// there are none.
    pub(super) async fn replay(&mut self) -> Result<bool, ConnectError> {
        self.forget_definitions();
        let partition = self.config.cdc.partition();
        let dialect = self.dialect();
        let catalog = &mut self.catalog;
        let position = &self.position;
        let mut is_found = false;
        self.history
            .read(|record| {
                is_found |= history_record::replay(catalog, record, &partition, position, dialect)
            })
            .await?;
        Ok(is_found)
    }

    /// Loads the lineages from the whole schema history, because the server's definitions do not
    /// show what has been renamed. Returns false if the history is empty.
    pub(super) async fn restore_lineages(&mut self) -> Result<bool, ConnectError> {
        let partition = self.config.cdc.partition();
        let dialect = self.dialect();
        let mut recorded = self.catalog.clone();
        let mut is_found = false;
        self.history
            .read(|record| {
                if history_record::record_position(record, &partition).is_some() {
                    history_record::apply(&mut recorded, record, dialect);
                    is_found = true;
                }
            })
            .await?;
        self.catalog.lineages = recorded.lineages;
        Ok(is_found)
    }

    /// Restores the table definitions as of the offset.
    async fn restore(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        let is_found = self.replay().await?;
        match self.config.snapshot_mode {
            _ if is_found => Ok(()),
            SnapshotMode::Never => Ok(()),
            SnapshotMode::Recovery => self.recover(queries).await,
            _ => Err(self.lost(
                &format!(
                    "the schema history in topic {} is missing, or has nothing before the connector's offset",
                    self.config.history.topic
                ),
                "set snapshot.mode=recovery if no table has been altered since, or \
                 snapshot.mode=when_needed to take a new snapshot",
            )),
        }
    }

    /// Returns the error for a reader that cannot resume from its position. With `when_needed`, the
    /// next attempt takes a new snapshot.
    pub(super) fn lost(&mut self, reason: &str, hint: &str) -> ConnectError {
        // The new snapshot is already in progress.
        if self.position.is_snapshotting {
            return ConnectError::connect(reason);
        }
        if self.config.snapshot_mode == SnapshotMode::WhenNeeded {
            self.position.is_snapshotting = true;
            ottla_connect_warnings::skipped(
                "lost position",
                format!("{reason}; a new snapshot replaces the missed changes"),
            );
            return ConnectError::retriable(format!(
                "{reason}: taking a new snapshot of all tables"
            ));
        }
        ConnectError::connect(format!("{reason}; hint: {hint}"))
    }

    /// Returns the server's default SQL dialect.
    pub(super) fn dialect(&self) -> Dialect {
        Dialect { is_mariadb: self.server_info.is_mariadb, ..Dialect::default() }
    }

    /// Writes schema changes to the history. This must happen before any offset advances past them.
    pub(super) async fn record(
        &mut self,
        changes: &[SchemaChange],
        position: &Position,
    ) -> Result<(), ConnectError> {
        let partition = self.config.cdc.partition();
        let now_ms = now_ns() / 1_000_000;
        let kept = changes.iter().filter(|change| self.config.keeps(change));
        let records = kept
            .map(|change| history_record::record(partition.clone(), position, change, now_ms))
            .collect();
        self.history.write(records).await
    }

    /// Adds a schema change event to the batch.
    pub(super) fn add_schema_event(&mut self, change: &SchemaChange, source: &Source<'_>) {
        if self.config.has_schema_events && self.config.keeps(change) {
            let event =
                self.schema_events.event(change, &self.sources, source, now_ns() / 1_000_000);
            self.add(event, self.position.compact());
        }
    }

    /// Adds a record with a compact offset from which a reader can resume without losing data.
    pub(super) fn add(&mut self, record: ConnectRecord, offset: Json) {
        let offset = self.signals.stamp(offset);
        self.batch.push(SourceRecord { record, partition: Json::Null, offset });
    }

    /// Returns true if the batch is full.
    pub(super) fn is_full(&self) -> bool {
        self.batch.len() >= self.config.cdc.batch_max || self.batch_bytes >= BATCH_BYTES_MAX
    }

    /// Returns when to advance the offset even without records, which is needed because the server
    /// purges old binlogs.
    pub(super) fn next_offset_update(&self) -> Option<Instant> {
        let has_moved = self.last_sent.0 != self.position || self.signals.is_unsaved();
        has_moved.then(|| self.last_sent.1 + OFFSET_UPDATE_INTERVAL)
    }

    /// Sends the batch, waiting while the worker is busy. Without records, periodically sends only
    /// the offset.
    pub(super) async fn send_batch(&mut self) {
        if !self.batch.is_empty()
            || self.next_offset_update().is_some_and(|time| time <= Instant::now())
        {
            self.flush().await;
        }
    }

    /// Sends the batch, or only the offset if it has advanced.
    pub(super) async fn flush(&mut self) {
        if self.batch.is_empty() && self.next_offset_update().is_none() {
            return;
        }
        let mut pending_offset = None;
        let offset = self.signals.stamp(self.position.compact());
        match self.batch.last_mut() {
            Some(last) => last.offset = offset,
            None => pending_offset = Some(offset),
        }
        let next = Vec::with_capacity(self.batch.len());
        let records = std::mem::replace(&mut self.batch, next);
        self.last_sent = (self.position.clone(), Instant::now());
        self.batch_bytes = 0;
        if self.out.send(Ok(Batch { records, pending_offset })).await.is_err() {
            // The task has stopped, and this reader is about to be aborted.
            std::future::pending::<()>().await;
        }
    }
}
