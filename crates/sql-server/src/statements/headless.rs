//! Runs a queries file, whose statements are planned again at every start.
//!
//! Stored rows depend on the positions and types of their columns, so a new schema version must not
//! change the columns of a query that has run before. The server therefore remembers the columns that
//! it has inferred:
//!
//! - A stream or table keeps its columns in their order, and gains new fields at the end.
//! - A query sees the columns with which it first ran, until its text changes.
//!
//! It also remembers the choices of each query, which `runs` describes, and the topics that its
//! tables own.

mod memory;
mod runs;
mod tables;

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_sql::catalog::Source;
use ottla_sql::engine::{StatementPlan, columns_from_json, columns_to_json};
use ottla_sql::formats::{FULL_SCHEMA_NAME, Format, SCHEMA_ID};
use ottla_sql::parser::request::Command as Parsed;
use ottla_sql::parser::syntax::{CreateSource, Query, Statement};
use ottla_sql::types::{Column, ColumnRole};

use super::{Session, distribute, dry_run, is_session_statement};
use crate::commands::Command;
use crate::error::{ApiError, SERVER_ERROR, StartError};
use crate::server::Server;
use memory::Memory;
pub(super) use runs::EarlierRun;
use runs::EarlierRuns;

/// A stream or table whose key or value columns come from the latest schema.
struct Inferred {
    command: Command,
    source: Source,
    roles: Vec<ColumnRole>,
}

struct FileRun<'a> {
    server: &'a Arc<Server>,
    session: Session,
    memory: Memory<'a>,
    runs: EarlierRuns,
    inferred: BTreeMap<String, Inferred>,
}

/// Executes the statements in `ksql.queries.file`. A `SET` applies to the statements that follow
/// it.
pub(crate) async fn run_file(server: &Arc<Server>) -> Result<(), StartError> {
    let Some(path) = &server.config.queries_file else { return Ok(()) };
    let reason = || format!("cannot run the statements of {}", path.display());
    let text = std::fs::read_to_string(path)
        .map_err(|error| StartError::new(reason(), error).hint("specify a readable file"))?;
    let to_error = |error: ApiError| StartError::new(reason(), error.to_string());
    let session = Session::for_server();
    let statements = session.parse(server, &text).map_err(to_error)?;
    let memory = Memory::new(server);
    let runs = EarlierRuns::load(server, &memory, &statements).await.map_err(to_error)?;
    let mut run = FileRun { server, session, memory, runs, inferred: BTreeMap::new() };
    for statement in statements {
        run.execute(statement).await.map_err(to_error)?;
    }
    Ok(())
}

impl FileRun<'_> {
    async fn execute(&mut self, command: Parsed) -> Result<(), ApiError> {
        let statement = match &command {
            Parsed::Statement(parsed) => Some(&parsed.statement),
            _ => None,
        };
        let restored = self.restore_inputs(statement, command.text()).await?;
        let topics = self.server.topics().await?;
        let earlier =
            self.runs.find(&self.memory, &self.server.metastore().engine, &command).await?;
        let (engine, _) =
            dry_run(self.server, vec![command.clone()], topics, &self.session, Some(earlier))
                .await?;
        if let Some(statement) = statement.filter(|statement| is_session_statement(statement)) {
            return self.session.apply(statement);
        }
        if let Some(Statement::Create(create)) = statement
            && let Some(table) = engine.catalog.sources.get(&create.name)
            && table.rules.is_some()
        {
            let claimed =
                tables::claim_topic(self.server, &self.memory, &self.session, table).await;
            claimed.map_err(|error| error.in_statement(command.text()))?;
        }
        let built =
            distribute::build_command(self.server, &command, &self.session, &engine, Some(earlier))
                .await?;
        let mut plan =
            built.planned.clone().and_then(|planned| planned.plan.ok()).unwrap_or_default();
        runs::remember(&self.memory, earlier, &plan).await?;

        if let Some(source) = &mut plan.source {
            // After `ALTER` or a replacement, the file decides on the columns.
            self.inferred.remove(&source.name);
            if let Some(Statement::Create(create)) = statement {
                self.remember_source(create, &built, source).await?;
            }
        } else if let Some(Statement::Drop { name, .. }) = statement {
            self.inferred.remove(name);
        }
        for input in self.inputs(statement) {
            if !restored.contains(&input.source.name) {
                self.memory
                    .set(input.key(command.text()), columns_to_json(&input.columns()))
                    .await?;
            }
        }
        apply(self.server, built, plan).await?;
        for input in restored.iter().filter_map(|name| self.inferred.get(name)) {
            input.declare(self.server, input.source.clone()).await?;
        }
        Ok(())
    }

    /// Returns the streams and tables with inferred columns that a statement's query reads.
    fn inputs(&self, statement: Option<&Statement>) -> Vec<&Inferred> {
        let names = statement.and_then(Statement::query).into_iter().flat_map(Query::sources);
        names.filter_map(|name| self.inferred.get(name)).collect()
    }

    /// Gives a query's inputs the columns with which it first ran. Returns the names of those inputs.
    async fn restore_inputs(
        &self,
        statement: Option<&Statement>,
        text: &str,
    ) -> Result<Vec<String>, ApiError> {
        let mut restored = Vec::new();
        for input in self.inputs(statement) {
            let Some(columns) = self.memory.get(&input.key(text), columns_from_json).await? else {
                continue;
            };
            if columns != input.columns() {
                tracing::info!(
                    source = input.source.name,
                    statement = text,
                    "the schema has changed; the query keeps its columns until its statement is edited"
                );
                input.declare(self.server, input.with_columns(columns)).await?;
            }
            restored.push(input.source.name.clone());
        }
        Ok(restored)
    }

    /// Merges a new source's inferred columns with those of the earlier starts.
    async fn remember_source(
        &mut self,
        create: &CreateSource,
        command: &Command,
        source: &mut Source,
    ) -> Result<(), ApiError> {
        let roles = inferred_roles(create, source);
        if roles.is_empty() {
            return Ok(());
        }
        let mut inferred = Inferred { command: command.clone(), source: source.clone(), roles };
        let key = inferred.key("");
        let earlier = self.memory.get(&key, columns_from_json).await?.unwrap_or_default();
        inferred.source = inferred.with_columns(merge(earlier, inferred.columns()));
        self.memory.set(key, columns_to_json(&inferred.columns())).await?;
        source.clone_from(&inferred.source);
        self.inferred.insert(source.name.clone(), inferred);
        Ok(())
    }
}

impl Inferred {
    /// Returns the key for the columns that a query reads, or for those of the source itself if
    /// `query` is empty. It changes with everything in the file that determines those columns.
    fn key(&self, query: &str) -> String {
        let format = &self.source.format;
        let part = |role: ColumnRole, format: &Format| {
            let message = format.property(FULL_SCHEMA_NAME).unwrap_or_default();
            let kind = if self.roles.contains(&role) { format.kind.name() } else { "" };
            format!("{kind}:{message}")
        };
        let key = part(ColumnRole::Key, &format.key);
        let value = part(ColumnRole::Value, &format.value);
        let is_wrapped = !format.is_value_unwrapped;
        format!("{} {} {key} {value} {is_wrapped} {query}", self.source.name, format.topic)
    }

    fn columns(&self) -> Vec<Column> {
        let all = self.source.columns.iter();
        all.filter(|column| self.roles.contains(&column.role)).cloned().collect()
    }

    /// Returns the source with other inferred columns.
    fn with_columns(&self, inferred: Vec<Column>) -> Source {
        let mut source = self.source.clone();
        source.columns.retain(|column| !self.roles.contains(&column.role));
        source.columns.extend(inferred);
        source.columns.sort_by_key(|column| column.role != ColumnRole::Key);
        source
    }

    /// Replaces the source in the catalog, which does not affect the running queries.
    async fn declare(&self, server: &Arc<Server>, source: Source) -> Result<(), ApiError> {
        let plan = StatementPlan { source: Some(source), ..StatementPlan::default() };
        apply(server, self.command.clone(), plan).await
    }
}

/// Returns the roles whose columns come from the latest schema of their subject.
fn inferred_roles(create: &CreateSource, source: &Source) -> Vec<ColumnRole> {
    let is_declared =
        |column: &Column| create.elements.iter().any(|element| element.name == column.name);
    let parts = [(ColumnRole::Key, &source.format.key), (ColumnRole::Value, &source.format.value)];
    let is_inferred = |(role, format): &(ColumnRole, &Format)| {
        format.property(SCHEMA_ID).is_none()
            && source.columns.iter().any(|column| column.role == *role && !is_declared(column))
    };
    parts.into_iter().filter(is_inferred).map(|(role, _)| role).collect()
}

/// Returns the earlier columns with their current types, followed by the new columns. An earlier
/// value column stays if the schema has lost its field.
fn merge(mut earlier: Vec<Column>, current: Vec<Column>) -> Vec<Column> {
    earlier.retain(|column| {
        column.role == ColumnRole::Value || current.iter().any(|other| other.name == column.name)
    });
    for column in current {
        match earlier.iter_mut().find(|other| other.name == column.name) {
            Some(other) => *other = column,
            None => earlier.push(column),
        }
    }
    earlier
}

async fn apply(
    server: &Arc<Server>,
    command: Command,
    plan: StatementPlan,
) -> Result<(), ApiError> {
    let server = Arc::clone(server);
    let applied = tokio::task::spawn_blocking(move || server.apply(&command, &plan)).await;
    let applied = applied.unwrap_or_else(|error| Err(error.to_string()));
    applied.map(drop).map_err(|message| ApiError::new(SERVER_ERROR, message))
}
