//! The extended protocol, with its prepared statements and portals.

use std::sync::Arc;

use ottla_sql::budget::Reservation;
use ottla_sql::datum::{Datum, ELEMENT_BYTES};
use ottla_sql::parser::Parameter;
use ottla_sql::parser::request::Command;
use ottla_sql::parser::syntax::Statement as Sql;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
    TARGET_TYPE_BYTE_STATEMENT,
};
use pgwire::messages::response::EmptyQueryResponse;

use super::Session;
use super::control::unknown_statement;
use super::execute::Outcome;
use super::prepared::Prepared;
use super::results::{ResultSet, describe_fields};
use crate::error::{Error, Result, SqlState};
use crate::statement::{Control, Effect, Statement};
use crate::values::{self, Format};

const STATEMENTS_MAX: usize = 1000;
const PORTALS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 250;

/// A statement with values for its parameters.
pub(super) struct Portal {
    prepared: Arc<Prepared>,
    /// The format codes of the result's columns.
    formats: Vec<i16>,
    state: PortalState,
    _memory: Reservation,
}

enum PortalState {
    Ready(Vec<Parameter>),
    Started(Outcome),
}

impl Session {
    pub(super) async fn parse(&mut self, message: Parse) -> Result<()> {
        let name = checked_name(message.name)?;
        if name.is_empty() {
            self.statements.remove(&name);
        } else if self.statements.contains_key(&name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(Error::new(SqlState::DuplicatePreparedStatement, message));
        } else if self.statements.len() >= STATEMENTS_MAX {
            return Err(limit_exceeded(STATEMENTS_MAX, "prepared statements"));
        }
        let prepared = self.prepare(message.query, &message.type_oids, false).await?;
        self.statements.insert(name, Arc::new(prepared));
        self.client.send(&ParseComplete::new())
    }

    pub(super) fn bind(&mut self, message: Bind) -> Result<()> {
        let prepared = self.statement(message.statement_name)?;
        self.check_usable(&prepared.statement)?;
        let name = checked_name(message.portal_name)?;
        if name.is_empty() {
            self.portals.remove(&name);
        } else if self.portals.contains_key(&name) {
            let message = format!("portal \"{name}\" already exists");
            return Err(Error::new(SqlState::DuplicateCursor, message));
        } else if self.portals.len() >= PORTALS_MAX {
            return Err(limit_exceeded(PORTALS_MAX, "open portals"));
        }
        let types = &prepared.parameter_types;
        if message.parameters.len() != types.len() {
            let message = format!(
                "bind message supplies {} parameters, but the prepared statement requires {}",
                message.parameters.len(),
                types.len()
            );
            return Err(Error::new(SqlState::ProtocolViolation, message));
        }
        let formats = Format::expand(&message.parameter_format_codes, types.len())?;
        let memory = self.reserve(size_of_val(&message.result_column_format_codes[..]))?;
        let zone = self.settings.zone();
        let mut parameters = Vec::new();
        for (index, bytes) in message.parameters.iter().enumerate() {
            let parameter = values::decode(bytes.as_deref(), types[index], formats[index], &zone)
                .map_err(|error| error.context(&format!("parameter ${}", index + 1)))?;
            let elements = match &parameter {
                Parameter::Bound(_, Datum::Array(elements)) => 2 * elements.len(),
                _ => 2,
            };
            let bytes = bytes.as_deref().map_or(0, <[u8]>::len) + elements * ELEMENT_BYTES;
            let resized = memory.resize(memory.bytes() + bytes);
            resized.map_err(|message| Error::new(SqlState::OutOfMemory, message))?;
            parameters.push(parameter);
        }
        let portal = Portal {
            prepared,
            formats: message.result_column_format_codes,
            state: PortalState::Ready(parameters),
            _memory: memory,
        };
        self.portals.insert(name, portal);
        self.client.send(&BindComplete::new())
    }

    pub(super) async fn describe(&mut self, message: Describe) -> Result<()> {
        if message.target_type == TARGET_TYPE_BYTE_STATEMENT {
            let prepared = self.statement(message.name)?;
            return self.describe_statement(&prepared).await;
        }
        let name = message.name.unwrap_or_default();
        let mut portal = self.take_portal(&name)?;
        // Starting a query gives its columns without planning it twice.
        if self.returns_rows(&portal.prepared).await? {
            self.start_portal(&mut portal).await?;
        }
        match &portal.state {
            PortalState::Started(Outcome::Rows(result)) => {
                self.client.send(&result.description(&portal.formats)?)?;
            }
            _ => self.client.send(&NoData::new())?,
        }
        self.portals.insert(name, portal);
        Ok(())
    }

    async fn describe_statement(&mut self, prepared: &Prepared) -> Result<()> {
        self.check_usable(&prepared.statement)?;
        let mut fields = None;
        if let Statement::Sql(text) = &prepared.statement {
            let resolved = self.resolved(prepared, text).await?;
            let placeholders = prepared.placeholders();
            if let Command::Statement(parsed) = resolved.parse(&placeholders)?
                && let Sql::Select(query) = parsed.statement
            {
                fields = Some(self.describe_query(*query, &resolved, placeholders).await?);
            }
        }
        // The remaining statements with rows, such as `SHOW`, have no effects.
        if fields.is_none()
            && self.returns_rows(prepared).await?
            && let Outcome::Rows(result) = self.start(prepared, Vec::new()).await?
        {
            fields = Some(result.fields);
        }
        let oids = prepared.parameter_types.iter().map(|kind| kind.oid());
        self.client.send(&ParameterDescription::new(oids.collect()))?;
        let Some(fields) = fields else { return self.client.send(&NoData::new()) };
        prepared.check_fields(&fields)?;
        self.client.send(&describe_fields(&fields, &[])?)
    }

    async fn returns_rows(&mut self, prepared: &Prepared) -> Result<bool> {
        Ok(match &prepared.statement {
            Statement::Control(control) => matches!(control, Control::Show(_)),
            Statement::Sql(text) => self.resolved(prepared, text).await?.effect == Effect::Rows,
            Statement::Empty | Statement::Copy(_) => false,
        })
    }

    pub(super) async fn execute(&mut self, message: Execute) -> Result<()> {
        let name = message.name.unwrap_or_default();
        let mut portal = self.take_portal(&name)?;
        self.check_usable(&portal.prepared.statement)?;
        self.start_portal(&mut portal).await?;
        match &mut portal.state {
            _ if matches!(portal.prepared.statement, Statement::Empty) => {
                self.client.send(&EmptyQueryResponse::new())?;
            }
            PortalState::Started(Outcome::Rows(result)) => {
                let limit = u64::try_from(message.max_rows).ok().filter(|limit| *limit > 0);
                self.send_rows(result, &portal.formats, limit).await?;
            }
            PortalState::Started(Outcome::Done(tag)) => {
                return self.send_complete(std::mem::take(tag));
            }
            PortalState::Ready(_) => unreachable!("the portal has started"),
        }
        self.portals.insert(name, portal);
        Ok(())
    }

    async fn start_portal(&mut self, portal: &mut Portal) -> Result<()> {
        if let PortalState::Ready(parameters) = &mut portal.state {
            let outcome = self.start(&portal.prepared, std::mem::take(parameters)).await?;
            if let Outcome::Rows(ResultSet { fields, .. }) = &outcome {
                portal.prepared.check_fields(fields)?;
            }
            portal.state = PortalState::Started(outcome);
        }
        Ok(())
    }

    pub(super) fn close(&mut self, message: Close) -> Result<()> {
        let name = message.name.unwrap_or_default();
        if message.target_type == TARGET_TYPE_BYTE_STATEMENT {
            self.statements.remove(&name);
        } else {
            self.portals.remove(&name);
        }
        self.client.send(&CloseComplete::new())
    }

    fn statement(&self, name: Option<String>) -> Result<Arc<Prepared>> {
        let name = name.unwrap_or_default();
        self.statements.get(&name).cloned().ok_or_else(|| unknown_statement(&name))
    }

    fn take_portal(&mut self, name: &str) -> Result<Portal> {
        self.portals.remove(name).ok_or_else(|| {
            Error::new(SqlState::InvalidCursorName, format!("portal \"{name}\" does not exist"))
        })
    }
}

fn checked_name(name: Option<String>) -> Result<String> {
    let name = name.unwrap_or_default();
    if name.len() > NAME_BYTES_MAX {
        let message =
            format!("The name of a statement or a portal may have {NAME_BYTES_MAX} bytes.");
        return Err(Error::new(SqlState::ProgramLimitExceeded, message));
    }
    Ok(name)
}

fn limit_exceeded(limit: usize, objects: &str) -> Error {
    let message = format!("A connection may have {limit} {objects}. Close some of them.");
    Error::new(SqlState::ProgramLimitExceeded, message)
}
