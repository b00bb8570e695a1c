//! The circumstances under which a statement is planned.

use std::collections::BTreeMap;

use super::{Engine, QueryChoices};
use crate::rules::Rules;
use crate::version::PlanVersion;

/// Everything that determines a statement's plan, besides its text, the settings and the catalog.
/// The default applies to a new statement.
#[derive(Clone, Default)]
pub(super) struct PlanningContext {
    /// The planning rules, unless the statement replaces a running query.
    pub version: PlanVersion,
    /// The rules for the expressions of a ksqlDB statement.
    pub rules: Rules,
    /// The choices with which the statement's query has run, or `None` if it is new.
    pub choices: Option<QueryChoices>,
    /// Whether a sample has failed to show that the joined sources have the default partitioner.
    pub may_have_misplaced_keys: bool,
    /// Whether an earlier release has run the statement from a queries file.
    pub is_from_earlier_release: bool,
    /// Present if the statement was accepted before. Checks added by later releases must not
    /// reject it.
    pub replay: Option<Replay>,
}

/// The names and the retention that a stored plan assigns to its query.
#[derive(Clone, Default)]
pub(super) struct Replay {
    /// `None` in plans from earlier releases, which derive it from the query ID.
    pub application_id: Option<String>,
    /// The numbers in the names of state stores and internal topics.
    pub node_numbers: BTreeMap<String, u32>,
    /// See [`QueryPlan::window_retention_ms`](super::QueryPlan::window_retention_ms).
    pub window_retention_ms: Option<i64>,
}

impl Engine {
    pub(super) fn is_replay(&self) -> bool {
        self.context.replay.is_some()
    }

    /// Runs `operation` in another context.
    pub(super) fn in_context<T>(
        &mut self,
        context: PlanningContext,
        operation: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let outer = std::mem::replace(&mut self.context, context);
        let result = operation(self);
        self.context = outer;
        result
    }
}
