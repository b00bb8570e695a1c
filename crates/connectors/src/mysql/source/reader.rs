//! Reads a server for as long as its task runs: tables first, then their changes.
//!
//! Connections come and go; what was read stays known, so that a new one continues where the last one ended.

use std::time::Duration;

use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, SourceRecord};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::catalog::{Catalog, SchemaChange};
use super::chunks::Signals;
use super::config::{SnapshotMode, SourceConfig};
use super::ddl::Dialect;
use super::events::{Source, Sources};
use super::history::History;
use super::labels::LabelLookups;
use super::position::Position;
use super::recorded;
use super::schema_events::SchemaEvents;
use super::server::{self, Facts};
use crate::cdc::attempts::{Attempts, SnapshotFailures, now_ns};
use crate::mysql::client::{Connection, failed};

/// Bytes of rows from which on a batch is full.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// Least time between two offsets that no record has.
const PASS_INTERVAL: Duration = Duration::from_secs(1);

/// Records for the worker.
pub struct Batch {
    pub records: Vec<SourceRecord>,
    /// Offset in a log that has held nothing for this connector since its last record.
    pub passed: Option<Json>,
}

/// The server as far as it was read.
pub struct Reader {
    pub(super) config: SourceConfig,
    out: mpsc::Sender<Result<Batch, ConnectError>>,
    pub(super) history: History,
    pub(super) facts: Facts,
    /// Definitions at `position`.
    pub(super) catalog: Catalog,
    pub(super) sources: Sources,
    schema_events: SchemaEvents,
    /// Place behind everything that was read; one in a copy until there is another.
    pub(super) position: Position,
    /// Place behind the last batch, and the time at which that was handed over.
    handed: (Position, Instant),
    batch: Vec<SourceRecord>,
    pub(super) batch_bytes: usize,
    has_snapshot: bool,
    pub(super) snapshot_failures: SnapshotFailures,
    /// Time since which the server has lacked transactions that were read.
    pub(super) server_behind_since: Option<Instant>,
    pub(super) label_lookups: LabelLookups,
    pub(super) signals: Signals,
}

impl Reader {
    /// A reader that continues after `position`.
    pub fn new(
        config: SourceConfig,
        position: Option<Position>,
        signals: Signals,
        out: mpsc::Sender<Result<Batch, ConnectError>>,
    ) -> Reader {
        let position = position.unwrap_or(Position { is_copying: true, ..Position::default() });
        let sources = Sources::new(&config);
        Reader {
            history: History::new(config.history.clone()),
            schema_events: SchemaEvents::new(&config, &sources),
            config,
            out,
            facts: Facts::default(),
            catalog: Catalog::default(),
            sources,
            handed: (position.clone(), Instant::now()),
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

    /// Reads until the task ends or fails for good.
    pub async fn run(mut self) {
        let mut attempts = Attempts::begin();
        while let Err(error) = self.read().await {
            // The next start meets the failure again, and nothing before it.
            self.hand_over_all().await;
            if let Err(error) = attempts.pause(&self.config.cdc, error).await {
                // The task may have ended at the same time.
                let _ = self.out.send(Err(error)).await;
                return;
            }
        }
    }

    /// Opens a connection.
    pub(super) async fn connect(&self) -> Result<Connection, ConnectError> {
        let server = &self.config.server;
        let place = format!("cannot connect to {}:{}", server.host, server.port);
        let mut queries = Connection::open(server).await.map_err(failed(&place))?;
        server::configure_session(&mut queries).await.map_err(failed(&place))?;
        for sql in &self.config.first_statements {
            queries.query(sql).await.map_err(failed("cannot run database.initial.statements"))?;
        }
        Ok(queries)
    }

    async fn read(&mut self) -> Result<(), ConnectError> {
        let mode = self.config.snapshot_mode;
        let mut queries = self.connect().await?;
        self.facts = server::facts(&mut queries).await?;
        self.forget_definitions();
        match mode {
            SnapshotMode::Recovery if self.position.is_copying => {
                return Err(ConnectError::config(
                    "snapshot.mode=recovery needs an offset behind a whole copy, and the connector has none",
                ));
            }
            SnapshotMode::Never if self.position.is_copying => {
                let oldest = server::oldest(&mut queries).await;
                self.position = oldest.map_err(failed("cannot list the binary logs"))?;
            }
            _ if self.position.is_copying
                || (mode == SnapshotMode::Always && !self.has_snapshot) =>
            {
                self.snapshot(&mut queries).await?;
                self.has_snapshot = true;
            }
            SnapshotMode::InitialOnly => {}
            _ => self.restore(&mut queries).await?,
        }
        if mode == SnapshotMode::InitialOnly {
            queries.close().await;
            tracing::info!(
                connector = self.config.cdc.name,
                "all tables are copied, and snapshot.mode asks for no changes"
            );
            return std::future::pending().await;
        }
        self.stream(queries).await
    }

    pub(super) fn forget_definitions(&mut self) {
        self.catalog = Catalog::default();
        self.catalog.folds_case = self.facts.folds_case;
    }

    /// Takes the definitions that the history has for the reader's place. Returns false if it has none.
    pub(super) async fn replay(&mut self) -> Result<bool, ConnectError> {
        self.forget_definitions();
        let (partition, dialect) = (self.config.cdc.partition(), self.dialect());
        let (catalog, place, mut is_found) =
            (&mut self.catalog, (&partition, &self.position), false);
        self.history
            .read(|record| is_found |= recorded::replay(catalog, record, place, dialect))
            .await?;
        Ok(is_found)
    }

    /// Brings the definitions to the place of the offset.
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
                "set snapshot.mode=recovery if no table was changed since, or snapshot.mode=when_needed for a new copy",
            )),
        }
    }

    /// Failure of a reader that cannot go on from its place. With `when_needed` the next attempt makes a new copy.
    pub(super) fn lost(&mut self, reason: &str, hint: &str) -> ConnectError {
        // That copy is under way already.
        if self.position.is_copying {
            return ConnectError::connect(reason);
        }
        if self.config.snapshot_mode == SnapshotMode::WhenNeeded {
            self.position.is_copying = true;
            return ConnectError::retriable(format!("{reason}: all tables are copied anew"));
        }
        ConnectError::connect(format!("{reason}; hint: {hint}"))
    }

    /// Way in which the server reads statements by default.
    pub(super) fn dialect(&self) -> Dialect {
        Dialect { is_mariadb: self.facts.is_mariadb, ..Dialect::default() }
    }

    /// Writes changes of definitions to the history, before any offset is behind them.
    pub(super) async fn record(
        &mut self,
        changes: &[SchemaChange],
        position: &Position,
    ) -> Result<(), ConnectError> {
        let (partition, now_ms) = (self.config.cdc.partition(), now_ns() / 1_000_000);
        let kept = changes.iter().filter(|change| self.config.keeps(change));
        let records =
            kept.map(|change| recorded::record(partition.clone(), position, change, now_ms));
        let records = records.collect();
        self.history.write(records).await
    }

    /// Adds the event of a change of definitions.
    pub(super) fn announce(&mut self, change: &SchemaChange, source: &Source<'_>) {
        if self.config.has_schema_events && self.config.keeps(change) {
            let event =
                self.schema_events.event(change, (&self.sources, source), now_ns() / 1_000_000);
            self.add(event, self.position.short());
        }
    }

    /// Adds a record with a short offset, from which a reader would go on without a loss.
    pub(super) fn add(&mut self, record: ConnectRecord, offset: Json) {
        let offset = self.signals.stamp(offset);
        self.batch.push(SourceRecord { record, partition: Json::Null, offset });
    }

    /// True when the batch has its full size.
    pub(super) fn is_full(&self) -> bool {
        self.batch.len() >= self.config.cdc.batch_max || self.batch_bytes >= BATCH_BYTES_MAX
    }

    /// Time at which the offset follows a log that has held nothing for this connector, as the server will purge it.
    pub(super) fn pass_time(&self) -> Option<Instant> {
        let has_moved = self.handed.0 != self.position || self.signals.is_unsaved();
        has_moved.then(|| self.handed.1 + PASS_INTERVAL)
    }

    /// Hands the batch over, and waits while the worker is busy. Without records it has the offset alone, now and then.
    pub(super) async fn hand_over(&mut self) {
        if !self.batch.is_empty() || self.pass_time().is_some_and(|time| time <= Instant::now()) {
            self.hand_over_all().await;
        }
    }

    /// Hands over the batch, or the offset if that has moved.
    pub(super) async fn hand_over_all(&mut self) {
        if self.batch.is_empty() && self.pass_time().is_none() {
            return;
        }
        let (mut passed, offset) = (None, self.signals.stamp(self.position.short()));
        match self.batch.last_mut() {
            Some(last) => last.offset = offset,
            None => passed = Some(offset),
        }
        let next = Vec::with_capacity(self.batch.len());
        let records = std::mem::replace(&mut self.batch, next);
        (self.handed, self.batch_bytes) = ((self.position.clone(), Instant::now()), 0);
        if self.out.send(Ok(Batch { records, passed })).await.is_err() {
            // The task has ended, and this reader is about to.
            std::future::pending::<()>().await;
        }
    }
}
