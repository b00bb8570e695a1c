//! `EXPLAIN` for a statement. Every explanation starts with the kind of query.

use std::sync::Arc;

use super::{Engine, SelectPlan, StatementOutcome, ViewStores, requested_language};
use crate::error::{Result, refuse};
use crate::parser::syntax::{Parsed, Query, Statement};
use crate::rules::Language;
use crate::schemas::DryRunSchemas;
use crate::types::Column;

/// The first line of the explanation of a ksqlDB query.
pub(super) const KSQLDB_HEADING: &str = "Kind: ksqlDB query";
/// The first line of the explanation of a query on the planner for PostgreSQL's language.
pub(super) const STANDARD_HEADING: &str = "Kind: standard query";

/// How a statement's query would run.
pub struct Explanation {
    /// Result columns.
    pub columns: Vec<Column>,
    /// Streams and tables that the query reads.
    pub sources: Vec<String>,
    /// The Kafka Streams topology, or an empty string if the query has none.
    pub topology: String,
    /// The kind of query, its text and its steps.
    pub plan: String,
}

impl Engine {
    /// Explains a statement that would start a query. Nothing is created.
    pub fn explain(&self, explained: &Parsed) -> Result<Explanation> {
        let schemas = Arc::new(DryRunSchemas::new(self.schemas.clone()));
        let mut dry_run = Self { schemas, ..self.clone() };
        if let Statement::Select(query) = &explained.statement {
            return dry_run.explain_select(query);
        }
        let StatementOutcome::Query(query) = dry_run.execute(explained)? else {
            refuse!("Only statements that start a query can be explained.");
        };
        let running = dry_run.running.remove(&query.id).expect("a new query is registered");
        let sink = dry_run.catalog.sources.get(&running.writes);
        Ok(Explanation {
            columns: sink.into_iter().flat_map(|sink| sink.visible_columns()).cloned().collect(),
            sources: running.reads,
            topology: query.topology.describe().to_string(),
            plan: running.explanation,
        })
    }

    /// Returns the columns that a query would return to a client.
    pub fn result_columns(&self, query: &Query) -> Result<Vec<Column>> {
        Ok(self.explain_select(query)?.columns)
    }

    fn explain_select(&self, query: &Query) -> Result<Explanation> {
        let requested = requested_language(&self.settings);
        let heading = heading(self.language(query, requested));
        let (columns, topology, plan) =
            match self.plan_select(query, requested, ViewStores::Complete)? {
                SelectPlan::Push => {
                    let client = self.client_query(query, Arc::new(|_| {}))?;
                    let steps = self.planner().plan_for_client(query)?.rows;
                    let plan = format!("{heading}\n{query}\n\n{steps}");
                    (client.columns, client.topology.describe().to_string(), plan)
                }
                SelectPlan::Store(pull) => {
                    let access = if pull.keys.is_some() { "Key lookup in" } else { "Scan of" };
                    let store = format!("the state of {} (query {})", pull.source.name, pull.query);
                    (
                        pull.columns,
                        String::new(),
                        format!("{heading}\n{query:#}\n\n{access} {store}\n"),
                    )
                }
                SelectPlan::Batch(plan) => {
                    let batch = self.batch_query(&plan)?;
                    let plan = format!("{heading}\n{query:#}\n\n{}", batch.explanation);
                    (batch.columns, String::new(), plan)
                }
            };
        let sources = self.catalog.expand_views(query).sources().map(str::to_owned).collect();
        Ok(Explanation { columns, sources, topology, plan })
    }
}

/// Returns the first line of the explanation of a query in this language.
pub fn heading(language: Language) -> &'static str {
    match language {
        Language::Ksqldb => KSQLDB_HEADING,
        Language::Postgresql => STANDARD_HEADING,
    }
}
