//! Streams the binary log and advances the reader's position with each transaction.

use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use ottla_connectors_cdc::attempts::{now_ns, reading_resumed};
use ottla_connectors_cdc::envelope::heartbeat;
use tokio::time::{Instant, sleep_until};

use super::changes::Tables;
use super::ddl::Dialect;
use super::monitor::{Activity, Monitor};
use super::reader::Reader;
use super::transaction::{
    Assembler, BUFFERED_BYTES_MAX, EndedTransaction, PreparedTransactions, Transaction,
    TransactionOutcome,
};
use super::window::Streamed;
use crate::binlog::{Body, Dump, Event, Stream};
use crate::client::{Connection, MySqlError, failed};

/// Interval at which an idle server sends heartbeats.
pub const SERVER_HEARTBEAT: Duration = Duration::from_secs(10);

/// Per-connection state for the binary log.
pub struct StreamState {
    pub assembler: Assembler,
    pub prepared: PreparedTransactions,
    pub tables: Tables,
    pub activity: Activity,
    pub streamed: Streamed,
    /// Whether a definition has changed since the column patterns were checked.
    pub has_unchecked_columns: bool,
    /// The text of the statement that produced the rows being converted.
    pub annotation: Option<String>,
    /// Connection for handling signals, opened on first use.
    pub queries: Option<Connection>,
}

impl StreamState {
    pub fn new(dialect: Dialect) -> StreamState {
        StreamState {
            assembler: Assembler::new(dialect, BUFFERED_BYTES_MAX),
            prepared: PreparedTransactions::default(),
            tables: Tables::new(),
            activity: Activity::default(),
            streamed: Streamed::default(),
            has_unchecked_columns: false,
            annotation: None,
            queries: None,
        }
    }
}

impl Reader {
    /// Reads changes until the connection ends.
    pub(super) async fn stream(&mut self, queries: Connection) -> Result<(), ConnectError> {
        self.config.check_topics(self.catalog.names())?;
        self.config.check_hidden_columns(&self.catalog)?;
        self.report_copies();
        let mut stream = self.open(queries).await?;
        let mut log = StreamState::new(self.dialect());
        self.signals.interrupt();
        // The server reports a rejected request in place of the first event.
        let first = stream.next().await.map_err(|error| self.interrupted(error))?;
        self.apply(&mut log, first).await?;
        reading_resumed();
        let mut monitor = Monitor::start(
            Arc::clone(&self.config),
            self.position.replicated.clone(),
            log.activity.clone(),
        );
        let interval = self.config.cdc.heartbeat_interval;
        let mut next_heartbeat = interval.map(|time| Instant::now() + time);
        loop {
            while let Some(event) = stream.buffered().map_err(|error| self.interrupted(error))? {
                self.apply(&mut log, event).await?;
            }
            if next_heartbeat.is_some_and(|time| time <= Instant::now()) {
                self.emit_heartbeat().await;
                next_heartbeat = interval.map(|time| Instant::now() + time);
            }
            self.send_batch().await;
            let idle_deadline = Instant::now() + SERVER_HEARTBEAT;
            let wake = next_heartbeat
                .into_iter()
                .chain(self.next_offset_update())
                .fold(idle_deadline, Instant::min);
            let event = tokio::select! {
                biased;
                error = monitor.failure() => return Err(error),
                event = stream.next() => event.map_err(|error| self.interrupted(error))?,
                () = sleep_until(wake) => continue,
                () = self.signals.due(), if log.assembler.is_idle() => {
                    self.process_signals(&mut log).await?;
                    continue;
                }
            };
            self.apply(&mut log, event).await?;
        }
    }

    /// Requests the binlog from the reader's position onward.
    pub(super) async fn open(&mut self, mut queries: Connection) -> Result<Stream, ConnectError> {
        self.catalog.server_charset = Some(self.server_info.charset.clone());
        let dump = Dump {
            server_id: self.config.server_id,
            start: self.start(&mut queries).await?,
            heartbeat: SERVER_HEARTBEAT,
            wants_statements: self.config.has_queries,
        };
        let stream = Stream::open(queries, &dump).await.map_err(|error| self.interrupted(error))?;
        tracing::info!(connector = self.config.cdc.name, from = %self.position.to_json(), "reading changes");
        Ok(stream)
    }

    /// Adds a heartbeat record and runs `heartbeat.action.query`.
    async fn emit_heartbeat(&mut self) {
        if let Some(sql) = &self.config.cdc.heartbeat_query {
            let run = async {
                let mut queries = self.connect().await?;
                let outcome = queries.query(sql).await;
                queries.close().await;
                let outcome = outcome.map(drop).map_err(MySqlError::without_values);
                outcome.map_err(failed("the server rejected the statement"))
            };
            match run.await {
                Ok(()) => warnings::resolve("heartbeat"),
                Err(error) => warnings::retrying(
                    "heartbeat",
                    format!("heartbeat.action.query failed: {error}"),
                ),
            }
        }
        let cdc = &self.config.cdc;
        let beat = heartbeat(&cdc.heartbeat_topic, &cdc.name, now_ns() / 1_000_000);
        self.add(beat, self.position.compact());
    }

    pub(super) async fn apply(
        &mut self,
        log: &mut StreamState,
        event: Event,
    ) -> Result<(), ConnectError> {
        let ended = log.assembler.push(&event, &self.config, &self.catalog);
        let is_commit = ended.as_ref().is_some_and(|ended| ended.end_pos.is_some());
        if let Some(ended) = ended {
            self.complete(log, ended).await?;
        }
        let is_idle = log.assembler.is_idle();
        if is_idle {
            log.streamed.advance(log.assembler.file(), &event, is_commit);
            self.signals.reach(log.streamed.end);
        }
        match event.body {
            // An offset inside a transaction identifies that transaction by its file and position.
            Body::Rotate { file, position }
                if !self.position.is_mid_transaction()
                    && self.position.is_before(&file, position) =>
            {
                self.position.file = file;
                self.position.pos = position;
            }
            // At the start of a file, a reader that had only a file position learns all preceding
            // GTIDs.
            Body::PreviousGtids(gtids) if self.server_info.has_gtids => {
                self.position.gtids.get_or_insert(gtids);
            }
            Body::Rows(_) if is_idle => {
                let offset = self.position.to_json();
                return Err(ConnectError::connect(format!(
                    "the offset {offset} is within a transaction"
                )));
            }
            Body::Rows(rows) => log.activity.add_rows(&rows, &self.catalog),
            Body::Unreadable(reason) if is_idle => {
                self.skip_unreadable(ConnectError::connect(reason))?
            }
            Body::Incident(text) => {
                return Err(self.position_lost(&format!(
                    "it contains an incident event, so some changes were not logged ({text})"
                )));
            }
            Body::Heartbeat { .. } => return Ok(()),
            _ => {}
        }
        if is_idle && !self.position.is_snapshotting && self.signals.is_due() {
            self.process_signals(log).await?;
        }
        if self.is_full() {
            self.send_batch().await;
        }
        Ok(())
    }

    /// Adds the events for a transaction's committed changes, and moves the position past the
    /// transaction.
    async fn complete(
        &mut self,
        log: &mut StreamState,
        ended: EndedTransaction,
    ) -> Result<(), ConnectError> {
        let EndedTransaction { transaction, outcome, end_pos } = ended;
        self.enter(&transaction)?;
        match outcome {
            TransactionOutcome::Final => self.add_transaction(log, transaction).await?,
            TransactionOutcome::Prepare(xid) => log.prepared.insert(xid, transaction),
            TransactionOutcome::CommitPrepared(xid) => {
                self.commit_prepared(log, &transaction, &xid).await?
            }
            TransactionOutcome::RollBackPrepared(xid) => _ = log.prepared.remove(&xid),
        }
        self.position.leave_transaction(end_pos);
        Ok(())
    }

    async fn commit_prepared(
        &mut self,
        log: &mut StreamState,
        commit: &Transaction,
        xid: &str,
    ) -> Result<(), ConnectError> {
        let prepared = match log.prepared.remove(xid) {
            None if commit.is_excluded => return Ok(()),
            None => self.find_prepared(log, commit, xid).await?,
            held => held,
        };
        match prepared {
            Some(prepared) => self.add_transaction(log, prepared).await,
            None => self.skip_unreadable(ConnectError::connect(format!(
                "XA transaction {xid} was committed, but the server no longer has the binary log with its rows"
            ))),
        }
    }

    async fn add_transaction(
        &mut self,
        log: &mut StreamState,
        mut transaction: Transaction,
    ) -> Result<(), ConnectError> {
        log.annotation = None;
        match transaction.take_items() {
            Some(items) => self.add_items(log, &transaction, items).await,
            None => self.reread(log, &transaction).await,
        }
    }
}
