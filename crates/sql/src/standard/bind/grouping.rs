//! Binds `GROUP BY`: its grouping sets, and the columns that a primary key determines.
//!
//! Several grouping sets become a union of one aggregation for each set, which share their input.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use super::scope::{Scope, check_scalar};
use super::{Binder, Computed};
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::Grouping;
use crate::parser::syntax::{AggregateExpr, Expr, Location, Query, SourceKind};
use crate::stack::ensure_stack;
use crate::standard::expressions::{integer, is_same, replace_columns};
use crate::standard::graph::{ColumnId, RelationId, Role, Step};
use crate::standard::keys::named_key;
use crate::standard::{error_at, unsupported};

/// The function that tells which of its arguments a row's grouping set lacks.
pub(super) const GROUPING: &str = "GROUPING";
/// Maximum number of grouping sets of a `SELECT`. Each has its own aggregation.
const SETS_MAX: usize = 64;

/// Indexes into [`Groups::expressions`].
type Set = BTreeSet<usize>;

/// A resolved `GROUP BY` clause.
pub(super) struct Groups {
    pub expressions: Vec<Expr>,
    /// At least one grouping set.
    pub sets: Vec<Set>,
}

impl From<Vec<Expr>> for Groups {
    fn from(expressions: Vec<Expr>) -> Self {
        Self { sets: vec![(0..expressions.len()).collect()], expressions }
    }
}

impl Binder<'_> {
    /// Resolves the `GROUP BY` clause.
    pub(super) fn groups(&mut self, query: &Query, scope: Scope<'_>) -> Result<Groups> {
        let mut expressions = Vec::new();
        let elements = query.group_by.as_deref().unwrap_or_default();
        let sets = self.combined_sets(Grouping::List, elements, scope, &mut expressions)?;
        if sets.len() > 1 {
            check_distinct_items(elements, scope)?;
        }
        Ok(Groups { expressions, sets })
    }

    /// Returns the grouping sets of an element, and adds its expressions to `expressions`.
    fn sets(
        &mut self,
        element: &Expr,
        scope: Scope<'_>,
        expressions: &mut Vec<Expr>,
    ) -> Result<Vec<Set>> {
        if let Some((kind, parts)) = element.as_grouping() {
            return ensure_stack(|| self.combined_sets(kind, parts, scope, expressions));
        }
        let position = if integer(element).is_some() { scope.item(element)? } else { None };
        let group = match position {
            Some(index) => self.copy(&scope.items[index].expression)?,
            None => self.resolve(element, scope)?,
        };
        check_scalar(&group, scope.clause)?;
        expressions.push(group);
        Ok(vec![Set::from([expressions.len() - 1])])
    }

    fn combined_sets(
        &mut self,
        kind: Grouping,
        parts: &[Expr],
        scope: Scope<'_>,
        expressions: &mut Vec<Expr>,
    ) -> Result<Vec<Set>> {
        let mut sets = if kind == Grouping::Sets { Vec::new() } else { vec![Set::new()] };
        for part in parts {
            let own = self.sets(part, scope, expressions)?;
            match (kind, &own[..]) {
                // A long list of expressions must not copy its set for each of them.
                (Grouping::List, [only]) => sets.iter_mut().for_each(|set| set.extend(only)),
                (Grouping::List, _) => sets = product(&sets, &own),
                (Grouping::Rollup, [_]) => sets.extend(product(&sets[sets.len() - 1..], &own)),
                (Grouping::Cube, [_]) => sets.extend(product(&sets, &own)),
                (Grouping::Rollup | Grouping::Cube, _) => {
                    return Err(error_at(scope.location, "ROLLUP and CUBE cannot be nested."));
                }
                (Grouping::Sets, _) => sets.extend(own),
            }
            if sets.len() > SETS_MAX {
                let message = format!("GROUP BY may have {SETS_MAX} grouping sets.");
                return Err(error_at(scope.location, message));
            }
        }
        Ok(sets)
    }

    /// Makes the other columns of a table selectable if every grouping set has its primary key.
    /// Each becomes the minimum of its equal values, which keeps it out of the result's key.
    pub(super) fn aggregate_determined_columns<'e>(
        &self,
        input: RelationId,
        groups: &Groups,
        outputs: impl Iterator<Item = &'e mut Expr>,
        location: Location,
    ) {
        let determined = self.determined_columns(input, groups);
        for output in outputs.filter(|_| !determined.is_empty()) {
            let Ok(replaced) = output.replace::<Infallible>(&mut |part| {
                let is_grouped = matches!(part, Expr::Aggregate(_))
                    || groups.expressions.iter().any(|group| is_same(group, part));
                Ok(match part {
                    _ if is_grouped => Some(replace_columns(part, Expr::Resolved)),
                    Expr::Resolved(column) if determined.contains(column) => {
                        let call = AggregateExpr::new("MIN", vec![part.clone()], location);
                        Some(Expr::Aggregate(Box::new(call)))
                    }
                    _ => None,
                })
            });
            *output = replaced;
        }
    }

    /// Returns the columns of the tables whose primary keys are in every grouping set.
    fn determined_columns(&self, input: RelationId, groups: &Groups) -> BTreeSet<ColumnId> {
        let is_grouped = |column: &ColumnId| {
            let is_column = |index: &usize| groups.expressions[*index] == Expr::Resolved(*column);
            groups.sets.iter().all(|set| set.iter().any(is_column))
        };
        let mut determined = BTreeSet::new();
        let mut pending = vec![input];
        while let Some(id) = pending.pop() {
            let relation = &self.graph.relations[id];
            match &relation.step {
                Step::Scan(source, columns)
                    if source.kind == SourceKind::Table
                        && named_key(source, columns)
                            .is_some_and(|key| key.iter().all(is_grouped)) =>
                {
                    determined.extend(columns);
                }
                // Grouping sets replace some of a row's values with NULL.
                Step::Aggregate { .. } => {}
                _ => pending.extend(&relation.inputs),
            }
        }
        determined
    }

    /// Applies an aggregation once for each set of its grouping columns. `indicators` has the
    /// result and the arguments of each call to `GROUPING`.
    pub(super) fn aggregate_sets(
        &mut self,
        input: RelationId,
        step: &Step,
        sets: &[BTreeSet<ColumnId>],
        indicators: &[(ColumnId, Vec<ColumnId>)],
        location: Location,
    ) -> Result<RelationId> {
        let mut outputs = BTreeMap::<_, Vec<_>>::new();
        let mut branches = Vec::new();
        for set in sets {
            let mut step = step.clone();
            let Step::Aggregate { aggregate, results, .. } = &mut step else {
                unreachable!("the step is an aggregate")
            };
            let mut values = Vec::new();
            for &column in &aggregate.groups {
                let kind = self.graph.columns[column].kind.clone();
                let null = Expr::Cast(Box::new(Expr::Literal(Datum::Null)), kind);
                values.push((
                    column,
                    if set.contains(&column) { Expr::Resolved(column) } else { null },
                ));
            }
            aggregate.groups.retain(|column| set.contains(column));
            for result in results {
                let column = self.graph.columns[*result].clone();
                let own = self.graph.add_column(column.label, column.kind, Role::Plain);
                self.graph.columns[own].details = column.details;
                values.push((std::mem::replace(result, own), Expr::Resolved(own)));
            }
            for (result, arguments) in indicators {
                let add_bit = |bits: i32, column| 2 * bits + i32::from(!set.contains(column));
                values.push((
                    *result,
                    Expr::Literal(Datum::Integer(arguments.iter().fold(0, add_bit))),
                ));
            }
            let mut computed = Computed::new();
            for (output, value) in values {
                outputs.entry(output).or_default().push(self.column_for(value, &mut computed)?);
            }
            let rows = self.plain_reference(input, location)?;
            let groups = self.graph.add(step, vec![rows], location)?;
            branches.push(self.compute(groups, computed, location)?);
        }
        self.graph.add(Step::Union(outputs), branches, location)
    }
}

/// Rejects grouping sets that name one expression by two aliases. PostgreSQL groups them separately.
fn check_distinct_items(elements: &[Expr], scope: Scope<'_>) -> Result<()> {
    let mut named = BTreeSet::new();
    for element in elements {
        element.visit(&mut |part| {
            if let Expr::Column(None, name, location) = part
                && let Ok(None) = scope.field(None, name, *location)
            {
                named.extend(scope.item(part).ok().flatten());
            }
        });
    }
    let expression = |index: &usize| &scope.items[*index].expression;
    if named
        .iter()
        .any(|item| named.range(..item).any(|other| is_same(expression(item), expression(other))))
    {
        let construct = "A grouping set with two aliases of one expression";
        return unsupported(scope.location, construct, "Select them in a subquery.");
    }
    Ok(())
}

/// Returns the union of each left set with each right set.
fn product(left: &[Set], right: &[Set]) -> Vec<Set> {
    let unions = left.iter().flat_map(|left| right.iter().map(move |right| left | right));
    // One more than the limit is enough to exceed it.
    unions.take(SETS_MAX + 1).collect()
}
