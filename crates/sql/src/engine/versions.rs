//! The planning rules that depend on more than the statement: on the state of an earlier query, or on the schema registry.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Engine, PlanVersion, QueryChoices, StatementOutcome};
use crate::parser::syntax::{Parsed, Query, Statement};
use crate::plan::REPARTITION_WINDOWS;
use crate::schemas::DryRunSchemas;

impl Engine {
    /// Returns the version for the query with this ID. A replacement inherits the running query's
    /// state, and therefore its version.
    pub(super) fn plan_version(&self, id: &str) -> PlanVersion {
        let replaced = self.layouts.get(id).filter(|_| self.running.contains_key(id));
        match replaced {
            Some(replaced) if !self.is_replay() => replaced.version,
            _ => self.context.version,
        }
    }

    /// Selects the version for a statement that an earlier release has run from a queries file.
    ///
    /// When the versions lay out a query's state differently, they also name its internal topics
    /// differently, so the topics in the cluster reveal which version wrote them. A stateless
    /// statement leaves no such trace. It stays on version 1 if that version accepts it, so that an
    /// upgrade does not change its columns and formats.
    pub fn select_version_by_topics(&mut self, parsed: &Parsed) {
        self.set_headless(Some(QueryChoices::default()));
        self.context.is_from_earlier_release = true;
        if parsed.statement.query().is_none_or(is_stateless) {
            let is_accepted = self.dry_run(parsed, PlanVersion::V1).is_some();
            self.context.version = if is_accepted { PlanVersion::V1 } else { PlanVersion::LATEST };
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
        self.context.version = if ran_earlier { PlanVersion::V1 } else { PlanVersion::LATEST };
    }

    /// Prepares for a statement of a queries file whose choices are not stored. A view keeps the
    /// rules of release 0.4.0 if the cluster has the topics that it gets under those rules.
    pub fn select_view_rules(&mut self, parsed: &Parsed) {
        self.set_headless(None);
        if !matches!(parsed.statement, Statement::CreateView(_)) {
            return;
        }
        self.context.is_from_earlier_release = true;
        self.context.is_from_earlier_release = match self.dry_run(parsed, PlanVersion::LATEST) {
            Some(StatementOutcome::Query(query)) => {
                self.topics.keys().any(|topic| topic.starts_with(query.config.application_id()))
            }
            _ => false,
        };
    }

    /// Makes a windowed aggregation repartition its source if the key schema has several versions,
    /// unless the user has configured this explicitly. Equal keys with different schema IDs land in
    /// different partitions. The plan stores the decision.
    ///
    /// # Errors
    /// Returns the cause if the schema registry is unavailable.
    pub fn select_window_partitioning(&mut self, parsed: &Parsed) -> Result<(), String> {
        let Some(query) = parsed.statement.query().filter(|query| query.window.is_some()) else {
            return Ok(());
        };
        let source = query.sources().next().and_then(|name| self.catalog.sources.get(name));
        if let Some(source) = source
            && source.format.key.kind.uses_registry()
            && !self.settings.contains_key(REPARTITION_WINDOWS)
            && self.schemas.has_several_versions(&format!("{}-key", source.format.topic))?
        {
            self.settings.insert(REPARTITION_WINDOWS.to_owned(), "true".to_owned());
        }
        Ok(())
    }

    /// Returns the changelog and repartition topics for a statement's query, if it has a query
    /// under that version.
    fn internal_topics(&self, parsed: &Parsed, version: PlanVersion) -> Option<BTreeSet<Arc<str>>> {
        let StatementOutcome::Query(query) = self.dry_run(parsed, version)? else { return None };
        Some(query.topology.internal_topic_configs(&query.config).ok()?.into_keys().collect())
    }

    /// Executes a statement on a copy of the engine. Returns `None` if that version rejects it.
    fn dry_run(&self, parsed: &Parsed, version: PlanVersion) -> Option<StatementOutcome> {
        let schemas = Arc::new(DryRunSchemas::new(self.schemas.clone()));
        let mut dry_run = Self { schemas, ..self.clone() };
        dry_run.context.version = version;
        dry_run.execute(parsed).ok()
    }
}

pub(super) fn is_stateless(query: &Query) -> bool {
    query.joins.is_empty() && query.group_by.is_none()
}
