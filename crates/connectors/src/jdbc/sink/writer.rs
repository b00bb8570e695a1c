//! Writes batches of records, each in one transaction.
//!
//! Where errors are tolerated, a batch that the database refuses is written again record by record: those that it refuses
//! become dead letters, and the others are there.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::record::ConnectRecord;

use super::config::SinkConfig;
use super::dialect::{Action, Failure, Run, SinkDialect};
use super::fields::{self, SinkColumn, SinkColumns};
use super::statements;
use super::tables::Tables;
use crate::jdbc::{DatabaseError as _, TableName};

/// A connection with what is known of its tables.
pub struct Writer<D: SinkDialect> {
    config: SinkConfig,
    server: D::Server,
    connection: Option<D>,
    tables: Tables,
    /// The batch has a new row without its large values, so their columns are let be null. Such a row has changed its key
    /// and was gone before its source could read them.
    relaxes: bool,
}

/// Way in which a batch is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Together,
    /// Without the records that are refused.
    OneByOne,
    /// The same, for a batch that breaks a constraint which is checked at its end: each record is checked by itself.
    Checked,
}

impl<D: SinkDialect> Writer<D> {
    /// A writer that connects for its first batch.
    pub fn new(config: SinkConfig, server: D::Server) -> Writer<D> {
        Writer { config, server, connection: None, tables: Tables::default(), relaxes: false }
    }

    /// Settings of the task.
    pub fn config(&self) -> &SinkConfig {
        &self.config
    }

    /// Writes all records or none. Where errors are tolerated, returns those that were refused by their index.
    pub async fn write(
        &mut self,
        records: &[ConnectRecord],
    ) -> Result<Vec<(usize, ConnectError)>, ConnectError> {
        self.relaxes = false;
        for way in [Way::Together, Way::OneByOne] {
            let mut written = self.attempt(records, way).await;
            if self.config.evolves && written.as_ref().is_err_and(|failure| failure.lacks_unsent) {
                self.relaxes = true;
                written = self.attempt(records, way).await;
            }
            match written {
                Err(failure) if failure.is_of_record && self.config.tolerates => {}
                written => return written.map_err(|failure| failure.error),
            }
        }
        self.attempt(records, Way::Checked).await.map_err(|failure| failure.error)
    }

    async fn attempt(
        &mut self,
        records: &[ConnectRecord],
        way: Way,
    ) -> Result<Vec<(usize, ConnectError)>, Failure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await.map_err(Failure::of_task)?,
        };
        let written = self.transaction(&mut connection, records, way).await;
        if written.is_ok() {
            self.connection = Some(connection);
        } else {
            connection.close().await;
        }
        written
    }

    async fn connect(&mut self) -> Result<D, ConnectError> {
        // Tables that the last connection has created may have gone with its transaction.
        self.tables.forget();
        let mut connection = D::open(&self.server).await?;
        let begun = connection.begin_session(&self.config).await;
        begun.map_err(|error| error.of_task("cannot set up the session"))?;
        Ok(connection)
    }

    async fn transaction(
        &mut self,
        connection: &mut D,
        records: &[ConnectRecord],
        way: Way,
    ) -> Result<Vec<(usize, ConnectError)>, Failure> {
        if !D::DEFINES_IN_TRANSACTIONS {
            self.define_tables(connection, records).await?;
        }
        let begun = connection.run("BEGIN").await;
        begun.map_err(|error| Failure::broken(error, "cannot begin a transaction"))?;
        let left_out = match way {
            Way::Together => self.rows(connection, records).await.map(|()| Vec::new())?,
            _ => self.one_by_one(connection, records, way).await?,
        };
        connection.run("COMMIT").await.map_err(|error| Failure::refused(error, "cannot commit"))?;
        Ok(left_out)
    }

    /// Gives the tables all columns of a batch, before its transaction begins.
    async fn define_tables(
        &mut self,
        connection: &mut D,
        records: &[ConnectRecord],
    ) -> Result<(), Failure> {
        self.tables.is_frozen = false;
        for record in records {
            let table = D::table(&self.config.table(&record.topic));
            if self.tables.known(&table, record).is_some()
                || fields::check(&self.config, record).is_err()
            {
                continue;
            }
            match self.tables.prepare(connection, &self.config, &table, record).await {
                // The record is refused again when its turn has come.
                Err(failure) if failure.is_of_record && self.config.tolerates => {}
                Err(failure) => return Err(failure),
                Ok(_) => {}
            }
        }
        self.tables.is_frozen = true;
        Ok(())
    }

    /// Leaves out the records that the database refuses, and returns them.
    async fn one_by_one(
        &mut self,
        connection: &mut D,
        records: &[ConnectRecord],
        way: Way,
    ) -> Result<Vec<(usize, ConnectError)>, Failure> {
        let action = "cannot write a record by itself";
        let mut left_out = Vec::new();
        for (index, record) in records.iter().enumerate() {
            connection
                .run("SAVEPOINT one")
                .await
                .map_err(|error| Failure::broken(error, action))?;
            let mut written = self.rows(connection, std::slice::from_ref(record)).await;
            if let Some(check) = D::CHECK_CONSTRAINTS
                && written.is_ok()
                && way == Way::Checked
            {
                written =
                    connection.run(check).await.map_err(|error| Failure::refused(error, action));
            }
            let end = match written {
                Ok(()) => "RELEASE SAVEPOINT one",
                Err(failure) if failure.is_of_record => {
                    left_out.push((index, failure.error));
                    if D::DEFINES_IN_TRANSACTIONS {
                        // A table that was made for the record is gone as well.
                        self.tables.forget();
                    }
                    "ROLLBACK TO SAVEPOINT one"
                }
                Err(failure) => return Err(failure),
            };
            connection.run(end).await.map_err(|error| Failure::broken(error, action))?;
        }
        Ok(left_out)
    }

    async fn rows(&mut self, connection: &mut D, records: &[ConnectRecord]) -> Result<(), Failure> {
        let quotes = self.config.quotes::<D>();
        let mut waiting: Option<Run> = None;
        for record in records {
            fields::check(&self.config, record)?;
            let table = D::table(&self.config.table(&record.topic));
            let mut columns = self.tables.known(&table, record);
            if columns.is_none() {
                // Rows that wait are written before their table is changed.
                if let Some(run) = waiting.take() {
                    connection.write(quotes, &run).await?;
                }
                columns = self.tables.prepare(connection, &self.config, &table, record).await?;
            }
            // A table that is not there has no rows to delete.
            let Some(columns) = columns else { continue };
            let Some(next) = self.run_of(table, columns, record)? else { continue };
            if self.relaxes && next.action == Action::Change {
                if let Some(run) = waiting.take() {
                    connection.write(quotes, &run).await?;
                }
                self.tables.relax(connection, &self.config, &next.table, &next.columns).await?;
            }
            match &mut waiting {
                Some(run) if continues(run, &next) && run.rows.len() < self.config.batch_max => {
                    run.rows.extend(next.rows);
                }
                _ => {
                    if let Some(full) = waiting.replace(next) {
                        connection.write(quotes, &full).await?;
                    }
                }
            }
        }
        if let Some(last) = waiting {
            connection.write(quotes, &last).await?;
        }
        Ok(())
    }

    /// The row of one record; `None` for an update that has changed nothing here.
    fn run_of(
        &self,
        table: TableName,
        all: Arc<SinkColumns>,
        record: &ConnectRecord,
    ) -> Result<Option<Run>, ConnectError> {
        let config = &self.config;
        let is_deletion = record.value.value.is_null();
        // An update may have left large values as they were, and the source was not sent them.
        let is_written = |column: &&SinkColumn| {
            let is_mark = || config.marks.is_mark(&column.schema, &fields::value(column, record));
            column.is_key || !(is_deletion || is_mark())
        };
        let is_partial = !all.iter().all(|column| is_written(&column));
        let columns = match is_partial {
            true => Arc::new(all.iter().filter(is_written).cloned().collect::<SinkColumns>()),
            false => all,
        };
        let action = if is_deletion {
            Action::Delete
        } else if is_partial && columns.iter().all(|column| column.is_key) {
            return Ok(None);
        } else {
            let name = || config.quotes::<D>().table(&table);
            statements::action(config.insert_mode, name, &columns, is_partial)?
        };
        let parameter = |column: &SinkColumn| {
            let value = fields::value(column, record);
            let default = column.schema.default.as_ref();
            let default = default.filter(|_| config.fills_defaults && value.is_null());
            let value = default.unwrap_or(&value);
            let converted = config.zone.as_ref().and_then(|zone| {
                zone.convert(&column.name, value, &column.schema, D::times_of(&column.kind))
            });
            D::parameter(converted.as_ref().unwrap_or(value), &column.schema, &column.kind)
        };
        let row = columns.iter().map(parameter).collect::<Result<Vec<_>, _>>()?;
        Ok(Some(Run { action, table, columns, rows: vec![row] }))
    }
}

/// True if the same statement writes the rows of both.
fn continues(run: &Run, next: &Run) -> bool {
    (run.action, &run.table) == (next.action, &next.table)
        && (Arc::ptr_eq(&run.columns, &next.columns) || run.columns == next.columns)
}
