//! Passes statements to the SQL server, and converts its responses.

use ottla_rows::entities;
use ottla_sql::datetime::Zone;
use ottla_sql::json::Json;
use ottla_sql::names::shown;
use ottla_sql::parser::request::{Command, Request};
use ottla_sql::parser::syntax::{Parsed, Statement as Sql};
use ottla_sql::parser::{Parameter, Relations as _};

use ottla_sql::types::SqlType;

use super::Session;
use super::prepared::{Prepared, insert_columns};
use super::results::{Field, ResultSet, query_fields};
use crate::copy::CopyStatement;
use crate::error::{Error, Result, SqlState};
use crate::statement::{Effect, Resolved, Statement, command_tag, resolve};
use crate::values::assign;

/// The state of a statement that has started.
pub(super) enum Outcome {
    /// The statement is complete, and has this tag.
    Done(String),
    Rows(ResultSet),
}

impl Session {
    /// Executes a statement, except for reading its rows.
    pub(super) async fn start(
        &mut self,
        prepared: &Prepared,
        parameters: Vec<Parameter>,
    ) -> Result<Outcome> {
        self.check_login()?;
        self.check_usable(&prepared.statement)?;
        self.apply_time_zone();
        match &prepared.statement {
            Statement::Empty => Ok(Outcome::Done(String::new())),
            Statement::Control(control) => self.control(control),
            Statement::Copy(copy) => Box::pin(self.copy(copy)).await,
            Statement::Sql(text) => {
                let resolved = self.resolved_for_execution(prepared, text).await?;
                self.start_sql(&resolved, parameters).await
            }
        }
    }

    async fn copy(&mut self, copy: &CopyStatement) -> Result<Outcome> {
        let resolved = self.client.supervise(resolve(&self.connection, &copy.sql, 0)).await??;
        let count = if copy.is_load {
            self.check_writable()?;
            self.load(&resolved, &copy.options).await?
        } else if resolved.effect == Effect::Rows
            && let Outcome::Rows(mut result) = self.start_sql(&resolved, Vec::new()).await?
        {
            self.export(&mut result, &copy.options).await?
        } else {
            return Err(Error::unsupported("COPY of a statement without rows is not supported."));
        };
        Ok(Outcome::Done(format!("COPY {count}")))
    }

    async fn start_sql(
        &mut self,
        resolved: &Resolved,
        parameters: Vec<Parameter>,
    ) -> Result<Outcome> {
        let (fields, rows, is_subscription) = match resolved.parse(&parameters)? {
            Command::Statement(Parsed { statement: Sql::Select(mut query), text }) => {
                let context = self.query_context(&mut query, resolved, parameters).await?;
                let rows =
                    self.client.supervise(self.connection.query(&query, &text, context)).await??;
                (query_fields(&query, &rows.columns), rows, query.is_subscription())
            }
            Command::Request(Request::Print(print), text) => {
                let rows = self.client.supervise(self.connection.print(&print, &text)).await??;
                let fields =
                    rows.columns.iter().map(|column| Field::new(shown(&column.name), &column.kind));
                (fields.collect(), rows, false)
            }
            command => return Box::pin(self.run_command(command, resolved)).await,
        };
        rows.notices.iter().try_for_each(|notice| self.send_notice(notice))?;
        Ok(Outcome::Rows(ResultSet::streamed(fields, rows, is_subscription)))
    }

    async fn run_command(&mut self, mut command: Command, resolved: &Resolved) -> Result<Outcome> {
        let tag = command_tag(&command);
        let entity = if resolved.effect == Effect::Write {
            self.check_writable()?;
            self.check_continuous_query(&command)?;
            if let Command::Statement(Parsed {
                statement: Sql::InsertValues { target, .. }, ..
            }) = &command
            {
                self.connection.authorize_insert(target)?;
            }
            convert_values(&mut command, resolved, &self.settings.zone())?;
            self.client.check_interrupts()?;
            // A write is not interrupted, because its outcome would be unknown.
            let outcome = self.connection.execute(command).await;
            let is_rejected = outcome.as_ref().is_err_and(|error| !error.may_have_effects());
            if !is_rejected {
                self.transaction.record_write();
            }
            outcome?
        } else {
            self.client.supervise(self.connection.execute(command)).await??
        };
        let entity = entity.unwrap_or(Json::Null);
        for warning in entity.get("warnings").map_or(&[][..], Json::elements) {
            self.send_warning(warning.get("message").and_then(Json::as_str).unwrap_or_default())?;
        }
        if resolved.effect == Effect::Rows {
            return self.entity_rows(&entity, &tag).map(Outcome::Rows);
        }
        if let Some(message) = entities::status(&entity) {
            self.send_notice(&message)?;
        }
        Ok(Outcome::Done(tag))
    }

    /// Converts a response to rows. The parts that do not fit its columns become a notice.
    fn entity_rows(&mut self, entity: &Json, tag: &str) -> Result<ResultSet> {
        let (header, rows) = if let Some(list) = entities::rows(entity) {
            self.send_notice(&entities::listed_statistics(entity))?;
            list
        } else if let Some(source) = entity.get("sourceDescription") {
            self.send_notice(&entities::source_details(source, None))?;
            entities::field_rows(source)
        } else {
            let text = entities::format_entity(entity, None);
            let title = if tag == "EXPLAIN" { "QUERY PLAN" } else { "Description" };
            (vec![title], text.lines().map(|line| vec![line.to_owned()]).collect())
        };
        Ok(ResultSet::from_texts(&header, rows, tag))
    }

    /// Points out the statements that copy rows once in PostgreSQL, but start a persistent query here.
    fn check_continuous_query(&mut self, command: &Command) -> Result<()> {
        let Command::Statement(Parsed { statement, .. }) = command else { return Ok(()) };
        if statement.query().is_none_or(|query| query.emit.is_some()) {
            return Ok(());
        }
        match &command_tag(command)[..] {
            _ if matches!(statement, Sql::InsertSelect { .. }) => Err(Error::unsupported(
                "INSERT ... SELECT cannot copy rows once. To start a persistent query that copies \
                 each new row, add EMIT CHANGES.",
            )),
            "CREATE TABLE" => self.send_warning(
                "CREATE TABLE ... AS starts a persistent query, which by default skips the \
                 existing rows of a stream. CREATE MATERIALIZED VIEW includes them.",
            ),
            _ => Ok(()),
        }
    }

    fn check_writable(&self) -> Result<()> {
        if self.settings.is_read_only() {
            let message = "The statement cannot run in a read-only transaction.";
            return Err(Error::new(SqlState::ReadOnlySqlTransaction, message));
        }
        Ok(())
    }
}

/// Converts the constants of an `INSERT` statement to the types of their columns.
fn convert_values(command: &mut Command, resolved: &Resolved, zone: &Zone) -> Result<()> {
    let Command::Statement(parsed) = command else { return Ok(()) };
    let Sql::InsertValues { target, columns, rows } = &mut parsed.statement else { return Ok(()) };
    let columns = insert_columns(resolved, target, columns)?;
    // The server converts the values for a table with PostgreSQL's types.
    let is_assigned = resolved.snapshot.engine().catalog.is_postgresql_table(target);
    for (value, column) in rows.iter_mut().flat_map(|row| row.iter_mut().zip(&columns)) {
        let place = |error: Error| error.context(&format!("column {}", shown(&column.name)));
        let is_document =
            column.kind.any(&|kind| matches!(kind, SqlType::Map(..) | SqlType::Struct(_)));
        if (!is_assigned || is_document)
            && let Some(converted) = assign(value, &column.kind, zone).map_err(place)?
        {
            *value = converted;
        }
    }
    Ok(())
}
