//! Converts the rows and statements in the binlog to change events.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::Value;
use ottla_connect_warnings as warnings;
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::envelope::Operation;
use ottla_connectors_cdc::removals::Scope;

use super::catalog::SchemaChange;
use super::config::SnapshotMode;
use super::ddl::{Body, Statement};
use super::definition::{Definition, TableName};
use super::events::{Source, Table, UNSUPPORTED_COLUMN};
use super::position::{self, Position};
use super::reader::Reader;
use super::stream::StreamState;
use super::transaction::{Content, Item, Transaction};
use super::{copies, server, table_map};
use crate::binlog::{Change, Header, Rows, TableMap, Value as Cell};
use crate::client::failed;

/// Each table's latest table map and event builder, by database and name. The builder is `None` if
/// the table is not captured.
pub type Tables = BTreeMap<String, BTreeMap<String, (Arc<TableMap>, Option<Arc<Table>>)>>;

/// The position of an event within its transaction.
#[derive(Clone, Copy)]
struct Origin<'a> {
    transaction: &'a Transaction,
    index: u64,
    header: &'a Header,
}

impl Reader {
    /// Adds the events for a committed transaction's items.
    pub(super) async fn add_items(
        &mut self,
        log: &mut StreamState,
        transaction: &Transaction,
        items: Vec<Item>,
    ) -> Result<(), ConnectError> {
        for Item { index, header, content } in items {
            match content {
                Content::Annotation(text) => log.annotation = Some(text),
                // A rollback does not undo DDL.
                Content::Statement(statement, sql) => {
                    let origin = Origin { transaction, index, header: &header };
                    self.statement(log, origin, *statement, &sql).await?;
                }
                _ if index < self.position.event || transaction.is_rolled_back(index) => {}
                Content::Rows(rows) => {
                    self.rows(log, Origin { transaction, index, header: &header }, &rows).await?;
                }
                Content::Unreadable(reason) => {
                    self.skip_unreadable(ConnectError::connect(reason))?
                }
            }
            if self.is_full() {
                self.send_batch().await;
            }
        }
        Ok(())
    }

    async fn rows(
        &mut self,
        log: &mut StreamState,
        origin: Origin<'_>,
        rows: &Rows,
    ) -> Result<(), ConnectError> {
        // Execute all signals in an event before the offset advances past any of its rows.
        if origin.index > self.position.event || self.position.row == 0 {
            self.handle_signal_rows(log, rows).await?;
        }
        let mut table = self.cached_table(log, &rows.table).await?;
        if let Some(known) = table.as_ref().filter(|table| !table.uncertain_labels.is_empty())
            && self.correct_row_labels(rows, &known.uncertain_labels).await?
        {
            log.tables.clear();
            table = self.cached_table(log, &rows.table).await?;
        }
        let Some(table) = table else { return Ok(()) };
        if origin.index > self.position.event {
            self.position.event = origin.index;
            self.position.row = 0;
        }
        self.batch_bytes += rows.size();
        self.add_rows(
            &table,
            rows,
            origin.transaction.source(origin.header, log.annotation.as_deref()),
        )
    }

    async fn cached_table(
        &mut self,
        log: &mut StreamState,
        map: &Arc<TableMap>,
    ) -> Result<Option<Arc<Table>>, ConnectError> {
        let known = log.tables.get(&map.database).and_then(|tables| tables.get(&map.table));
        if let Some((_, table)) = known.filter(|(last, _)| Arc::ptr_eq(last, map)) {
            return Ok(table.clone());
        }
        if std::mem::take(&mut log.has_unchecked_columns) {
            self.config.check_hidden_columns(&self.catalog)?;
        }
        let table = self.table_of(map).await?.map(Arc::new);
        let tables = log.tables.entry(map.database.clone()).or_default();
        tables.insert(map.table.clone(), (Arc::clone(map), table.clone()));
        Ok(table)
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
        let head = self.position.head();
        let now_ns = now_ns();
        let mut images = rows.images();
        let mut cells = Vec::new();
        for row in 0.. {
            // After an image that cannot be decoded, the start of the next row is unknown.
            match images.read(&mut cells) {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => {
                    return self.skip_unreadable(ConnectError::connect(error.to_string()));
                }
            }
            let is_sent = row < self.position.row;
            let convert = |cells: &[Cell<'_>]| {
                if is_sent { Ok(None) } else { table.convert_binlog_row(cells) }
            };
            let first = convert(&cells)?;
            let change = match rows.change {
                Change::Insert => first.map(|after| (None, Some(after))),
                Change::Delete => first.map(|before| (Some(before), None)),
                Change::Update => {
                    if let Err(error) = images.read(&mut cells) {
                        return self.skip_unreadable(ConnectError::connect(error.to_string()));
                    }
                    // The update that corrects an invalid value is emitted without its old row.
                    convert(&cells)?.map(|after| (first, Some(after)))
                }
            };
            if is_sent {
                continue;
            }
            if let Some((before, after)) = change {
                let source = Source { row, ..source };
                self.add_change(table, operation, before, after, &head, source, now_ns);
            }
            self.position.row = row + 1;
        }
        Ok(())
    }

    /// Adds the records for one row. Only the last record's offset points past the row, so a crash
    /// between them repeats them all.
    fn add_change(
        &mut self,
        table: &Table,
        operation: Operation,
        before: Option<Vec<Value>>,
        after: Option<Vec<Value>>,
        head: &str,
        source: Source<'_>,
        now_ns: i64,
    ) {
        self.apply_row_to_chunk(table, operation, &before, &after);
        if self.config.cdc.skips(operation) {
            return;
        }
        let origin = self.sources.for_table(&source, table);
        let records = table.events.records(operation, before, after, origin, now_ns);
        let count = records.len();
        for (index, record) in records.into_iter().enumerate() {
            let rows = source.row + u64::from(index + 1 == count);
            self.add(record, position::compact(head, self.position.event, rows));
        }
    }

    /// Returns the event builder for the rows that follow a table map, or `None` if they are
    /// skipped.
    async fn table_of(&mut self, map: &TableMap) -> Result<Option<Table>, ConnectError> {
        let name = self.catalog.folded(&TableName::new(&map.database, &map.table));
        if !self.config.captures(&name, &self.catalog) {
            return Ok(None);
        }
        let recovers = self.config.snapshot_mode == SnapshotMode::Recovery;
        let definition =
            match table_map::resolve_definition(self.catalog.table(&name).map(Arc::as_ref), map) {
                Err(_) if recovers => self.recover_table(&name, map).await?,
                checked => checked,
            };
        let reason = match definition {
            Ok(definition) => {
                return match Table::new(
                    &self.config,
                    &self.sources,
                    &self.catalog,
                    &name,
                    &definition,
                    Some(map),
                ) {
                    Ok(table) => Ok(Some(table)),
                    // A configuration error, such as a mask that cannot be applied, is never
                    // skipped.
                    Err(error) if error.class == UNSUPPORTED_COLUMN => {
                        self.skip_unreadable(error).map(|()| None)
                    }
                    Err(error) => Err(error),
                };
            }
            Err(reason) => reason,
        };
        let hint = if recovers {
            "the table has changed since, so recovery cannot help: delete the connector's \
                 offset to take a new snapshot, or skip these rows with \
                 inconsistent.schema.handling.mode=warn"
        } else {
            "snapshot.mode=recovery uses the table's current definition if it matches the rows"
        };
        let error = ConnectError::connect(format!(
            "Encountered change event for table {name} whose schema isn't known to this connector: {reason}; hint: {hint}"
        ));
        if !self.config.skips_inconsistent {
            return Err(error);
        }
        self.report_skipped(&format!("rows of {name}"), &format!("rows left out: {error}"));
        Ok(None)
    }

    /// Adopts a table's current definition if it matches the table map.
    async fn recover_table(
        &mut self,
        name: &TableName,
        map: &TableMap,
    ) -> Result<Result<Definition, String>, ConnectError> {
        let mut queries = self.connect().await?;
        let creation = server::show_create_table(&mut queries, name).await;
        queries.close().await;
        let creation = match creation {
            Err(error) if error.state().starts_with("42") => return Ok(Err(error.to_string())),
            creation => creation.map_err(failed("cannot read a table's definition"))?,
        };
        let before = self.catalog.clone();
        let changes = self.apply_statements(vec![(name.database.clone(), creation)]);
        let checked = table_map::resolve_definition(self.catalog.table(name).map(Arc::as_ref), map);
        if checked.is_ok() {
            self.record_recovered(&changes).await?;
            tracing::info!(connector = self.config.cdc.name, table = %name, "definition recovered from the server");
        } else {
            self.catalog = before;
        }
        Ok(checked)
    }

    /// Fails, or reports the skipped change if `event.processing.failure.handling.mode` allows it.
    pub(super) fn skip_unreadable(&self, mut error: ConnectError) -> Result<(), ConnectError> {
        error.message = self.with_position(&error.message);
        self.config.unreadable.skip("a change", error)
    }

    /// Applies a parsed statement whose text is `sql`.
    async fn statement(
        &mut self,
        log: &mut StreamState,
        origin: Origin<'_>,
        statement: Statement,
        sql: &str,
    ) -> Result<(), ConnectError> {
        // `CREATE TABLE … SELECT` logs its rows in the same transaction.
        let index = origin.transaction.is_open.then_some(origin.index);
        let is_sent = index.is_some_and(|index| index < self.position.event);
        let mut affected = Vec::new();
        if !origin.transaction.is_excluded && !is_sent {
            affected = self.affected_tables(&statement).await?;
        }
        let may_be_copy = matches!(
            &statement,
            Statement::CreateTable { name, if_not_exists, body: Body::Clauses(_) }
                if !if_not_exists || self.catalog.table(name).is_none()
        );
        let mut changes = match statement {
            Statement::Truncate(_) if is_sent => return Ok(()),
            Statement::Truncate(name) => return self.truncate(origin, &name),
            Statement::Rows(targets) => return self.statement_rows(origin, &targets),
            statement => self.catalog.apply(statement, sql),
        };
        if changes.is_empty() {
            return Ok(());
        }
        let is_denied = sql.contains(copies::NOT_A_COPY);
        for table in changes.iter_mut().filter_map(|change| change.table.as_mut()) {
            let has_changed = if is_denied {
                copies::forget_filters(table)
            } else {
                may_be_copy
                    && copies::inherit_filters(table, index.is_some(), &self.catalog, &self.config)
            };
            if has_changed {
                self.catalog.set(table);
            }
        }
        self.report_copies();
        log.tables.clear();
        log.has_unchecked_columns = true;
        self.invalidate_changed_chunks(&changes);
        self.handle_renames(&changes);
        self.check_changed_tables(log, &changes)?;
        // Whatever position the server reports, a reader that starts at this transaction must not
        // treat the change as already applied.
        let pos = u64::from(origin.header.next_position).max(self.position.pos + 1);
        let recorded_position =
            Position { pos, is_snapshotting: false, ..self.position.transaction_start() };
        self.record(&changes, &recorded_position).await?;
        if !is_sent {
            let source = origin.transaction.source(origin.header, log.annotation.as_deref());
            let source = Source { thread: None, ..source };
            changes.iter().for_each(|change| self.add_schema_event(change, &source));
            let source = Source { query: None, ..source };
            affected.into_iter().for_each(|table| self.follow(table, &source));
            self.position.event = index.map_or(0, |index| index + 1);
            self.position.row = 0;
        }
        Ok(())
    }

    /// Warns about the tables that hide columns because they seem to copy another table.
    pub(super) fn report_copies(&self) {
        const SUBJECT: &str = "copied tables";
        let tables = copies::describe(&self.catalog, &self.config);
        if tables.is_empty() {
            return warnings::resolve(SUBJECT);
        }
        let hint =
            format!("to publish them, run ALTER TABLE name COMMENT '{}'", copies::NOT_A_COPY);
        let tables = tables.join("; ");
        let message =
            format!("columns of new tables are excluded or masked: {tables}; hint: {hint}");
        warnings::warn(SUBJECT, message);
    }

    /// Handles row changes that were logged in statement format, which cannot become events.
    fn statement_rows(
        &self,
        origin: Origin<'_>,
        targets: &[TableName],
    ) -> Result<(), ConnectError> {
        let Origin { transaction, index, .. } = origin;
        if transaction.is_excluded
            || transaction.is_rolled_back(index)
            || index < self.position.event
        {
            return Ok(());
        }
        // Temporary tables and aliases are not in the catalog.
        let is_captured = |name: &&TableName| {
            self.config.has_table(&self.catalog.folded(name)) && self.catalog.table(name).is_some()
        };
        if let Some(name) = targets.iter().find(is_captured) {
            let error = ConnectError::connect(self.with_position(&format!(
                "a session without binlog_format=ROW changed table {name}, so the binary log lacks \
                 the rows and the table needs a new snapshot"
            )));
            // Without an include list, the connector also captures the tables of tools such as
            // pt-table-checksum, which write statements on purpose.
            let tolerance = self.config.unreadable;
            let is_selected = self.config.cdc.filter.has_include_list();
            let tolerance = if is_selected { tolerance } else { tolerance.lenient() };
            return tolerance.skip(&format!("a change to {name}"), error);
        }
        // Hosted servers write their own heartbeats to a system table in statement format.
        if targets.is_empty() || targets.iter().any(|name| !self.config.ignores(&name.database)) {
            self.report_skipped(
                "statement format",
                "a session logged row changes as a statement. Any changes that it made to captured \
                 tables through a view, trigger or function have no events",
            );
        }
        Ok(())
    }

    /// Checks the topics of new tables, and queues all changed tables for the monitor.
    fn check_changed_tables(
        &self,
        log: &mut StreamState,
        changes: &[SchemaChange],
    ) -> Result<(), ConnectError> {
        let mut has_new_name = false;
        for table in changes.iter().filter_map(|change| change.table.as_ref()) {
            has_new_name |= self.config.has_table(&table.name)
                && (table.kind == "CREATE" || table.previous.is_some());
            table.previous.iter().chain([&table.name]).for_each(|name| log.activity.altered(name));
        }
        if has_new_name { self.config.check_topics(self.catalog.names()) } else { Ok(()) }
    }

    /// Clears cached lookups for changed tables, and warns if an uncaptured table is renamed to a
    /// captured table's name and no snapshot may read it.
    fn handle_renames(&mut self, changes: &[SchemaChange]) {
        for table in changes.iter().filter_map(|change| change.table.as_ref()) {
            self.label_lookups.forget(&table.name);
            let Some(previous) = &table.previous else { continue };
            if !self.config.has_table(&table.name) {
                continue;
            }
            if !self.config.captures(&table.name, &self.catalog) {
                tracing::info!(
                    connector = self.config.cdc.name,
                    table = %table.name,
                    "the renamed table stays excluded, because table.exclude.list has a former name"
                );
            } else if !self.config.has_table(previous) && !self.may_refresh(&table.name) {
                self.report_skipped(&format!("existing rows of {}", table.name), &format!(
                    "table {previous} was renamed to {}; its existing rows have no events. Unless it is the copy of an online \
                     schema change, send them with an execute-snapshot signal",
                    table.name
                ));
            }
        }
    }

    fn truncate(&mut self, origin: Origin<'_>, name: &TableName) -> Result<(), ConnectError> {
        let name = self.catalog.folded(name);
        self.invalidate_chunk(&name);
        if origin.transaction.is_excluded || !self.config.captures(&name, &self.catalog) {
            return Ok(());
        }
        if origin.header.is_thread_specific() {
            self.follow_uncertain_truncation(&name);
            return Ok(());
        }
        let source = origin.transaction.source(origin.header, None);
        if self.config.cdc.truncates_by_deletes {
            self.remove_rows(&name, Scope::All, &source);
            return Ok(());
        }
        if self.config.cdc.skips(Operation::Truncate) {
            return Ok(());
        }
        // The event contains no row, so the definition is optional.
        let definition = self.catalog.table(&name).cloned().unwrap_or_default();
        let table =
            Table::new(&self.config, &self.sources, &self.catalog, &name, &definition, None)?;
        let source = self.sources.for_table(&source, &table);
        let event = table.events.event(Operation::Truncate, None, None, source, now_ns());
        self.add(event, self.position.compact());
        Ok(())
    }

    pub(super) fn report_skipped(&self, subject: &str, message: &str) {
        warnings::skipped(subject, self.with_position(message));
    }

    fn with_position(&self, message: &str) -> String {
        format!("{message} (at {}:{})", self.position.file, self.position.pos)
    }
}
