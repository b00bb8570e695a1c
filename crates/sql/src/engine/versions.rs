//! The version of the planning rules for a query that continues with the state of an earlier one.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Engine, Outcome, PlanVersion};
use crate::parser::syntax::{Parsed, Query};
use crate::schemas::Rehearsal;

impl Engine {
    /// Returns the version for the query with this id. A replacement takes over the state of the running query, and
    /// therefore its version.
    pub(super) fn version_of(&self, id: &str) -> PlanVersion {
        let replaced = self.built.get(id).filter(|_| self.running.contains_key(id));
        match replaced {
            Some(replaced) if !self.is_replaying => replaced.version,
            _ => self.version,
        }
    }

    /// Selects the version for a statement whose plan is not stored, but whose query may have run before.
    ///
    /// Where the versions lay out a query's state differently, its internal topics have different names. So the topics in
    /// the cluster tell which version wrote them. A statement without state leaves no such trace. It keeps version 1 if that
    /// accepts it, so that its columns and formats do not change with an upgrade.
    pub fn select_version_by_topics(&mut self, parsed: &Parsed) {
        if parsed.statement.query().is_none_or(is_stateless) {
            let is_accepted = self.rehearse(parsed, PlanVersion::V1).is_some();
            self.version = if is_accepted { PlanVersion::V1 } else { PlanVersion::LATEST };
            return;
        }
        let earlier = self.internal_topics(parsed, PlanVersion::V1);
        let latest = self.internal_topics(parsed, PlanVersion::LATEST);
        let exists = |topic: &Arc<str>| self.topics.contains_key(&**topic);
        let ran_earlier = earlier.zip(latest).is_some_and(|(earlier, latest)| {
            earlier != latest
                && !earlier.is_empty()
                && earlier.iter().all(exists)
                && !latest.difference(&earlier).any(exists)
        });
        self.version = if ran_earlier { PlanVersion::V1 } else { PlanVersion::LATEST };
    }

    /// Returns the changelog and repartition topics of a statement's query, if it has a query under that version.
    fn internal_topics(&self, parsed: &Parsed, version: PlanVersion) -> Option<BTreeSet<Arc<str>>> {
        let Outcome::Query(query) = self.rehearse(parsed, version)? else { return None };
        Some(query.topology.internal_topic_configs(&query.config).ok()?.into_keys().collect())
    }

    /// Executes a statement on a copy of the engine. Returns `None` if that version rejects it.
    fn rehearse(&self, parsed: &Parsed, version: PlanVersion) -> Option<Outcome> {
        let schemas = Arc::new(Rehearsal::over(self.schemas.clone()));
        let mut trial = Self { schemas, version, ..self.clone() };
        trial.execute(parsed).ok()
    }
}

fn is_stateless(query: &Query) -> bool {
    query.joins.is_empty() && query.group_by.is_none()
}
