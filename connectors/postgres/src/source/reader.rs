//! Reads from a database for the lifetime of a task: first a snapshot, then the changes.
//!
//! The reader's position outlives its connections, so a new connection resumes where the previous
//! one ended.

use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, SourceRecord};
use ottla_connectors_cdc::attempts::{Attempts, SnapshotFailures, reading_resumed};
use tokio::sync::{mpsc, watch};

use super::checks::{self, Stage};
use super::chunks::{Chunks, Signals};
use super::config::SourceConfig;
use super::events::MessageEvents;
use super::facts::TableFacts;
use super::monitor::Monitor;
use super::position::Position;
use super::preparation::SlotInUse;
use super::publication::ListedTable;
use super::rows::Table;
use super::types::PgTypes;
use super::unlogged::Tracking;
use crate::connection::{Connection, Purpose};
use crate::error::failed;

/// Records for the worker.
#[derive(Default)]
pub struct Batch {
    pub records: Vec<SourceRecord>,
    /// An offset that no record carries: a position past irrelevant WAL, or progress caused by
    /// signals.
    pub pending_offset: Option<Json>,
}

/// The channel for batches, and for the error that fails the task.
pub type Batches = mpsc::Sender<Result<Batch, ConnectError>>;

/// Reads from a database and tracks progress.
pub struct Reader {
    pub(super) config: SourceConfig,
    pub(super) out: Batches,
    /// The latest committed offset.
    pub(super) committed: watch::Receiver<Option<Position>>,
    /// Position after the last event.
    pub(super) position: Option<Position>,
    /// Position of the last record.
    pub(super) recorded: Option<Position>,
    /// A committed offset that refers to WAL which the server has lost.
    pub(super) abandoned: Option<Position>,
    pub(super) batch: Vec<SourceRecord>,
    pub(super) types: PgTypes,
    pub(super) messages: MessageEvents,
    pub(super) has_snapshot: bool,
    pub(super) snapshot_failures: SnapshotFailures,
    /// Whether changes to partitions are published under the root table's name.
    pub(super) via_partition_root: bool,
    /// The captured tables.
    pub(super) tables: Vec<ListedTable>,
    /// Set while another client is using the slot.
    pub(super) busy: Option<SlotInUse>,
    pub(super) signals: Signals,
    pub(super) chunks: Chunks,
    pub(super) monitor: Monitor,
    pub(super) tracking: Tracking,
}

impl Reader {
    /// Creates a reader that resumes after `position`.
    pub fn new(
        config: SourceConfig,
        position: Option<Position>,
        signals: Signals,
        committed: watch::Receiver<Option<Position>>,
        out: Batches,
    ) -> Reader {
        Reader {
            messages: MessageEvents::new(&config.cdc.naming, config.modes.binary),
            config,
            out,
            committed,
            recorded: position.clone(),
            position,
            abandoned: None,
            batch: Vec::new(),
            types: PgTypes::new(),
            has_snapshot: false,
            snapshot_failures: SnapshotFailures::default(),
            via_partition_root: false,
            tables: Vec::new(),
            busy: None,
            tracking: Tracking::resume(signals.inventory()),
            signals,
            chunks: Chunks::default(),
            monitor: Monitor::default(),
        }
    }

    /// Reads until the task stops or fails permanently.
    pub async fn run(mut self) {
        let mut attempts = Attempts::start();
        while let Err(error) = self.read().await {
            if let Err(error) = attempts.back_off(&self.config.cdc, error).await {
                // The task may already have stopped.
                let _ = self.out.send(Err(error)).await;
                return;
            }
        }
    }

    async fn read(&mut self) -> Result<(), ConnectError> {
        let mut queries = connect(&self.config).await?;
        self.prepare(&mut queries).await?;
        if self.needs_snapshot(&mut queries).await? {
            self.snapshot(&mut queries).await?;
            self.has_snapshot = true;
        }
        if !self.config.streams() {
            reading_resumed();
            tracing::info!(
                connector = self.config.cdc.name,
                "the snapshot is complete, and snapshot.mode disables streaming"
            );
            return std::future::pending().await;
        }
        self.stream(&mut queries).await
    }

    /// Adds the records for one event. Only the last record's offset points past the event, so a
    /// crash between them repeats them all.
    pub(super) fn add(&mut self, records: Vec<ConnectRecord>, after: Position) {
        let partition = self.config.cdc.partition();
        let last = records.len().saturating_sub(1);
        for (index, record) in records.into_iter().enumerate() {
            let before = self.position.as_ref().filter(|_| index != last);
            let offset = self.signals.stamp(before.unwrap_or(&after).to_json());
            self.batch.push(SourceRecord { record, partition: partition.clone(), offset });
            self.recorded = Some(after.clone());
        }
        self.position = Some(after);
    }

    /// Returns true if the batch is full.
    pub(super) fn is_full(&self) -> bool {
        self.batch.len() >= self.config.cdc.batch_max
    }

    /// Sends the batch, waiting while the worker is busy.
    pub(super) async fn send_batch(&mut self) {
        if !self.batch.is_empty() {
            reading_resumed();
            let batch = Batch { records: std::mem::take(&mut self.batch), pending_offset: None };
            if self.out.send(Ok(batch)).await.is_err() {
                // The task has stopped, and this reader is about to be aborted.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Sends the last batch of a snapshot, with an offset that says that the snapshot is complete.
    pub(super) async fn end_snapshot(&mut self) {
        let is_due = self.recorded.is_some() && self.recorded != self.position;
        let Some(position) = self.position.as_ref().filter(|_| is_due) else {
            return self.send_batch().await;
        };
        let pending_offset = Some(self.signals.stamp(position.to_json()));
        self.recorded.clone_from(&self.position);
        let batch = Batch { records: std::mem::take(&mut self.batch), pending_offset };
        // The task may already have stopped.
        let _ = self.out.send(Ok(batch)).await;
    }

    /// Checks a table, reports its warnings, and returns its event builder.
    pub(super) fn events_of(
        &mut self,
        facts: &TableFacts,
        stage: Stage,
    ) -> Result<Table, ConnectError> {
        let (table, warnings) = checks::table(facts, &self.types, &self.config, stage)?;
        self.monitor.add(warnings);
        Ok(table)
    }
}

/// Opens a connection for queries.
pub async fn connect(config: &SourceConfig) -> Result<Connection, ConnectError> {
    let server = &config.server;
    let context = format!("cannot connect to database {} on {}", server.database, server.host);
    let mut queries = Connection::open(server, Purpose::Queries).await.map_err(failed(&context))?;
    if !config.cdc.initial_statements.is_empty() {
        let action = "cannot run database.initial.statements";
        queries.query(&config.cdc.initial_statements).await.map_err(failed(action))?;
    }
    Ok(queries)
}
