//! `EXPLAIN` for a statement. Every explanation starts with the kind of query.

use std::sync::Arc;

use super::{Engine, StatementOutcome};
use crate::error::{Result, refuse};
use crate::parser::syntax::{Parsed, Query, Statement};
use crate::processing_errors::ErrorReporter;
use crate::schemas::DryRunSchemas;
use crate::types::Column;

/// The first line of the explanation of a ksqlDB query.
pub const KSQLDB_HEADING: &str = "Kind: ksqlDB query";
/// The first line of the explanation of a standard query.
pub const STANDARD_HEADING: &str = "Kind: standard query";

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
        // A lookup is allowed even if scans are disabled.
        if query.emit.is_none() && self.reads_table(query) {
            let discard: ErrorReporter = Arc::new(|_| {});
            if let Ok(lookup) = self.pull_query(query, &discard) {
                return Ok(lookup.columns);
            }
        }
        Ok(self.explain_select(query)?.columns)
    }

    fn explain_select(&self, query: &Query) -> Result<Explanation> {
        let sources = self.catalog.expand_views(query).sources().map(str::to_owned).collect();
        if let Some(standard) = self.standard_query(query)? {
            let plan = format!("{STANDARD_HEADING}\n{query:#}\n\n{}", standard.explanation);
            return Ok(Explanation {
                columns: standard.columns,
                sources,
                topology: String::new(),
                plan,
            });
        }
        if query.emit.is_none() {
            let planned = self.finite_planner().plan_for_client(query)?;
            let plan = format!("{KSQLDB_HEADING}\n{query:#}\n\n{}", planned.rows);
            return Ok(Explanation {
                columns: planned.columns,
                sources,
                topology: String::new(),
                plan,
            });
        }
        let client = self.client_query(query, Arc::new(|_| {}))?;
        let steps = self.planner().plan_for_client(query)?.rows;
        Ok(Explanation {
            columns: client.columns,
            sources,
            topology: client.topology.describe().to_string(),
            plan: format!("{KSQLDB_HEADING}\n{query}\n\n{steps}"),
        })
    }
}
