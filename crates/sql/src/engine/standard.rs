//! Builds the persistent queries of the batch executor, and keeps them from reading state that
//! another plan wrote.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use twox_hash::XxHash3_64;

use super::environment::{configure_steps, configure_view};
use super::explain::STANDARD_HEADING;
use super::views::QUERY_PREFIX;
use super::views::notices::lasting_state;
use super::{Engine, PersistentQuery, RunningQuery, StandardLayout};
use crate::catalog::Source;
use crate::error::{Error, Result, refuse};
use crate::executor::result::result_sink;
use crate::executor::{FAILURE_TOPIC_SUFFIX, KeySerde, PhysicalPlan, SteppedView, with_expiry};
use crate::parser::syntax::{Query, SourceKind};
use crate::parser::without_needless_quotes;
use crate::rules::Rules;
use crate::standard::Plan;
use crate::standard::plan::{Operation, Scan};
use crate::topology::Materialization;
use crate::types::column_list;

/// Precedes the plan's hash in the application ID of a query whose plan is not stored. The names of
/// its internal topics then show which plan wrote them.
pub(super) const HASH_MARKER: &str = "_plan_";

/// A standard query that has passed all checks.
pub(super) struct StandardQuery {
    plan: Plan,
    physical: PhysicalPlan,
    layout: StandardLayout,
    application_id: String,
}

impl StandardQuery {
    pub(super) fn has_state(&self) -> bool {
        self.layout.state_hash.is_some()
    }

    pub(super) fn can_step(&self) -> bool {
        self.physical.can_step()
    }
}

impl Engine {
    /// Lays out a new query, and checks that it can use any state that exists under its ID.
    pub(super) fn prepare_standard(
        &self,
        id: &str,
        query: &Query,
        plan: Plan,
    ) -> Result<StandardQuery> {
        self.check_standard_settings()?;
        // One thread runs all tasks of such a view, so more of them would only exchange rows.
        let is_stepped =
            self.cuts.is_some() && PhysicalPlan::new(&plan, 1, &self.settings)?.can_step();
        let tasks = self
            .earlier_topics(id, HASH_MARKER)
            .find(|(topic, _)| !topic.ends_with(FAILURE_TOPIC_SUFFIX))
            .map(|(_, partitions)| partitions)
            .or(is_stepped.then_some(1))
            .or_else(|| plan.sources().map(|source| self.partition_count(source)).max());
        let mut new = self.lay_out(id, plan, tasks.unwrap_or(1))?;
        if self.is_headless
            // Even without state, a view's rows depend on its whole history.
            && let Some(state_hash) =
                new.layout.state_hash.as_deref().or(id.starts_with(QUERY_PREFIX).then_some(""))
        {
            // An edited statement can have the same layout.
            let inputs =
                if id.starts_with(QUERY_PREFIX) { identity(&new.plan) } else { String::new() };
            let is_current = id.starts_with(QUERY_PREFIX) && self.view_rules() == Rules::Postgresql;
            let text = if is_current { format!("{query} 2") } else { earlier_text(query) };
            let hash = hash(&format!("{state_hash} {text}{inputs}"));
            new.application_id = format!("{}{HASH_MARKER}{hash}", new.application_id);
            let mut topics =
                self.earlier_topics(id, HASH_MARKER).chain(self.earlier_topics(id, "-"));
            if let Some((topic, _)) =
                topics.find(|(topic, _)| !topic.starts_with(&new.application_id))
            {
                refuse!(
                    "Query {id} has run with a different plan, and cannot use its state in the topic {topic}. \
                     To start it with empty state, give the query another name in the queries file. \
                     The topics of its current plan start with {}",
                    new.application_id
                );
            }
        }
        Ok(new)
    }

    /// Lays out a query according to its stored plan.
    pub(super) fn restore_standard(
        &self,
        id: &str,
        plan: Plan,
        stored: &StandardLayout,
    ) -> Result<StandardQuery> {
        let restored = self.lay_out(id, plan, stored.tasks)?;
        if restored.layout != *stored {
            refuse!(
                "This release plans query {id} differently from the release that created it, and cannot use its \
                 state. Start that release again, or terminate the query and create it again."
            );
        }
        Ok(restored)
    }

    fn lay_out(&self, id: &str, plan: Plan, tasks: i32) -> Result<StandardQuery> {
        let physical = PhysicalPlan::new(&plan, tasks, &self.settings)?;
        let has_sort_keys = plan.fails_rows && plan.result().kind == SourceKind::Table;
        let result_keys = if has_sort_keys { "\nresult by sort keys" } else { "" };
        let state_hash =
            physical.is_stateful().then(|| hash(&(physical.state_layout() + result_keys)));
        let layout = StandardLayout { tasks, state_hash };
        Ok(StandardQuery { plan, physical, layout, application_id: self.application_id(id) })
    }

    /// For a query whose plan is not stored, returns the names and partition counts of the topics
    /// that start with its application ID and `separator`.
    pub(super) fn earlier_topics(
        &self,
        id: &str,
        separator: &str,
    ) -> impl Iterator<Item = (&str, i32)> {
        let prefix = format!("{}{separator}", self.application_id(id));
        let topics = self
            .topics
            .iter()
            .filter(move |(name, _)| self.is_headless && name.starts_with(&prefix));
        topics.map(|(name, size)| (&name[..], size.partitions))
    }

    /// Builds a query's topology and registers the query.
    pub(super) fn build_standard(
        &mut self,
        id: String,
        query: &Query,
        prepared: StandardQuery,
        sink: &Source,
    ) -> Result<PersistentQuery> {
        let StandardQuery { plan, physical, layout, application_id } = prepared;
        let to_error = |error: ottla_streams_core::Error| Error::new(error.message().to_owned());
        let (_, mut config) = self.new_application(&id)?;
        config.set("application.id", &application_id[..]);
        let mut environment = self.environment(&id)?;
        if sink.view.is_some() {
            configure_view(&mut config, &mut environment);
        }
        let result = result_sink(&plan, sink, &environment).map_err(to_error)?;
        let retention_ms =
            self.context.replay.as_ref().and_then(|replay| replay.window_retention_ms);
        let result = with_expiry(result, &plan, retention_ms);
        physical.apply_defaults(&mut config);
        let failure_topic =
            plan.fails_rows.then(|| format!("{application_id}{FAILURE_TOPIC_SUFFIX}"));
        let stepped =
            self.stepped_view(&plan, sink, &application_id).filter(|_| physical.can_step());
        if stepped.is_some() {
            configure_steps(&mut config);
        }
        let built = physical.topology(&environment, result, failure_topic, stepped.as_ref());
        let (topology, monitor) = built.map_err(to_error)?;
        environment.install_gates(&topology, &mut config).map_err(to_error)?;
        let materialization = match sink.kind {
            SourceKind::Table => Some(Materialization::for_standard(
                sink,
                physical.result_partitioner(),
                &self.schemas,
            )?),
            SourceKind::Stream => None,
        };
        let explanation = explanation(query, &plan, &physical, sink);
        let running = RunningQuery {
            application_id,
            reads: query.sources().map(str::to_owned).collect(),
            writes: sink.name.clone(),
            explanation,
            materialization,
            note: None,
            has_earlier_rules: false,
            used_columns: used_view_columns(&plan),
            uses_watermark: physical.uses_watermark(),
            can_step: physical.can_step(),
            standard: Some(layout),
        };
        self.running.insert(id.clone(), running);
        self.layouts.remove(&id);
        self.next_query_number += 1;
        let topics: BTreeSet<_> =
            plan.sources().map(|source| source.format.topic.clone()).collect();
        let has_aggregate =
            plan.nodes.iter().any(|node| matches!(node.operation, Operation::Aggregate(_)));
        Ok(PersistentQuery {
            id,
            source_topics: topics.into_iter().collect(),
            sink_topic: sink.format.topic.clone(),
            topology,
            config,
            monitor,
            has_aggregate,
        })
    }

    fn stepped_view(
        &self,
        plan: &Plan,
        sink: &Source,
        application_id: &str,
    ) -> Option<SteppedView> {
        let result = plan.result();
        let key = result.key.clone().filter(|_| sink.kind == SourceKind::Table);
        Some(SteppedView {
            cuts: self.cuts.clone()?,
            on_error: sink.view.as_ref()?.on_error,
            writer: application_id.into(),
            topic: sink.format.topic[..].into(),
            keys: Arc::new(KeySerde::new(plan, sink)),
            key,
        })
    }
}

fn explanation(query: &Query, plan: &Plan, physical: &PhysicalPlan, sink: &Source) -> String {
    let columns = column_list(&sink.columns);
    if sink.view.is_none() {
        return format!("{STANDARD_HEADING}\n{query}\n\nResult: {columns}\n{physical}");
    }
    let state = lasting_state(plan).map(|state| format!("\n{state}\n")).unwrap_or_default();
    let query = without_needless_quotes(format!("{query:#}"));
    format!("{STANDARD_HEADING}\n{query}\n\nResult: {columns}\n{physical}{state}")
}

/// Returns the names of the columns that a plan reads from each materialized view.
fn used_view_columns(plan: &Plan) -> BTreeMap<String, BTreeSet<String>> {
    let mut used = BTreeMap::<_, BTreeSet<_>>::new();
    for node in &plan.nodes {
        if let Operation::Scan(Scan { source, columns }) = &node.operation
            && source.view.is_some()
        {
            let values = source.value().enumerate().filter(|(index, _)| columns.contains(index));
            let names = values.map(|(_, column)| column.name.clone());
            used.entry(source.name.clone()).or_default().extend(names);
        }
    }
    used
}

fn hash(text: &str) -> String {
    format!("{:016x}", XxHash3_64::oneshot(text.as_bytes()))
}

/// Describes what a view's rows depend on besides its query: its sources' topics, and its columns.
fn identity(plan: &Plan) -> String {
    let topics = plan.sources().map(|source| source.format.topic.clone());
    let columns = plan.result().columns.iter().map(|(name, kind)| format!("{name} {kind}"));
    topics.chain(columns).collect::<Vec<_>>().join(",")
}

/// Returns a query as release 0.4.0 printed it, which determines the topics of a query in a file.
/// That release did not tell a lowest NULL from the default.
fn earlier_text(query: &Query) -> String {
    let text = query.to_string().replace(" DESC NULLS LAST", " DESC");
    let parts = text.split(" DESC NULLS FIRST").map(|part| part.replace(" NULLS FIRST", ""));
    parts.collect::<Vec<_>>().join(" DESC NULLS FIRST")
}
