//! Resolves column names, aliases and positions.

use ottla_java::similar::nearest;

use super::analytic::WINDOW_FUNCTIONS;
use super::grouping::GROUPING;
use super::items::Item;
use super::order::without_default_nulls;
use super::{Binder, one_time_only};
use crate::error::{Error, Result, SqlState, refuse};
use crate::names::are_similar;
use crate::parser::syntax::{AggregateExpr, Comparison, Expr, Location, SubqueryKind};
use crate::parser::{COPIED_TERMS_MAX, Names};
use crate::stack::ensure_stack;
use crate::standard::expressions::{find, integer, is_same, replace_columns};
use crate::standard::graph::ColumnId;
use crate::standard::{error_at, unsupported, with_location};

/// A name for a column.
#[derive(Clone, Default)]
pub(in crate::standard) struct Field {
    /// The alias of the source. Empty if it has none.
    pub source: String,
    pub name: String,
    /// A second name, such as the stored spelling of a name that is shown in lowercase. In a query
    /// of an earlier release, a subquery's `a.id` from a join is both `ID` and `A_ID`.
    pub synonym: Option<String>,
    pub column: ColumnId,
    /// Whether `*` omits the column, as it does `ROWTIME`.
    pub is_hidden: bool,
    /// Whether the name refers to another column unless it is qualified with the source.
    pub is_shadowed: bool,
    /// Whether `USING` has replaced the field, so that only `source.*` selects it.
    pub is_merged: bool,
    /// Whether an outer join can leave out the row of the field's source.
    pub is_optional: bool,
}

impl Field {
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || self.synonym.as_deref() == Some(name)
    }
}

/// Returns the entries that a name finds: by their name, by their synonym, or else, if the name has
/// no quotes, by a name that differs in case.
fn named<'n, T>(
    entries: impl Iterator<Item = T> + Clone,
    names: impl Fn(&T) -> (&'n str, Option<&'n str>),
    name: &str,
    location: Location,
) -> Vec<T> {
    let mut found: Vec<_> = entries.clone().filter(|entry| names(entry).0 == name).collect();
    if found.is_empty() {
        found.extend(entries.clone().filter(|entry| names(entry).1 == Some(name)));
    }
    if found.is_empty() && location.is_folded {
        found.extend(entries.filter(|entry| are_similar(names(entry).0, name)));
    }
    found
}

/// The names of a clause and of the enclosing queries.
pub(super) struct VisibleNames<'v> {
    scope: Scope<'v>,
    outer: &'v [Vec<Field>],
    ignores_case: bool,
}

impl VisibleNames<'_> {
    fn fields(&self) -> impl Iterator<Item = &Field> {
        self.scope.fields.iter().chain(self.outer.iter().flatten())
    }
}

impl Names for VisibleNames<'_> {
    fn has_column(&self, name: &str) -> bool {
        self.fields().any(|field| {
            field.is_named(name) || self.ignores_case && are_similar(&field.name, name)
        }) || self.scope.items.iter().any(|item| item.name == name)
    }

    fn has_source(&self, alias: &str) -> bool {
        self.fields().any(|field| {
            field.source == alias || self.ignores_case && are_similar(&field.source, alias)
        })
    }
}

/// The names that a clause can use.
#[derive(Clone, Copy)]
pub(super) struct Scope<'s> {
    pub clause: &'s str,
    pub fields: &'s [Field],
    /// The `SELECT` items. An item's name applies if no field has that name.
    pub items: &'s [Item],
    /// The location for errors that have no better one.
    pub location: Location,
}

impl Scope<'_> {
    /// Returns the alias that a qualifier names, which can differ in case.
    pub fn alias<'a>(&'a self, qualifier: &'a str) -> &'a str {
        let mut aliases = self.fields.iter().map(|field| &field.source[..]);
        let exact = aliases.clone().find(|alias| *alias == qualifier);
        exact.or_else(|| aliases.find(|alias| are_similar(alias, qualifier))).unwrap_or(qualifier)
    }

    pub fn field(
        &self,
        source: Option<&str>,
        name: &str,
        location: Location,
    ) -> Result<Option<&Field>> {
        let source = source.map(|source| self.alias(source));
        let candidates = self
            .fields
            .iter()
            .filter(|field| source.map_or(!field.is_shadowed, |source| field.source == source));
        let found =
            named(candidates, |field| (&field.name, field.synonym.as_deref()), name, location);
        if found.iter().all(|field| field.column == found[0].column) {
            return Ok(found.first().copied());
        }
        let qualified = |field: &&Field| {
            let name = field
                .synonym
                .as_ref()
                .filter(|other| !are_similar(other, &field.name))
                .unwrap_or(&field.name);
            if field.source.is_empty() { name.clone() } else { format!("{}.{name}", field.source) }
        };
        let names: Vec<_> = found.iter().map(qualified).collect();
        Err(error_at(
            location,
            format!("Column '{name}' is ambiguous. Could be {}.", names.join(" or ")),
        )
        .with_state(SqlState::AmbiguousColumn))
    }

    /// Returns the index of the `SELECT` item that a position or an unqualified name refers to.
    pub fn item(&self, expression: &Expr) -> Result<Option<usize>> {
        let Self { clause, items, .. } = self;
        if let Some(position) = integer(expression) {
            let Some(position) = usize::try_from(position)
                .ok()
                .filter(|position| (1..=items.len()).contains(position))
            else {
                let message = format!(
                    "{clause} position {position} is not in the SELECT list. Use 1 to {}.",
                    items.len()
                );
                return Err(error_at(self.location, message));
            };
            return Ok(Some(position - 1));
        }
        let Expr::Column(None, name, location) = expression else { return Ok(None) };
        let found = named(
            items.iter().enumerate(),
            |(_, item)| (&item.name, item.synonym.as_deref()),
            name,
            *location,
        );
        let mut found = found.into_iter();
        let Some((index, first)) = found.next() else { return Ok(None) };
        if found.any(|(_, other)| !is_same(&other.expression, &first.expression)) {
            return Err(error_at(
                *location,
                format!("{clause} column '{name}' is ambiguous. Use its position."),
            )
            .with_state(SqlState::AmbiguousColumn));
        }
        Ok(Some(index))
    }

    fn unresolved(&self, source: Option<&str>, name: &str, location: Location) -> Error {
        let names = self.fields.iter().map(|field| &field.name[..]).filter(|other| *other != name);
        let prefix = source.map(|source| format!("{source}.")).unwrap_or_default();
        let message = format!("{} column '{prefix}{name}' cannot be resolved.", self.clause);
        let error = error_at(location, message).with_state(SqlState::UndefinedColumn);
        match source {
            Some(source) if !self.fields.iter().any(|field| are_similar(&field.source, source)) => {
                error.with_hint(format!("'{source}' is not a valid stream/table name or alias."))
            }
            _ if name.eq_ignore_ascii_case("WINDOW_TIME") => error.with_hint(
                "Use window_end, which is a time column and 1 ms later than Flink's window_time.",
            ),
            _ => error.with_suggestion(nearest(name, names)),
        }
    }
}

impl Binder<'_> {
    pub(super) fn names<'v>(&'v self, scope: Scope<'v>) -> VisibleNames<'v> {
        VisibleNames { scope, outer: &self.outer_fields, ignores_case: self.graph.is_postgresql() }
    }

    /// Replaces names with column IDs, and turns every aggregate call into [`Expr::Aggregate`].
    pub(super) fn resolve(&mut self, expression: &Expr, scope: Scope<'_>) -> Result<Expr> {
        let resolved = self.resolve_names(expression, scope)?;
        Ok(match &self.view_zone {
            Some(zone) => self.in_zone(&resolved, zone),
            None => resolved,
        })
    }

    fn resolve_names(&mut self, expression: &Expr, scope: Scope<'_>) -> Result<Expr> {
        let functions = self.graph.planner.functions;
        expression.replace(&mut |part| match part {
            // The argument of `COUNT(*)` has no location.
            Expr::Column(None, name, location) if name == "*" && location.line == 0 => Ok(None),
            _ if let Some(other) = part.reinterpreted(&self.names(scope)) => {
                ensure_stack(|| self.resolve(&other, scope)).map(Some)
            }
            _ if let Some(other) = self.with_whole_rows(part, scope)? => {
                ensure_stack(|| self.resolve(&other, scope)).map(Some)
            }
            _ if let Some(other) = without_default_nulls(part, self.graph.planner.rules) => {
                ensure_stack(|| self.resolve(&other, scope)).map(Some)
            }
            Expr::Column(source, name, location) => {
                if let Some(field) = scope.field(source.as_deref(), name, *location)? {
                    return Ok(Some(Expr::Resolved(field.column)));
                }
                if let Some(index) = scope.item(part)? {
                    return self.copy(&scope.items[index].expression).map(Some);
                }
                for fields in self.outer_fields.iter().rev() {
                    let outer = Scope { fields, ..scope };
                    if let Some(field) = outer.field(source.as_deref(), name, *location)? {
                        return Ok(Some(Expr::Outer(field.column)));
                    }
                }
                if source.is_none()
                    && name == "user"
                    && location.is_folded
                    && functions.is_known("CURRENT_USER")
                {
                    return Ok(Some(Expr::call("CURRENT_USER", [])));
                }
                // A query of an earlier release can read a view whose names are in lowercase.
                let folded = Location { is_folded: true, ..*location };
                if !self.graph.is_postgresql()
                    && !name.contains(char::is_lowercase)
                    && let Some(field) = scope.field(source.as_deref(), name, folded)?
                {
                    return Ok(Some(Expr::Resolved(field.column)));
                }
                self.missing_column = Some(name.clone());
                Err(scope.unresolved(source.as_deref(), name, *location))
            }
            Expr::Call(name, arguments) if functions.is_aggregate(name) || name == GROUPING => {
                let arguments =
                    arguments.iter().map(|argument| ensure_stack(|| self.resolve(argument, scope)));
                let call =
                    AggregateExpr::new(name, arguments.collect::<Result<_>>()?, scope.location);
                Ok(Some(Expr::Aggregate(Box::new(call))))
            }
            Expr::Over(over) if over.window.is_some() && scope.clause != "SELECT" => unsupported(
                over.call.location,
                &format!("A named window in {}", scope.clause),
                "Select the call with an alias, and use the alias.",
            ),
            Expr::Over(over) if let Some(window) = &over.window => Err(error_at(
                over.call.location,
                format!("The WINDOW clause does not define {window}."),
            )),
            Expr::Call(name, _) if !functions.is_known(name) => match &name[..] {
                "TUMBLE" | "HOP" | "SESSION" => unsupported(
                    scope.location,
                    &format!("{name} in {}", scope.clause),
                    &format!("Write FROM TABLE({name}(TABLE s, DESCRIPTOR(time), ...))."),
                ),
                _ if WINDOW_FUNCTIONS.iter().any(|(function, _)| function == name) => unsupported(
                    scope.location,
                    &format!("{name} without OVER"),
                    "Add OVER (ORDER BY ...).",
                ),
                "ANY" | "ALL" | "SOME" => unsupported(
                    scope.location,
                    &format!("This use of {name} with an array"),
                    "Put it after a comparison, or use a subquery with UNNEST.",
                ),
                "ROLLUP" | "CUBE" => {
                    let construct = format!("{name} in an expression");
                    unsupported(scope.location, &construct, "Use it as an element of GROUP BY.")
                }
                _ => Err(with_location(scope.location, functions.unknown_function_error(name))),
            },
            Expr::Subquery(subquery) if self.graph.is_relational() => {
                ensure_stack(|| self.bind_subquery(subquery, scope)).map(Some)
            }
            Expr::Subquery(subquery)
                if !matches!(
                    subquery.kind,
                    SubqueryKind::Exists | SubqueryKind::Any(Comparison::Equal)
                ) =>
            {
                one_time_only(
                    subquery.location,
                    subquery.name(),
                    "Move it to the FROM clause and join it",
                )
            }
            Expr::Subquery(test) if scope.clause != "WHERE" => unsupported(
                test.location,
                &format!("{} outside WHERE", test.name()),
                "Move the condition to WHERE, if necessary in an outer query.",
            ),
            Expr::Subquery(test) => unsupported(
                test.location,
                &format!("{} inside OR or another expression", test.name()),
                "Join it to the other terms of WHERE with AND.",
            ),
            Expr::Aggregate(call) if !functions.is_aggregate(&call.name) => {
                let construct = format!("DISTINCT, ORDER BY or FILTER with {}", call.name);
                unsupported(call.location, &construct, "Only aggregate functions accept them.")
            }
            _ => Ok(None),
        })
    }

    /// Resolves an expression that is evaluated for each input row.
    pub(super) fn resolve_scalar(&mut self, expression: &Expr, scope: Scope<'_>) -> Result<Expr> {
        let resolved = self.resolve(expression, scope)?;
        check_scalar(&resolved, scope.clause)?;
        Ok(resolved)
    }

    /// Copies an expression that the query uses again without repeating its text.
    pub(super) fn copy(&mut self, expression: &Expr) -> Result<Expr> {
        expression.visit(&mut |_| self.copied_terms += 1);
        if self.copied_terms > COPIED_TERMS_MAX {
            refuse!(
                "The query is too large after expanding its aliases. Compute them in a subquery."
            );
        }
        Ok(replace_columns(expression, Expr::Resolved))
    }
}

/// Rejects aggregate functions and `OVER`.
pub(super) fn check_scalar(expression: &Expr, clause: &str) -> Result<()> {
    let found = find(expression, |part| match part {
        Expr::Aggregate(call) => {
            Some((format!("The aggregate function {}", call.name), call.location))
        }
        Expr::Over(over) if over.is_row_number() => {
            Some((over.call.name.clone(), over.call.location))
        }
        Expr::Over(over) => Some((format!("{}(...) OVER", over.call.name), over.call.location)),
        _ => None,
    });
    found.map_or(Ok(()), |(name, location)| {
        unsupported(
            location,
            &format!("{name} in {clause}"),
            "Select it in a subquery, and use that column.",
        )
    })
}
