//! Decides how long the rows of a query's result live, and warns where that may be unexpected.

use super::Engine;
use super::statement_plan::StatementPlan;
use crate::catalog::Source;
use crate::environment::ResetPolicies;
use crate::parser::property;
use crate::parser::syntax::{CreateAs, Properties, SourceKind, Statement};

impl Engine {
    /// Returns true if a statement that is about to run rebuilds a table from complete input. The keys
    /// that its query does not write again are then left over, and must be deleted.
    pub fn deletes_leftovers(&self, statement: &Statement) -> bool {
        if let Some(view) = self.replaced_view(statement) {
            return view.kind == SourceKind::Table && !self.is_headless;
        }
        self.restarted_table(statement).is_some_and(|create| self.reason_to_keep(create).is_none())
    }

    /// Returns the ID of the running query whose materialized view a statement replaces.
    pub fn replaced_view_query(&self, statement: &Statement) -> Option<String> {
        let id = self.replaced_view(statement)?.query.clone();
        id.filter(|id| self.running.contains_key(id))
    }

    fn replaced_view(&self, statement: &Statement) -> Option<&Source> {
        let Statement::CreateView(create) = statement else { return None };
        let existing = self.catalog.sources.get(&create.name)?;
        (create.or_replace && !create.if_not_exists && existing.view.is_some()).then_some(existing)
    }

    /// Returns the warnings for a statement that has this plan. The engine must not have run it yet.
    pub fn lifetime_warnings(&self, statement: &Statement, plan: &StatementPlan) -> Vec<String> {
        let mut warnings = Vec::new();
        if plan.query.is_none() {
            return warnings;
        }
        if let Some(create) = self.restarted_table(statement)
            && let Some(reason) = self.reason_to_keep(create)
        {
            warnings.push(format!(
                "The topic of {} keeps the earlier rows whose keys the new query does not write, \
                 because {reason}. Pull queries do not return those rows, but other readers do.",
                create.name
            ));
        }
        if let (Statement::CreateAs(create), Some(sink)) = (statement, &plan.source)
            && create.kind == SourceKind::Table
            && declared_retention_ms(&create.properties).is_some_and(|retention| retention >= 0)
            && sink.format.window.is_none()
        {
            warnings.push(format!(
                "RETENTION_MS does not make the rows of {} expire. It applies only to a table of \
                 windows whose topic is created with it.",
                create.name
            ));
        }
        warnings
    }

    /// Returns the statement if it replaces a table with a query that starts with empty state.
    fn restarted_table<'s>(&self, statement: &'s Statement) -> Option<&'s CreateAs> {
        let Statement::CreateAs(create) = statement else { return None };
        let existing = self.catalog.sources.get(&create.name)?;
        let is_running = existing.query.as_ref().is_some_and(|id| self.running.contains_key(id));
        let replaces = create.or_replace && !create.if_not_exists;
        (replaces && existing.kind == SourceKind::Table && !is_running).then_some(create)
    }

    /// Returns why an earlier row may be right although the replacement does not write its key.
    fn reason_to_keep(&self, create: &CreateAs) -> Option<String> {
        let existing = &self.catalog.sources[&create.name];
        let shares_topic = |name: &String| {
            let sink = self.catalog.sources.get(name);
            sink.is_some_and(|sink| {
                !sink.is_read_only && sink.format.topic == existing.format.topic
            })
        };
        let has_other_writer = self.running.values().any(|query| shares_topic(&query.writes));
        if existing.query.is_none() || has_other_writer || self.is_headless {
            return Some("another writer may own them".to_owned());
        }
        let sources = self.query_sources(&create.query);
        if let Some(stream) = sources.iter().find(|source| source.kind == SourceKind::Stream) {
            return Some(format!("the stream {} may no longer have their input", stream.name));
        }
        let resets = ResetPolicies::new(&self.settings);
        let is_complete = resets.is_ok_and(|resets| resets.is_earliest(SourceKind::Table));
        (!is_complete).then(|| "auto.offset.reset is not earliest".to_owned())
    }
}

pub(super) fn declared_retention_ms(properties: &Properties) -> Option<i64> {
    property(properties, "RETENTION_MS")?.to_string().trim().parse().ok()
}
