//! Finds the streams, tables, views and topics that a statement names.

use ottla_sql::catalog::Source;
use ottla_sql::names::shown;
use ottla_sql::parser::request::Command;
use ottla_sql::parser::syntax::{FromBody, FromSource, Location, Query, SelectItem, Statement};
use ottla_sql::parser::{Context, Parameter, Placeholder, parse_verbatim_in, tokenize};
use ottla_sql::rules::Language;
use ottla_sql::types::{Column, ColumnRole};
use ottla_sql::undeclared::InferredSource;
use ottla_sql_server::connection::{Connection, QueryContext, Snapshot};

use super::Effect;
use crate::catalog::{self, WithSystemRelations};
use crate::error::{Error, Result, SqlState};

/// A statement whose names refer to the sources in a snapshot.
#[derive(Clone)]
pub(crate) struct Resolved {
    pub text: String,
    pub snapshot: Snapshot,
    pub effect: Effect,
    /// Whether the snapshot has all of the statement's sources.
    pub is_declared: bool,
    /// The topics that the statement reads without a declaration.
    pub inferred: Vec<InferredSource>,
    /// Whether the statement may use the catalog's relations or functions.
    pub uses_catalog: bool,
}

impl Resolved {
    pub fn parse(&self, parameters: &[Parameter]) -> Result<Command> {
        parse(&self.text, &self.snapshot, parameters)
    }
}

fn parse(text: &str, snapshot: &Snapshot, parameters: &[Parameter]) -> Result<Command> {
    let catalog = &snapshot.engine().catalog;
    let relations = WithSystemRelations(catalog);
    let context =
        Context { language: Language::Postgresql, relations: Some(&relations), parameters };
    let mut commands = parse_verbatim_in(text, &mut catalog.types.clone(), context)?;
    commands.pop().ok_or_else(|| Error::new(SqlState::SyntaxError, "The statement is empty."))
}

/// Parses a statement, and samples the topics that a query reads without a declaration.
pub(crate) async fn resolve(
    connection: &Connection,
    text: &str,
    parameter_count: usize,
) -> Result<Resolved> {
    let snapshot = connection.snapshot().await?;
    let placeholders = vec![Parameter::Untyped(Placeholder::default()); parameter_count];
    let command = parse(text, &snapshot, &placeholders)?;
    if parameter_count > 0 && !accepts_parameters(&command) {
        return Err(Error::unsupported("Only a query and INSERT ... VALUES can have parameters."));
    }
    let mut is_declared = true;
    let mut inferred = Vec::new();
    if let Command::Statement(parsed) = &command
        && let Statement::Select(query) = &parsed.statement
    {
        let is_undeclared = |name: &&str| snapshot.engine().catalog.type_name(name).is_none();
        let mut names: Vec<_> = query.sources().filter(is_undeclared).collect();
        is_declared = names.is_empty();
        names.retain(|name| !catalog::has_relation(name));
        // A push query has other types for a topic, and samples it when it starts.
        if query.emit.is_none() || query.is_subscription() {
            inferred = connection.infer(query, &names).await?;
        }
    }
    Ok(Resolved {
        text: text.to_owned(),
        snapshot,
        effect: Effect::of_command(&command),
        is_declared,
        inferred,
        uses_catalog: catalog::is_used(&tokenize(text)?),
    })
}

/// Returns the columns of a stream, a table or a view, as `SELECT *` has them.
pub(crate) async fn relation_columns(
    connection: &Connection,
    snapshot: &Snapshot,
    name: &str,
) -> Result<Vec<Column>> {
    if let Some(source) = snapshot.engine().catalog.sources.get(name) {
        return Ok(source.visible_columns().map(|column| shown_column(source, column)).collect());
    }
    let from = FromSource {
        name: name.to_owned(),
        alias: shown(name),
        body: FromBody::Named,
        ..FromSource::default()
    };
    let items = vec![SelectItem::Star(None, Location::default())];
    let query = Query { items, from, ..Query::default() };
    Ok(connection.describe(&query, QueryContext::default()).await?)
}

fn shown_column(source: &Source, column: &Column) -> Column {
    let is_key = source.key().any(|key| key.name == column.name);
    Column {
        name: source.shown_name(&column.name),
        kind: source.shown_type(&column.kind),
        role: if is_key { ColumnRole::Key } else { column.role.clone() },
    }
}

/// Stored statements have only their text, so they cannot have parameters.
fn accepts_parameters(command: &Command) -> bool {
    let Command::Statement(parsed) = command else { return false };
    matches!(parsed.statement, Statement::Select(_) | Statement::InsertValues { .. })
}
