//! Reads the replication stream and converts its changes to events.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::FutureExt as _;
use ottla_connect_api::ConnectError;
use ottla_connect_warnings as warnings;
use ottla_connectors_cdc::attempts::{now_ns, reading_resumed};
use ottla_connectors_cdc::envelope::{Operation, heartbeat};
use ottla_connectors_cdc::incremental::{self, Refresh};
use ottla_connectors_cdc::removals::Scope;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::catalog::{self, identifier, literal};
use super::config::SourceConfig;
use super::events::Source;
use super::pgoutput::{self, Lsn, Message, Relation, ReplicationMessage, Tuple};
use super::position::{DuplicateFilter, Position};
use super::reader::{Batch, Reader, connect};
use super::recent_rows::RecentRows;
use super::restore;
use super::rows::Table;
use super::streamed::{StreamedTable, is_deleted, is_same_row};
use super::toast::Lookup;
use crate::connection::{Connection, Purpose};
use crate::error::{PgError, UNDEFINED_OBJECT, failed};

/// Number of unanswered status updates after which the connection is considered dead.
const UNACKNOWLEDGED_REPORTS_MAX: u32 = 6;

/// A change to a row or to a whole table.
struct Change {
    operation: Operation,
    relation: u32,
    old: Option<Tuple>,
    new: Option<Tuple>,
    /// Whether the snapshot already reflects this change.
    is_in_snapshot: bool,
}

/// The transaction being read.
#[derive(Clone, Copy, Debug)]
struct Transaction {
    id: i64,
    commit_us: i64,
    /// Whether the transaction committed before the snapshot.
    is_in_snapshot: bool,
}

impl Reader {
    /// Reads changes until the connection ends.
    pub(super) async fn stream(&mut self, queries: &mut Connection) -> Result<(), ConnectError> {
        let lost = || failed("the replication stream was interrupted");
        let mut stream = self.start_stream(queries).await?;
        reading_resumed();
        self.signals.interrupt();
        let interval = self.config.status_interval;
        let mut next_heartbeat =
            self.config.cdc.heartbeat_interval.map(|time| Instant::now() + time);
        let mut next_check = Instant::now() + interval;
        loop {
            if stream.transaction.is_none() {
                self.work_between_transactions(&mut stream, queries).await?;
            }
            if self.is_full() {
                self.send_batch_with_keepalives(&mut stream, queries).await?;
            }
            let now = Instant::now();
            if now >= stream.reported + interval {
                stream.report(self.confirmed(), true).await.map_err(lost())?;
                self.advance_idle_offset(&stream);
            }
            if now >= next_check {
                self.check_database(&mut stream, queries).await?;
                next_check = now + interval;
                // The stream may already have reached the position of the check.
                if stream.transaction.is_none() {
                    self.work_between_transactions(&mut stream, queries).await?;
                }
            }
            if next_heartbeat.is_some_and(|time| time <= now) {
                self.emit_heartbeat(queries).await;
                next_heartbeat =
                    self.config.cdc.heartbeat_interval.map(|time| Instant::now() + time);
            }
            let at_once = stream.connection.next().now_or_never();
            let payload = match at_once {
                Some(payload) => payload,
                None => {
                    self.send_batch_with_keepalives(&mut stream, queries).await?;
                    let report = stream.reported + interval;
                    let wake = next_heartbeat.map_or(report, |beat| beat.min(report));
                    tokio::select! {
                        payload = stream.connection.next() => payload,
                        () = sleep_until(wake) => continue,
                        () = self.signals.due(), if stream.transaction.is_none() => continue,
                        Ok(()) = self.committed.changed() => {
                            stream.send_status(self.confirmed(), false).await.map_err(lost())?;
                            continue;
                        }
                    }
                }
            };
            if let Err(error) = &payload
                && error.code() == UNDEFINED_OBJECT
            {
                let cause = ConnectError::connect(error.to_string());
                return Err(self.publication_is_too_new().caused_by(cause));
            }
            let Some(payload) = payload.map_err(lost())? else {
                return Err(ConnectError::retriable("the server ended the replication stream"));
            };
            stream.unacknowledged_reports = 0;
            match pgoutput::replication_message(&payload) {
                Some(ReplicationMessage::Keepalive { end, wants_reply }) => {
                    stream.received = stream.received.max(end);
                    if wants_reply {
                        stream.send_status(self.confirmed(), false).await.map_err(lost())?;
                    }
                }
                Some(ReplicationMessage::Change { lsn, message }) => {
                    let mut message = pgoutput::message(message).ok_or_else(|| {
                        ConnectError::connect(format!("the change at {lsn} cannot be read"))
                    })?;
                    self.prepare_tables(&mut stream, queries, &mut message).await?;
                    self.apply(&mut stream, queries, lsn, message).await?;
                }
                None => return Err(ConnectError::connect("cannot decode the replication stream")),
            }
        }
    }

    async fn start_stream(&mut self, queries: &mut Connection) -> Result<Stream, ConnectError> {
        let action = format!("cannot read from replication slot {}", self.config.slot);
        let slot = catalog::slot(queries, &self.config.slot).await.map_err(failed(&action))?;
        if let (Some(position), Some(slot)) = (&mut self.position, &slot) {
            restore::ensure_witness(position, slot, &self.config);
        }
        let position = self.position.clone().unwrap_or_default();
        let mut stream = Stream {
            connection: Connection::open(&self.config.server, Purpose::Replication)
                .await
                .map_err(failed("cannot connect for replication"))?,
            received: position.start(),
            transaction: None,
            duplicates: DuplicateFilter::new(&position),
            announced: BTreeMap::new(),
            tables: BTreeMap::new(),
            recent_rows: RecentRows::default(),
            reported: Instant::now(),
            unacknowledged_reports: 0,
        };
        let options =
            restore::plugin_options(queries, &self.config).await.map_err(failed(&action))?;
        let options: Vec<String> = options
            .iter()
            .map(|(name, value)| format!("{} {}", identifier(name), literal(value)))
            .collect();
        let command = format!(
            "START_REPLICATION SLOT {} LOGICAL {} ({})",
            identifier(&self.config.slot),
            position.start(),
            options.join(", ")
        );
        stream.connection.stream(&command).await.map_err(failed(&action))?;
        tracing::info!(connector = self.config.cdc.name, from = %position.start(), "reading changes");
        Ok(stream)
    }

    async fn work_between_transactions(
        &mut self,
        stream: &mut Stream,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        self.follow_tables(stream, queries, stream.received).await?;
        self.signals.reach(stream.received.0);
        if self.signals.is_due() {
            self.process_signals(stream, queries).await?;
        }
        Ok(())
    }

    /// Acts on the last check of the tables, if all changes before it precede `position`.
    async fn follow_tables(
        &mut self,
        stream: &mut Stream,
        queries: &mut Connection,
        position: Lsn,
    ) -> Result<(), ConnectError> {
        let Some(observation) = self.tracking.take_reached(position) else { return Ok(()) };
        let confirmed = self.confirmed();
        let interval = self.config.status_interval;
        stream.keep_alive(confirmed, interval, Box::pin(self.follow(queries, observation))).await?
    }

    /// Executes a signal or reads a chunk, then emits the rows that are ready. Keeps sending status
    /// updates in the meantime.
    async fn process_signals(
        &mut self,
        stream: &mut Stream,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        let confirmed = self.confirmed();
        let interval = self.config.status_interval;
        let (signals, mut database) = self.signals_with(queries);
        stream.keep_alive(confirmed, interval, signals.work(&mut database)).await??;
        self.signals.reach(stream.received.0);
        self.add_chunk(stream.received)
    }

    /// Refreshes the warnings about the database. Keeps sending status updates in the meantime.
    async fn check_database(
        &mut self,
        stream: &mut Stream,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        let confirmed = self.confirmed();
        let check = async {
            if self.monitor.check(queries, &self.config, &mut self.tracking).await.is_err() {
                *queries = connect(&self.config).await?;
            }
            check_server(queries, &self.config).await
        };
        stream.keep_alive(confirmed, self.config.status_interval, check).await?
    }

    /// Returns the LSN up to which the server may discard its WAL. It never exceeds the committed
    /// offset, so a slot that starts after the offset indicates a gap.
    fn confirmed(&self) -> Lsn {
        if !self.config.confirms || *self.committed.borrow() == self.abandoned {
            return Lsn::default();
        }
        let start =
            |position: &Option<Position>| position.as_ref().map_or(Lsn::default(), Position::start);
        // After a failover and a new snapshot, the committed offset may come from the former
        // primary and lie past the end of this server's WAL.
        start(&self.committed.borrow()).min(start(&self.position))
    }

    /// Advances the offset past WAL written for other databases and tables, which the server would
    /// otherwise retain.
    fn advance_idle_offset(&mut self, stream: &Stream) {
        let is_done = self.batch.is_empty()
            && stream.transaction.is_none()
            && *self.committed.borrow() == self.recorded;
        let Some(position) = self.position.as_ref().filter(|_| is_done) else { return };
        // The offset must stay within a partly read transaction until the server has resent it.
        let last_commit = position.witness.as_ref().map(|witness| witness.lsn).unwrap_or_default();
        if stream.received <= position.start().max(last_commit) {
            return;
        }
        let slot = Some(self.config.slot.clone());
        let advanced = Position { slot, ..position.committed(stream.received) };
        // If the queue is full, the queued records carry their own offsets.
        if let Ok(permit) = self.out.try_reserve() {
            let offset = self.signals.stamp(advanced.to_json());
            permit.send(Ok(Batch { records: Vec::new(), pending_offset: Some(offset) }));
            self.recorded = Some(advanced.clone());
            self.position = Some(advanced);
        }
    }

    /// Sends the batch, and keeps sending status updates while the worker is busy.
    async fn send_batch_with_keepalives(
        &mut self,
        stream: &mut Stream,
        queries: &mut Connection,
    ) -> Result<(), ConnectError> {
        let interval = self.config.status_interval;
        while !self.batch.is_empty() || (self.signals.is_unsaved() && self.position.is_some()) {
            let confirmed = self.confirmed();
            let out = self.out.clone();
            tokio::select! {
                permit = out.reserve() => match permit {
                    Ok(permit) => {
                        let unsaved = self.position.as_ref().filter(|_| self.signals.is_unsaved());
                        let passed = unsaved.map(|position| self.signals.stamp(position.to_json()));
                        if passed.is_some() {
                            self.recorded.clone_from(&self.position);
                        }
                        permit.send(Ok(Batch { records: std::mem::take(&mut self.batch), pending_offset: passed }));
                    }
                    Err(_) => std::future::pending().await,
                },
                () = sleep_until(stream.reported + interval) => {
                    let reported = stream.report(confirmed, false).await;
                    reported.map_err(failed("the replication stream was interrupted"))?;
                    check_server(queries, &self.config).await?;
                    stream.unacknowledged_reports = 0;
                }
            }
        }
        Ok(())
    }

    /// Adds a heartbeat record and runs `heartbeat.action.query`.
    async fn emit_heartbeat(&mut self, queries: &mut Connection) {
        const SUBJECT: &str = "heartbeat.action.query";
        if let Some(sql) = &self.config.cdc.heartbeat_query
            && let Err(error) = queries.query(sql).await
        {
            warnings::retrying(SUBJECT, format!("{SUBJECT} failed: {error}"));
            // Reconnect, or a broken connection would keep failing forever.
            if matches!(error, PgError::Io(_))
                && let Ok(again) = connect(&self.config).await
            {
                *queries = again;
            }
        } else {
            warnings::resolve(SUBJECT);
        }
        let Some(position) = self.position.clone() else { return };
        let topic = &self.config.cdc.heartbeat_topic;
        let name = &self.config.cdc.name;
        let beat = heartbeat(topic, name, now_ns() / 1_000_000);
        self.add(vec![beat], position);
    }

    /// Updates the event builders of the tables that a message changes, and completes its row.
    async fn prepare_tables(
        &mut self,
        stream: &mut Stream,
        queries: &mut Connection,
        message: &mut Message,
    ) -> Result<(), ConnectError> {
        if let Message::Begin { commit, .. } = message {
            // The deletes for a dropped table must not follow the rows of its successor.
            return self.follow_tables(stream, queries, *commit).await;
        }
        for id in message.relations() {
            if let Some(relation) = stream.announced.remove(id) {
                stream.tables.insert(*id, self.streamed(queries, relation).await?);
            }
        }
        let is_excluded = |id| stream.tables.get(id).is_some_and(|known| known.table.is_none());
        if !matches!(message.relations(), [id] if is_excluded(id)) {
            stream.recent_rows.apply(message);
        }
        if let Message::Update { relation, old, new } = message
            && (old.is_some() || !self.config.cdc.skips(Operation::Update))
            && let Some(table) = stream.tables.get(relation)
            && let Some(lookup) = Lookup::new(table, old.as_deref(), new)
        {
            let confirmed = self.confirmed();
            let work = lookup.run(queries, &mut self.chunks.commits, new);
            stream.keep_alive(confirmed, self.config.status_interval, work).await??;
        }
        if let Message::Insert { relation, new } | Message::Update { relation, new, .. } = message
            && let Some(table) = stream.tables.get_mut(relation)
        {
            self.allow_nulls(table, new)?;
        } else if let Message::Delete { relation, old } = message
            && let Some(table) = stream.tables.get_mut(relation)
            && table.has_whole_old_rows()
        {
            self.allow_nulls(table, old)?;
        }
        Ok(())
    }

    async fn apply(
        &mut self,
        stream: &mut Stream,
        queries: &mut Connection,
        lsn: Lsn,
        message: Message,
    ) -> Result<(), ConnectError> {
        let is_in_snapshot =
            stream.transaction.is_some_and(|transaction| transaction.is_in_snapshot)
                && match &message {
                    Message::Insert { relation, .. }
                    | Message::Update { relation, .. }
                    | Message::Delete { relation, .. } => {
                        self.is_snapshot_table(stream.tables.get(relation))
                    }
                    _ => true,
                };
        let change = match message {
            Message::Begin { commit, commit_us, transaction } => {
                let copied = self.position.as_ref().and_then(|position| position.snapshot_lsn);
                let is_in_snapshot = copied.is_some_and(|snapshot_lsn| commit < snapshot_lsn);
                if let Some(Position { witness: Some(witness), .. }) = &mut self.position {
                    witness.lsn = commit;
                    witness.commit_us = Some(commit_us);
                }
                self.chunks.commits.streamed(transaction);
                let id = i64::from(transaction);
                stream.transaction = Some(Transaction { id, commit_us, is_in_snapshot });
                return Ok(());
            }
            Message::Commit { end } => {
                let position = self.position.take().unwrap_or_default();
                let transaction =
                    stream.transaction.take().map_or(position.transaction, |known| known.id);
                let slot = Some(self.config.slot.clone());
                self.position = Some(Position { transaction, slot, ..position.committed(end) });
                stream.received = stream.received.max(end);
                stream.duplicates = None;
                return Ok(());
            }
            Message::Relation(relation) => {
                stream.announced.insert(relation.id, relation);
                return Ok(());
            }
            Message::Text { prefix, content } => {
                self.add_message(stream, lsn, &prefix, &content);
                return Ok(());
            }
            Message::Other => return Ok(()),
            Message::Truncate { relations } => {
                for relation in relations {
                    let is_in_snapshot =
                        is_in_snapshot && self.is_snapshot_table(stream.tables.get(&relation));
                    let operation = Operation::Truncate;
                    let old = None;
                    let new = None;
                    let change = Change { operation, relation, old, new, is_in_snapshot };
                    self.change(stream, queries, lsn, change).await?;
                }
                return Ok(());
            }
            Message::Insert { relation, new } => {
                let operation = Operation::Create;
                let old = None;
                let new = Some(new);
                Change { operation, relation, old, new, is_in_snapshot }
            }
            Message::Update { relation, old: Some(old), new } if is_in_snapshot => {
                let table = stream.tables.get(&relation);
                let is_in_snapshot =
                    is_same_row(table, &old, &new) || !is_deleted(queries, table, &old).await?;
                let operation = Operation::Delete;
                let old = Some(old);
                let new = None;
                Change { operation, relation, old, new, is_in_snapshot }
            }
            Message::Update { relation, old, new } => {
                let operation = Operation::Update;
                let new = Some(new);
                Change { operation, relation, old, new, is_in_snapshot }
            }
            Message::Delete { relation, old } => {
                let table = stream.tables.get(&relation);
                let is_in_snapshot = is_in_snapshot && !is_deleted(queries, table, &old).await?;
                let operation = Operation::Delete;
                let old = Some(old);
                let new = None;
                Change { operation, relation, old, new, is_in_snapshot }
            }
        };
        self.change(stream, queries, lsn, change).await
    }

    /// Returns false if `snapshot.include.collection.list` excludes the table, so that a snapshot
    /// has none of its rows.
    fn is_snapshot_table(&self, table: Option<&StreamedTable>) -> bool {
        let only = &self.config.cdc.snapshot_tables;
        only.is_empty()
            || table.is_none_or(|table| {
                let (schema, name) = &table.full_name;
                only.matches(&format!("{schema}.{name}"))
            })
    }

    /// Adds the event for a logical decoding message.
    fn add_message(&mut self, stream: &mut Stream, lsn: Lsn, prefix: &str, content: &[u8]) {
        let position = self.position.clone().unwrap_or_default();
        let position = match stream.transaction {
            // A message's LSN is the end of its WAL record, where a commit record may begin.
            None => position.committed(lsn),
            Some(transaction) => {
                let duplicates = stream.duplicates.as_mut();
                if duplicates.is_some_and(|known| known.is_duplicate(transaction.id, lsn)) {
                    return;
                }
                position.within(transaction.id, transaction.commit_us, lsn, Operation::Message)
            }
        };
        if !self.config.messages.matches(prefix) {
            self.position = Some(position);
            return;
        }
        let now_ns = now_ns();
        let source = Source {
            server: self.config.cdc.name.clone(),
            database: self.config.server.database.clone(),
            commit_us: stream.transaction.map_or(now_ns / 1000, |known| known.commit_us),
            transaction: stream.transaction.map_or(0, |known| known.id),
            lsn,
            last_commit: position.last_commit,
            snapshot: "false",
        };
        let event = self.messages.event(prefix, content, &source, now_ns / 1_000_000);
        self.add(vec![event], position);
    }

    async fn change(
        &mut self,
        stream: &mut Stream,
        queries: &mut Connection,
        lsn: Lsn,
        change: Change,
    ) -> Result<(), ConnectError> {
        let Change { operation, relation, old, new, is_in_snapshot } = change;
        let unknown = || ConnectError::connect(format!("the change at {lsn} is out of order"));
        let transaction = stream.transaction.ok_or_else(unknown)?;
        let StreamedTable { table, names, full_name: (schema, name), .. } =
            stream.tables.get(&relation).ok_or_else(unknown)?;
        if stream.duplicates.as_mut().is_some_and(|known| known.is_duplicate(transaction.id, lsn)) {
            return Ok(());
        }
        if self.config.cdc.signals.is_table(schema, name) {
            let (signals, mut database) = self.signals_with(queries);
            match (operation, &old, &new) {
                (Operation::Create, _, Some(row)) => signals.inserted(&mut database, row).await?,
                (Operation::Delete, Some(row), _) => signals.deleted(row),
                _ => {}
            }
        }
        let seen = |has_event| {
            let old = old.as_deref();
            let new = new.as_deref();
            incremental::Change { schema, table: name, names, old, new, has_event }
        };
        let position = self.position.clone().unwrap_or_default();
        let position = position.within(transaction.id, transaction.commit_us, lsn, operation);
        // A key change is a delete and a create, so it is not skipped with the updates.
        let is_removal = operation == Operation::Truncate && self.config.cdc.truncates_by_deletes;
        if is_removal && is_in_snapshot && table.is_some() {
            // The topic has both the rows from before the truncation and the snapshot's rows.
            self.refresh(&(schema.clone(), name.clone()), Refresh::Replace, None, false);
        }
        let is_wanted = |table: &Table| {
            is_removal
                || !self.config.cdc.skips(operation)
                || table.changes_key(old.as_deref(), new.as_deref())
        };
        let Some(table) = table.as_ref().filter(|table| !is_in_snapshot && is_wanted(table)) else {
            // A chunk is read after the snapshot, so it already reflects any change that the
            // snapshot does.
            if !is_in_snapshot {
                self.signals.apply_change(&seen(false));
            }
            self.position = Some(position);
            return Ok(());
        };
        let source = Source {
            server: self.config.cdc.name.clone(),
            database: self.config.server.database.clone(),
            commit_us: transaction.commit_us,
            transaction: transaction.id,
            lsn,
            last_commit: position.last_commit,
            snapshot: "false",
        };
        let records = if is_removal {
            self.removal(table, Scope::All, &source)
        } else {
            table.records(operation, old.as_deref(), new.as_deref(), &source, now_ns())?
        };
        self.signals.apply_change(&seen(!records.is_empty()));
        self.add(records, position);
        Ok(())
    }
}

/// Fails if the server no longer accepts connections, which ends the stream. A server that is shutting
/// down would otherwise wait until the stream has confirmed everything, which a paused task never does.
async fn check_server(queries: &mut Connection, config: &SourceConfig) -> Result<(), ConnectError> {
    if queries.query("SELECT 1").await.is_err() {
        // The server may only have closed the idle connection, which does not affect the stream.
        *queries = connect(config).await?;
    }
    Ok(())
}

/// A connection that streams changes.
struct Stream {
    connection: Connection,
    /// Everything before this LSN has been received.
    received: Lsn,
    transaction: Option<Transaction>,
    duplicates: Option<DuplicateFilter>,
    /// Tables that have had no change since they were announced. The server also announces
    /// partitions whose changes it sends under their root table, and these must not be checked.
    announced: BTreeMap<u32, Relation>,
    tables: BTreeMap<u32, StreamedTable>,
    recent_rows: RecentRows,
    reported: Instant,
    /// Number of status updates sent since the last message from the server.
    unacknowledged_reports: u32,
}

impl Stream {
    /// Runs `work` without reading the stream, and sends status updates so that the server waits.
    async fn keep_alive<T>(
        &mut self,
        confirmed: Lsn,
        interval: Duration,
        work: impl Future<Output = T>,
    ) -> Result<T, ConnectError> {
        let mut work = pin!(work);
        loop {
            if let Ok(outcome) = timeout_at(self.reported + interval, &mut work).await {
                return Ok(outcome);
            }
            let reported = self.report(confirmed, false).await;
            reported.map_err(failed("the replication stream was interrupted"))?;
            self.unacknowledged_reports = 0;
        }
    }

    /// Sends the periodic status update. Fails if too many updates have gone unanswered.
    async fn report(&mut self, confirmed: Lsn, wants_reply: bool) -> Result<(), PgError> {
        if self.unacknowledged_reports >= UNACKNOWLEDGED_REPORTS_MAX {
            return Err(PgError::Io(std::io::Error::new(
                std::io::ErrorKind::TimedOut,
                "the server is not responding",
            )));
        }
        self.unacknowledged_reports += 1;
        self.reported = Instant::now();
        self.send_status(confirmed, wants_reply).await
    }

    async fn send_status(&mut self, confirmed: Lsn, wants_reply: bool) -> Result<(), PgError> {
        let status = pgoutput::status(self.received, confirmed, now_ns() / 1000, wants_reply);
        self.connection.send(&status).await
    }
}
