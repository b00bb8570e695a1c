//! The definitions of views, and their expansion in queries.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Catalog, Source};
use crate::parser::syntax::{NamedQuery, Query};
use crate::row_error::OnError;
use crate::rules::Rules;
use crate::stack::ensure_stack;

/// A named subquery without state.
#[derive(Clone, Debug, PartialEq)]
pub struct PlainView {
    /// The view as a `WITH` query.
    pub definition: NamedQuery,
    /// The definition for the materialized views that release 0.4.0 has created.
    pub earlier: Option<NamedQuery>,
    /// The time zone in which the view was created.
    pub zone: String,
    /// The text of the statement that created the view.
    pub statement: String,
}

/// The properties that a materialized view has in addition to those of a stream or table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MaterializedView {
    /// The meaning of the key columns.
    pub key: ViewKey,
    /// Whether the view created its topic, and therefore deletes it.
    pub owns_topic: bool,
    /// Whether a failed row makes reading the view fail. The query counts such rows in either case.
    pub on_error: OnError,
    /// The topics that the view reads without a declaration, with the columns that it inferred.
    pub inferred: Vec<Arc<Source>>,
}

/// The values in the record keys of a materialized view.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViewKey {
    /// Columns of the query, which need not be selected, or a constant for a single row.
    Columns,
    /// A string that identifies one copy of a row.
    Opaque,
}

impl Catalog {
    /// Returns the lowercase name of the type of the stream, table or view with this name.
    pub fn type_name(&self, name: &str) -> Option<&'static str> {
        let source = self.sources.get(name).map(|source| source.type_name());
        source.or(self.plain_views.contains_key(name).then_some("view"))
    }

    /// Returns a query that has the definitions of the plain views that it reads, directly or not,
    /// at the start of its `WITH` clause.
    pub fn expand_views<'q>(&self, query: &'q Query) -> Cow<'q, Query> {
        self.expand_views_for(query, Rules::Postgresql)
    }

    /// Like [`expand_views`](Self::expand_views), for a query that has these rules.
    pub(crate) fn expand_views_for<'q>(&self, query: &'q Query, rules: Rules) -> Cow<'q, Query> {
        let mut definitions = Vec::new();
        self.collect_definitions(query, rules, &mut BTreeSet::new(), &mut definitions);
        if definitions.is_empty() {
            return Cow::Borrowed(query);
        }
        let mut expanded = query.clone();
        expanded.with.splice(0..0, definitions.into_iter().cloned());
        Cow::Owned(expanded)
    }

    /// Adds each view after the views that it reads.
    fn collect_definitions<'c>(
        &'c self,
        query: &Query,
        rules: Rules,
        visited: &mut BTreeSet<&'c str>,
        definitions: &mut Vec<&'c NamedQuery>,
    ) {
        for view in query.sources().filter_map(|name| self.plain_views.get(name)) {
            let earlier = view.earlier.as_ref().filter(|_| rules != Rules::Postgresql);
            let definition = earlier.unwrap_or(&view.definition);
            if visited.insert(&definition.name) {
                ensure_stack(|| {
                    self.collect_definitions(&definition.query, rules, visited, definitions)
                });
                definitions.push(definition);
            }
        }
    }

    /// Returns the names of the plain views whose own queries read `name`.
    pub fn plain_views_reading(&self, name: &str) -> Vec<&str> {
        let views = self.plain_views.values().map(|view| &view.definition);
        let readers = views.filter(|view| view.query.sources().any(|source| source == name));
        readers.map(|view| &view.name[..]).collect()
    }
}
