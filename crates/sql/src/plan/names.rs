//! Column name resolution.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_java::similar::nearest;

use super::{Columns, PlanVersion, QueryChoices};
use crate::catalog::{ROW_COLUMNS, Source, WINDOW_COLUMNS};
use crate::error::{Error, Result, SqlState, refuse};
use crate::names;
use crate::parser::Names;
use crate::parser::syntax::{Expr, Location};

/// A query's source and its alias.
#[derive(Clone)]
pub(super) struct AliasedSource {
    pub alias: String,
    pub source: Arc<Source>,
    /// Columns of the source's rows.
    pub columns: Columns,
}

/// A query's sources.
pub(super) struct NameResolver {
    pub sources: Vec<AliasedSource>,
    /// Whether the query is windowed, so that result rows have window bounds.
    pub has_windows: bool,
    /// Name of the join's synthetic key column, if any.
    pub synthetic: Option<String>,
    /// True if `*` includes the synthetic key.
    pub selects_synthetic: bool,
    /// The rules used to plan the query.
    pub version: PlanVersion,
    pub choices: QueryChoices,
    /// Whether the result goes to a client. Such a query may select system columns without an
    /// alias.
    pub is_for_client: bool,
}

impl Names for NameResolver {
    fn has_column(&self, name: &str) -> bool {
        self.sources.iter().flat_map(|aliased| &aliased.columns).any(|(column, _)| column == name)
    }

    fn has_source(&self, alias: &str) -> bool {
        self.sources.iter().any(|aliased| aliased.alias == alias)
    }
}

impl NameResolver {
    /// Returns a column's internal name. In a join, the name is prefixed with the source's alias.
    pub fn internal_name(&self, alias: &str, column: &str) -> String {
        if self.sources.len() > 1 { format!("{alias}_{column}") } else { column.to_owned() }
    }

    fn unresolved_error(&self, display_text: &str, location: Location, clause: &str) -> Error {
        let names =
            self.sources.iter().flat_map(|aliased| &aliased.columns).map(|(name, _)| &name[..]);
        let column = display_text.rsplit('.').next().unwrap_or(display_text);
        Error::new(format!(
            "Line: {}, Col: {}: {clause} column '{display_text}' cannot be resolved.",
            location.line, location.column
        ))
        .with_state(SqlState::UndefinedColumn)
        .with_suggestion(nearest(column, names))
    }

    fn resolve_column(
        &self,
        source: Option<&str>,
        name: &str,
        location: Location,
        clause: &str,
    ) -> Result<Expr> {
        let qualified =
            |alias: &str| Expr::Column(Some(alias.to_owned()), name.to_owned(), location);
        if self.has_windows && WINDOW_COLUMNS.contains(&name) {
            let is_known =
                |source: &str| self.sources.iter().any(|aliased| aliased.alias == source);
            if source.is_none_or(is_known) {
                return Ok(Expr::Column(None, name.to_owned(), location));
            }
        }
        if let Some(alias) = source {
            let exists = |aliased: &AliasedSource| {
                aliased.alias == alias && aliased.columns.iter().any(|(column, _)| column == name)
            };
            return if self.sources.iter().any(exists) {
                Ok(qualified(alias))
            } else {
                Err(self.unresolved_error(&format!("{alias}.{name}"), location, clause))
            };
        }
        let has_column =
            |aliased: &&AliasedSource| aliased.columns.iter().any(|(column, _)| column == name);
        let found: Vec<_> = self.sources.iter().filter(has_column).collect();
        match found[..] {
            [one] => Ok(qualified(&one.alias)),
            [] if self.synthetic.as_deref() == Some(name) => {
                Ok(Expr::Column(None, name.to_owned(), location))
            }
            [] => Err(self.unresolved_error(name, location, clause)),
            _ => {
                let names: Vec<_> =
                    found.iter().map(|aliased| format!("{}.{name}", aliased.alias)).collect();
                refuse!(
                    AmbiguousColumn,
                    "Exception while preparing statement: Line: {}, Col: {}: Column '{name}' is ambiguous. Could be {}.",
                    location.line,
                    location.column,
                    names.join(" or ")
                )
            }
        }
    }

    /// Gives unknown names their standard meanings, or the only spelling that differs in case.
    fn reinterpret(&self, expression: &Expr) -> Expr {
        let Ok(replaced) = expression.replace::<std::convert::Infallible>(&mut |part| {
            let other = part.reinterpreted(self).map(|other| self.reinterpret(&other));
            Ok(other.or_else(|| self.respelled(part)))
        });
        replaced
    }

    fn respelled(&self, column: &Expr) -> Option<Expr> {
        let Expr::Column(source, name, location) = column else { return None };
        let spelling = |name: &String, known: BTreeSet<&str>| {
            let index = names::find(name, known.iter().copied())
                .filter(|_| !name.contains(char::is_lowercase));
            index.and_then(|index| known.into_iter().nth(index)).unwrap_or(name).to_owned()
        };
        let aliases = || self.sources.iter().map(|aliased| &aliased.alias[..]).collect();
        let source = source.as_ref().map(|source| spelling(source, aliases()));
        let sources = self
            .sources
            .iter()
            .filter(|aliased| source.as_ref().is_none_or(|source| aliased.alias == *source));
        let columns = sources.flat_map(|aliased| &aliased.columns).map(|(name, _)| &name[..]);
        let name = spelling(
            name,
            columns.chain(self.synthetic.as_deref()).chain(WINDOW_COLUMNS).collect(),
        );
        Some(Expr::Column(source, name, *location))
    }

    /// Qualifies every column in an expression with its source. `clause` is used in error messages.
    pub fn qualify(&self, expression: &Expr, clause: &str) -> Result<Expr> {
        let expression = &self.reinterpret(expression);
        let mut unknown = None;
        expression.visit(&mut |part| {
            if let Expr::Column(Some(alias), ..) = part
                && !self.sources.iter().any(|aliased| aliased.alias == *alias)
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
                let alias = self.sources.first().map(|aliased| aliased.alias.clone());
                Ok(Some(Expr::Column(alias, ROW_COLUMNS[0].0.to_owned(), Location::default())))
            }
            Expr::Column(source, name, location) => {
                self.resolve_column(source.as_deref(), name, *location, clause).map(Some)
            }
            _ => Ok(None),
        })
    }

    /// Rewrites a qualified expression to use internal column names.
    pub fn to_internal(&self, expression: &Expr) -> Expr {
        let replaced: std::result::Result<_, std::convert::Infallible> =
            expression.replace(&mut |part| {
                Ok(match part {
                    Expr::Column(Some(alias), name, location) => {
                        Some(Expr::Column(None, self.internal_name(alias, name), *location))
                    }
                    _ => None,
                })
            });
        match replaced {
            Ok(expression) => expression,
        }
    }

    /// Returns the number of sources that have this column.
    pub fn source_count(&self, column: &str) -> usize {
        let has_column =
            |aliased: &&AliasedSource| aliased.columns.iter().any(|(name, _)| name == column);
        self.sources.iter().filter(has_column).count()
    }

    /// Returns the aliases of the sources that an expression refers to.
    pub fn referenced_aliases(&self, expression: &Expr) -> Vec<String> {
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
