//! Reads the replication stream and converts its changes to events.

use std::collections::BTreeMap;
use std::pin::pin;

use futures_util::FutureExt as _;
use ottla_connect_api::ConnectError;
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::envelope::{Operation, heartbeat};
use ottla_connectors_cdc::incremental;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::catalog::{self, identifier, literal};
use super::commits::Commits;
use super::definition;
use super::events::{Source, Table};
use super::pgoutput::{self, Cell, Lsn, Message, Relation, ReplicationMessage, Tuple};
use super::position::{DuplicateFilter, Position};
use super::reader::{Batch, Reader};
use crate::connection::{Connection, Purpose};
use crate::error::{PgError, failed};

/// Number of unanswered status updates after which the connection is considered dead.
const UNACKNOWLEDGED_REPORTS_MAX: u32 = 6;

/// A table announced in the stream: its columns and, if it is captured, its event builder.
struct StreamedTable {
    table: Option<Table>,
    /// Schema and name.
    full_name: (String, String),
    names: Vec<String>,
    /// Whether each column is part of the replica identity.
    identity: Vec<bool>,
}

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
        let position = self.position.clone().unwrap_or_default();
        let mut stream = Stream {
            connection: Connection::open(&self.config.server, Purpose::Replication)
                .await
                .map_err(failed("cannot connect for replication"))?,
            received: position.start(),
            transaction: None,
            duplicates: DuplicateFilter::new(&position),
            tables: BTreeMap::new(),
            reported: Instant::now(),
            unacknowledged_reports: 0,
        };
        let version = catalog::value(queries, "SHOW server_version_num").await.map_err(lost())?;
        let has_messages = version.parse::<u32>().is_ok_and(|version| version >= 140_000);
        let options = self
            .config
            .stream_options
            .iter()
            .map(|(name, value)| format!(", {} {}", identifier(name), literal(value)));
        let command = format!(
            "START_REPLICATION SLOT {} LOGICAL {} (proto_version '1', publication_names {}{}{})",
            identifier(&self.config.slot),
            position.start(),
            literal(&identifier(&self.config.publication)),
            if has_messages { ", messages 'true'" } else { "" },
            options.collect::<String>()
        );
        let action = format!("cannot read from replication slot {}", self.config.slot);
        stream.connection.stream(&command).await.map_err(failed(&action))?;
        tracing::info!(connector = self.config.cdc.name, from = %position.start(), "reading changes");
        self.signals.interrupt();
        let interval = self.config.status_interval;
        let mut next_heartbeat =
            self.config.cdc.heartbeat_interval.map(|time| Instant::now() + time);
        loop {
            if stream.transaction.is_none() {
                self.signals.reach(stream.received.0);
                if self.signals.is_due() {
                    self.process_signals(&mut stream, queries).await?;
                }
            }
            if self.is_full() {
                self.send_batch_with_keepalives(&mut stream).await.map_err(lost())?;
            }
            if stream.reported.elapsed() >= interval {
                stream.report(self.confirmed(), true).await.map_err(lost())?;
                self.advance_idle_offset(&stream);
            }
            if next_heartbeat.is_some_and(|time| time <= Instant::now()) {
                self.emit_heartbeat(queries).await;
                next_heartbeat =
                    self.config.cdc.heartbeat_interval.map(|time| Instant::now() + time);
            }
            let at_once = stream.connection.next().now_or_never();
            let payload = match at_once {
                Some(payload) => payload,
                None => {
                    self.send_batch_with_keepalives(&mut stream).await.map_err(lost())?;
                    let report = stream.reported + interval;
                    let wake = next_heartbeat.map_or(report, |beat| beat.min(report));
                    tokio::select! {
                        payload = stream.connection.next() => payload,
                        () = sleep_until(wake) => continue,
                        () = self.signals.due(), if stream.transaction.is_none() => continue,
                        Ok(()) = self.committed.changed() => {
                            stream.report(self.confirmed(), false).await.map_err(lost())?;
                            continue;
                        }
                    }
                }
            };
            let Some(payload) = payload.map_err(lost())? else {
                return Err(ConnectError::retriable("the server ended the replication stream"));
            };
            stream.unacknowledged_reports = 0;
            match pgoutput::replication_message(&payload) {
                Some(ReplicationMessage::Keepalive { end, wants_reply }) => {
                    stream.received = stream.received.max(end);
                    if wants_reply {
                        stream.report(self.confirmed(), false).await.map_err(lost())?;
                    }
                }
                Some(ReplicationMessage::Change { lsn, message }) => {
                    let message = pgoutput::message(message).ok_or_else(|| {
                        ConnectError::connect(format!("the change at {lsn} cannot be read"))
                    })?;
                    self.apply(&mut stream, queries, lsn, message).await?;
                }
                None => return Err(ConnectError::connect("cannot decode the replication stream")),
            }
        }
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
        {
            let (signals, mut database) = self.signals_with(queries);
            let mut work = pin!(signals.work(&mut database));
            loop {
                if let Ok(outcome) = timeout_at(stream.reported + interval, &mut work).await {
                    break outcome?;
                }
                let reported = stream.report(confirmed, false).await;
                reported.map_err(failed("the replication stream was interrupted"))?;
                stream.unacknowledged_reports = 0;
            }
        }
        self.signals.reach(stream.received.0);
        self.add_chunk(stream.received);
        Ok(())
    }

    /// Returns the LSN up to which the server may discard its WAL. It never exceeds the committed
    /// offset, so a slot that starts after the offset indicates a gap.
    fn confirmed(&self) -> Lsn {
        if !self.config.confirms {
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
        if stream.received <= position.start() {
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
    async fn send_batch_with_keepalives(&mut self, stream: &mut Stream) -> Result<(), PgError> {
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
                    stream.report(confirmed, false).await?;
                    stream.unacknowledged_reports = 0;
                }
            }
        }
        Ok(())
    }

    /// Adds a heartbeat record and runs `heartbeat.action.query`.
    async fn emit_heartbeat(&mut self, queries: &mut Connection) {
        if let Some(sql) = self.config.cdc.heartbeat_query.clone()
            && let Err(error) = queries.query(&sql).await
        {
            tracing::warn!(connector = self.config.cdc.name, %error, "heartbeat.action.query failed");
            // Reconnect, or a broken connection would keep failing forever.
            if matches!(error, PgError::Io(_))
                && let Ok(again) = self.connect().await
            {
                *queries = again;
            }
        }
        let Some(position) = self.position.clone() else { return };
        let topic = &self.config.cdc.heartbeat_topic;
        let name = &self.config.cdc.name;
        let beat = heartbeat(topic, name, now_ns() / 1_000_000);
        self.add(vec![beat], position);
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
                let (id, streamed) = self.streamed(queries, relation).await?;
                stream.tables.insert(id, streamed);
                return Ok(());
            }
            Message::Text { prefix, content } => {
                self.add_message(stream, lsn, &prefix, content);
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
            Message::Update { relation, old, mut new } => {
                if let Some(old) = &old {
                    let table = stream.tables.get(&relation);
                    fetch_toast_values(queries, &mut self.chunks.commits, table, old, &mut new)
                        .await?;
                }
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
    fn add_message(&mut self, stream: &mut Stream, lsn: Lsn, prefix: &str, content: Vec<u8>) {
        let position = self.position.clone().unwrap_or_default();
        let position = match stream.transaction {
            // A non-transactional message stands alone, and everything before its LSN has been
            // sent.
            None => position.committed(Lsn(lsn.0 + 1)),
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
        let event = self.messages.event(prefix, content.into(), &source, now_ns / 1_000_000);
        self.add(vec![event], position);
    }

    /// Creates the event builder for a table that the stream announces. Column names and types come
    /// from the stream; nullability, defaults and the key are available only from the catalogs.
    async fn streamed(
        &mut self,
        queries: &mut Connection,
        relation: Relation,
    ) -> Result<(u32, StreamedTable), ConnectError> {
        let mut streamed = StreamedTable {
            table: None,
            full_name: (relation.schema.clone(), relation.name.clone()),
            names: relation.columns.iter().map(|column| column.name.clone()).collect(),
            identity: relation.columns.iter().map(|column| column.is_key).collect(),
        };
        if !self.config.cdc.filter.has_table(&relation.schema, &relation.name) {
            return Ok((relation.id, streamed));
        }
        let read_error = || failed("cannot read a table's definition");
        if relation.columns.iter().any(|column| !self.types.contains_key(&column.type_id)) {
            self.types = catalog::types(queries).await.map_err(read_error())?;
        }
        let now = catalog::table(queries, &relation.schema, &relation.name).await;
        let id = relation.id;
        let definition = definition::at_change(relation, &now.map_err(read_error())?);
        streamed.table = Some(self.events_of(&definition)?);
        Ok((id, streamed))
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
        let is_skipped = is_in_snapshot || self.config.cdc.skips(operation);
        let Some(table) = table.as_ref().filter(|_| !is_skipped) else {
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
        let before = old.as_ref().map(|old| table.row(names, old, None)).transpose()?;
        let after = new.as_ref().map(|new| table.row(names, new, old.as_deref())).transpose()?;
        let records =
            table.events.records(operation, before, after, table.source(&source), now_ns());
        self.signals.apply_change(&seen(!records.is_empty()));
        self.add(records, position);
        Ok(())
    }
}

/// Returns the names and values of a row's key columns, or `None` if a value is unknown or the
/// table has no key.
fn key_cells<'a>(table: &'a StreamedTable, cells: &'a [Cell]) -> Option<Vec<(&'a str, &'a str)>> {
    let cell = |name: &'a str| {
        let index = table.names.iter().position(|known| known == name)?;
        match cells.get(index)? {
            Cell::Text(text) => Some((name, text.as_str())),
            _ => None,
        }
    };
    let columns = table.table.as_ref()?.events.key_columns();
    columns.into_iter().map(cell).collect::<Option<Vec<_>>>().filter(|cells| !cells.is_empty())
}

/// Returns true if an update did not change the key.
fn is_same_row(table: Option<&StreamedTable>, old: &[Cell], new: &[Cell]) -> bool {
    table.is_none_or(|table| key_cells(table, old) == key_cells(table, new))
}

/// Returns true if no current row has the same key as `old`.
async fn is_deleted(
    queries: &mut Connection,
    table: Option<&StreamedTable>,
    old: &[Cell],
) -> Result<bool, ConnectError> {
    let Some((table, key)) = table.and_then(|table| Some((table, key_cells(table, old)?))) else {
        return Ok(false);
    };
    let condition =
        key.iter().map(|(name, text)| format!("{} = {}", identifier(name), literal(text)));
    let sql = format!(
        "SELECT count(*) FROM {}.{} WHERE {}",
        identifier(&table.full_name.0),
        identifier(&table.full_name.1),
        condition.collect::<Vec<_>>().join(" AND ")
    );
    match catalog::value(queries, &sql).await {
        Ok(count) => Ok(count == "0"),
        // The table itself was dropped.
        Err(error) if error.code() == "42P01" => Ok(true),
        Err(PgError::Server { .. }) => Ok(false),
        Err(error) => Err(failed("cannot check whether a row was deleted")(error)),
    }
}

/// Fetches the unchanged TOAST values of a row whose key changed. The server does not send them,
/// and no earlier event has them under the new key. The values may reflect a later change, whose
/// event will follow.
async fn fetch_toast_values(
    queries: &mut Connection,
    commits: &mut Commits,
    table: Option<&StreamedTable>,
    old: &[Cell],
    new: &mut [Cell],
) -> Result<(), ConnectError> {
    let Some(StreamedTable { table: Some(_), full_name, names, identity }) = table else {
        return Ok(());
    };
    let is_known = |index: usize| matches!(old.get(index), Some(Cell::Text(_)));
    let missing: Vec<usize> = (0..new.len())
        .filter(|index| new[*index] == Cell::Unchanged && !is_known(*index))
        .collect();
    let condition = identity.iter().zip(names).zip(&*new).filter(|((is_key, _), _)| **is_key).map(
        |((_, name), cell)| match cell {
            Cell::Text(text) => Some(format!("{} = {}", identifier(name), literal(text))),
            _ => None,
        },
    );
    let Some(condition) = condition.collect::<Option<Vec<_>>>().filter(|_| !missing.is_empty())
    else {
        return Ok(());
    };
    let read_error = || failed("cannot read the unchanged values of a row");
    commits.wait_until_visible(queries).await.map_err(read_error())?;
    // Query each column separately, because some may have since been dropped.
    for index in missing {
        let sql = format!(
            "SELECT {} FROM {}.{} WHERE {}",
            identifier(&names[index]),
            identifier(&full_name.0),
            identifier(&full_name.1),
            condition.join(" AND ")
        );
        match queries.query(&sql).await {
            Ok(rows) => {
                if let Some(value) = rows.into_iter().next().and_then(|row| row.into_iter().next())
                {
                    new[index] = value.map_or(Cell::Null, Cell::Text);
                }
            }
            Err(PgError::Server { .. }) => {}
            Err(error) => return Err(read_error()(error)),
        }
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
    tables: BTreeMap<u32, StreamedTable>,
    reported: Instant,
    /// Number of status updates sent since the last message from the server.
    unacknowledged_reports: u32,
}

impl Stream {
    /// Sends a standby status update.
    async fn report(&mut self, confirmed: Lsn, wants_reply: bool) -> Result<(), PgError> {
        if self.unacknowledged_reports >= UNACKNOWLEDGED_REPORTS_MAX {
            return Err(PgError::Io(std::io::Error::new(
                std::io::ErrorKind::TimedOut,
                "the server is not responding",
            )));
        }
        self.unacknowledged_reports += 1;
        self.reported = Instant::now();
        let status = pgoutput::status(self.received, confirmed, now_ns() / 1000, wants_reply);
        self.connection.send(&status).await
    }
}
