//! Binds the `WITH` clause. Its names have the scopes that [`Query::references`] gives them.

use std::collections::BTreeSet;

use super::{Binder, Level, Selection};
use crate::error::Result;
use crate::parser::syntax::{NamedQuery, Query};
use crate::standard::{error_at, unsupported};

impl Binder<'_> {
    /// Adds the queries of a `WITH` clause to the names in scope.
    pub(super) fn with_clause(&mut self, query: &Query) -> Result<()> {
        let mut names = BTreeSet::new();
        let mut written = query.with.iter().filter(|named| !named.is_view);
        if let Some(named) = written.find(|named| !names.insert(&named.name)) {
            return Err(error_at(named.location, format!("WITH defines {} twice.", named.name)));
        }
        let (ordered, recursive) = query.with_queries();
        for named in ordered {
            let is_known = self.graph.planner.catalog.sources.contains_key(&named.name)
                || self.named.iter().any(|(name, _)| *name == named.name);
            if !is_known && named.query.sources().any(|name| name == named.name) {
                let message = format!("{} can read itself only in WITH RECURSIVE.", named.name);
                return Err(error_at(named.location, message));
            }
            let selection = self.named_query(named)?;
            self.named.push((named.name.clone(), selection));
        }
        self.with_recursive(recursive)
    }

    /// Binds the queries of `WITH RECURSIVE`, each after the others that it reads.
    fn with_recursive(&mut self, queries: &[NamedQuery]) -> Result<()> {
        if let Some(first) = queries.first().filter(|_| self.graph.is_continuous()) {
            let construct = "WITH RECURSIVE in a materialized view or a subscription";
            return unsupported(first.location, construct, "Use it in a SELECT without EMIT.");
        }
        let mut unbound: BTreeSet<_> = queries.iter().map(|named| &named.name[..]).collect();
        let mut waiting: Vec<(_, BTreeSet<_>)> =
            queries.iter().map(|named| (named, named.query.sources().collect())).collect();
        while let Some((first, _)) = waiting.first() {
            let ready = waiting.iter().position(|(named, sources)| {
                sources.intersection(&unbound).all(|name| *name == named.name)
            });
            let Some(index) = ready else {
                let construct = "Mutual recursion between WITH queries";
                return unsupported(first.location, construct, "Combine them into one query.");
            };
            let (named, sources) = waiting.remove(index);
            let selection = if sources.contains(&named.name[..]) {
                self.recursive_query(named)?
            } else {
                self.named_query(named)?
            };
            self.named.push((named.name.clone(), selection));
            unbound.remove(&named.name[..]);
        }
        Ok(())
    }

    fn named_query(&mut self, named: &NamedQuery) -> Result<Selection> {
        let zone = self.zone_of(named).or_else(|| self.view_zone.clone());
        let outer = std::mem::replace(&mut self.view_zone, zone);
        let selection = self.query(&named.query, Level::Subquery);
        self.view_zone = outer;
        let mut selection = selection.map_err(|error| {
            if named.is_view {
                error.context(&format!("In the definition of view {}: ", named.name))
            } else {
                error
            }
        })?;
        selection.rename(&named.columns, named.location)?;
        // The stored text of an older view can have these names in uppercase, in quotes.
        for field in
            selection.fields.iter_mut().filter(|_| named.is_view && self.graph.is_postgresql())
        {
            field.synonym.get_or_insert_with(|| field.name.to_uppercase());
        }
        Ok(selection)
    }
}
