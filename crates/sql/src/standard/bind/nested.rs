//! Turns the subqueries in a relational query's expressions into joins.
//!
//! A subquery is bound when its names are resolved, and is attached to a relation when its value is
//! first needed. A condition that only tests for a match becomes a semi join or an anti join. For
//! any other use, the subquery's rows are summarized for each outer row, and the summary is joined.

use std::collections::{BTreeMap, BTreeSet};

use super::decorrelate::Decorrelated;
use super::guards::guards;
use super::scope::Scope;
use super::subquery::as_test;
use super::{Binder, Computed, Level};
use crate::datum::Datum;
use crate::error::{Error, Result, SqlState};
use crate::functions::SINGLE_VALUE;
use crate::parser::syntax::{
    AggregateExpr, Comparison, Expr, JoinType, Location, Subquery, SubqueryKind,
};
use crate::standard::expressions::{columns_of, has_subquery, is_same, may_fail};
use crate::standard::graph::{ColumnId, JoinStep, RelationId, Role};
use crate::standard::plan::JoinOutput;
use crate::standard::{error_at, unsupported};
use crate::types::SqlType;

/// A subquery whose names are resolved.
#[derive(Clone)]
pub(super) struct BoundSubquery {
    pub relation: RelationId,
    /// The first selected column.
    column: ColumnId,
    /// The columns of the directly enclosing query that the subquery reads.
    pub outer: BTreeSet<ColumnId>,
    /// The subquery's value, once it has been attached. An alias can use it again.
    value: Option<Expr>,
    /// The condition for the outer rows that have that value, unless all do.
    guard: Option<Expr>,
}

impl Binder<'_> {
    /// Binds a subquery that can read the fields of `scope`.
    pub(super) fn bind_subquery(&mut self, subquery: &Subquery, scope: Scope<'_>) -> Result<Expr> {
        let mut value =
            subquery.value.as_ref().map(|value| self.resolve(value, scope)).transpose()?;
        self.outer_fields.push(scope.fields.to_vec());
        let selection = self.query(&subquery.query, Level::Subquery);
        self.outer_fields.pop();
        let mut selection = selection?;
        let mut columns: Vec<_> = selection.visible().map(|field| field.column).collect();
        if columns.len() != 1 && subquery.kind != SubqueryKind::Exists {
            let construct = format!("{} of {} columns", subquery.name(), columns.len());
            return unsupported(subquery.location, &construct, "Select one column, or use EXISTS.");
        }
        columns[0] =
            self.align_strings(&mut value, &mut selection, columns[0], subquery.location)?;
        let mut outer = self.graph.outer_columns(selection.relation);
        outer.retain(|column| scope.fields.iter().any(|field| field.column == *column));
        let kind = match subquery.kind {
            SubqueryKind::Scalar => self.graph.columns[columns[0]].kind.clone(),
            SubqueryKind::Exists | SubqueryKind::Any(_) => SqlType::Boolean,
        };
        let bound = Some((self.subqueries.len(), kind));
        self.subqueries.push(BoundSubquery {
            relation: selection.relation,
            column: columns[0],
            outer,
            value: None,
            guard: None,
        });
        let result = Expr::Subquery(Box::new(Subquery {
            value,
            bound,
            query: subquery.query.clone(),
            ..*subquery
        }));
        let is_scalar = subquery.kind == SubqueryKind::Scalar;
        Ok(if is_scalar { self.with_details_of(columns[0], result) } else { result })
    }

    /// Returns true if a relation has all columns that an expression and its subqueries read.
    pub(super) fn can_evaluate(&self, expression: &Expr, input: RelationId) -> bool {
        let mut columns = columns_of([expression]);
        expression.visit(&mut |part| {
            if let Expr::Subquery(subquery) = part {
                columns.extend(&self.subqueries[index_of(subquery)].outer);
            }
        });
        columns.is_subset(&self.graph.relations[input].columns)
    }

    /// Filters a relation by conditions that can have subqueries.
    pub(super) fn apply_terms(
        &mut self,
        mut input: RelationId,
        terms: Vec<Expr>,
        location: Location,
    ) -> Result<RelationId> {
        let (nested, plain): (Vec<_>, Vec<_>) = terms.into_iter().partition(has_subquery);
        self.graph.relations[input].filters.extend(plain);
        for mut term in nested {
            // `NOT IN` also depends on whether the subquery has a NULL.
            let test = as_test(&term).filter(|(test, output)| {
                (test.kind == SubqueryKind::Exists || *output == JoinOutput::Matched)
                    && self.subqueries[index_of(test)].value.is_none()
            });
            if let Some((test, output)) = test {
                input = self.test_subquery(input, test, output, location)?;
            } else {
                input = self.attach_subqueries(input, [&mut term])?;
                self.graph.relations[input].filters.push(term);
            }
        }
        Ok(input)
    }

    fn test_subquery(
        &mut self,
        mut input: RelationId,
        test: &Subquery,
        output: JoinOutput,
        location: Location,
    ) -> Result<RelationId> {
        let mut value = test.value.clone();
        input = self.attach_subqueries(input, &mut value)?;
        let bound = self.checked_subquery(input, test)?;
        // Only the rows that pass the test remain.
        self.subqueries[index_of(test)].value =
            Some(Expr::Literal(Datum::Boolean(output == JoinOutput::Matched)));
        let equality = value
            .map(|value| self.comparison(Comparison::Equal, value, bound.column, test))
            .transpose()?;
        if let Some(mut conditions) = self.pull_up_conditions(bound.relation, &bound.outer) {
            conditions.extend(equality);
            return self.add_join(
                JoinStep::test(output, conditions),
                [input, bound.relation],
                location,
            );
        }
        let Decorrelated { outer, rows, pairs } =
            self.decorrelate(input, bound.relation, &bound.outer, None, location)?;
        let step = JoinStep::test(output, Vec::from_iter(equality)).with_identical(pairs);
        self.add_join(step, [outer, rows], location)
    }

    /// Joins the subqueries in some expressions, and rewrites the expressions to read the results.
    pub(super) fn attach_subqueries<'e>(
        &mut self,
        mut input: RelationId,
        expressions: impl IntoIterator<Item = &'e mut Expr>,
    ) -> Result<RelationId> {
        for expression in expressions.into_iter().filter(|expression| has_subquery(expression)) {
            let mut guards =
                if self.graph.fails_rows() { guards(expression) } else { BTreeMap::new() };
            *expression = expression.replace::<Error>(&mut |part| {
                let Expr::Subquery(subquery) = part else { return Ok(None) };
                let guard = guards.remove(&index_of(subquery));
                self.subquery_value(&mut input, subquery, guard).map(Some)
            })?;
        }
        Ok(input)
    }

    fn subquery_value(
        &mut self,
        input: &mut RelationId,
        subquery: &Subquery,
        guard: Option<Expr>,
    ) -> Result<Expr> {
        let location = subquery.location;
        if let Some(value) = self.subqueries[index_of(subquery)].value.clone() {
            if let Some(earlier) = &self.subqueries[index_of(subquery)].guard
                && !guard.is_some_and(|guard| is_same(&guard, earlier))
            {
                let construct = "Using the alias of a subquery in a branch of another expression";
                return unsupported(location, construct, "Repeat the subquery.");
            }
            if !self.can_evaluate(&value, *input) {
                let construct = "Using one subquery both before and after grouping";
                return unsupported(
                    location,
                    construct,
                    "Select it in a subquery, and use that column.",
                );
            }
            return self.copy(&value);
        }
        let mut value = subquery.value.clone();
        *input = self.attach_subqueries(*input, &mut value)?;
        let mut bound = self.checked_subquery(*input, subquery)?;
        let mut guard = guard.filter(|_| self.may_fail(bound.relation));
        let condition = guard.as_ref().and_then(|guard| self.with_attached_values(guard));
        let condition = condition.filter(|condition| self.can_evaluate(condition, *input));
        if condition.is_some() && bound.outer.is_empty() {
            bound.outer.extend(self.correlate_failures(input, bound.relation, location)?);
        }
        guard.take_if(|_| condition.is_none() || bound.outer.is_empty());
        self.subqueries[index_of(subquery)].guard = guard;
        let mut joined =
            self.decorrelate(*input, bound.relation, &bound.outer, condition, location)?;
        let column = Expr::Resolved(bound.column);
        let result = match (subquery.kind, value) {
            (SubqueryKind::Any(operator), Some(value)) => {
                self.any(&mut joined, operator, value, bound.column, subquery)?
            }
            (SubqueryKind::Scalar, _) => {
                let calls = [("COUNT", None), ("MIN", Some(column))];
                Expr::call(SINGLE_VALUE, self.join_summary(&mut joined, calls, location)?)
            }
            _ => {
                let [rows] = self.join_summary(&mut joined, [("COUNT", None)], location)?;
                Expr::Not(Box::new(is_empty(rows)))
            }
        };
        *input = joined.outer;
        self.subqueries[index_of(subquery)].value = Some(result.clone());
        Ok(result)
    }

    /// Replaces the subqueries in a guard with their values. Returns `None` if one has none yet.
    fn with_attached_values(&self, guard: &Expr) -> Option<Expr> {
        let replaced = guard.replace(&mut |part| match part {
            Expr::Subquery(subquery) => {
                self.subqueries[index_of(subquery)].value.clone().map(Some).ok_or(())
            }
            _ => Ok(None),
        });
        replaced.ok()
    }

    fn may_fail(&self, subquery: RelationId) -> bool {
        self.graph.reachable_from(subquery).into_iter().any(|id| {
            let relation = &self.graph.relations[id];
            relation.step.expressions().into_iter().chain(&relation.filters).any(may_fail)
        })
    }

    /// Returns a subquery, unless it reads a column that grouping has removed.
    fn checked_subquery(&self, input: RelationId, subquery: &Subquery) -> Result<BoundSubquery> {
        let bound = &self.subqueries[index_of(subquery)];
        let Some(missing) = bound.outer.difference(&self.graph.relations[input].columns).next()
        else {
            return Ok(bound.clone());
        };
        let name = self.graph.name(*missing);
        Err(error_at(
            subquery.location,
            format!("The subquery reads {name}, which is not part of GROUP BY."),
        )
        .with_state(SqlState::GroupingError))
    }

    /// Returns `value operator ANY (rows)`. Without a match, it is NULL if a comparison was NULL.
    fn any(
        &mut self,
        joined: &mut Decorrelated,
        operator: Comparison,
        value: Expr,
        column: ColumnId,
        subquery: &Subquery,
    ) -> Result<Expr> {
        let location = subquery.location;
        self.comparison(operator, value.clone(), column, subquery)?;
        // The value is used several times, unless it is a constant that takes the rows' type.
        let mut computed = Computed::new();
        let value = match value {
            Expr::Literal(_) => value,
            _ => Expr::Resolved(self.column_for(value, &mut computed)?),
        };
        joined.outer = self.compute(joined.outer, computed, location)?;
        let mut has_match = None;
        if operator == Comparison::Equal {
            has_match = Some(self.join_equal_value(joined, value.clone(), column, location)?);
        }
        let argument = || Some(Expr::Resolved(column));
        let calls =
            [("COUNT", None), ("COUNT", argument()), ("MIN", argument()), ("MAX", argument())];
        let [rows, values, lowest, highest] = self.join_summary(joined, calls, location)?;
        let has_match = has_match.unwrap_or_else(|| {
            let [lowest, highest] = [lowest, highest]
                .map(|extreme| Box::new(Expr::compare(operator, value.clone(), extreme)));
            Expr::Or(lowest, highest)
        });
        let has_null = Expr::compare(Comparison::Less, values, rows.clone());
        let is_unknown = Expr::Or(Box::new(Expr::IsNull(Box::new(value))), Box::new(has_null));
        let truth = |holds| Expr::Literal(Datum::Boolean(holds));
        let branches = vec![
            (has_match, truth(true)),
            (is_empty(rows), truth(false)),
            (is_unknown, Expr::Literal(Datum::Null)),
        ];
        Ok(Expr::Case(branches, Some(Box::new(truth(false)))))
    }

    /// Joins the subquery's distinct value that equals `value`, and returns whether there is one.
    fn join_equal_value(
        &mut self,
        joined: &mut Decorrelated,
        value: Expr,
        column: ColumnId,
        location: Location,
    ) -> Result<Expr> {
        let (copy, renamed) = self.renamed_reference(joined.rows, location)?;
        joined.rows = self.plain_reference(joined.rows, location)?;
        // Distinct values can become equal when they are converted to the type of the comparison.
        let own_kind = &self.graph.columns[column].kind;
        let kind = self
            .graph
            .type_of(&value)?
            .filter(|_| !matches!(value, Expr::Literal(Datum::String(_))));
        let kind = kind.and_then(|kind| super::join::comparison_type(&kind, own_kind));
        let mut computed = Computed::new();
        let converted = self.convert(Expr::Resolved(renamed[&column]), kind.as_ref())?;
        let converted = self.column_for(converted, &mut computed)?;
        let copy = self.compute(copy, computed, location)?;
        let pairs: Vec<_> =
            joined.pairs.iter().map(|[outer, inner]| [*outer, renamed[inner]]).collect();
        let groups: Vec<_> = pairs.iter().map(|pair| pair[1]).chain([converted]).collect();
        let values = self.distinct(copy, &groups, location)?;
        let equality = Expr::compare(Comparison::Equal, value, Expr::Resolved(converted));
        let step =
            JoinStep::new(JoinType::Left, JoinOutput::Pairs, vec![equality]).with_identical(pairs);
        joined.outer = self.add_join(step, [joined.outer, values], location)?;
        Ok(Expr::IsNotNull(Box::new(Expr::Resolved(converted))))
    }

    /// Aggregates the subquery's rows for each outer row, and joins the results. They are NULL if
    /// a correlated subquery has no rows.
    fn join_summary<const N: usize>(
        &mut self,
        joined: &mut Decorrelated,
        calls: [(&str, Option<Expr>); N],
        location: Location,
    ) -> Result<[Expr; N]> {
        let mut results = calls.map(|(name, argument)| {
            Expr::Aggregate(Box::new(AggregateExpr::new(name, Vec::from_iter(argument), location)))
        });
        let groups: Vec<_> = joined.pairs.iter().map(|pair| Expr::Resolved(pair[1])).collect();
        let summary =
            self.aggregate(joined.rows, None, groups.into(), &[], results.iter_mut(), location)?;
        let step = JoinStep::new(JoinType::Left, JoinOutput::Pairs, Vec::new())
            .with_identical(joined.pairs.clone());
        joined.outer = self.add_join(step, [joined.outer, summary], location)?;
        Ok(results)
    }

    /// Returns the comparison of a value with a subquery's column, whose types must agree.
    fn comparison(
        &self,
        operator: Comparison,
        value: Expr,
        column: ColumnId,
        subquery: &Subquery,
    ) -> Result<Expr> {
        let other = match self.graph.columns[column].role {
            Role::UntypedNull if self.graph.type_of(&value)? != Some(SqlType::String) => {
                let message =
                    "The subquery's column is NULL and has no type. Write CAST(NULL AS type).";
                return Err(error_at(subquery.location, message));
            }
            _ => Expr::Resolved(column),
        };
        let comparison = self.align_times(&Expr::compare(operator, value, other))?;
        self.check_condition(&comparison, "IN", subquery.location)?;
        Ok(comparison)
    }
}

pub(super) fn index_of(subquery: &Subquery) -> usize {
    subquery.bound.as_ref().expect("resolving an expression binds its subqueries").0
}

fn is_empty(rows: Expr) -> Expr {
    let zero = || Expr::Literal(Datum::Bigint(0));
    Expr::compare(Comparison::Equal, Expr::call("COALESCE", [rows, zero()]), zero())
}
