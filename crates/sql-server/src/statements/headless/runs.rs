//! Finds out how a statement of a queries file has run before.
//!
//! A query has run if the cluster has its group or one of its internal topics. The server stores a new
//! query's choices before it starts the query, so a query that has run without stored choices comes
//! from a release before 0.5.0. A declaration leaves no trace, so the server stores which ones the file
//! had when it first found the queries of such a release.

use std::collections::BTreeSet;

use ottla_sql::Engine;
use ottla_sql::engine::{QueryChoices, QueryPlan, StatementPlan};
use ottla_sql::json::Json;
use ottla_sql::parser::request::Command;
use ottla_sql::parser::syntax::{Parsed, Statement};

use super::memory::Memory;
use crate::error::ApiError;
use crate::json::strings;
use crate::legacy::QueryTraces;
use crate::server::Server;

/// The key for the names of the streams and tables that an earlier release has declared.
const EARLIER_SOURCES: &str = "earlier-sources";

/// How a statement has run before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::statements) enum EarlierRun {
    Never,
    With(QueryChoices),
    EarlierRelease,
}

impl EarlierRun {
    /// Prepares an engine to plan the statement. This may block on the schema registry.
    pub fn prepare(self, engine: &mut Engine, statement: &Parsed) {
        match self {
            Self::Never => engine.select_view_rules(statement),
            Self::With(choices) => engine.set_headless(Some(choices)),
            Self::EarlierRelease => engine.select_version_by_topics(statement),
        }
    }
}

/// The queries that the service had run when this server started.
pub(super) struct EarlierRuns {
    traces: QueryTraces,
    sources: BTreeSet<String>,
}

impl EarlierRuns {
    /// Must be the first use of `memory`. If another server is starting too, the memory then has the
    /// choices of every new query that has a trace.
    pub async fn load(
        server: &Server,
        memory: &Memory<'_>,
        file: &[Command],
    ) -> Result<Self, ApiError> {
        let traces = QueryTraces::load(&server.admin).await?;
        let is_upgrade = traces.has_any(&server.metastore().engine.application_id(""));
        let read = |names: &Json| {
            Ok(names.elements().iter().filter_map(Json::as_str).map(str::to_owned).collect())
        };
        let sources: BTreeSet<_> = memory.get(EARLIER_SOURCES, read).await?.unwrap_or_else(|| {
            file.iter().filter(|_| is_upgrade).filter_map(declared_name).cloned().collect()
        });
        memory.set(EARLIER_SOURCES.to_owned(), strings(&sources)).await?;
        Ok(Self { traces, sources })
    }

    /// Returns how a statement has run. `engine` has the catalog before the statement.
    pub async fn find(
        &self,
        memory: &Memory<'_>,
        engine: &Engine,
        command: &Command,
    ) -> Result<EarlierRun, ApiError> {
        let Command::Statement(parsed) = command else { return Ok(EarlierRun::Never) };
        let query = engine.provisional_plan(parsed).query;
        let application = query.map(|query| engine.application_id(&query.id));
        if let Some(application) = application.filter(|id| self.traces.has_run(id)) {
            let choices = memory.get(&choices_key(&application), QueryChoices::from_json).await?;
            return Ok(choices.map_or(EarlierRun::EarlierRelease, EarlierRun::With));
        }
        let is_earlier = declared_name(command).is_some_and(|name| self.sources.contains(name));
        Ok(if is_earlier { EarlierRun::EarlierRelease } else { EarlierRun::Never })
    }
}

/// Stores the choices of a plan's query, unless an earlier release has made them.
pub(super) async fn remember(
    memory: &Memory<'_>,
    earlier: EarlierRun,
    plan: &StatementPlan,
) -> Result<(), ApiError> {
    match &plan.query {
        Some(QueryPlan { application_id: Some(application), standard: None, choices, .. })
            if earlier != EarlierRun::EarlierRelease =>
        {
            memory.set(choices_key(application), choices.to_json()).await
        }
        _ => Ok(()),
    }
}

fn declared_name(command: &Command) -> Option<&String> {
    let Command::Statement(parsed) = command else { return None };
    let Statement::Create(create) = &parsed.statement else { return None };
    Some(&create.name)
}

/// The keys for columns contain spaces, so they cannot collide with this one.
fn choices_key(application: &str) -> String {
    format!("choices/{application}")
}
