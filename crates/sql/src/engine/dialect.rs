//! Decides whether a new persistent query is a ksqlDB query or a standard query.
//!
//! A statement that ksqlDB accepts keeps its meaning. The decision has no side effects, and neither
//! a schema registry outage nor a rejected replacement changes it. The stored plan records it, so it
//! is never made again on replay.
//!
//! A query that the ksqlDB planner rejects can go to the standard planner. Both planners share
//! expressions, functions and formats.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Engine, PlanVersion};
use crate::catalog::Source;
use crate::error::{Error, Result};
use crate::expression::is_enabled;
use crate::parser::syntax::Query;
use crate::plan::PlannedQuery;
use crate::rules::STANDARD_SETTING;
use crate::schemas::DryRunSchemas;
use crate::standard::{self, Plan, QueryMode};

/// A persistent query's plan, from either planner.
pub(super) enum DialectPlan {
    Ksqldb(Box<PlannedQuery>),
    Standard(Plan),
}

impl Engine {
    /// Returns a query's plan and sink from the planner that is responsible for it.
    pub(super) fn plan_in_dialect(
        &self,
        id: &str,
        query: &Query,
        plan_ksqldb: impl FnOnce() -> Result<(PlannedQuery, Source)>,
        plan_standard: impl FnOnce() -> Result<(Plan, Source)>,
    ) -> Result<(DialectPlan, Source)> {
        let plan_standard =
            || plan_standard().map(|(plan, sink)| (DialectPlan::Standard(plan), sink));
        // A statement from an earlier release was either a ksqlDB query or rejected.
        let allows_standard = self.context.version == PlanVersion::LATEST
            && is_enabled(&self.settings, STANDARD_SETTING);
        if allows_standard && (query.has_standard_syntax() || self.has_run_as_standard(id)) {
            return plan_standard();
        }
        let may_be_standard = || {
            allows_standard
                && standard::uses_standard_construct(query, &self.planner(), QueryMode::Persistent)
        };
        let refusal = match plan_ksqldb() {
            Ok((planned, sink)) => match self.partition_refusal(id, query, &planned, &sink)? {
                Some(refusal) if may_be_standard() => refusal,
                _ => return Ok((DialectPlan::Ksqldb(Box::new(planned)), sink)),
            },
            Err(refusal) if may_be_standard() => refusal,
            Err(refusal) => return Err(refusal),
        };
        plan_standard().map_err(|error| both_refusals(refusal, error))
    }

    /// Returns the error that [`check_partitions`](Self::check_partitions) would give for a query.
    fn partition_refusal(
        &self,
        id: &str,
        query: &Query,
        planned: &PlannedQuery,
        sink: &Source,
    ) -> Result<Option<Error>> {
        let sources = self.query_sources(query);
        let counts: BTreeSet<_> =
            sources.iter().map(|source| self.partition_count(source)).collect();
        if counts.len() < 2 || self.is_replay() {
            return Ok(None);
        }
        let schemas = Arc::new(DryRunSchemas::new(self.schemas.clone()));
        let mut dry_run = Self { schemas, ..self.clone() };
        // The topics of earlier statements in the same request do not exist yet.
        for topic in sources.iter().map(|source| &source.format.topic) {
            dry_run.topics.extend(self.topic_size(topic).map(|size| (topic.clone(), size)));
        }
        let built = dry_run.build_query(id.to_owned(), query, planned, sink)?;
        Ok(dry_run.check_partitions(&built).err())
    }
}

/// Returns the error for a query that both planners reject. Its author may have meant either dialect.
pub(super) fn both_refusals(ksqldb: Error, standard: Error) -> Error {
    if ksqldb.message.contains(&standard.message) {
        return ksqldb;
    }
    if standard.message.contains(&ksqldb.message) {
        return standard;
    }
    Error {
        kind: ksqldb.kind,
        message: format!("{standard}\nIt is not a valid ksqlDB query either: {ksqldb}"),
    }
}
