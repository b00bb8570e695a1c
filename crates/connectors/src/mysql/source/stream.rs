//! The binary log and its transactions, which move the reader's place.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use tokio::time::{Instant, sleep_until};

use super::changes::Tables;
use super::ddl::{Dialect, Statement};
use super::events::Source;
use super::reader::Reader;
use super::server;
use crate::cdc::attempts::now_ns;
use crate::cdc::envelope::heartbeat;
use crate::mysql::binlog::{Body, Dump, Event, Gtid, GtidSet, Header, Query, Start, Stream};
use crate::mysql::client::{Connection, MySqlError, failed};

/// Time after which a server that has nothing to send says so.
const SERVER_HEARTBEAT: Duration = Duration::from_secs(10);

/// The part of the log that is being read.
#[derive(Default)]
pub struct Log {
    pub file: String,
    /// `None` between two of them.
    pub transaction: Option<Transaction>,
    pub tables: Tables,
    /// Connection for signals, once there was one.
    pub queries: Option<Connection>,
}

/// A transaction, or a statement that stands alone.
#[derive(Default)]
pub struct Transaction {
    gtid: Option<(Gtid, String)>,
    commit_us: Option<i64>,
    /// It has begun, and ends with a commit.
    pub is_open: bool,
    /// Index of the present event, from `BEGIN` on.
    pub index: u64,
    /// `gtid.source.*` leave its rows out.
    pub is_left_out: bool,
    thread: Option<u32>,
    statement: Option<String>,
}

impl Log {
    /// Origin of what an event of the log has. `start` stands in for a position that the server does not tell.
    pub fn source(&self, header: &Header, start: u64) -> Source<'_> {
        let transaction = self.transaction.as_ref();
        let begun_us = i64::from(header.timestamp) * 1_000_000;
        Source {
            time_us: transaction.and_then(|known| known.commit_us).unwrap_or(begun_us),
            snapshot: "false",
            server_id: header.server_id,
            gtid: transaction.and_then(|known| Some(known.gtid.as_ref()?.1.as_str())),
            file: &self.file,
            pos: header.position().map_or(start, u64::from),
            row: 0,
            thread: transaction.and_then(|known| known.thread),
            query: transaction.and_then(|known| known.statement.as_deref()),
        }
    }
}

impl Reader {
    /// Reads changes until the connection ends.
    pub(super) async fn stream(&mut self, queries: Connection) -> Result<(), ConnectError> {
        let mut stream = self.open(queries).await?;
        let mut log = Log::default();
        self.signals.interrupt();
        let interval = self.config.cdc.heartbeat_interval;
        let mut next_beat = interval.map(|time| Instant::now() + time);
        loop {
            while let Some(event) = stream.buffered().map_err(|error| self.interrupted(error))? {
                self.apply(&mut log, event).await?;
            }
            if next_beat.is_some_and(|time| time <= Instant::now()) {
                self.beat().await;
                next_beat = interval.map(|time| Instant::now() + time);
            }
            self.hand_over().await;
            let idle = Instant::now() + SERVER_HEARTBEAT;
            let wake = next_beat.into_iter().chain(self.pass_time()).fold(idle, Instant::min);
            let event = tokio::select! {
                biased;
                event = stream.next() => event.map_err(|error| self.interrupted(error))?,
                () = sleep_until(wake) => continue,
                () = self.signals.due(), if log.transaction.is_none() => {
                    self.serve_signals(&mut log).await?;
                    continue;
                }
            };
            self.apply(&mut log, event).await?;
        }
    }

    /// Asks for the log from the reader's place on.
    pub(super) async fn open(&mut self, mut queries: Connection) -> Result<Stream, ConnectError> {
        self.catalog.server_charset = Some(self.facts.charset.clone());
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

    /// Place to ask the server for: behind the offset's transactions where it has them, which holds on another server too.
    async fn start(&mut self, queries: &mut Connection) -> Result<Start, ConnectError> {
        if !self.facts.has_gtids {
            self.position.gtids = None;
        }
        let Some(mut gtids) = self.position.known_gtids().cloned() else {
            let (file, position) = (self.position.file.clone(), self.position.pos);
            return Ok(Start::Position { file, position });
        };
        if !self.facts.is_mariadb {
            let known = server::executed_and_purged(queries).await;
            let (executed, mut purged) = known.map_err(failed("cannot read the server's GTIDs"))?;
            let mut counted: GtidSet = gtids.clone();
            counted.retain(|source| self.config.has_source(source));
            if !executed.contains_all(&counted) {
                return Err(self.place_lost("it lacks transactions that the connector has read"));
            }
            purged.retain(|source| !self.config.has_source(source));
            gtids.add_all(&purged);
        }
        Ok(Start::Gtids(gtids))
    }

    pub(super) fn interrupted(&mut self, error: MySqlError) -> ConnectError {
        match error.is_position_lost() {
            true => self.place_lost(&error.to_string()),
            false => error.into_connect("cannot read the binary log"),
        }
    }

    fn place_lost(&mut self, reason: &str) -> ConnectError {
        let offset = self.position.to_json();
        let reason = format!("the server's binary log does not go on from {offset}: {reason}");
        self.lost(
            &reason,
            "changes may be missing, and snapshot.mode=when_needed copies all tables anew",
        )
    }

    /// Adds a heartbeat, and runs the statement that belongs to it.
    async fn beat(&mut self) {
        if let Some(sql) = &self.config.cdc.heartbeat_query {
            let run = async {
                let mut queries = self.connect().await?;
                let outcome = queries.query(sql).await;
                queries.close().await;
                outcome.map(drop).map_err(failed("the server has refused it"))
            };
            if let Err(error) = run.await {
                tracing::warn!(connector = self.config.cdc.name, %error, "heartbeat.action.query failed");
            }
        }
        let cdc = &self.config.cdc;
        let beat = heartbeat(&cdc.heartbeat_topic, &cdc.name, now_ns() / 1_000_000);
        self.add(beat, self.position.short());
    }

    pub(super) async fn apply(&mut self, log: &mut Log, event: Event) -> Result<(), ConnectError> {
        let Event { header, body } = event;
        match body {
            Body::Rotate { file, position } => {
                self.end(log, None);
                if self.position.is_before(&file, position) {
                    (self.position.file, self.position.pos) = (file.clone(), position);
                }
                log.file = file;
            }
            // From the beginning of a file on, a reader that had only a position knows all transactions.
            Body::PreviousGtids(gtids) if self.facts.has_gtids => {
                self.position.gtids.get_or_insert(gtids);
            }
            Body::Gtid(begin) => {
                self.end(log, None);
                let gtid = begin.gtid.map(|gtid| (gtid.clone(), gtid.to_string()));
                // The text begins with the UUID or the domain.
                let separator = if self.facts.is_mariadb { '-' } else { ':' };
                let source = gtid.as_ref().and_then(|(_, text)| text.split(separator).next());
                let is_left_out = self.config.filters_rows_by_source
                    && source.is_some_and(|source| !self.config.has_source(source));
                let commit_us = begin.commit_time_us.map(u64::cast_signed);
                let transaction = self.begin(log, &header);
                (transaction.gtid, transaction.commit_us) = (gtid, commit_us);
                (transaction.is_open, transaction.is_left_out) = (begin.is_begin, is_left_out);
            }
            Body::Query(query) => self.query(log, &header, &query).await?,
            Body::Statement(text) if self.config.has_queries => {
                self.begin(log, &header).statement =
                    Some(String::from_utf8_lossy(&text).into_owned());
            }
            Body::Rows(rows) => self.rows(log, &header, &rows).await?,
            Body::Xid(_) | Body::XaPrepare { .. } => self.end(log, Some(&header)),
            Body::Incident(text) => {
                return Err(self.place_lost(&format!(
                    "it has an incident, as changes were not logged ({text})"
                )));
            }
            Body::Heartbeat { .. } => return Ok(()),
            _ => {}
        }
        if let Some(transaction) = &mut log.transaction {
            transaction.index += 1;
        } else if !self.position.is_copying && self.signals.is_due() {
            self.serve_signals(log).await?;
        }
        if self.is_full() {
            self.hand_over().await;
        }
        Ok(())
    }

    async fn query(
        &mut self,
        log: &mut Log,
        header: &Header,
        query: &Query,
    ) -> Result<(), ConnectError> {
        let dialect = Dialect {
            has_ansi_quotes: query.has_ansi_quotes(),
            has_plain_backslashes: !query.has_backslash_escapes(),
            ..self.dialect()
        };
        let sql = query.text();
        let transaction = self.begin(log, header);
        let is_open = transaction.is_open;
        match Statement::parse(&sql, &query.database, dialect) {
            Statement::Begin if !is_open => {
                (transaction.is_open, transaction.index) = (true, 0);
                transaction.thread = Some(query.thread);
            }
            Statement::End => self.end(log, Some(header)),
            statement => {
                self.statement(log, header, statement, sql.trim()).await?;
                if !is_open {
                    self.end(log, Some(header));
                }
            }
        }
        Ok(())
    }

    /// The transaction of an event, which is its first unless there is one. Events and rows to pass over stay as they are:
    /// they are those of the transaction that a reader meets first.
    fn begin<'a>(&mut self, log: &'a mut Log, header: &Header) -> &'a mut Transaction {
        if let (None, Some(pos)) = (&log.transaction, header.position()) {
            self.position.file.clone_from(&log.file);
            self.position.pos = pos.into();
            (self.position.seconds, self.position.server_id) =
                (header.timestamp.into(), header.server_id);
        }
        log.transaction.get_or_insert_default()
    }

    /// Moves the place behind the transaction, if there is one. `last` is its last event.
    fn end(&mut self, log: &mut Log, last: Option<&Header>) {
        let Some(transaction) = log.transaction.take() else { return };
        let position = &mut self.position;
        match (transaction.gtid, &mut position.gtids) {
            (Some((gtid, _)), Some(gtids)) => gtids.add(&gtid),
            _ => position.gtids = None,
        }
        if let Some(last) = last.filter(|last| last.next_position > 0) {
            position.pos = last.next_position.into();
        }
        (position.event, position.row) = (0, 0);
    }
}
