//! Keeps the stored *standard queries* running. No new statement reaches this module.
//!
//! Releases 0.3.0 and 0.4.0 passed a `CREATE … AS` or `INSERT INTO … SELECT` that ksqlDB rejects to
//! the planner in `standard`, with ksqlDB's expressions. Such a query has a plan with a
//! [`StandardLayout`], or it is in a queries file and has left state or offsets in the cluster.

mod sink;

use super::lifetimes::declared_retention_ms;
use super::standard::{HASH_MARKER, StandardQuery};
use super::{Engine, PersistentQuery, PlanVersion, StandardLayout};
use crate::catalog::Source;
use crate::error::{Result, refuse};
use crate::parser::quoted;
use crate::parser::syntax::{CreateAs, Query, SourceKind, Statement};
use crate::standard::plan::{Operation, Windowing};
use crate::standard::{self, Plan};
use sink::fit_to_sink;

impl Engine {
    /// Builds a query according to its stored plan.
    pub(super) fn restore_stored_standard(
        &mut self,
        id: String,
        query: &Query,
        sink: &Source,
        layout: &StandardLayout,
    ) -> Result<PersistentQuery> {
        let plan = standard::plan_stored(query, &self.planner(), sink.kind)?;
        let restored = self.restore_standard(&id, fit_to_sink(plan, query, sink)?, layout)?;
        self.build_standard(id, query, restored, sink)
    }

    /// Returns true if a query of a queries file has run as a standard query. One with state has
    /// left its topics, and one without state only its offsets.
    pub(super) fn has_run_as_standard(&self, id: &str, query: &Query) -> bool {
        let is_view = |name| self.catalog.sources.get(name).is_some_and(|it| it.view.is_some());
        let is_beyond_ksqldb = query.has_standard_syntax() || query.sources().any(is_view);
        self.context.version >= PlanVersion::V3
            && (self.earlier_topics(id, HASH_MARKER).next().is_some()
                || is_beyond_ksqldb && self.context.is_from_earlier_release)
    }

    /// Plans a `CREATE … AS` of a queries file again. Returns the query and its sink.
    pub(super) fn resume_standard_create(
        &mut self,
        id: String,
        create: &CreateAs,
    ) -> Result<(PersistentQuery, Source)> {
        let plan = standard::plan_stored(&create.query, &self.planner(), create.kind)?;
        let sink = self.standard_sink(create, &plan, &id)?;
        let prepared = self.prepare_resumed(&id, &create.query, plan)?;
        self.register_schemas(&sink)?;
        Ok((self.build_standard(id, &create.query, prepared, &sink)?, sink))
    }

    /// Plans an `INSERT INTO … SELECT` of a queries file again.
    pub(super) fn resume_standard_insert(
        &mut self,
        id: String,
        query: &Query,
        sink: &Source,
    ) -> Result<PersistentQuery> {
        let plan = standard::plan_stored(query, &self.planner(), sink.kind)?;
        let prepared = self.prepare_resumed(&id, query, fit_to_sink(plan, query, sink)?)?;
        self.build_standard(id, query, prepared, sink)
    }

    /// Rejects a stateless query that was edited to have state, which makes it a new query.
    fn prepare_resumed(&self, id: &str, query: &Query, plan: Plan) -> Result<StandardQuery> {
        let prepared = self.prepare_standard(id, query, plan)?;
        if prepared.has_state() && self.earlier_topics(id, HASH_MARKER).next().is_none() {
            refuse!(
                FeatureNotSupported,
                "Query {id} has run without state, and ksqlDB cannot plan its new text. Use CREATE \
                 MATERIALIZED VIEW."
            );
        }
        Ok(prepared)
    }

    /// Rejects a ksqlDB query in place of the running standard query `id`, unless neither has state.
    pub(super) fn check_standard_replacement(&self, id: &str, is_stateless: bool) -> Result<()> {
        let layout = self.running[id].standard.as_ref();
        if is_stateless && layout.is_some_and(|layout| layout.state_hash.is_none()) {
            return Ok(());
        }
        refuse!(
            "Query is not upgradeable. A standard query can be replaced only if neither query has \
             state. Create a materialized view under another name, or run TERMINATE {}; and repeat \
             this statement to continue with empty state.",
            quoted(id)
        )
    }

    /// Returns the `RETENTION_MS` of a standard query whose table has one final row for each window.
    pub(super) fn window_retention_ms(&self, statement: &Statement) -> Option<i64> {
        let Statement::CreateAs(create) = statement else { return None };
        let retention_ms = declared_retention_ms(&create.properties)?;
        let plan = standard::plan_stored(&create.query, &self.planner(), create.kind).ok()?;
        let expires = retention_ms >= 0 && create.kind == SourceKind::Table;
        (expires && has_final_windows(&plan)).then_some(retention_ms)
    }
}

/// Returns true if each result row is written once, when a window of `TUMBLE`, `HOP` or `SESSION`
/// closes.
fn has_final_windows(plan: &Plan) -> bool {
    let mut node = plan.result();
    loop {
        match &node.operation {
            Operation::Project(_) | Operation::Filter(_) | Operation::Lookup(..) => {
                node = &plan.nodes[node.inputs[0]];
            }
            Operation::Aggregate(aggregate) => {
                return matches!(
                    aggregate.window,
                    Some(Windowing::Function(_) | Windowing::Bounds(_))
                );
            }
            operation => return matches!(operation, Operation::WindowRank(..)),
        }
    }
}
