//! Column name resolution.

use std::sync::Arc;

use ottla_java::similar::nearest;

use super::{Columns, PlanVersion};
use crate::catalog::{ROW_COLUMNS, Source, WINDOW_COLUMNS};
use crate::error::{Error, Result, refuse};
use crate::parser::syntax::{Expr, Location};

/// A query's source and its alias.
#[derive(Clone)]
pub(super) struct Named {
    pub alias: String,
    pub source: Arc<Source>,
    /// Columns of the source's rows.
    pub columns: Columns,
}

/// Sources of a query.
pub(super) struct Names {
    pub sources: Vec<Named>,
    /// Whether the query is windowed, so that result rows have window bounds.
    pub has_windows: bool,
    /// Name of the join's synthetic key column, if any.
    pub synthetic: Option<String>,
    /// True if `*` includes the synthetic key.
    pub selects_synthetic: bool,
    /// The rules by which the query is planned.
    pub version: PlanVersion,
    /// Whether the result goes to a client. Such a query may select system columns without an
    /// alias.
    pub is_for_client: bool,
}

impl Names {
    /// Returns a column's internal name. In a join, the name is prefixed with the source's alias.
    pub fn inner(&self, alias: &str, column: &str) -> String {
        if self.sources.len() > 1 { format!("{alias}_{column}") } else { column.to_owned() }
    }

    fn unresolved(&self, shown: &str, at: Location, clause: &str) -> Error {
        let names = self.sources.iter().flat_map(|named| &named.columns).map(|(name, _)| &name[..]);
        let column = shown.rsplit('.').next().unwrap_or(shown);
        let hint = nearest(column, names).map(|near| format!("\nDid you mean {near}?"));
        Error::new(format!(
            "Line: {}, Col: {}: {clause} column '{shown}' cannot be resolved.{}",
            at.line,
            at.column,
            hint.unwrap_or_default()
        ))
    }

    fn find(&self, source: Option<&str>, name: &str, at: Location, clause: &str) -> Result<Expr> {
        let qualified = |alias: &str| Expr::Column(Some(alias.to_owned()), name.to_owned(), at);
        if self.has_windows && WINDOW_COLUMNS.contains(&name) {
            let is_known = |source: &str| self.sources.iter().any(|named| named.alias == source);
            if source.is_none_or(is_known) {
                return Ok(Expr::Column(None, name.to_owned(), at));
            }
        }
        if let Some(alias) = source {
            let is_there = |named: &Named| {
                named.alias == alias && named.columns.iter().any(|(column, _)| column == name)
            };
            return if self.sources.iter().any(is_there) {
                Ok(qualified(alias))
            } else {
                Err(self.unresolved(&format!("{alias}.{name}"), at, clause))
            };
        }
        let has_it = |named: &&Named| named.columns.iter().any(|(column, _)| column == name);
        let found: Vec<_> = self.sources.iter().filter(has_it).collect();
        match found[..] {
            [one] => Ok(qualified(&one.alias)),
            [] if self.synthetic.as_deref() == Some(name) => {
                Ok(Expr::Column(None, name.to_owned(), at))
            }
            [] => Err(self.unresolved(name, at, clause)),
            _ => {
                let names: Vec<_> =
                    found.iter().map(|named| format!("{}.{name}", named.alias)).collect();
                Err(Error::new(format!(
                    "Exception while preparing statement: Line: {}, Col: {}: Column '{name}' is ambiguous. Could be {}.",
                    at.line,
                    at.column,
                    names.join(" or ")
                )))
            }
        }
    }

    /// Qualifies every column in an expression with its source. `clause` is used in error messages.
    pub fn qualify(&self, expression: &Expr, clause: &str) -> Result<Expr> {
        let mut unknown = None;
        expression.visit(&mut |part| {
            if let Expr::Column(Some(alias), ..) = part
                && !self.sources.iter().any(|named| named.alias == *alias)
            {
                unknown = Some(alias.clone());
            }
        });
        if let Some(alias) = unknown {
            refuse!(
                "Failed to prepare statement: '{alias}' is not a valid stream/table name or alias."
            );
        }
        expression.replace(&mut |part| match part {
            Expr::Column(None, name, _) if name == "*" => {
                // COUNT(*) counts rows.
                let alias = self.sources.first().map(|named| named.alias.clone());
                Ok(Some(Expr::Column(alias, ROW_COLUMNS[0].0.to_owned(), Location::default())))
            }
            Expr::Column(source, name, at) => {
                self.find(source.as_deref(), name, *at, clause).map(Some)
            }
            _ => Ok(None),
        })
    }

    /// Rewrites a qualified expression to use internal column names.
    pub fn inside(&self, expression: &Expr) -> Expr {
        let replaced: std::result::Result<_, std::convert::Infallible> =
            expression.replace(&mut |part| {
                Ok(match part {
                    Expr::Column(Some(alias), name, at) => {
                        Some(Expr::Column(None, self.inner(alias, name), *at))
                    }
                    _ => None,
                })
            });
        match replaced {
            Ok(expression) => expression,
        }
    }

    /// Returns the number of sources that have this column.
    pub fn count(&self, column: &str) -> usize {
        let has_it = |named: &&Named| named.columns.iter().any(|(name, _)| name == column);
        self.sources.iter().filter(has_it).count()
    }

    /// Returns the aliases of the sources that an expression refers to.
    pub fn used(&self, expression: &Expr) -> Vec<String> {
        let mut used: Vec<String> = Vec::new();
        expression.visit(&mut |part| {
            if let Expr::Column(Some(alias), ..) = part
                && !used.contains(alias)
            {
                used.push(alias.clone());
            }
        });
        used
    }
}
