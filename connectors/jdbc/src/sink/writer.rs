//! Writes batches of records, one transaction per batch.
//!
//! With `errors.tolerance=all`, a batch that the database rejects is retried record by record.
//! Rejected records go to the dead-letter queue, and the rest are committed. The same happens to a
//! batch with a [collision](super::collisions).
//!
//! Values are converted and checked with cached column types. The types are read again before the
//! commit, when the transaction's locks keep them from changing. If they differ, the batch is rolled
//! back and written again.

use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::Value;

use super::changed_keys::old_key;
use super::changes::{Change, Operation};
use super::collisions::{Rejected, Unwritten};
use super::config::{InsertMode, KeyMode, SinkConfig};
use super::dialect::{Action, Run, SinkDialect, WriteError};
use super::fields::{self, SinkColumn, SinkColumns};
use super::offset_keys::{self, OffsetKeys};
use super::rounded_keys::RoundedKeys;
use super::statements;
use super::table_warnings::TableWarnings;
use super::tables::TableCache;
use crate::{DatabaseError as _, Quotes};

/// A connection and its cached table metadata.
pub struct Writer<D: SinkDialect> {
    config: SinkConfig,
    server: D::Server,
    connection: Option<D>,
    tables: TableCache,
    warnings: TableWarnings,
    offset_keys: OffsetKeys,
    rounded_keys: RoundedKeys,
    /// Whether to make the columns of unsent large values nullable, because the batch inserts a row
    /// without them. This happens when updates are appended, or when a row's key changed and the row
    /// was gone before the source could read the values.
    makes_nullable: bool,
}

/// Strategy for writing a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteStrategy {
    Together,
    /// Writes records individually and skips any that are rejected.
    OneByOne,
    /// Like `OneByOne`, but also checks deferred constraints after each record. Used when a batch
    /// violates a constraint at commit.
    Checked,
}

impl<D: SinkDialect> Writer<D> {
    /// Creates a writer, which connects when it writes its first batch.
    pub fn new(config: SinkConfig, server: D::Server) -> Writer<D> {
        Writer {
            config,
            server,
            connection: None,
            tables: TableCache::default(),
            warnings: TableWarnings::default(),
            offset_keys: OffsetKeys::default(),
            rounded_keys: RoundedKeys::default(),
            makes_nullable: false,
        }
    }

    /// Returns the task's settings.
    pub fn config(&self) -> &SinkConfig {
        &self.config
    }

    /// Notes the ID of a topic whose records follow.
    pub fn topic_identified(&mut self, topic: &Arc<str>, id: &str) {
        self.offset_keys.topic_identified(topic, id);
    }

    /// Completes pending keys and updates the warnings about tables, if the writer is connected.
    pub async fn check_tables(&mut self) {
        let Some(mut connection) = self.connection.take() else { return };
        if let Err(failure) = self.tables.complete_keys(&mut connection, &self.config).await {
            tracing::warn!(error = %failure.error, "cannot complete the new key of a table");
            return connection.close().await;
        }
        match self.warnings.update(&mut connection, &self.config).await {
            Ok(()) => self.connection = Some(connection),
            // The next batch reconnects, and reports an outage.
            Err(error) => {
                tracing::warn!(%error, "cannot check the indexes and policies of the tables")
            }
        }
    }

    /// Writes the records atomically, and returns those that are left out. `have_collided` skips the
    /// attempt to write all of them together.
    pub async fn write(
        &mut self,
        changes: &[Change<'_>],
        have_collided: bool,
    ) -> Result<Rejected, ConnectError> {
        self.makes_nullable = false;
        // A table may have been altered since this connection cached its definition. Before a
        // rejected record fails the task, it is therefore tried on a new connection.
        if self.connection.is_some() && !self.config.tolerates_errors && !have_collided {
            match self.attempt(changes, WriteStrategy::Together).await {
                Err(failure) if failure.is_caused_by_record => {}
                written => return written.map_err(|failure| failure.error),
            }
        }
        let strategies = [WriteStrategy::Together, WriteStrategy::OneByOne];
        for strategy in strategies.into_iter().skip(have_collided.into()) {
            let mut written = self.attempt(changes, strategy).await;
            if self.config.auto_evolve
                && written.as_ref().is_err_and(|failure| failure.lacks_unavailable_value)
            {
                self.makes_nullable = true;
                written = self.attempt(changes, strategy).await;
            }
            match written {
                Err(failure) if self.may_leave_out(&failure) => {}
                written => return written.map_err(|failure| failure.error),
            }
        }
        self.attempt(changes, WriteStrategy::Checked).await.map_err(|failure| failure.error)
    }

    fn may_leave_out(&self, failure: &WriteError) -> bool {
        failure.is_collision || (failure.is_caused_by_record && self.config.tolerates_errors)
    }

    async fn attempt(
        &mut self,
        changes: &[Change<'_>],
        strategy: WriteStrategy,
    ) -> Result<Rejected, WriteError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await.map_err(WriteError::from_task_error)?,
        };
        let written = self.commit_batch(&mut connection, changes, strategy).await;
        if written.is_ok() {
            self.connection = Some(connection);
        } else {
            connection.close().await;
        }
        written
    }

    async fn connect(&mut self) -> Result<D, ConnectError> {
        // Tables created on the previous connection may have been rolled back with its transaction.
        self.tables.forget();
        let mut connection = D::open(&self.server).await?;
        let initialized = connection.begin_session(&self.config).await;
        initialized.map_err(|error| error.into_task_error("cannot set up the session"))?;
        Ok(connection)
    }

    async fn commit_batch(
        &mut self,
        connection: &mut D,
        changes: &[Change<'_>],
        strategy: WriteStrategy,
    ) -> Result<Rejected, WriteError> {
        if self.config.key_mode == KeyMode::Kafka && self.config.insert_mode == InsertMode::Upsert {
            let begun = self.offset_keys.begin_batch(connection, &self.config, changes).await;
            begun.map_err(WriteError::from_task_error)?;
        }
        let tables: BTreeSet<_> = changes.iter().map(|change| &change.table).collect();
        let mut left_out = self.begin_and_write(connection, changes, strategy).await?;
        while self.tables.is_stale(connection, &self.config, &tables).await? {
            let undone = connection.run("ROLLBACK").await;
            undone.map_err(|error| WriteError::from_database_error(error, "cannot roll back"))?;
            self.tables.forget();
            left_out = self.begin_and_write(connection, changes, strategy).await?;
        }
        let committed = connection.run("COMMIT").await;
        committed.map_err(|error| WriteError::from_row_error(error, "cannot commit"))?;
        self.rounded_keys.commit();
        for table in tables {
            if let Some(columns) = self.tables.row_columns(table) {
                self.warnings.watch(table, columns);
            }
        }
        let ended = self.offset_keys.end_batch(connection, &self.config).await;
        ended.map(|()| left_out).map_err(WriteError::from_task_error)
    }

    async fn begin_and_write(
        &mut self,
        connection: &mut D,
        changes: &[Change<'_>],
        strategy: WriteStrategy,
    ) -> Result<Rejected, WriteError> {
        self.rounded_keys.begin();
        if !D::HAS_TRANSACTIONAL_DDL {
            self.define_tables(connection, changes).await?;
        }
        let initialized = connection.begin().await;
        initialized.map_err(|error| {
            WriteError::from_database_error(error, "cannot begin a transaction")
        })?;
        match strategy {
            WriteStrategy::Together => self.rows(connection, changes).await.map(|()| Vec::new()),
            _ => self.one_by_one(connection, changes, strategy).await,
        }
    }

    /// Creates all tables and columns that a batch needs, before its transaction begins.
    async fn define_tables(
        &mut self,
        connection: &mut D,
        changes: &[Change<'_>],
    ) -> Result<(), WriteError> {
        self.tables.is_frozen = false;
        for change in changes {
            if change.operation == Operation::Truncate || self.tables.known(change).is_some() {
                continue;
            }
            match self.tables.prepare(connection, &self.config, change).await {
                // The record will be rejected again when it is written.
                Err(failure) if failure.is_caused_by_record && self.config.tolerates_errors => {}
                Err(failure) => return Err(failure),
                Ok(_) => {}
            }
        }
        self.tables.is_frozen = true;
        Ok(())
    }

    /// Writes records individually. Any that the database rejects are skipped and returned.
    async fn one_by_one(
        &mut self,
        connection: &mut D,
        changes: &[Change<'_>],
        strategy: WriteStrategy,
    ) -> Result<Rejected, WriteError> {
        let action = "cannot write an individual record";
        let mut left_out = Vec::new();
        let mut unwritten = Unwritten::default();
        for change in changes {
            let mut completed = change.clone();
            unwritten.complete(&self.config, &mut completed);
            connection
                .run("SAVEPOINT one")
                .await
                .map_err(|error| WriteError::from_database_error(error, action))?;
            let mut written = self.rows(connection, slice::from_ref(&completed)).await;
            if written.as_ref().is_err_and(|failure| failure.is_collision) {
                match self.change_key(connection, &completed).await {
                    Ok(true) => written = Ok(()),
                    Err(failure) if !failure.is_caused_by_record => return Err(failure),
                    _ => {}
                }
            }
            if let Some(check) = D::CHECK_CONSTRAINTS
                && written.is_ok()
                && strategy == WriteStrategy::Checked
            {
                written = connection
                    .run(check)
                    .await
                    .map_err(|error| WriteError::from_row_error(error, action));
            }
            let end = match written {
                Ok(()) => {
                    unwritten.remove(&self.config, change);
                    "RELEASE SAVEPOINT one"
                }
                Err(failure) if self.may_leave_out(&failure) => {
                    if failure.is_collision {
                        unwritten.add(&self.config, change);
                    }
                    left_out.push((change.index, failure));
                    if D::HAS_TRANSACTIONAL_DDL {
                        // The rollback also removes any table that was created for the record.
                        self.tables.forget();
                    }
                    "ROLLBACK TO SAVEPOINT one"
                }
                Err(failure) => return Err(failure),
            };
            connection
                .run(end)
                .await
                .map_err(|error| WriteError::from_database_error(error, action))?;
        }
        Ok(left_out)
    }

    /// Writes a record that has collided to the row of its [earlier key](super::changed_keys).
    /// Returns false if it has none.
    async fn change_key(
        &mut self,
        connection: &mut D,
        change: &Change<'_>,
    ) -> Result<bool, WriteError> {
        let Change { table, record, .. } = change;
        let (Some(old), Some(columns)) =
            (old_key(&self.config, &table.name, record), self.tables.known(change))
        else {
            return Ok(false);
        };
        let undone = connection.run("ROLLBACK TO SAVEPOINT one").await;
        undone.map_err(|error| WriteError::from_database_error(error, "cannot roll back"))?;
        if D::HAS_TRANSACTIONAL_DDL {
            // The rollback also removes any column that was added for the record.
            self.tables.forget();
        }
        let keys = fields::keys_and_others(&columns).0;
        let new = keys.iter().map(|key| fields::value(key, record).into_owned());
        let columns: SinkColumns =
            keys.iter().cloned().chain(keys.iter().map(SinkColumn::as_assigned)).collect();
        let values = columns.iter().zip(old.into_iter().chain(new));
        let row = values.map(|(column, value)| self.parameter(column, &value));
        let rows = vec![row.collect::<Result<_, _>>()?];
        let run = Run {
            action: Action::Update,
            table: table.clone(),
            columns: columns.into(),
            rows,
            pending_key: None,
        };
        connection.write(self.config.quotes::<D>(), &run).await?;
        self.rows(connection, slice::from_ref(change)).await.map(|()| true)
    }

    async fn rows(&mut self, connection: &mut D, changes: &[Change<'_>]) -> Result<(), WriteError> {
        let quotes = self.config.quotes::<D>();
        let mut waiting: Option<Run> = None;
        for change in changes {
            let Change { table, record, .. } = change;
            if change.operation == Operation::Truncate {
                flush(connection, quotes, waiting.take()).await?;
                truncate(connection, &quotes.table(table)).await?;
                self.rounded_keys = RoundedKeys::default();
                continue;
            }
            let mut columns = self.tables.known(change);
            if columns.is_none() {
                // Flush pending rows before their table is altered.
                flush(connection, quotes, waiting.take()).await?;
                columns = self.tables.prepare(connection, &self.config, change).await?;
            }
            // A table that does not exist has no rows to delete.
            let Some(columns) = columns else { continue };
            let Some(next) = self.run_of(change, columns)? else { continue };
            if self.config.insert_mode == InsertMode::Upsert
                && !self.rounded_keys.claim(&next, connection.truncates_times())
            {
                if next.action == Action::Delete {
                    continue;
                }
                let hint = "give the key's columns a more precise type";
                return Err(WriteError::collision(table, "both keys round to one value", hint));
            }
            if self.makes_nullable && matches!(next.action, Action::Change | Action::Insert) {
                flush(connection, quotes, waiting.take()).await?;
                self.tables
                    .make_nullable(connection, &self.config, &next.table, &next.columns)
                    .await?;
            }
            match &mut waiting {
                _ if self.offset_keys.is_doubtful(change) => {
                    flush(connection, quotes, waiting.take()).await?;
                    offset_keys::write_verified(connection, quotes, &next, record).await?;
                }
                Some(run) if continues(run, &next) && run.rows.len() < self.config.batch_max => {
                    run.rows.extend(next.rows);
                }
                _ => flush(connection, quotes, waiting.replace(next)).await?,
            }
        }
        flush(connection, quotes, waiting).await
    }

    /// Converts a record to a single-row run. Returns `None` for an update with no column to write,
    /// and for a delete whose key no row can have.
    fn run_of(
        &self,
        change: &Change<'_>,
        all: Arc<SinkColumns>,
    ) -> Result<Option<Run>, ConnectError> {
        let config = &self.config;
        let Change { table, record, .. } = change;
        let is_deletion = change.operation == Operation::Delete;
        // The source does not receive large values that an update left unchanged.
        let is_written = |column: &&SinkColumn| {
            let is_placeholder = || {
                config.placeholders.is_placeholder(&column.schema, &fields::value(column, record))
            };
            column.is_key || !(is_deletion || is_placeholder())
        };
        let is_partial = !all.iter().all(|column| is_written(&column));
        let columns = if is_partial {
            Arc::new(all.iter().filter(is_written).cloned().collect::<SinkColumns>())
        } else {
            all
        };
        let appends = config.insert_mode == InsertMode::Insert || config.key_mode == KeyMode::Kafka;
        if appends && is_partial && !is_deletion {
            let message = format!(
                "new rows of {} lack large values that an update left unchanged; hint: set \
                 REPLICA IDENTITY FULL on the source table, or upsert by the record's key",
                table.full_name()
            );
            ottla_connect_warnings::skipped(&message, &message);
        }
        let action = if is_deletion {
            // The database would reject the value instead of finding no row.
            let is_foreign =
                |key: &SinkColumn| key.cannot_hold(&key.unquoted(fields::value(key, record)));
            if columns.iter().any(is_foreign) {
                return Ok(None);
            }
            Action::Delete
        } else if is_partial && columns.iter().all(|column| column.is_key) {
            return Ok(None);
        } else {
            let name = || config.quotes::<D>().table(table);
            statements::action(config.insert_mode, name, &columns, is_partial)?
        };
        let parameter = |column: &SinkColumn| {
            let value = column.unquoted(fields::value(column, record));
            let is_filled = value.is_null() && (config.fills_defaults || !column.schema.optional);
            let default = column.schema.default.as_ref().filter(|_| is_filled);
            let value = default.unwrap_or(&value);
            let text = self.parameter(column, value)?;
            if column.rounds(value, text.as_deref().unwrap_or_default()) {
                column.report_rounding(config, &table.full_name(), is_deletion)?;
            }
            Ok::<_, ConnectError>(text)
        };
        let row = columns.iter().map(parameter).collect::<Result<Vec<_>, _>>()?;
        let concerns_keyless_row =
            matches!(action, Action::Upsert | Action::Change) || change.is_for_keyless_row();
        let pending_key = self.tables.pending_key(table).filter(|_| concerns_keyless_row).cloned();
        Ok(Some(Run { action, table: table.clone(), columns, rows: vec![row], pending_key }))
    }

    fn parameter(
        &self,
        column: &SinkColumn,
        value: &Value,
    ) -> Result<Option<String>, ConnectError> {
        let converted = self.config.zone.as_ref().and_then(|zone| {
            zone.convert(&column.name, value, &column.schema, D::times_of(&column.kind))
        });
        D::parameter(converted.as_ref().unwrap_or(value), &column.schema, &column.kind)
    }
}

async fn flush<D: SinkDialect>(
    connection: &mut D,
    quotes: Quotes,
    run: Option<Run>,
) -> Result<(), WriteError> {
    let Some(run) = run else { return Ok(()) };
    let pending_key = run.pending_key.as_ref().filter(|_| run.action != Action::Delete);
    if let Some(assignments) = pending_key.and_then(|key| key.assignments(&run)) {
        connection.write(quotes, &assignments).await?;
    }
    connection.write(quotes, &run).await
}

/// Removes all rows of a table, if it exists, without committing the transaction.
async fn truncate<D: SinkDialect>(connection: &mut D, table: &str) -> Result<(), WriteError> {
    let failed = |error: D::Error| {
        WriteError::from_database_error(error, &format!("cannot truncate {table}"))
    };
    if connection.existing(table).await.map_err(failed)?.is_empty() {
        return Ok(());
    }
    let command = if D::HAS_TRANSACTIONAL_DDL { "TRUNCATE" } else { "DELETE FROM" };
    connection.run(&format!("{command} {table}")).await.map_err(failed)
}

/// Returns true if both runs can be written with the same statement.
fn continues(run: &Run, next: &Run) -> bool {
    (run.action, &run.table, &run.pending_key) == (next.action, &next.table, &next.pending_key)
        && (Arc::ptr_eq(&run.columns, &next.columns) || run.columns == next.columns)
}
