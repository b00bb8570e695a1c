//! Finds what a command has changed, by comparing the state before and after it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_audit::Resource;
use ottla_sql::catalog::Source;

use super::{Metastore, ServiceState};
use crate::persistent::QueryHandle;

/// The objects of a service at one time.
pub(super) struct Snapshot {
    metastore: Arc<Metastore>,
    /// Each query, and whether it is paused.
    queries: BTreeMap<String, (Arc<QueryHandle>, bool)>,
}

impl Snapshot {
    pub(super) fn new(state: &ServiceState) -> Self {
        let metastore = state.metastore();
        let queries = state.queries.lock();
        let entry = |(id, query): (&String, &Arc<QueryHandle>)| {
            (id.clone(), (Arc::clone(query), query.is_paused()))
        };
        Self { metastore, queries: queries.iter().map(entry).collect() }
    }

    /// Returns the streams, tables, views, indexes, types, settings and queries that differ in `after`.
    pub(super) fn changes_until(&self, after: &Self) -> Vec<Resource> {
        let old = &self.metastore.engine;
        let new = &after.metastore.engine;
        let mut changes = Vec::new();
        let mut add = |kind: &str, name: &str, change: &str| {
            changes.push(Resource::new(kind, name).with_change(change));
        };
        for (name, source) in &new.catalog.sources {
            match old.catalog.sources.get(name) {
                None => add(resource_kind(source), name, "create"),
                Some(known) if known != source => add(resource_kind(source), name, "replace"),
                Some(_) => {}
            }
        }
        for (name, source) in &old.catalog.sources {
            if !new.catalog.sources.contains_key(name) {
                add(resource_kind(source), name, "drop");
            }
        }
        for (name, view) in &new.catalog.plain_views {
            match old.catalog.plain_views.get(name) {
                None => add("view", name, "create"),
                Some(known) if known != view => add("view", name, "replace"),
                Some(_) => {}
            }
        }
        let dropped = old.catalog.plain_views.keys();
        for name in dropped.filter(|name| !new.catalog.plain_views.contains_key(*name)) {
            add("view", name, "drop");
        }
        for (from, to, change) in [(new, old, "create"), (old, new, "drop")] {
            let names = from.catalog.types.keys();
            for name in names.filter(|name| !to.catalog.types.contains_key(*name)) {
                add("type", name, change);
            }
            let names = from.catalog.indexes.keys();
            for name in names.filter(|name| !to.catalog.indexes.contains_key(*name)) {
                add("index", name, change);
            }
        }
        for (name, value) in &new.settings {
            if old.settings.get(name) != Some(value) {
                add("setting", name, "set");
            }
        }
        for (id, (query, is_paused)) in &after.queries {
            match self.queries.get(id) {
                None => add("query", id, "start"),
                Some((known, _)) if !Arc::ptr_eq(known, query) => add("query", id, "replace"),
                Some((_, was_paused)) if was_paused == is_paused => {}
                Some(_) => add("query", id, if *is_paused { "pause" } else { "resume" }),
            }
        }
        for id in self.queries.keys().filter(|id| !after.queries.contains_key(*id)) {
            add("query", id, "terminate");
        }
        changes
    }
}

fn resource_kind(source: &Source) -> &'static str {
    if source.view.is_some() { "view" } else { source.kind.name() }
}
