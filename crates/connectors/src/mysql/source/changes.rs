//! Rows and statements of the log, and the events that they become.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::Value;

use super::config::{Handling, SnapshotMode};
use super::ddl::Statement;
use super::definition::{Definition, TableName};
use super::events::{Source, Table};
use super::position::{self, Position};
use super::reader::Reader;
use super::stream::Log;
use super::{server, table_map};
use crate::cdc::attempts::now_ns;
use crate::cdc::envelope::Operation;
use crate::mysql::binlog::{Change, Header, Rows, TableMap};
use crate::mysql::client::{MySqlError, failed};

/// Tables by database and name, with their last map and their events; none for one that is not read.
pub type Tables = BTreeMap<String, BTreeMap<String, (Arc<TableMap>, Option<Arc<Table>>)>>;

impl Reader {
    /// Adds the events of rows.
    pub(super) async fn rows(
        &mut self,
        log: &mut Log,
        header: &Header,
        rows: &Rows,
    ) -> Result<(), ConnectError> {
        let Some(transaction) = &log.transaction else {
            let offset = self.position.to_json();
            return Err(ConnectError::connect(format!(
                "the offset {offset} is within a transaction"
            )));
        };
        let index = transaction.index;
        if transaction.is_left_out || index < self.position.event {
            return Ok(());
        }
        // All signals of an event are carried out before an offset is behind any of its rows.
        if index > self.position.event || self.position.row == 0 {
            self.take_signals(log, rows).await?;
        }
        let map = &rows.table;
        let known = log.tables.get(&map.database).and_then(|tables| tables.get(&map.table));
        let table = match known.filter(|(last, _)| Arc::ptr_eq(last, map)) {
            Some((_, table)) => table.clone(),
            None => {
                let table = self.table_of(map).await?.map(Arc::new);
                let tables = log.tables.entry(map.database.clone()).or_default();
                tables.insert(map.table.clone(), (Arc::clone(map), table.clone()));
                table
            }
        };
        let Some(table) = table else { return Ok(()) };
        if index > self.position.event {
            (self.position.event, self.position.row) = (index, 0);
        }
        self.batch_bytes += header.size as usize;
        self.add_rows(&table, rows, log.source(header, self.position.pos))
    }

    fn add_rows(
        &mut self,
        table: &Table,
        rows: &Rows,
        source: Source<'_>,
    ) -> Result<(), ConnectError> {
        let operation = match rows.change {
            Change::Insert => Operation::Create,
            Change::Update => Operation::Update,
            Change::Delete => Operation::Delete,
        };
        let unread = |error: MySqlError| error.into_connect("cannot read rows of the binary log");
        let (head, now_ns) = (self.position.head(), now_ns());
        let (mut images, mut cells) = (rows.images(), Vec::new());
        for row in 0.. {
            if !images.read(&mut cells).map_err(unread)? {
                break;
            }
            let first = table.of_log(&cells);
            let values = match operation {
                Operation::Create => first.map(|after| (None, Some(after))),
                Operation::Delete => first.map(|before| (Some(before), None)),
                _ => {
                    images.read(&mut cells).map_err(unread)?;
                    first.and_then(|before| Ok((Some(before), Some(table.of_log(&cells)?))))
                }
            };
            if row < self.position.row {
                continue;
            }
            match values {
                Ok(values) => self.add_change(
                    table,
                    operation,
                    values,
                    (&head, Source { row, ..source }, now_ns),
                ),
                Err(error) => self.leave_out(self.config.unreadable, error)?,
            }
            self.position.row = row + 1;
        }
        Ok(())
    }

    /// Adds the records of one row. Only the last one counts as its end: a crash between them repeats them all.
    fn add_change(
        &mut self,
        table: &Table,
        operation: Operation,
        (before, after): (Option<Vec<Value>>, Option<Vec<Value>>),
        (head, source, now_ns): (&str, Source<'_>, i64),
    ) {
        self.follow_row(table, operation, (&before, &after));
        if self.config.cdc.skips(operation) {
            return;
        }
        let origin = self.sources.of_table(&source, table);
        let records = table.events.records(operation, before, after, origin, now_ns);
        let count = records.len();
        for (index, record) in records.into_iter().enumerate() {
            let rows = source.row + u64::from(index + 1 == count);
            self.add(record, position::short(head, self.position.event, rows));
        }
    }

    /// Events of the rows that follow a map; `None` where they have none.
    async fn table_of(&mut self, map: &TableMap) -> Result<Option<Table>, ConnectError> {
        let name = self.catalog.folded(&TableName::new(&map.database, &map.table));
        if !self.config.has_table(&name) {
            return Ok(None);
        }
        let recovers = self.config.snapshot_mode == SnapshotMode::Recovery;
        let definition = match table_map::checked(self.catalog.table(&name).map(Arc::as_ref), map) {
            Err(_) if recovers => self.recover_table(&name, map).await?,
            checked => checked,
        };
        let reason = match definition {
            Ok(definition) => {
                return Table::new((&self.config, &self.sources), &name, &definition, Some(map))
                    .map(Some);
            }
            Err(reason) => reason,
        };
        let hint = match recovers {
            true => {
                "the table has changed since, so recovery cannot help: remove the connector's offset for a new copy, or \
                     leave these rows out by inconsistent.schema.handling.mode=warn"
            }
            false => "snapshot.mode=recovery takes the table's present definition if that fits",
        };
        let error = ConnectError::connect(format!(
            "Encountered change event for table {name} whose schema isn't known to this connector: {reason}; hint: {hint}"
        ));
        self.leave_out(self.config.inconsistent, error).map(|()| None)
    }

    /// Takes a table's present definition if it fits the map.
    async fn recover_table(
        &mut self,
        name: &TableName,
        map: &TableMap,
    ) -> Result<Result<Definition, String>, ConnectError> {
        let mut queries = self.connect().await?;
        let creation = server::creation(&mut queries, name).await;
        queries.close().await;
        let creation = match creation {
            Err(error) if error.state().starts_with("42") => return Ok(Err(error.to_string())),
            creation => creation.map_err(failed("cannot read a table's definition"))?,
        };
        let before = self.catalog.clone();
        let changes = self.follow(vec![(name.database.clone(), creation)]);
        let checked = table_map::checked(self.catalog.table(name).map(Arc::as_ref), map);
        if checked.is_ok() {
            self.record_recovered(&changes).await?;
            tracing::info!(connector = self.config.cdc.name, table = %name, "definition recovered from the server");
        } else {
            self.catalog = before;
        }
        Ok(checked)
    }

    fn leave_out(&self, handling: Handling, error: ConnectError) -> Result<(), ConnectError> {
        match handling {
            Handling::Fail => return Err(error),
            Handling::Warn => {
                let offset = self.position.to_json();
                tracing::warn!(connector = self.config.cdc.name, %offset, "rows left out: {error}");
            }
            Handling::Skip => {}
        }
        Ok(())
    }

    /// Follows a statement with the text `sql`.
    pub(super) async fn statement(
        &mut self,
        log: &mut Log,
        header: &Header,
        statement: Statement,
        sql: &str,
    ) -> Result<(), ConnectError> {
        let changes = match statement {
            Statement::Truncate(name) => return self.truncate(log, header, &name),
            Statement::Rows => {
                self.warn(
                    "a session has logged a change of rows as a statement, which has no events",
                );
                return Ok(());
            }
            Statement::Revocation => {
                self.warn(
                    "a prepared XA transaction is rolled back, and its events are not taken back",
                );
                return Ok(());
            }
            statement => self.catalog.apply(statement, sql),
        };
        if changes.is_empty() {
            return Ok(());
        }
        log.tables.clear();
        self.follow_statement(&changes);
        // Whatever the server tells, a reader that begins at this transaction has not passed the change.
        let pos = u64::from(header.next_position).max(self.position.pos + 1);
        let place = Position { pos, event: 0, row: 0, is_copying: false, ..self.position.clone() };
        self.record(&changes, &place).await?;
        // `CREATE TABLE … SELECT` has its rows in the same transaction.
        let index = log.transaction.as_ref().filter(|known| known.is_open).map(|known| known.index);
        if index.is_none_or(|index| index >= self.position.event) {
            let source = Source { thread: None, ..log.source(header, self.position.pos) };
            changes.iter().for_each(|change| self.announce(change, &source));
            (self.position.event, self.position.row) = (index.map_or(0, |index| index + 1), 0);
        }
        Ok(())
    }

    fn truncate(
        &mut self,
        log: &Log,
        header: &Header,
        name: &TableName,
    ) -> Result<(), ConnectError> {
        let name = self.catalog.folded(name);
        self.follow_table(&name);
        let is_left_out = log.transaction.as_ref().is_some_and(|known| known.is_left_out);
        if is_left_out
            || !self.config.has_table(&name)
            || self.config.cdc.skips(Operation::Truncate)
        {
            return Ok(());
        }
        // The event has no row, so it does without a definition.
        let definition = self.catalog.table(&name).cloned().unwrap_or_default();
        let table = Table::new((&self.config, &self.sources), &name, &definition, None)?;
        let source = self.sources.of_table(&log.source(header, self.position.pos), &table);
        let event = table.events.event(Operation::Truncate, None, None, source, now_ns());
        self.add(event, self.position.short());
        Ok(())
    }

    fn warn(&self, message: &str) {
        tracing::warn!(connector = self.config.cdc.name, offset = %self.position.to_json(), "{message}");
    }
}
