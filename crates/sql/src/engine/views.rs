//! `CREATE VIEW`, `CREATE MATERIALIZED VIEW` and `DROP VIEW`.
//!
//! A materialized view has no separate engine. It uses the standard planner and the batch executor,
//! with standard SQL's expressions and exactly-once processing. `standard::views` rejects a view
//! that cannot be maintained. `catalog::views` expands a plain view into a `WITH` query.

mod earlier_records;
mod earlier_rules;
pub(super) mod notices;
mod replacement;
mod sink;

use std::sync::Arc;

use super::{Engine, PersistentQuery, StandardLayout, StatementOutcome, TopicSize};
use crate::catalog::{Catalog, PlainView, Source};
use crate::datetime::zone_name;
use crate::error::{Error, Result, refuse};
use crate::parser::syntax::{CreateView, Emit, NamedQuery, Query};
use crate::planner::Planner;
use crate::rules::{Language, Rules};
use crate::standard::{self, Plan};
use crate::types::{Column, SqlType};
use crate::undeclared::with_used_fields;

/// Starts the ID of a materialized view's query.
pub const QUERY_PREFIX: &str = "VIEW";

/// A view's query with everything that it reads.
struct ResolvedQuery {
    /// The query with the definitions of its plain views.
    query: Query,
    /// The catalog, with the inferred sources.
    catalog: Catalog,
    inferred: Vec<Arc<Source>>,
}

impl Engine {
    pub(super) fn create_view(
        &mut self,
        create: &CreateView,
        text: &str,
    ) -> Result<StatementOutcome> {
        if self.keeps_existing(create)? {
            return Ok(StatementOutcome::Done);
        }
        self.check_shown_name(&create.name)?;
        if create.is_materialized {
            return self.create_materialized(create).map(Box::new).map(StatementOutcome::Query);
        }
        let named = |create: &CreateView| NamedQuery {
            name: create.name.clone(),
            columns: create.columns.clone(),
            query: create.query.clone(),
            location: create.query.location,
            is_view: true,
        };
        let earlier = create.earlier.as_deref().map(named);
        // A stored view stays readable if only the grammar of its release accepts it.
        let is_only_earlier =
            create.query.refusal.is_some() && self.view_rules() != Rules::Postgresql;
        let mut definition =
            earlier.clone().filter(|_| is_only_earlier).unwrap_or_else(|| named(create));
        if let Some(earlier) = earlier.as_ref().filter(|_| self.view_rules() != Rules::Postgresql) {
            earlier_rules::keep_generated_names(&mut definition.query, &earlier.query);
        }
        if !self.is_replay() {
            self.check_plain(&definition)?;
        }
        let zone = zone_name(&self.settings).to_owned();
        let view = PlainView { definition, earlier, zone, statement: format!("{text};") };
        let view = Arc::new(view);
        if !self.is_replay() {
            self.check_plain_readers(&view)?;
        }
        self.catalog.plain_views.insert(create.name.clone(), view);
        Ok(StatementOutcome::Done)
    }

    /// Rejects a name that is in use. Returns true if `IF NOT EXISTS` makes the statement a no-op.
    fn keeps_existing(&self, create: &CreateView) -> Result<bool> {
        let name = &create.name;
        let requested = if create.is_materialized { "materialized view" } else { "view" };
        let Some(existing) = self.catalog.type_name(name) else { return Ok(false) };
        if create.if_not_exists {
            return Ok(true);
        }
        if !create.or_replace || existing != requested {
            refuse!(
                DuplicateTable,
                "Cannot add {requested} '{name}': A {existing} with the same name already exists"
            );
        }
        Ok(false)
    }

    fn check_plain(&self, view: &NamedQuery) -> Result<()> {
        let name = &view.name;
        if view.query.emit.is_some() {
            refuse!("CREATE VIEW cannot have EMIT. Add it to a query that reads the view.");
        }
        let resolved = self.resolve(&view.query, &self.inferred_for(&view.query));
        if resolved.names().any(|read| read == name) {
            refuse!("The view {name} cannot read itself. Give it another name.");
        }
        let mut readers = self.running.values().filter(|query| query.reads.contains(name));
        if let Some(reader) = readers.next()
            && self.catalog.plain_views.get(name).is_some_and(|old| old.definition != *view)
        {
            refuse!(
                "Cannot replace {name}, because the materialized view {0} reads it. Create a view \
                 with another name, and replace {0} with a query that reads the new view.",
                reader.writes
            );
        }
        self.plain_view_columns(view).map(drop)
    }

    /// Rejects the replacement of a plain view if another plain view would become invalid.
    fn check_plain_readers(&self, view: &Arc<PlainView>) -> Result<()> {
        let name = &view.definition.name;
        if !self.catalog.plain_views.contains_key(name) {
            return Ok(());
        }
        let mut changed = self.clone();
        changed.catalog.plain_views.insert(name.clone(), Arc::clone(view));
        self.check_plain_views(&changed, &format!("replace {name}"), name)
    }

    /// Rejects a change of `name` that makes another plain view invalid.
    pub(super) fn check_plain_views(&self, changed: &Self, change: &str, name: &str) -> Result<()> {
        for other in self.catalog.plain_views.values().map(|other| &other.definition) {
            if other.name != name
                && self.plain_view_columns(other).is_ok()
                && let Err(error) = changed.plain_view_columns(other)
            {
                refuse!("Cannot {change}, because the view {} would fail: {error}", other.name);
            }
        }
        Ok(())
    }

    /// Returns the current columns of a plain view.
    pub fn plain_view_columns(&self, view: &NamedQuery) -> Result<Vec<Column>> {
        let resolved = self.resolve(&view.query, &self.inferred_for(&view.query));
        let planner =
            Planner { catalog: &resolved.catalog, ..self.finite_planner(Language::Postgresql) };
        let plan = match standard::plan_one_time(&resolved.query, &planner) {
            Ok(plan) => plan,
            // Only a materialized view can use `FOR SYSTEM_TIME`.
            Err(error) => self.plan_resolved(&resolved, &[]).or_else(|_| {
                let query = Query { emit: Some(Emit::Final), ..resolved.query.clone() };
                standard::plan_view(&query, &planner, &[]).map_err(|_| error)
            })?,
        };
        if view.columns.len() > plan.selected {
            refuse!(
                "The column list has {} names, but there are only {} columns.",
                view.columns.len(),
                plan.selected
            );
        }
        let column = |(index, (name, kind)): (usize, &(String, SqlType))| {
            Column::value(view.columns.get(index).unwrap_or(name), kind.clone())
        };
        Ok(plan.result().columns[..plan.selected].iter().enumerate().map(column).collect())
    }

    /// Returns the syntax tree that the rules of the current statement's view apply to.
    fn under_view_rules<'c>(&self, create: &'c CreateView) -> &'c CreateView {
        let earlier = create.earlier.as_deref();
        earlier.filter(|_| self.view_rules() != Rules::Postgresql).unwrap_or(create)
    }

    fn create_materialized(&mut self, written: &CreateView) -> Result<PersistentQuery> {
        let create = self.under_view_rules(written);
        // In a queries file, a view keeps its ID when other statements are added or removed.
        let is_fixed = self.is_headless && !self.catalog.sources.contains_key(&create.name);
        let number = if is_fixed { 0 } else { self.next_query_number };
        let id = format!("{QUERY_PREFIX}_{}_{number}", create.name);
        let resolved = self.resolve(&create.query, &self.inferred_for(&create.query));
        let is_own_name = |source: &Arc<Source>| source.name == create.name;
        if resolved.inferred.iter().any(is_own_name) {
            refuse!(
                "The view {} cannot have the name of a topic that it reads. Give it another name.",
                create.name
            );
        }
        let mut plan = self.plan_resolved(&resolved, &create.columns)?;
        if let Some(replaced) = self.catalog.sources.get(&create.name) {
            self.keep_earlier_records(&mut plan, create, &resolved, replaced);
        }
        let sink = self.view_sink(create, &plan, &id, resolved.inferred.clone())?;
        if self.view_rules() == Rules::Postgresql {
            plan.check_grace_periods()?;
        }
        if let Some(replaced) = self.catalog.sources.get(&create.name) {
            self.check_view_replacement(replaced, &sink, &plan)?;
        }
        let prepared = self.prepare_standard(&id, &resolved.query, plan)?;
        self.check_kept_indexes(&sink, prepared.can_step())?;
        self.register_schemas(&sink)?;
        let query = self.build_standard(id, &resolved.query, prepared, &sink)?;
        self.register_view(&query.id, written, &resolved, &sink);
        let size = TopicSize { partitions: sink.partitions, replicas: sink.replicas };
        self.topics.entry(sink.format.topic.clone()).or_insert(size);
        self.catalog.sources.insert(create.name.clone(), Arc::new(sink));
        Ok(query)
    }

    /// Builds the query of a materialized view according to its stored plan.
    pub(super) fn restore_view(
        &mut self,
        id: String,
        written: &CreateView,
        sink: &Source,
        layout: Option<&StandardLayout>,
    ) -> Result<PersistentQuery> {
        let create = self.under_view_rules(written);
        let incomplete = || Error::new("The stored plan does not describe a materialized view.");
        let (view, layout) = sink.view.as_ref().zip(layout).ok_or_else(incomplete)?;
        self.remove_replaced_query(&sink.name);
        let resolved = self.resolve(&create.query, &view.inferred);
        let mut plan = self.plan_resolved(&resolved, &create.columns)?;
        self.restore_earlier_records(&mut plan, sink);
        let restored = self.restore_standard(&id, plan, layout)?;
        let query = self.build_standard(id, &resolved.query, restored, sink)?;
        self.register_view(&query.id, written, &resolved, sink);
        Ok(query)
    }

    /// Completes the registration of a view's query, in place of the query that it replaces.
    fn register_view(
        &mut self,
        id: &str,
        written: &CreateView,
        resolved: &ResolvedQuery,
        sink: &Source,
    ) {
        self.remove_replaced_query(&sink.name);
        let is_inferred = |name: &&str| resolved.inferred.iter().any(|topic| topic.name == *name);
        let has_earlier_rules = self.view_rules() == Rules::Standard;
        let running = self.running.get_mut(id).expect("a query is registered when it is built");
        running.has_earlier_rules = has_earlier_rules;
        if has_earlier_rules {
            running.note = earlier_rules::note(
                sink,
                &resolved.catalog.expand_views(&written.query),
                &self.functions,
            );
        }
        running.reads =
            resolved.names().filter(|name| !is_inferred(name)).map(str::to_owned).collect();
    }

    fn remove_replaced_query(&mut self, name: &str) {
        if let Some(id) = self.catalog.sources.get(name).and_then(|view| view.query.as_ref()) {
            self.running.remove(id);
        }
    }

    /// Returns the undeclared topics that a new view's query reads.
    fn inferred_for(&self, query: &Query) -> Vec<Arc<Source>> {
        let expanded = self.catalog.expand_views(query);
        let names = expanded.sources().filter(|name| !self.catalog.sources.contains_key(*name));
        let topics = names.filter_map(|name| self.inferred.get(name));
        topics.map(|topic| with_used_fields(topic, &expanded)).collect()
    }

    fn resolve(&self, query: &Query, inferred: &[Arc<Source>]) -> ResolvedQuery {
        let mut catalog = self.catalog.clone();
        catalog.sources.extend(inferred.iter().map(|topic| (topic.name.clone(), topic.clone())));
        let query = catalog.expand_views_for(query, self.view_rules()).into_owned();
        ResolvedQuery { query, catalog, inferred: inferred.to_vec() }
    }

    fn plan_resolved(&self, resolved: &ResolvedQuery, names: &[String]) -> Result<Plan> {
        let planner = Planner { catalog: &resolved.catalog, ..self.view_planner() };
        standard::plan_view(&resolved.query, &planner, names)
    }

    /// Returns the planner for a materialized view or a subscription.
    pub(super) fn view_planner(&self) -> Planner<'_> {
        Planner { rules: self.view_rules(), ..self.planner() }
    }

    /// Returns the rules of the current statement's view. A stored view keeps its rules, because a
    /// changed filter could fail to retract a row.
    pub(super) fn view_rules(&self) -> Rules {
        let is_earlier_plan = self.is_replay() && self.context.rules != Rules::Postgresql;
        if is_earlier_plan || self.context.is_from_earlier_release {
            Rules::Standard
        } else {
            Rules::Postgresql
        }
    }

    pub(super) fn drop_view(&mut self, name: &str, if_exists: bool) -> Result<StatementOutcome> {
        if self.catalog.plain_views.contains_key(name) {
            self.check_unused(name, None)?;
            self.catalog.plain_views.remove(name);
            return Ok(StatementOutcome::Done);
        }
        let Some(source) = self.catalog.sources.get(name).cloned() else {
            if if_exists {
                return Ok(StatementOutcome::Done);
            }
            refuse!(UndefinedTable, "View {name} does not exist.");
        };
        let Some(view) = &source.view else {
            let kind = super::uppercase_name(source.kind);
            refuse!("{name} is a {}, not a view. Use DROP {kind}.", source.kind.name());
        };
        self.remove_source(&source, view.owns_topic)
    }
}

impl ResolvedQuery {
    /// Returns the names of the sources and the plain views that the query reads.
    fn names(&self) -> impl Iterator<Item = &str> {
        let views = self.query.with.iter().filter(|named| named.is_view);
        self.query.sources().chain(views.map(|view| &view.name[..]))
    }
}
